//! What git shows of a rollout, behind `remote:`.

use crate::Context;
use crate::packets::{self, Band};
use crate::summary::{short, what_serves};
use futures::StreamExt;
use onward_statemachine::deployments::apps::{self, Name, Spec};
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::{addons, builds, releases};
use onward_statemachine::{Fault, Revision, View};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// How often a push checks the state of its deploys.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the output of a build may take to arrive after the end of its rollout.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a rollout may be queued before the client is told.
const QUEUED_NOTICE: Duration = Duration::from_secs(10);
/// How long a rollout is followed.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(3600);
/// How long a client may leave messages unread before it gets no more of them.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends progress messages to a client that accepts them.
#[derive(Default)]
pub(crate) struct Sideband {
    sender: Option<mpsc::Sender<Vec<u8>>>,
    is_disconnected: AtomicBool,
}

impl Sideband {
    pub(crate) fn new(sender: Option<mpsc::Sender<Vec<u8>>>) -> Self {
        Sideband {
            sender,
            is_disconnected: AtomicBool::new(false),
        }
    }

    pub(crate) async fn write_line(&self, line: &str) {
        self.write(format!("{line}\n").as_bytes()).await;
    }

    async fn write(&self, bytes: &[u8]) {
        if let Some(sender) = &self.sender
            && !self.is_disconnected.load(Relaxed)
        {
            // The push continues without a client that has left or stalled.
            let sent = sender
                .send_timeout(packets::on(Band::Progress, bytes), READ_TIMEOUT)
                .await;
            self.is_disconnected.store(sent.is_err(), Relaxed);
        }
    }
}

/// How a deploy ended, as far as it was followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Serves,
    Failed,
    Superseded,
    Paused,
    /// It was still in progress after [`FOLLOW_TIMEOUT`], or when this node began to shut down.
    Unknown,
}

/// Follows the deploy of an app that was queued from a revision on, if there is one.
pub(crate) async fn rollout(
    context: &Context,
    app: &Name,
    since: Revision,
    sideband: &Sideband,
) -> Option<Outcome> {
    let reader = &context.reader;
    let recent = reader
        .read(|view| instances::rollouts(view, app, None, 10))
        .items
        .into_iter();
    let (number, _) = recent
        .rev()
        .find(|(_, it)| it.created >= since && matches!(it.kind, Kind::Deploy { .. }))?;
    for (service, _) in reader.read(|view| apps::members(view, app)) {
        Box::pin(rollout(context, &service, since, sideband)).await;
    }
    let mute = Sideband::default();
    let sideband = if context.may_read(app) { sideband } else { &mute };
    sideband.write_line(&format!("{app}: rollout {number}")).await;
    let mut warnings = Vec::new();
    let followed = tokio::time::timeout(
        FOLLOW_TIMEOUT,
        steps(context, app, number, sideband, &mut warnings),
    );
    let followed = context.shutdown.run_until_cancelled(followed).await;
    for line in warnings {
        sideband.write_line(&format!("{app}: {line}")).await;
    }
    let rollout = match followed {
        Some(Ok(Some(rollout))) => rollout,
        unfinished => {
            let (outcome, state) = match unfinished {
                Some(Ok(_)) => (Outcome::Paused, "paused"),
                _ => (Outcome::Unknown, "still in progress"),
            };
            let line = format!(
                "{app}: the rollout is {state}; check its progress with `onward rollout get {app} {number}`"
            );
            sideband.write_line(&line).await;
            return Some(outcome);
        }
    };
    // A release that has failed may need more than its failure names.
    for line in reader.read(|view| notes(view, app, &rollout)) {
        sideband.write_line(&format!("{app}: {line}")).await;
    }
    let release = rollout.release.filter(|_| rollout.step == Step::Done);
    let Some((release, commit)) = release.zip(rollout.commit.clone()) else {
        let reason = rollout.reason.as_deref().unwrap_or_default();
        let serves = reader.read(|view| what_serves(view, app));
        let output = reader.read(|view| failed_output(view, app, &rollout));
        let output = output.map(|which| format!("{app}: full output: onward logs {app} {which}\n"));
        let lines = format!(
            "{app}: rollout {number} {}: {reason}\n{}{app}: {serves}",
            rollout.step,
            output.unwrap_or_default()
        );
        sideband.write_line(&lines).await;
        return Some(match rollout.step {
            Step::Superseded => Outcome::Superseded,
            _ => Outcome::Failed,
        });
    };
    sideband
        .write_line(&format!(
            "{app}: release {release} is serving commit {}",
            short(&commit)
        ))
        .await;
    for url in context.api.urls(app) {
        sideband.write_line(&format!("{app}: {url}")).await;
    }
    Some(Outcome::Serves)
}

/// The notes on a rollout's release, except for what was detected.
fn notes(view: &dyn View, app: &Name, rollout: &Rollout) -> Result<Vec<String>, Fault> {
    let Some(number) = rollout.release else {
        return Ok(Vec::new());
    };
    let row = releases::get(view, app, number)?;
    let lineage = row.map(|row| row.spec.lineage).unwrap_or_default();
    let shown = lineage.detection.unwrap_or_default().summary;
    let notes = lineage
        .findings
        .notes
        .into_iter()
        .filter(|note| !shown.contains(note));
    Ok(Vec::from_iter(notes.map(|note| {
        if note.starts_with("warning: ") {
            note
        } else {
            format!("note: {note}")
        }
    })))
}

