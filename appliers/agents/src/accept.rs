//! Accepts the connections of agents, and keeps their sessions for as long as they are valid.

use crate::Gateway;
use crate::calls::Calls;
use crate::session::Session;
use crate::site::{Directory, UpgradeCues, read_site};
use futures::future::join_all;
use onward_access::{CertificateError, KeyRing, SiteCertificates};
use onward_agent_protocol::frame::{self, HELLO_BYTES_MAX};
use onward_agent_protocol::tls::{self, Fingerprint, Identity};
use onward_agent_protocol::{Hello, Incoming, Joined, Mux, Rejection, Site, Timing};
use onward_appliers_deployments::Deployments;
use onward_node::{FileStore, Freshness, Live, NodeContext, Proposal, Stream};
use onward_servers_ingress::POLL_INTERVAL;
use onward_servers_ingress::routes::Routes;
use onward_statemachine::apply::rehearse;
use onward_statemachine::deployments::agents::{self, Agent, Registration};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::{Actor, Command, NodeId, Outcome, Stop, deployments, standby};
use rustls::ServerConfig;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
const PROPOSE_DEADLINE_MS: u64 = 5_000;
/// How many sessions may be starting at once, so that a whole site can reconnect without overloading the leader.
const STARTING_MAX: usize = 64;
/// The minimum time between two notifications of changes, for each session.
const SESSION_DELAY: Duration = Duration::from_micros(200);
/// How often the members, the keys and the certificates are checked for changes.
const SITE_INTERVAL: Duration = Duration::from_millis(500);
/// How often agents are asked for their metrics and alarms.
const STATUS_INTERVAL: Duration = Duration::from_secs(10);

pub struct Dependencies {
    pub context: NodeContext,
    pub keys: KeyRing,
    pub gateway: Arc<Gateway>,
    pub deployments: Arc<Deployments>,
    pub files: Arc<dyn FileStore>,
    pub certificates: Arc<SiteCertificates>,
    /// The names in the certificate of this server's API.
    pub api_names: Vec<String>,
    /// Closes all sessions.
    pub stop: CancellationToken,
}

pub struct Acceptor {
    pub(crate) context: NodeContext,
    pub(crate) deployments: Arc<Deployments>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) certificates: Arc<SiteCertificates>,
    pub(crate) site: Live<Site>,
    pub(crate) upgrade: Live<UpgradeCues>,
    /// Notifies the sessions that the site or the deployments have changed.
    pub(crate) changes: watch::Sender<()>,
    keys: KeyRing,
    gateway: Arc<Gateway>,
    api_names: Vec<String>,
    directory: Mutex<Directory>,
    pub(crate) routes: Arc<dyn Routes>,
    tls: Arc<ServerConfig>,
    starting: Semaphore,
    /// Sessions run here rather than on the threads of the HTTP listener.
    runtime: Handle,
    stop: CancellationToken,
}

fn unavailable(error: impl std::fmt::Display) -> Rejection {
    Rejection::Unavailable(error.to_string())
}

impl Acceptor {
    pub fn new(dependencies: Dependencies) -> Result<Arc<Self>, CertificateError> {
        let Dependencies {
            context,
            keys,
            deployments,
            ..
        } = dependencies;
        Ok(Arc::new(Acceptor {
            site: Live::new(read_site(&context, &keys, &deployments.config().get())),
            tls: tls::server_config(Arc::clone(&keys.member_tls()?.server.cert_resolver)),
            upgrade: Live::default(),
            changes: watch::Sender::new(()),
            directory: Mutex::default(),
            routes: deployments.host.ingress.reach().routes(),
            starting: Semaphore::new(STARTING_MAX),
            runtime: Handle::current(),
            files: dependencies.files,
            certificates: dependencies.certificates,
            gateway: dependencies.gateway,
            api_names: dependencies.api_names,
            stop: dependencies.stop,
            context,
            keys,
            deployments,
        }))
    }

