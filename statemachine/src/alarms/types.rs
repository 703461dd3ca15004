use crate::core::{Actor, Millis, NodeId, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub const FEATURE_LEVEL: u32 = 11;
pub const CHANNELS_MAX: usize = 256;
/// The maximum number of notifications that wait for one channel. Beyond it, the oldest are dropped.
pub const QUEUE_MAX: u64 = 10_000;
pub const SILENCES_MAX: usize = 2000;
pub const SILENCE_MS_MAX: u64 = 90 * 24 * 3_600_000;
/// Longer texts of alarms and reasons of silences are cut.
pub const TEXT_BYTES_MAX: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    Warning,
    /// Something is down, or data is at risk.
    Critical,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// Stays the same while the problem lasts, even if the text changes.
    pub id: String,
    pub topic: String,
    pub severity: Severity,
    /// Such as `app/shop`.
    pub object: Option<String>,
    /// The team that the object belongs to.
    pub team: Option<String>,
    pub text: String,
    /// The server that holds the alarm in memory; `None` if the alarm follows from the state.
    pub node: Option<NodeId>,
    pub since: Millis,
}

/// Ends the ID of the alarm about an app's last deploy. A report of a failed deploy starts that alarm without a delay.
pub const DEPLOY_PROBLEM: &str = "deploy";

impl Alarm {
    /// Whether `target` is the alarm's topic or object, or a prefix of its object followed by `*`.
    pub fn matches(&self, target: &str) -> bool {
        let object = self.object.as_deref().unwrap_or_default();
        match target.strip_suffix('*') {
            Some(prefix) => object.starts_with(prefix),
            None => target == self.topic || target == object,
        }
    }
}

/// An alarm that has started and not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Active {
    /// With the highest severity that it has had.
    pub alarm: Alarm,
    /// The severity with which it was last queued for the channels.
    pub notified: Option<Severity>,
}

impl Active {
    /// The alarm as the channels know it.
    pub fn as_notified(&self) -> Option<Alarm> {
        Some(Alarm {
            severity: self.notified?,
            ..self.alarm.clone()
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Started,
    Ended,
    DeployFailed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    pub change: Change,
    pub alarm: Alarm,
    pub at: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transport {
    Email,
    Slack,
    Webhook,
    Alertmanager,
}

/// Where notifications go, and which of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    pub name: String,
    pub transport: Transport,
    pub url: Option<String>,
    pub user: Option<String>,
    /// The name of the secret with the password, the signing key, or Slack's URL.
    pub secret: Option<String>,
    pub from: Option<String>,
    pub to: Vec<String>,
    /// `None` for the whole site.
    pub team: Option<String>,
    /// The lowest severity.
    pub severity: Severity,
    /// Empty for all topics.
    pub topics: BTreeSet<String>,
}

impl Spec {
    pub fn wants(&self, alarm: &Alarm) -> bool {
        (self.team.is_none() || self.team == alarm.team)
            && self.severity <= alarm.severity
            && (self.topics.is_empty() || self.topics.contains(&alarm.topic))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel {
    pub spec: Spec,
    /// Notifications are numbered from 1. Those up to this number have been delivered.
    pub delivered: u64,
    /// The number of the last notification.
    pub queued: u64,
    pub delivered_at: Option<Millis>,
    pub created: Revision,
    /// The last change of `spec`.
    pub modified: Revision,
}

impl Channel {
    /// The number of notifications that the queue had no space for since the last delivery.
    pub fn dropped(&self) -> u64 {
        (self.queued - self.delivered).saturating_sub(QUEUE_MAX)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    pub until: Millis,
    pub reason: String,
    pub by: Actor,
}

pub(super) const ALARMS: Table<String, Active> = Table::new(keys::ALARMS, "alarms");
pub(super) const CHANNELS: Table<String, Channel> = Table::new(keys::CHANNELS, "channels");
pub(super) const QUEUES: Table<(String, u64), Notification> =
    Table::new(keys::NOTIFICATIONS, "notifications");
/// By target; see [`Alarm::matches`].
pub(super) const SILENCES: Table<String, Silence> = Table::new(keys::SILENCES, "silences");
/// The revision of the last failed deploy that was reported.
pub(super) const DEPLOYS_REPORTED: Table<(), Revision> =
    Table::new(keys::DEPLOYS_REPORTED, "deploys reported");

pub(crate) const TABLES: Tables = &[&ALARMS, &CHANNELS, &QUEUES, &SILENCES, &DEPLOYS_REPORTED];
