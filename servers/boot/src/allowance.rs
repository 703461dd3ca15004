//! Rate limits for the log entries that unauthenticated clients cause.
//!
//! Anybody may request a boot document, an address or a file. Each request is recorded for operators and kept as long
//! as the event log. So each sender gets a burst of entries and a low rate after that; and since a sender can pose as
//! many, all senders outside the address plan also share one allowance.

use onward_statemachine::Millis;
use onward_statemachine::machines::progress::Stage;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// The most buckets that are tracked; further senders get no allowance.
const KEPT_MAX: usize = 1 << 17;

/// The key of an allowance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Bucket {
    /// Reports of a machine from its own address.
    Reports(IpAddr),
    /// Boot requests of a machine from its own address.
    Machine(IpAddr),
    /// A client that names a machine from another address.
    Other(Option<IpAddr>),
    /// A client that names no machine, for one boot stage.
    Unknown(Option<IpAddr>, Stage),
    /// All `Other` and `Unknown` clients together.
    Strangers,
    /// Clients that lease or release this pool address.
    Lease(IpAddr),
}

impl Bucket {
    /// The burst size, and the refill interval in ms.
    const fn terms(self) -> (u64, u64) {
        match self {
            Bucket::Reports(_) | Bucket::Machine(_) => (30, 10_000),
            Bucket::Other(_) => (10, 60_000),
            Bucket::Unknown(..) => (1, 60_000),
            // Enough for a hall of new machines that are switched on together, each with several boot steps.
            Bucket::Strangers => (10_000, 10_000),
            // Firmware, loader and system ask in turn, and one-minute DHCP leases are renewed every half minute.
            Bucket::Lease(_) => (60, 15_000),
        }
    }
}

/// The remaining allowances, as the time in ms when each bucket is full again.
#[derive(Debug, Default)]
pub struct Allowance(Mutex<Buckets>);

#[derive(Debug, Default)]
struct Buckets {
    whole_at: HashMap<Bucket, u64>,
    /// The minute in which full buckets were last removed.
    minute: u64,
}

impl Allowance {
    /// Takes one log entry from a bucket; `false` if it is empty.
    pub fn take(&self, of: Bucket, now: Millis) -> bool {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let minute = now.0 / 60_000;
        if kept.minute != minute {
            kept.minute = minute;
            kept.whole_at.retain(|_, whole_at| *whole_at > now.0);
        }
        if kept.whole_at.len() >= KEPT_MAX && !kept.whole_at.contains_key(&of) {
            return false;
        }
        let (at_once, pause_ms) = of.terms();
        let whole_at = kept.whole_at.entry(of).or_default();
        let next = now.0.max(*whole_at) + pause_ms;
        let is_left = next <= now.0 + at_once * pause_ms;
        if is_left {
            *whole_at = next;
        }
        is_left
    }

    /// Like `take`, for a sender outside the address plan: also charges the shared bucket.
    pub fn take_as_stranger(&self, of: Bucket, now: Millis) -> bool {
        self.take(of, now) && self.take(Bucket::Strangers, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_800_000_000_000;

    fn at(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[test]
    fn there_are_some_notes_at_once_and_few_after_that() {
        let allowance = Allowance::default();
        let count = |of, after| {
            (0..100)
                .filter(|_| allowance.take(of, Millis(NOON + after)))
                .count()
        };
        let machine = |after| count(Bucket::Machine(at(1)), after);
        assert_eq!([0, 9_999, 10_000, 3_600_000].map(machine), [30, 0, 1, 30]);
        let unknown = |after| count(Bucket::Unknown(Some(at(1)), Stage::Script), after);
        assert_eq!([0, 59_999, 60_000].map(unknown), [1, 0, 1]);
        assert_eq!(count(Bucket::Unknown(Some(at(1)), Stage::Address), 0), 1);
        assert_eq!(count(Bucket::Unknown(Some(at(2)), Stage::Script), 0), 1);
    }

    #[test]
    fn many_strangers_share_what_they_have() {
        let allowance = Allowance::default();
        let count = |after| {
            let senders =
                (0..20_000_u32).map(|sender| Bucket::Other(Some(IpAddr::from(sender.to_be_bytes()))));
            senders
                .filter(|sender| allowance.take_as_stranger(*sender, Millis(NOON + after)))
                .count()
        };
        assert_eq!([0, 0, 60_000].map(count), [10_000, 0, 6]);
        for sender in 0..(3 * KEPT_MAX as u32) {
            allowance.take(Bucket::Lease(sender.to_be_bytes().into()), Millis(NOON));
        }
        assert!(allowance.0.lock().expect("sound").whole_at.len() <= KEPT_MAX);
    }
}
