//! The rules for changes: which node may join, leave or lead. Pure: they judge a [`MemberList`] that the leader made.

use crate::peer::wire::Reservation;
use crate::types::PeerNode;
use onward_node::membership::ChangeRefusal;
use onward_statemachine::NodeId;
use onward_statemachine::standby::OBSERVERS_MAX;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The members, and which of them answer, as the leader knows it.
#[derive(Debug, Clone, Default)]
pub(super) struct MemberList {
    /// The leader.
    pub(super) me: u64,
    /// The revision of the last change of the membership.
    pub(super) revision: u64,
    /// All members.
    pub(super) nodes: BTreeMap<u64, PeerNode>,
    /// The voters; two sets during a change, the new one last.
    pub(super) voters: Vec<BTreeSet<u64>>,
    /// The learners that never vote.
    pub(super) observers: BTreeSet<u64>,
    /// The observers that have become voters in a planned switch that is not finished.
    pub(super) switching_to: Option<BTreeSet<u64>>,
    /// The members that answered the leader lately, the leader included.
    pub(super) answering: BTreeSet<u64>,
    /// How much of the log each member is known to have.
    pub(super) matched: BTreeMap<u64, Option<u64>>,
    /// The end of the leader's log when the judging began: a member that has all of that has caught up.
    pub(super) target: u64,
}

/// How a place is reserved for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberSlot {
    /// The place exists already.
    Kept(u64),
    /// The node gets a new id.
    New,
}

/// How a node that asks to join is let in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Entry {
    /// The node is a member already.
    Standing,
    /// The node takes the place that an operator reserved for it.
    Claim,
    /// The node is new. A learner that was at its address is removed.
    New {
        /// The learner that was there.
        former: Option<u64>,
    },
    /// The membership has changed since the node reserved its id.
    Outdated,
}

impl MemberList {
    /// Whether a change of the voters is under way.
    pub(super) fn is_joint(&self) -> bool {
        self.voters.len() > 1
    }

    /// Whether the member is a voter, now or after the present change.
    pub(super) fn votes(&self, id: u64) -> bool {
        self.voters.iter().any(|voters| voters.contains(&id))
    }

    /// The learner that is about to become a voter.
    pub(super) fn learner(&self) -> Option<u64> {
        self.nodes
            .keys()
            .copied()
            .find(|id| !self.votes(*id) && !self.observers.contains(id))
    }

    /// The refusal for an unknown member.
    pub(super) fn not_member(&self, id: u64) -> ChangeRefusal {
        let members = self.nodes.keys().map(|id| NodeId(*id)).collect();
        ChangeRefusal::NotMember {
            id: NodeId(id),
            members,
        }
    }

    /// Judges whether a place may be reserved for a node.
    pub(super) fn place(&self, peer: &str, replaces: Option<u64>) -> Result<MemberSlot, ChangeRefusal> {
        // The operator who reserved the place knew about the voter at that address.
        if self.kept_at(peer).is_none() {
            self.not_taken(peer, replaces)?;
        }
        if let Some(id) = self.learner_at(peer) {
            if self.observers.contains(&id) {
                return Err(ChangeRefusal::IsObserver { id: NodeId(id) });
            }
            return Ok(MemberSlot::Kept(id));
        }
        self.not_an_observer(replaces)?;
        // A reserved place does not need the voter to be replaced any more; and an operator may mistype the id.
        if let Some(gone) = replaces.filter(|gone| !self.nodes.contains_key(gone)) {
            return Err(self.not_member(gone));
        }
        self.nothing_under_way()?;
        Ok(MemberSlot::New)
    }

