//! A majority of the voters confirms this node's state before the node answers from it.
//!
//! Marks in the log find a node whose state differs from the majority's within a fifth of a second
//! ([`crate::integrity::state_hash_check`]). That is too late for a client that was told a wrong value. So a
//! linearizable read, and the outcome of a write that reads, wait until the hash of the state at their revision
//! ([`State::hash_at`]) was compared with those of the other voters. All waiting answers share their questions, and a
//! member is asked one question at a time. A state that was confirmed once needs no further question, so reads without
//! writes between them wait for nobody.
//!
//! # What is not confirmed
//! Blind writes (`Command::is_blind`), whose answer is the same on any state; `local` reads and those `at_least` so
//! new; streams and DNS. Marks take care of those.
//!
//! # Limits
//! Without a majority for one state, reads fail, outcomes are unknown, and `local` reads go on. A cluster of one asks
//! nobody. While a member runs an earlier release, which does not know the question, it is enough that no member
//! contradicts.
//!
//! [`State::hash_at`]: crate::state::State::hash_at

mod ask;

use crate::integrity::state_hash::judge;
use onward_statemachine::Revision;
use onward_statemachine::replica_hash::HashValue;
use onward_statemachine::system::Mark;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The most revisions in one question.
const REVISIONS_MAX: usize = 1024;

/// The revisions that wait to be confirmed.
#[derive(Default)]
pub(crate) struct StateQuorum {
    /// The last confirmed revision.
    last: AtomicU64,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    questions: BTreeMap<Revision, Question>,
    /// Members that have a question to answer.
    asking: BTreeSet<u64>,
}

/// The state at one revision.
struct Question {
    /// The hash on this node.
    own: HashValue,
    /// The hashes of the members; `None` for a member that cannot tell any more.
    had: BTreeMap<u64, Option<HashValue>>,
    /// Whether a member runs an earlier release, which does not know the question.
    is_mixed: bool,
    /// Told whether the state was confirmed.
    waiting: Vec<oneshot::Sender<bool>>,
}

impl StateQuorum {
    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this was the last confirmed revision.
    pub(crate) fn has(&self, at: Revision) -> bool {
        self.last.load(Relaxed) == at.0
    }

    fn note(&self, at: Revision) {
        self.last.fetch_max(at.0, Relaxed);
    }

    /// Adds a question, or joins one that waits already.
    fn ask(&self, me: u64, own: Mark) -> oneshot::Receiver<bool> {
        let (waiting, state_confirmed) = oneshot::channel();
        let mut open = self.lock();
        let question = open.questions.entry(own.at).or_insert_with(|| Question {
            own: own.hash,
            had: BTreeMap::from([(me, Some(own.hash))]),
            is_mixed: false,
            waiting: Vec::new(),
        });
        question.waiting.push(waiting);
        state_confirmed
    }

    /// Whether this member can be asked now; if so, it counts as being asked.
    fn begin(&self, member: u64) -> bool {
        self.lock().asking.insert(member)
    }

    /// The revisions to ask a member about next. If there are none, it no longer counts as being asked.
    fn next(&self, member: u64) -> Vec<Revision> {
        let mut open = self.lock();
        // Clients that gave up need no answer.
        let is_awaited = |question: &Question| question.waiting.iter().any(|waiting| !waiting.is_closed());
        open.questions.retain(|_, question| is_awaited(question));
        let unasked = open
            .questions
            .iter()
            .filter(|(_, question)| !question.had.contains_key(&member));
        let next: Vec<_> = unasked.map(|(at, _)| *at).take(REVISIONS_MAX).collect();
        if next.is_empty() {
            open.asking.remove(&member);
        }
        next
    }

