//! JavaScript frameworks whose build produces a server or a static site.

use super::Package;
use crate::Site;
use crate::plan::Plan;
use crate::source::{Source, capture, join, keys, regex};

/// The dependency, the display name, the output directory, and whether the site is a single-page app.
/// Vite is late in the list because many of the others depend on it.
const SITES: [(&str, &str, &str, bool); 17] = [
    ("next", "Next.js", "out", false),
    ("nuxt", "Nuxt", ".output/public", false),
    ("astro", "Astro", "dist", false),
    ("@sveltejs/adapter-static", "SvelteKit", "build", false),
    ("@react-router/dev", "React Router", "build/client", true),
    ("@remix-run/dev", "Remix", "build/client", true),
    ("@docusaurus/core", "Docusaurus", "build", false),
    ("gatsby", "Gatsby", "public", false),
    ("@11ty/eleventy", "Eleventy", "_site", false),
    ("hexo", "Hexo", "public", false),
    ("react-scripts", "Create React App", "build", true),
    ("@angular/core", "Angular", "dist", true),
    ("@vue/cli-service", "Vue CLI", "dist", true),
    ("ember-cli", "Ember", "dist", true),
    ("vite", "Vite", "dist", true),
    ("parcel", "Parcel", "dist", true),
    ("vitepress", "VitePress", ".vitepress/dist", false),
];

