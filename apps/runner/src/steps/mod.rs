//! The steps of a rollout. Each does its work, or finds it done, and is reported under the id of its attempt.

mod check;
mod explain;
mod inspect;
mod launch;
mod release;
mod service;
mod start;

pub(crate) use check::Checker;
pub(crate) use explain::{Explainer, subject};
pub(crate) use launch::STARTING_MAX;
pub(crate) use release::Releaser;
pub(crate) use start::Starter;

use crate::failure::Failure;
use crate::{AssignedApp, AssignedStep, Assignment, Batcher, InstanceReport, Link, Report, StepId};
use onward_node::CallError;
use onward_runner_drivers::{InstanceId, Status};
use onward_runner_host::logs::without_output;
use onward_runner_host::processes::exit;
use onward_statemachine::deployments::apps::Spec;
use onward_statemachine::deployments::instances::{Instance, Progress, Step};
use onward_statemachine::deployments::releases::{self, Release};
use std::sync::Arc;

/// The end of a step: it succeeded, failed, or is no longer wanted.
enum StepEnd {
    Done(Progress),
    /// A delegated build is done.
    HandedBack,
    Failed(Failure),
    Overtaken,
}

impl From<Failure> for StepEnd {
    fn from(failure: Failure) -> Self {
        StepEnd::Failed(failure)
    }
}

/// The part of an assignment that a step works from.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    id: &'a StepId,
    app: &'a AssignedApp,
    step: &'a AssignedStep,
}

impl<'a> Attempt<'a> {
    /// `None` if the rollout has moved on.
    fn find(assignment: &'a Assignment, id: &'a StepId) -> Option<Self> {
        let app = assignment.apps.get(&id.app)?;
        let step = app.step.as_ref()?;
        (step.id(&id.app) == *id).then_some(Attempt { id, app, step })
    }

    /// The end of a step after which this node has the build of a release.
    fn built(self, release: releases::Number) -> StepEnd {
        if self.step.is_delegated {
            StepEnd::HandedBack
        } else {
            StepEnd::Done(Progress::Built { release })
        }
    }

    /// The release that the rollout replaces.
    fn serving(self) -> Option<&'a Release> {
        self.app.release(self.step.serving_release?)
    }

    /// The instance that the rollout is bringing up.
    fn replica(self) -> Option<Replica<'a>> {
        let (id, instance) = self.app.instance(self.step.rollout.instance?)?;
        Some(Replica {
            id,
            instance,
            app: self.app,
        })
    }
}

/// An instance that this node is bringing up.
#[derive(Clone, Copy)]
struct Replica<'a> {
    id: &'a InstanceId,
    instance: &'a Instance,
    app: &'a AssignedApp,
}

pub(crate) struct Steps {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) releaser: Releaser,
    pub(crate) starter: Starter,
    pub(crate) checker: Checker,
    pub(crate) explainer: Explainer,
    pub(crate) reports: Arc<Batcher<InstanceReport>>,
    /// Limits the launched replicas that are starting.
    pub(crate) starting: tokio::sync::Semaphore,
}

impl Steps {
    pub(crate) async fn run(&self, id: &StepId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some(attempt) = Attempt::find(&assignment, id) else {
            return Ok(());
        };
        let StepId {
            app, rollout, step, ..
        } = id;
        let end = match (step, attempt.replica()) {
            (Step::Fetching, _) => Box::pin(self.releaser.fetch(attempt)).await?,
            (Step::Building, _) => Box::pin(self.releaser.build(attempt)).await?,
            (Step::Starting, Some(replica)) => Box::pin(self.starter.start(replica))
                .await
                .unwrap_or_else(StepEnd::Failed),
            (Step::Checking, Some(replica)) if let Some(process) = &replica.instance.process => {
                Box::pin(self.checker.check(replica, process, Some(&attempt.step.rollout))).await
            }
            (Step::Switching, Some(replica)) => Box::pin(self.starter.switch(replica)).await?,
            _ => StepEnd::Overtaken,
        };
        if matches!(step, Step::Fetching | Step::Building) {
            Box::pin(self.releaser.describe_commit(attempt, &end)).await;
        }
        let report = match end {
            StepEnd::Overtaken => return Ok(()),
            StepEnd::HandedBack => Report::BuildHandedBack { step: id.clone() },
            StepEnd::Done(progress) => {
                tracing::info!(%app, %rollout, %step, "rollout step done");
                Report::StepDone {
                    step: id.clone(),
                    progress,
                }
            }
            StepEnd::Failed(Failure { reason, permanent }) => {
                let reason = Box::pin(self.explainer.explain(attempt, reason)).await;
                tracing::warn!(%app, %rollout, %step, reason, permanent, "rollout step failed");
                Report::StepFailed {
                    step: id.clone(),
                    reason,
                    permanent,
                }
            }
        };
        self.link.report(report).await.map(drop)
    }
}

/// Why an instance is not running, if it is not.
pub(crate) fn exit_reason(status: Status) -> Option<String> {
    match status {
        Status::Running(_) => None,
        Status::Exited { reason } => Some(reason),
        Status::Absent => Some("the instance no longer exists on its node".to_owned()),
    }
}

/// Whether this exit completes the work of a service.
pub(crate) fn completes(spec: &Spec, reason: &str) -> bool {
    spec.may_complete() && without_output(reason) == exit(0)
}

/// The failure of an instance that ended before it served.
fn early_exit(reason: String) -> StepEnd {
    let (how, output) = reason.split_at(without_output(&reason).len());
    let advice = match how.strip_prefix("it exited with status ") {
        Some("0") => "; the run command must keep running in the foreground",
        // The shell did not find the program, or could not run it.
        Some("126" | "127") => "",
        _ => return Failure::transient(reason).into(),
    };
    StepEnd::Failed(Failure {
        reason: format!("{how}{advice}{output}"),
        permanent: true,
    })
}
