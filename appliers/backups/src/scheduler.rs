//! The applier that keeps to the schedule of backups.

use crate::{Scheduled, apps};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::flush_archives;
use onward_statemachine::deployments::data;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The interval between routine listings of the destination.
const LOOK: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum pause before an interim backup. After a backup that took longer, the pause is as long as that, up to twice this.
const INTERIM_PAUSE: Duration = Duration::from_secs(20);

/// Keeps to a schedule: lists its destination, and on the leader takes the backups that are due.
pub(crate) struct Scheduler {
    schedule: Arc<Scheduled>,
    /// Whether this node led a healthy cluster at the last pass.
    led: bool,
    /// Whether it has listed the destination since it leads: the last leader may have taken a backup just before.
    has_listed: bool,
    has_closed: bool,
    list_at: Instant,
    retry_at: Instant,
    interim_at: Instant,
}

impl Scheduler {
    pub(crate) fn new(schedule: Arc<Scheduled>) -> Self {
        Scheduler {
            schedule,
            led: false,
            has_listed: false,
            has_closed: false,
            list_at: Instant::now(),
            retry_at: Instant::now(),
            interim_at: Instant::now(),
        }
    }

    fn is_due(&self) -> bool {
        self.has_listed && Instant::now() >= self.retry_at && self.schedule.due()
    }

    /// Takes an interim backup if the destination lacks archived WAL or a base.
    async fn send_wal(&mut self, pass: &Pass) {
        let (is_local, revision) = {
            let state = self.schedule.state();
            (state.is_local, state.revision)
        };
        if self.has_listed
            && !is_local
            && Instant::now() >= self.interim_at.max(self.retry_at)
            && pass
                .read(data::archiving)
                .iter()
                .any(|(_, changed)| changed.0 > revision)
        {
            self.take(pass, true).await;
        }
    }

    async fn take(&mut self, pass: &Pass, is_interim: bool) {
        let (schedule, begun) = (&self.schedule, Instant::now());
        match schedule.take(is_interim).await {
            Ok(_) if is_interim => {}
            Ok(summary) => {
                let (revision, bytes) = (summary.header.revision, summary.bytes);
                tracing::info!(revision, bytes, destination = %schedule.destination, "scheduled backup completed");
            }
            Err(error) => {
                self.retry_at = Instant::now() + schedule.retry();
                let text = schedule.failed(pass, &error, true);
                schedule.state().untaken = Some(text);
            }
        }
        self.interim_at = Instant::now() + begun.elapsed().clamp(INTERIM_PAUSE, 2 * INTERIM_PAUSE);
    }

    async fn list(&mut self, pass: &Pass) {
        let (schedule, cluster) = (&self.schedule, pass.status.cluster_id);
        let listed = schedule.look(cluster, false).await;
        self.has_listed = listed.is_ok();
        if let Err(error) = listed {
            let text = schedule.failed(pass, &error, self.led);
            schedule.state().unseen = Some(text);
            self.list_at = Instant::now() + schedule.retry();
            return;
        }
        if !std::mem::replace(&mut self.has_closed, true) {
            schedule.close(cluster).await;
        }
        // A follower has no backup to take.
        if !self.led {
            schedule.state().untaken = None;
        }
        self.list_at = Instant::now() + LOOK.min(schedule.interval);
    }
}

impl Applier for Scheduler {
    const NAME: &'static str = "backups";
    const ACTOR: &'static str = "applier:backups@{node}";
    const SCOPE: Scope = Scope::ActiveSite;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_millis(500);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let leads = pass.leads() && pass.status.healthy;
        let led = std::mem::replace(&mut self.led, leads);
        if leads && !led || Instant::now() >= self.list_at {
            self.list(pass).await;
        }
        if !leads {
            return Ok(Next::new("idle: this task runs only on the leader"));
        }
        if self.is_due() {
            pass.set_state("waiting for app data backups");
            let requested = apps::request(pass, self.schedule.interval).await;
            while requested.is_pending(pass) {
                self.send_wal(pass).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            flush_archives(&*pass.context.proposer, &*pass.context.reader).await;
            // That can take minutes, in which another leader may have taken this backup.
            self.list(pass).await;
        }
        if self.is_due() {
            pass.set_state("taking a backup");
            self.take(pass, false).await;
        }
        self.send_wal(pass).await;
        Ok(Next::new("waiting for the next scheduled backup"))
    }

    fn step_down(&mut self) {
        self.led = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::destination::Name;
    use crate::{Destination, config};
    use onward_node::testing::{Alone, SingleNode};
    use onward_statemachine::backup::files_folder;

    fn schedule(node: &Arc<SingleNode>, dir: &tempfile::TempDir) -> Arc<Scheduled> {
        let config = config::Backup {
            interval_s: 3600,
            directory: Some(dir.path().to_owned()),
            ..config::Backup::default()
        };
        let (files, _) =
            onward_appliers_files::open(&Default::default(), dir.path(), &node.context(), Arc::new(Alone))
                .unwrap();
        let destination = Destination::of(&config, None).unwrap().unwrap();
        Scheduled::new(&config, destination, node.context(), (node.clone(), files))
    }

    #[tokio::test]
    async fn retention_spares_the_files_of_manual_backups_and_of_one_that_a_former_leader_is_taking() {
        let (node, dir) = (SingleNode::newest(), tempfile::tempdir().unwrap());
        let cluster = uuid::Uuid::max();
        let directory = dir.path().join(files_folder(cluster));
        std::fs::create_dir(&directory).unwrap();
        let [deleted, unfinished, kept] = [1, 2, 3].map(|revision| {
            let name = Name {
                cluster,
                revision,
                taken_at_ms: 0,
                is_interim: false,
            };
            let digest = revision.to_string().repeat(64);
            std::fs::write(directory.join(format!("{name}.list")), format!("{digest} 0\n")).unwrap();
            std::fs::write(directory.join(&digest), "").unwrap();
            (name, directory.join(digest))
        });
        let manual = directory.join("4".repeat(64));
        std::fs::write(&manual, "").unwrap();
        std::fs::write(
            directory.join("north.backup.list"),
            format!("{} 0\n", "4".repeat(64)),
        )
        .unwrap();
        schedule(&node, &dir)
            .sweep_files(cluster, &[kept.0], &[deleted.0])
            .await
            .unwrap();
        assert_eq!(
            [deleted.1, unfinished.1, kept.1, manual].map(|file| file.exists()),
            [false, true, true, true]
        );
    }

    #[tokio::test]
    async fn the_leader_takes_one_backup_in_an_interval_and_a_follower_none() {
        let (node, dir) = (SingleNode::newest(), tempfile::tempdir().unwrap());
        let schedule = schedule(&node, &dir);
        let mut scheduler = Scheduler::new(schedule.clone());
        for (leads, taken) in [(false, 0), (true, 1), (true, 1)] {
            let mut pass = node.pass::<Scheduler>();
            pass.led_for = leads.then_some(Duration::ZERO);
            scheduler.run_once(&pass).await.unwrap();
            assert_eq!((schedule.status().taken, schedule.status().error), (taken, None));
        }
    }
}
