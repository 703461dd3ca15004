//! The node as an applier sees it during one pass.

use super::Applier;
use crate::alarms::Alarm;
use crate::{ClusterStatus, Freshness, NodeContext, Proposal, ProposeError, Task};
use onward_statemachine::{Actor, Command, Fault, Millis, Outcome, View};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

/// One pass of an applier. Work that outlasts the pass takes a clone.
#[derive(Clone)]
pub struct Pass {
    pub context: NodeContext,
    /// The cluster at the beginning of the pass.
    pub status: ClusterStatus,
    /// How long this node has led without being paused; `None` where it does not lead.
    pub led_for: Option<Duration>,
    name: &'static str,
    actor: Actor,
    deadline_ms: u64,
    task: Arc<Task>,
}

impl Pass {
    /// Adds the applier to the tasks of the node.
    pub(crate) fn first<A: Applier>(context: NodeContext) -> Self {
        let status = context.cluster.status();
        Pass {
            name: A::NAME,
            actor: Actor::new(&A::ACTOR.replace("{node}", &status.node.to_string())),
            deadline_ms: A::PROPOSE_DEADLINE.as_millis() as u64,
            task: Arc::new(context.tasks.add(A::NAME, Vec::new())),
            led_for: None,
            status,
            context,
        }
    }

    pub fn leads(&self) -> bool {
        self.led_for.is_some()
    }

    /// The clock that log time follows.
    pub fn now(&self) -> Millis {
        self.context.proposer.now()
    }

    /// Reads one consistent view of this node's replica.
    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        self.context.reader.read(read)
    }

    /// Proposes a command, and waits until this node's replica has its outcome. A refusal mostly means that the command was
    /// overtaken, which the next pass sees.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let proposal = Proposal::new(self.actor.clone(), command);
        let outcome = self.context.proposer.propose(proposal, self.deadline_ms).await?;
        // The outcome stands, also where this node lags for longer than a read waits.
        let _ = self
            .context
            .reader
            .barrier(Freshness::AtLeast(outcome.revision()))
            .await;
        Ok(outcome)
    }

    /// Shows operators what the applier does now.
    pub fn set_state(&self, state: impl AsRef<str>) {
        self.task.set(state);
    }

    /// Replaces the applier's alarms. They end when this node's term as the leader does.
    pub fn set_alarms(&self, alarms: impl IntoIterator<Item: Into<Alarm>>) {
        self.task.set_alarms(alarms);
    }

    pub fn clear_alarms(&self) {
        self.task.set_alarms(None::<Alarm>);
    }

    /// Shows and logs a failure. A repeated failure is logged once a minute.
    pub fn failed(&self, error: impl Display) {
        if self.task.failed_anew(&error) {
            tracing::warn!(applier = self.name, %error, "background task failed; will retry");
        }
    }
}
