//! The time that the members of a cluster agree on.
//!
//! The leader stamps proposals, and log time follows its stamps and never goes back: a leader whose clock jumps ahead
//! would take log time with it. So each node asks the other members for their clocks once a second and uses the
//! median. As long as most clocks are right, a wrong one does no harm. Between two rounds the monotonic clock counts,
//! which does not jump.
//!
//! If log time is ahead of the median, because most clocks were wrong before, it goes on at three quarters of its
//! speed until the clocks have caught up. If it stood still instead, so would every lease and TTL.
//!
//! Limits: a leader that has not heard a majority of the clocks three seconds after its start uses its own clock, and
//! so does a cluster of one.

use crate::platform::clock::Clock;
use onward_statemachine::{Millis, NodeId};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// After its start a leader proposes nothing for this long, unless the members have agreed on the time.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// A clock that is off by more than this is logged, and raises an alarm.
pub(super) const SKEW_MS_MAX: u64 = 2_000;

/// The median of the members' clocks.
pub(crate) struct ClusterClock {
    own: Arc<dyn Clock>,
    started: Instant,
    agreed: Mutex<Option<Agreement>>,
    skewed: Mutex<Vec<(NodeId, i64)>>,
}

/// The result of the last round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Agreement {
    /// The median.
    middle: Reading,
    /// Log time, which does not go back.
    floor: Reading,
}

impl Agreement {
    fn at(self, now: Instant) -> u64 {
        let slowed = now.saturating_duration_since(self.floor.at) * 3 / 4;
        let floor = self.floor.ms + slowed.as_millis() as u64;
        floor.max(self.middle.carried_to(now))
    }
}

/// A clock reading at an instant.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) at: Instant,
    pub(super) ms: u64,
}

impl Reading {
    /// The time that this clock shows at `at`, a later instant.
    fn carried_to(self, at: Instant) -> u64 {
        self.ms + at.saturating_duration_since(self.at).as_millis() as u64
    }
}

impl ClusterClock {
    pub(crate) fn new(own: Arc<dyn Clock>) -> Self {
        ClusterClock {
            own,
            started: Instant::now(),
            agreed: Mutex::default(),
            skewed: Mutex::default(),
        }
    }

    /// The time on this machine's own clock, right or wrong.
    pub(crate) fn own(&self) -> Millis {
        self.own.now()
    }

    /// Whether the members have agreed on the time, or this node has waited long enough for that.
    pub(crate) fn is_ready(&self) -> bool {
        self.agreed().is_some() || self.started.elapsed() > AGREEMENT_TIMEOUT
    }

    /// How far this machine's clock is ahead of the agreed time, in ms.
    pub(crate) fn offset_ms(&self) -> i64 {
        self.own().0.cast_signed() - self.now().0.cast_signed()
    }

    /// The median of the members' clocks, even if log time is ahead of it.
    pub(crate) fn median(&self) -> Millis {
        let agreed = *self.agreed();
        agreed.map_or_else(
            || self.own(),
            |agreed| Millis(agreed.middle.carried_to(Instant::now())),
        )
    }

    /// How far log time is ahead of the median, in ms.
    pub(crate) fn lead_ms(&self) -> u64 {
        let now = Instant::now();
        let agreed = *self.agreed();
        agreed.map_or(0, |agreed| agreed.at(now) - agreed.middle.carried_to(now))
    }

