//! The interfaces through which the real appliers and the real API reach the log.

use super::log::{Author, Log};
use crate::host::Daemon;
use crate::site::{Site, State, TICK};
use onward_node::membership::Activation;
use onward_node::{
    BoxFuture, Change, ChangeError, Changed, Cluster, ClusterStatus, Freshness, Metric, Past, PastError,
    Proposal, ProposeError, Proposer, ReadError, Reader, Stamp,
};
use onward_statemachine::{CommandId, Fault, Millis, Outcome, Revision, View};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a read waits for a leader.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Server {
    pub site: Site,
    /// `None` for the server that the operator talks to, which is always the leader.
    pub daemon: Option<Daemon>,
}

impl Server {
    fn host(&self, state: &State) -> usize {
        self.daemon
            .as_ref()
            .map_or(state.cluster.leader.unwrap_or(0), |daemon| daemon.host)
    }

    fn is_connected(&self, state: &State) -> bool {
        self.daemon.as_ref().is_none_or(|daemon| daemon.is_current(state))
            && state.is_connected(self.host(state))
    }

    fn log<'a>(&self, state: &'a State) -> &'a Log {
        let replica = self
            .daemon
            .as_ref()
            .and_then(|daemon| state.hosts[daemon.host].replica.as_ref());
        replica.unwrap_or(&state.cluster.log)
    }

    /// Whether a message reaches a leader in time.
    async fn reach_leader(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        self.site.sleep(0..=3).await;
        while !self.is_connected(&self.site.lock()) {
            let has_ended = self
                .daemon
                .as_ref()
                .is_some_and(|daemon| !daemon.is_current(&self.site.lock()));
            if has_ended || Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(TICK).await;
        }
        true
    }
}

impl Proposer for Server {
    fn propose(&self, proposal: Proposal, deadline_ms: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(async move {
            if !self.reach_leader(Duration::from_millis(deadline_ms)).await {
                return Err(ProposeError::NoLeader);
            }
            let author = if self.daemon.is_none() {
                Author::Operator
            } else {
                Author::Onward
            };
            let outcome = self.site.lock().apply(author, proposal.actor, proposal.command);
            if !self.reach_leader(Duration::ZERO).await {
                return Err(ProposeError::Unknown(CommandId(uuid::Uuid::nil())));
            }
            Ok(outcome)
        })
    }

    fn now(&self) -> Millis {
        self.site.lock().now()
    }
}

impl Reader for Server {
    fn barrier(&self, freshness: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>> {
        Box::pin(async move {
            if freshness == Freshness::Linearizable && !self.reach_leader(READ_TIMEOUT).await {
                return Err(ReadError::NoLeader);
            }
            Ok(self.stamp())
        })
    }

    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        let store = Arc::clone(&self.log(&self.site.lock()).store);
        read(&*store).expect("the state is sound");
    }

    fn confirm_state(&self, _: Revision) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async { Ok(()) })
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            applied: self.log(&self.site.lock()).revision,
            age_ms: 0,
        }
    }

    fn past(&self, _: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>> {
        unreachable!("nothing in the simulation reads past states")
    }

    fn changed(&self, after: Revision) -> BoxFuture<'_, Revision> {
        Box::pin(async move {
            loop {
                let applied = self.stamp().applied;
                if applied > after {
                    return applied;
                }
                self.site.changed.notified().await;
            }
        })
    }
}

impl Cluster for Server {
    fn status(&self) -> ClusterStatus {
        let state = self.site.lock();
        state.status(self.host(&state))
    }

    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }

    fn is_observer(&self) -> bool {
        let state = self.site.lock();
        state.hosts[self.host(&state)]
            .node
            .is_some_and(|node| state.cluster.observers.contains(&node))
    }

    fn change(&self, change: Change, _: u64) -> BoxFuture<'_, Result<Changed, ChangeError>> {
        let Change::Remove { id } = change else {
            unreachable!("the operator only removes servers through the API")
        };
        Box::pin(async move { self.site.lock().remove_server(id) })
    }

    fn activate(&self, _: Activation, _: u64) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move { self.site.lock().switch_site() })
    }
}
