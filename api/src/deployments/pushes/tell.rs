//! What git shows of a rollout, behind `remote:`.

use super::packets::{self, Band};
use crate::deployments::{addresses, logs};
use crate::server::app::App;
use futures::StreamExt;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::builds;
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use std::time::Duration;
use tokio::sync::mpsc;

/// The time between two looks at the log.
pub(super) const LOOK: Duration = Duration::from_millis(100);
/// How long the output of a build may take to arrive after the end of its rollout.
const LAST_WORDS: Duration = Duration::from_secs(3);
/// How long a rollout is followed.
const FOLLOWED_FOR: Duration = Duration::from_secs(3600);

/// Speaks to a client that takes bands.
pub(super) struct Voice(pub(super) Option<mpsc::Sender<Vec<u8>>>);

impl Voice {
    pub(super) async fn say(&self, line: &str) {
        self.write(format!("{line}\n").as_bytes()).await;
    }

    async fn write(&self, bytes: &[u8]) {
        if let Some(sender) = &self.0 {
            // A client that has left hears nothing.
            let _ = sender.send(packets::on(Band::Progress, bytes)).await;
        }
    }
}

/// Follows the deploy of an app that was queued from a revision on, if there is one. `false` if that fails.
pub(super) async fn rollout(api: &App, app: &Name, since: Revision, voice: &Voice) -> bool {
    let reader = &api.dependencies.reader;
    let recent = reader
        .read(|view| instances::rollouts(view, app, None, 10))
        .items
        .into_iter();
    let Some((number, _)) = recent
        .rev()
        .find(|(_, it)| it.created >= since && matches!(it.kind, Kind::Deploy { .. }))
    else {
        return true;
    };
    // Any app may take this repository as its source.
    let may_read = api
        .session
        .look(|view| Ok(view.may_read(crate::server::access::Kind::App, app.0.as_bytes())));
    let voice = if may_read == Ok(true) { voice } else { &Voice(None) };
    voice.say(&format!("{app}: rollout {number}")).await;
    let followed = tokio::time::timeout(FOLLOWED_FOR, steps(api, app, number, voice));
    let Some(Ok(Some(rollout))) = api.dependencies.shutdown.run_until_cancelled(followed).await else {
        voice
            .say(&format!(
                "{app}: the rollout goes on: `onward rollout get {app} {number}` shows how far it is"
            ))
            .await;
        return true;
    };
    let Some(release) = rollout.release.filter(|_| rollout.step == Step::Done) else {
        voice
            .say(&format!(
                "{app}: rollout {number} {}: {}",
                rollout.step,
                rollout.reason.unwrap_or_default()
            ))
            .await;
        return false;
    };
    let found = reader.read(|view| addresses::read(api, view, app));
    voice.say(&format!("{app}: release {release} serves")).await;
    for url in if found.https.is_empty() {
        found.urls
    } else {
        found.https
    } {
        voice.say(&format!("{app}: {url}")).await;
    }
    true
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
