//! Whether a new instance may serve: it answers its health check at its assigned address, and has not ended.

use super::explain::usual_cause;
use super::service::has_no_port;
use super::{Replica, StepEnd, completes, early_exit, exit_reason};
use crate::commands::Commands;
use crate::failure::Failure;
use crate::health::{self, Unhealthy};
use crate::platform::Platform;
use crate::scratch::Scratch;
use crate::{Link, LocalIngress, Report, Settings, unsaved_files};
use onward_formats::reason::{last_line, without_output};
use onward_node::Live;
use onward_runner_detect::has_failed_workers;
use onward_runner_drivers::wrong_address::{self, WrongAddress};
use onward_runner_drivers::{ExecTarget, Handle, InstanceId, Registry};
use onward_runner_host::data::{database_in_tmp, suggest_volumes};
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::{GROUPS_FEATURE_LEVEL, Name, Probe, Protocol, Spec};
use onward_statemachine::deployments::instances::{Kind, Process, Progress, Rollout};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::Instant;

/// How long a worker has to run until it counts as well.
pub(super) const WORKER_RUNS: Duration = Duration::from_secs(2);
/// How often the limits of a starting instance are checked.
const LIMITS_INTERVAL: Duration = Duration::from_secs(2);
/// How long a healthy instance has to open its port itself. Some never do, because a daemon listens on their behalf.
const OWN_PORT_TIMEOUT: Duration = Duration::from_secs(10);
const OWN_PORT_INTERVAL: Duration = Duration::from_millis(200);
const COMMAND_NOT_FOUND: [&str; 2] = ["status 126", "status 127"];

pub(crate) struct Checker {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) ingress: Arc<dyn LocalIngress>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) settings: Live<Settings>,
    pub(crate) scratch: Scratch,
}

impl Checker {
    /// The step that asks an instance until it is healthy.
    /// `rollout` is `None` for a launched replica.
    pub(super) async fn check(
        &self,
        Replica { id, instance, app }: Replica<'_>,
        process: &Process,
        rollout: Option<&Rollout>,
    ) -> StepEnd {
        let Some(release) = app.release(id.release) else {
            return StepEnd::Overtaken;
        };
        let is_retry = rollout.is_some_and(|rollout| rollout.failures > 0);
        let is_deploy = matches!(rollout.map(|it| &it.kind), Some(Kind::Deploy { .. }));
        let handle = Handle::from_stored(id.clone(), process.clone());
        let target = health::Target::new(&id.app, process, &release.spec, self.ingress.domain().as_deref());
        let spec = &release.spec;
        self.report_volumes(id, spec).await;
        let healthy = async {
            if spec.service.is_some() {
                return Box::pin(self.until_service_is_ready(id, spec, &target)).await;
            }
            self.until_image_is_healthy(id, spec).await?;
            health::until_healthy(&target, &release.spec.health).await?;
            if is_deploy && spec.detect && spec.protocol == Protocol::Http && spec.health.probe == Probe::Tcp
            {
                self.request_home_page(id, spec, &target).await?;
            }
            if spec.is_contained() || spec.site.is_some() {
                return Ok(());
            }
            let listens =
                tokio::time::timeout(OWN_PORT_TIMEOUT, self.until_listening(id, process.port)).await;
            // The app has chosen this port, and must not get the traffic of another server that way.
            if listens.is_err() && spec.fixed_port().is_some() {
                let reason = format!("port {} belongs to a process that is not the app's", process.port);
                return Err(Unhealthy::from(reason));
            }
            if let Some(rollout) = rollout.filter(|_| is_deploy) {
                self.report_unsaved_files(Replica { id, instance, app }, process.pid, rollout)
                    .await;
            }
            Ok(())
        };
        let gone = async { exit_reason(self.drivers.wait(id).await).unwrap_or_default() };
        if !instance.process_name.is_web() {
            let _ = tokio::time::timeout(WORKER_RUNS, gone).await;
            let ended = exit_reason(self.drivers.status(id).await);
            return ended.map_or(StepEnd::Done(Progress::Checked), early_exit);
        }
        let settled_elsewhere = async {
            // Reported once in a deploy: the next attempt gets its full time, in case the app opens more ports.
            // A database member listens only for Patroni until it is cloned.
            let is_addon = self.link.assignment().serves_addon(&id.app);
            if is_retry || is_addon || spec.service.is_some() || !is_deploy {
                std::future::pending::<()>().await;
            }
            wrong_address::settled(&self.drivers, &handle).await
        };
        let over_limit = async {
            loop {
                tokio::time::sleep(LIMITS_INTERVAL).await;
                let stats = self.drivers.stats(std::slice::from_ref(&handle)).await;
                let limits = self.settings.get().limits;
                let declared_mib = release.spec.process(&instance.process_name).memory_mib;
                if let Some(why) = self
                    .drivers
                    .exceeded_limit(&handle, &stats[id], limits, declared_mib)
                    .await
                {
                    return why;
                }
            }
        };
        let after_exit = |reason: String| {
            if completes(spec, &reason) {
                StepEnd::Done(Progress::Checked)
            } else {
                early_exit(reason)
            }
        };
        let result = tokio::select! {
            biased;
            reason = gone => return after_exit(reason),
            why = over_limit => return Failure::permanent(format!("the instance {why}")).into(),
            result = healthy => result,
            found = settled_elsewhere => return StepEnd::Failed(Failure {
                reason: format!("{}: {}", found.reason, address_advice(&id.app, spec, &found)),
                permanent: found.right_port,
            }),
        };
        if let Some(reason) = exit_reason(self.drivers.status(id).await) {
            return after_exit(reason);
        }
        let Err(Unhealthy {
            mut reason,
            is_lasting,
            ..
        }) = result
        else {
            return StepEnd::Done(Progress::Checked);
        };
        let activity = self.drivers.activity(id).await;
        if !has_no_port(spec)
            && let Some(found) = wrong_address::detect(process, &activity)
        {
            let advice = address_advice(&id.app, spec, &found);
            return Failure::permanent(format!("{}: {advice}; {reason}", found.reason)).into();
        }
        reason += self.platform.diagnose(!activity.listens.is_empty());
        StepEnd::Failed(Failure {
            reason: self.drivers.with_output(&reason, id).await,
            // Each attempt takes the whole time.
            permanent: is_lasting || is_retry,
        })
    }

