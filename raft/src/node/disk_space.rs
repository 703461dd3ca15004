//! Disk space. A node whose disk is full cannot write its log. Before that happens, the cluster refuses
//! writes that add data and still takes those that delete.
//!
//! Each node measures its own disk and reports it ([`crate::node::reports`]). The leader refuses writes when its own
//! disk is short, or when the voters with enough space are not a majority. An unreachable member counts as full,
//! because a full disk may be the reason: otherwise the disks of a cluster would fill up one after the other. While
//! no known disk is short, nothing is refused, whoever is unreachable.
//!
//! A disk is short when less than the reserve is free, and until a quarter more than the reserve is free again. Below
//! a quarter of the reserve, commands that only overwrite are refused as well.
//!
//! A node that is short deletes what it can spare: older snapshots and copies of earlier states at once, and by new
//! snapshots the log and the files that only older ones need. It makes no copies, and compacts the journal only while
//! half of the reserve is free.

use crate::platform::files::Space;
use onward_statemachine::{Command, DiskEffect};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A leader has heard from every member that can report once it has led for this long.
const ALL_REPORTED_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// There is enough space.
    #[default]
    Enough,
    /// Writes that add data are refused.
    Short,
    /// All writes except deletes are refused.
    Critical,
}

impl Stage {
    fn of(number: u8) -> Stage {
        match number {
            0 => Stage::Enough,
            1 => Stage::Short,
            _ => Stage::Critical,
        }
    }

    /// The stage of a disk with this much free space, which was at this stage before.
    fn next(self, free: u64, reserve: u64) -> Stage {
        // To leave a stage takes a quarter more free space than to enter it.
        let below = |bound: u64, inside: bool| free < if inside { bound + bound / 4 } else { bound };
        if below(reserve / 4, self == Stage::Critical) {
            Stage::Critical
        } else if below(reserve, self >= Stage::Short) {
            Stage::Short
        } else {
            Stage::Enough
        }
    }

    /// Whether commands with this effect on the disk are taken.
    fn takes(self, effect: DiskEffect) -> bool {
        match self {
            Stage::Enough => true,
            Stage::Short => effect < DiskEffect::Grows,
            Stage::Critical => effect == DiskEffect::Frees,
        }
    }
}

/// A member's measurement of its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Measured {
    pub(crate) free_bytes: u64,
    pub(crate) total_bytes: u64,
    pub(crate) reserve_bytes: u64,
    pub(crate) stage: Stage,
}

impl Measured {
    pub(super) fn new(space: Space, reserve: Option<u64>, before: Stage) -> Self {
        let Space {
            free_bytes,
            total_bytes,
        } = space;
        let reserve_bytes = reserve.unwrap_or(onward_node::default_disk_reserve(total_bytes));
        Measured {
            free_bytes,
            total_bytes,
            reserve_bytes,
            stage: before.next(free_bytes, reserve_bytes),
        }
    }

    /// Whether half of the reserve is still free after this many more bytes.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.free_bytes >= bytes.saturating_add(self.reserve_bytes / 2)
    }
}

/// The member whose disk keeps the cluster from taking writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub(crate) node: u64,
    pub(crate) measured: Measured,
}

