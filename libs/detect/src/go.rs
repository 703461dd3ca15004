//! Go: builds the main packages into `bin`, as Heroku does.

use crate::plan::Plan;
use crate::shell::{word, words};
use crate::source::{Source, capture, captures, file_name, regex};
use crate::{DetectError, Language, Requirement};

const FRAMEWORKS: &[(&str, &str)] = &[
    ("github.com/gin-gonic/gin", "Gin"),
    ("github.com/labstack/echo", "Echo"),
    ("github.com/gofiber/fiber", "Fiber"),
    ("github.com/go-chi/chi", "chi"),
    ("github.com/gorilla/mux", "Gorilla"),
];

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let module = source.read("go.mod");
    if module.is_none() && (source.procfile.is_some() || !source.exists("main.go")) {
        return Ok(None);
    }
    let text = module.as_deref().unwrap_or_default();
    let minimum = capture(r"(?m)^go\s+([0-9][0-9.]*)", text).map(|version| format!(">={version}"));
    let mut plan = Plan::new(Requirement::first_of(
        Language::Go,
        [
            ("go.mod", minimum),
            (".tool-versions", source.tool_version(&["golang", "go"])),
        ],
    ));
    let major = regex(r"/v[0-9]+$");
    let direct = captures(r"(?m)^(?:require)?[ \t]+(\S+) v\S+[ \t]*$", text);
    plan.dependencies = direct
        .iter()
        .map(|path| major.replace(path, "").into_owned())
        .collect();
    plan.framework = plan.find_framework(FRAMEWORKS);

    let path = capture(r#"(?m)^module\s+"?([^\s"]+)"#, text).unwrap_or_else(|| "app".to_owned());
    let root_name = file_name(&major.replace(&path, "")).to_owned();
    let is_main = regex(r"(?m)^package main\b");
    let is_ignored = regex(r"(?m)^//(?:go:build| \+build) (?:ignore|tools)");
    let mut packages = Vec::new();
    let usual = [".", "cmd", "server", "src"].map(str::to_owned);
    for directory in usual.into_iter().chain(source.children("cmd", "")) {
        let files = source.children(&directory, ".go");
        let texts = files
            .iter()
            .filter(|file| !file.ends_with("_test.go"))
            .filter_map(|file| source.read(file));
        let mut is_program = false;
        for text in texts.filter(|text| is_main.is_match(text) && !is_ignored.is_match(text)) {
            is_program = true;
            plan.is_server |= plan.framework.is_some() || text.contains("ListenAndServe");
        }
        if is_program && directory == "." {
            plan.programs.push(root_name.clone());
            packages.push(directory);
        } else if is_program {
            plan.programs.push(file_name(&directory).to_owned());
            packages.push(format!("./{directory}"));
        }
    }
    if let Some(listed) = capture(r"(?m)^// \+heroku install (.+)", text) {
        packages = listed.split_whitespace().map(str::to_owned).collect();
    } else if packages.is_empty() {
        packages.push("./...".to_owned());
    }

    // With -trimpath, the compiler's cache is valid in the next build's directory.
    plan.build = Some(if module.is_some() {
        format!(
            r#"GOMODCACHE="${{GOMODCACHE:-$CACHE_DIR/go}}" go build -modcacherw -trimpath -o bin/ {}"#,
            words(&packages)
        )
    } else {
        "GO111MODULE=off go build -trimpath -o bin/app .".to_owned()
    });
    // The tree is not a checkout, but may be below one that belongs to another user.
    plan.build_env.insert("GOFLAGS", "-buildvcs=false");
    plan.path.push("bin");
    if plan.framework == Some("Gin") {
        plan.env.insert("GIN_MODE", "release");
    }
    plan.run =
        main_program(&plan.programs, &root_name).map(|name| format!("exec {}", word(&format!("bin/{name}"))));
    plan.is_server &= plan.run.is_some();
    Ok(Some(plan))
}

/// Picks the server among a project's programs.
pub(crate) fn main_program<'a>(programs: &'a [String], project: &str) -> Option<&'a String> {
    if let [only] = programs {
        return Some(only);
    }
    let names = [project, "server", "web", "api", "app"];
    names
        .iter()
        .find_map(|name| programs.iter().find(|program| program == name))
}
