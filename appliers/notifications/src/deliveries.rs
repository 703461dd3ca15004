//! Sends the queued notifications. A message is sent first and recorded as delivered afterwards, so a leader that fails in
//! between makes its successor send that message again.

use crate::Sender;
use crate::message::Message;
use futures::future::join_all;
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::alarms::{self, Active, Change, Channel, Notification, Transport};
use onward_statemachine::{Command, Fault, Millis, Revision, View};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of notifications in one message.
const MESSAGE_MAX: usize = 1000;
/// Alertmanager forgets alerts that are not sent again.
pub(crate) const REFRESH_MS: u64 = 60_000;
const BACKOFF_MS_MAX: u64 = 60_000;

pub struct Deliveries {
    sender: Sender,
    /// By the channel's name and `modified`, so that a corrected channel is retried immediately.
    attempts: BTreeMap<(String, Revision), Attempts>,
}

#[derive(Default)]
struct Attempts {
    failures: u32,
    error: Option<String>,
    retry_at: Millis,
    refresh_at: Millis,
    /// The last notification that was sent. It is not sent again if recording the delivery fails.
    sent: u64,
}

impl Deliveries {
    pub fn new(sender: Sender) -> Self {
        Deliveries {
            sender,
            attempts: BTreeMap::new(),
        }
    }

    /// Sends what is due to one channel.
    async fn serve(&self, pass: &Pass, channel: &Channel, attempts: &mut Attempts) -> Result<(), PassError> {
        let now = pass.now();
        if attempts.sent <= channel.delivered && now >= attempts.retry_at {
            let group_ms = self.sender.config.group_s * 1000;
            let is_refresh_due =
                channel.spec.transport == Transport::Alertmanager && now >= attempts.refresh_at;
            let (queued, through) = pass.read(|view| due(view, channel, now, group_ms));
            let message = if !queued.is_empty() {
                pass.read(|view| Message::queued(view, channel, queued))
            } else if is_refresh_due {
                attempts.refresh_at = Millis(now.0 + REFRESH_MS);
                Message::direct(pass.read(|view| ongoing(view, channel, now)))
            } else {
                return Ok(());
            };
            if message.notifications.is_empty() {
                attempts.error = None;
                return Ok(());
            }
            attempts.error = self.sender.send(&channel.spec, &message).await.err();
            if attempts.error.is_some() {
                attempts.failures += 1;
                attempts.retry_at =
                    Millis(pass.now().0 + BACKOFF_MS_MAX.min(1000 << attempts.failures.min(10)));
                attempts.refresh_at = attempts.retry_at;
            } else {
                attempts.failures = 0;
                attempts.sent = through;
            }
        }
        if attempts.sent > channel.delivered {
            let delivered = alarms::Command::Delivered {
                name: channel.spec.name.clone(),
                created: channel.created,
                through: attempts.sent,
            };
            pass.propose(Command::Alarms(delivered)).await?;
        }
        Ok(())
    }
}

/// The next message's notifications once the oldest has waited for `group_ms`, and the number of the last.
fn due(
    view: &dyn View,
    channel: &Channel,
    now: Millis,
    group_ms: u64,
) -> Result<(Vec<(u64, Notification)>, u64), Fault> {
    let mut queued = alarms::queue(view, &channel.spec.name, MESSAGE_MAX)?;
    if queued
        .first()
        .is_some_and(|(_, oldest)| now.since(oldest.at) < group_ms)
    {
        queued.clear();
    }
    let through = queued.last().map_or(0, |(number, _)| *number);
    Ok((queued, through))
}

/// The alarms that a channel has been told about and that have not ended.
fn ongoing(view: &dyn View, channel: &Channel, now: Millis) -> Result<Vec<Notification>, Fault> {
    let active = alarms::active(view)?;
    let wanted = active
        .iter()
        .filter_map(Active::as_notified)
        .filter(|alarm| channel.spec.wants(alarm));
    Ok(wanted
        .map(|alarm| Notification {
            change: Change::Started,
            alarm,
            at: now,
        })
        .collect())
}

impl Applier for Deliveries {
    const NAME: &'static str = "notifications";
    const ACTOR: &'static str = "applier:notifications";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let channels = pass.read(alarms::channels);
        if channels.is_empty() {
            pass.clear_alarms();
            return Ok(Next::new("idle: there are no channels"));
        }
        // A leader that has been replaced, or has not applied its predecessor's entries, would repeat messages.
        if channels.iter().any(|channel| channel.queued > channel.delivered) {
            pass.context
                .reader
                .barrier(onward_node::Freshness::Linearizable)
                .await?;
        }
        let mut before = std::mem::take(&mut self.attempts);
        let this = &*self;
        let served = pass.read(alarms::channels).into_iter().map(|channel| {
            let key = (channel.spec.name.clone(), channel.modified);
            let mut attempts = before.remove(&key).unwrap_or_default();
            async move {
                if let Err(error) = this.serve(pass, &channel, &mut attempts).await {
                    pass.failed(error);
                }
                (key, attempts)
            }
        });
        self.attempts = join_all(served).await.into_iter().collect();
        let failing = self.attempts.iter().filter_map(|((name, _), attempts)| {
            let error = attempts.error.as_ref()?;
            Some(ServerAlarm::ChannelFailing {
                channel: name.clone(),
                error: error.clone(),
            })
        });
        pass.set_alarms(failing);
        Ok(Next::new(format!("serving {} channels", channels.len())))
    }

    fn step_down(&mut self) {
        self.attempts.clear();
    }
}