    /// Judges whether a node may join with the id that it reserved.
    pub(super) fn entry(
        &self,
        reserved: &Reservation,
        peer: &str,
        replaces: Option<u64>,
    ) -> Result<Entry, ChangeRefusal> {
        if let Some(there) = self.nodes.get(&reserved.id.0) {
            return Ok(match there {
                there if there.peer != peer => Entry::Outdated,
                there if there.http.is_empty() => Entry::Claim,
                _ => Entry::Standing,
            });
        }
        // The node may have been let in and removed since, or another may have taken its place.
        if reserved.as_of.0 != self.revision {
            return Ok(Entry::Outdated);
        }
        self.not_taken(peer, replaces)?;
        self.not_an_observer(replaces)?;
        let former = self.learner_at(peer);
        // The learner's data are gone, or no node would have reserved another id at its address.
        if former.is_none_or(|former| self.observers.contains(&former)) {
            self.nothing_under_way()?;
        }
        Ok(Entry::New { former })
    }

    /// As [`MemberList::entry`] for an observer, which does not wait for a node that is about to vote.
    pub(super) fn observer_entry(&self, reserved: &Reservation, peer: &str) -> Result<Entry, ChangeRefusal> {
        let former = self.learner_at(peer);
        let entry = match self.entry(reserved, peer, None) {
            Err(ChangeRefusal::Joining { .. }) => Entry::New { former },
            entry => entry?,
        };
        let others = self.observers.iter().filter(|id| Some(**id) != former);
        if others.count() >= OBSERVERS_MAX {
            return Err(ChangeRefusal::TooManyObservers);
        }
        Ok(entry)
    }

    /// Judges whether these observers may swap roles with the voters, and returns the voters.
    pub(super) fn switch_to(&self, nodes: &BTreeSet<u64>) -> Result<BTreeSet<u64>, ChangeRefusal> {
        self.nothing_under_way()?;
        if nodes.is_empty() || *nodes != self.observers {
            let observers = self.observers.iter().copied().map(NodeId).collect();
            return Err(ChangeRefusal::NotTheStandbySite { observers });
        }
        self.majority_of(nodes.clone())?;
        self.majority_of(self.last_voters())
    }

    /// An observer has no vote to hand over.
    fn not_an_observer(&self, replaced: Option<u64>) -> Result<(), ChangeRefusal> {
        match replaced.filter(|id| self.observers.contains(id)) {
            Some(id) => Err(ChangeRefusal::IsObserver { id: NodeId(id) }),
            None => Ok(()),
        }
    }

    /// The learner at an address.
    fn learner_at(&self, peer: &str) -> Option<u64> {
        let mut there = self.nodes.iter().filter(|(_, node)| node.peer == peer);
        there.find(|(id, _)| !self.votes(**id)).map(|(id, _)| *id)
    }

    /// The reserved place at an address whose node has not come yet.
    pub(super) fn kept_at(&self, peer: &str) -> Option<u64> {
        self.learner_at(peer)
            .filter(|id| self.nodes.get(id).is_some_and(|node| node.http.is_empty()))
    }

    /// Two voters cannot have the same address, unless one replaces the other.
    fn not_taken(&self, peer: &str, replaces: Option<u64>) -> Result<(), ChangeRefusal> {
        match self.voter_at(peer).filter(|id| Some(*id) != replaces) {
            None => Ok(()),
            Some(id) => Err(ChangeRefusal::AddressTaken {
                address: peer.to_owned(),
                id: NodeId(id),
            }),
        }
    }

    /// The voter at an address.
    pub(super) fn voter_at(&self, peer: &str) -> Option<u64> {
        let there = |id: &u64| self.nodes.get(id).is_some_and(|node| node.peer == peer);
        self.nodes
            .keys()
            .copied()
            .filter(there)
            .find(|id| self.votes(*id))
    }

    /// Members change one at a time.
    fn nothing_under_way(&self) -> Result<(), ChangeRefusal> {
        if self.is_joint() || self.switching_to.is_some() {
            return Err(ChangeRefusal::Voting);
        }
        match self.learner() {
            Some(id) => Err(ChangeRefusal::Joining { id: NodeId(id) }),
            None => Ok(()),
        }
    }

