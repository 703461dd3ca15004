//! Names the files that specify something which a deploy does not do, each with the next step.

use crate::source::Source;
use crate::{Detected, Tree, generators, python};

pub(crate) const COMPOSE_FILES: &[&str] = &[
    "compose.yaml",
    "compose.yml",
    "docker-compose.yaml",
    "docker-compose.yml",
];

/// Files for other platforms. Not even a Dockerfile covers them.
const DEPLOYMENT_FILES: [(&[&str], &str); 4] = [
    (
        COMPOSE_FILES,
        "To deploy its services instead, name it in `compose` in onward.yaml, and push to a new app.",
    ),
    (
        &[
            "fly.toml",
            "render.yaml",
            "heroku.yml",
            "railway.json",
            "railway.toml",
            "nixpacks.toml",
        ],
        "Declare its commands, variables and volumes in onward.yaml.",
    ),
    (
        &["netlify.toml", "vercel.json"],
        "Its redirects, headers, functions and build settings do not apply.",
    ),
    (
        &["dockerfile", "procfile", "Procfile.txt"],
        "Onward reads only the exact names Dockerfile and Procfile.",
    ),
];

/// Files about the build, each with the framework or the package manager that would have used it.
const BUILD_FILES: [(&[&str], Option<&str>, &str); 7] = [
    (
        &["Containerfile"],
        None,
        "To build it, set `dockerfile: Containerfile`.",
    ),
    (&["Aptfile"], None, "List its packages in `system_packages`."),
    (
        &[
            "pom.xml",
            "build.gradle",
            "build.gradle.kts",
            "build.sbt",
            "mix.exs",
            "deno.json",
            "deno.jsonc",
        ],
        None,
        "Onward does not detect its language. Add a Dockerfile, or set `base_image`, `build` and `run`.",
    ),
    (
        python::conda::FILES,
        Some("conda"),
        "Onward uses it only for a Python app without another dependency file.",
    ),
    (generators::MKDOCS_FILES, None, PUBLISH),
    (generators::HUGO_FILES, None, PUBLISH),
    (&["_config.yml"], Some("Hexo"), PUBLISH),
];
const PUBLISH: &str = "To publish that site, set `build` and `static`.";

/// The warnings for a tree that is built with its Dockerfile.
pub fn unused_deployment_files(tree: &dyn Tree) -> Vec<String> {
    deployment_files(&Source::new(tree))
}

pub(crate) fn deployment_files(source: &Source<'_>) -> Vec<String> {
    DEPLOYMENT_FILES
        .iter()
        .flat_map(|(files, advice)| notes(source, files, advice))
        .collect()
}

pub(crate) fn note_build_files(source: &Source<'_>, detected: &mut Detected) {
    for (files, user, advice) in BUILD_FILES {
        let is_used = user.is_some_and(|user| {
            detected.framework.as_deref() == Some(user) || detected.installs.iter().any(|it| it.tool == user)
        });
        // The app's declared commands may use the file.
        let is_declared = source.has_command && source.procfile.is_none();
        if !is_used && !is_declared {
            detected.notes.extend(notes(source, files, advice));
        }
    }
}

fn notes(source: &Source<'_>, files: &[&str], advice: &str) -> Vec<String> {
    // The listing has the exact names, even on a file system that ignores case.
    let present = files
        .iter()
        .filter(|file| source.children(".", file).iter().any(|name| name == *file));
    present
        .map(|file| format!("{file} is not used. {advice}"))
        .collect()
}
