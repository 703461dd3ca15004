//! `onward addon install-patroni`.

use crate::shell::{Failure, Result, Session};
use clap::Args;
use serde_json::json;
use std::process::Stdio;
use tokio::process::Command;

const SCRIPT: &str = include_str!("../../../../appliers/deployments/hooks/postgres-patroni.sh");
const DIRECTORY: &str = "/opt/patroni";

/// Arguments of `addon install-patroni`.
#[derive(Debug, Args)]
pub struct Install {}

pub(super) async fn install(session: &mut Session<'_>, _: Install) -> Result {
    let failed = |reason: String| Failure::Refused(format!("cannot install Patroni: {reason}"));
    session
        .output
        .message(&format!("installing Patroni into {DIRECTORY}"));
    let status = Command::new("/bin/sh")
        .args(["-ec", &format!("{SCRIPT}\ninstall_patroni")])
        .stdin(Stdio::null())
        .stdout(std::io::stderr())
        .status()
        .await
        .map_err(|error| failed(error.to_string()))?;
    if !status.success() {
        return Err(failed("see the error above".to_owned()));
    }
    session.output.done(&json!({"directory": DIRECTORY}), |_| {
        "Patroni is installed; this machine can now run a member of a replicated database".to_owned()
    })
}
