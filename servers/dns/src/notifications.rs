//! The zones whose primaries have sent a NOTIFY, until their transfer begins.

use onward_statemachine::dns::zones::Name;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use tokio::sync::Notify;

/// Zones that are to be refreshed at once.
#[derive(Default)]
pub struct Notifications {
    zones: Mutex<BTreeSet<Name>>,
    added: Notify,
}

impl Notifications {
    pub fn add(&self, zone: Name) {
        self.zones
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(zone);
        self.added.notify_one();
    }

    pub fn take(&self) -> BTreeSet<Name> {
        std::mem::take(&mut self.zones.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Resolves once a zone was added.
    pub async fn wait(&self) {
        self.added.notified().await;
    }
}
