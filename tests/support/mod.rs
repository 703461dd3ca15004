//! A cluster of real processes for a test: started by `onward dev`, stopped by process id, its directory removed.

pub mod agents;
pub mod alone;
pub mod clock;
pub mod command;
pub mod engine;
pub mod ipmi;
pub mod kubernetes;
pub mod load;
pub mod machine;
pub mod moto;
pub mod newcomer;
pub mod peers;
mod ports;
pub mod secure;
pub mod site;
pub mod small_disk;

pub use ports::free_ports;

use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// The binary under test.
pub const ONWARD: &str = match option_env!("ONWARD_BINARY") {
    Some(other) => other,
    None => env!("CARGO_BIN_EXE_onward"),
};

/// How long anything may take that the test waits for. Generous: it bounds a hang, it does not measure.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of `onward dev` that keep a busy machine from causing elections. A real failover then takes about four seconds.
pub const PATIENT_ELECTIONS: [&str; 2] = ["--set", "peer.election_ms=1000"];

/// One node of the cluster, as `onward dev --json` announces it.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Node {
    pub id: u64,
    pub pid: u32,
    pub dir: PathBuf,
    pub http: String,
    pub peer: String,
    pub dns: String,
    pub dhcp: String,
    pub tftp: String,
    pub zeo: String,
    pub ingress: String,
    #[serde(default)]
    pub ingress_tls: String,
    #[serde(default)]
    pub etcd: String,
}

impl Node {
    /// Lets the node allocate only this much more memory.
    pub fn cap_memory(&self, more_bytes: u64) {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid)).expect("the node runs");
        let kib = status
            .lines()
            .find_map(|line| line.strip_prefix("VmData:")?.split_whitespace().next());
        let kib: u64 = kib.expect("VmData").parse().expect("a number");
        let limit = format!("--data={}:", (kib << 10) + more_bytes);
        let capped = Command::new("prlimit")
            .args([format!("--pid={}", self.pid), limit])
            .status();
        assert!(capped.expect("prlimit runs").success());
    }
}

/// The builder for every HTTP client of a test.
pub fn http_builder() -> reqwest::blocking::ClientBuilder {
    onward_access::use_ring();
    reqwest::blocking::Client::builder().tls_certs_only([])
}

/// An HTTP client.
pub fn http_client() -> reqwest::blocking::Client {
    http_builder().build().expect("a client")
}

/// The last `count` lines of the log of the node in `dir`.
fn last_lines(dir: &Path, count: usize) -> Option<String> {
    let log = std::fs::read_to_string(dir.join("onward.log")).ok()?;
    let lines: Vec<&str> = log.lines().collect();
    Some(lines[lines.len().saturating_sub(count)..].join("\n"))
}

#[derive(Deserialize)]
struct Announcement {
    nodes: Vec<Node>,
    #[serde(default)]
    agents: Vec<agents::Agent>,
}

/// A running cluster.
pub struct Cluster {
    dev: Child,
    pub dir: tempfile::TempDir,
    pub nodes: Vec<Node>,
    pub agents: Vec<agents::Agent>,
    pub http: reqwest::blocking::Client,
    /// Extra environment variables of its nodes.
    environment: Vec<(String, String)>,
}

impl Cluster {
    /// Starts `count` nodes without keys on free ports and waits until all are ready.
    pub fn start(count: usize) -> Cluster {
        Cluster::start_with(count, &[])
    }

