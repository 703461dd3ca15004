//! A node's state of scheduled backups, and when the next one is due.
//!
//! The times in the names of backups come from clocks that may have been wrong. A node times its own backups by its monotonic
//! clock, and the next one is due only if both say so. So no name at the destination, whatever its time, makes a leader take
//! one backup after the other, or keeps it from taking the next.

use crate::PIECE_TIMEOUT;
use crate::destination::Name;
use onward_statemachine::Millis;
use std::time::Duration;
use tokio::time::Instant;

pub struct ScheduleState {
    /// The newest backup of this cluster at the destination.
    newest: Option<ListedBackup>,
    /// The revision of the newest backup of either kind.
    pub revision: u64,
    /// When this node began its last backup.
    own: Option<Instant>,
    /// When this node began to run the schedule.
    since: Instant,
    /// The number of backups at the destination.
    pub kept: usize,
    /// Whether this node is taking a backup.
    pub running: bool,
    pub taken: u64,
    /// The number of failures while this node led.
    pub failures: u64,
    /// Since when this node waits for the destination.
    pub asked: Option<Instant>,
    /// The error of the last listing of the destination.
    pub unseen: Option<String>,
    /// The error of the last attempt at a backup.
    pub untaken: Option<String>,
    /// Whether the destination is on this host.
    pub is_local: bool,
}

/// A backup, and since when this node knows of it.
struct ListedBackup {
    name: Name,
    at: Instant,
}

impl ScheduleState {
    /// The state of a node that starts at `since`.
    pub fn new(since: Instant) -> ScheduleState {
        ScheduleState {
            newest: None,
            revision: 0,
            own: None,
            since,
            kept: 0,
            running: false,
            taken: 0,
            failures: 0,
            asked: None,
            unseen: None,
            untaken: None,
            is_local: false,
        }
    }

    /// Records the backups at the destination, the newest last.
    pub fn see(&mut self, names: &[Name], at: Instant) {
        self.revision = names.last().map_or(0, |it| it.revision);
        let names = Vec::from_iter(names.iter().filter(|it| !it.is_interim).cloned());
        self.kept = names.len();
        self.unseen = None;
        let known = self.newest.take();
        self.newest = names.last().map(|name| {
            let known = known.filter(|known| known.name == *name);
            known.unwrap_or_else(|| ListedBackup {
                name: name.clone(),
                at,
            })
        });
    }

    /// Notes a backup that this node began at `begun` and that is whole.
    pub fn took(&mut self, name: Name, begun: Instant) {
        self.taken += 1;
        self.own = Some(begun);
        self.newest = Some(ListedBackup { name, at: begun });
    }

    /// The newest backup.
    pub fn newest(&self) -> Option<&Name> {
        self.newest.as_ref().map(|newest| &newest.name)
    }

    /// The age of the newest backup: by its name and the clock that shows `now`, or for how long this node has known of it,
    /// whichever is longer, so that a name with a time in the future grows old as well. Where there is no backup, how long
    /// this node has kept to the schedule, so that an alert on the age also fires if no backup ever succeeds.
    pub fn age(&self, now: Millis, at: Instant) -> Duration {
        match &self.newest {
            None => at.saturating_duration_since(self.since),
            Some(newest) => {
                let told = Duration::from_millis(now.0.saturating_sub(newest.name.taken_at_ms));
                told.max(at.saturating_duration_since(newest.at))
            }
        }
    }

    /// Whether the newest backup is as old as `interval`, or dated in the future by a wrong clock, and this node's own
    /// last backup is as old, too.
    pub fn due(&self, interval: Duration, now: Millis, at: Instant) -> bool {
        let since = |own| at.saturating_duration_since(own) >= interval;
        let horizon_ms = horizon_ms(now, interval);
        self.own.is_none_or(since)
            && self
                .newest
                .as_ref()
                .is_none_or(|newest| self.age(now, at) >= interval || newest.name.taken_at_ms > horizon_ms)
    }

