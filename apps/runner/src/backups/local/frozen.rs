//! Tracks the apps that are paused for a backup.

use crate::backups::Writers;
use onward_runner_drivers::{Paused, Registry};
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The apps that are paused for a backup.
#[derive(Clone, Default)]
pub(crate) struct Frozen(Arc<Mutex<BTreeSet<Name>>>);

/// Resumes an app when it is dropped.
pub(super) struct Thaw {
    frozen: Frozen,
    app: Name,
    paused: Option<Paused>,
}

impl Frozen {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> BTreeSet<Name> {
        self.lock().clone()
    }

    pub(super) async fn freeze(&self, app: &Name, drivers: &Registry, writers: &Writers) -> io::Result<Thaw> {
        self.lock().insert(app.clone());
        let mut thaw = Thaw {
            frozen: self.clone(),
            app: app.clone(),
            paused: None,
        };
        // Commands first: that may wait for one that is starting, and the replicas can serve meanwhile.
        let commands = drivers
            .pause_commands(&writers.commands)
            .await
            .map_err(io::Error::other)?;
        let replicas = drivers.pause(&writers.replicas).await.map_err(io::Error::other)?;
        thaw.paused = Some(Paused::new((replicas, commands)));
        Ok(thaw)
    }
}

impl Drop for Thaw {
    fn drop(&mut self) {
        // Resumed first, or the monitor would take the pause for a hang.
        drop(self.paused.take());
        self.frozen.lock().remove(&self.app);
    }
}
