//! Asking the other voters for the hash of their state.

use crate::node::core::NodeCore;
use crate::peer::channel::CallError;
use crate::peer::frame::Lane;
use crate::peer::wire::{self, kind};
use crate::types::PeerNode;
use onward_node::ReadError;
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::replica_hash::HashValue;
use onward_statemachine::system::Mark;
use onward_statemachine::{Revision, codec};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The longest that an answer waits to be confirmed.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member may take to apply the first revision that it is asked about.
const ANSWER_DEADLINE: Duration = Duration::from_secs(1);
/// A node that finds its own state to be wrong waits this long before it stops: the next mark usually stops it first,
/// so that the leader counts the difference. Its clients get no answers meanwhile.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// Before a silent member is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

impl NodeCore {
    /// Whether the state at the command `at` needs no question: it was confirmed, or this node is the only voter.
    pub(crate) fn is_state_confirmed(&self, at: Revision) -> bool {
        if self.state_quorum.has(at) {
            return true;
        }
        let is_alone = self.voters().len() < 2;
        if is_alone {
            self.state_quorum.note(at);
        }
        is_alone
    }

    /// Waits until a majority of the voters is known to have had this node's state at the command `at`. If the
    /// majority had another state, this node stops.
    pub(crate) async fn state_confirmed(self: &Arc<Self>, at: Revision) -> Result<(), ReadError> {
        if self.is_state_confirmed(at) || mutant::on(Mutant::OddAnswers) {
            return Ok(());
        }
        let voters = self.voters();
        // The hash of that revision is no longer in memory.
        let hash = self.state.hash_at(at).ok_or(ReadError::StateUnconfirmed { at })?;
        let state_confirmed = self.state_quorum.ask(self.id(), Mark { at, hash });
        for (id, node) in self.members() {
            if id != self.id() && voters.contains(&id) && self.state_quorum.begin(id) {
                self.tasks().spawn_at_home(self.clone().compare_with(id, node));
            }
        }
        match tokio::time::timeout(CONFIRM_TIMEOUT, state_confirmed).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false) | Err(_)) | Err(_) => Err(ReadError::StateUnconfirmed { at }),
        }
    }

    /// Asks a member for its hashes as long as there are questions.
    async fn compare_with(self: Arc<Self>, member: u64, node: PeerNode) {
        let channel = self.peers.channel(member, &node, Lane::Control);
        let asking = async {
            loop {
                let asked = self.state_quorum.next(member);
                if asked.is_empty() {
                    return;
                }
                self.counters.vouching_rounds.fetch_add(1, Relaxed);
                // The member has to learn that these entries are committed.
                if let Some(last) = asked.last() {
                    self.peers.await_in_majority(member, last.0);
                }
                let answer = channel
                    .call(kind::VOUCH, &codec::encode(&asked), ANSWER_DEADLINE)
                    .await;
                let had = match answer.map(|body| wire::decode(&body)) {
                    Ok(Ok(had)) => Some(had),
                    Err(CallError::Failed(_)) => None,
                    Ok(Err(_)) | Err(CallError::NotSent(_) | CallError::Lost | CallError::Timeout) => {
                        tokio::time::sleep(RETRY_PAUSE).await;
                        continue;
                    }
                };
                let odd = self.state_quorum.hear(member, &asked, had, &self.voters());
                if let Some((own, agreed)) = odd {
                    tokio::time::sleep(STOP_TIMEOUT).await;
                    self.state.stop_odd(own, agreed);
                }
            }
        };
        self.token().run_until_cancelled(asking).await;
    }

    /// The hashes that this node had at the revisions that another member asks about, in order, up to what this node
    /// has applied. Waits until it has applied the first. `None` for a revision whose hash is no longer in memory.
    pub(crate) async fn tell_hashes(&self, asked: &[Revision]) -> Vec<Option<HashValue>> {
        let Some(first) = asked.first() else {
            return Vec::new();
        };
        let mut applied = self.state.watch_applied();
        let waiting = applied.wait_for(|applied| applied >= first);
        let come = match tokio::time::timeout(ANSWER_DEADLINE, waiting).await {
            Ok(Ok(applied)) => *applied,
            // The member that asked has given up, or this node is stopping.
            Ok(Err(_)) | Err(_) => return Vec::new(),
        };
        let passed = asked.iter().take_while(|asked| **asked <= come);
        passed.map(|asked| self.state.hash_at(*asked)).collect()
    }
}
