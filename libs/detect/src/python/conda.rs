//! conda environments, which bring their own Python.

use super::server;
use crate::plan::Plan;
use crate::source::{Source, captures};

pub(crate) const FILES: &[&str] = &["environment.yml", "environment.yaml"];

/// Returns whether the tree has an environment.
pub(super) fn configure(source: &Source<'_>, plan: &mut Plan) -> bool {
    let text = source.text(FILES);
    let Some((file, (_, listed))) = source.first(FILES).zip(text.split_once("dependencies:")) else {
        return false;
    };
    let names = captures(
        r#"(?m)(?:^\s*-|[\[,])\s*["']?(?:[\w-]+::)?([A-Za-z][\w.-]*)"#,
        listed,
    );
    plan.dependencies = names
        .iter()
        .map(|name| name.to_ascii_lowercase().replace('_', "-"))
        .collect();
    plan.needs_runtime = false;
    plan.path.push(".conda/bin");
    let server = server::configure(source, plan)
        .map(|server| format!(".conda/bin/python -m pip install --progress-bar off {server}"));
    // An app with a command of its own may run on the node's packages.
    let arguments = format!("set -- {file} {}", u8::from(!source.has_command));
    let scripts = [
        &arguments,
        include_str!("../scripts/conda.sh"),
        &server.unwrap_or_default(),
    ];
    // An environment contains its own path, so only the downloads are cached.
    plan.install(source, "conda", &scripts, Vec::new(), &[".conda"]);
    true
}