pub(super) fn configure(source: &Source<'_>, package: &Package, plan: &mut Plan) {
    if package.has("next") {
        plan.set_everywhere("NEXT_TELEMETRY_DISABLED", "1");
    }
    if let Some((name, run)) = server(source, package) {
        plan.framework = Some(name);
        // Beside another language, that language's server still takes precedence.
        plan.is_server = true;
        // Prefer our command, which listens on $HOST, unless the script does more than start the server.
        let is_default = regex(r"^(?:next|next start|next dev|nuxt start|astro dev|astro preview)?$");
        if is_default.is_match(package.script("start").unwrap_or_default()) {
            plan.run = Some(run.to_owned());
        }
        return;
    }
    if package.has("@sveltejs/kit") && !package.has("@sveltejs/adapter-static") {
        plan.framework = Some("SvelteKit");
        plan.notes.push(
            "SvelteKit requires @sveltejs/adapter-node or @sveltejs/adapter-static on Onward.".to_owned(),
        );
        return;
    }
    let Some((_, name, directory, mut spa)) = SITES.into_iter().find(|site| package.has(site.0)) else {
        return;
    };
    if name == "Eleventy" && plan.build.is_none() {
        plan.build = Some("eleventy".to_owned());
    }
    if plan.build.is_none() {
        return;
    }
    let script = package
        .build_script()
        .and_then(|name| package.script(name))
        .unwrap_or_default();
    let out_dir = r#"\boutDir\s*:\s*['"]([^'"]+)['"]"#;
    let configured = match name {
        "Vite" => {
            let text = configuration(source, "vite.config");
            vite_base(&text, script, plan);
            let root = capture(r#"\broot\s*:\s*['"]([^'"]+)['"]"#, &text).unwrap_or_default();
            let output = capture(r"--outDir[ =](\S+)", script).or_else(|| capture(out_dir, &text));
            join(&root, output.as_deref().unwrap_or(directory))
        }
        "Astro" => capture(out_dir, &configuration(source, "astro.config")),
        "Angular" => angular_output(source),
        "Vue CLI" => capture(
            r#"\boutputDir\s*:\s*['"]([^'"]+)['"]"#,
            &configuration(source, "vue.config"),
        ),
        "Eleventy" => {
            let text = configuration(source, "eleventy.config") + &configuration(source, ".eleventy");
            capture(r"--output[ =](\S+)", script)
                .or_else(|| capture(r#"\boutput\s*:\s*['"]([^'"]+)['"]"#, &text))
        }
        "SvelteKit" => {
            let text = configuration(source, "svelte.config");
            spa = regex(r#"\bfallback\s*:\s*['"]index.html"#).is_match(&text);
            capture(r#"\bpages\s*:\s*['"]([^'"]+)['"]"#, &text)
        }
        "VitePress" => {
            capture(r"vitepress build ([\w./]+)", script).map(|root| format!("{root}/{directory}"))
        }
        _ => None,
    };
    // The root would publish the source and node_modules.
    let configured = configured
        .and_then(|path| join(".", &path))
        .filter(|path| path != ".");
    plan.framework = Some(name);
    plan.site = Some(Site {
        directory: configured.unwrap_or_else(|| directory.to_owned()),
        spa,
    });
}

/// The display name and start command, if the framework is configured to build a server.
fn server(source: &Source<'_>, package: &Package) -> Option<(&'static str, &'static str)> {
    let build = package.script("build").unwrap_or_default();
    let renders = |stem| !regex(r"\bssr\s*:\s*false").is_match(&configuration(source, stem));
    if package.has("next") {
        let exports =
            regex(r#"\boutput\s*:\s*['"]export['"]"#).is_match(&configuration(source, "next.config"));
        let run = r#"exec next start --hostname "$HOST" --port "$PORT""#;
        (!exports && !build.contains("next export")).then_some(("Next.js", run))
    } else if package.has("nuxt") {
        let is_version_2 = package.script("start") == Some("nuxt start");
        let run = if is_version_2 {
            "exec nuxt start"
        } else {
            "exec node .output/server/index.mjs"
        };
        (!build.contains("generate")).then_some(("Nuxt", run))
    } else if package.has("@astrojs/node") {
        Some(("Astro", "exec node dist/server/entry.mjs"))
    } else if package.has("@sveltejs/adapter-node") {
        Some(("SvelteKit", "exec node build"))
    } else if package.has("@remix-run/dev") && renders("vite.config") {
        Some(("Remix", "exec remix-serve build/server/index.js"))
    } else if package.has("@react-router/dev") && renders("react-router.config") {
        Some(("React Router", "exec react-router-serve build/server/index.js"))
    } else {
        None
    }
}

/// The text of a configuration file, without the lines that are commented out.
fn configuration(source: &Source<'_>, stem: &str) -> String {
    let extensions = ["js", "mjs", "ts", "mts", "cjs"];
    let text = extensions
        .iter()
        .find_map(|extension| source.read(&format!("{stem}.{extension}")));
    let text = text.unwrap_or_default();
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with(['/', '*']))
        .collect();
    lines.join("\n")
}

/// A `base` for another host or path results in a blank page.
fn vite_base(configuration: &str, script: &str, plan: &mut Plan) {
    let base = capture(
        r#"\bbase\s*:\s*['"]([[:graph:]&&[^'"]]{1,200})['"]"#,
        configuration,
    );
    let Some(base) = base.filter(|base| !["/", "./", "."].contains(&base.as_str())) else {
        return;
    };
    if base.contains(".github.io")
        && script.ends_with("vite build")
        && let Some(build) = &mut plan.build
    {
        build.push_str(if build.starts_with("npm") {
            " -- --base=/"
        } else {
            " --base=/"
        });
        plan.notes.push(format!(
            "Vite's `base` points to GitHub Pages ({base}), so the build uses --base=/."
        ));
    } else {
        plan.notes.push(format!(
            "Vite's `base` is {base}, so the page loads its assets from there."
        ));
    }
}

fn angular_output(source: &Source<'_>) -> Option<String> {
    let workspace = source.json("angular.json").ok()??;
    let projects = &workspace["projects"];
    let name = keys(projects).find(|name| projects[name]["projectType"] != "library")?;
    let build = &projects[name]["architect"]["build"];
    let output = &build["options"]["outputPath"];
    let default = format!("dist/{name}");
    let base = output.as_str().or(output["base"].as_str()).unwrap_or(&default);
    // The builder of Angular 17 and later adds a subdirectory.
    let is_nested = build["builder"]
        .as_str()
        .is_some_and(|builder| builder.ends_with(":application"));
    join(
        base,
        output["browser"]
            .as_str()
            .unwrap_or(if is_nested { "browser" } else { "" }),
    )
}