    /// As [`Cluster::start`], with these variables in the environment of all nodes.
    pub fn start_with(count: usize, environment: &[(&str, &str)]) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let arguments = ["--nodes", &count.to_string(), "--base-port", "0", "--no-keys"];
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Cluster::launch(dir, &arguments, environment.iter().map(owned).collect())
    }

    /// As [`Cluster::start`], with the keys that secrets and add-ons require.
    pub fn start_with_keys(count: usize) -> Cluster {
        Cluster::start_with_keys_and(count, &[])
    }

    /// As [`Cluster::start_with_keys`], with these variables in the environment of all nodes.
    pub fn start_with_keys_and(count: usize, environment: &[(&str, &str)]) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let arguments = ["--nodes", &count.to_string(), "--base-port", "0"];
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Cluster::launch(dir, &arguments, environment.iter().map(owned).collect())
    }

    /// As [`Cluster::start_with_keys`], for a test of failure detection: elections have their default timeout, and a node is
    /// lost after this many seconds.
    pub fn start_with_quick_failover(count: usize, lost_after_s: u64) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let setting = format!("apps.lost_after_s={lost_after_s}");
        let arguments = [
            "--nodes",
            &count.to_string(),
            "--base-port",
            "0",
            "--set",
            &setting,
        ];
        Cluster::run_dev(dir, &arguments, Vec::new())
    }

    /// Creates a cluster with these flags of `onward dev`.
    pub fn launch(dir: tempfile::TempDir, arguments: &[&str], environment: Vec<(String, String)>) -> Cluster {
        Cluster::run_dev(dir, &[&PATIENT_ELECTIONS, arguments].concat(), environment)
    }

    fn run_dev(dir: tempfile::TempDir, arguments: &[&str], environment: Vec<(String, String)>) -> Cluster {
        let mut dev = Command::new(ONWARD)
            .envs(environment.iter().cloned())
            .args(["dev", "--json", "--dir"])
            .arg(dir.path())
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("onward dev starts");
        let mut line = String::new();
        BufReader::new(dev.stdout.take().expect("piped"))
            .read_line(&mut line)
            .expect("one line");
        let announcement: Announcement = match serde_json::from_str(&line) {
            Ok(announcement) => announcement,
            Err(error) => {
                let _ = dev.wait();
                panic!("onward dev announced `{line}`: {error}");
            }
        };
        let http = http_builder()
            .timeout(Duration::from_secs(15))
            .build()
            .expect("a client");
        Cluster {
            dev,
            dir,
            nodes: announcement.nodes,
            agents: announcement.agents,
            http,
            environment,
        }
    }

    /// Stops all nodes that still run, and resumes the cluster from its directory.
    pub fn restart(self) -> Cluster {
        self.restart_with(str::to_owned)
    }

    /// As [`Cluster::restart`], with other configurations.
    pub fn restart_with(mut self, edit: impl Fn(&str) -> String) -> Cluster {
        self.stop();
        for node in &self.nodes {
            let path = node.dir.join("onward.toml");
            let text = std::fs::read_to_string(&path).expect("a configuration");
            std::fs::write(&path, edit(&text)).expect("a configuration");
        }
        let dir = std::mem::replace(&mut self.dir, tempfile::tempdir().expect("a temporary directory"));
        let environment = std::mem::take(&mut self.environment);
        Cluster::run_dev(dir, &[], environment)
    }

    /// Stops all nodes that still run.
    pub fn stop(&mut self) {
        if matches!(self.dev.try_wait(), Ok(None)) {
            signal(self.dev.id(), nix::sys::signal::Signal::SIGTERM);
            let _ = self.dev.wait();
            ports::keep_ports(self.dir.path());
        }
    }

    /// All HTTP URLs, comma-separated, as `--server` takes them.
    pub fn servers(&self) -> String {
        self.nodes
            .iter()
            .map(|node| node.http.as_str())
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Runs the CLI against this cluster.
    pub fn cli(&self, arguments: &[&str]) -> Output {
        Command::new(ONWARD)
            .env("ONWARD_SERVER", self.servers())
            .args(arguments)
            .stdin(Stdio::null())
            .output()
            .expect("the CLI runs")
    }

    /// Runs the CLI, which must exit 0, and returns its standard output.
    pub fn ok(&self, arguments: &[&str]) -> String {
        let output = self.cli(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "onward {arguments:?} failed ({}): {stderr}",
            output.status
        );
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// Runs the CLI, which must fail, and returns its message.
    pub fn refusal(&self, arguments: &[&str]) -> String {
        let output = self.cli(arguments);
        assert!(!output.status.success(), "onward {arguments:?}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Writes a file into the cluster's directory, and returns its path.
    pub fn file(&self, name: &str, text: &str) -> String {
        peers::path(&peers::write(self.dir.path(), name, text)).to_owned()
    }

    /// Kills a node with SIGKILL, and waits until it has released its files and ports, so that another can take its
    /// place.
    pub fn kill(&self, id: u64) {
        signal(self.node(id).pid, nix::sys::signal::Signal::SIGKILL);
        self.wait_for_end(id);
    }

    /// Starts a killed node again, by its own configuration, outside of `onward dev`.
    pub fn revive(&self, id: u64) -> Process {
        self.revive_with(id, &[])
    }

    /// As [`Cluster::revive`], with these variables in its environment.
    pub fn revive_with(&self, id: u64, environment: &[(&str, &str)]) -> Process {
        self.serve(self.node(id), &[], environment)
    }

    /// Waits until an exiting node has released its files and ports.
    pub fn wait_for_end(&self, id: u64) {
        eventually("the node has ended", || has_ended(self.node(id).pid));
    }

    /// Wipes the directory of a killed node, and starts a fresh one with its addresses in its place.
    pub fn replace(&self, lost: &Node, through: &Node) -> Process {
        std::fs::remove_dir_all(lost.dir.join("data")).expect("the lost directory");
        let id = lost.id.to_string();
        self.serve(lost, &["--join", &through.peer, "--replaces", &id], &[])
    }

    fn serve(&self, node: &Node, arguments: &[&str], environment: &[(&str, &str)]) -> Process {
        // A child that the killed node had just forked holds the node's sockets until it calls exec.
        eventually("the previous process has released its ports", || {
            std::net::TcpListener::bind(&node.peer).is_ok()
        });
        let mut process = self.spawn_with(node, arguments, environment);
        let url = format!("{}/readyz", node.http);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let answer = self.http.get(&url).send();
            if answer.is_ok_and(|answer| answer.status().is_success()) {
                return process;
            }
            let ended = process.0.try_wait().expect("a child");
            assert!(
                ended.is_none() && Instant::now() < deadline,
                "node {} is not ready ({ended:?}); the end of its log:\n{}",
                node.id,
                last_lines(&node.dir, 20).unwrap_or_default()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Starts a node by its own configuration and these flags, outside of `onward dev`, and waits for nothing.
    pub fn spawn(&self, node: &Node, arguments: &[&str]) -> Process {
        self.spawn_with(node, arguments, &[])
    }

    fn spawn_with(&self, node: &Node, arguments: &[&str], environment: &[(&str, &str)]) -> Process {
        let log = std::fs::File::options()
            .append(true)
            .create(true)
            .open(node.dir.join("onward.log"))
            .expect("a log");
        let child = Command::new(ONWARD)
            .args(["serve", "--config"])
            .arg(node.dir.join("onward.toml"))
            .args(arguments)
            .envs(environment.iter().copied())
            .arg("--exit-with-parent")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("a node starts");
        Process(child)
    }

    /// The node with this id.
    pub fn node(&self, id: u64) -> &Node {
        self.nodes
            .iter()
            .find(|node| node.id == id)
            .expect("a node of this id")
    }

    /// The id of the leader, asked of any node that answers, once one is known.
    pub fn leader(&self) -> u64 {
        let mut leader = None;
        eventually("a leader is known", || {
            leader = self
                .nodes
                .iter()
                .find_map(|node| self.status(node)?["leader"].as_u64());
            leader.is_some()
        });
        leader.expect("found above")
    }

    /// This node's answer to `/v1/cluster`; `None` if it does not answer.
    pub fn status(&self, node: &Node) -> Option<serde_json::Value> {
        self.http
            .get(format!("{}/v1/cluster", node.http))
            .send()
            .ok()?
            .json()
            .ok()
    }

    /// All series of a node: the name, with its labels, to the value. Empty where it does not answer.
    pub fn metrics(&self, node: &Node) -> BTreeMap<String, f64> {
        let answer = self.http.get(format!("{}/metrics", node.http)).send();
        let text = answer.and_then(|answer| answer.text()).unwrap_or_default();
        let series = text.lines().filter(|line| !line.starts_with('#'));
        let pairs = series.map(|line| line.rsplit_once(' ').expect("a name and a value"));
        pairs
            .map(|(name, value)| (name.to_owned(), value.parse().expect("a number")))
            .collect()
    }

    /// One series of a node; 0 if it is absent.
    pub fn metric(&self, node: &Node, series: &str) -> f64 {
        self.metrics(node).get(series).copied().unwrap_or(0.0)
    }

    /// Every pair under `prefix` as this node has it: key to (version, value).
    pub fn pairs(&self, node: u64, prefix: &str, consistency: &str) -> BTreeMap<String, (u64, String)> {
        self.pairs_at(self.node(node), prefix, consistency)
    }

    /// As [`Cluster::pairs`], of a node that need not be one of `nodes`.
    pub fn pairs_at(&self, node: &Node, prefix: &str, consistency: &str) -> BTreeMap<String, (u64, String)> {
        let mut pairs = BTreeMap::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut query = vec![("prefix", prefix.to_owned()), ("limit", "1000".to_owned())];
            query.push(("consistency", consistency.to_owned()));
            query.extend(cursor.map(|cursor| ("cursor", cursor)));
            let url = format!("{}/v1/kv", node.http);
            let answer = self.http.get(url).query(&query).send().expect("the node answers");
            assert!(answer.status().is_success(), "{}", answer.status());
            let page: serde_json::Value = answer.json().expect("JSON");
            for pair in page["items"].as_array().expect("items") {
                let text = |field: &str| {
                    pair[field]
                        .as_str()
                        .unwrap_or_else(|| panic!("{field} in {pair}"))
                        .to_owned()
                };
                pairs.insert(
                    text("key"),
                    (pair["version"].as_u64().expect("version"), text("value")),
                );
            }
            cursor = page["next"].as_str().map(str::to_owned);
            if cursor.is_none() {
                return pairs;
            }
        }
    }

    /// Prints how the log of each node ends, those of newcomers too: the directory is removed with the test.
    fn tell_logs(&self) {
        let entries = std::fs::read_dir(self.dir.path()).into_iter().flatten().flatten();
        for dir in entries.map(|entry| entry.path()) {
            if let Some(lines) = last_lines(&dir, 15) {
                eprintln!("the log in {} ends with:\n{lines}", dir.display());
            }
        }
    }

    /// The nodes but this one.
    pub fn others(&self, id: u64) -> Vec<&Node> {
        self.nodes.iter().filter(|node| node.id != id).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.tell_logs();
        }
        self.stop();
    }
}

/// A node that was started outside of `onward dev`; killed when dropped.
pub struct Process(Child);

impl Process {
    /// Wraps a child process, which is killed on drop.
    pub fn of(child: Child) -> Process {
        Process(child)
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Kills it with SIGKILL, and waits until it is gone.
    pub fn kill(mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    /// Waits until it has ended by itself.
    pub fn ended(&mut self) -> std::process::ExitStatus {
        let mut status = None;
        eventually("the process ends by itself", || {
            status = self.0.try_wait().expect("a child");
            status.is_some()
        });
        status.expect("found above")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub fn signal(pid: u32, signal: nix::sys::signal::Signal) {
    let pid = nix::unistd::Pid::from_raw(i32::try_from(pid).expect("a pid"));
    let _ = nix::sys::signal::kill(pid, signal);
}

/// Waits until `condition` holds; panics with `what` when it does not within [`TIMEOUT`].
pub fn eventually(what: &str, condition: impl FnMut() -> bool) {
    eventually_within(TIMEOUT, what, condition);
}

/// Like [`eventually`], for work that takes minutes.
pub fn eventually_within(limit: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + limit;
    loop {
        let started = Instant::now();
        if condition() {
            return;
        }
        assert!(Instant::now() < deadline, "not so in {limit:?}: {what}");
        // A condition that runs the CLI would otherwise take half a core from the servers that it waits for.
        std::thread::sleep(
            (started.elapsed() * 4).clamp(Duration::from_millis(50), Duration::from_millis(400)),
        );
    }
}

/// Pauses a client that generates load. Without pauses, a few such threads take both cores from all other tests. The long tests have
/// optimized servers, and keep the full load.
pub fn pace(request_started: Instant) {
    if std::env::var_os("ONWARD_BINARY").is_none() {
        std::thread::sleep(
            (request_started.elapsed() * 4).clamp(Duration::from_millis(30), Duration::from_millis(100)),
        );
    }
}

/// Whether a process has ended, even if nobody has reaped it. Its main thread can be a zombie while other threads still hold its
/// files and ports.
pub fn has_ended(pid: impl std::fmt::Display) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/status")).map_or(true, |status| {
        status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n")
    })
}

/// Whether the test has to be skipped, because this machine forbids user namespaces, as Ubuntu does by default.
pub fn lacks_user_namespaces() -> bool {
    let probe = Command::new("unshare")
        .args(["--map-root-user", "--mount", "true"])
        .output();
    let is_forbidden = !probe.expect("unshare runs").status.success();
    if is_forbidden {
        onward_testing::skip("it requires user namespaces");
    }
    is_forbidden
}
