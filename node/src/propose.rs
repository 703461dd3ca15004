use crate::BoxFuture;
use crate::Cluster;
use onward_statemachine::{Actor, Command, CommandId, Millis, NodeId, Outcome};
use std::sync::Arc;

/// A command on its way to the log. The leader adds the time.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// The identity of the command across retries; `None` lets the proposer make one.
    pub command_id: Option<CommandId>,
    pub actor: Actor,
    pub command: Command,
}

impl Proposal {
    /// A command under a fresh id.
    pub fn new(actor: Actor, command: Command) -> Self {
        Proposal {
            command_id: None,
            actor,
            command,
        }
    }
}

/// Why a proposal has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was sent: no leader is known or reachable. Trying again is safe.
    #[error("no leader is available; a majority of the members must be running and able to reach each other")]
    NoLeader,
    /// Nothing was done: too many proposals are under way. Trying again is safe.
    #[error("too many writes in flight ({in_flight}); retry in {retry_after_ms} ms")]
    Overloaded {
        /// Proposals under way.
        in_flight: usize,
        retry_after_ms: u64,
    },
    /// Nothing was done: the disk of the leader is nearly full, or so many are that the others are no majority, and the
    /// command adds to them.
    #[error(
        "the disk on node {node} is nearly full ({} MiB free, {} MiB reserved), so only deletes are \
         allowed; free up space or enlarge the disk to resume writes",
        free_bytes >> 20, reserve_bytes >> 20
    )]
    DiskNearlyFull {
        node: NodeId,
        /// The free space on the disk.
        free_bytes: u64,
        /// The reserved space.
        reserve_bytes: u64,
        retry_after_ms: u64,
    },
    /// Nothing was done: the encoded command is larger than the log takes.
    #[error("write too large: {bytes} bytes when encoded (maximum {max})")]
    TooLarge { bytes: usize, max: usize },
    /// Nothing was done: a member that runs an earlier release could not read the command.
    #[error(
        "this operation requires feature level {needed}, but the cluster is at level {current}. The level \
         rises once every server is upgraded, unless `upgrade.feature_level` limits it; see `onward \
         cluster status`"
    )]
    TooNew {
        /// The level that the command needs.
        needed: u32,
        /// The level in force.
        current: u32,
    },
    /// Nothing was done: the command would break every node.
    #[error("the write was rejected and nothing was changed: {0}")]
    Rejected(String),
    /// The command may have been applied, or may yet be. Only proposing again under the same id tells.
    #[error(
        "the write (ID {0}) may or may not have been applied; retry with the same idempotency key to get \
         the result"
    )]
    Unknown(CommandId),
    /// This node is going down. Nothing was done.
    #[error("this node is shutting down")]
    ShuttingDown,
    /// Nothing was done. Another node may accept the write.
    #[error("this server is an observer and accepts no writes; use a server of the active site")]
    Observer,
}

/// Puts commands into the log, from any node.
pub trait Proposer: Send + Sync + 'static {
    /// Proposes and waits for the outcome. Retries under the same id across leader changes until `deadline_ms`.
    fn propose(&self, proposal: Proposal, deadline_ms: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>>;

    /// The clock that proposals are stamped with, which log time follows. Callers that wait for a deadline of the log
    /// use it instead of the machine's own clock, which may be wrong.
    fn now(&self) -> Millis;

    /// The median of the members' clocks, for times that other systems check. Unlike [`Proposer::now`], it goes back when
    /// wrong clocks are corrected.
    fn wall_clock(&self) -> Millis {
        self.now()
    }
}

/// Rejects writes while this node is an observer.
pub(crate) struct UnlessObserver {
    pub(crate) proposer: Arc<dyn Proposer>,
    pub(crate) cluster: Arc<dyn Cluster>,
}

impl Proposer for UnlessObserver {
    fn propose(&self, proposal: Proposal, deadline_ms: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        if self.cluster.is_observer() {
            return Box::pin(async { Err(ProposeError::Observer) });
        }
        self.proposer.propose(proposal, deadline_ms)
    }

    fn now(&self) -> Millis {
        self.proposer.now()
    }

    fn wall_clock(&self) -> Millis {
        self.proposer.wall_clock()
    }
}
