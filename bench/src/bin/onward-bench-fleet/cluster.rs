//! A cluster of `onward dev`, controlled through the CLI.

use crate::processes::Cleanup;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

#[derive(Deserialize)]
pub struct Server {
    pub pid: u32,
    pub http: String,
    pub ingress: String,
}

#[derive(Deserialize)]
struct Announcement {
    nodes: Vec<Server>,
}

pub struct Cluster {
    program: PathBuf,
    pub servers: Vec<Server>,
    /// The process of `onward dev`.
    pub supervisor: u32,
    _cleanup: Cleanup,
    pub dir: tempfile::TempDir,
}

impl Cluster {
    pub fn start(program: &Path, servers: usize, agents: usize) -> Result<Cluster> {
        let (dir, cleanup) = (tempfile::tempdir()?, Cleanup);
        let mut dev = Command::new(program);
        dev.args([
            "dev",
            "--json",
            "--base-port",
            "0",
            "--nodes",
            &servers.to_string(),
            "--dir",
        ])
        .arg(dir.path());
        if agents > 0 {
            dev.args(["--agents", &agents.to_string()]);
        }
        let mut dev = dev.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
        let mut line = String::new();
        BufReader::new(dev.stdout.take().context("no output")?).read_line(&mut line)?;
        let announcement: Announcement =
            serde_json::from_str(&line).context("`onward dev` failed to start")?;
        Ok(Cluster {
            program: program.to_owned(),
            servers: announcement.nodes,
            supervisor: dev.id(),
            _cleanup: cleanup,
            dir,
        })
    }

    pub fn command(&self, line: &str) -> Command {
        let urls = Vec::from_iter(self.servers.iter().map(|server| server.http.as_str()));
        let mut command = Command::new(&self.program);
        command
            .env("ONWARD_SERVER", urls.join(","))
            .current_dir(self.dir.path())
            .args(line.split(' '));
        command
    }

    /// Runs the CLI in the cluster's directory, and returns its JSON output.
    pub fn run(&self, line: &str) -> Result<Value> {
        let output = self.command(line).args(["-o", "json"]).output()?;
        ensure!(
            output.status.success(),
            "`onward {line}` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Declares apps by name and spec, in one change.
    pub fn declare(&self, apps: impl IntoIterator<Item = (String, Value)>) -> Result<()> {
        let document =
            |(name, spec)| serde_json::json!({"kind": "app", "name": name, "spec": spec}).to_string();
        let documents = Vec::from_iter(apps.into_iter().map(document));
        std::fs::write(self.dir.path().join("apps.yaml"), documents.join("\n---\n"))?;
        self.run("apply -f apps.yaml").map(drop)
    }

    /// Creates the directory `source` with one file.
    pub fn write_source(&self) -> Result<()> {
        let source = self.dir.path().join("source");
        std::fs::create_dir(&source)?;
        Ok(std::fs::write(source.join("index.html"), "hello\n")?)
    }

    pub fn applied(&self) -> Result<u64> {
        self.run("cluster status")?["applied"]
            .as_u64()
            .context("the status has no revision")
    }

    pub fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(|server| server.pid).collect()
    }
}
