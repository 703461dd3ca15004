//! Hooks and the events of pushes as JSON.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The webhook settings to configure on a Git server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hook {
    /// The webhook's URL path, available on every node.
    pub path: String,
    /// The secret; GitLab calls it the secret token.
    pub secret: String,
}

/// The response to a webhook delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HookReceipt)]
pub struct Receipt {
    /// Whether the delivery was ignored as a duplicate.
    pub repeated: bool,
}

/// An event related to an app's repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = PushEvent)]
pub enum Event {
    /// A webhook was received.
    Hinted { app: String, delivery: String },
    /// The leader processed the commits in `heads`, keyed by ref. A null commit means that the ref was deleted.
    Noted {
        app: String,
        heads: BTreeMap<String, Option<String>>,
    },
    /// The app no longer tracks a repository.
    Forgotten { app: String },
    /// The Git objects from a push were stored in the cluster.
    Stored { app: String, digest: String },
    /// A ref was pushed. If the event has no commit, the ref was deleted.
    Moved {
        app: String,
        #[serde(rename = "ref")]
        reference: String,
        commit: Option<String>,
    },
    /// A repository hosted by the cluster was removed.
    Dropped { app: String },
    /// The app's webhook secret was replaced.
    WebhookRotated { app: String },
}