    /// Judges whether a voter may be removed.
    pub(super) fn without(&self, id: u64) -> Result<BTreeSet<u64>, ChangeRefusal> {
        self.nothing_under_way()?;
        let mut voters = self.last_voters();
        voters.remove(&id);
        if voters.is_empty() {
            return Err(ChangeRefusal::LastVoter { id: NodeId(id) });
        }
        self.majority_of(voters)
    }

    /// Judges whether a learner that has caught up may become a voter, and replace `gone` if that is given.
    pub(super) fn with(&self, id: u64, gone: Option<u64>) -> Result<BTreeSet<u64>, ChangeRefusal> {
        let mut voters = self.last_voters();
        voters.insert(id);
        if let Some(gone) = gone {
            voters.remove(&gone);
        }
        // The learner counts as caught up.
        let mut member_list = self.clone();
        member_list.answering.insert(id);
        member_list.matched.insert(id, Some(self.target));
        member_list.majority_of(voters)
    }

    pub(super) fn last_voters(&self) -> BTreeSet<u64> {
        self.voters.last().cloned().unwrap_or_default()
    }

    /// Whether a majority of these voters answers and has caught up. As soon as the change is in the log, it needs
    /// their majority and cannot be taken back: a voter that lags would block all writes.
    pub(super) fn majority_of(&self, voters: BTreeSet<u64>) -> Result<BTreeSet<u64>, ChangeRefusal> {
        let is_majority_without = |missing: usize| (voters.len() - missing) * 2 > voters.len();
        let silent: Vec<NodeId> = voters.difference(&self.answering).copied().map(NodeId).collect();
        if !is_majority_without(silent.len()) {
            return Err(ChangeRefusal::QuorumLost {
                voters: voters.into_iter().map(NodeId).collect(),
                silent,
            });
        }
        let there = voters.intersection(&self.answering).copied();
        let behind: Vec<(NodeId, Option<u64>)> = there
            .filter(|id| !self.has_caught_up(*id))
            .map(|id| (NodeId(id), self.lag_of(id)))
            .collect();
        if is_majority_without(silent.len() + behind.len()) {
            return Ok(voters);
        }
        Err(ChangeRefusal::Behind {
            voters: voters.into_iter().map(NodeId).collect(),
            behind,
            silent,
        })
    }

    /// Whether a member has all that the leader had when the judging began.
    fn has_caught_up(&self, id: u64) -> bool {
        id == self.me || self.lag_of(id) == Some(0)
    }

    /// How many of these entries a member lacks, if known.
    fn lag_of(&self, id: u64) -> Option<u64> {
        let matched = self.matched.get(&id).copied().flatten();
        matched.map(|matched| self.target.saturating_sub(matched))
    }

    /// All possible transfer targets: members that answer first, and of these the ones with the longest log.
    pub(super) fn transfer_targets(&self) -> Vec<u64> {
        let others = self.last_voters().into_iter().filter(|id| *id != self.me);
        let mut transfer_targets: Vec<u64> = others.collect();
        transfer_targets.sort_by_key(|id| {
            Reverse((
                self.answering.contains(id),
                self.matched.get(id).copied().flatten(),
            ))
        });
        transfer_targets
    }

