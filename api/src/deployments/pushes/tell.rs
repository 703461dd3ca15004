//! What git shows of a rollout, behind `remote:`.

use super::packets::{self, Band};
use super::summary::{short, what_serves};
use crate::deployments::{addresses, logs};
use crate::server::app::App;
use futures::StreamExt;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::{builds, releases};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc;

/// The time between two looks at the log.
pub(super) const LOOK: Duration = Duration::from_millis(100);
/// How long the output of a build may take to arrive after the end of its rollout.
const LAST_WORDS: Duration = Duration::from_secs(3);
/// How long a rollout is followed.
const FOLLOWED_FOR: Duration = Duration::from_secs(3600);
/// How long a client may leave messages unread before it gets no more of them.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends progress messages to a client that accepts them.
#[derive(Default)]
pub(super) struct Voice {
    sender: Option<mpsc::Sender<Vec<u8>>>,
    is_unheard: AtomicBool,
}

impl Voice {
    pub(super) fn to(sender: Option<mpsc::Sender<Vec<u8>>>) -> Self {
        Voice {
            sender,
            is_unheard: AtomicBool::new(false),
        }
    }

    pub(super) async fn say(&self, line: &str) {
        self.write(format!("{line}\n").as_bytes()).await;
    }

    async fn write(&self, bytes: &[u8]) {
        if let Some(sender) = &self.sender
            && !self.is_unheard.load(Relaxed)
        {
            // The push continues without a client that has left or stalled.
            let sent = sender
                .send_timeout(packets::on(Band::Progress, bytes), READ_TIMEOUT)
                .await;
            self.is_unheard.store(sent.is_err(), Relaxed);
        }
    }
}

/// How a deploy ended, as far as it was followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Serves,
    /// It failed, or another rollout superseded it.
    Failed,
    Paused,
    /// It was still in progress after [`FOLLOWED_FOR`], or when this node began to shut down.
    Unknown,
}

/// Whether the client may see an app. Any app may have the pushed repository as its source.
pub(super) fn may_read(api: &App, app: &Name) -> bool {
    let allowed = api
        .session
        .look(|view| Ok(view.may_read(crate::server::access::Kind::App, app.0.as_bytes())));
    allowed == Ok(true)
}

/// Follows the deploy of an app that was queued from a revision on, if there is one.
pub(super) async fn rollout(api: &App, app: &Name, since: Revision, voice: &Voice) -> Option<Outcome> {
    let reader = &api.dependencies.reader;
    let recent = reader
        .read(|view| instances::rollouts(view, app, None, 10))
        .items
        .into_iter();
    let (number, _) = recent
        .rev()
        .find(|(_, it)| it.created >= since && matches!(it.kind, Kind::Deploy { .. }))?;
    let mute = Voice::default();
    let voice = if may_read(api, app) { voice } else { &mute };
    voice.say(&format!("{app}: rollout {number}")).await;
    let followed = tokio::time::timeout(FOLLOWED_FOR, steps(api, app, number, voice));
    let followed = api.dependencies.shutdown.run_until_cancelled(followed).await;
    let rollout = match followed {
        Some(Ok(Some(rollout))) => rollout,
        unfinished => {
            let (outcome, state) = match unfinished {
                Some(Ok(_)) => (Outcome::Paused, "paused"),
                _ => (Outcome::Unknown, "still in progress"),
            };
            let line = format!(
                "{app}: the rollout is {state}; `onward rollout get {app} {number}` shows its progress"
            );
            voice.say(&line).await;
            return Some(outcome);
        }
    };
    let release = rollout.release.filter(|_| rollout.step == Step::Done);
    let Some((release, commit)) = release.zip(rollout.commit) else {
        let reason = rollout.reason.unwrap_or_default();
        let serves = reader.read(|view| what_serves(view, app));
        let lines = format!(
            "{app}: rollout {number} {}: {reason}\n{app}: {serves}",
            rollout.step
        );
        voice.say(&lines).await;
        return Some(Outcome::Failed);
    };
    let row = reader.read(|view| releases::get(view, app, release));
    for note in row.map(|row| row.spec.lineage.findings.notes).unwrap_or_default() {
        voice.say(&format!("{app}: note: {note}")).await;
    }
    let found = reader.read(|view| addresses::read(api, view, app));
    voice
        .say(&format!(
            "{app}: release {release} serves commit {}",
            short(&commit)
        ))
        .await;
    for url in if found.https.is_empty() {
        found.urls
    } else {
        found.https
    } {
        voice.say(&format!("{app}: {url}")).await;
    }
    Some(Outcome::Serves)
}

/// Tells the steps of a rollout, and returns it at its end; `None` where it pauses, or is gone.
async fn steps(api: &App, app: &Name, number: RolloutNumber, voice: &Voice) -> Option<Rollout> {
    let reader = &api.dependencies.reader;
    let read = || reader.read(|view| instances::rollout(view, app, number));
    let (mut told, mut is_build_shown) = (0, false);
    loop {
        let rollout = read()?;
        for passage in rollout.trail.iter().skip(told) {
            if passage.step == Step::Building && !is_build_shown {
                let ended = async {
                    while read().is_some_and(|it| !it.step.is_end()) {
                        tokio::time::sleep(LOOK).await;
                    }
                    tokio::time::sleep(LAST_WORDS).await;
                };
                is_build_shown = true;
                tokio::select! {
                    _ = build(api, app, &rollout, voice) => {}
                    () = ended => {}
                }
            } else if !passage.step.is_end() && passage.step != Step::Queued {
                voice.say(&format!("  {}", passage.step)).await;
            }
        }
        told = rollout.trail.len();
        if rollout.step.is_end() {
            return Some(rollout);
        }
        if rollout.step == Step::Queued && told > 1 && reader.read(|view| apps::get(view, app))?.spec.paused {
            return None;
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Shows the output of a rollout's build while it runs.
async fn build(api: &App, app: &Name, rollout: &Rollout, voice: &Voice) -> Option<()> {
    let number = rollout.build?;
    let row = api
        .dependencies
        .reader
        .read(|view| builds::get(view, app, number))?;
    if matches!(row.state, builds::State::Succeeded { .. }) && row.modified < rollout.created {
        voice.say(&format!("  reusing build {number}")).await;
        return None;
    }
    voice.say("  building").await;
    let mut output = loop {
        match logs::of_build(api, app, number) {
            Some(output) => break Box::pin(output),
            None => tokio::time::sleep(LOOK).await,
        }
    };
    while let Some(bytes) = output.next().await {
        voice.write(&bytes).await;
    }
    Some(())
}
