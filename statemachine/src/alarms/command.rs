use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Millis, Properties, Revision, Span, Stop, View, check_label,
    check_length,
};
use crate::deployments::apps::{self, Name};
use crate::deployments::instances::bounded;
use crate::{secrets, teams};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const FIELD_BYTES_MAX: usize = 500;
/// The maximum number of recipients, and of topics.
const ITEMS_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// `expect` is the revision at which the channel must have been modified last; 0 if it must not exist.
    SetChannel {
        spec: Spec,
        expect: Option<Revision>,
    },
    /// Also discards the channel's queue.
    DeleteChannel {
        name: String,
    },
    /// Hold back the notifications of the alarms that match `target`. Replaces the target's silence.
    Silence {
        target: String,
        duration_ms: u64,
        reason: String,
    },
    Unsilence {
        target: String,
    },
    /// The leader sees these alarms.
    Raise {
        alarms: Vec<Alarm>,
    },
    /// The leader no longer sees these alarms.
    Clear {
        ids: BTreeSet<String>,
    },
    /// Deploys failed at these revisions. Those that have been reported before are ignored.
    ReportDeploys {
        failures: Vec<(Revision, Alarm)>,
    },
    /// The channel that was created at `created` has received its notifications up to the number `through`.
    Delivered {
        name: String,
        created: Revision,
        through: u64,
    },
}

impl Properties for Command {
    // A full disk is one of the things to notify about.
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

/// The app that a silence is for, if it is for exactly one.
fn app_of(target: &str) -> Option<&str> {
    target.strip_prefix("app/").filter(|name| !name.ends_with('*'))
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Silence { target, .. } | Command::Unsilence { target }
                if let Some(app) = app_of(target) =>
            {
                need(Verb::Write, Kind::App, Objects::One(app.as_bytes()));
            }
            _ => need(Verb::Write, Kind::Cluster, Objects::ONLY),
        }
        // The servers send the secret to the channel's address, like those named in settings.
        if matches!(self, Command::SetChannel { spec, .. } if spec.secret.is_some()) {
            need(Verb::Write, Kind::Secret, Objects::Prefix(b""));
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("invalid notification channel: {reason}")]
    InvalidChannel { reason: String },
    #[error("notification channel `{name}` not found; see `onward channel list`")]
    NoChannel { name: String },
    #[error("revision mismatch: notification channel `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        actual: Revision,
    },
    #[error("invalid silence: {reason}")]
    InvalidSilence { reason: String },
    #[error("`{target}` is not silenced; see `onward alarm silences`")]
    NoSilence { target: String },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let events = match command {
        Command::SetChannel { spec, expect } => Vec::from_iter(set_channel(view, spec, *expect)?),
        Command::DeleteChannel { name } => {
            if query::channel(view, name)?.is_none() {
                return refuse(Refusal::NoChannel { name: name.clone() });
            }
            vec![Event::ChannelDeleted { name: name.clone() }]
        }
        Command::Silence {
            target,
            duration_ms,
            reason,
        } => {
            check_silence(view, ctx, target, *duration_ms)?;
            vec![Event::Silenced {
                target: target.clone(),
                until: Millis(ctx.now.0.saturating_add(*duration_ms)),
                reason: bounded(reason, TEXT_BYTES_MAX),
            }]
        }
        Command::Unsilence { target } => {
            if SILENCES
                .get(view, target)?
                .is_none_or(|silence| silence.until <= ctx.now)
            {
                return refuse(Refusal::NoSilence {
                    target: target.clone(),
                });
            }
            vec![Event::Unsilenced {
                target: target.clone(),
            }]
        }
        Command::Raise { alarms } => raise(view, ctx, alarms)?,
        Command::Clear { ids } => {
            let mut events = Vec::new();
            for id in ids {
                events.extend(query::get(view, id)?.map(|row| Event::Cleared { alarm: row.alarm }));
            }
            events
        }
        Command::ReportDeploys { failures } => report_deploys(view, ctx, failures)?,
        Command::Delivered {
            name,
            created,
            through,
        } => {
            let is_new = query::channel(view, name)?
                .is_some_and(|it| it.created == *created && it.delivered < *through && *through <= it.queued);
            Vec::from_iter(is_new.then(|| Event::Delivered {
                name: name.clone(),
                through: *through,
            }))
        }
    };
    Ok(Accepted::events(events))
}

