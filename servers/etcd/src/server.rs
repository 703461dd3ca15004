//! What all requests share, and the background work.

use crate::call::Call;
use crate::cluster::Addresses;
use crate::errors::{Error, NO_LEADER, STOPPED};
use crate::leases::Renewals;
use crate::protocol::ResponseHeader;
use crate::routes::Routes;
use crate::watch::Hub;
use axum::body::Body;
use http::{Request, Response};
use onward_access::{KeyRing, Required, Session};
use onward_node::{Address, Members, Metric, NodeContext, Reading};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const STATUS_INTERVAL: Duration = Duration::from_millis(250);
/// Elections that end sooner do not interrupt the clients that require a leader.
const LEADERLESS_AFTER: Duration = Duration::from_secs(3);

pub struct Dependencies {
    pub context: NodeContext,
    pub members: Arc<dyn Members>,
    pub required: Required,
    pub keys: Option<KeyRing>,
    /// Where this server listens for etcd clients.
    pub address: Address,
    /// Ends the streams.
    pub stop: CancellationToken,
}

/// The client of a connection.
pub struct Peer<'a> {
    pub address: Option<IpAddr>,
    pub certificate: Option<&'a onward_access::ClientCertificate>,
    /// Called when a request has authenticated.
    pub on_sign_in: &'a (dyn Fn() + Sync),
}

pub struct Server {
    pub(crate) context: NodeContext,
    pub(crate) session: Session,
    pub(crate) required: Required,
    pub(crate) keys: Option<KeyRing>,
    pub(crate) stop: CancellationToken,
    pub(crate) addresses: Addresses,
    pub(crate) hub: Hub,
    pub(crate) renewals: Renewals,
    /// Password hashing is slow on purpose, and must leave a core for everything else.
    pub(crate) hashing: Arc<Semaphore>,
    pub(crate) is_leaderless: watch::Sender<bool>,
    /// Whether the store is known to record versions.
    pub(crate) is_recording: AtomicBool,
    /// The log revision of the last write that this server has responded to. It may not have applied that write yet.
    pub(crate) acknowledged: AtomicU64,
    routes: Routes,
    cluster_id: u64,
    member_id: u64,
    term: AtomicU64,
}

impl Server {
    pub fn new(dependencies: Dependencies) -> Arc<Self> {
        let Dependencies {
            context,
            members,
            required,
            keys,
            address,
            stop,
        } = dependencies;
        let status = context.cluster.status();
        Arc::new(Server {
            session: Session::trusted(context.proposer.clone(), context.reader.clone()),
            required,
            keys,
            stop,
            addresses: Addresses::serve(address, members),
            hub: Hub::new(context.reader.clone()),
            renewals: Renewals::default(),
            hashing: Arc::new(Semaphore::new(1)),
            is_leaderless: watch::Sender::new(false),
            is_recording: AtomicBool::new(false),
            acknowledged: AtomicU64::new(0),
            routes: Routes::all(),
            cluster_id: status.cluster_id.as_u64_pair().1,
            member_id: status.node.0,
            term: AtomicU64::new(status.term),
            context,
        })
    }

    /// Does the background work; never returns.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(
            self.hub.run(),
            self.renewals.run(Call::of_server(&self)),
            self.follow_status()
        );
    }

    pub async fn handle(self: &Arc<Self>, request: Request<Body>, peer: Peer<'_>) -> Response<Body> {
        self.routes.handle(self, request, peer).await
    }

    pub fn metrics(&self) -> Vec<Metric> {
        if !self.addresses.is_open() {
            return Vec::new();
        }
        let watchers = Reading::Gauge(self.hub.watchers());
        let mut metrics = self.routes.metrics();
        metrics.push(Metric::new(
            "onward_etcd_watchers",
            "Number of etcd watches that receive new events.",
            watchers,
        ));
        metrics
    }

    /// Keeps the status that requests need, because computing it for each one would be too slow.
    async fn follow_status(&self) {
        let mut healthy_at = Instant::now();
        loop {
            self.addresses.opened().await;
            let status = self.context.cluster.status();
            self.term.store(status.term, Relaxed);
            if status.healthy {
                healthy_at = Instant::now();
            }
            let is_leaderless = healthy_at.elapsed() >= LEADERLESS_AFTER;
            self.is_leaderless
                .send_if_modified(|was| std::mem::replace(was, is_leaderless) != is_leaderless);
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
    }

    pub(crate) fn header(&self, revision: u64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            revision: revision.cast_signed(),
            raft_term: self.term.load(Relaxed),
        })
    }

    /// Resolves with the error that must end a stream.
    pub(crate) async fn interruption(&self, requires_leader: bool) -> Error {
        let mut is_leaderless = self.is_leaderless.subscribe();
        tokio::select! {
            () = self.stop.cancelled() => STOPPED.into(),
            _ = is_leaderless.wait_for(|is| *is), if requires_leader => NO_LEADER.into(),
        }
    }
}
