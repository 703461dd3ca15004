//! Starts the parts of an agent, and applies the site's settings to them.

use crate::Config;
use crate::certificates::AgentCertificates;
use crate::config::PORT;
use crate::connection::Connection;
use crate::files::RemoteFiles;
use crate::identity::{Enrollment, Store};
use crate::instructions::Instructions;
use crate::peers::Peers;
use crate::routes::AgentRoutes;
use crate::sources::{Mirrors, credentials};
use crate::upgrade::UpgradeLink;
use anyhow::{Context, anyhow};
use onward_agent_protocol::services::Services;
use onward_agent_protocol::tls::{self, Dialer};
use onward_agent_protocol::{Hello, Rejection, Site, Timing};
use onward_apphost::config::SharedSettings;
use onward_apphost::{AppHost, Dependencies, FOLDER};
use onward_node::alarms::HostAlarm;
use onward_node::{Listener, Stream, Task, Tasks};
use onward_runner::Offline;
use onward_runner_host::data;
use onward_servers_ingress::Drain;
use onward_statemachine::Revision;
use onward_statemachine::deployments::agents::Registration;
use onward_upgrade::{Installation, Process, Updater};
use rustls::sign::SingleCertAndKey;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// How long apps may take to stop when the agent is removed.
pub(crate) const APP_GRACE: Duration = Duration::from_secs(10);
/// The minimum time between two writes of the state.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How often an ingress port that is in use is tried again.
const BIND_RETRY: Duration = Duration::from_secs(5);
const BACKLOG: u32 = 4096;

/// The error of an agent that the cluster no longer accepts. Its apps are stopped, and restarting it is pointless.
#[derive(Debug, thiserror::Error)]
#[error("{}", Rejection::Removed)]
pub struct Removed;

/// An agent that has its files and its port.
pub struct Agent {
    config: Config,
    process: Process,
    /// The address of this machine for the ingress and for TCP apps.
    address: IpAddr,
    store: Store,
    hello: Hello,
    connection: Arc<Connection>,
    peers: Arc<Peers>,
    listener: Arc<TcpListener>,
    _lock: File,
}

impl Agent {
    pub fn open(config: Config, process: Process) -> anyhow::Result<Self> {
        let version = process.version;
        let store = Store::new(&config.data_dir);
        let (enrollment, key) = store.enrollment()?.zip(store.key()?).with_context(|| {
            format!(
                "no agent has joined a cluster in {}; run `onward node invite`, and then the command that it prints on this machine",
                config.data_dir.display()
            )
        })?;
        let lock = store.lock()?;
        store.check_machine()?;
        let address = match config.listen.map(|listen| listen.ip()) {
            Some(address) if !address.is_unspecified() => address,
            _ => own_address(&enrollment)?,
        };
        let listen = config.listen.unwrap_or(SocketAddr::new(address, PORT));
        let listener = bind(listen)
            .with_context(|| format!("cannot listen on {listen}; choose another address with `listen`"))?;
        let reachable = SocketAddr::new(address, listener.local_addr()?.port());
        let defaults = config.with_site(SharedSettings::default(), address);
        defaults.check().map_err(|error| anyhow!(error))?;
        onward_apphost::close(&defaults).context("cannot restrict the permissions of the data directory")?;
        let hello = Hello::Session {
            cluster: enrollment.cluster,
            registration: Registration {
                address: config.advertise.clone().unwrap_or_else(|| reachable.to_string()),
                version: version.to_owned(),
            },
            store: data::Store::new(defaults.apps_data_dir()).id().ok(),
        };
        let own = Arc::new(SingleCertAndKey::from(key.certified()?));
        let state = store.state(version).unwrap_or_default();
        let connection = Arc::new(Connection::new(
            Dialer::new(own.clone()),
            enrollment,
            state,
            Timing::new(defaults.lost_after()),
        ));
        Ok(Agent {
            peers: Arc::new(Peers {
                connection: Arc::clone(&connection),
                tls: tls::server_config(own).into(),
                services: Services::default(),
            }),
            listener: Arc::new(listener),
            _lock: lock,
            config,
            process,
            address,
            store,
            hello,
            connection,
        })
    }

