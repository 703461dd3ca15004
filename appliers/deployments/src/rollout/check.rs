//! Whether a new instance may serve: it answers its health check at its assigned address, and has not ended.

use super::act::{ActError, Failure, LOOK, StepEnd, Worker, passing};
use super::backups::Passing;
use crate::driver::usage::Machine;
use crate::driver::{ExecTarget, InstanceId};
use crate::health::Unhealthy;
use crate::logs::{with_output, without_output};
use crate::user::User;
use crate::{elsewhere, health};
use onward_statemachine::deployments::apps::{Health, Name, Probe};
use onward_statemachine::deployments::instances::{Kind, Progress, Rollout};
use std::time::Duration;
use tokio::time::Instant;

/// How long a worker has to run until it counts as well.
const WORKER_RUNS: Duration = Duration::from_secs(2);
/// How often the limits of a starting instance are checked.
const LIMITS_INTERVAL: Duration = Duration::from_secs(2);

impl Worker {
    /// The step that asks an instance until it is healthy.
    pub(super) async fn check(&self, app: &Name, rollout: &Rollout) -> StepEnd {
        let Some((id, instance)) = self.instance_of(app, rollout) else {
            return StepEnd::Overtaken;
        };
        let (Some(process), Some(release)) = (instance.process, self.release(app, id.release)) else {
            return StepEnd::Overtaken;
        };
        let target = health::Target::new(app, &process, &release.spec, self.ingress.domain().as_deref());
        let healthy = async {
            self.until_image_is_healthy(&id, &release.spec.health).await?;
            health::until_healthy(&target, &release.spec.health).await
        };
        let gone = async {
            loop {
                if let Some(reason) = self.gone(&id) {
                    return reason;
                }
                tokio::time::sleep(LOOK).await;
            }
        };
        if !instance.process_name.is_web() {
            let ended = tokio::time::timeout(WORKER_RUNS, gone).await;
            return ended.map_or(StepEnd::Done(Progress::Checked), too_early);
        }
        let by_what = match release.spec.is_contained() {
            true => "`port` of the app says where its image listens".to_owned(),
            false => format!("HOST={}, PORT={}", process.address, process.port),
        };
        let settled_elsewhere = async {
            // Reported once in a deploy: the next attempt gets its full time, in case the app opens more ports.
            if rollout.failures > 0 || !matches!(rollout.kind, Kind::Deploy { .. }) {
                std::future::pending::<()>().await;
            }
            elsewhere::settled(&process, || self.driver.activity(&id)).await
        };
        let over_limit = async {
            loop {
                tokio::time::sleep(LIMITS_INTERVAL).await;
                let Ok(machine) = tokio::task::spawn_blocking(Machine::read).await else {
                    continue;
                };
                let usage = machine.usage(&process);
                if let Some(why) =
                    self.limits
                        .get()
                        .exceeded_by(&usage, &release.spec, &instance.process_name)
                {
                    return why;
                }
            }
        };
        tokio::select! {
            biased;
            reason = gone => too_early(reason),
            why = over_limit => StepEnd::Failed(Failure {
                reason: format!("it {why}"),
                permanent: true,
            }),
            healthy = healthy => match (healthy, self.gone(&id)) {
                (_, Some(reason)) => too_early(reason),
                (Ok(()), None) => StepEnd::Done(Progress::Checked),
                (Err(Unhealthy { reason, is_lasting }), None) => match elsewhere::elsewhere(&process, &self.driver.activity(&id)) {
                    None => StepEnd::Failed(Failure {
                        reason: with_output(&(reason + self.hint(&id)), &self.driver.log_file(&id)),
                        // Each attempt takes the whole time.
                        permanent: is_lasting || rollout.failures > 0,
                    }),
                    Some(found) => StepEnd::Failed(Failure {
                        reason: format!("{}: {by_what}; {reason}", found.reason),
                        permanent: true,
                    }),
                },
            },
            found = settled_elsewhere => StepEnd::Failed(Failure {
                reason: format!("{}: {by_what}", found.reason),
                permanent: found.right_port,
            }),
        }
    }

    /// Runs the HEALTHCHECK of an image until it passes, unless the app has a check of its own. The engine would run it for the
    /// first time after half a minute.
    async fn until_image_is_healthy(&self, id: &InstanceId, health: &Health) -> Result<(), Unhealthy> {
        let Some(check) = self
            .driver
            .health_check(id)
            .filter(|_| health.probe == Probe::Tcp)
        else {
            return Ok(());
        };
        let time = check.start + Duration::from_millis(health.deadline_ms);
        let give_up = Instant::now() + time;
        loop {
            let output = Passing(self.passing_archive());
            let ran = self.run_words(
                ExecTarget::Beside(id.clone()),
                User::own(),
                check.words.clone(),
                &output.0,
            );
            let why = match tokio::time::timeout(check.timeout, ran).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(failure)) => without_output(&failure.reason).to_owned(),
                Err(_) => "it takes too long".to_owned(),
            };
            if Instant::now() > give_up {
                let seconds = time.as_secs();
                return Err(format!("the HEALTHCHECK of its image fails after {seconds} s: {why} (`--ignore healthcheck` leaves it out)").into());
            }
            tokio::time::sleep(Duration::from_millis(health.interval_ms)).await;
        }
    }

    /// Advice for an instance that is not healthy.
    fn hint(&self, id: &InstanceId) -> &'static str {
        match self.driver.activity(id).listens.is_empty() {
            true => "; it opens no port: one that needs none is a worker (`--process NAME=COMMAND`)",
            false => "",
        }
    }

    /// The step whose work is its own report: the switch. The app's data are reported first, so that they count as
    /// missing if this node is lost the next moment.
    pub(super) async fn ready_to_switch(&self, app: &Name, rollout: &Rollout) -> Result<StepEnd, ActError> {
        let Some((id, _)) = self.instance_of(app, rollout) else {
            return Ok(StepEnd::Overtaken);
        };
        if let Some(reason) = self.gone(&id) {
            return Ok(too_early(reason));
        }
        if let Err(failure) = self.restore_dump(&id).await {
            return Ok(failure.into());
        }
        self.report_first_data(app).await?;
        Ok(StepEnd::Done(Progress::Switched))
    }
}

/// The failure of an instance that ended before it served.
pub(super) fn too_early(reason: String) -> StepEnd {
    let (how, output) = reason.split_at(without_output(&reason).len());
    let advice = match how.strip_prefix("it exited with status ") {
        Some("0") => "; the run command has to go on for as long as the app runs, in the foreground",
        // The shell did not find the program, or could not run it.
        Some("126" | "127") => "",
        _ => return passing(reason),
    };
    StepEnd::Failed(Failure {
        reason: format!("{how}{advice}{output}"),
        permanent: true,
    })
}
