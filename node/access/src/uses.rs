//! Records of token use. The log has them by the hour, across all nodes: the first node that sees a token in an hour
//! records it.

use onward_node::{Proposal, Proposer, Reader};
use onward_statemachine::access::{Command, USE_MS, USES_FEATURE_LEVEL, is_unnoted};
use onward_statemachine::{Actor, Command as AnyCommand, Outcome, system};
use std::collections::{BTreeSet, HashSet};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long to gather further tokens, so that a new hour does not cost one entry per token.
const GATHERING: Duration = Duration::from_secs(1);
/// The deadline for recording the uses.
const DEADLINE_MS: u64 = 10_000;

/// The token uses that this node knows of in this hour.
#[derive(Debug, Default)]
pub(crate) struct Uses(Mutex<Hour>);

#[derive(Debug, Default)]
struct Hour {
    number: u64,
    /// The tokens already handled in this hour.
    seen: HashSet<String>,
    /// The tokens that are about to be recorded.
    unnoted: BTreeSet<String>,
}

impl Uses {
    fn hour(&self) -> MutexGuard<'_, Hour> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a sign-in with this token. It runs for every request, so all but the first use cost only a set lookup.
    pub(crate) fn add(self: &Arc<Self>, token: &str, proposer: &Arc<dyn Proposer>, reader: &dyn Reader) {
        let now = proposer.now();
        {
            let mut hour = self.hour();
            let number = now.0 / USE_MS;
            if hour.number != number {
                hour.number = number;
                hour.seen.clear();
            }
            if hour.seen.contains(token) {
                return;
            }
        }
        let (takes_notes, is_new) = reader.read(|view| {
            let takes_notes = system::gate(view)?.feature_level >= USES_FEATURE_LEVEL;
            Ok((takes_notes, is_unnoted(view, token, now)?))
        });
        if !takes_notes {
            return;
        }
        let mut hour = self.hour();
        hour.seen.insert(token.to_owned());
        if !is_new {
            return;
        }
        let is_first = hour.unnoted.is_empty();
        hour.unnoted.insert(token.to_owned());
        if is_first {
            tokio::spawn(Arc::clone(self).note(Arc::clone(proposer)));
        }
    }

    /// Records the gathered uses. After a failure, the next use retries.
    async fn note(self: Arc<Self>, proposer: Arc<dyn Proposer>) {
        tokio::time::sleep(GATHERING).await;
        let names = mem::take(&mut self.hour().unnoted);
        let command = AnyCommand::Access(Command::NoteUses { names: names.clone() });
        let proposal = Proposal::new(Actor::new("node:access"), command);
        let noted = proposer.propose(proposal, DEADLINE_MS).await;
        if !matches!(noted, Ok(Outcome::Accepted { .. })) {
            tracing::debug!(?noted, "cannot record when tokens were last used");
            self.hour().seen.retain(|name| !names.contains(name));
        }
    }
}