fn set_channel(
    view: &dyn View,
    spec: &Spec,
    expect: Option<Revision>,
) -> Result<Option<Event>, Stop<Refusal>> {
    let invalid = |reason| refuse(Refusal::InvalidChannel { reason });
    if let Err(reason) = check_sizes(spec) {
        return invalid(reason);
    }
    let present = query::channel(view, &spec.name)?;
    let actual = present.as_ref().map_or(Revision(0), |channel| channel.modified);
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        return refuse(Refusal::RevisionMismatch {
            name: spec.name.clone(),
            expected,
            actual,
        });
    }
    if present.is_none() && query::channels(view)?.len() >= CHANNELS_MAX {
        return invalid(format!("too many channels (maximum {CHANNELS_MAX})"));
    }
    if let Some(team) = &spec.team
        && !teams::exists(view, team)?
    {
        return invalid(format!("team `{team}` not found; see `onward team list`"));
    }
    if let Some(secret) = &spec.secret
        && let Err(reason) = secrets::check_credential(view, secret, spec.team.as_deref())?
    {
        return invalid(reason);
    }
    let is_changed = present.is_none_or(|channel| channel.spec != *spec);
    Ok(is_changed.then(|| Event::ChannelSet { spec: spec.clone() }))
}

/// The servers check the meaning of the fields before they propose a channel.
fn check_sizes(spec: &Spec) -> Result<(), String> {
    check_label("name", &spec.name).map_err(|error| error.to_string())?;
    let fields: [(&str, Vec<&String>); 7] = [
        ("url", spec.url.iter().collect()),
        ("user", spec.user.iter().collect()),
        ("secret", spec.secret.iter().collect()),
        ("from", spec.from.iter().collect()),
        ("to", spec.to.iter().collect()),
        ("team", spec.team.iter().collect()),
        ("topics", spec.topics.iter().collect()),
    ];
    for (field, values) in fields {
        if values.len() > ITEMS_MAX {
            return Err(format!(
                "`{field}` has {} items (maximum {ITEMS_MAX})",
                values.len()
            ));
        }
        for value in values {
            check_length(field, value, FIELD_BYTES_MAX).map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

fn check_silence(
    view: &dyn View,
    ctx: &Context,
    target: &str,
    duration_ms: u64,
) -> Result<(), Stop<Refusal>> {
    let others = query::silences(view, ctx.now)?
        .into_iter()
        .filter(|(other, _)| other != target);
    let reason = if let Err(error) = check_length("target", target, FIELD_BYTES_MAX) {
        error.to_string()
    } else if !(1..=SILENCE_MS_MAX).contains(&duration_ms) {
        format!(
            "the duration must be positive and at most {}",
            Span(SILENCE_MS_MAX)
        )
    } else if let Some(app) = app_of(target)
        && apps::get(view, &Name(app.to_owned()))?.is_none()
    {
        format!("app `{app}` not found")
    } else if others.count() >= SILENCES_MAX {
        format!("too many silences (maximum {SILENCES_MAX})")
    } else {
        return Ok(());
    };
    refuse(Refusal::InvalidSilence { reason })
}

fn cut(alarm: &Alarm) -> Alarm {
    Alarm {
        text: bounded(&alarm.text, TEXT_BYTES_MAX),
        ..alarm.clone()
    }
}

fn raise(view: &dyn View, ctx: &Context, alarms: &[Alarm]) -> Result<Vec<Event>, Stop<Refusal>> {
    let silences = query::silences(view, ctx.now)?;
    let mut events = Vec::new();
    for (id, alarm) in BTreeMap::from_iter(alarms.iter().map(|alarm| (&alarm.id, alarm))) {
        let row = query::get(view, id)?;
        if !query::is_news(alarm, row.as_ref(), &silences) {
            continue;
        }
        let mut alarm = cut(alarm);
        if let Some(row) = &row {
            alarm.since = row.alarm.since;
            alarm.severity = alarm.severity.max(row.alarm.severity);
        }
        let notify = query::is_due(&alarm, row.as_ref(), &silences);
        events.push(Event::Raised { alarm, notify });
    }
    Ok(events)
}

fn report_deploys(
    view: &dyn View,
    ctx: &Context,
    failures: &[(Revision, Alarm)],
) -> Result<Vec<Event>, Stop<Refusal>> {
    let silences = query::silences(view, ctx.now)?;
    let reported = query::deploys_reported(view)?;
    let mut new = Vec::from_iter(failures.iter().filter(|(revision, _)| *revision > reported));
    new.sort_by_key(|(revision, _)| *revision);
    let event = |(revision, alarm): &(Revision, Alarm)| Event::DeployFailed {
        alarm: cut(alarm),
        revision: *revision,
        notify: query::silence_of(&silences, alarm).is_none(),
    };
    Ok(new.into_iter().map(event).collect())
}
