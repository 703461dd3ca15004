//! Runs commands on a new server with the system's `ssh`, after verifying the server's host key.
//!
//! A private host key in the user data could be read by every app on the server. Instead, the user data stores a hash of a random
//! nonce and the key that the server generated. An attacker between the two computers cannot produce that hash for another key.

use super::state::Directory;
use super::{Attempt, poll};
use crate::shell::{Failure, Result, read_text};
use onward_cloud::install::{quote, sha256};
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use tokio::process::Command;

const KEY: &str = "id_ed25519";
const CONFIG: &str = "ssh_config";
const KNOWN_HOSTS: &str = "known_hosts";
const PROOF_FILE: &str = "/etc/ssh/onward-host-proof";
/// The name of the server in the generated configuration.
const HOST: &str = "server";
/// How many lines of a failed command's output an error quotes.
const QUOTED_LINES: usize = 15;

pub(super) fn user_data(nonce: &str) -> String {
    format!(
        "#!/bin/sh\nprintf %s {} \"$(cut -d ' ' -f 2 /etc/ssh/ssh_host_ed25519_key.pub)\" | sha256sum | install -m 644 /dev/stdin {PROOF_FILE}\n",
        quote(nonce)
    )
}

async fn execute(command: &mut Command) -> Result<Output> {
    let program = command.as_std().get_program().display().to_string();
    let output = command.kill_on_drop(true).output().await;
    output.map_err(|error| {
        Failure::usage(format!(
            "cannot run {program}: {error}; install the OpenSSH client"
        ))
    })
}

fn last_lines(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let lines = Vec::from_iter(text.trim().lines());
    lines[lines.len().saturating_sub(QUOTED_LINES)..].join("\n")
}

/// The public key of the site's key pair, which is generated on first use.
pub(super) async fn public_key(directory: &Directory) -> Result<String> {
    let key = directory.path().join(KEY);
    let public = key.with_extension("pub");
    if !public.exists() {
        // ssh-keygen would ask before it replaces the half of a pair that an interrupted run has left.
        let _ = std::fs::remove_file(&key);
        let mut generate = Command::new("ssh-keygen");
        let output = execute(
            generate
                .args(["-q", "-t", "ed25519", "-N", "", "-C", "onward", "-f"])
                .arg(&key),
        )
        .await?;
        if !output.status.success() {
            return Err(Failure::usage(format!(
                "ssh-keygen failed: {}",
                last_lines(&output.stderr)
            )));
        }
    }
    read_text(&public)
}

/// A path as an argument of an ssh option, in which `%` starts a token.
fn option_path(path: &Path) -> String {
    format!("\"{}\"", path.display().to_string().replace('%', "%%"))
}

pub(super) struct Ssh<'a> {
    directory: &'a Directory,
}

impl<'a> Ssh<'a> {
    /// Writes a configuration that users can also pass to `ssh -F`.
    pub(super) fn configure(directory: &'a Directory, address: &str, user: &str) -> Result<Self> {
        let [key, known_hosts] = [KEY, KNOWN_HOSTS].map(|name| option_path(&directory.path().join(name)));
        let options = [
            format!("HostName {address}"),
            format!("User {user}"),
            format!("IdentityFile {key}"),
            format!("UserKnownHostsFile {known_hosts}"),
            format!("HostKeyAlias {HOST}"),
        ];
        let fixed = [
            "IdentitiesOnly yes",
            "HostKeyAlgorithms ssh-ed25519",
            "StrictHostKeyChecking yes",
            "UpdateHostKeys no",
            "ConnectTimeout 10",
            "ServerAliveInterval 15",
        ];
        directory.write(
            CONFIG,
            &format!(
                "Host {HOST}\n  {}\n  {}\n",
                options.join("\n  "),
                fixed.join("\n  ")
            ),
        )?;
        Ok(Ssh { directory })
    }

    fn config(&self) -> PathBuf {
        self.directory.path().join(CONFIG)
    }

    /// The command with which a user opens a shell on the server.
    pub(super) fn command_line(&self) -> String {
        format!("ssh -F {} {HOST}", quote(&self.config().display().to_string()))
    }

    async fn output(&self, options: &[&str], command: &str, input: Stdio) -> Result<Output> {
        let mut ssh = Command::new("ssh");
        ssh.arg("-F")
            .arg(self.config())
            .args(["-o", "BatchMode=yes", "-o", "LogLevel=ERROR"]);
        execute(ssh.args(options).args([HOST, command]).stdin(input)).await
    }

    /// Waits until the server has run its user data, and then saves its host key.
    pub(super) async fn verify_host(&self, nonce: &str, seconds: u32) -> Result {
        if self.directory.path().join(KNOWN_HOSTS).exists() {
            return Ok(());
        }
        let unverified = self.directory.path().join("unverified_host");
        let file_option = format!("UserKnownHostsFile={}", option_path(&unverified));
        let options = ["-o", &file_option, "-o", "StrictHostKeyChecking=accept-new"];
        let proof = poll(seconds, async || {
            // cloud-init may replace the key while the server boots.
            let _ = std::fs::remove_file(&unverified);
            let output = self.output(&options, &format!("cat {PROOF_FILE}"), Stdio::null()).await?;
            Ok(match String::from_utf8_lossy(&output.stdout).split_whitespace().next() {
                Some(proof) if output.status.success() => Attempt::Done(proof.to_owned()),
                _ => Attempt::NotYet(format!(
                    "cannot log in to the server with SSH ({}); check that --allow includes this computer's public address, and that --ssh-user matches the image",
                    last_lines(&output.stderr)
                )),
            })
        })
        .await?;
        let entry = read_text(&unverified)?;
        let _ = std::fs::remove_file(&unverified);
        let key = entry.split_whitespace().nth(2).unwrap_or_default();
        if sha256(format!("{nonce}{key}").as_bytes())? != proof {
            return Err(Failure::Refused(
                "the SSH host key is not the new server's, so the connection may be intercepted; nothing was sent".to_owned(),
            ));
        }
        self.directory.write(KNOWN_HOSTS, &entry)
    }

    /// Runs a shell command as root, and returns its standard output. `what` names the step in an error.
    pub(super) async fn run(&self, what: &str, command: &str, input: Option<File>) -> Result<String> {
        let command = format!("sudo sh -ec {}", quote(command));
        let output = self
            .output(&["-C"], &command, input.map_or_else(Stdio::null, Stdio::from))
            .await?;
        if !output.status.success() {
            return Err(Failure::Refused(format!(
                "cannot {what}: {}",
                last_lines(&output.stderr)
            )));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// As [`Ssh::run`], for a script that is too long for a command line.
    pub(super) async fn run_script(&self, what: &str, script: &str) -> Result<String> {
        let write = || {
            let mut file = tempfile::tempfile_in(self.directory.path())?;
            file.write_all(script.as_bytes())?;
            file.rewind()?;
            io::Result::Ok(file)
        };
        let file =
            write().map_err(|error| Failure::usage(format!("cannot write a temporary file: {error}")))?;
        self.run(
            what,
            "script=$(cat); exec sh -c \"$script\" </dev/null",
            Some(file),
        )
        .await
    }
}
