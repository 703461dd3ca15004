//! Generates the script for builds outside containers.

use crate::Install;
use crate::shell::{quote, words};

const FUNCTIONS: &str = include_str!("scripts/cache.sh");

/// A POSIX shell script that runs the installs and then the build, and exits with the status of the first failure.
///
/// The script runs in the tree and caches the outputs of installs in `$CACHE_DIR`. `runtime_key` must change
/// whenever something other than an install's command and inputs affects its outputs, such as the runtime's version
/// or path.
pub fn build_script(installs: &[Install], build: Option<&str>, runtime_key: &str) -> String {
    let mut script = String::new();
    if !installs.is_empty() {
        script.push_str(FUNCTIONS);
    }
    for install in installs {
        let command = quote(&install.command);
        let tool = quote(&install.tool);
        if install.inputs.is_empty() || install.outputs.is_empty() {
            script.push_str(&format!("onward_run {tool} {command}\n"));
            continue;
        }
        let directory = install.tool.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        script.push_str(&format!(
            "onward_command={command}\n\
             onward_key=$(onward_hash {} \"$onward_command\" {})\n\
             onward_cached {tool} {} \"$onward_key\" \"$onward_command\" {}\n",
            quote(runtime_key),
            words(&install.inputs),
            quote(&directory),
            words(&install.outputs),
        ));
    }
    if let Some(build) = build {
        // A shell of its own keeps our functions and any syntax error in the text apart.
        script.push_str(&format!(
            "echo 'Running the build command'\n/bin/sh -c {}\n",
            quote(build)
        ));
    }
    script
}