/// The option of `onward logs` that selects the output of a rollout's failed step.
fn failed_output(view: &dyn View, app: &Name, rollout: &Rollout) -> Result<Option<String>, Fault> {
    let is_group = apps::get(view, app)?.is_some_and(|row| row.spec.is_group());
    if rollout.step != Step::Failed || is_group {
        return Ok(None);
    }
    let mut steps = rollout.trail.iter().rev().map(|it| it.step);
    Ok(match steps.find(|step| *step != Step::Failed) {
        Some(Step::Building) => rollout.build.map(|number| format!("--build {number}")),
        Some(Step::Starting | Step::Checking | Step::Switching) => {
            // The previous release of a single-instance app may have started again since.
            let serving = instances::serving(view, app)?.unwrap_or_default();
            let all = serving.live.iter().chain(&serving.ended);
            let own = all.filter(|(release, _)| Some(*release) == rollout.release);
            own.map(|(_, ordinal)| ordinal)
                .max()
                .map(|ordinal| format!("--instance {ordinal}"))
        }
        _ => None,
    })
}

/// Shows the steps of a rollout, and returns it when it has finished. Returns `None` if it is paused or deleted.
///
/// The `warnings` of detection are left for the end, because the build's output would bury them.
async fn steps(
    context: &Context,
    app: &Name,
    number: RolloutNumber,
    sideband: &Sideband,
    warnings: &mut Vec<String>,
) -> Option<Rollout> {
    let reader = &context.reader;
    let read = || reader.read(|view| instances::rollout(view, app, number));
    let mut steps_shown = 0;
    let mut is_build_shown = false;
    let mut notice_at = Some(Instant::now() + QUEUED_NOTICE);
    loop {
        let rollout = read()?;
        for entry in rollout.trail.iter().skip(steps_shown) {
            if entry.step == Step::Building && !is_build_shown {
                let ended = async {
                    while read().is_some_and(|it| !it.step.is_end()) {
                        tokio::time::sleep(POLL_INTERVAL).await;
                    }
                    tokio::time::sleep(LAST_OUTPUT_TIMEOUT).await;
                };
                is_build_shown = true;
                for line in reader.read(|view| detection_summary(view, app, &rollout)) {
                    if line.starts_with("warning: ") {
                        warnings.push(line);
                    } else {
                        sideband.write_line(&format!("  {line}")).await;
                    }
                }
                tokio::select! {
                    _ = build(context, app, &rollout, sideband) => {}
                    () = ended => {}
                }
            } else if !entry.step.is_end() && entry.step != Step::Queued {
                let node = entry.node.map(|node| format!(" (node {node})"));
                let line = format!("  {}{}", entry.step, node.unwrap_or_default());
                sideband.write_line(&line).await;
            }
        }
        steps_shown = rollout.trail.len();
        if rollout.step.is_end() {
            return Some(rollout);
        }
        if rollout.step == Step::Queued
            && steps_shown > 1
            && reader.read(|view| apps::get(view, app))?.spec.paused
        {
            return None;
        }
        if rollout.step == Step::Queued && notice_at.take_if(|at| *at <= Instant::now()).is_some() {
            let notice = "  queued: waiting for a node or an earlier rollout; see `onward status`";
            sideband.write_line(notice).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// What was detected, without the warnings of the previous release. Until the app has served, this includes the add-ons that it
/// may lack.
fn detection_summary(view: &dyn View, app: &Name, rollout: &Rollout) -> Result<Vec<String>, Fault> {
    // The declaration moves from the rollout to its release.
    let spec = match (&rollout.kind, rollout.release) {
        (Kind::Deploy { spec: Some(spec), .. }, _) => Some(Spec::clone(spec)),
        (_, Some(number)) => releases::get(view, app, number)?.map(|release| release.spec),
        _ => None,
    };
    let Some(mut spec) = spec else {
        return Ok(Vec::new());
    };
    let detection = spec.lineage.detection.take().unwrap_or_default();
    let mut lines = detection.summary;
    let serves = instances::serving(view, app)?.and_then(|serving| serving.release);
    if let Some(number) = serves.filter(|_| serves != rollout.release) {
        let known = releases::get(view, app, number)?.and_then(|release| release.spec.lineage.detection);
        let known = known.unwrap_or_default().summary;
        lines.retain(|line| !line.starts_with("warning: ") || !known.contains(line));
    } else {
        let mut provided = addons::required(view, &spec)?;
        provided.extend(addons::of_app(view, app)?.into_iter().map(|(id, _)| id.kind));
        for kind in detection.clients.iter().filter(|kind| !provided.contains(*kind)) {
            lines.push(format!(
                "found a client library for {kind}; if the app needs a server, run `onward addon add {app} {kind}`"
            ));
        }
    }
    Ok(lines)
}

/// Shows the output of a rollout's build while it runs.
async fn build(context: &Context, app: &Name, rollout: &Rollout, sideband: &Sideband) -> Option<()> {
    let number = rollout.build?;
    let row = context.reader.read(|view| builds::get(view, app, number))?;
    if matches!(row.state, builds::State::Succeeded { .. }) && row.modified < rollout.created {
        sideband.write_line(&format!("  reusing build {number}")).await;
        return None;
    }
    sideband.write_line("  building").await;
    let mut output = loop {
        match context.api.build_output(app, number) {
            Some(output) => break output,
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    };
    while let Some(bytes) = output.next().await {
        sideband.write(&bytes).await;
    }
    Some(())
}