    /// The members whose clocks were wrong in the last round, with how far each was ahead of the median, in ms.
    pub(crate) fn skewed(&self) -> Vec<(NodeId, i64)> {
        self.skewed.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Notes which of these clocks differ from the median.
    pub(super) fn compare(&self, now: Instant, readings: &[(NodeId, Reading)]) {
        let Some(agreed) = *self.agreed() else {
            return;
        };
        let median = agreed.middle.carried_to(now).cast_signed();
        let offsets = readings
            .iter()
            .map(|(id, reading)| (*id, reading.carried_to(now).cast_signed() - median));
        let skewed = offsets
            .filter(|(_, ms)| ms.unsigned_abs() > SKEW_MS_MAX)
            .collect();
        *self.skewed.lock().unwrap_or_else(PoisonError::into_inner) = skewed;
    }

    pub(super) fn agreed(&self) -> MutexGuard<'_, Option<Agreement>> {
        self.agreed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn at(&self, now: Instant) -> Millis {
        let agreed = *self.agreed();
        agreed.map_or_else(|| self.own.now(), |agreed| Millis(agreed.at(now)))
    }

    /// Takes the median of these clocks, or log time where that is ahead. Of an even number it takes the middle one
    /// that is nearer to the time agreed on before, or at first the earlier one: log time can catch up, but cannot go
    /// back.
    pub(super) fn agree(&self, now: Instant, readings: &[Reading], log_time: Millis) {
        let mut shown: Vec<u64> = readings.iter().map(|reading| reading.carried_to(now)).collect();
        shown.sort_unstable();
        let Some(last) = shown.len().checked_sub(1) else {
            return;
        };
        let (low, high) = (shown[last / 2], shown[last.div_ceil(2)]);
        let mut agreed = self.agreed();
        let expected = agreed.map_or(low, |agreed| agreed.middle.carried_to(now));
        let ms = if high.abs_diff(expected) < low.abs_diff(expected) {
            high
        } else {
            low
        };
        let floor = Reading {
            at: now,
            ms: log_time.0,
        };
        *agreed = Some(Agreement {
            middle: Reading { at: now, ms },
            floor,
        });
    }
}

impl Clock for ClusterClock {
    fn now(&self) -> Millis {
        self.at(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed(u64);

    impl Clock for Fixed {
        fn now(&self) -> Millis {
            Millis(self.0)
        }
    }

    const SECOND: Duration = Duration::from_secs(1);

    fn agreed_on(clock: &ClusterClock, at: Instant, shown: &[u64]) -> u64 {
        let readings: Vec<_> = shown.iter().map(|ms| Reading { at, ms: *ms }).collect();
        clock.agree(at, &readings, Millis(0));
        clock.at(at).0
    }

    #[test]
    fn the_clock_in_the_middle_counts() {
        let clock = ClusterClock::new(Arc::new(Fixed(9_000_000)));
        assert_eq!(
            clock.now(),
            Millis(9_000_000),
            "its own until others are heard of"
        );
        assert!(!clock.is_ready());
        let at = Instant::now();
        assert_eq!(agreed_on(&clock, at, &[9_000_000, 1_000, 1_020]), 1_020);
        assert!(clock.is_ready());
        assert_eq!(agreed_on(&clock, at, &[1_010, 0, 1_030, 2_000, 8_000_000]), 1_030);
    }

    #[test]
    fn wrong_clocks_are_named_until_they_are_corrected() {
        let clock = ClusterClock::new(Arc::new(Fixed(0)));
        let at = Instant::now();
        let skewed = |shown: [u64; 3]| {
            agreed_on(&clock, at, &shown);
            let readings = (1..).map(NodeId).zip(shown.map(|ms| Reading { at, ms }));
            clock.compare(at, &Vec::from_iter(readings));
            clock.skewed()
        };
        assert_eq!(skewed([50_000, 10_000, 51_000]), [(NodeId(2), -40_000)]);
        assert_eq!(skewed([50_000, 49_000, 51_000]), []);
    }

    #[test]
    fn of_two_clocks_the_one_that_goes_on_counts() {
        let clock = ClusterClock::new(Arc::new(Fixed(0)));
        let at = Instant::now();
        assert_eq!(
            agreed_on(&clock, at, &[5_000, 900_000]),
            5_000,
            "the one behind, at first"
        );
        assert_eq!(
            agreed_on(&clock, at + SECOND, &[6_010, 900_000]),
            6_010,
            "one leapt ahead"
        );
        assert_eq!(
            agreed_on(&clock, at + 2 * SECOND, &[7_000, 10]),
            7_000,
            "one fell behind"
        );
    }

    #[test]
    fn time_goes_on_between_rounds_whatever_the_machine_says() {
        let clock = ClusterClock::new(Arc::new(Fixed(50)));
        let at = Instant::now();
        agreed_on(&clock, at, &[1_000, 1_000, 1_000]);
        assert_eq!(clock.at(at + SECOND), Millis(2_000));
        clock.agree(at + SECOND, &[], Millis(0));
        assert_eq!(
            clock.at(at + SECOND),
            Millis(2_000),
            "a round that heard nobody changes nothing"
        );
    }

    #[test]
    fn log_time_that_is_ahead_goes_on_until_it_is_caught_up_with() {
        let clock = ClusterClock::new(Arc::new(Fixed(0)));
        let at = Instant::now();
        let shown = [Reading { at, ms: 1_000 }; 3];
        clock.agree(at, &shown, Millis(5_000));
        assert_eq!(clock.at(at), Millis(5_000));
        assert_eq!(clock.at(at + SECOND), Millis(5_750));
        assert_eq!(clock.at(at + 16 * SECOND), Millis(17_000));
        assert_eq!(clock.at(at + 17 * SECOND), Millis(18_000), "at full speed again");
    }
}
