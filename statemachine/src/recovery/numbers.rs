//! Where the numbers that clients see continue after a recovery.
//!
//! Nothing records how far the former cluster got, or how often the same backup has been restored before. The wall clock
//! is all that those clusters share, so the numbers follow a clock that runs faster than any of them counts.

use crate::core::{Millis, Revision};
use crate::log::standby::FORK_GAP;

/// The skip for a clock that is behind the revisions.
const REVISION_MARGIN: u64 = 1 << 32;
/// How often a zone may have changed without any time passing.
const SERIAL_MARGIN: u64 = 1 << 28;
/// The serial clock ticks 100 times per second.
const TICK_MS: u64 = 10;
/// Serials are aligned with the serial clock modulo this, so that restores of different backups agree too.
const ALIGNMENT: u64 = 1 << 29;
/// A serial must not rise by 2^31 or more (RFC 1982). After 124 days, the age of a backup counts only in seconds.
const TICKS_MAX: u64 = 1 << 30;
const SECONDS_MAX: u64 = (1 << 28) - 1;

/// The last of the revisions to skip after `shared`: the time in microseconds. JSON can represent that until 2255.
pub fn skipped_revision(shared: Revision, now: Millis) -> Revision {
    let clock = now.0.saturating_mul(1000).max(FORK_GAP);
    Revision(if clock > shared.0 {
        clock
    } else {
        shared.0 + REVISION_MARGIN
    })
}

/// The serial with which a zone continues at `now`, if it had `serial` at the time `then`.
///
/// Only the first recovery in a cluster's history adds a margin. If each did, a backup from before two of them could not
/// catch up.
pub fn next_serial(serial: u32, then: Millis, now: Millis, is_first: bool) -> u32 {
    let least = u64::from(serial) + if is_first { SERIAL_MARGIN } else { 1 };
    let to_align = (then.0 / TICK_MS).wrapping_sub(least) % ALIGNMENT;
    ((least + to_align) as u32).wrapping_add(serial_rise(then, now))
}

/// The part of a serial's jump that grows with the age of the backup.
pub(super) fn serial_rise(then: Millis, now: Millis) -> u32 {
    let ticks = (now.0 / TICK_MS).saturating_sub(then.0 / TICK_MS);
    let seconds = ticks.saturating_sub(TICKS_MAX) * TICK_MS / 1000;
    (ticks.min(TICKS_MAX) + seconds.min(SECONDS_MAX)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::zones::is_newer;

    const NOW: u64 = 1_800_000_000_000;
    const DAY: u64 = 24 * 3_600_000;

    #[test]
    fn each_recovery_continues_above_the_revisions_of_the_previous_one() {
        let first = skipped_revision(Revision(50), Millis(NOW));
        assert!(first.0 > FORK_GAP && first.0 < 1 << 53);
        // The same backup, and a backup of the restored cluster.
        for shared in [Revision(50), Revision(first.0 + 100)] {
            let second = skipped_revision(shared, Millis(NOW + 1000));
            assert!(second.0 > first.0 + 100_000);
            assert!(skipped_revision(shared, Millis(NOW + 2000)).0 > second.0 + 100_000);
        }
        assert!(skipped_revision(first, Millis(0)).0 > first.0 + 1_000_000);
    }

    #[test]
    fn a_serial_rises_for_a_backup_of_any_age_and_with_each_restore() {
        for serial in [0, 1, 2_027_010_101, 1 << 31, u32::MAX] {
            for age in [0, 1000, DAY, 123 * DAY, 125 * DAY, 3000 * DAY] {
                let restored = |later| next_serial(serial, Millis(NOW - age), Millis(NOW + later), true);
                assert!(is_newer(restored(0), serial));
                assert!(is_newer(restored(0), serial.wrapping_add(100_000_000)));
                assert!(is_newer(restored(60_000), restored(0).wrapping_add(50)));
            }
            for then in [0, NOW + DAY] {
                assert!(is_newer(
                    next_serial(serial, Millis(then), Millis(NOW), true),
                    serial
                ));
            }
        }
    }

    #[test]
    fn a_serial_rises_if_a_newer_backup_is_restored_after_an_older_one() {
        let older = next_serial(5, Millis(NOW - DAY), Millis(NOW), true);
        let newer = next_serial(9, Millis(NOW - 1000), Millis(NOW + 60_000), true);
        assert_eq!(newer.wrapping_sub(older), 6000);
    }

    #[test]
    fn a_serial_rises_if_a_backup_from_before_several_recoveries_is_restored() {
        let minute = |count: u64| Millis(NOW + count * 60_000);
        let mut serial = 5;
        for count in 1..10 {
            let changed = serial + 30;
            serial = next_serial(changed, minute(count), minute(count), count == 1);
            assert!(is_newer(serial, changed));
        }
        assert!(is_newer(next_serial(5, minute(0), minute(10), true), serial + 30));
    }
}
