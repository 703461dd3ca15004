//! Draws conclusions from the answers of the other members. Pure.

use std::collections::{BTreeMap, BTreeSet};

/// A member that did not confirm this many generations was away, and not just slow.
const AWAY_AFTER: u64 = 3;

/// Whether a member was away that last confirmed the generation `confirmed`, when the directory is at `own`.
pub(super) fn is_away(confirmed: u64, own: u64) -> bool {
    confirmed + AWAY_AFTER < own
}

/// The evidence about a directory while its node asks the other members.
pub(super) struct Evidence<'a> {
    pub(super) me: u64,
    /// The generation of its directory.
    pub(super) own: u64,
    /// All voters, as far as this node knows.
    pub(super) voters: &'a BTreeSet<u64>,
    /// The last generation that each member confirmed, according to the directory.
    pub(super) confirmed: &'a BTreeMap<u64, u64>,
    /// The highest generation that each member knows, of those that answered.
    pub(super) known: &'a BTreeMap<u64, u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Judgement {
    /// A member knows of a later directory.
    OldCopy { member: u64, generation: u64 },
    /// There is no later directory.
    Newest,
    /// No member knows a later directory, and the silent ones were away before this one was last written.
    Likely,
    /// No member that answered knows a later directory, but these silent ones might.
    Open {
        silent: BTreeSet<u64>,
        /// Whether this node and those that answered are a majority, and could do harm.
        majority: bool,
    },
}

impl Evidence<'_> {
    pub(super) fn judge(&self) -> Judgement {
        if let Some((member, generation)) = self.known.iter().find(|(_, known)| **known > self.own) {
            return Judgement::OldCopy {
                member: *member,
                generation: *generation,
            };
        }
        let others = || self.voters.iter().copied().filter(|id| *id != self.me);
        let silent: BTreeSet<u64> = others().filter(|id| !self.known.contains_key(id)).collect();
        let majority = self.voters.len() / 2 + 1;
        // This many other voters were needed for anything that this node acknowledged to count.
        let needed = majority - usize::from(self.voters.contains(&self.me));
        // Whatever was committed with this node's help, one of those that answered took part, and would know.
        if silent.is_empty() || silent.len() < needed {
            return Judgement::Newest;
        }
        // The silent members were away before, and those that answered were there up to the end of what the directory
        // knows.
        let confirmed = |id: &u64| self.confirmed.get(id).copied().unwrap_or(0);
        let were_away = silent.iter().all(|id| is_away(confirmed(id), self.own));
        let there = others().filter(|id| self.known.get(id).is_some_and(|known| known + 1 >= self.own));
        if were_away && there.count() >= needed {
            return Judgement::Likely;
        }
        let answered = others().count() - silent.len();
        Judgement::Open {
            majority: answered >= needed,
            silent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges the directory of node 1 among `voters`, at generation 50; the others confirmed and know these
    /// generations.
    fn judge(voters: u64, confirmed: &[(u64, u64)], known: &[(u64, u64)]) -> Judgement {
        let heard = Evidence {
            me: 1,
            own: 50,
            voters: &(1..=voters).collect(),
            confirmed: &confirmed.iter().copied().collect(),
            known: &known.iter().copied().collect(),
        };
        heard.judge()
    }

    fn open(silent: &[u64], majority: bool) -> Judgement {
        Judgement::Open {
            silent: silent.iter().copied().collect(),
            majority,
        }
    }

    const ALL_THERE: [(u64, u64); 4] = [(2, 49), (3, 49), (4, 49), (5, 49)];

    #[test]
    fn one_who_knows_of_a_later_directory_is_enough() {
        let old = Judgement::OldCopy {
            member: 3,
            generation: 51,
        };
        assert_eq!(judge(3, &ALL_THERE, &[(2, 50), (3, 51)]), old);
        assert_eq!(judge(3, &ALL_THERE, &[(3, 51)]), old);
        // A learner may know, too.
        let learner = Judgement::OldCopy {
            member: 9,
            generation: 60,
        };
        assert_eq!(judge(3, &ALL_THERE, &[(9, 60)]), learner);
    }

    #[test]
    fn who_was_needed_for_anything_later_has_to_answer() {
        assert_eq!(judge(1, &[], &[]), Judgement::Newest);
        assert_eq!(judge(3, &ALL_THERE, &[(2, 50), (3, 0)]), Judgement::Newest);
        assert_eq!(judge(3, &ALL_THERE, &[(2, 50)]), open(&[3], true));
        assert_eq!(judge(3, &ALL_THERE, &[]), open(&[2, 3], false));
        // Of five voters, two are no majority.
        let three = [(2, 50), (3, 50), (4, 50)];
        assert_eq!(judge(5, &ALL_THERE, &three), Judgement::Newest);
        assert_eq!(judge(5, &ALL_THERE, &three[..2]), open(&[4, 5], true));
        assert_eq!(judge(5, &ALL_THERE, &three[..1]), open(&[3, 4, 5], false));
    }

    #[test]
    fn one_that_was_away_before_is_not_waited_for() {
        let lost = [(2, 49), (3, 20)];
        assert_eq!(judge(3, &lost, &[(2, 50)]), Judgement::Likely);
        assert_eq!(
            judge(3, &lost, &[(2, 49)]),
            Judgement::Likely,
            "killed as it told"
        );
        // Node 2 was away itself, and cannot know what node 3 acknowledged.
        assert_eq!(judge(3, &lost, &[(2, 40)]), open(&[3], true));
        // Node 3, which was there last, does not answer.
        assert_eq!(judge(3, &[(2, 20), (3, 49)], &[(2, 20)]), open(&[3], true));
    }
}