    /// Runs until `shutdown` or a [`Restart`](onward_upgrade::Restart), after which apps keep running, or until the agent is
    /// [`Removed`].
    pub async fn run(self, shutdown: impl Future<Output = ()>) -> anyhow::Result<()> {
        let (sender, instructions) = mpsc::unbounded_channel();
        let enrollment = self.connection.enrollment.get();
        tracing::info!(node = %enrollment.node, cluster = %enrollment.cluster, listen = %self.listener.local_addr()?, "starting the agent");
        // A task of its own, so that blocking work of the runner cannot delay heartbeats.
        let session = tokio::spawn({
            let (connection, hello) = (Arc::clone(&self.connection), self.hello.clone());
            async move { connection.run(&hello, &sender).await }
        });
        let ended = tokio::select! {
            served = Box::pin(self.serve(instructions, shutdown)) => return served,
            ended = AbortOnDropHandle::new(session) => ended?,
        };
        // Its records may name the original's processes, so it stops none.
        if ended == Rejection::Cloned {
            return Err(self.store.mark_as_clone()?.into());
        }
        let stopped = onward_apphost::stop_instances(&self.config.data_dir, APP_GRACE).await;
        stopped.context("this agent has left its cluster, but its apps could not be stopped")?;
        let Rejection::Superseded { cluster } = ended else {
            return Err(Removed.into());
        };
        tracing::warn!("{ended}; restarting to join it");
        let enrollment = Enrollment::clone(&self.connection.enrollment.get());
        self.store.change_cluster(&Enrollment {
            cluster,
            ..enrollment
        })?;
        Err(onward_upgrade::Restart.into())
    }

    fn settings(&self, site: &Site) -> anyhow::Result<(onward_apphost::Config, onward_runner::TeamPolicy)> {
        let shared: SharedSettings = serde_json::from_str(&site.settings)
            .context("cannot read the site's settings; upgrade this agent to the servers' release")?;
        let teams = shared.teams.clone();
        Ok((self.config.with_site(shared, self.address), teams))
    }

    async fn serve(
        &self,
        instructions: mpsc::UnboundedReceiver<Stream>,
        shutdown: impl Future<Output = ()>,
    ) -> anyhow::Result<()> {
        let connection = &self.connection;
        let mut shutdown = std::pin::pin!(shutdown);
        tokio::select! {
            () = connection.state.until(|state| state.revision() > Revision(0)) => {}
            () = &mut shutdown => return Ok(()),
        }
        let data_dir = std::path::absolute(&self.config.data_dir)?;
        let files = Arc::new(RemoteFiles {
            connection: Arc::clone(connection),
            directory: data_dir.join("downloads"),
        });
        let offline = Offline {
            is_cut_off: connection.is_cut_off.clone(),
            ..Offline::default()
        };
        let (enrollment, state) = (connection.enrollment.get(), connection.state.clone());
        let dependencies = Dependencies {
            cluster: enrollment.cluster,
            node: enrollment.node,
            link: connection.clone(),
            routes: Arc::new(AgentRoutes {
                connection: Arc::clone(connection),
                restarted: offline.restarted.clone(),
                samples: Default::default(),
            }),
            files: files.clone(),
            repositories: Arc::new(Mirrors::new(
                Arc::clone(connection),
                files.clone(),
                &data_dir.join(FOLDER),
            )),
            peers: self.peers.clone(),
            tunnels: self.peers.clone(),
            relay_threads: onward_servers_ingress::RelayThreads::default(),
            requires_access: Box::new(move || state.get().site.requires_access),
            offline: Some(offline),
        };
        let (settings, teams) = self.settings(&connection.state.get().site)?;
        let host = Arc::new(
            AppHost::new(&settings, dependencies).context("cannot prepare the directories for apps")?,
        );
        host.team_policy.set(teams);
        connection.meter.get_or_init(|| host.ingress.reach().meter);
        let listeners = [Listener::default(), Listener::default()];
        let certificates = Arc::new(AgentCertificates::new(Arc::clone(connection))?);
        host.ingress
            .enable_tls(listeners[1].clone(), certificates.clone())?;

        let tasks = Tasks::new(std::time::Instant::now);
        let (drain, stop) = (Drain::default(), CancellationToken::new());
        let ingress = AbortOnDropHandle::new(tokio::spawn(host.serve(
            listeners[0].clone(),
            drain.clone(),
            &tasks,
            stop.clone(),
        )));
        let _peers = AbortOnDropHandle::new(tokio::spawn(
            Arc::clone(&self.peers).listen(Arc::clone(&self.listener)),
        ));
        let instructed = Instructions {
            host: Arc::clone(&host),
            peers: Arc::clone(&self.peers),
            tasks: Arc::clone(&tasks),
        };
        let run_apps = async {
            // A saved state is good enough to route by, but nothing is started or stopped until a server has confirmed it.
            connection.is_cut_off.until(|is_cut_off| !is_cut_off).await;
            tokio::join!(Box::pin(host.runner.run(&tasks)), instructed.run(instructions));
        };
        let work = async {
            tokio::join!(
                self.follow_settings(&host, &listeners, tasks.add("settings", Vec::new())),
                self.save(tasks.add("state", Vec::new())),
                certificates.follow(&host.ingress),
                files.expire(),
                Box::pin(crate::log_drains::run(
                    connection,
                    data_dir.join(FOLDER),
                    tasks.add("log drains", Vec::new())
                )),
                run_apps,
            )
        };
        let updater = Updater {
            link: UpgradeLink(Arc::clone(connection)),
            files: files.clone(),
            installation: Installation::new(&data_dir),
            process: self.process.clone(),
            keys: None,
            status: tasks.add("updater", Vec::new()),
        };
        let drained = async {
            let restart = tokio::select! {
                () = shutdown => None,
                restart = updater.run() => Some(restart),
            };
            drain.finished().await;
            restart
        };
        let restart = tokio::select! {
            _ = work => None,
            restart = drained => restart,
        };
        stop.cancel();
        ingress.await?;
        restart.map_or(Ok(()), |restart| Err(restart.into()))
    }

