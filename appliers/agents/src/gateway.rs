//! Carries this server's requests to agents: through their sessions here or on another server, or over direct connections.

use crate::session::{Session, response, unreachable};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use onward_access::{CertificateError, KeyRing};
use onward_agent_protocol::frame::{self, SERVER_BYTES_MAX};
use onward_agent_protocol::services::{self, Services};
use onward_agent_protocol::tls::Dialer;
use onward_agent_protocol::{AgentStatus, Instruction, commands};
use onward_appliers_deployments::{HostedRunners, Network, assigned_release};
use onward_node::log_drains::DrainCounts;
use onward_node::{
    AgentFigures, Agents, AppCommand, AppLoads, BoxFuture, CallError, Live, Members, Metric, NodeContext,
    Output, Piece, RunningCommand, Serve, Start, Stream, Within, add_loads,
};
use onward_runner::Runner;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::agents;
use onward_statemachine::deployments::apps::Name;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The service by which a server reaches an agent that has its session on another server.
const RELAY: &str = "agent-relay";
/// The service by which the leader collects heartbeats.
const HEARTBEATS: &str = "agent-heartbeats";
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Gateway {
    context: NodeContext,
    members: Arc<dyn Members>,
    keys: KeyRing,
    dialer: Dialer,
    hosted: HostedRunners,
    sessions: Mutex<BTreeMap<NodeId, Arc<Session>>>,
    /// The services of this server that agents may use. Those between members are not among them.
    pub(crate) services: Services,
    /// When the leader last collected the heartbeats.
    pub(crate) polled: Live<Instant>,
}

/// A node that this server can instruct without another server.
enum Target {
    Session(Arc<Session>),
    Hosted(Arc<Runner>),
}

impl Target {
    async fn instruct(self, instruction: Instruction) -> io::Result<Stream> {
        match self {
            Target::Session(session) => session.instruct(&instruction).await,
            Target::Hosted(runner) => Ok(crate::hosted::instruct(runner, instruction)),
        }
    }
}

impl Gateway {
    /// Also starts to serve the other servers.
    pub fn new(
        keys: &KeyRing,
        members: Arc<dyn Members>,
        context: NodeContext,
    ) -> Result<Arc<Self>, CertificateError> {
        let gateway = Arc::new(Gateway {
            context,
            members,
            keys: keys.clone(),
            hosted: Live::default(),
            dialer: Dialer::new(Arc::clone(&keys.member_tls()?.client.client_auth_cert_resolver)),
            sessions: Mutex::default(),
            services: Services::default(),
            polled: Live::new(Instant::now()),
        });
        gateway.serve_members(RELAY, Gateway::relay);
        gateway.serve_members(HEARTBEATS, Gateway::send_heartbeats);
        Ok(gateway)
    }

    fn serve_members<F>(self: &Arc<Self>, service: &'static str, serve: fn(Arc<Self>, Stream) -> F)
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let gateway = Arc::downgrade(self);
        let serve = move |stream| {
            let served = gateway.upgrade().map(|gateway| serve(gateway, stream));
            Box::pin(async move {
                if let Some(served) = served
                    && let Err(error) = served.await
                {
                    tracing::debug!(service, %error, "a connection from another server closed with an error");
                }
            }) as BoxFuture<'static, ()>
        };
        self.members.serve(service, Arc::new(serve));
    }

