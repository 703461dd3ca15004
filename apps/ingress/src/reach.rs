//! How an ingress reaches an instance: directly on its own node, and else through the node that runs it, by the connection
//! between members. So instances listen where only their own machine reaches them. Pods in Kubernetes are reached directly.
//!
//! The node that connects names the instance in one line, `APP/RELEASE/ORDINAL`, with `/PORT` after it for another port of its
//! container than the one that it serves on. The other one answers with one byte once the instance has taken the connection,
//! and closes it where that fails. The line ends with [`AS_PRIMARY`] if the instance must be the primary of a database.

use crate::RelayThreads;
use crate::databases::lease::Leases;
use crate::databases::{self, Gate, PATRONI_SERVICE, STORE_SERVICE, Session, Sessions};
use crate::load::{Busy, Meter};
use crate::routes::{Endpoint, Routes};
use bytes::Bytes;
use http::{Request, Response};
use onward_node::{Members, SERVED_FILES, Serve, SiteResponses, Stream, buckets};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::addons::replication::{Port, Via, is_port_name};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, Ordinal};
use onward_statemachine::deployments::releases;
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The name of the service between members.
const SERVICE: &str = "apps";
/// How long an instance may take to accept a connection.
pub const CONNECT: Duration = Duration::from_secs(2);
/// The longest line that names an instance: the name of an app and two numbers.
const LINE_BYTES_MAX: u64 = 128;
/// Earlier releases ignore white space at the end of the line.
const AS_PRIMARY: &str = "\t\n";
const CONNECTED: u8 = 1;
const PIPE_BYTES: usize = 64 << 10;
/// How long a connection waits for any instance to accept it, and between two tries.
const RETRY: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);

/// The way from this node to the instances of all nodes.
#[derive(Clone)]
pub struct Reach {
    node: NodeId,
    members: Arc<dyn Members>,
    routes: Arc<dyn Routes>,
    under_way: Arc<UnderWay>,
    sessions: Arc<Sessions>,
    leases: Arc<Leases>,
    sites: Option<Arc<dyn SiteResponses>>,
    /// Serves the directories of this node's instances over HTTP.
    files: Arc<OnceLock<Serve>>,
    /// Serves buckets, on a server.
    buckets: Arc<OnceLock<Serve>>,
    pub(crate) threads: RelayThreads,
    pub meter: Arc<Meter>,
}

/// Counts of this node's connections to published ports, by instance; a drain waits for them.
#[derive(Debug, Default)]
struct UnderWay(Mutex<HashMap<(Name, Ordinal), usize>>);

/// A connection under way.
pub struct ConnectionGuard {
    under_way: Arc<UnderWay>,
    key: (Name, Ordinal),
    _busy: Option<Busy>,
    session: Option<Arc<Session>>,
}

impl ConnectionGuard {
    /// Resolves if the connection is to a database member that has lost the role for which it was chosen.
    pub async fn withdrawn(&self) {
        withdrawn(self.session.as_deref()).await;
    }
}

async fn withdrawn(session: Option<&Session>) {
    match session {
        Some(session) => session.withdrawn().await,
        None => std::future::pending().await,
    }
}

impl UnderWay {
    fn lock(&self) -> MutexGuard<'_, HashMap<(Name, Ordinal), usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(self: &Arc<Self>, app: &Name, ordinal: Ordinal, busy: Option<Busy>) -> ConnectionGuard {
        let key = (app.clone(), ordinal);
        *self.lock().entry(key.clone()).or_default() += 1;
        ConnectionGuard {
            under_way: Arc::clone(self),
            key,
            _busy: busy,
            session: None,
        }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut all = self.under_way.lock();
        if let Some(count) = all.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                all.remove(&self.key);
            }
        }
    }
}

impl Reach {
    /// Also starts serving the other nodes' connections.
    pub fn new(node: NodeId, members: Arc<dyn Members>, routes: Arc<dyn Routes>) -> Self {
        Reach::on_threads(node, members, routes, RelayThreads::default())
    }

