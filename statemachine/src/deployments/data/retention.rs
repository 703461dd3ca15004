//! Which backups stay when a new one is stored.

use super::{Backups, Directories};
use crate::core::Millis;
use crate::deployments::apps;
use std::collections::BTreeSet;

const DAY_MS: u64 = 24 * 3_600_000;

/// The backups that are retained beside one that is stored at `now`.
pub fn retained(backups: &Backups, row: &Directories, policy: &apps::Backup, now: Millis) -> BTreeSet<u64> {
    let mut kept = row.final_backups.clone();
    kept.extend(row.last_verified().map(|(number, _)| number));
    kept.extend(row.verifying.map(|it| it.backup));
    kept.extend(row.chains.iter().flat_map(super::Chain::daily_bases));
    let others = backups
        .kept
        .iter()
        .rev()
        .filter(|it| !row.final_backups.contains(&it.number));
    kept.extend(
        others
            .clone()
            .take(policy.keep.saturating_sub(1) as usize)
            .map(|it| it.number),
    );
    let usable = others.filter(|it| !row.rejected_backups.contains(&it.number) && !row.has_failed(it.number));
    for (days, count) in [(1, policy.keep_daily), (7, policy.keep_weekly)] {
        // Weeks begin on Monday, and the epoch was a Thursday.
        let period = |at: Millis| (at.0 / DAY_MS + 3) / days;
        let mut covered = BTreeSet::from([period(now)]);
        let last_of_each = usable.clone().filter(|it| covered.insert(period(it.at)));
        kept.extend(
            last_of_each
                .take(count.saturating_sub(1) as usize)
                .map(|it| it.number),
        );
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::NodeId;
    use crate::deployments::data::{Backup, Verification, VerifyOutcome};
    use crate::files::Digest;

    /// Takes a backup on each of 60 days, the first of which is a Monday, and returns those that remain.
    fn after_60_days(row: &Directories) -> Vec<u64> {
        let policy = apps::Backup {
            keep: 1,
            keep_daily: 3,
            keep_weekly: 3,
            ..apps::Backup::default()
        };
        let mut backups = Backups::default();
        for number in 1..=60 {
            let at = Millis((number + 3) * DAY_MS);
            let kept = retained(&backups, row, &policy, at);
            backups.kept.retain(|it| kept.contains(&it.number));
            backups.kept.push(Backup {
                number,
                digest: Digest([0; 32]),
                size: 1,
                is_dump: true,
                node: NodeId(1),
                at,
            });
        }
        backups.kept.iter().map(|it| it.number).collect()
    }

    #[test]
    fn days_weeks_and_the_last_verified_backup_are_kept() {
        let mut row = Directories::default();
        assert_eq!(after_60_days(&row), [49, 56, 58, 59, 60]);
        for (number, outcome) in [(2, VerifyOutcome::Verified), (56, VerifyOutcome::Failed)] {
            row.verifications.insert(
                number,
                Verification {
                    outcome,
                    details: String::new(),
                    at: Millis(0),
                },
            );
        }
        assert_eq!(after_60_days(&row), [2, 49, 55, 58, 59, 60]);
    }
}
