//! Whether a new instance may serve: it answers its health check at its assigned address, and has not ended.

use super::act::{ActError, Failure, LOOK, StepEnd, Worker, passing};
use crate::logs::{with_output, without_output};
use crate::{elsewhere, health};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Kind, Progress, Rollout};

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
        let healthy = health::until_healthy(&target, &release.spec.health);
        let gone = async {
            loop {
                if let Some(reason) = self.gone(&id) {
                    return reason;
                }
                tokio::time::sleep(LOOK).await;
            }
        };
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
        tokio::select! {
            biased;
            reason = gone => passing(too_early(reason)),
            healthy = healthy => match (healthy, self.gone(&id)) {
                (_, Some(reason)) => passing(too_early(reason)),
                (Ok(()), None) => StepEnd::Done(Progress::Checked),
                (Err(reason), None) => match elsewhere::elsewhere(&process, &self.driver.activity(&id)) {
                    None => passing(with_output(&reason, &self.driver.log_file(&id))),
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

    /// The step whose work is its own report: the switch. The app's data are reported first, so that they count as
    /// missing if this node is lost the next moment.
    pub(super) async fn ready_to_switch(&self, app: &Name, rollout: &Rollout) -> Result<StepEnd, ActError> {
        let Some((id, _)) = self.instance_of(app, rollout) else {
            return Ok(StepEnd::Overtaken);
        };
        if let Some(reason) = self.gone(&id) {
            return Ok(passing(too_early(reason)));
        }
        self.report_first_data(app).await?;
        Ok(StepEnd::Done(Progress::Switched))
    }
}

/// Why an instance ended before it served, for people.
pub(super) fn too_early(reason: String) -> String {
    match reason.starts_with("it exited with status 0") {
        true => {
            let how = without_output(&reason);
            let output = &reason[how.len()..];
            format!(
                "{how}; the run command has to go on for as long as the app runs, in the foreground{output}"
            )
        }
        false => reason,
    }
}