/// The disk space of this node and, on the leader, of the other members.
#[derive(Default)]
pub(crate) struct DiskSpace {
    pub(super) own: Mutex<Option<Measured>>,
    /// On the leader: the stage by which writes are judged.
    limit: AtomicU8,
    shortage: Mutex<Option<Shortage>>,
    /// On the leader: its term, and since when it leads.
    leads_since: Mutex<Option<(u64, Instant)>>,
    /// The log up to this index is purged as soon as every member has it.
    pub(crate) log_unwanted_to: AtomicU64,
    /// Snapshots up to this index hold many files that the database has deleted.
    pub(crate) snapshots_stale_to: AtomicU64,
    /// Notified when this node's disk enters another stage.
    pub(crate) moved: Notify,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DiskSpace {
    /// This node's own disk; `None` where it cannot be measured.
    pub(crate) fn own(&self) -> Option<Measured> {
        *lock(&self.own)
    }

    /// This node's own disk, if it is short.
    pub(crate) fn own_shortage(&self) -> Option<Measured> {
        self.own().filter(|own| own.stage > Stage::Enough)
    }

    /// Whether the journal may be compacted on disk. Each step writes before it deletes, and where snapshots hold the
    /// deleted files, the space is free only after the next snapshot.
    pub(crate) fn lets_base_move(&self) -> bool {
        let short = self.own_shortage();
        short.is_none_or(|own| own.free_bytes >= own.reserve_bytes / 2)
    }

    /// Whether the leader of `term` has led long enough to have heard from every reachable member.
    pub(super) fn has_heard_all(&self, term: u64, now: Instant) -> bool {
        let mut leads = lock(&self.leads_since);
        let (_, since) = match *leads {
            Some(known) if known.0 == term => known,
            _ => *leads.insert((term, now)),
        };
        now.duration_since(since) > ALL_REPORTED_AFTER
    }

    /// Why a command is refused now. Every write passes here: one atomic load while there is enough space.
    pub(crate) fn refuses(&self, command: &Command) -> Option<Shortage> {
        let limit = Stage::of(self.limit.load(Relaxed));
        if limit.takes(DiskEffect::Grows) || limit.takes(command.disk_effect()) {
            return None;
        }
        *lock(&self.shortage)
    }

    /// On the leader: the disk that keeps it from taking writes.
    pub(crate) fn shortage(&self) -> Option<Shortage> {
        *lock(&self.shortage)
    }

    /// Sets the limit; returns whether it changed.
    pub(super) fn limit(&self, shortage: Option<Shortage>) -> bool {
        let stage = shortage.map_or(Stage::Enough, |shortage| shortage.measured.stage);
        *lock(&self.shortage) = shortage;
        self.limit.swap(stage as u8, Relaxed) != stage as u8
    }
}

/// The disk that keeps the cluster from taking writes, if one does: the leader's own, or that of the voter with which
/// the majority with enough space is lost. Once `all_heard`, a voter without a report counts as full.
pub(super) fn judge(
    leader: u64,
    voters: &BTreeSet<u64>,
    reports: &BTreeMap<u64, Option<Measured>>,
    all_heard: bool,
) -> Option<Shortage> {
    let of = |node: &u64| {
        let measured = (*reports.get(node)?)?;
        Some(Shortage {
            node: *node,
            measured,
        })
    };
    let mut short: Vec<Shortage> = voters.iter().filter_map(of).collect();
    short.sort_by_key(|one| (std::cmp::Reverse(one.measured.stage), one.measured.free_bytes));
    let silent = voters.iter().filter(|node| !reports.contains_key(node)).count();
    // This many voters may be lost while a majority is left.
    let spare = voters.len().saturating_sub(1) / 2;
    let spare = spare.saturating_sub(if all_heard { silent } else { 0 });
    let decisive = short.get(spare).copied();
    [of(&leader), decisive]
        .into_iter()
        .flatten()
        .max_by_key(|one| one.measured.stage)
        .filter(|one| one.measured.stage > Stage::Enough)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESERVE: u64 = 1000;

    #[test]
    fn a_disk_is_short_until_a_quarter_more_is_free() {
        let next = |stage: Stage, free| stage.next(free, RESERVE);
        assert_eq!(next(Stage::Enough, 1000), Stage::Enough);
        assert_eq!(next(Stage::Enough, 999), Stage::Short);
        assert_eq!(next(Stage::Short, 1249), Stage::Short);
        assert_eq!(next(Stage::Short, 1250), Stage::Enough);
        assert_eq!(next(Stage::Short, 249), Stage::Critical);
        assert_eq!(next(Stage::Critical, 311), Stage::Critical);
        assert_eq!(next(Stage::Critical, 312), Stage::Short);
        assert_eq!(next(Stage::Critical, 2000), Stage::Enough);
        assert_eq!(Stage::Enough.next(0, 0), Stage::Enough, "no reserve, no refusal");
    }

    #[test]
    fn the_reserve_fits_the_disk() {
        let reserve = |total_bytes| {
            let free_bytes = total_bytes;
            let space = Space {
                free_bytes,
                total_bytes,
            };
            Measured::new(space, None, Stage::Enough).reserve_bytes
        };
        assert_eq!(reserve(1 << 40), 2 << 30);
        assert_eq!(reserve(30 << 30), (30 << 30) / 20);
        assert_eq!(reserve(8 << 30), 1280 << 20);
        assert_eq!(reserve(1 << 30), 256 << 20);
    }

    fn reports(stages: &[(u64, Stage)]) -> BTreeMap<u64, Option<Measured>> {
        let report = |(node, stage): &(u64, Stage)| {
            let measured = Measured {
                free_bytes: 100 - *node,
                total_bytes: 1000,
                reserve_bytes: 100,
                stage: *stage,
            };
            (*node, Some(measured))
        };
        stages.iter().map(report).collect()
    }

    /// The deciding disk in a cluster of nodes 1 to `voters`, led by node 1.
    fn judged(voters: u64, stages: &[(u64, Stage)], all_heard: bool) -> Option<(u64, Stage)> {
        let voters = (1..=voters).collect();
        let judged = judge(1, &voters, &reports(stages), all_heard);
        judged.map(|shortage| (shortage.node, shortage.measured.stage))
    }

    #[test]
    fn the_leader_or_what_is_left_of_a_majority_decides() {
        use Stage::{Critical, Enough, Short};
        let judged = |stages: &[(u64, Stage)]| judged(3, stages, true);
        assert_eq!(judged(&[(1, Enough), (2, Enough), (3, Enough)]), None);
        assert_eq!(judged(&[(1, Short), (2, Enough), (3, Enough)]), Some((1, Short)));
        assert_eq!(
            judged(&[(1, Enough), (2, Short), (3, Enough)]),
            None,
            "one of three"
        );
        assert_eq!(
            judged(&[(1, Enough), (2, Short), (3, Critical)]),
            Some((2, Short))
        );
        assert_eq!(
            judged(&[(1, Short), (2, Critical), (3, Critical)]),
            Some((2, Critical))
        );
    }

    #[test]
    fn writes_are_refused_as_soon_as_those_with_room_are_no_majority() {
        for (voters, bearable) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
            for short in 0..voters {
                // The last nodes are short, the leader is not.
                let stage = |node| {
                    if node + short > voters {
                        Stage::Short
                    } else {
                        Stage::Enough
                    }
                };
                let stages: Vec<_> = (1..=voters).map(|node| (node, stage(node))).collect();
                let refused = judged(voters, &stages, true).is_some();
                assert_eq!(refused, short > bearable, "{short} of {voters}");
            }
        }
    }