    /// The connections of this server's apps to all other nodes.
    pub fn network(self: &Arc<Self>) -> Network {
        let nodes = |is_tunneled| {
            Arc::new(Nodes {
                gateway: Arc::clone(self),
                is_tunneled,
            })
        };
        Network {
            peers: nodes(false),
            tunnels: nodes(true),
            agents: Some(self.clone()),
            keys: Some(self.keys.clone()),
            hosted: self.hosted.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Arc<Session>>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn sessions(&self) -> Vec<Arc<Session>> {
        self.lock().values().cloned().collect()
    }

    /// Closes an earlier session of the same agent.
    pub(crate) fn add(&self, session: &Arc<Session>) {
        if let Some(earlier) = self.lock().insert(session.node, Arc::clone(session)) {
            earlier.closed.cancel();
        }
    }

    pub(crate) fn remove(&self, session: &Arc<Session>) {
        self.lock().retain(|_, other| !Arc::ptr_eq(other, session));
    }

    fn target(&self, node: NodeId) -> Option<Target> {
        let session = self.lock().get(&node).cloned().map(Target::Session);
        session.or_else(|| self.hosted.get().get(&node).cloned().map(Target::Hosted))
    }

    fn heartbeats(&self) -> BTreeMap<NodeId, Duration> {
        self.polled.set(Instant::now());
        let sessions = self.sessions().into_iter();
        sessions
            .map(|session| (session.node, session.heard.get().elapsed()))
            .collect()
    }

    async fn send_heartbeats(self: Arc<Self>, mut stream: Stream) -> io::Result<()> {
        frame::send(&mut stream, &self.heartbeats()).await
    }

    fn other_servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let status = self.context.cluster.status();
        let members = status.members.into_iter().map(|member| member.id);
        members.filter(move |member| *member != status.node)
    }

    /// Serves another server: it names an agent, and sends the instruction if the agent's session is here.
    async fn relay(self: Arc<Self>, mut stream: Stream) -> io::Result<()> {
        let node: NodeId = frame::receive(&mut stream, SERVER_BYTES_MAX).await?;
        let target = self.target(node);
        frame::send(&mut stream, &target.is_some()).await?;
        if let Some(target) = target {
            let instruction = frame::receive(&mut stream, SERVER_BYTES_MAX).await?;
            let mut agent = target.instruct(instruction).await?;
            tokio::io::copy_bidirectional(&mut stream, &mut agent).await?;
        }
        Ok(())
    }

    async fn find_relay(&self, node: NodeId) -> io::Result<Stream> {
        let ask = async |server| {
            let mut stream = self.members.connect(server, RELAY).await?;
            frame::send(&mut stream, &node).await?;
            let has_session: bool = frame::receive(&mut stream, SERVER_BYTES_MAX).await?;
            io::Result::Ok(has_session.then_some(stream))
        };
        let mut responses = FuturesUnordered::from_iter(
            self.other_servers()
                .map(|server| timeout(2 * MEMBER_TIMEOUT, ask(server))),
        );
        while let Some(response) = responses.next().await {
            if let Ok(Ok(Some(stream))) = response {
                return Ok(stream);
            }
        }
        Err(io::Error::other("it is not connected to any server"))
    }

    /// Whether the agent responds on a session that it has with any server; `None` if its session is silent.
    pub(crate) async fn is_connected(&self, node: NodeId) -> Option<bool> {
        let status = timeout(
            MEMBER_TIMEOUT,
            self.call::<AgentStatus>(node, Instruction::Status),
        );
        match status.await {
            Ok(response) => Some(response.is_ok()),
            // The silence may be that of another server.
            Err(_) => (!self.poll_heartbeats().await.contains_key(&node)).then_some(false),
        }
    }

    /// Returns the response to an instruction, and its stream.
    async fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        instruction: Instruction,
    ) -> Result<(T, Stream), CallError> {
        let sent = async {
            if let Some(target) = self.target(node) {
                return target.instruct(instruction).await;
            }
            let mut stream = self.find_relay(node).await?;
            frame::send(&mut stream, &instruction).await?;
            Ok(stream)
        };
        let mut stream = sent.await.map_err(|error| unreachable(node, error))?;
        Ok((response(node, &mut stream).await?, stream))
    }
}

