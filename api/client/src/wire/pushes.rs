//! Hooks and the events of pushes as JSON.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What a git server needs to send hooks.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hook {
    /// The path at any node.
    pub path: String,
    /// The secret; GitLab calls it the secret token.
    pub secret: String,
}

/// The answer to a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HookReceipt)]
pub struct Receipt {
    /// Whether the same hook came before, and nothing is done for this one.
    pub repeated: bool,
}

/// An event of an app's repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = PushEvent)]
pub enum Event {
    /// A hook came.
    Hinted { app: String, delivery: String },
    /// The leader has acted on these commits, by ref; null for a ref that is gone.
    Noted {
        app: String,
        heads: BTreeMap<String, Option<String>>,
    },
    /// The app follows no repository any more.
    Forgotten { app: String },
    /// The cluster keeps the objects of a push.
    Stored { app: String, digest: String },
    /// A ref was pushed; without a commit, it was deleted.
    Moved {
        app: String,
        #[serde(rename = "ref")]
        reference: String,
        commit: Option<String>,
    },
    /// The repository that the cluster kept was removed.
    Dropped { app: String },
}
