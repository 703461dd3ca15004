//! Following rollouts to their ends: a line for each step, why attempts failed, and what to type next.

mod services;

use super::declare::is_too_old;
use super::reason::{brief, quoted};
use super::tables::short;
use crate::shell::{Failure, MORE, Result, Session, count, duration, exact, printable};
use clap::Args;
use onward_api_client::client::{Client, Consistency, Paging, WhichLogs};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_figures::Addresses;
use onward_api_client::wire::rollouts::{Failure as Failed, Kind, NewRelease, Passage, Queued, Rollout};
use onward_formats::reason::with_block;
use services::Services;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Whether to follow a rollout.
#[derive(Debug, Clone, Default, Args)]
pub struct Wait {
    /// Return as soon as the rollout is queued
    #[arg(long)]
    no_wait: bool,
    /// How long to wait for the rollout; after this time, it continues in the background
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration, help_heading = MORE)]
    wait: Duration,
}

impl Wait {
    /// Follows a rollout for at most `wait`.
    pub(super) fn up_to(wait: Duration) -> Self {
        Wait { no_wait: false, wait }
    }
}

/// The interval between polls of a rollout.
const LOOK_EVERY: Duration = Duration::from_millis(200);
const POOLS_INTERVAL: Duration = Duration::from_secs(2);

/// Follows a rollout to its end: a line for each step reached, and live progress on a terminal.
pub(crate) async fn follow(
    session: &mut Session<'_>,
    app: &str,
    queued: Stamped<Queued>,
    wait: &Wait,
) -> Result {
    let number = queued.value.rollout;
    let goes_on = format!(
        "rollout {number} of app `{app}` continues in the background; check its progress with `onward \
         rollout get {app} {number}` or cancel it with `onward deploy {app} --cancel`"
    );
    let result = interruptible(watch(session, app, &queued, wait), goes_on).await;
    clear(session);
    result
}

/// Clears the progress line.
fn clear(session: &mut Session<'_>) {
    if session.output.animated() {
        session.output.redraw("");
    }
}

/// Returns early on Ctrl-C, which does not cancel the rollout: `goes_on` is the message that says so.
async fn interruptible(watched: impl Future<Output = Result>, goes_on: String) -> Result {
    tokio::select! {
        result = watched => result,
        heard = tokio::signal::ctrl_c() => {
            heard?;
            Err(Failure::Unknown(goes_on))
        }
    }
}

