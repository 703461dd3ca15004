//! Buckets: the add-ons of the kind `s3`.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The state of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBucket)]
pub struct Bucket {
    /// The number of objects.
    pub objects: u64,
    /// Their total size.
    pub bytes: u64,
    /// The size of the replaced and deleted objects that are kept for restores.
    pub history_bytes: u64,
    /// The number of multipart uploads in progress.
    pub uploads: u64,
    /// Where browsers reach the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_endpoint: Option<String>,
    /// The restore in progress, or else the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<BucketRestore>,
}

/// A restore of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct BucketRestore {
    /// The revision of the request.
    pub requested: u64,
    /// The time whose state the bucket gets.
    pub to: Time,
    /// `running`, `done`, or `abandoned` if the recovery of the database did not succeed.
    pub state: String,
}

/// Replaces the objects of a bucket with those that it, or another bucket, had at a time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RestoreBucket {
    /// A time within the recoverable period. Default: now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Time>,
    /// The app whose bucket to copy. Requires permission to write that app. Default: this app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Return to the state before the restore in progress, or else before the last one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo: bool,
}

/// The environment variables with which a client outside the cluster uses a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct BucketKey {
    /// The values, by name. They include the secret key.
    pub variables: BTreeMap<String, String>,
}

/// An object that a client is about to upload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct NewObject {
    /// The key of the object.
    pub key: String,
    /// The SHA-256 of its content, in hexadecimal.
    pub digest: String,
    /// Its size in bytes.
    pub size: u64,
    /// `content-type` and its like, and `x-amz-meta-*`. By default, the type follows from the key.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
}

/// What a bucket has at the key of a new object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct PresentObject {
    /// Whether the key has an object.
    pub exists: bool,
    /// Whether that is known to have the same content and headers.
    pub is_same: bool,
}

/// The `comment` record of each file in the export of a bucket, as JSON. Not every key is a valid path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedObject {
    /// The key of the object.
    pub key: String,
    /// As in [`NewObject`].
    pub headers: BTreeMap<String, String>,
}