    #[test]
    fn who_is_silent_has_no_room_once_a_disk_is_short() {
        use Stage::{Critical, Enough, Short};
        // One node is down, and the next disk fills up.
        assert_eq!(judged(3, &[(1, Enough), (2, Short)], true), Some((2, Short)));
        assert_eq!(
            judged(3, &[(1, Enough), (2, Critical)], true),
            Some((2, Critical))
        );
        assert_eq!(
            judged(4, &[(1, Enough), (2, Enough), (3, Short)], true),
            Some((3, Short))
        );
        let four_of_five = [(1, Enough), (2, Enough), (3, Enough), (4, Short)];
        assert_eq!(judged(5, &four_of_five, true), None, "three are left");
        let three_of_five = [(1, Enough), (2, Enough), (4, Short)];
        assert_eq!(judged(5, &three_of_five, true), Some((4, Short)));
        // While no known disk is short, nothing is refused.
        assert_eq!(judged(3, &[(1, Enough), (2, Enough)], true), None);
        assert_eq!(judged(2, &[(1, Enough)], true), None);
        assert_eq!(judged(5, &[(1, Enough), (2, Enough)], true), None);
        // A member that cannot measure its disk counts as having enough space.
        let mut reports = reports(&[(1, Enough), (2, Short), (3, Enough)]);
        if let Some(report) = reports.get_mut(&3) {
            *report = None;
        }
        assert_eq!(judge(1, &BTreeSet::from([1, 2, 3]), &reports, true), None);
        // A new leader has not heard of everyone yet.
        assert_eq!(judged(3, &[(1, Enough), (2, Short)], false), None);
    }

    #[test]
    fn a_leader_hears_of_everyone_in_each_term_anew() {
        let disk_space = DiskSpace::default();
        let began = Instant::now();
        let heard = |term, after| disk_space.has_heard_all(term, began + after);
        assert!(!heard(4, Duration::ZERO));
        assert!(!heard(4, ALL_REPORTED_AFTER));
        assert!(heard(4, ALL_REPORTED_AFTER + Duration::from_millis(1)));
        assert!(!heard(6, ALL_REPORTED_AFTER * 2));
        assert!(!heard(6, ALL_REPORTED_AFTER * 3));
        assert!(heard(6, ALL_REPORTED_AFTER * 4));
    }

    #[test]
    fn the_base_moves_while_half_of_the_reserve_is_free() {
        let disk_space = DiskSpace::default();
        assert!(disk_space.lets_base_move(), "a disk that nobody can measure");
        for (free_bytes, moves) in [(5000, true), (1000, true), (500, true), (499, false), (0, false)] {
            let space = Space {
                free_bytes,
                total_bytes: 10_000,
            };
            *lock(&disk_space.own) = Some(Measured::new(space, Some(RESERVE), Stage::Enough));
            assert_eq!(disk_space.lets_base_move(), moves, "{free_bytes}");
        }
    }
}
