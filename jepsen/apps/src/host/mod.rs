//! The machines: their power, their faults, and the process of Onward on each.

pub mod copier;
mod disk;
mod link;
pub mod processes;
mod relay;
mod runner;
pub mod volume;

use crate::cluster::log::Log;
use crate::cluster::server::Server;
use crate::site::{LOST_AFTER, Site, State, TICK};
use onward_appliers_deployments::{ControlPlane, config};
use onward_node::{Live, NodeContext, Serve, Tasks};
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::databases::lease::Leases;
use onward_statemachine::deployments::agents::{self, Registration};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Command, NodeId};
use processes::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use volume::Volume;

/// The faults that end by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// Onward does not run. Its apps do, unless the power was cut.
    Down,
    Paused,
    Partitioned,
    DiskFull,
    /// Some changes to the disk fail halfway.
    DiskFailing,
    /// Some reports arrive late or twice, and assignments arrive late.
    SlowLink,
    /// Replicas exit when they start.
    CrashLoop,
}

pub struct Host {
    pub is_agent: bool,
    /// `None` outside of the cluster.
    pub node: Option<NodeId>,
    /// The ID with which it joins a restored cluster.
    pub former_agent: Option<NodeId>,
    /// Whether it runs 0.2.0, which knows feature level 11.
    pub is_outdated: bool,
    /// Whether it is destroyed, with its disk.
    pub is_lost: bool,
    /// Each with its end.
    pub troubles: BTreeMap<Trouble, Instant>,
    pub volume: Volume,
    pub snapshot: Option<Volume>,
    /// How often a fault has destroyed files on it.
    pub damages: u32,
    pub processes: BTreeMap<InstanceId, Process>,
    /// The apps whose jobs are paused for a backup.
    pub paused_commands: BTreeSet<Name>,
    /// When the guard ends each leased instance.
    pub leases: BTreeMap<InstanceId, Instant>,
    /// The last state that a disconnected server has seen.
    pub replica: Option<Log>,
    /// The term and the time.
    pub last_contact: (u64, Instant),
    pub running: Option<Running>,
    /// What Onward on it serves to other nodes.
    services: BTreeMap<String, Serve>,
    starts: u64,
}

/// Dropping this kills Onward.
pub struct Running {
    pub control_plane: Option<Arc<ControlPlane>>,
    pub status: Arc<Tasks>,
    pub leases: Arc<Leases>,
    _tasks: JoinSet<()>,
}

/// One start of Onward on a host. It can do nothing once that process has ended.
#[derive(Clone)]
pub struct Daemon {
    pub site: Site,
    pub host: usize,
    start: u64,
}

impl Host {
    pub fn new(is_agent: bool) -> Self {
        Host {
            is_agent,
            node: None,
            former_agent: None,
            is_outdated: false,
            is_lost: false,
            troubles: BTreeMap::new(),
            volume: Volume::default(),
            snapshot: None,
            damages: 0,
            processes: BTreeMap::new(),
            paused_commands: BTreeSet::new(),
            leases: BTreeMap::new(),
            replica: None,
            last_contact: (0, Instant::now()),
            running: None,
            services: BTreeMap::new(),
            starts: 0,
        }
    }

    pub fn has(&self, trouble: Trouble) -> bool {
        self.troubles.contains_key(&trouble)
    }

    /// Whether other hosts reach its processes.
    pub fn is_reachable(&self) -> bool {
        !self.has(Trouble::Paused) && !self.has(Trouble::Partitioned)
    }

    /// Whether other hosts reach Onward on it.
    pub fn responds(&self) -> bool {
        self.running.is_some() && self.is_reachable()
    }
}

impl State {
    pub fn kill_daemon(&mut self, host: usize) {
        self.hosts[host].running = None;
        self.reconnect();
    }

    pub fn power_off(&mut self, host: usize) {
        for process in self.hosts[host].processes.values_mut() {
            process.exit("the machine was restarted");
        }
        self.kill_daemon(host);
    }
}

impl Daemon {
    pub fn running_on(site: &Site, state: &State, host: usize) -> Self {
        Daemon {
            site: site.clone(),
            host,
            start: state.hosts[host].starts,
        }
    }

