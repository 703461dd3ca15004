//! Checks that what Onward lists as restorable, recoverable or working is.

use super::Check;
use crate::host::Trouble;
use crate::host::copier::Archive;
use crate::host::volume::Dump;
use crate::site::State;
use crate::writes::Writes;
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, Backup, Directories, TaskFiles, VerifyOutcome};
use onward_statemachine::deployments::{addons, instances};
use rand::RngExt;
use std::time::Duration;
use tokio::time::Instant;

/// How long an app may be down before an alarm shows it. A database member's key alone lasts 20 seconds.
const DETECTION_TIME: Duration = Duration::from_secs(60);

impl State {
    pub fn check_backups(&mut self) {
        for (app, backups) in self.read(data::all_backups) {
            let row = self.read(|view| data::directories(view, &app));
            for backup in &backups.kept {
                if let Err(problem) = self.check_backup(&app, backup, &row) {
                    self.violate(
                        Check::Backups,
                        Some(&app),
                        format!("backup {} of `{app}` {problem}", backup.number),
                    );
                }
            }
            for (from, until) in row.recoverable() {
                for target in [until, Millis(self.random.random_range(from.0..=until.0))] {
                    if let Err(problem) = self.check_recovery(&app, from, target) {
                        let text = format!(
                            "`{app}` is listed as recoverable to {} ms into a period, but {problem}",
                            target.since(from)
                        );
                        self.violate(Check::Recovery, Some(&app), text);
                    }
                }
            }
        }
    }

    fn check_backup(&self, app: &Name, backup: &Backup, row: &Directories) -> Result<(), String> {
        let packs = self
            .read(|view| data::with_sizes(view, data::packs(view, app, backup.number)?.unwrap_or_default()));
        let task = TaskFiles::Incremental {
            index: backup.digest,
            packs,
        };
        self.unpacked(backup.digest, &task)
            .map_err(|error| format!("does not unpack: {error}"))?;
        if let Archive::Backup { is_torn: true, .. } = self.stored(backup.digest)? {
            return Err(
                "has a state that never existed, because its files changed while they were copied".to_owned(),
            );
        }
        if row
            .verifications
            .get(&backup.number)
            .is_some_and(|it| it.outcome == VerifyOutcome::Failed)
        {
            return Err("is listed as damaged, and is intact".to_owned());
        }
        Ok(())
    }

    fn check_recovery(&self, app: &Name, from: Millis, target: Millis) -> Result<(), String> {
        let replay = self
            .read(|view| data::plan_replay(view, app, Some(target)))
            .ok_or("the recovery is refused")?;
        let backups = self.read(|view| data::backups(view, app));
        let batches = self.read(|view| data::batches(view, app, replay.first, replay.last));
        let task = TaskFiles::Wal {
            batches: batches.iter().map(|(_, it)| it.digest).collect(),
            target: replay.target,
        };
        let files = self.unpacked(
            backups.get(replay.backup).ok_or("its base is gone")?.digest,
            &task,
        )?;
        let (Some(Dump::Physical(mut cluster)), Some(recovery)) = (files.dump, files.recovery) else {
            return Err("its base is not a physical backup".to_owned());
        };
        cluster.replay(&recovery)?;
        let expected = self
            .ledgers
            .get(app)
            .and_then(|it| it.content_at(from, target))
            .unwrap_or_default();
        let missing: Writes = expected.without(&cluster.writes);
        if !missing.is_empty() {
            return Err(format!("the result lacks writes {missing}"));
        }
        Ok(())
    }

    /// An app that should run and has no process must have an alarm, once a leader has had the time to notice.
    pub fn check_status(&mut self) {
        for app in Vec::from_iter(self.ledgers.keys().cloned()) {
            let runs = self.hosts.iter().any(|host| {
                let mut processes = host
                    .processes
                    .values()
                    .filter(|it| it.is_running() && !host.has(Trouble::Paused));
                processes.any(|it| it.data.as_ref().is_some_and(|(owner, _)| *owner == app))
            });
            let is_watched = self
                .cluster
                .led_since
                .is_some_and(|since| since.elapsed() > DETECTION_TIME);
            let is_idle = self
                .ledger(&app)
                .written_at
                .is_some_and(|at: Instant| at.elapsed() > DETECTION_TIME);
            if !runs && is_watched && is_idle && self.is_shown_as_working(&app) {
                self.violate(
                    Check::Status,
                    Some(&app),
                    format!("`{app}` has been down for a minute, and is shown as working"),
                );
            }
        }
    }

    fn is_shown_as_working(&self, app: &Name) -> bool {
        self.read(|view| {
            let is_running = apps::get(view, app)?.is_some_and(|it| it.running && !it.deleting);
            let serves = instances::serving(view, app)?.is_some_and(|it| !it.active.is_empty());
            let owner = addons::served_by(view, app)?.map_or(app.clone(), |id| id.app);
            Ok(is_running
                && serves
                && onward_api::app_alarms(view, app)?.is_empty()
                && onward_api::app_alarms(view, &owner)?.is_empty())
        })
    }
}