    /// Takes the answer of a member; `None` if its release does not know the question. Returns this node's hash and
    /// that of the majority if they differ.
    fn hear(
        &self,
        member: u64,
        asked: &[Revision],
        had: Option<Vec<Option<HashValue>>>,
        voters: &BTreeSet<u64>,
    ) -> Option<(Mark, HashValue)> {
        let is_earlier = had.is_none();
        let had = had.unwrap_or_else(|| vec![None; asked.len()]);
        let mut open = self.lock();
        for (at, hash) in asked.iter().zip(had) {
            let Some(question) = open.questions.get_mut(at) else {
                continue;
            };
            question.had.insert(member, hash);
            question.is_mixed |= is_earlier;
            let judged = judge(voters, &question.had);
            let own = question.own;
            if let Some(agreed) = judged.agreed.filter(|agreed| *agreed != own) {
                return Some((Mark { at: *at, hash: own }, agreed));
            }
            let is_over = voters.iter().all(|voter| question.had.contains_key(voter));
            if judged.agreed.is_none() && !is_over {
                continue;
            }
            // While some members cannot tell yet, it is enough that none contradicts.
            let is_confirmed = judged.agreed.is_some() || (question.is_mixed && !judged.disputed);
            let waiting = open.questions.remove(at).map(|question| question.waiting);
            if is_confirmed {
                self.note(*at);
            }
            for waiting in waiting.into_iter().flatten() {
                // A client that gave up has dropped its end.
                let _ = waiting.send(is_confirmed);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Revision = Revision(9);

    /// Node 1, whose hash at [`AT`] was `own`, hears the hashes of the members.
    fn told(own: u128, had: &[(u64, Option<u128>)]) -> (Option<bool>, Option<(Mark, HashValue)>) {
        let state_quorum = StateQuorum::default();
        let hash = HashValue(own);
        let mut state_confirmed = state_quorum.ask(1, Mark { at: AT, hash });
        let voters = BTreeSet::from([1, 2, 3]);
        let mut odd = None;
        for (member, hash) in had {
            assert_eq!(state_quorum.next(*member), [AT]);
            let hash = hash.map(HashValue);
            odd = odd.or(state_quorum.hear(*member, &[AT], Some(vec![hash]), &voters));
        }
        (state_confirmed.try_recv().ok(), odd)
    }

    #[test]
    fn a_majority_vouches() {
        assert_eq!(told(7, &[(2, Some(7))]), (Some(true), None));
        assert_eq!(told(7, &[(2, None), (3, Some(7))]), (Some(true), None));
        assert_eq!(told(7, &[(2, Some(8)), (3, Some(7))]), (Some(true), None));
        // A learner has no say.
        assert_eq!(told(7, &[(4, Some(7))]), (None, None));
    }

    #[test]
    fn who_has_another_state_than_the_majority_is_odd() {
        let own = Mark {
            at: AT,
            hash: HashValue(7),
        };
        let odd = Some((own, HashValue(8)));
        assert_eq!(told(7, &[(2, Some(8)), (3, Some(8))]), (None, odd));
    }

    #[test]
    fn without_a_majority_nobody_is_believed() {
        assert_eq!(told(7, &[(2, Some(8))]), (None, None), "the third may yet tell");
        assert_eq!(told(7, &[(2, Some(8)), (3, Some(6))]), (Some(false), None));
        assert_eq!(told(7, &[(2, None), (3, None)]), (Some(false), None));
    }

    #[test]
    fn an_earlier_release_contradicts_nobody() {
        let state_quorum = StateQuorum::default();
        let voters = BTreeSet::from([1, 2, 3]);
        let ask = || {
            let hash = HashValue(7);
            state_quorum.ask(1, Mark { at: AT, hash })
        };
        let mut state_confirmed = ask();
        assert_eq!(state_quorum.hear(2, &[AT], None, &voters), None);
        assert!(
            state_confirmed.try_recv().is_err(),
            "the third may know how to tell"
        );
        state_quorum.hear(3, &[AT], None, &voters);
        assert_eq!(state_confirmed.try_recv(), Ok(true));
        let mut disputed = ask();
        state_quorum.hear(2, &[AT], None, &voters);
        state_quorum.hear(3, &[AT], Some(vec![Some(HashValue(8))]), &voters);
        assert_eq!(disputed.try_recv(), Ok(false));
    }

    #[test]
    fn a_member_is_asked_once_about_what_somebody_waits_for() {
        let state_quorum = StateQuorum::default();
        let mark = |at| Mark {
            at: Revision(at),
            hash: HashValue(7),
        };
        let (first, second) = (state_quorum.ask(1, mark(3)), state_quorum.ask(1, mark(4)));
        assert!(state_quorum.begin(2));
        assert!(!state_quorum.begin(2), "it is being asked");
        assert_eq!(state_quorum.next(2), [Revision(3), Revision(4)]);
        // The member has applied only the first revision.
        let asked = [Revision(3), Revision(4)];
        state_quorum.hear(2, &asked, Some(vec![None]), &BTreeSet::from([1, 2, 3]));
        assert_eq!(state_quorum.next(2), [Revision(4)]);
        drop(second);
        assert!(state_quorum.next(2).is_empty());
        assert!(state_quorum.begin(2), "nobody asks it any more");
        drop(first);
    }
}