    /// Servers such as Gunicorn listen before they load the app. If that fails, they exit or keep restarting their workers.
    async fn request_home_page(
        &self,
        id: &InstanceId,
        spec: &Spec,
        target: &health::Target,
    ) -> Result<(), Unhealthy> {
        let deadline = Duration::from_millis(spec.health.deadline_ms);
        match tokio::time::timeout(deadline, health::home_status(target)).await {
            Ok(Some(status)) => self.report_status(id, spec, target, status).await,
            Ok(None) => tokio::time::sleep(WORKER_RUNS).await,
            Err(_) => {
                let problem = format!(
                    "the app has not responded to a request for / within {} s",
                    deadline.as_secs()
                );
                if has_failed_workers(&self.drivers.with_output("", id).await) {
                    let mut unhealthy = Unhealthy::from(format!("{problem}, and its workers exit"));
                    unhealthy.is_lasting = true;
                    return Err(unhealthy);
                }
                self.warn(id, format!("{problem}; see `onward logs {}`", id.app))
                    .await;
            }
        }
        Ok(())
    }

    async fn report_status(
        &self,
        id: &InstanceId,
        spec: &Spec,
        target: &health::Target,
        status: http::StatusCode,
    ) {
        let host = target.host.as_deref().unwrap_or(&target.address);
        let is_guessed = spec.lineage.detection.as_ref().is_some_and(|it| it.run.is_some());
        // An API may have no home page, or require a token.
        let advice = match status.as_u16() {
            400 | 421 => format!("if it should have a page there, add {host} to its allowed hosts"),
            404 if is_guessed => {
                "if it has a home page, the detected start command is wrong, so set `run`".to_owned()
            }
            500 | 502.. => {
                let output = self.drivers.with_output("", id).await;
                let cause = usual_cause(&id.app, spec, &output);
                cause.unwrap_or_else(|| {
                    format!(
                        "see `onward logs {}`, and set a health path to reject such releases",
                        id.app
                    )
                })
            }
            _ => return,
        };
        self.warn(id, format!("the app returned {status} for {host}/; {advice}"))
            .await;
    }

    /// Warns of the data that a process has written during its start, while a volume can still take it over.
    async fn report_unsaved_files(&self, Replica { id, app, .. }: Replica<'_>, pid: u32, rollout: &Rollout) {
        let since = UNIX_EPOCH + Duration::from_millis(rollout.requested_at.0);
        let home = id.home(&self.commands.programs.instances);
        let is_addon = self.link.assignment().serves_addon(&id.app);
        // The end of a replica that is still there reports the same files.
        let has_predecessor = app
            .instances
            .iter()
            .any(|(other, it)| other != id && it.active_from.is_some());
        let found = tokio::task::spawn_blocking(move || {
            let paths = (!is_addon && !has_predecessor).then(|| suggest_volumes(&home));
            (database_in_tmp(pid, since), paths.unwrap_or_default())
        });
        let (database, paths) = found.await.unwrap_or_default();
        if let Some(path) = database {
            self.warn(id, format!("the database {} was written during this deploy; if it is the app's, move it to $DATA_DIR, because /tmp is not backed up and may be emptied at a reboot", path.display())).await;
        }
        if let Some(text) = unsaved_files::early_warning(&id.app, &app.declared, &paths) {
            self.warn(id, text).await;
        }
    }