    pub fn on_threads(
        node: NodeId,
        members: Arc<dyn Members>,
        routes: Arc<dyn Routes>,
        threads: RelayThreads,
    ) -> Self {
        let under_way = Arc::<UnderWay>::default();
        let leases = Leases::new(node, Arc::clone(&members));
        for service in [SERVICE, PATRONI_SERVICE] {
            let shared = (
                Arc::clone(&routes),
                Arc::clone(&under_way),
                Arc::clone(&leases),
                threads.clone(),
            );
            members.serve(
                service,
                Arc::new(move |stream| {
                    let (routes, counts, leases, threads) = shared.clone();
                    let relay = async move {
                        if let Err(error) = pass(stream, service, &*routes, &counts, leases).await {
                            tracing::debug!(%error, "connection from another node to a replica closed with an error");
                        }
                    };
                    Box::pin(async move { threads.run(relay).await })
                }),
            );
        }
        Reach {
            node,
            members,
            routes,
            under_way,
            sessions: Arc::default(),
            leases,
            sites: None,
            files: Arc::default(),
            buckets: Arc::default(),
            threads,
            meter: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_sites(self, sites: Arc<dyn SiteResponses>) -> Self {
        Reach {
            sites: Some(sites),
            ..self
        }
    }

    /// Offers the directories of this node's instances to the ingresses of all nodes.
    pub fn serve_files(&self, serve: Serve) {
        self.members.serve(SERVED_FILES, Arc::clone(&serve));
        let _ = self.files.set(serve);
    }

    pub(crate) async fn connect_to_files(&self, node: NodeId) -> io::Result<Stream> {
        let Some(serve) = self.files.get().filter(|_| node == self.node) else {
            return within(2 * CONNECT, self.members.connect(node, SERVED_FILES)).await;
        };
        Ok(connect_locally(serve))
    }

    /// Offers buckets to all nodes.
    pub fn serve_buckets(&self, serve: Serve) {
        self.members.serve(buckets::SERVICE, Arc::clone(&serve));
        let _ = self.buckets.set(serve);
    }

    /// Any server that has a majority can serve a bucket, so this node does if it can.
    async fn connect_to_bucket(&self, bucket: &Name) -> io::Result<Stream> {
        let mut local = self.buckets.get().map(connect_locally);
        if let Some(stream) = &mut local
            && stream.read_u8().await.is_err()
        {
            local = None;
        }
        let mut stream = match local {
            Some(stream) => stream,
            None => {
                databases::connect_to_first(&self.members, self.routes.servers(), buckets::SERVICE).await?
            }
        };
        stream.write_all(format!("{bucket}\n").as_bytes()).await?;
        stream.flush().await?;
        Ok(stream)
    }

    /// The response of a static site on this node, if it is in memory.
    pub(crate) fn site_response<B>(
        &self,
        app: &Name,
        active: &Active,
        request: &Request<B>,
    ) -> Option<Response<Bytes>> {
        if active.node != self.node {
            return None;
        }
        self.sites.as_ref()?.get(
            app,
            active,
            request.method(),
            request.uri().path(),
            request.headers(),
        )
    }

    /// The same, with other connections to the nodes.
    pub fn through(&self, members: Arc<dyn Members>) -> Self {
        Reach {
            members,
            ..self.clone()
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub fn routes(&self) -> Arc<dyn Routes> {
        Arc::clone(&self.routes)
    }

    pub fn leases(&self) -> Arc<Leases> {
        Arc::clone(&self.leases)
    }

    /// Renews the leases of database primaries, and ends the connections to former ones, for as long as it is polled.
    pub(crate) async fn watch_databases(&self) {
        let leases = Arc::clone(&self.leases).run(self.routes());
        tokio::join!(self.sessions.watch(&*self.routes), leases);
    }

    pub(crate) async fn connect_to_store(&self) -> io::Result<Stream> {
        within(
            CONNECT,
            databases::connect_to_first(&self.members, self.routes.servers(), STORE_SERVICE),
        )
        .await
    }

    /// The connections to published ports of an instance that this node has a part in.
    pub fn under_way(&self, app: &Name, ordinal: Ordinal) -> usize {
        let all = self.under_way.lock();
        all.get(&(app.clone(), ordinal)).copied().unwrap_or_default()
    }

    /// Wakes an app if it sleeps. The result keeps it awake, and is `None` for an app without autoscaling.
    pub async fn keep_awake(&self, app: &Name, cause: impl Fn() -> String) -> io::Result<Option<Busy>> {
        let routing = self.routes.routing();
        let Some(routes) = routing.apps.get(app).filter(|routes| routes.scale.is_some()) else {
            return Ok(None);
        };
        let gauge = self.meter.gauge(app);
        let busy = gauge.enter();
        if routes.availability.is_dormant() {
            gauge
                .until_awake(&*self.routes, app, &cause())
                .await
                .map_err(io::Error::other)?;
        }
        Ok(Some(busy))
    }

    /// Connects to a copy of an app that takes the connection, and waits a while for one: between two releases of an app that
    /// never runs twice, there is none.
    pub async fn connect_any(
        &self,
        app: &Name,
        port: Option<u16>,
        cause: impl Fn() -> String,
    ) -> io::Result<(Stream, ConnectionGuard)> {
        static TURN: AtomicUsize = AtomicUsize::new(0);
        let mut first_try = None;
        loop {
            // The app may fall asleep between two tries.
            let busy = self.keep_awake(app, &cause).await?;
            let give_up = *first_try.get_or_insert_with(Instant::now) + RETRY;
            let mut copies = self.routes.replicas(app).await;
            let first = TURN.fetch_add(1, Ordering::Relaxed) % copies.len().max(1);
            copies.rotate_left(first);
            self.prefer_local(app, &mut copies);
            let mut failure = io::Error::other("no replica is available");
            for active in &copies {
                let member = Via::of(active);
                // Before a standby takes over, Patroni waits for this request to fail.
                if Port::Patroni.has_name(app)
                    && member.as_ref().is_some_and(|it| self.leases.is_silent(&it.0))
                {
                    return Err(io::Error::other("the primary's node is unreachable"));
                }
                let session = member.map(|_| self.sessions.add(app, active));
                let connected = tokio::select! {
                    connected = self.connect_to(app, active, port) => connected,
                    () = withdrawn(session.as_deref()) => Err(io::Error::other("the database has another primary")),
                };
                match connected {
                    Ok(instance) => {
                        let mut guard = self.under_way.count(app, active.ordinal, busy);
                        guard.session = session;
                        return Ok((instance, guard));
                    }
                    Err(error) => failure = error,
                }
            }
            if Instant::now() >= give_up {
                return Err(failure);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Moves a replica of this node to the front, if it has no more connections than any other.
    fn prefer_local(&self, app: &Name, replicas: &mut [Active]) {
        let load = |replica: &Active| self.under_way(app, replica.ordinal);
        let least = replicas.iter().map(load).min();
        if let Some(local) = replicas
            .iter()
            .position(|it| it.node == self.node && Some(load(it)) == least)
        {
            replicas[..=local].rotate_right(1);
        }
    }

    pub async fn connect(&self, app: &Name, active: &Active) -> io::Result<Stream> {
        self.connect_to(app, active, None).await
    }

    fn is_direct(&self, app: &Name, active: &Active) -> bool {
        let routing = self.routes.routing();
        routing
            .apps
            .get(app)
            .is_some_and(|routes| routes.direct.contains(&active.node))
    }

    /// Connects to an instance, at this port of its container or else at its serving port.
    async fn connect_to(&self, route: &Name, active: &Active, port: Option<u16>) -> io::Result<Stream> {
        if active.is_bucket() {
            return within(2 * CONNECT, self.connect_to_bucket(route)).await;
        }
        let member = Via::of(active);
        let app = member.as_ref().map_or(route, |Via(member)| member);
        let is_primary = member.is_some() && !is_port_name(route);
        let service = if Port::Patroni.has_name(route) {
            PATRONI_SERVICE
        } else {
            SERVICE
        };
        if active.node == self.node
            && let Some(endpoint) = self.routes.local_instance(app, active.release, active.ordinal)
        {
            let instance = dial_instance(&endpoint, service, port).await?;
            if is_primary {
                return Ok(Box::new(Gate::new(
                    instance,
                    Arc::clone(&self.leases),
                    app.clone(),
                )));
            }
            return Ok(Box::new(instance));
        }
        if active.node == self.node || !self.routes.connects_through_nodes() || self.is_direct(app, active) {
            return Ok(Box::new(dial(&active.address, active.port).await?));
        }
        let connecting = async {
            let mut stream = self.members.connect(active.node, service).await?;
            let port = port.map(|port| format!("/{port}")).unwrap_or_default();
            let end = if is_primary { AS_PRIMARY } else { "\n" };
            let line = format!("{app}/{}/{}{port}{end}", active.release, active.ordinal);
            stream.write_all(line.as_bytes()).await?;
            stream.flush().await?;
            match stream.read_u8().await {
                Ok(CONNECTED) => Ok(stream),
                _ => Err(io::Error::other(format!(
                    "node {} cannot connect to the replica",
                    active.node
                ))),
            }
        };
        within(2 * CONNECT, connecting).await
    }
}

fn connect_locally(serve: &Serve) -> Stream {
    let (client, server) = tokio::io::duplex(PIPE_BYTES);
    tokio::spawn(serve(Box::new(server)));
    Box::new(client)
}

async fn within<T>(time: Duration, connecting: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let connected = tokio::time::timeout(time, connecting).await;
    connected.map_err(|_| io::Error::from(ErrorKind::TimedOut))?
}

/// Connects to another port than the serving one only in a container, because those of a plain process are the machine's.
async fn dial_instance(endpoint: &Endpoint, service: &str, port: Option<u16>) -> io::Result<TcpStream> {
    if service == PATRONI_SERVICE {
        let (address, port) = databases::patroni(endpoint);
        return dial(address, port).await;
    }
    let port = match port {
        Some(port) if endpoint.is_contained => port,
        _ => endpoint.port,
    };
    dial(&endpoint.address, port).await
}

async fn dial(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = within(CONNECT, TcpStream::connect((host, port))).await?;
    crate::notice_loss(&stream)?;
    Ok(stream)
}

/// Serves a connection of another node to an instance of this one.
async fn pass(
    stream: Stream,
    service: &str,
    routes: &dyn Routes,
    under_way: &Arc<UnderWay>,
    leases: Arc<Leases>,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    let naming = async { (&mut stream).take(LINE_BYTES_MAX).read_line(&mut line).await };
    within(CONNECT, naming).await?;
    let found = named(line.trim_end()).and_then(|(app, release, ordinal, port)| {
        let endpoint = routes.local_instance(&app, release, ordinal)?;
        Some((endpoint, port, under_way.count(&app, ordinal, None), app))
    });
    let (endpoint, port, _counted, app) = found.ok_or_else(|| {
        io::Error::other(format!(
            "instance `{}` is not running on this node",
            line.trim_end()
        ))
    })?;
    let mut instance = dial_instance(&endpoint, service, port).await?;
    stream.write_all(&[CONNECTED]).await?;
    stream.flush().await?;
    if line.ends_with(AS_PRIMARY) {
        tokio::io::copy_bidirectional(&mut stream, &mut Gate::new(instance, leases, app)).await?;
    } else {
        tokio::io::copy_bidirectional(&mut stream, &mut instance).await?;
    }
    Ok(())
}

fn named(line: &str) -> Option<(Name, releases::Number, Ordinal, Option<u16>)> {
    let mut parts = line.split('/');
    let app = Name(parts.next()?.to_owned());
    let release = releases::Number(parts.next()?.parse().ok()?);
    let ordinal = Ordinal(parts.next()?.parse().ok()?);
    let port = parts.next().map(str::parse).transpose().ok()?;
    parts.next().is_none().then_some((app, release, ordinal, port))
}
