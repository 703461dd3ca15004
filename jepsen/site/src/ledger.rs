//! Which records of one store must exist, and which must not.

use std::collections::BTreeSet;
use std::time::Instant;

pub type Records = BTreeSet<u64>;

/// What is known about the contents of a backup.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// They were acknowledged before the backup began.
    pub contains: Records,
    /// This record and all later ones were first sent after the backup ended.
    pub lacks_from: u64,
}

/// A write that has been sent.
pub struct Write {
    pub number: u64,
    epoch: u64,
    sent_at: Instant,
}

#[derive(Debug, Default)]
pub struct Ledger {
    next: u64,
    required: Records,
    forbidden: Records,
    /// Rises when other data replaces the store's. A write from an earlier epoch may have reached either.
    epoch: u64,
    /// Other data may still replace the store's, until the next check.
    is_uncertain: bool,
    pub acknowledged: usize,
    /// When the last acknowledged write was sent.
    pub worked_at: Option<Instant>,
}

impl Ledger {
    pub fn begin(&mut self) -> Write {
        self.next += 1;
        Write {
            number: self.next - 1,
            epoch: self.epoch,
            sent_at: Instant::now(),
        }
    }

    pub fn acknowledge(&mut self, write: &Write) {
        self.acknowledged += 1;
        self.worked_at = Some(write.sent_at);
        if write.epoch == self.epoch && !self.is_uncertain {
            self.required.insert(write.number);
        }
    }

    pub fn required(&self) -> Records {
        self.required.clone()
    }

    /// Describes a backup that has just ended, and that began when `contains` was required.
    pub fn snapshot(&self, contains: Records) -> Snapshot {
        Snapshot {
            contains,
            lacks_from: self.next,
        }
    }

    /// A command has reported that it restored a backup. `replaced` was required when the command began.
    pub fn return_to(&mut self, backup: &Snapshot, replaced: &Records) {
        self.forbidden = replaced.range(backup.lacks_from..).copied().collect();
        self.required = backup.contains.clone();
        self.epoch += 1;
    }

    /// The operator has accepted, or an alarm has stated, that only these records are sure to remain.
    pub fn may_lose_all_but(&mut self, kept: &Records) {
        self.required.retain(|number| kept.contains(number));
        self.forbidden.clear();
        self.is_uncertain = true;
    }

    /// Compares what a read has returned with `required`, as it was before that read. Whatever it returned must stay.
    pub fn check(&mut self, required: &Records, present: &Records) -> Result<(), String> {
        let lost = Vec::from_iter(required.difference(present).copied());
        if !lost.is_empty() {
            return Err(format!(
                "has lost {} acknowledged records: {}",
                lost.len(),
                ranges(&lost)
            ));
        }
        let remaining = Vec::from_iter(self.forbidden.intersection(present).copied());
        if !remaining.is_empty() {
            return Err(format!(
                "still has records from after the restored backup: {}",
                ranges(&remaining)
            ));
        }
        self.required.extend(present);
        self.forbidden.clear();
        self.is_uncertain = false;
        Ok(())
    }
}

fn ranges(numbers: &[u64]) -> String {
    let runs = numbers.chunk_by(|a, b| a + 1 == *b).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    Vec::from_iter(runs).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(ledger: &mut Ledger, count: usize) {
        for _ in 0..count {
            let write = ledger.begin();
            ledger.acknowledge(&write);
        }
    }

    fn check(ledger: &mut Ledger, present: &[u64]) -> Result<(), String> {
        ledger.check(&ledger.required(), &present.iter().copied().collect())
    }

    #[test]
    fn only_acknowledged_and_observed_records_are_required() {
        let mut ledger = Ledger::default();
        write(&mut ledger, 4);
        ledger.begin();
        assert_eq!(
            check(&mut ledger, &[2]),
            Err("has lost 3 acknowledged records: 0-1, 3".into())
        );
        assert_eq!(check(&mut ledger, &[0, 1, 2, 3]), Ok(()));
        assert_eq!(check(&mut ledger, &[0, 1, 2, 3, 4]), Ok(()));
        assert!(check(&mut ledger, &[0, 1, 2, 3]).is_err());
    }

    #[test]
    fn a_restore_must_bring_back_its_backup_and_nothing_later() {
        let mut ledger = Ledger::default();
        write(&mut ledger, 1);
        let backup = ledger.snapshot(ledger.required());
        write(&mut ledger, 1);
        let (replaced, in_flight) = (ledger.required(), ledger.begin());
        ledger.return_to(&backup, &replaced);
        ledger.acknowledge(&in_flight);
        write(&mut ledger, 1);
        for wrong in [&[0, 1, 3][..], &[3], &[0]] {
            assert!(check(&mut ledger, wrong).is_err(), "{wrong:?}");
        }
        assert_eq!(check(&mut ledger, &[0, 3]), Ok(()));
    }

    #[test]
    fn an_accepted_loss_ends_with_the_next_check() {
        let mut ledger = Ledger::default();
        write(&mut ledger, 2);
        ledger.may_lose_all_but(&Records::from([0]));
        write(&mut ledger, 1);
        assert!(check(&mut ledger, &[1, 2]).is_err());
        assert_eq!(check(&mut ledger, &[0]), Ok(()));
        write(&mut ledger, 1);
        assert!(check(&mut ledger, &[0]).is_err());
    }
}
