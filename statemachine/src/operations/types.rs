use super::Kind;
use crate::core::{Actor, Millis, NodeId};
use crate::deployments::apps::Name;
use crate::deployments::data;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Never reused, even after the cluster is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub u64);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    App(Name),
    Node(NodeId),
    Team(String),
    Site,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    pub kind: Kind,
    pub subject: Subject,
    pub actor: Actor,
    pub began_at: Millis,
    pub end: Option<(Millis, Outcome)>,
    /// A later fact overrides an earlier one of its type.
    pub facts: Vec<Fact>,
}

/// What only some operations have. A new variant extends the row without a new format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    /// The backup that was created, verified or restored.
    Backup(u64),
    /// The node to which the data goes, or which took the backup.
    Node(NodeId),
    /// The output of a hook that succeeded.
    Notes(String),
    /// The nodes that the data leaves.
    Sources(BTreeSet<NodeId>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Succeeded,
    /// By a user, or because its subject is being deleted.
    Canceled,
    /// A later request for the same subject has ended it.
    Superseded,
    Failed(Failure),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Data(data::Failure),
    /// The error of a node, or of the scheduler.
    #[error("{0}")]
    Reported(String),
    /// With the hook's output.
    #[error("{}", not_verified(*.0, .1))]
    NotVerified(data::VerifyOutcome, String),
    /// The first of `count` apps whose data has not moved, and the failure of its move.
    #[error("{}", not_moved(app, *node, reason.as_deref(), *count))]
    NotMoved {
        app: Name,
        node: NodeId,
        reason: Option<String>,
        count: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Began {
        id: Id,
        kind: Kind,
        facts: Vec<Fact>,
    },
    Ended {
        id: Id,
        kind: Kind,
        outcome: Outcome,
        facts: Vec<Fact>,
    },
}

fn not_verified(outcome: data::VerifyOutcome, output: &str) -> String {
    match outcome {
        data::VerifyOutcome::Interrupted => "the verification was interrupted".to_owned(),
        data::VerifyOutcome::Unsupported => "the add-on's hook cannot verify backups".to_owned(),
        data::VerifyOutcome::Skipped => format!("the backup cannot be verified: {output}"),
        data::VerifyOutcome::Corrupt => format!("the backup restores, but its data is corrupt: {output}"),
        data::VerifyOutcome::ReplayStopped => {
            format!("the backup restores, but its WAL does not replay: {output}")
        }
        data::VerifyOutcome::Failed | data::VerifyOutcome::Verified => {
            format!("the backup does not restore: {output}")
        }
    }
}

fn not_moved(app: &Name, node: NodeId, reason: Option<&str>, count: u64) -> String {
    let reason = reason.unwrap_or("it was not moved");
    let total = if count > 1 {
        format!("{count} apps have not moved; ")
    } else {
        String::new()
    };
    format!("{total}the data of app `{app}` is still on node {node}: {reason}")
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The object's name in the API.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::App(app) => write!(f, "app/{app}"),
            Subject::Node(node) => write!(f, "node/{node}"),
            Subject::Team(team) => write!(f, "team/{team}"),
            Subject::Site => f.write_str("site"),
        }
    }
}
