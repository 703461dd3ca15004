//! What a node knows of apps beyond the log: their traffic, what they use, and where they are reached.

use crate::{BoxFuture, CallError, DiskReport, RunningCommand, Times};
use bytes::Bytes;
use http::{HeaderMap, Method, Response};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Usage;
use onward_statemachine::deployments::instances::Active;
use onward_statemachine::{Millis, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use uuid::Uuid;

/// An app on one node. What is counted is counted since the node started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppFigures {
    /// How long the answers took to begin that this node's ingress passed on.
    pub requests: Times,
    /// Those of them with a status from 500 on.
    pub errors: u64,
    pub memory_bytes: u64,
    pub cpu_ms: u64,
    /// Where its published ports listen.
    pub published: Vec<SocketAddr>,
}

/// The load that clients send to an autoscaled app.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppLoad {
    /// Requests, connections and commands.
    pub in_flight: u32,
    /// The time since the last of them ended.
    pub idle_ms: u64,
}

pub type AppLoads = BTreeMap<Name, AppLoad>;

/// Adds the loads of another node.
pub fn add_loads(total: &mut AppLoads, other: AppLoads) {
    for (app, load) in other {
        let sum = total.entry(app).or_insert(AppLoad { in_flight: 0, ..load });
        sum.in_flight = sum.in_flight.saturating_add(load.in_flight);
        sum.idle_ms = sum.idle_ms.min(load.idle_ms);
    }
}

/// The apps of this node.
pub trait Apps: Send + Sync + 'static {
    fn figures(&self) -> BTreeMap<Name, AppFigures>;
    /// Wakes an app if it sleeps, and keeps it awake until the result is dropped.
    fn keep_awake(&self, app: Name, cause: String) -> BoxFuture<'_, Result<Box<dyn Send + Sync>, CallError>>;

    /// The sizes of an app's data directories on any node, by their IDs. Empty if the node does not respond.
    fn data_usage(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, Usage>>;
    /// Whether each of these directories is empty. Unlike their sizes, that is known quickly.
    fn data_directories(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, bool>>;
    /// How far the PostgreSQL server in each of these directories has come.
    fn wal_ends(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, WalEnd>>;
    /// The disk space of any node; `None` if the node does not respond.
    fn disks(&self, node: NodeId) -> BoxFuture<'_, Option<DiskReport>>;

    /// The size of this node's data directories; `None` if the first measurement takes long.
    fn data_bytes(&self) -> BoxFuture<'_, Option<u64>>;
    /// Why published ports of an app do not listen on this node.
    fn port_errors(&self, app: &Name) -> BTreeMap<u16, String>;
    /// Where the ingress listens, and the domain below which every app has a name.
    fn ingress(&self) -> (Option<SocketAddr>, Option<String>);
    /// Where the ingress listens for TLS.
    fn ingress_tls(&self) -> Option<SocketAddr>;
    /// Connects to a copy of an app, on whichever node: at this port of its container, or at the one that it serves on. The
    /// connection is the input and the output of the command.
    fn connect(&self, app: Name, port: Option<u16>) -> BoxFuture<'_, Result<RunningCommand, CallError>>;
}

/// The end of the write-ahead log in a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalEnd {
    pub timeline: u32,
    pub position: u64,
    pub last_commit: Millis,
    /// Otherwise the last few files have no commit, and `last_commit` is when the oldest of them was written.
    pub is_exact: bool,
}

/// The metrics of managed databases that only the leader knows.
pub trait Databases: Send + Sync + 'static {
    /// The bytes of WAL that each standby of this service app has yet to replay. Empty if the leader does not respond.
    fn lag(&self, service: Name) -> BoxFuture<'_, BTreeMap<Name, u64>>;
    /// Empty on the other servers.
    fn metrics(&self) -> Vec<crate::Metric>;
}

/// The service by which a node serves the directories of its replicas over HTTP. A request has a header of the same name, with
/// the app, the release and the ingress rule, separated by spaces.
pub const SERVED_FILES: &str = "onward-served-files";

/// The responses that this node's static sites have in memory. They save the ingress a connection to its own process.
pub trait SiteResponses: Send + Sync + 'static {
    /// `None` if the request has to go to the replica.
    fn get(
        &self,
        app: &Name,
        replica: &Active,
        method: &Method,
        path: &str,
        headers: &HeaderMap,
    ) -> Option<Response<Bytes>>;
}
