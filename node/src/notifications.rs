//! What the API shares with the appliers for alarms and notifications.

use crate::BoxFuture;
use onward_statemachine::Millis;
use onward_statemachine::alarms::{Alarm, Channel};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Sends test notifications from this server.
pub trait ChannelTester: Send + Sync {
    /// Returns once the receiver has accepted the notification. The error contains no secret.
    fn test(&self, channel: Channel) -> BoxFuture<'_, Result<(), String>>;
}

/// When this server first saw each current alarm. The log has the start only of alarms that outlast `alarms.delay_s`.
#[derive(Debug, Clone, Default)]
pub struct FirstSeen(Arc<Mutex<BTreeMap<String, Millis>>>);

impl FirstSeen {
    pub fn get(&self, id: &str) -> Option<Millis> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(id)
            .copied()
    }

    /// Sets `since` in each of the `current` alarms, and forgets all other alarms.
    pub fn update(&self, current: &mut [Alarm], now: Millis) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::take(&mut *seen);
        for alarm in current {
            alarm.since = before.get(&alarm.id).copied().unwrap_or(now);
            seen.insert(alarm.id.clone(), alarm.since);
        }
    }
}
