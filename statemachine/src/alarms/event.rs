use super::query;
use super::types::*;
use crate::core::{Context, Fault, Millis, Range, Revision, Txn};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    ChannelSet {
        spec: Spec,
    },
    ChannelDeleted {
        name: String,
    },
    Silenced {
        target: String,
        until: Millis,
        reason: String,
    },
    Unsilenced {
        target: String,
    },
    /// An alarm started, became more severe, moved to another server or team, or is no longer silenced.
    Raised {
        alarm: Alarm,
        notify: bool,
    },
    Cleared {
        alarm: Alarm,
    },
    DeployFailed {
        alarm: Alarm,
        revision: Revision,
        notify: bool,
    },
    Delivered {
        name: String,
        through: u64,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::ChannelSet { spec } => set_channel(txn, ctx, spec)?,
        Event::ChannelDeleted { name } => {
            dequeue(txn, name, u64::MAX)?;
            CHANNELS.delete(txn, name);
        }
        Event::Silenced {
            target,
            until,
            reason,
        } => {
            for (target, silence) in SILENCES.list(txn, &Range::all(), usize::MAX)? {
                if silence.until <= ctx.now {
                    SILENCES.delete(txn, &target);
                }
            }
            let silence = Silence {
                until: *until,
                reason: reason.clone(),
                by: ctx.actor.clone(),
            };
            SILENCES.put(txn, target, &silence);
        }
        Event::Unsilenced { target } => SILENCES.delete(txn, target),
        Event::Raised { alarm, notify } => record(txn, ctx, alarm, notify.then_some(Change::Started))?,
        Event::Cleared { alarm } => {
            if let Some(alarm) = ALARMS.expect(txn, &alarm.id)?.as_notified() {
                broadcast(txn, ctx, Change::Ended, &alarm)?;
            }
            ALARMS.delete(txn, &alarm.id);
        }
        Event::DeployFailed {
            alarm,
            revision,
            notify,
        } => {
            record(txn, ctx, alarm, notify.then_some(Change::DeployFailed))?;
            DEPLOYS_REPORTED.put(txn, &(), revision);
        }
        Event::Delivered { name, through } => {
            dequeue(txn, name, *through)?;
            let channel = Channel {
                delivered: *through,
                delivered_at: Some(ctx.now),
                ..CHANNELS.expect(txn, name)?
            };
            CHANNELS.put(txn, name, &channel);
        }
    }
    Ok(())
}

/// Stores an alarm, and queues `change` for the channels.
fn record(txn: &mut Txn<'_>, ctx: &Context, alarm: &Alarm, change: Option<Change>) -> Result<(), Fault> {
    let before = ALARMS.get(txn, &alarm.id)?;
    let mut row = Active {
        alarm: alarm.clone(),
        notified: before.as_ref().and_then(|row| row.notified),
    };
    if let Some(change) = change {
        row.notified = Some(alarm.severity);
        broadcast(txn, ctx, change, alarm)?;
    } else if let Some((old, new)) = before.and_then(|row| row.as_notified()).zip(row.as_notified()) {
        // The app has moved to another team.
        for mut channel in query::channels(txn)?
            .into_iter()
            .filter(|channel| !channel.spec.wants(&old))
        {
            enqueue(txn, ctx, &mut channel, Change::Started, &new);
        }
    }
    ALARMS.put(txn, &alarm.id, &row);
    Ok(())
}

fn set_channel(txn: &mut Txn<'_>, ctx: &Context, spec: &Spec) -> Result<(), Fault> {
    if let Some(present) = CHANNELS.get(txn, &spec.name)? {
        let channel = Channel {
            spec: spec.clone(),
            modified: ctx.revision,
            ..present
        };
        CHANNELS.put(txn, &spec.name, &channel);
        return Ok(());
    }
    let mut channel = Channel {
        spec: spec.clone(),
        delivered: 0,
        queued: 0,
        delivered_at: None,
        created: ctx.revision,
        modified: ctx.revision,
    };
    CHANNELS.put(txn, &spec.name, &channel);
    // Otherwise a new channel would hear only of their end.
    for alarm in query::active(txn)?.iter().filter_map(Active::as_notified) {
        enqueue(txn, ctx, &mut channel, Change::Started, &alarm);
    }
    Ok(())
}

fn broadcast(txn: &mut Txn<'_>, ctx: &Context, change: Change, alarm: &Alarm) -> Result<(), Fault> {
    for mut channel in query::channels(txn)? {
        enqueue(txn, ctx, &mut channel, change, alarm);
    }
    Ok(())
}

/// Appends a notification if the channel wants it, and stores the channel.
fn enqueue(txn: &mut Txn<'_>, ctx: &Context, channel: &mut Channel, change: Change, alarm: &Alarm) {
    if !channel.spec.wants(alarm) {
        return;
    }
    channel.queued += 1;
    let name = &channel.spec.name;
    let notification = Notification {
        change,
        alarm: alarm.clone(),
        at: ctx.now,
    };
    QUEUES.put(txn, &(name.clone(), channel.queued), &notification);
    if channel.dropped() > 0 {
        QUEUES.delete(txn, &(name.clone(), channel.queued - QUEUE_MAX));
    }
    CHANNELS.put(txn, name, channel);
}

fn dequeue(txn: &mut Txn<'_>, name: &str, through: u64) -> Result<(), Fault> {
    let name = name.to_owned();
    let range = Range::within(&name).below(&(name, through.saturating_add(1)));
    for (key, _) in QUEUES.list(txn, &range, usize::MAX)? {
        QUEUES.delete(txn, &key);
    }
    Ok(())
}
