//! The schedule of backups as the settings have it now.

use crate::scheduler::Scheduler;
use crate::{Destination, Scheduled, config};
use anyhow::Result;
use onward_node::applier::drive;
use onward_node::{Backups, FileStore, Live, NodeContext, Schedule, ScheduleStatus};
use std::sync::Arc;

/// Keeps to whichever schedule is set.
pub struct Service {
    context: NodeContext,
    backups: Arc<dyn Backups>,
    files: Arc<dyn FileStore>,
    schedule: Live<Option<Arc<Scheduled>>>,
}

impl Service {
    /// A service without a schedule.
    pub fn new(context: NodeContext, backups: Arc<dyn Backups>, files: Arc<dyn FileStore>) -> Self {
        Service {
            context,
            backups,
            files,
            schedule: Live::default(),
        }
    }

    /// Puts a schedule in the place of the present one. A backup that is under way is broken off, and taken anew if it is due.
    pub fn configure(&self, config: &config::Backup) -> Result<()> {
        let destination = Destination::of(config, self.context.secrets.clone())?;
        let sources = (Arc::clone(&self.backups), Arc::clone(&self.files));
        let schedule = |destination| Scheduled::new(config, destination, self.context.clone(), sources);
        self.schedule.set(destination.map(schedule));
        Ok(())
    }

    /// Takes backups for as long as it is polled.
    pub async fn run(self: Arc<Self>) {
        let context = &self.context;
        let keep_to = |schedule: Arc<Option<Arc<Scheduled>>>| async move {
            match Option::clone(&schedule) {
                Some(schedule) => drive(Scheduler::new(schedule), context.clone()).await,
                None => std::future::pending().await,
            }
        };
        self.schedule.with(keep_to).await;
    }
}

impl Schedule for Service {
    fn status(&self) -> Option<ScheduleStatus> {
        self.schedule.get().as_deref().map(Scheduled::status)
    }
}
