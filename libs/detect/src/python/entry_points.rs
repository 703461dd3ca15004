//! Finds the programs that a Python project installs.

use crate::shell::is_plain;
use crate::source::{Source, captures, keys};
use serde_json::Value;

/// The names of the project's scripts.
pub(super) fn scripts(source: &Source<'_>, project: &Value) -> Vec<String> {
    let declared = keys(&project["project"]["scripts"]).chain(keys(&project["tool"]["poetry"]["scripts"]));
    let mut names = Vec::from_iter(declared.map(str::to_owned));
    for file in ["setup.py", "setup.cfg"] {
        if let Some((_, rest)) = source.text(&[file]).split_once("console_scripts") {
            names.extend(captures(r"([\w.-]+)\s*=\s*[\w.]+:[\w.]+", rest));
        }
    }
    names.retain(|name| is_plain(name) && !name.starts_with('-'));
    names
}

/// The only script, or the one that is named like the project or like a server.
pub(super) fn start_command(scripts: &[String], project: &Value) -> Option<String> {
    let name = project["project"]["name"]
        .as_str()
        .or(project["tool"]["poetry"]["name"].as_str());
    let script = match scripts {
        [only] => only,
        _ => scripts
            .iter()
            .find(|it| it.contains("serve") || it.ends_with("web"))
            .or_else(|| {
                scripts
                    .iter()
                    .find(|it| name.is_some_and(|name| it.eq_ignore_ascii_case(name)))
            })?,
    };
    Some(format!("exec {script}"))
}