    /// Picks the member that leadership is transferred to.
    pub(super) fn transfer_target(&self, wanted: Option<u64>) -> Result<u64, ChangeRefusal> {
        let Some(id) = wanted else {
            let best = self
                .transfer_targets()
                .into_iter()
                .find(|id| self.answering.contains(id));
            return best.ok_or(ChangeRefusal::NoTransferTarget { id: NodeId(self.me) });
        };
        if !self.nodes.contains_key(&id) {
            return Err(self.not_member(id));
        }
        if self.observers.contains(&id) {
            return Err(ChangeRefusal::IsObserver { id: NodeId(id) });
        }
        if !self.votes(id) {
            return Err(ChangeRefusal::NotVoter { id: NodeId(id) });
        }
        if !self.answering.contains(&id) {
            return Err(ChangeRefusal::Silent { id: NodeId(id) });
        }
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::Revision;
    use uuid::Uuid;

    fn set(ids: &[u64]) -> BTreeSet<u64> {
        ids.iter().copied().collect()
    }

    /// Node 1 leads.
    fn member_list(voters: &[u64], learners: &[u64], answering: &[u64]) -> MemberList {
        let node = |id: &u64| {
            let node = PeerNode {
                peer: format!("10.0.0.{id}:7401"),
                http: format!("http://10.0.0.{id}:7400"),
            };
            (*id, node)
        };
        MemberList {
            me: 1,
            revision: 20,
            nodes: voters.iter().chain(learners).map(node).collect(),
            voters: vec![set(voters)],
            answering: set(answering),
            matched: voters.iter().map(|id| (*id, Some(20))).collect(),
            target: 20,
            ..MemberList::default()
        }
    }

    #[test]
    fn observers_block_no_change_and_switch_only_together_and_caught_up() {
        let mut list = MemberList {
            observers: set(&[4, 5, 6]),
            ..member_list(&[1, 2, 3], &[4, 5, 6], &[1, 2, 3, 4, 5])
        };
        assert_eq!(list.without(3), Ok(set(&[1, 2])));
        assert_eq!(list.place("10.0.0.7:7401", None), Ok(MemberSlot::New));
        assert_eq!(
            list.transfer_target(Some(4)),
            Err(ChangeRefusal::IsObserver { id: NodeId(4) })
        );
        assert!(matches!(
            list.switch_to(&set(&[4, 5])),
            Err(ChangeRefusal::NotTheStandbySite { .. })
        ));
        assert!(matches!(
            list.switch_to(&set(&[4, 5, 6])),
            Err(ChangeRefusal::Behind { .. })
        ));
        list.matched.extend([(4, Some(20)), (5, Some(20))]);
        assert_eq!(list.switch_to(&set(&[4, 5, 6])), Ok(set(&[1, 2, 3])));

        // Node 6 is about to vote.
        list.observers.remove(&6);
        let entry = list.observer_entry(&reserved(7, 20), "10.0.0.7:7401");
        assert_eq!(entry, Ok(Entry::New { former: None }));
    }

    fn reserved(id: u64, as_of: u64) -> Reservation {
        Reservation {
            id: NodeId(id),
            cluster: Uuid::nil(),
            as_of: Revision(as_of),
        }
    }

    /// The answer to a node that has just reserved its id.
    fn entry(member_list: &MemberList, peer: &str, replaces: Option<u64>) -> Result<Entry, ChangeRefusal> {
        member_list.entry(&reserved(9, member_list.revision), peer, replaces)
    }

    #[test]
    fn a_voter_goes_only_where_a_majority_stays() {
        let gone = |voters: &[u64], answering: &[u64], id| member_list(voters, &[], answering).without(id);
        assert_eq!(gone(&[1, 2, 3], &[1, 2, 3], 3), Ok(set(&[1, 2])));
        // A dead member may be removed, and a live one while enough others are alive.
        assert_eq!(gone(&[1, 2, 3], &[1, 2], 3), Ok(set(&[1, 2])));
        assert_eq!(gone(&[1, 2, 3, 4, 5], &[1, 2, 3, 4], 2), Ok(set(&[1, 3, 4, 5])));
        let lost = ChangeRefusal::QuorumLost {
            voters: vec![NodeId(1), NodeId(3)],
            silent: vec![NodeId(3)],
        };
        assert_eq!(gone(&[1, 2, 3], &[1, 2], 2), Err(lost.clone()));
        assert!(
            lost.to_string()
                .contains("restart, remove or replace the unresponsive nodes first")
        );
        assert!(gone(&[1, 2, 3, 4, 5], &[1, 2, 3], 2).is_err());
        assert_eq!(
            gone(&[1], &[1], 1),
            Err(ChangeRefusal::LastVoter { id: NodeId(1) })
        );
    }

    #[test]
    fn a_voter_stays_while_another_that_would_be_needed_is_behind() {
        let mut three = member_list(&[1, 2, 3], &[], &[1, 2, 3]);
        three.target = 500;
        three.matched = BTreeMap::from([(2, Some(510)), (3, Some(88))]);
        let refused = three.without(2).expect_err("node 3 lacks most of the log");
        assert_eq!(
            refused,
            ChangeRefusal::Behind {
                voters: vec![NodeId(1), NodeId(3)],
                behind: vec![(NodeId(3), Some(412))],
                silent: vec![],
            }
        );
        let said = refused.to_string();
        assert!(said.contains("node 3 is 412 entries behind. "), "{said}");
        assert!(
            said.contains("Wait for them to catch up") && said.contains("or replace"),
            "{said}"
        );
        // The lagging member may be removed, and replaced.
        assert_eq!(three.without(3), Ok(set(&[1, 2])));
        assert_eq!(three.with(4, Some(3)), Ok(set(&[1, 2, 4])));
        three.matched.insert(3, Some(499));
        assert!(three.without(2).is_err(), "one entry is missing");
        three.matched.insert(3, Some(500));
        assert_eq!(three.without(2), Ok(set(&[1, 3])));

        // Two of five may be missing, whatever the reason; a new leader knows of no member how far it is.
        let mut five = member_list(&[1, 2, 3, 4, 5], &[], &[1, 2, 3, 4]);
        assert_eq!(five.without(2), Ok(set(&[1, 3, 4, 5])));
        five.matched.insert(3, None);
        assert_eq!(five.without(3), Ok(set(&[1, 2, 4, 5])));
        let said = five.without(2).expect_err("two of four are missing").to_string();
        assert!(
            said.contains("node 3 is behind by an unknown number of entries; node 5 is not responding. "),
            "{said}"
        );
        // The members that replaced them have caught up and count.
        assert_eq!(five.with(6, Some(5)), Ok(set(&[1, 2, 3, 4, 6])));
    }

    #[test]
    fn members_change_one_at_a_time() {
        let joining = ChangeRefusal::Joining { id: NodeId(4) };
        let busy = member_list(&[1, 2, 3], &[4], &[1, 2, 3]);
        assert_eq!(busy.without(3), Err(joining.clone()));
        assert_eq!(entry(&busy, "10.0.0.9:7401", None), Err(joining));
        let mut voting = member_list(&[1, 2, 3], &[], &[1, 2, 3]);
        voting.voters.push(set(&[1, 2]));
        assert_eq!(voting.without(2), Err(ChangeRefusal::Voting));
        assert_eq!(entry(&voting, "10.0.0.9:7401", None), Err(ChangeRefusal::Voting));
        // The learner that is about to become a voter may finish.
        assert_eq!(busy.with(4, None), Ok(set(&[1, 2, 3, 4])));
        assert_eq!(busy.with(4, Some(3)), Ok(set(&[1, 2, 4])));
    }

    #[test]
    fn one_address_is_one_member() {
        let three = member_list(&[1, 2, 3], &[], &[1, 2, 3]);
        let new = Ok(Entry::New { former: None });
        assert_eq!(entry(&three, "10.0.0.9:7401", None), new);
        let taken = entry(&three, "10.0.0.3:7401", None).expect_err("node 3 is there");
        assert!(
            taken
                .to_string()
                .contains("onward cluster replace 3 10.0.0.3:7401"),
            "{taken}"
        );
        assert_eq!(entry(&three, "10.0.0.3:7401", Some(3)), new);
    }

    #[test]
    fn a_place_that_is_kept_is_claimed_by_whom_it_was_kept_for() {
        let mut kept = member_list(&[1, 2, 3], &[4], &[1, 2, 3]);
        let there = "10.0.0.4:7401";
        assert_eq!(kept.place(there, None), Ok(MemberSlot::Kept(4)));
        assert_eq!(kept.kept_at(there), None, "node 4 is known to run");
        kept.nodes.get_mut(&4).expect("there").http.clear();
        assert_eq!(kept.kept_at(there), Some(4));
        assert_eq!(kept.entry(&reserved(4, 20), there, None), Ok(Entry::Claim));
    }

    #[test]
    fn a_request_that_comes_again_or_late_takes_nobodys_place() {
        let there = "10.0.0.4:7401";
        let before = member_list(&[1, 2, 3], &[], &[1, 2, 3]);
        let asked = reserved(4, before.revision);
        assert_eq!(before.entry(&asked, there, None), Ok(Entry::New { former: None }));
        // The node asks again, from the same directory.
        let after = MemberList {
            revision: 23,
            ..member_list(&[1, 2, 3], &[4], &[1, 2, 3])
        };
        assert_eq!(after.entry(&asked, there, None), Ok(Entry::Standing));
        // The directory was lost, and the next process has reserved another id.
        let successor = reserved(5, after.revision);
        assert_eq!(
            after.entry(&successor, there, None),
            Ok(Entry::New { former: Some(4) })
        );
        let mut later = MemberList {
            revision: 26,
            ..member_list(&[1, 2, 3], &[5], &[1, 2, 3])
        };
        later.nodes.get_mut(&5).expect("there").peer = there.to_owned();
        assert_eq!(later.entry(&asked, there, None), Ok(Entry::Outdated));
        assert_eq!(later.entry(&successor, there, None), Ok(Entry::Standing));
        // The node was removed: its id does not come back.
        let gone = MemberList {
            revision: 29,
            ..before
        };
        assert_eq!(gone.entry(&successor, there, None), Ok(Entry::Outdated));
        // The node has moved to another address.
        assert_eq!(after.entry(&asked, "10.0.0.7:7401", None), Ok(Entry::Outdated));
    }

    #[test]
    fn who_was_prepared_to_take_a_voters_address_may() {
        let mut kept = member_list(&[1, 2, 3], &[4], &[1, 2, 3]);
        let place = kept.nodes.get_mut(&4).expect("there");
        place.peer = "10.0.0.3:7401".to_owned();
        assert!(
            entry(&kept, "10.0.0.3:7401", None).is_err(),
            "node 4 is known to run"
        );
        kept.nodes.get_mut(&4).expect("there").http.clear();
        assert_eq!(kept.place("10.0.0.3:7401", None), Ok(MemberSlot::Kept(4)));
        assert_eq!(
            kept.entry(&reserved(4, 20), "10.0.0.3:7401", None),
            Ok(Entry::Claim)
        );
        assert_eq!(kept.voter_at("10.0.0.3:7401"), Some(3));
    }

    #[test]
    fn whoever_is_replaced_must_be_there_when_a_person_asks() {
        let three = member_list(&[1, 2, 3], &[], &[1, 2, 3]);
        let new = Ok(Entry::New { former: None });
        assert_eq!(entry(&three, "10.0.0.9:7401", Some(7)), new);
        let refused = three
            .place("10.0.0.9:7401", Some(7))
            .expect_err("there is no node 7");
        assert_eq!(
            refused.to_string(),
            "node 7 is not a member; the members are 1, 2, 3"
        );
    }

    #[test]
    fn the_heir_votes_answers_and_has_most_of_the_log() {
        let mut five = member_list(&[1, 2, 3, 4], &[5], &[1, 2, 3, 5]);
        five.matched = BTreeMap::from([(2, Some(7)), (3, Some(9)), (4, Some(9)), (5, Some(9))]);
        assert_eq!(five.transfer_target(None), Ok(3));
        assert_eq!(five.transfer_target(Some(2)), Ok(2));
        assert_eq!(
            five.transfer_target(Some(4)),
            Err(ChangeRefusal::Silent { id: NodeId(4) })
        );
        assert_eq!(
            five.transfer_target(Some(5)),
            Err(ChangeRefusal::NotVoter { id: NodeId(5) })
        );
        assert!(matches!(
            five.transfer_target(Some(8)),
            Err(ChangeRefusal::NotMember { .. })
        ));
        let alone = member_list(&[1], &[], &[1]);
        assert_eq!(
            alone.transfer_target(None),
            Err(ChangeRefusal::NoTransferTarget { id: NodeId(1) })
        );
    }
}
