//! `onward dev`: a cluster of real processes on loopback, for trying things and for tests.
//!
//! Each node is this binary's own `serve` with a configuration file under the directory, so a directory is all that a
//! resumed cluster needs. A node that dies is not restarted, so that its end can be looked into.

mod agents;
mod ports;
mod secure;
mod settings;

use crate::config::{self, Config};
use crate::ports::PORTS;
use crate::private;
use anyhow::{Context, bail, ensure};
use clap::Args;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onward_access::Keys;
use ports::PortPlan;
use secure::Access;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::process::{Child, Command};
use tokio::time::Instant;

/// Flags of `onward dev`.
#[derive(Debug, Args)]
pub struct Flags {
    /// The number of nodes
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=7))]
    nodes: Option<u64>,
    /// The number of agents. With agents, apps do not run on the nodes (`apps.run_on_servers`)
    #[arg(long, value_name = "N", conflicts_with = "no_keys", value_parser = clap::value_parser!(u16).range(0..=agents::COUNT_MAX))]
    agents: Option<u16>,
    /// Store the cluster's data in this directory, or resume the cluster stored there. Defaults to a temporary
    /// directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The first node's HTTP port, or 0 to pick free ports
    ///
    /// The other ports are offsets from this port: +1 for peers, +53 for DNS, +79 for etcd clients, and +80 and +43
    /// for the ingress. Each additional node adds 100. The agents use the ports from +10 to +39.
    #[arg(long, value_name = "PORT")]
    base_port: Option<u16>,
    /// Set a value in the configuration file of each new node, such as `peer.election_ms=1000`; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Print only a single line of JSON, when all nodes are ready
    #[arg(long)]
    json: bool,
    /// Enable TLS and access control, and create an admin token
    #[arg(long)]
    secure: bool,
    /// Do not generate keys. Secrets and add-ons are then unavailable, as in any cluster before `onward secure`
    #[arg(long, conflicts_with = "secure")]
    no_keys: bool,
}

/// How long the nodes may take until each answers that it is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long apps may take to stop.
const APP_GRACE: Duration = Duration::from_secs(5);
const BASE_PORT: u16 = 7400;

#[derive(Debug, Serialize)]
struct Announcement<'a> {
    nodes: Vec<NodeOutput<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    agents: Vec<agents::Output<'a>>,
    /// With `--secure`: the files that clients need.
    #[serde(flatten)]
    access: Option<Access>,
}

#[derive(Debug, Serialize)]
struct NodeOutput<'a> {
    id: u64,
    pid: u32,
    dir: &'a Path,
    /// Where each server listens, by the name of its port.
    #[serde(flatten)]
    listens: BTreeMap<&'static str, String>,
}

struct Node {
    id: u64,
    dir: PathBuf,
    config: Config,
}

/// A running node or agent.
struct Process {
    /// `node 1` or `agent 1001`.
    name: String,
    /// `serve` or `agent`.
    command: &'static str,
    /// Contains `onward.toml` and `onward.log`.
    dir: PathBuf,
    data_dir: PathBuf,
    child: Child,
}

