//! Reads a volume of the local Docker engine, which only a container can do.

use super::archive::Content;
use crate::shell::printable;
use std::fs::File;
use std::process::{Command, Stdio};

fn docker(arguments: &[&str], input: Option<File>, output: Option<File>) -> Result<String, String> {
    let ran = Command::new("docker")
        .args(arguments)
        .stdin(input.map_or(Stdio::null(), Stdio::from))
        .stdout(output.map_or(Stdio::piped(), Stdio::from))
        .output()
        .map_err(|error| format!("cannot run docker: {error}"))?;
    if !ran.status.success() {
        let message = printable(String::from_utf8_lossy(&ran.stderr).trim());
        return Err(format!("docker {} failed: {message}", arguments[0]));
    }
    Ok(String::from_utf8_lossy(&ran.stdout).trim().to_owned())
}

pub(super) fn export(volume: &str) -> Result<Content, String> {
    // Mounting an unknown name would create a volume.
    let names = docker(&["volume", "ls", "--quiet"], None, None)?;
    if !names.lines().any(|name| name == volume) {
        return Err(format!(
            "Docker has no volume `{}`; see `docker volume ls`",
            printable(volume)
        ));
    }
    let filter = format!("volume={volume}");
    let users = docker(&["ps", "--filter", &filter, "--format", "{{.Names}}"], None, None)?;
    if let Some(user) = users.lines().next() {
        return Err(format!(
            "container {user} is using Docker volume `{volume}`, so a copy could be inconsistent; stop it first"
        ));
    }
    let local = |error: std::io::Error| format!("cannot copy Docker volume `{volume}`: {error}");
    // The container never runs, so an empty image will do. Zeros are an empty tar archive.
    let nothing = tempfile::tempfile().map_err(local)?;
    nothing.set_len(1024).map_err(local)?;
    let archive = tempfile::tempfile().map_err(local)?;
    let output = archive.try_clone().map_err(local)?;
    let image = docker(&["import", "-"], Some(nothing), None)?;
    let mount = format!("{volume}:/volume:ro,nocopy");
    let copied = docker(&["create", "--volume", &mount, &image, "none"], None, None).and_then(|container| {
        let copied = docker(
            &["cp", &format!("{container}:/volume/."), "-"],
            None,
            Some(output),
        );
        docker(&["rm", &container], None, None).and(copied)
    });
    copied.and(docker(&["rmi", &image], None, None))?;
    Content::of_archive(archive).map_err(local)
}
