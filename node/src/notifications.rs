//! Sending notifications on request.

use crate::BoxFuture;
use onward_statemachine::alarms::Channel;

/// Sends test notifications from this server.
pub trait ChannelTester: Send + Sync {
    /// Returns once the receiver has accepted the notification. The error contains no secret.
    fn test(&self, channel: Channel) -> BoxFuture<'_, Result<(), String>>;
}
