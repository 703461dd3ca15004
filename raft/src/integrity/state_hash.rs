//! Comparing the state hashes of the members at one revision, and stopping a node whose state differs from the
//! majority's.

use crate::platform::fault::leave;
use crate::platform::files::Files;
use crate::state::State;
use crate::state::damage::Damage;
use onward_statemachine::replica_hash::HashValue;
use onward_statemachine::system::Mark;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;

/// This file keeps a node whose state differed from that of the majority from starting again.
pub(crate) const NOTE: &str = "diverged";

/// The result of comparing the state hashes of the members at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// The hash that a majority of the voters had.
    pub(crate) agreed: Option<HashValue>,
    /// Members that had another hash.
    pub(super) odd: BTreeSet<u64>,
    /// The members differ, and there is no majority.
    pub(crate) disputed: bool,
}

/// Compares the hashes that members had at one revision; `None` for a member that cannot tell.
pub(crate) fn judge(voters: &BTreeSet<u64>, had: &BTreeMap<u64, Option<HashValue>>) -> Judgement {
    let mut votes: BTreeMap<HashValue, usize> = BTreeMap::new();
    for hash in voters.iter().filter_map(|voter| *had.get(voter)?) {
        *votes.entry(hash).or_default() += 1;
    }
    let agreed = votes.iter().find(|(_, count)| **count * 2 > voters.len());
    let agreed = agreed.map(|(hash, _)| *hash);
    let differs = |hash: &Option<HashValue>| agreed.is_some() && hash.is_some() && *hash != agreed;
    Judgement {
        agreed,
        odd: had
            .iter()
            .filter(|(_, hash)| differs(hash))
            .map(|(node, _)| *node)
            .collect(),
        disputed: agreed.is_none() && votes.len() > 1,
    }
}

impl State {
    /// Compares this node's hash at a mark with that of the majority, and stops the node if they differ.
    pub(crate) fn compare(&self, own: Option<Mark>, agreed: &Mark) {
        // This node has contradicted every mark since it found the damage, so the majority formed without it.
        if let Some(Damage::Altered { found_at }) = self.damage()
            && agreed.at > found_at
        {
            self.stop_permanently(
                "this node's state has diverged from the majority: its database is damaged and does not match its \
                 state hash",
            );
        }
        if let Some(own) = own {
            if own.hash != agreed.hash {
                self.stop_odd(own, agreed.hash);
            }
            self.counters().hash_checks.fetch_add(1, Relaxed);
            self.counters().hash_agreed_revision.store(agreed.at.0, Relaxed);
        }
    }

    /// Stops this node because its hash differs from the majority's.
    pub(crate) fn stop_odd(&self, own: Mark, agreed: HashValue) -> ! {
        let what = format!(
            "this node's state has diverged from the majority: at revision {} its hash is {}, but the \
             majority has {agreed}",
            own.at, own.hash
        );
        self.stop_permanently(&what)
    }

    fn stop_permanently(&self, what: &str) -> ! {
        let advice = "To replace this member, save a copy of its data directory for diagnosis, empty the directory, \
             and run `onward serve --join HOST:PORT --replaces ID`";
        let note = self.root().join(NOTE);
        if let Err(error) = self
            .files()
            .replace(&note, format!("{what}\n{advice}\n").as_bytes())
        {
            tracing::error!(path = %note.display(), %error, "cannot write the file that marks this node's data as diverged from the cluster");
        }
        leave(what, advice)
    }
}

/// The note left by a node that stopped permanently.
pub(crate) fn note(files: &dyn Files, dir: &Path) -> io::Result<Option<String>> {
    files.read_text(&dir.join(NOTE))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for members with these hashes; 0 stands for a member that cannot tell.
    fn judged(voters: &[u64], had: &[(u64, u128)]) -> (Option<u128>, Vec<u64>, bool) {
        let voters = voters.iter().copied().collect();
        let told = |hash| (hash != 0).then_some(HashValue(hash));
        let judged = judge(
            &voters,
            &had.iter().map(|(node, hash)| (*node, told(*hash))).collect(),
        );
        let odd = judged.odd.into_iter().collect();
        (judged.agreed.map(|hash| hash.0), odd, judged.disputed)
    }

    #[test]
    fn the_majority_of_the_voters_is_right() {
        assert_eq!(
            judged(&[1, 2, 3], &[(1, 7), (2, 7), (3, 7)]),
            (Some(7), vec![], false)
        );
        assert_eq!(
            judged(&[1, 2, 3], &[(1, 7), (2, 8), (3, 7)]),
            (Some(7), vec![2], false)
        );
        // A member that has not reached the mark yet does not count.
        assert_eq!(
            judged(&[1, 2, 3], &[(1, 7), (2, 0), (3, 7)]),
            (Some(7), vec![], false)
        );
        assert_eq!(judged(&[1, 2, 3], &[(1, 7)]), (None, vec![], false));
        // A learner has no say, but may differ.
        let learner = [(1, 7), (2, 7), (4, 8)];
        assert_eq!(judged(&[1, 2, 3], &learner), (Some(7), vec![4], false));
        assert_eq!(
            judged(&[1, 2, 3], &[(1, 7), (4, 7), (5, 7)]),
            (None, vec![], false)
        );
    }

    #[test]
    fn without_a_majority_nobody_is_odd() {
        assert_eq!(judged(&[1, 2], &[(1, 7), (2, 8)]), (None, vec![], true));
        let three = [(1, 7), (2, 8), (3, 6)];
        assert_eq!(judged(&[1, 2, 3], &three), (None, vec![], true));
        let down = [(1, 7), (2, 8)];
        assert_eq!(
            judged(&[1, 2, 3], &down),
            (None, vec![], true),
            "the third is down"
        );
    }
}