/// Runs the cluster until SIGINT or SIGTERM.
pub async fn run(flags: Flags) -> anyhow::Result<()> {
    // Before anything else, so that a signal during the start stops what was started.
    let mut signals = crate::signals()?;
    let (dir, temporary) = match &flags.dir {
        Some(dir) => (dir.clone(), false),
        None => (
            std::env::temp_dir().join(format!("onward-dev-{}", uuid::Uuid::now_v7())),
            true,
        ),
    };
    if !dir.exists() {
        private::make_above(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    }
    let dir = dir
        .canonicalize()
        .with_context(|| format!("cannot resolve {}", dir.display()))?;
    let result = run_in(&dir, &flags, &mut signals).await;
    if temporary && let Err(error) = std::fs::remove_dir_all(&dir) {
        tracing::warn!(dir = %dir.display(), %error, "cannot remove the temporary directory");
    }
    result
}

async fn run_in(dir: &Path, flags: &Flags, signals: &mut crate::Signals) -> anyhow::Result<()> {
    let (nodes, mut ports) = match resume(dir)? {
        nodes if nodes.is_empty() => lay_out(dir, flags)?,
        nodes => {
            if let Some(wanted) = flags.nodes {
                ensure!(
                    wanted == nodes.len() as u64,
                    "--nodes {wanted}: the existing cluster in {} has a node count of {}; omit --nodes to \
                     resume it",
                    dir.display(),
                    nodes.len()
                );
            }
            ensure!(
                !flags.secure || secure::is_secure(&nodes)?,
                "--secure: the existing cluster in {} was created without --secure; choose another \
                 directory",
                dir.display()
            );
            ensure!(
                flags.settings.is_empty(),
                "--set: the cluster in {} already exists; edit onward.toml in each node's directory instead",
                dir.display()
            );
            let base = nodes[0].config.http.listen.port();
            ensure!(
                flags.base_port.is_none_or(|wanted| wanted == base),
                "--base-port: cannot change the ports of the existing cluster in {}; omit --base-port to \
                 resume it",
                dir.display()
            );
            let mut ports = PortPlan::resume(&nodes[0].config);
            nodes.iter().try_for_each(|node| ports.keep(&node.config))?;
            (nodes, ports)
        }
    };
    for node in &nodes {
        let files = ["onward.toml", "onward.log"].map(|name| node.dir.join(name));
        private::make_above(&node.dir)
            .and_then(|()| {
                files
                    .iter()
                    .try_for_each(|file| onward_node::permissions::shut(file))
            })
            .with_context(|| format!("cannot restrict the permissions of {}", node.dir.display()))?;
    }
    let configs = agents::lay_out(dir, &nodes[0].config, flags, &mut ports)?;
    let mut children = Vec::new();
    let started = tokio::select! {
        started = start(dir, &nodes, &configs, &mut children, flags.json) => Some(started),
        () = signals.recv() => None,
    };
    if let Some(Ok(())) = started {
        if !flags.json {
            eprintln!("\nPress Ctrl-C to stop the cluster.");
        }
        watch(&mut children, signals).await;
    }
    stop(children).await;
    started.unwrap_or(Ok(()))
}

/// Waits for a signal; for each process that exits before it, prints how it ended and how to restart it.
async fn watch(children: &mut [Process], signals: &mut crate::Signals) {
    let ends = children
        .iter_mut()
        .map(|process| async move { (process.child.wait().await, process) });
    let mut ends = FuturesUnordered::from_iter(ends);
    loop {
        let (
            ended,
            Process {
                name, command, dir, ..
            },
        ) = tokio::select! {
            () = signals.recv() => return,
            Some(ended) = ends.next() => ended,
        };
        let how = match ended {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        let dir = dir.display();
        eprintln!(
            "{name} exited ({how}); see {dir}/onward.log, and restart it with `onward {command} --config \
             {dir}/onward.toml`"
        );
    }
}

/// Starts all nodes and agents, and waits until each is ready.
async fn start(
    dir: &Path,
    nodes: &[Node],
    agents: &[agents::Agent],
    children: &mut Vec<Process>,
    json: bool,
) -> anyhow::Result<()> {
    for node in nodes {
        children.push(spawn(
            format!("node {}", node.id),
            "serve",
            &node.dir,
            &node.config.data_dir,
        )?);
    }
    let deadline = Instant::now() + READY_TIMEOUT;
    for (node, process) in nodes.iter().zip(children.iter_mut()) {
        wait_ready(process, deadline, async || is_ready(&node.config).await).await?;
    }
    let access = if secure::is_secure(nodes)? {
        Some(secure::access(dir, nodes).await?)
    } else {
        secure::enable_secrets(dir, nodes).await?;
        None
    };
    let agents = agents::start(&nodes[0].config, agents, children).await?;
    let scheme = if access.is_some() { "https" } else { "http" };
    let announced = nodes
        .iter()
        .zip(children.iter())
        .filter_map(|(node, Process { child, .. })| {
            let mut config = node.config.clone();
            let mut listens: BTreeMap<_, _> = PORTS
                .iter()
                .map(|port| (port.name, (port.setting)(&mut config).to_string()))
                .collect();
            listens.insert("http", format!("{scheme}://{}", config.http.listen));
            if node.config.etcd.listen.is_none() {
                listens.remove("etcd");
            }
            Some(NodeOutput {
                id: node.id,
                pid: child.id()?,
                dir: &node.dir,
                listens,
            })
        });
    announce(
        &Announcement {
            nodes: announced.collect(),
            agents,
            access,
        },
        json,
    )
}

#[expect(clippy::print_stdout, reason = "the announcement is this command's output")]
fn announce(announcement: &Announcement<'_>, json: bool) -> anyhow::Result<()> {
    if json {
        println!("{}", serde_json::to_string(announcement)?);
        return Ok(());
    }
    println!(
        "{:<6}{:<9}{:<26}{:<18}{:<18}{:<18}DIR",
        "NODE", "PID", "HTTP", "DNS", "INGRESS", "ETCD"
    );
    for node in &announcement.nodes {
        println!(
            "{:<6}{:<9}{:<26}{:<18}{:<18}{:<18}{}",
            node.id,
            node.pid,
            node.listens["http"],
            node.listens["dns"],
            node.listens["ingress"],
            node.listens.get("etcd").map_or("-", String::as_str),
            node.dir.display()
        );
    }
    if !announcement.agents.is_empty() {
        println!("\n{:<7}{:<9}{:<18}DIR", "AGENT", "PID", "INGRESS");
    }
    for agent in &announcement.agents {
        println!(
            "{:<7}{:<9}{:<18}{}",
            agent.id,
            agent.pid,
            agent.ingress,
            agent.dir.display()
        );
    }
    let nodes = announcement.nodes.iter();
    let servers: Vec<&str> = nodes.map(|node| node.listens["http"].as_str()).collect();
    if let Some(first) = servers.first() {
        println!("\nconsole: {first}/ui/");
    }
    print!("\nexport ONWARD_SERVER={}", servers.join(","));
    match &announcement.access {
        None => println!(),
        Some(Access { ca_file, token_file }) => println!(
            " ONWARD_CA={}\nexport ONWARD_TOKEN=$(cat {})",
            ca_file.display(),
            token_file.display()
        ),
    }
    Ok(())
}

/// The nodes of a cluster that was laid out in `dir` before.
fn resume(dir: &Path) -> anyhow::Result<Vec<Node>> {
    let mut nodes = Vec::new();
    for id in 1.. {
        let dir = dir.join(format!("node{id}"));
        let file = dir.join("onward.toml");
        if !file.exists() {
            break;
        }
        nodes.push(Node {
            id,
            dir,
            config: Config::load(&config::Flags::file(file))?,
        });
    }
    Ok(nodes)
}

/// Writes the configuration of each node of a new cluster.
fn lay_out(dir: &Path, flags: &Flags) -> anyhow::Result<(Vec<Node>, PortPlan)> {
    let count = flags.nodes.unwrap_or(1);
    let mut ports = PortPlan::new(flags.base_port.unwrap_or(BASE_PORT));
    let mut configs = Vec::new();
    for id in 1..=count {
        let offset = u16::try_from(100 * (id - 1)).expect("at most 7 nodes");
        let mut config = Config {
            cluster: "dev".to_owned(),
            node_id: Some(id),
            lists_defaults: true,
            data_dir: dir.join(format!("node{id}")).join("data"),
            ..Config::default()
        };
        config.zeo.create = true;
        config.boot.tang_on_loopback = true;
        for of in PORTS {
            *(of.setting)(&mut config) = ports.port(offset + of.offset)?;
        }
        for assignment in &flags.settings {
            let key = assignment.split('=').next().unwrap_or_default();
            config = settings::with_setting(&config, assignment).with_context(|| format!("--set {key}"))?;
        }
        configs.push(config);
    }
    // First of all: with its keys a node has another URL.
    if !flags.no_keys {
        onward_listener::local::url(&configs[0].data_dir)?;
        secure::give_keys(dir, configs.iter().map(|config| &*config.data_dir), flags.secure)?;
    }
    for config in &mut configs {
        config.apps.hooks_dir = Some(dir.join("hooks"));
        if flags.secure {
            config.apps.user = secure::apps_user();
        } else if !flags.no_keys {
            config.http.advertise = Some(format!("http://{}", config.http.listen));
        }
    }
    let members: Vec<config::Member> = configs
        .iter()
        .map(|config| config::Member {
            id: config.node_id.expect("set above"),
            peer: config.peer_advertise(),
            http: config.http_advertise(),
        })
        .collect();
    let mut nodes = Vec::new();
    for mut config in configs {
        config.members.clone_from(&members);
        let id = config.node_id.expect("set above");
        let dir = dir.join(format!("node{id}"));
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let file = dir.join("onward.toml");
        std::fs::write(&file, toml::to_string(&config)?)
            .with_context(|| format!("cannot write {}", file.display()))?;
        nodes.push(Node { id, dir, config });
    }
    Ok((nodes, ports))
}

fn spawn(name: String, command: &'static str, dir: &Path, data_dir: &Path) -> anyhow::Result<Process> {
    let log_path = dir.join("onward.log");
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(&log_path)
        .with_context(|| format!("cannot open {}", log_path.display()))?;
    let binary = std::env::current_exe().context("cannot locate the onward executable")?;
    let child = Command::new(binary)
        .args([command, "--config"])
        .arg(dir.join("onward.toml"))
        .arg("--exit-with-parent")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C goes to the whole foreground group; the children are stopped by this process, in order.
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot start {name}"))?;
    Ok(Process {
        name,
        command,
        dir: dir.to_owned(),
        data_dir: data_dir.to_owned(),
        child,
    })
}

async fn wait_ready(
    process: &mut Process,
    deadline: Instant,
    is_ready: impl AsyncFn() -> bool,
) -> anyhow::Result<()> {
    let Process { name, dir, child, .. } = process;
    loop {
        if let Some(status) = child.try_wait()? {
            bail!("{name} exited during startup ({status}):\n{}", log_tail(dir));
        }
        if is_ready().await {
            return Ok(());
        }
        if Instant::now() > deadline {
            bail!("{name} is not ready after {READY_TIMEOUT:?}:\n{}", log_tail(dir));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Whether `GET /readyz` answers 200. Nodes that require access are asked by their sockets, without TLS.
async fn is_ready(config: &Config) -> bool {
    let ask = async {
        if Keys::are_required(&config.data_dir).map_err(std::io::Error::other)? {
            ask_ready(UnixStream::connect(config.data_dir.join("onward.sock")).await?).await
        } else {
            ask_ready(TcpStream::connect(config.http.listen).await?).await
        }
    };
    matches!(
        tokio::time::timeout(Duration::from_secs(2), ask).await,
        Ok(Ok(true))
    )
}

async fn ask_ready(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> std::io::Result<bool> {
    stream
        .write_all(b"GET /readyz HTTP/1.0\r\nHost: onward\r\n\r\n")
        .await?;
    let mut head = [0; 12];
    stream.read_exact(&mut head).await?;
    Ok(head.ends_with(b" 200"))
}

fn log_tail(dir: &Path) -> String {
    let text = std::fs::read_to_string(dir.join("onward.log")).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(15)..].join("\n")
}

/// Asks all processes to stop, and kills those that do not in time.
async fn stop(mut children: Vec<Process>) {
    for pid in children.iter().filter_map(|process| process.child.id()) {
        crate::terminate(pid);
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    for Process { name, child, .. } in &mut children {
        if tokio::time::timeout_at(deadline, child.wait()).await.is_err() {
            tracing::warn!("{name} did not shut down in time; killing it");
            if let Err(error) = child.kill().await {
                tracing::error!(%error, "cannot kill {name}");
            }
        }
    }
    // Instances outlive their node, but not this cluster.
    for Process { name, data_dir, .. } in &children {
        if let Err(error) = onward_appliers_deployments::stop_instances(data_dir, APP_GRACE).await {
            tracing::warn!(%error, "cannot stop the apps of {name}");
        }
    }
}
