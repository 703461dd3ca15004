//! How much whoever reaches this node may have the log note.
//!
//! Anybody may ask for what machines boot with, for an address, for a file. That is noted, for those who run the site, and kept for
//! as long as the event log. So each sender may have some notes at once, and after that few; and since one can pretend to be many,
//! all of those share another allowance whom no address plan knows.

use onward_statemachine::Millis;
use onward_statemachine::machines::progress::Stage;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// The most that are kept: who comes beyond has no allowance.
const KEPT_MAX: usize = 1 << 17;

/// Whose allowance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Bucket {
    /// A machine at its own address, which reports.
    Reports(IpAddr),
    /// A machine at its own address, which boots.
    Machine(IpAddr),
    /// Somebody who names a machine, at another address.
    Other(Option<IpAddr>),
    /// Somebody who names no machine, about one step.
    Unknown(Option<IpAddr>, Stage),
    /// All of the last two.
    Strangers,
    /// Whoever takes an address out of a pool or gives it back.
    Lease(IpAddr),
}

impl Bucket {
    /// How many notes there are at once, and how soon another one may follow, in ms.
    const fn terms(self) -> (u64, u64) {
        match self {
            Bucket::Reports(_) | Bucket::Machine(_) => (30, 10_000),
            Bucket::Other(_) => (10, 60_000),
            Bucket::Unknown(..) => (1, 60_000),
            // A hall full of new machines that is switched on, each of which takes some steps.
            Bucket::Strangers => (10_000, 10_000),
            // Firmware, loader and system ask one after the other, and leases of a minute are renewed each half.
            Bucket::Lease(_) => (60, 15_000),
        }
    }
}

/// What is left of the allowances: when each is whole again, in ms.
#[derive(Debug, Default)]
pub struct Allowance(Mutex<Buckets>);

#[derive(Debug, Default)]
struct Buckets {
    whole_at: HashMap<Bucket, u64>,
    /// The minute in which those were last taken out that are whole.
    minute: u64,
}

impl Allowance {
    /// Takes a note, if one is left.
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

    /// The same for somebody whom no address plan knows.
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
