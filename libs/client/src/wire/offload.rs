//! Offloading of files and ZODB data to an S3 bucket.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The offloaded data, and the responding server's access to it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Offload {
    /// The server that responded.
    pub node: u64,
    /// The URL of the cluster's directory in the bucket. Absent if no bucket is configured.
    pub location: Option<String>,
    /// The value of `offload.after_s`.
    pub after_s: u64,
    /// Why the server cannot read the bucket, or some of its objects.
    pub error: Option<String>,
    /// Whether `offload.recall` is set.
    pub recall: bool,
    /// The files, blobs and ZODB segments that only the bucket stores.
    pub in_bucket: Amount,
    /// The part of `in_bucket` that still has to be copied from another cluster's directory.
    pub inherited: Amount,
    /// The files, blobs and ZODB segments that the servers store.
    pub on_servers: Amount,
    /// The objects in the bucket that only past revisions refer to, or that await deletion.
    pub released: Amount,
    /// An upper bound of the space that offloaded ZODB records still use in the server's event log.
    pub event_log_bytes: u64,
    /// The size of the server's cache.
    pub cache_bytes: u64,
    pub cache_bytes_max: u64,
    pub storages: Vec<Storage>,
}

/// A number of files with their total size.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = OffloadAmount)]
pub struct Amount {
    pub count: u64,
    pub bytes: u64,
}

/// How much of a ZODB storage is in segments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = OffloadStorage)]
pub struct Storage {
    pub name: String,
    /// The size of all records, without blobs.
    pub bytes: u64,
    /// The size of the records that are in segments.
    pub offloaded_bytes: u64,
    pub segments: u64,
    /// The space in the segments that packed records take.
    pub unused_bytes: u64,
    /// Whether the records of all transactions are in segments.
    pub complete: bool,
}
