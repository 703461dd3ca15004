//! The JSON of the API, and nothing else: these types never enter the log, and the log's types never leave as JSON.
//!
//! Requests refuse fields that they do not know, by name. Answers may grow fields; a client ignores what it does not
//! know. Every type converts to or from the types of an area by `From` and `TryFrom`.
//!
//! Bytes travel as text where they are UTF-8 (`value`), and as base64 where they are not (`value_base64`).

mod batch;
mod event;
pub mod history;
pub(crate) mod known;
pub mod manifest;
pub(crate) mod text;
pub mod timeline;

pub use crate::access::wire as access;
pub use crate::areas::{Command, Event};
pub use crate::certificates::wire as certificates;
pub use crate::cluster::{backups::wire as backup, members::wire as members, status::wire as cluster};
pub use crate::compat::{apps, machines};
pub use crate::deployments::instances::wire::{AppCancel, AppDeploy, AppRestart, AppRollback};
pub use crate::deployments::pushes::wire as pushes;
pub use crate::dns::zones::wire as zones;
pub use crate::files::wire as files;
pub use crate::machines::{
    assets::wire as assets, boots::wire as boots, inventory::wire as inventory, ipam::wire as ipam,
    leases::wire as leases, netboot::wire as netboot, power::wire as power, progress::wire as progress,
    reboots::wire as reboots,
};
pub use crate::objects::storages::wire as storages;
pub use crate::objects::wire as objects;
pub use crate::search::wire as search;
pub use crate::secrets::wire as secrets;
pub use crate::services::{catalog::wire as catalog, kv::wire as kv};
pub use crate::settings::wire as settings;
pub use crate::summary::wire as summary;
pub use crate::system::wire::SystemEvent;
pub use batch::{Batch, Expect, Results};
pub use event::{Entry, JournalPage};

/// Today's declarations of apps and machines. They gain fields; those of [`apps`] and [`machines`] never do.
pub mod latest {
    pub use crate::deployments::apps::wire as apps;
    pub use crate::machines::registry::wire as machines;
}

/// Where the data of apps are.
pub mod app_data {
    pub use crate::deployments::backups::{Backup, Backups, Move, Restore, Restoring};
    pub use crate::deployments::data::{Data, GiveUp};
}

/// Where apps are reached, and how they fare.
pub mod app_figures {
    pub use crate::deployments::addresses::Addresses;
    pub use crate::deployments::figures::{AllFigures, Figures};
}

/// Commands in apps.
pub mod commands {
    pub use crate::deployments::commands::wire::{FromCommand, TerminalSize, ToCommand};
}

/// The jobs of apps.
pub mod jobs {
    pub use crate::deployments::jobs::Jobs;
    pub use crate::deployments::jobs::wire::{Job, Run, RunJob, Spec, Started};
}

/// Nodes as places for apps.
pub mod nodes {
    pub use crate::deployments::nodes::{Labels, Node, Nodes, Offer};
}

/// Builds, releases, rollouts and instances: how an app comes to run.
pub mod rollouts {
    pub use crate::deployments::builds::wire::*;
    pub use crate::deployments::instances::wire::*;
    pub use crate::deployments::logs::wire::{LogPart, Written};
    pub use crate::deployments::releases::wire::*;
}

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use onward_statemachine::Millis;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use utoipa::ToSchema;
use uuid::Uuid;

/// A moment of log time, RFC 3339 in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, format = DateTime)]
pub struct Time(pub DateTime<Utc>);

/// The wire form of log time. Moments beyond what the calendar holds become the last one that it does.
pub(crate) fn time(at: Millis) -> Time {
    let ms = i64::try_from(at.0).unwrap_or(i64::MAX);
    Time(DateTime::from_timestamp_millis(ms).unwrap_or(DateTime::<Utc>::MAX_UTC))
}

/// An answer with the revision of the write, or of the state that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamped<T> {
    /// The requested value.
    #[serde(flatten)]
    pub value: T,
    /// The revision of the write or the read.
    pub revision: u64,
    /// How old a `local` answer may be, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

/// One page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The `cursor` of the next page, if there is more.
    pub next: Option<String>,
}

/// An answer with nothing to say beside its revision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Nothing {}

/// Why a request has no answer: a problem document (RFC 9457) with members of ours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// Where the code is listed: `/v1/errors#kv_revision_mismatch`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The code in words.
    pub title: String,
    /// The HTTP status of the answer.
    pub status: u16,
    /// The stable name of the problem: `kv_revision_mismatch`.
    pub code: String,
    /// Which object broke which rule, and what to do.
    pub detail: String,
    /// The revision of the state that it was decided on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The command whose outcome is unknown: the `Idempotency-Key` to retry with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_id: Option<Uuid>,
    /// Which command of a batch was refused, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_index: Option<usize>,
    /// When to try again, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The first revision that the journal still has, or whose state is still kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<u64>,
    /// The cluster's time, if an `Idempotency-Key` is too old for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_time: Option<Time>,
}

/// A kind of problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProblemCode {
    /// The HTTP status of such problems.
    pub status: u16,
    /// The stable name of the problem.
    pub code: String,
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
    pub(crate) fn new(field: impl Into<String>, reason: impl Into<String>) -> Self {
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
pub(crate) fn split_bytes(bytes: Vec<u8>) -> (Option<String>, Option<String>) {
    match String::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(error) => (None, Some(STANDARD.encode(error.as_bytes()))),
    }
}

/// The bytes of the two fields `field` and `field_base64`, of which one must be there.
pub(crate) fn join_bytes(
    field: &str,
    text: Option<String>,
    base64: Option<String>,
) -> Result<Vec<u8>, Invalid> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(base64)) => from_base64(&format!("{field}_base64"), &base64),
        (None, None) => Err(Invalid::new(
            field,
            format!("missing; give `{field}` as text or `{field}_base64`"),
        )),
        (Some(_), Some(_)) => Err(Invalid::new(
            field,
            format!("`{field}` and `{field}_base64` exclude each other"),
        )),
    }
}

pub(crate) fn from_base64(field: &str, text: &str) -> Result<Vec<u8>, Invalid> {
    STANDARD
        .decode(text)
        .map_err(|error| Invalid::new(field, format!("not base64 (RFC 4648 section 4, padded): {error}")))
}

pub(crate) fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}
