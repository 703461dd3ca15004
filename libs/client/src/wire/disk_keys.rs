//! Disk keys: the Tang servers of machines, and locks.

use super::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What Clevis needs to bind a machine's disks to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tang {
    /// The machine's Tang URL on each server.
    pub urls: Vec<String>,
    /// The SHA-256 thumbprint of the machine's signing key, which is the same on all servers.
    pub thumbprint: String,
    /// The configuration for Clevis's `sss` pin, as JSON, with which any one server unlocks the disk.
    pub sss: String,
    /// Why the servers refuse the machine's requests: it is `locked`, `retiring` or `retired`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

/// A lock, which withholds a machine's disk keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineLock)]
pub struct Lock {
    /// The reason given for the lock.
    pub reason: String,
    /// When the machine was locked.
    pub at: Time,
    /// The actor who locked the machine.
    pub by: String,
}

/// The servers that are not known to have applied a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lagging {
    /// The servers that did not respond, or are still behind.
    pub servers: Vec<LaggingServer>,
}

/// A server that is not known to have applied a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LaggingServer {
    /// The server's node ID.
    pub node: u64,
    /// The URL of the server's API.
    pub url: String,
    /// The last revision that the server has applied; null if it did not respond.
    pub applied: Option<u64>,
}
