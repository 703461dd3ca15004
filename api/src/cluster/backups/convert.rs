//! Conversions to and from [`wire::backup`](crate::wire::backup).

use crate::convert::{ConvertFrom, time};
use crate::wire::backup::{Schedule, Stored};
use onward_node::{ScheduleStatus, ScheduledBackup};

impl ConvertFrom<ScheduledBackup> for Stored {
    fn convert_from(backup: ScheduledBackup) -> Self {
        Stored {
            name: backup.name,
            revision: backup.revision.0,
            taken_at: time(backup.taken_at),
            age_ms: backup.age_ms,
        }
    }
}

impl ConvertFrom<ScheduleStatus> for Schedule {
    fn convert_from(status: ScheduleStatus) -> Self {
        Schedule {
            destination: status.destination,
            interval_ms: status.interval_ms,
            keep: status.keep as u64,
            kept: status.kept as u64,
            newest: status.newest.map(Stored::convert_from),
            running: status.running,
            taken: status.taken,
            failures: status.failures,
            error: status.error,
        }
    }
}
