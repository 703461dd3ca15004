//! Conversions of alarms, silences and channels.

use crate::convert::{Convert, ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::alarms::{Channel, Event, Severity, Silence, Spec, Transport};
use crate::wire::summary::TOPICS;
use onward_statemachine::alarms;

pub(super) fn topics() -> String {
    TOPICS.join(", ")
}

impl ConvertFrom<alarms::Severity> for Severity {
    fn convert_from(severity: alarms::Severity) -> Self {
        match severity {
            alarms::Severity::Warning => Severity::Warning,
            alarms::Severity::Critical => Severity::Critical,
        }
    }
}

impl TryConvertFrom<Spec> for alarms::Spec {
    fn try_convert_from(spec: Spec) -> Result<Self, Invalid> {
        if let Some(topic) = spec.topics.iter().find(|topic| !TOPICS.contains(&topic.as_str())) {
            return Err(Invalid::new(
                "topics",
                format!("unknown topic `{topic}`: expected any of {}", topics()),
            ));
        }
        let is_of_teams = |topic: &String| ["apps", "certificates"].contains(&topic.as_str());
        if spec.team.is_some() && !spec.topics.is_empty() && !spec.topics.iter().any(is_of_teams) {
            return Err(Invalid::new(
                "topics",
                "a team's channel receives only notifications about its apps, so it must include `apps` or `certificates`",
            ));
        }
        Ok(alarms::Spec {
            name: spec.name,
            transport: match spec.transport {
                Transport::Email => alarms::Transport::Email,
                Transport::Slack => alarms::Transport::Slack,
                Transport::Webhook => alarms::Transport::Webhook,
                Transport::Alertmanager => alarms::Transport::Alertmanager,
            },
            url: spec.url,
            user: spec.user,
            secret: spec.secret,
            from: spec.from,
            to: spec.to,
            team: spec.team,
            severity: match spec.severity {
                Severity::Warning => alarms::Severity::Warning,
                Severity::Critical => alarms::Severity::Critical,
            },
            topics: spec.topics.into_iter().collect(),
        })
    }
}

impl ConvertFrom<alarms::Spec> for Spec {
    fn convert_from(spec: alarms::Spec) -> Self {
        Spec {
            name: spec.name,
            transport: match spec.transport {
                alarms::Transport::Email => Transport::Email,
                alarms::Transport::Slack => Transport::Slack,
                alarms::Transport::Webhook => Transport::Webhook,
                alarms::Transport::Alertmanager => Transport::Alertmanager,
            },
            url: spec.url,
            user: spec.user,
            secret: spec.secret,
            from: spec.from,
            to: spec.to,
            team: spec.team,
            severity: spec.severity.convert(),
            topics: spec.topics.into_iter().collect(),
        }
    }
}

impl ConvertFrom<alarms::Channel> for Channel {
    fn convert_from(channel: alarms::Channel) -> Self {
        Channel {
            queued: super::channels::queued(&channel),
            spec: channel.spec.convert(),
            delivered_at: channel.delivered_at.map(time),
            modified: channel.modified.0,
        }
    }
}

impl ConvertFrom<(String, alarms::Silence)> for Silence {
    fn convert_from((target, silence): (String, alarms::Silence)) -> Self {
        Silence {
            target,
            until: time(silence.until),
            reason: silence.reason,
            by: silence.by.to_string(),
        }
    }
}

impl ConvertFrom<alarms::Event> for Event {
    fn convert_from(event: alarms::Event) -> Self {
        use alarms::Event as Logged;
        match event {
            Logged::ChannelSet { spec } => Event::ChannelSet {
                name: spec.name.clone(),
                spec: spec.convert(),
            },
            Logged::ChannelDeleted { name } => Event::ChannelDeleted { name },
            Logged::Silenced {
                target,
                until,
                reason,
            } => Event::Silenced {
                target,
                until: time(until),
                reason,
            },
            Logged::Unsilenced { target } => Event::Unsilenced { target },
            Logged::Raised { alarm, .. } => Event::Raised {
                id: alarm.id,
                severity: alarm.severity.convert(),
                text: alarm.text,
            },
            Logged::Cleared { alarm } => Event::Cleared {
                id: alarm.id,
                text: alarm.text,
            },
            Logged::DeployFailed { alarm, .. } => Event::DeployFailed {
                id: alarm.id,
                text: alarm.text,
            },
            Logged::Delivered { name, through } => Event::Delivered { name, through },
        }
    }
}
