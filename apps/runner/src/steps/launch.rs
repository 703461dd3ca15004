//! Brings up a launched replica: all steps from its build to its health check, with one report at the end.

use super::{Replica, StepEnd, Steps};
use crate::InstanceReport;
use crate::failure::Failure;
use onward_node::CallError;
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::instances::{LaunchResult, Progress};
use std::pin::pin;
use std::time::Duration;

/// How many replicas a node starts at a time. Many more would compete for the CPU until all of them miss their deadlines.
pub(crate) const STARTING_MAX: usize = 16;
/// How long a replica counts as starting. A slow app must not hold up the others.
const STARTING_TIME: Duration = Duration::from_secs(5);

impl Steps {
    pub(crate) async fn launch(&self, id: &InstanceId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some((app, instance)) = assignment.instance(id) else {
            return Ok(());
        };
        let replica = Replica { id, instance, app };
        let result = match Box::pin(self.bring_up(replica)).await? {
            StepEnd::Done(Progress::Started { process }) => LaunchResult::Ready(process),
            StepEnd::Failed(Failure { reason, permanent }) => {
                let reason = Box::pin(self.explainer.explain_start(replica, &reason))
                    .await
                    .unwrap_or(reason);
                tracing::warn!(instance = %id, reason, permanent, "replica failed to start");
                LaunchResult::Failed { reason, permanent }
            }
            _ => return Ok(()),
        };
        self.reports
            .submit(vec![InstanceReport::Launched {
                id: id.clone(),
                result,
            }])
            .await
    }

    /// Returns the result of starting the replica if the later steps succeed too.
    async fn bring_up(&self, replica: Replica<'_>) -> Result<StepEnd, CallError> {
        let program = match self.starter.program(replica).await {
            Ok(program) => program,
            Err(failure) => return Ok(failure.into()),
        };
        let mut permit = Some(self.starting.acquire().await.map_err(CallError::transient)?);
        let process = match self.starter.run(replica, program).await {
            Ok(StepEnd::Done(Progress::Started { process })) => process,
            other => return Ok(other.unwrap_or_else(StepEnd::Failed)),
        };
        // The check of a worker only waits.
        permit.take_if(|_| !replica.instance.process_name.is_web());
        let checked = {
            let mut check = pin!(self.checker.check(replica, &process, None));
            let early = tokio::time::timeout(STARTING_TIME, &mut check).await;
            drop(permit);
            match early {
                Ok(checked) => checked,
                Err(_) => check.await,
            }
        };
        if !matches!(checked, StepEnd::Done(_)) {
            return Ok(checked);
        }
        Ok(match self.starter.switch(replica).await? {
            StepEnd::Done(_) => StepEnd::Done(Progress::Started { process }),
            other => other,
        })
    }
}
