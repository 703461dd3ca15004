//! Agents for tests: those of `onward dev`, and others that a test joins itself.

use super::{Cluster, ONWARD, Process, eventually};
use serde::Deserialize;
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// An agent as `onward dev --json` announces it.
#[derive(Debug, Clone, Deserialize)]
pub struct Agent {
    pub id: u64,
    pub pid: u32,
    pub dir: PathBuf,
    pub ingress: String,
    pub ingress_tls: String,
}

/// An agent that a test has started. Dropping it kills the agent and its apps.
pub struct OwnAgent {
    pub process: Process,
    dir: PathBuf,
}

impl Drop for OwnAgent {
    fn drop(&mut self) {
        super::signal(self.process.id(), nix::sys::signal::Signal::SIGKILL);
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let data_dir = self.dir.join("data");
        let _ = runtime.block_on(onward_appliers_deployments::stop_instances(
            &data_dir,
            std::time::Duration::ZERO,
        ));
    }
}

/// Runs `onward agent join` with the configuration in `dir`.
pub fn join(dir: &Path, url: &str, token: &str) -> Output {
    join_with(Path::new(ONWARD), dir, url, token)
}

pub fn join_with(binary: &Path, dir: &Path, url: &str, token: &str) -> Output {
    let mut child = Command::new(binary)
        .args(["agent", "join", url, "-o", "json", "--config"])
        .arg(dir.join("onward.toml"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    writeln!(child.stdin.take().expect("piped"), "{token}").expect("it reads");
    child.wait_with_output().expect("it exits")
}

/// Runs the agent whose configuration is in `dir`.
pub fn run(dir: &Path) -> OwnAgent {
    run_with(Path::new(ONWARD), dir)
}

pub fn run_with(binary: &Path, dir: &Path) -> OwnAgent {
    spawn(&mut Command::new(binary), dir)
}

fn spawn(command: &mut Command, dir: &Path) -> OwnAgent {
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(dir.join("onward.log"));
    let child = command
        .args(["agent", "--exit-with-parent", "--config"])
        .arg(dir.join("onward.toml"))
        .stdin(Stdio::null())
        .stderr(log.expect("a log"))
        .spawn();
    OwnAgent {
        process: Process::of(child.expect("it starts")),
        dir: dir.to_owned(),
    }
}

impl Cluster {
    /// Starts servers with keys, and agents that run all apps.
    pub fn start_with_agents(servers: usize, agents: usize) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (servers, agents) = (servers.to_string(), agents.to_string());
        Cluster::launch(
            dir,
            &["--nodes", &servers, "--agents", &agents, "--base-port", "0"],
            Vec::new(),
        )
    }

    pub fn agent(&self, id: u64) -> &Agent {
        self.agents
            .iter()
            .find(|agent| agent.id == id)
            .expect("an agent with this ID")
    }

    /// Creates the directory and the configuration of an agent.
    pub fn agent_dir(&self, name: &str) -> PathBuf {
        let dir = self.dir.path().join(name);
        std::fs::create_dir(&dir).expect("a new directory");
        let config = format!("data_dir = {:?}\nlisten = \"127.0.0.1:0\"\n", dir.join("data"));
        std::fs::write(dir.join("onward.toml"), config).expect("writable");
        dir
    }

    /// The token of `onward node invite` with these arguments.
    pub fn join_token(&self, arguments: &[&str]) -> String {
        let invited = self.ok(&[&["node", "invite", "-o", "json"], arguments].concat());
        let invited: Value = serde_json::from_str(&invited).expect("JSON");
        invited["token"].as_str().expect("a token").to_owned()
    }

    /// Joins and starts an agent, waits until it can run apps, and returns it with its ID.
    pub fn add_agent(&self, dir: &Path, token: &str) -> (u64, OwnAgent) {
        let joined = join(dir, &self.nodes[0].http, token);
        let outcome: Value = serde_json::from_slice(&joined.stdout).unwrap_or_else(|_| panic!("{joined:?}"));
        let id = outcome["node"].as_u64().expect("an ID");
        let agent = spawn(Command::new(ONWARD).envs(self.environment.clone()), dir);
        eventually("the agent is ready", || {
            let node = self.listed(id);
            node["agent"]["state"] == "ready" && node["offer"].is_object()
        });
        (id, agent)
    }

    /// A node's entry in `onward node list`; null if there is none.
    pub fn listed(&self, id: u64) -> Value {
        let list: Value =
            serde_json::from_slice(&self.cli(&["node", "list", "-o", "json"]).stdout).unwrap_or_default();
        let mut nodes = list["nodes"].as_array().into_iter().flatten();
        nodes.find(|node| node["node"] == id).cloned().unwrap_or_default()
    }
}