    async fn follow_settings(&self, host: &AppHost, listeners: &[Listener<TcpListener>; 2], task: Task) {
        loop {
            let state = self.connection.state.get();
            let site = &state.site;
            let mut alarms = Vec::new();
            match self.settings(site) {
                Ok((settings, teams)) => {
                    host.team_policy.set(teams);
                    host.configure(&settings, credentials(&self.connection, &settings.git));
                    self.connection.timing.set(Timing::new(settings.lost_after()));
                }
                Err(error) => alarms.push(format!("{error:#}")),
            }
            host.ingress
                .trust(site.visitors.clone(), &host.team_policy.get().signed_out);
            let own = &self.config.ingress;
            let ports = [
                (own.listen, site.ingress_port),
                (own.listen_tls, site.ingress_port_tls),
            ];
            for (listener, (own, port)) in listeners.iter().zip(ports) {
                let address = own.or(port.map(|port| SocketAddr::new(self.address, port)));
                match address {
                    Some(address) if state.roles.ingress => alarms.extend(open(listener, address).err()),
                    _ => listener.close(),
                }
            }
            let changed = self
                .connection
                .state
                .until(|now| now.site != *site || now.roles != state.roles);
            let retry = if alarms.is_empty() {
                Duration::MAX
            } else {
                BIND_RETRY
            };
            show(&task, alarms);
            let _ = timeout(retry, changed).await;
        }
    }

    /// Keeps the files current, so that a restarted agent finds the servers and can route without them.
    async fn save(&self, task: Task) {
        let mut saved = self.store.enrollment().ok().flatten();
        loop {
            let (store, version) = (self.store.clone(), self.process.version);
            let (state, enrollment) = (self.connection.state.get(), self.connection.enrollment.get());
            let changed = (saved.as_ref() != Some(&enrollment)).then(|| Arc::clone(&enrollment));
            let copy = Arc::clone(&state);
            let write = move || {
                changed.map_or(Ok(()), |enrollment| store.save_enrollment(&enrollment))?;
                store.save_state(version, &copy)
            };
            let written = tokio::task::spawn_blocking(write)
                .await
                .map_err(Into::into)
                .flatten();
            show(
                &task,
                Vec::from_iter(written.as_ref().err().map(|error| format!("{error:#}"))),
            );
            sleep(SAVE_INTERVAL).await;
            if written.is_ok() {
                saved = Some(Enrollment::clone(&enrollment));
                self.connection.state.until(|now| *now != *state).await;
            }
        }
    }
}

/// Logs alarms, and passes them on to the servers.
fn show(task: &Task, alarms: Vec<String>) {
    for alarm in alarms.iter().filter(|alarm| task.failed_anew(alarm)) {
        tracing::warn!("{alarm}");
    }
    task.set_alarms(alarms.into_iter().map(|error| HostAlarm::AgentFailing { error }));
}

fn open(listener: &Listener<TcpListener>, address: SocketAddr) -> Result<(), String> {
    if *listener.address().get() != Some(address) {
        let socket =
            bind(address).map_err(|error| format!("the ingress cannot listen on {address}: {error}"))?;
        listener.open(address, socket);
    }
    Ok(())
}

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// The address from which this machine reaches the servers. No packet is sent.
fn own_address(enrollment: &Enrollment) -> anyhow::Result<IpAddr> {
    let towards = |server: SocketAddr| {
        let any = if server.is_ipv4() {
            IpAddr::from(Ipv4Addr::UNSPECIFIED)
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(server).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let servers = enrollment.addresses();
    let resolved = servers
        .iter()
        .flat_map(|server| server.to_socket_addrs().into_iter().flatten());
    let found = resolved.into_iter().find_map(towards);
    found.with_context(|| {
        format!(
            "this machine has no route to the servers ({}); check the network, or set `listen`",
            servers.join(", ")
        )
    })
}
