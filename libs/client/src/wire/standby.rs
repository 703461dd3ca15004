//! The standby site, which consists of the observers.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Both sites, as one server sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Standby {
    /// The ID of the cluster, which changes with a forced activation.
    pub cluster_id: Uuid,
    /// The server that responded.
    pub node: u64,
    /// Whether the voters are changing, as in a planned switch.
    pub switching: bool,
    /// The servers of both sites.
    pub servers: Vec<Server>,
    /// The last revision before the most recent forced activation, if there was one.
    pub forced_after: Option<u64>,
}

/// A server of either site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteServer)]
pub struct Server {
    /// The node ID.
    pub node: u64,
    /// Whether the server belongs to the standby site.
    pub standby: bool,
    /// The URL of its API.
    pub http_url: String,
    /// What the server has received; `null` if it does not respond.
    pub progress: Option<Progress>,
}

/// What one server has received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ReplicationProgress)]
pub struct Progress {
    /// The cluster that the server belongs to.
    pub cluster_id: Uuid,
    /// Whether it is in contact with a leader.
    pub connected: bool,
    /// The last revision that it has applied.
    pub revision: u64,
    /// The time of that revision.
    pub at: Time,
    /// The server has all files as of this revision.
    pub files_revision: u64,
    /// The number of files that it still has to fetch.
    pub missing_files: u64,
}

/// A request to make the standby site the active one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "mode", rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = ActivateStandby)]
pub enum Activate {
    /// Swap the roles of both sites without losing data. Requires a quorum of each.
    Planned {
        /// The IDs of all observers. They keep a repeated request from switching back.
        nodes: Vec<u64>,
    },
    /// Continue without the active site, and lose the writes that `node` has not received. The servers of the standby
    /// site restart after the response.
    Forced {
        /// The observer with the highest revision.
        node: u64,
        /// The ID of the cluster before the activation.
        cluster_id: Uuid,
    },
}
