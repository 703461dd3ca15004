//! The types and encodings that all areas share.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use utoipa::ToSchema;
use uuid::Uuid;

/// How long the cluster recognises a repeated `Idempotency-Key`, in ms.
pub const IDEMPOTENCY_WINDOW_MS: u64 = 15 * 60 * 1000;

/// A timestamp in cluster time, formatted as RFC 3339 in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, format = DateTime)]
pub struct Time(pub DateTime<Utc>);

/// A response, with the revision of the write or of the state that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamped<T> {
    /// The requested value.
    #[serde(flatten)]
    pub value: T,
    /// The revision of the write or the read.
    pub revision: u64,
    /// The maximum staleness of a `local` read, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

/// One page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The `cursor` value for the next page, if there are more results.
    pub next: Option<String>,
}

/// A response that contains only the revision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Nothing {}

/// An error response: problem details (RFC 9457) with Onward-specific fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// A link to the error code's documentation, such as `/v1/errors#kv_revision_mismatch`.
    #[serde(rename = "type")]
    pub kind: String,
    /// A human-readable form of the error code.
    pub title: String,
    /// The HTTP status code.
    pub status: u16,
    /// The stable error code, such as `kv_revision_mismatch`.
    pub code: String,
    /// A human-readable explanation of what failed and how to fix it.
    pub detail: String,
    /// The revision against which the request was evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The ID of a command whose outcome is unknown. Retry with this value as the `Idempotency-Key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_id: Option<Uuid>,
    /// The zero-based index of the rejected command in a batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_index: Option<usize>,
    /// How long to wait before retrying, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The oldest revision whose events or state are still available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<u64>,
    /// The current cluster time. Present if the `Idempotency-Key` was rejected as too old.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_time: Option<Time>,
}

/// An error code and its HTTP status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProblemCode {
    /// The HTTP status code.
    pub status: u16,
    /// The stable error code, such as `kv_revision_mismatch`.
    pub code: String,
    /// A one-line description of the error.
    #[serde(default)]
    pub description: String,
}

/// A field whose JSON has the right shape, but whose value is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("field `{field}`: {reason}")]
pub struct Invalid {
    /// The name of the field.
    pub field: String,
    /// The reason, and the accepted values.
    pub reason: String,
}

impl Invalid {
    pub fn new(field: impl Into<String>, reason: impl Into<String>) -> Self {
        Invalid {
            field: field.into(),
            reason: reason.into(),
        }
    }
}

impl From<Infallible> for Invalid {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

/// Bytes as the two fields `x` and `x_base64`, of which one is there.
pub fn split_bytes(bytes: Vec<u8>) -> (Option<String>, Option<String>) {
    match String::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(error) => (None, Some(STANDARD.encode(error.as_bytes()))),
    }
}

/// The bytes of the two fields `field` and `field_base64`, of which one must be there.
pub fn join_bytes(field: &str, text: Option<String>, base64: Option<String>) -> Result<Vec<u8>, Invalid> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(base64)) => from_base64(&format!("{field}_base64"), &base64),
        (None, None) => Err(Invalid::new(
            field,
            format!("missing; specify either `{field}` (text) or `{field}_base64`"),
        )),
        (Some(_), Some(_)) => Err(Invalid::new(
            field,
            format!("`{field}` and `{field}_base64` are mutually exclusive"),
        )),
    }
}

/// Decodes the base64 value of `field`.
pub fn from_base64(field: &str, text: &str) -> Result<Vec<u8>, Invalid> {
    STANDARD.decode(text).map_err(|error| {
        Invalid::new(
            field,
            format!("invalid base64 (expected the padded standard encoding, RFC 4648 section 4): {error}"),
        )
    })
}

/// Encodes bytes as padded base64.
pub fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}