    /// Warns of the volumes that the start of a replica could not update from its build.
    async fn report_volumes(&self, id: &InstanceId, spec: &Spec) {
        for (name, path) in &spec.container.volumes {
            let seed = self
                .commands
                .programs
                .mounts
                .store
                .seed_of_build(spec.data_owner(&id.app), name, "");
            if let Some(difference) = seed.difference() {
                let advice = "keep the files that you deploy outside of the volume";
                self.warn(id, format!("volume `{name}` at {path} {difference}; {advice}"))
                    .await;
            }
        }
    }

    pub(super) async fn warn(&self, id: &InstanceId, text: String) {
        let text = format!("warning: {text}");
        self.drivers.append_log(id, &format!("onward: {text}\n")).await;
        if self.link.assignment().feature_level >= GROUPS_FEATURE_LEVEL {
            // The replica's log has the warning either way.
            let _ = self.link.report(Report::Note { id: id.clone(), text }).await;
        }
    }

    /// A port is not reserved until the app opens it, so another process may have taken it and passed the health check. The app
    /// then exits, which must happen before it gets any traffic.
    async fn until_listening(&self, id: &InstanceId, port: u16) {
        loop {
            let listens = self.drivers.activity(id).await.listens;
            if listens.iter().any(|address| address.port() == port) {
                return;
            }
            tokio::time::sleep(OWN_PORT_INTERVAL).await;
        }
    }

    /// Runs the HEALTHCHECK of an image until it passes, unless the app has a check of its own. The engine would run it for the
    /// first time after half a minute. Returns whether there is such a check.
    pub(super) async fn until_image_is_healthy(
        &self,
        id: &InstanceId,
        spec: &Spec,
    ) -> Result<bool, Unhealthy> {
        let health = &spec.health;
        if health.probe != Probe::Tcp {
            return Ok(false);
        }
        let Some(check) = self.drivers.health_check(id).await else {
            return Ok(false);
        };
        let time = check.start + Duration::from_millis(health.deadline_ms);
        let began = Instant::now();
        let declared = spec.container.options.health_command.as_ref();
        loop {
            let output = self.scratch.file();
            let ran = self.commands.run(
                ExecTarget::Beside(id.clone()),
                User::own(),
                check.words.clone(),
                &output.0,
            );
            let why = match tokio::time::timeout(check.timeout, ran).await {
                Ok(Ok(())) => return Ok(true),
                Ok(Err(failure)) => failure.reason,
                Err(_) => "timed out".to_owned(),
            };
            let status = without_output(&why);
            // The replica that this one replaces may have stopped, so a mistyped command does not get the whole time.
            let time = match declared.filter(|_| COMMAND_NOT_FOUND.iter().any(|it| status.ends_with(it))) {
                Some(it) => time.min(Duration::from_secs(
                    u64::from(it.interval_s) * u64::from(it.retries),
                )),
                None => time,
            };
            if began.elapsed() > time {
                let (name, seconds) = (health::command_name(spec), time.as_secs());
                let output = if status == why {
                    String::new()
                } else {
                    format!(": {}", last_line(&why))
                };
                let hint = if declared.is_some() {
                    ""
                } else {
                    " (skip it with `--ignore healthcheck`)"
                };
                let mut unhealthy = Unhealthy::from(format!(
                    "{name} is still failing after {seconds} s: {status}{output}{hint}"
                ));
                unhealthy.is_lasting = declared.is_some();
                return Err(unhealthy);
            }
            tokio::time::sleep(Duration::from_millis(health.interval_ms)).await;
        }
    }
}

/// The next step for an app that listens elsewhere than at its assigned address.
fn address_advice(app: &Name, spec: &Spec, found: &WrongAddress) -> String {
    if spec.is_contained() {
        return "set the app's `port` to the port that the image listens on".to_owned();
    }
    let advice = "make the app listen on the address in the environment variables HOST and PORT";
    match found.port.filter(|_| !found.right_port) {
        Some(port) => {
            format!(
                "{advice}, or declare its port with `onward app set {app} --port {port} --single --no-deploy`"
            )
        }
        None => advice.to_owned(),
    }
}