    pub fn error(&self, at: Instant) -> Option<String> {
        let waited = self.asked.map(|asked| at.saturating_duration_since(asked));
        match waited {
            Some(waited) if waited > PIECE_TIMEOUT => Some(format!(
                "the backup destination has not responded for {} s; still waiting",
                waited.as_secs()
            )),
            _ => self.untaken.as_ref().or(self.unseen.as_ref()).cloned(),
        }
    }
}

/// The latest plausible time: a later one was written by a wrong clock.
pub fn horizon_ms(now: Millis, interval: Duration) -> u64 {
    now.0.saturating_add(interval.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    const HOUR: Duration = Duration::from_secs(3600);
    const NOW: Millis = Millis(1_700_000_000_000);

    fn name(revision: u64, taken_at_ms: u64) -> Name {
        Name {
            revision,
            taken_at_ms,
            cluster: Uuid::from_u128(7),
            is_interim: false,
        }
    }

    fn hours(count: u64) -> u64 {
        count * 3_600_000
    }

    #[test]
    fn the_next_leader_goes_on_where_the_last_one_left_off() {
        let at = Instant::now();
        let mut state = ScheduleState::new(at);
        assert!(state.due(HOUR, NOW, at), "there is none");
        state.see(&[name(5, NOW.0 - hours(1) + 1)], at);
        assert!(!state.due(HOUR, NOW, at));
        assert!(state.due(HOUR, Millis(NOW.0 + 1), at));
    }

    #[test]
    fn a_name_from_the_future_or_the_past_makes_no_leader_take_one_after_the_other() {
        for planted in [NOW.0 + hours(1000), 0] {
            let begun = Instant::now();
            let mut state = ScheduleState::new(begun);
            state.see(&[name(5, planted)], begun);
            assert!(
                state.due(HOUR, NOW, begun),
                "{planted}: what is there tells nothing"
            );
            state.took(name(5, NOW.0), begun);
            // As on a cluster in which nothing is written: the planted one may still count as the newest.
            state.see(&[name(5, NOW.0), name(5, planted)], begun);
            for minutes in 0..60 {
                let later = Duration::from_secs(60 * minutes);
                let now = Millis(NOW.0 + later.as_millis() as u64);
                assert!(!state.due(HOUR, now, begun + later), "{planted}, {minutes} min");
            }
            assert!(
                state.due(HOUR, Millis(NOW.0 + hours(1)), begun + HOUR),
                "{planted}"
            );
        }
    }

    #[test]
    fn a_backup_that_vanishes_is_not_taken_again_at_once() {
        let begun = Instant::now();
        let mut state = ScheduleState::new(begun);
        state.took(name(5, NOW.0), begun);
        state.see(&[], begun);
        assert!(!state.due(HOUR, NOW, begun + HOUR / 2));
        assert!(state.due(HOUR, NOW, begun + HOUR), "whatever the clock shows");
    }

    #[test]
    fn the_age_counts_from_the_start_until_there_is_one() {
        let start = Instant::now();
        let mut state = ScheduleState::new(start);
        assert_eq!(state.age(NOW, start + HOUR), HOUR);
        state.see(&[name(5, NOW.0 - hours(3))], start + HOUR);
        assert_eq!(state.age(NOW, start + HOUR), 3 * HOUR);
        // A backup dated in the future ages from when it was first seen, not from each listing.
        let future = [name(6, NOW.0 + hours(1000))];
        state.see(&future, start + HOUR);
        state.see(&future, start + 2 * HOUR);
        assert_eq!(state.age(NOW, start + 3 * HOUR), 2 * HOUR);
    }

    #[test]
    fn what_is_wrong_is_said_until_it_went_well() {
        let at = Instant::now();
        let mut state = ScheduleState::new(at);
        state.unseen = Some("away".to_owned());
        assert_eq!(state.error(at).as_deref(), Some("away"));
        state.untaken = Some("full".to_owned());
        state.see(&[], at);
        assert_eq!(state.error(at).as_deref(), Some("full"));
        state.asked = Some(at);
        assert_eq!(state.error(at).as_deref(), Some("full"));
        let later = state.error(at + PIECE_TIMEOUT + HOUR).expect("it waits");
        assert!(later.contains("has not responded for 3900 s"), "{later}");
    }
}
