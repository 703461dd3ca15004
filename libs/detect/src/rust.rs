//! Rust: builds in the cache and copies the programs to `target/release`.

use crate::go::main_program;
use crate::plan::Plan;
use crate::shell::{one_line, word};
use crate::source::{Source, file_name, items, join, keys, string};
use crate::{DetectError, Language, Requirement};
use serde_json::Value;

const FRAMEWORKS: &[(&str, &str)] = &[
    ("axum", "Axum"),
    ("actix-web", "Actix Web"),
    ("rocket", "Rocket"),
    ("warp", "warp"),
    ("poem", "Poem"),
    ("salvo", "Salvo"),
    ("tide", "Tide"),
    ("tiny_http", "tiny_http"),
];

const MEMBERS_MAX: usize = 200;

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let Some(manifest) = source.toml("Cargo.toml")? else {
        return Ok(None);
    };
    let mut plan = Plan::new(requirement(source, &manifest));
    add_package(source, ".", &manifest, &mut plan);
    let patterns = items(&manifest["workspace"]["members"])
        .filter_map(Value::as_str)
        .take(MEMBERS_MAX);
    let members = patterns.flat_map(|pattern| match pattern.strip_suffix("/*") {
        Some(directory) => source.children(directory, ""),
        None => join(".", pattern).into_iter().collect(),
    });
    let has_root_program = !plan.programs.is_empty();
    for member in members.filter(|member| member != ".").take(MEMBERS_MAX) {
        if let Ok(Some(manifest)) = source.toml(&format!("{member}/Cargo.toml")) {
            add_package(source, &member, &manifest, &mut plan);
        }
    }
    if plan.programs.is_empty() {
        return Ok(None);
    }
    plan.programs.sort();
    plan.programs.dedup();
    plan.framework = plan.find_framework(FRAMEWORKS);
    // By default, cargo builds only the root package, which may be a library.
    let scope = if !has_root_program && manifest["package"].is_object() {
        "set -- --workspace"
    } else {
        "set --"
    };
    plan.build = Some(one_line(&[scope, include_str!("scripts/cargo.sh")]));
    plan.path.push("target/release");

    let package = &manifest["package"];
    let preferred = package["default-run"]
        .as_str()
        .or(package["name"].as_str())
        .unwrap_or_default();
    let variables = if plan.depends_on("rocket") {
        r#"ROCKET_ADDRESS="$HOST" ROCKET_PORT="$PORT" "#
    } else {
        ""
    };
    plan.run = main_program(&plan.programs, preferred)
        .map(|name| format!("{variables}exec {}", word(&format!("target/release/{name}"))));
    plan.is_server = plan.run.is_some() && plan.framework.is_some();
    Ok(Some(plan))
}

fn requirement(source: &Source<'_>, manifest: &Value) -> Requirement {
    let channel = |file| match source.toml(file) {
        Ok(toolchain) => string(&toolchain?["toolchain"]["channel"]),
        // The older format is only the channel's name.
        Err(_) => source.version_file(file),
    };
    let minimum = string(&manifest["package"]["rust-version"])
        .or_else(|| string(&manifest["workspace"]["package"]["rust-version"]))
        .or_else(|| (manifest["package"]["edition"] == "2024").then(|| "1.85".to_owned()));
    Requirement::first_of(
        Language::Rust,
        [
            ("rust-toolchain", channel("rust-toolchain")),
            ("rust-toolchain.toml", channel("rust-toolchain.toml")),
            (".tool-versions", source.tool_version(&["rust"])),
            ("Cargo.toml", minimum.map(|version| format!(">={version}"))),
        ],
    )
}

/// Records a package's programs and dependencies.
fn add_package(source: &Source<'_>, directory: &str, manifest: &Value, plan: &mut Plan) {
    let path = |path| join(directory, path).unwrap_or_default();
    let declared = &manifest["bin"];
    plan.programs
        .extend(items(declared).filter_map(|program| string(&program["name"])));
    if source.exists(&path("src/main.rs")) && !items(declared).any(|program| program["path"] == "src/main.rs")
    {
        plan.programs.extend(string(&manifest["package"]["name"]));
    }
    for file in source.children(&path("src/bin"), "") {
        if file.ends_with(".rs") || source.exists(&format!("{file}/main.rs")) {
            plan.programs
                .push(file_name(&file).trim_end_matches(".rs").to_owned());
        }
    }
    let dependencies = &manifest["dependencies"];
    plan.dependencies.extend(keys(dependencies).map(str::to_owned));
    // These select the database driver with a feature.
    for library in ["sqlx", "diesel"] {
        plan.dependencies
            .extend(items(&dependencies[library]["features"]).filter_map(string));
    }
}