impl Agents for Gateway {
    fn read_log(
        &self,
        node: NodeId,
        output: Output,
        start: Start,
    ) -> BoxFuture<'_, Result<Option<Piece>, CallError>> {
        Box::pin(async move {
            let read = timeout(
                LOG_TIMEOUT,
                self.call(node, Instruction::ReadLog { output, start }),
            )
            .await;
            Ok(read.map_err(|_| unreachable(node, "the request timed out"))??.0)
        })
    }

    fn exec(&self, node: NodeId, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        let release = match command.within {
            Within::Release(number) => self.context.reader.read(|view| {
                let mut assigned = assigned_release(view, node, &command.app, number)?;
                if let Some(assigned) = &mut assigned
                    && agents::get(view, node)?.is_some_and(|it| it.predates_level_13())
                {
                    Arc::make_mut(&mut assigned.release).spec.strip_level_13();
                }
                Ok(assigned)
            }),
            Within::Instance { .. } => None,
        };
        Box::pin(async move {
            let release = release.map(Box::new);
            let ((), stream) = self.call(node, Instruction::Exec { command, release }).await?;
            Ok(commands::attach(stream))
        })
    }

    fn delete_data(&self, node: NodeId, app: Name) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move {
            self.call(node, Instruction::DeleteData(app))
                .await
                .map(|((), _)| ())
        })
    }

    fn figures(&self) -> BoxFuture<'_, Vec<(NodeId, AgentFigures)>> {
        let ask = async |session: Arc<Session>| {
            (
                session.node,
                session.refresh_status().await.map(|status| status.figures),
            )
        };
        Box::pin(join_all(self.sessions().into_iter().map(ask)))
    }

    fn loads(&self) -> AppLoads {
        let mut total = AppLoads::new();
        for session in self.sessions() {
            add_loads(&mut total, AppLoads::clone(&session.loads.get()));
        }
        total
    }

    fn log_drains(&self) -> Vec<(String, DrainCounts)> {
        self.sessions()
            .iter()
            .map(|it| (it.node.to_string(), DrainCounts::clone(&it.log_drains.get())))
            .collect()
    }

    fn metrics(&self) -> Vec<Metric> {
        crate::metrics::of(&self.sessions())
    }

    fn poll_heartbeats(&self) -> BoxFuture<'_, BTreeMap<NodeId, Duration>> {
        Box::pin(async move {
            let ask = async |server| {
                let mut stream = self.members.connect(server, HEARTBEATS).await?;
                frame::receive::<BTreeMap<NodeId, Duration>>(&mut stream, SERVER_BYTES_MAX).await
            };
            let mut all = self.heartbeats();
            let responses = join_all(
                self.other_servers()
                    .map(|server| timeout(MEMBER_TIMEOUT, ask(server))),
            )
            .await;
            for (node, silence) in responses.into_iter().flatten().flatten().flatten() {
                let shortest = all.entry(node).or_insert(silence);
                *shortest = silence.min(*shortest);
            }
            all
        })
    }
}

/// Connections to servers and agents alike.
struct Nodes {
    gateway: Arc<Gateway>,
    /// Whether agents are reached through their sessions rather than at their own ports.
    is_tunneled: bool,
}

impl Members for Nodes {
    fn connect<'a>(&'a self, node: NodeId, service: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        let gateway = &self.gateway;
        Box::pin(async move {
            let Some(agent) = gateway.context.reader.read(|view| agents::get(view, node)) else {
                return gateway.members.connect(node, service).await;
            };
            if self.is_tunneled {
                let name = service.to_owned();
                let called = gateway.call(node, Instruction::Service { name }).await;
                return called.map(|((), stream)| stream).map_err(io::Error::other);
            }
            let address = agent.registration.map(|it| it.address).unwrap_or_default();
            let connect = async {
                services::request(
                    gateway.dialer.connect_to_agent(&address, &agent.key).await?,
                    service,
                )
                .await
            };
            connect
                .await
                .map_err(|error| io::Error::other(format!("cannot reach agent {node} at {address}: {error}")))
        })
    }

    fn serve(&self, service: &str, serve: Serve) {
        self.gateway.members.serve(service, Arc::clone(&serve));
        self.gateway.services.add(service, serve);
    }
}