    pub fn is_current(&self, state: &State) -> bool {
        state
            .hosts
            .get(self.host)
            .is_some_and(|host| host.starts == self.start && host.running.is_some())
    }

    /// Lets some milliseconds pass, and the rest of a pause. Fails if Onward has been killed meanwhile.
    pub async fn work(&self, milliseconds: RangeInclusive<u64>) -> Result<(), String> {
        self.site.sleep(milliseconds).await;
        while self.is_paused() {
            tokio::time::sleep(TICK).await;
        }
        if !self.is_current(&self.site.lock()) {
            return Err("the node has stopped".to_owned());
        }
        Ok(())
    }

    pub fn is_paused(&self) -> bool {
        self.site.lock().hosts[self.host].has(Trouble::Paused)
    }
}

/// Ends the faults that are over, and starts Onward wherever it should run.
pub fn supervise(site: &Site) {
    let count = site.lock().hosts.len();
    for index in 0..count {
        let mut state = site.lock();
        let host = &mut state.hosts[index];
        let before = host.troubles.len();
        host.troubles.retain(|_, end| *end > Instant::now());
        let is_due = host.running.is_none() && !host.is_lost && !host.has(Trouble::Down);
        let node = host.node.filter(|_| is_due);
        if host.troubles.len() < before {
            state.note(|| format!("a fault of host-{index} ends"));
            state.reconnect();
        }
        drop(state);
        if let Some(node) = node {
            start(site, index, node);
        }
    }
}

fn start(site: &Site, host: usize, node: NodeId) {
    let (daemon, is_agent) = {
        let mut state = site.lock();
        state.note(|| format!("Onward starts on host-{host}"));
        state.hosts[host].starts += 1;
        (Daemon::running_on(site, &state, host), state.hosts[host].is_agent)
    };
    let status = Tasks::new(|| Instant::now().into_std());
    let mut tasks = JoinSet::new();
    let control_plane = (!is_agent).then(|| {
        let server = Arc::new(Server {
            site: site.clone(),
            daemon: Some(daemon.clone()),
        });
        let control_plane = control_plane(&server, &daemon, Arc::clone(&status));
        tasks.spawn(
            control_plane
                .appliers(server.clone(), server, Live::default())
                .run(),
        );
        Arc::new(control_plane)
    });
    let leases = Leases::new(node, Arc::new(daemon.clone()));
    let routes = relay::DatabaseRoutes {
        daemon: daemon.clone(),
        last: std::sync::Mutex::default(),
    };
    tasks.spawn(Arc::clone(&leases).run(Arc::new(routes)));
    let runner_status = Arc::clone(&status);
    tasks.spawn(async move {
        if is_agent {
            register(&daemon, node).await;
        }
        runner::run(daemon, node, &runner_status).await;
    });
    let mut state = site.lock();
    state.hosts[host].running = Some(Running {
        control_plane,
        status,
        leases,
        _tasks: tasks,
    });
    state.reconnect();
}

fn control_plane(server: &Arc<Server>, daemon: &Daemon, tasks: Arc<Tasks>) -> ControlPlane {
    let context = NodeContext {
        proposer: server.clone(),
        reader: server.clone(),
        cluster: server.clone(),
        secrets: Some(server.clone()),
        tasks,
    };
    // With an image, the leader runs no hook on the real machine to look for PostgreSQL.
    let config = config::Apps {
        addon_images: [("postgres".to_owned(), "postgres:17".to_owned())].into(),
        hooks_dir: Some("/nonexistent".into()),
        ..config::Apps::default()
    };
    ControlPlane::new(
        context,
        config,
        LOST_AFTER,
        Arc::new(daemon.clone()),
        Some(server.clone()),
        server.clone(),
    )
}

async fn register(daemon: &Daemon, node: NodeId) {
    while !daemon.site.lock().is_connected(daemon.host) {
        tokio::time::sleep(TICK).await;
    }
    let mut state = daemon.site.lock();
    let version = if state.hosts[daemon.host].is_outdated {
        "0.2.0"
    } else {
        env!("CARGO_PKG_VERSION")
    };
    let registration = Registration {
        address: format!("host-{}:1", daemon.host),
        version: version.to_owned(),
    };
    if state.read(|view| agents::get(view, node)).is_some() {
        state.land(Command::Agents(agents::Command::Register { node, registration }));
    }
}