    /// The TLS configuration for a client that offers these ALPN protocols, if it is an agent.
    pub fn tls_for<'a>(&self, mut protocols: impl Iterator<Item = &'a [u8]>) -> Option<Arc<ServerConfig>> {
        protocols
            .any(|protocol| protocol == tls::ALPN)
            .then(|| Arc::clone(&self.tls))
    }

    pub(crate) fn directory(&self) -> Directory {
        let mut directory = self.directory.lock().unwrap_or_else(PoisonError::into_inner);
        directory.set_agents(self.deployments.agents());
        directory.set_routes(self.routes.routing().apps);
        directory.clone()
    }

    pub(crate) fn is_enrolled(&self, node: NodeId, key: &Fingerprint) -> bool {
        let agent = self.context.reader.read(|view| agents::get(view, node));
        agent.is_some_and(|agent| agent.key == *key)
    }

    pub(crate) fn is_api_name(&self, host: &str) -> bool {
        let site = self.site.get();
        let servers = site
            .servers
            .values()
            .filter_map(|address| Some(address.rsplit_once(':')?.0));
        servers
            .chain(self.api_names.iter().map(String::as_str))
            .any(|name| name.eq_ignore_ascii_case(host))
    }

    fn agent_with(&self, key: &Fingerprint) -> Option<(NodeId, Agent)> {
        let agents = self.deployments.agents();
        let found = agents.iter().find(|(_, agent)| agent.key == *key);
        found.map(|(node, agent)| (*node, agent.clone()))
    }

    /// Notifies the sessions of changes and collects the agents' alarms, for as long as it is polled.
    pub async fn run(self: Arc<Self>) {
        let (reader, config) = (&self.context.reader, self.deployments.config());
        let follow_site = config.with(async |config| {
            loop {
                let site = read_site(&self.context, &self.keys, &config);
                // This server's ingress trusts the same key as those of the agents.
                let (host, policy) = (&self.deployments.host, reader.read(crate::site::team_policy));
                host.ingress.trust(site.visitors.clone(), &policy.signed_out);
                host.team_policy.set(policy);
                if site != *self.site.get() {
                    self.site.set(site);
                    self.changes.send_replace(());
                }
                if let Some(cues) = reader.read(|view| self.upgrade.get().refreshed(view)) {
                    self.upgrade.set(cues);
                    self.changes.send_replace(());
                }
                sleep(SITE_INTERVAL).await;
            }
        });
        let follow_deployments = async {
            loop {
                let seen = reader.read(deployments::changed);
                self.changes.send_replace(());
                // Each session does some work for each notification, so a large site gets fewer of them.
                sleep(POLL_INTERVAL.min(SESSION_DELAY * self.changes.receiver_count() as u32)).await;
                self.routes.changed(seen).await;
            }
        };
        tokio::join!(follow_site, follow_deployments, self.collect_alarms());
    }

    async fn collect_alarms(&self) {
        let task = self.context.tasks.add("agents", Vec::new());
        loop {
            let sessions = self.gateway.sessions();
            let alarms = join_all(sessions.iter().map(|session| session.alarms()))
                .await
                .concat();
            task.set(format!("{} agents are connected to this server", sessions.len()));
            task.set_alarms(alarms);
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Returns once the peer is authenticated or rejected. An accepted connection continues in the background.
    pub async fn accept(self: &Arc<Self>, stream: TlsStream<TcpStream>) -> io::Result<()> {
        let key = Identity::of(stream.get_ref().1)?.fingerprint();
        let mut stream: Stream = Box::new(stream);
        match timeout(HELLO_TIMEOUT, frame::receive(&mut stream, HELLO_BYTES_MAX)).await?? {
            Hello::Join { secret, host_name } => {
                frame::send(&mut stream, &self.join(key, &secret, host_name).await).await
            }
            Hello::Session {
                cluster,
                registration,
                store,
            } => {
                let admitted = self.admit(&key, cluster, registration).await;
                frame::send(&mut stream, &admitted.clone().map(drop)).await?;
                if let Ok(node) = admitted {
                    self.runtime
                        .spawn(Arc::clone(self).serve_session(node, key, store, stream));
                }
                Ok(())
            }
            Hello::Service { name } => {
                let agent = self
                    .agent_with(&key)
                    .ok_or_else(|| unavailable("the server does not know this agent"));
                let service = agent.and_then(|_| self.gateway.services.find(&name));
                frame::send(&mut stream, &service.clone().map(drop)).await?;
                if let Ok(serve) = service {
                    let acceptor = Arc::clone(self);
                    self.runtime.spawn(async move {
                        tokio::select! {
                            () = serve(stream) => {}
                            () = acceptor.revoked(&key) => {}
                        }
                    });
                }
                Ok(())
            }
        }
    }

    async fn revoked(&self, key: &Fingerprint) {
        let mut changes = self.changes.subscribe();
        let Some((node, _)) = self.agent_with(key) else {
            return;
        };
        while self.is_enrolled(node, key) {
            // The sender is in `self`.
            let _ = changes.changed().await;
        }
    }

    async fn catch_up(&self) -> Result<(), Rejection> {
        let reached = self.context.reader.barrier(Freshness::Linearizable).await;
        reached.map(drop).map_err(unavailable)
    }

    async fn propose(&self, actor: Actor, command: agents::Command) -> Result<(), Rejection> {
        let proposal = Proposal::new(actor, Command::Agents(command));
        match self
            .context
            .proposer
            .propose(proposal, PROPOSE_DEADLINE_MS)
            .await
            .map_err(unavailable)?
        {
            Outcome::Accepted { .. } => self.catch_up().await,
            Outcome::Refused { refusal, .. } => Err(Rejection::Refused(refusal.to_string())),
        }
    }

    async fn join(&self, key: Fingerprint, secret: &str, host_name: String) -> Result<Joined, Rejection> {
        self.catch_up().await?;
        let status = self.context.cluster.status();
        if self.agent_with(&key).is_none() {
            let actor = Actor::new("node:agents");
            let join = agents::Command::Join {
                token: onward_access::hash(secret),
                key,
                host_name,
                last_member: status
                    .members
                    .iter()
                    .map(|member| member.id)
                    .max()
                    .unwrap_or(status.node),
            };
            // An unauthenticated client with a wrong token writes nothing to the log.
            let now = self.context.proposer.now();
            self.context.reader.read(|view| {
                Ok(
                    match rehearse(view, now, &actor, &Command::Agents(join.clone())) {
                        Err(Stop::Refuse(refusal)) => Err(Rejection::Refused(refusal.to_string())),
                        _ => Ok(()),
                    },
                )
            })?;
            self.propose(actor, join).await?;
        }
        let (node, agent) = self.agent_with(&key).ok_or(Rejection::Removed)?;
        Ok(Joined {
            cluster: status.cluster_id,
            node,
            name: agent.name,
            site: Site::clone(&self.site.get()),
        })
    }

    /// Afterwards, this server's replica is at least as new as anything that the agent has seen.
    async fn admit(
        &self,
        key: &Fingerprint,
        cluster: Uuid,
        registration: Registration,
    ) -> Result<NodeId, Rejection> {
        if self.context.cluster.is_observer() {
            return Err(unavailable("the server is an observer"));
        }
        let own = self.context.cluster.status().cluster_id;
        if cluster != own {
            if self.has_replaced(own, cluster) {
                return Err(Rejection::Superseded { cluster: own });
            }
            return Err(Rejection::Refused(format!(
                "the agent belongs to cluster {cluster}, but the server belongs to cluster {own}; if the cluster was restored from a backup, join it again with `onward agent join --force`"
            )));
        }
        let _starting = self.starting.acquire().await.map_err(unavailable)?;
        if !mutant::on(Mutant::AgentGoesBack) {
            self.catch_up().await?;
        }
        let (node, agent) = self.agent_with(key).ok_or(Rejection::Removed)?;
        let lost_after_ms = self.lost_after().as_millis() as u64;
        if agent
            .replaced_at
            .is_some_and(|at| self.context.proposer.now().since(at) < lost_after_ms)
        {
            return Err(unavailable(
                "waiting for the single-instance apps of the replaced agent to stop",
            ));
        }
        // An agent changes its address only by restarting, which ends its session.
        let has_moved = agent
            .registration
            .as_ref()
            .is_some_and(|it| it.address != registration.address);
        if has_moved
            && self
                .gateway
                .is_connected(node)
                .await
                .ok_or_else(|| unavailable("the agent still has a session from its earlier address"))?
        {
            tracing::warn!(%node, address = registration.address, "refused a clone of a connected agent");
            return Err(Rejection::Cloned);
        }
        if agent.registration.as_ref() != Some(&registration) {
            let actor = Actor::new(&format!("node:agent@{node}"));
            self.propose(actor, agents::Command::Register { node, registration })
                .await?;
        }
        Ok(node)
    }

    /// Whether the cluster `own` descends from `former` through forced activations of a standby site.
    fn has_replaced(&self, own: Uuid, former: Uuid) -> bool {
        let forks = self.context.reader.read(standby::forks);
        forks
            .last()
            .is_some_and(|(_, fork)| fork.cluster == own.to_string())
            && forks
                .iter()
                .any(|(_, fork)| fork.former_cluster == former.to_string())
    }

    fn lost_after(&self) -> Duration {
        self.deployments.config().get().lost_after()
    }

    async fn serve_session(
        self: Arc<Self>,
        node: NodeId,
        key: Fingerprint,
        store: Option<Uuid>,
        stream: Stream,
    ) {
        let (mux, incoming) = Mux::server(stream);
        let session = Arc::new(Session::new(node, mux, self.stop.child_token()));
        let calls = Calls {
            link: self.deployments.link(node),
            acceptor: Arc::clone(&self),
            session: Arc::clone(&session),
            key,
            store,
        };
        tracing::debug!(%node, "an agent has connected");
        self.gateway.add(&session);
        let reason = tokio::select! {
            () = serve_calls(Arc::new(calls), incoming) => "the connection was closed",
            () = session.closed.cancelled() => "the session was replaced or revoked",
            reason = self.until_stale(&session) => reason,
        };
        self.gateway.remove(&session);
        tracing::debug!(%node, reason, "an agent has disconnected");
    }

    async fn until_stale(&self, session: &Session) -> &'static str {
        let began = Instant::now();
        loop {
            let timing = Timing::new(self.lost_after());
            sleep(timing.interval).await;
            if session.heard.get().elapsed() > timing.interval + 2 * timing.timeout {
                return "the agent sent no heartbeat";
            }
            // The leader would consider the agent lost, although another server may be able to reach both.
            if began.max(*self.gateway.polled.get()).elapsed() > timing.interval + timing.timeout {
                return "the leader is not collecting heartbeats from this server";
            }
        }
    }
}

/// Dropping the future cancels the requests in progress.
async fn serve_calls(calls: Arc<Calls>, mut incoming: Incoming) {
    let mut running = JoinSet::new();
    while let Some(stream) = incoming.next().await {
        while running.try_join_next().is_some() {}
        let calls = Arc::clone(&calls);
        running.spawn(async move {
            if let Err(error) = Box::pin(calls.serve(stream)).await {
                tracing::debug!(node = %calls.session.node, %error, "cannot serve a request of an agent");
            }
        });
    }
}
