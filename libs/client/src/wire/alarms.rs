//! Alarms, silences and notification channels, on the wire.

use super::common::Time;
use super::known;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How urgent an alarm is. `critical` means that something is down or that data is at risk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = AlarmSeverity)]
pub enum Severity {
    #[default]
    Warning,
    Critical,
}

/// A problem that needs attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = ActiveAlarm)]
pub struct Alarm {
    /// Identifies the problem for as long as it lasts.
    pub id: String,
    /// The kind of problem, as listed in the alarm reference.
    #[serde(default)]
    pub kind: String,
    /// The category, such as `apps` or `machines`.
    pub topic: String,
    pub severity: Severity,
    /// A description for people. The wording may change.
    pub text: String,
    /// The affected object, such as `app/shop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The team that the alarm concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
    /// When the servers first noticed the problem.
    pub since: Time,
    /// The console page that shows the problem, as the path after `/ui/#/`.
    pub page: String,
    /// The page of the manual that explains the problem, as the path after `/ui/manual/`.
    pub manual: String,
    /// The command that the text suggests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    pub fix: Fix,
    /// The narrowest target that silences this alarm.
    pub silence_target: String,
    /// The silence that holds back the alarm's notifications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Silence>,
}

/// The action that usually fixes an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AlarmFix)]
pub struct Fix {
    /// Such as `roll_back`, `reboot` or `renew`. It is `read_manual` if the console cannot fix the problem; the alarm's
    /// `manual` then has the steps.
    pub action: String,
    /// The text of a button for the action.
    pub title: String,
    /// The console page that offers the action, as the path after `/ui/#/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
}

/// The current alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = ActiveAlarms)]
pub struct Alarms {
    /// The alarms: critical ones first, silenced ones last.
    pub items: Vec<Alarm>,
    /// The number of alarms, including those beyond `limit`.
    pub total: u64,
    /// The number of critical alarms that are not silenced.
    pub critical: u64,
    /// The number of silenced alarms.
    pub silenced: u64,
    /// The cursor for the next page; omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Holds back the notifications of some alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Silence {
    /// A topic, an object, or a prefix of objects followed by `*`.
    pub target: String,
    pub until: Time,
    pub reason: String,
    /// The actor who created the silence.
    pub by: String,
}

/// A request to silence alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSilence {
    /// How long the silence lasts, in milliseconds. At most 90 days.
    pub duration_ms: u64,
    #[serde(default)]
    pub reason: String,
}

/// How a channel delivers notifications.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ChannelType)]
pub enum Transport {
    #[default]
    Email,
    Slack,
    Webhook,
    Alertmanager,
}

/// A destination for notifications.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = ChannelSpec)]
pub struct Spec {
    /// The channel's name: a DNS label.
    pub name: String,
    #[serde(rename = "type")]
    pub transport: Transport,
    /// The mail server (`smtp://HOST` or `smtps://HOST`), the webhook, or Alertmanager. Not used for `slack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The user name for the mail server or Alertmanager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The name of the secret with the password, the bearer token, the webhook's signing key, or Slack's webhook URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The sender's email address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The recipients' email addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// Send only the notifications about this team's apps. Default: the whole site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
    /// The lowest severity to send. Default: `warning`.
    #[serde(default)]
    pub severity: Severity,
    /// The topics to send. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
}

/// A notification channel and the state of its deliveries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Channel {
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// The number of notifications that have not been delivered yet.
    pub queued: u64,
    /// The time of the last delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered_at: Option<Time>,
    /// The revision of the last change to `spec`. Use this value in `If-Match`.
    pub modified: u64,
}

/// An event related to an alarm, a silence or a notification channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AlarmEvent)]
pub enum Event {
    /// A channel was created or changed.
    ChannelSet {
        name: String,
        #[serde(deserialize_with = "known::fields")]
        spec: Spec,
    },
    /// A channel was deleted.
    ChannelDeleted { name: String },
    /// A silence was created or replaced.
    Silenced {
        target: String,
        until: Time,
        reason: String,
    },
    /// A silence was ended early.
    Unsilenced { target: String },
    /// An alarm started, became more severe, was reported by another server, or outlasted its silence.
    Raised {
        id: String,
        severity: Severity,
        text: String,
    },
    /// An alarm ended.
    Cleared { id: String, text: String },
    /// A failed deploy was reported to the channels.
    DeployFailed { id: String, text: String },
    /// A channel received its notifications up to the number `through`.
    Delivered { name: String, through: u64 },
}