/// Polls a rollout until it ends or the wait times out.
async fn watch(session: &mut Session<'_>, app: &str, queued: &Stamped<Queued>, wait: &Wait) -> Result {
    let number = queued.value.rollout;
    if wait.no_wait {
        return session
            .output
            .done(queued, |_| format!("{app}: rollout {number} is queued"));
    }
    session.output.step(&format!("{app}: rollout {number}"));
    // A replica that is behind does not know the rollout yet.
    let client = match session.client.consistency() {
        Consistency::Linearizable => session.client.clone(),
        Consistency::Local | Consistency::AtLeast(_) => session
            .client
            .clone()
            .with_consistency(Consistency::AtLeast(queued.revision)),
    };
    let began = Instant::now();
    let mut seen = PrintedProgress::default();
    let mut services = Services::of(&client, app).await;
    loop {
        match client.rollout_get(app, number).await.map_err(Failure::from) {
            Ok(rollout) => {
                match &mut services {
                    Some(services) => services.tell(session, &rollout.value).await,
                    None => seen.tell(session, &rollout.value).await,
                }
                seen.step = Some(rollout.value.step.clone());
                seen.tell_failures(session, &rollout.value).await;
                seen.tell_pending(session, &rollout.value).await;
                if rollout.value.ended {
                    return ended(session, &rollout, services, began.elapsed()).await;
                }
                if waits(&client, &rollout.value).await {
                    clear(session);
                    session.output.message(&format!(
                        "{app}: rollout paused after the first replica; run `onward deploy {app} --resume` \
                         to continue or `onward deploy {app} --cancel` to return to the previous release"
                    ));
                    return Ok(());
                }
            }
            // The rollout continues without this command.
            Err(Failure::Unreachable(why)) => seen.tell_unreachable(session, &why),
            Err(failure) => return Err(failure),
        }
        if began.elapsed() > wait.wait {
            let step = seen.step.as_deref().unwrap_or("queued");
            let waited = wait.wait.as_secs();
            return Err(Failure::Unknown(format!(
                "timed out after {waited} s waiting for rollout {number} of app `{app}` (current step: \
                 {step}); it continues in the background; check its progress with `onward rollout get \
                 {app} {number}` or cancel it with `onward deploy {app} --cancel`"
            )));
        }
        seen.draw(session, began.elapsed());
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The progress of a rollout that has been printed so far.
#[derive(Default)]
struct PrintedProgress {
    passages: usize,
    failures: u32,
    step: Option<String>,
    unreachable: bool,
    frame: usize,
    pending: Option<String>,
    pools_polled: Option<Instant>,
    pool_lines: BTreeSet<String>,
    /// The output of the last failed attempt.
    output: String,
}

impl PrintedProgress {
    async fn tell(&mut self, session: &mut Session<'_>, rollout: &Rollout) {
        self.unreachable = false;
        for place in (self.passages..rollout.trail.len()).filter(|place| !is_handover(rollout, *place)) {
            let mut line = step_line(rollout, place);
            if rollout.trail[place].step == "building" && was_built(&session.client, rollout).await {
                line = line.replacen("building", "reusing ", 1);
            }
            clear(session);
            session.output.step(&line);
        }
        self.passages = self.passages.max(rollout.trail.len());
    }

    /// Prints the attempts that failed since the last poll and are being retried.
    async fn tell_failures(&mut self, session: &mut Session<'_>, rollout: &Rollout) {
        if rollout.failures > self.failures && !rollout.ended {
            let failure = newest_failure(session, rollout).await;
            let (why, output) = failure.map_or_else(Default::default, |failure| {
                let why = format!(": {}", printable(&brief(&failure.reason)));
                (why, quoted(&failure.reason, "      "))
            });
            let next = rollout
                .next_attempt_at
                .map(|at| format!("; retrying at {}", exact(at)));
            let next = next.unwrap_or_default();
            clear(session);
            session
                .output
                .message(&format!("  attempt {} failed{why}{next}", rollout.failures));
            if !output.is_empty() && output != self.output {
                session.output.message(&output);
                self.output = output;
            }
        }
        self.failures = rollout.failures;
    }

    /// Prints why replicas fit on no node, whenever that changes.
    async fn tell_pending(&mut self, session: &mut Session<'_>, rollout: &Rollout) {
        if rollout.node.is_some() {
            return;
        }
        let Ok(app) = session.client.app_get(&rollout.app).await else {
            return;
        };
        if let Some(reason) = app
            .value
            .pending
            .filter(|reason| self.pending.as_ref() != Some(reason))
        {
            clear(session);
            session
                .output
                .message(&format!("  pending: {}", printable(&reason)));
            self.pending = Some(reason);
        }
        if self.pending.is_some() && self.pools_polled.is_none_or(|at| at.elapsed() >= POOLS_INTERVAL) {
            self.pools_polled = Some(Instant::now());
            self.tell_pools(session).await;
        }
    }

    /// Prints what node pools are doing that may end the wait, if the user may see them.
    async fn tell_pools(&mut self, session: &mut Session<'_>) {
        let Ok(pools) = session.client.node_pool_list(Paging::default()).await else {
            return;
        };
        for pool in pools.value.items {
            let starting = pool.machines.iter().filter(|machine| machine.state == "starting");
            let news = starting
                .map(|machine| format!("machine {} is starting", machine.name))
                .chain(pool.error.filter(|_| pool.spec.autoscale));
            for line in news.map(|news| format!("  node pool {}: {news}", pool.spec.name)) {
                if self.pool_lines.insert(line.clone()) {
                    clear(session);
                    session.output.message(&printable(&line));
                }
            }
        }
    }

    fn tell_unreachable(&mut self, session: &mut Session<'_>, why: &str) {
        if !self.unreachable {
            clear(session);
            session.output.message(&format!(
                "  {why}; retrying the status check while the rollout continues"
            ));
        }
        self.unreachable = true;
    }

    fn draw(&mut self, session: &mut Session<'_>, elapsed: Duration) {
        const FRAMES: [&str; 4] = ["-", "\\", "|", "/"];
        if session.output.animated() {
            let step = self.step.as_deref().unwrap_or("queued");
            let frame = FRAMES[self.frame % FRAMES.len()];
            session
                .output
                .redraw(&format!("  {frame} {step} ({:.1} s)", elapsed.as_secs_f64()));
            self.frame += 1;
        }
    }
}

/// Whether the build of a rollout was there before it.
async fn was_built(client: &Client, rollout: &Rollout) -> bool {
    let Some(number) = rollout.build else {
        return false;
    };
    let build = client.build_get(&rollout.app, number).await;
    build.is_ok_and(|build| {
        build.value.state == "succeeded" && build.value.finished_at < Some(rollout.requested_at)
    })
}

/// Whether a rollout is paused after its first copy because its app is set to pause.
async fn waits(client: &Client, rollout: &Rollout) -> bool {
    let between = rollout.step == "queued" && !next_copies(&rollout.trail).is_empty();
    let paused = async || {
        client
            .app_get(&rollout.app)
            .await
            .is_ok_and(|app| app.value.spec.paused)
    };
    between && matches!(rollout.what, Kind::Deploy { .. }) && paused().await
}

/// Why the last attempt of a rollout failed, as far as that can be read now.
async fn newest_failure(session: &Session<'_>, rollout: &Rollout) -> Option<Failed> {
    let page = Paging {
        limit: Some(1),
        cursor: None,
    };
    let failures = session.client.app_failures(&rollout.app, page).await.ok()?;
    let mut failures = failures.value.items.into_iter();
    failures.find(|failure| failure.rollout == rollout.rollout)
}

/// The indexes in the trail where the rollout began its next copy: queued, after the previous copy had switched.
fn next_copies(trail: &[Passage]) -> Vec<usize> {
    let follows = |place: &usize| trail[*place].step == "queued" && trail[place - 1].step == "switching";
    (1..trail.len()).filter(follows).collect()
}

/// Whether a rollout was queued again only because a builder passed it on to the node that runs it.
fn is_handover(rollout: &Rollout, place: usize) -> bool {
    let trail = &rollout.trail;
    rollout.failures == 0
        && place > 0
        && trail[place].step == "queued"
        && trail[place - 1].step != "switching"
}

/// `  building    build 3, commit 1a2b3c4, node 1`
fn step_line(rollout: &Rollout, place: usize) -> String {
    let passage = &rollout.trail[place];
    let copies = next_copies(&rollout.trail);
    let copy = copies.iter().filter(|begins| **begins <= place).count();
    if copies.contains(&place) {
        let node = rollout.trail[place - 1].node.unwrap_or_default();
        return format!(
            "  {:<11} {}, the last on node {node}",
            "live",
            count(copy as u64, "replica")
        );
    }
    let attempts_before = match copy {
        0 => 0,
        _ => rollout.trail[copies[copy - 1]].attempt,
    };
    let mut about = Vec::new();
    match passage.step.as_str() {
        "building" => {
            about.extend(rollout.build.map(|build| format!("build {build}")));
            about.extend(
                rollout
                    .commit
                    .as_deref()
                    .map(|commit| format!("commit {}", short(commit))),
            );
        }
        "starting" | "checking" | "switching" | "draining" => {
            about.extend(rollout.release.map(|release| format!("release {release}")));
        }
        _ => {}
    }
    about.extend(passage.node.map(|node| format!("node {node}")));
    let attempt = passage.attempt.saturating_sub(attempts_before);
    if attempt > 1 && rollout.failures > 0 {
        about.push(format!("attempt {attempt}"));
    }
    format!("  {:<11} {}", passage.step, about.join(", "))
        .trim_end()
        .to_owned()
}

async fn ended(
    session: &mut Session<'_>,
    rollout: &Stamped<Rollout>,
    services: Option<Services>,
    elapsed: Duration,
) -> Result {
    clear(session);
    let Rollout {
        app,
        rollout: number,
        step,
        reason,
        ..
    } = &rollout.value;
    let result = if step == "done" {
        Ok(())
    } else {
        let why = reason.as_deref().unwrap_or("no reason was recorded");
        let mut told = match why.starts_with("cancelled") {
            true => format!("rollout {number} of app `{app}` was {}", printable(why)),
            false => format!(
                "rollout {number} of app `{app}` {step}: {}",
                printable(&brief(why))
            ),
        };
        let output = quoted(why, "    ");
        if !output.is_empty() {
            told = with_block(&told, &output);
        }
        let next = match &services {
            Some(services) => services.what_next(&session.client, app).await,
            None => what_next(&session.client, &rollout.value).await,
        };
        if let Some(next) = next {
            told.push_str(&format!("\n{next}"));
        }
        if services.is_none()
            && matches!(
                failed_step(&rollout.value),
                Some("building" | "starting" | "checking" | "switching")
            )
        {
            let serving = serving(session, app).await;
            session.output.message(&format!("{app}: {serving}"));
        }
        Err(Failure::Refused(told))
    };
    if session.output.structured() {
        session.output.show(rollout, |_| String::new())?;
    } else if result.is_ok() {
        let serving = match (rollout.value.release, rollout.value.commit.as_deref()) {
            (Some(release), Some(commit)) => format!("release {release} is live, commit {}", short(commit)),
            (Some(release), None) => format!("release {release} is live"),
            (None, _) => "done".to_owned(),
        };
        session
            .output
            .message(&format!("{app}: {serving} ({:.1} s)", elapsed.as_secs_f64()));
        let started = rollout
            .value
            .trail
            .iter()
            .any(|passage| passage.step == "starting");
        if rollout.value.what == (Kind::Rollback {}) && !started && services.is_none() {
            session.output.message(&format!(
                "{app}: the release that you rolled back to was already live, because the last deploy \
                 never replaced it; to roll back to an older release, run `onward rollback {app} RELEASE`"
            ));
        }
        if matches!(rollout.value.what, Kind::Deploy { .. }) {
            tell_notes(session, app, Some(&rollout.value)).await;
        } else {
            // The replicas that were replaced may have left files.
            let notes = session.client.app_get(app).await.map(|found| found.value.notes);
            for warning in notes.iter().flatten().filter(|it| it.starts_with("warning: ")) {
                session.output.message(&format!("{app}: {}", printable(warning)));
            }
        }
    }
    result
}

/// Shows an app's notes and where it is reached, as far as that can be read now.
async fn tell_notes(session: &mut Session<'_>, app: &str, rollout: Option<&Rollout>) {
    // The deploy that made the build has shown what was detected.
    let is_repeated = match rollout {
        Some(rollout) => was_built(&session.client, rollout).await,
        None => true,
    };
    let notes = session.client.app_get(app).await.map(|found| found.value.notes);
    for note in notes.unwrap_or_default() {
        let line = format!("{app}: {}", printable(&note));
        if is_repeated && !note.starts_with("warning: ") {
            session.output.step(&line);
        } else {
            session.output.message(&line);
        }
    }
    let Ok(Stamped { value: found, .. }) = session.client.app_addresses(app).await else {
        return;
    };
    let private = found.private.first().cloned();
    match (&urls(found)[..], private) {
        ([], None) => {}
        ([], Some(private)) => session
            .output
            .message(&format!("{app}: reachable from other apps at {private}")),
        (urls, _) => session.output.message(&format!("{app}: {}", urls.join(" "))),
    }
}

/// The URLs to show for an app: those with HTTPS, as in the output of a push.
pub(super) fn urls(addresses: Addresses) -> Vec<String> {
    if addresses.https.is_empty() {
        addresses.urls
    } else {
        addresses.https
    }
}

fn failed_step(rollout: &Rollout) -> Option<&str> {
    let mut steps = rollout.trail.iter().rev().map(|passage| passage.step.as_str());
    steps
        .find(|step| *step != "failed")
        .filter(|_| rollout.step == "failed")
}

/// A hint on where to read the full cause of a failure, depending on the failed step.
async fn what_next(client: &Client, rollout: &Rollout) -> Option<String> {
    let app = &rollout.app;
    match (failed_step(rollout)?, rollout.build) {
        ("building", Some(build)) => Some(format!("full build log: onward logs {app} --build {build}")),
        ("starting" | "checking" | "switching", _) => {
            // `--previous` may be a healthy process, which was stopped because this one failed.
            let instance = last_instance(client, rollout).await;
            // An instance whose image could not be pulled has no output.
            let logs = client
                .app_logs(
                    app,
                    WhichLogs {
                        instance,
                        ..WhichLogs::default()
                    },
                )
                .await;
            if instance.is_some() && logs.is_err_and(|error| error.is_not_found()) {
                return None;
            }
            let which = instance.map_or("--previous".to_owned(), |number| format!("--instance {number}"));
            Some(format!(
                "full output of the failed process: onward logs {app} {which}"
            ))
        }
        _ => None,
    }
}

/// The last instance that a rollout started, if that can be read now.
async fn last_instance(client: &Client, rollout: &Rollout) -> Option<u64> {
    let mut last = None;
    let mut cursor = None;
    loop {
        let page = Paging { limit: None, cursor };
        let page = client.app_instances(&rollout.app, page).await.ok()?.value;
        let started = page
            .items
            .iter()
            .filter(|instance| instance.rollout == rollout.rollout);
        last = last.max(started.map(|instance| instance.instance).max());
        cursor = page.next;
        if cursor.is_none() {
            return last;
        }
    }
}

/// Describes what an app is serving now, as far as that can be read.
pub(crate) async fn serving(session: &Session<'_>, app: &str) -> String {
    match session.client.app_get(app).await {
        Ok(app) => match app.value.serving.active {
            Some(active) => format!("release {} is still serving", active.release),
            None => "no release is serving".to_owned(),
        },
        Err(_) => "the previous release, if any, is still serving".to_owned(),
    }
}

/// Starts releases of all apps at once, and follows them one after the other.
pub(crate) async fn deploy_all(session: &mut Session<'_>, apps: &[String], wait: &Wait) -> Result {
    if apps.is_empty() {
        session
            .output
            .message("nothing to deploy: all apps are up to date");
        return Ok(());
    }
    let goes_on = format!(
        "the rollouts of {} continue in the background; check them with `onward app list` or cancel one \
         with `onward deploy APP --cancel`",
        apps.join(", ")
    );
    let mut all = Vec::new();
    for app in apps {
        for due in due_of(&session.client, app).await? {
            if !all.contains(&due) {
                all.push(due);
            }
        }
    }
    let result = interruptible(watch_all(session, &all, wait), goes_on).await;
    clear(session);
    result
}

/// An app that takes a deploy; of one with environments, those among them that take one.
async fn due_of(client: &Client, app: &str) -> Result<Vec<String>> {
    let found = client.app_get(app).await?.value;
    if let Some(service) = found.spec.service {
        return Ok(vec![service.group]);
    }
    let mut due =
        Vec::from_iter((found.needs_deploy || found.spec.environments.is_empty()).then_some(found.name));
    for environment in found.spec.environments.keys() {
        let found = client.app_get(&format!("{app}-{environment}")).await?.value;
        due.extend(found.needs_deploy.then_some(found.name));
    }
    Ok(due)
}

async fn watch_all(session: &mut Session<'_>, apps: &[String], wait: &Wait) -> Result {
    let mut queued = Vec::new();
    let mut failures = Vec::new();
    for app in apps {
        let asked = match session.client.app_release(app, &NewRelease::default()).await {
            Err(error) if is_too_old(&error) => session.client.app_deploy(app, None).await,
            asked => asked,
        };
        match asked {
            Ok(rollout) => queued.push((app, rollout)),
            Err(error) => failures.push(Failure::from(error)),
        }
    }
    for (app, rollout) in queued {
        if let Err(failure) = watch(session, app, &rollout, wait).await {
            failures.push(failure);
        }
    }
    if failures.len() < 2 {
        return failures.pop().map_or(Ok(()), Err);
    }
    for failure in &failures {
        session.output.failure(failure);
    }
    let told = format!("{} of {} deploys did not complete", failures.len(), apps.len());
    // The overall result: a refusal if there is one; otherwise an unknown outcome takes precedence.
    let kinds: [fn(String) -> Failure; 3] = [Failure::Refused, Failure::Unknown, Failure::Unreachable];
    let is = |kind: &fn(String) -> Failure| {
        let code = kind(String::new()).code();
        failures.iter().any(|failure| failure.code() == code)
    };
    let kind = kinds.into_iter().find(is).unwrap_or(Failure::Usage);
    Err(kind(told))
}
