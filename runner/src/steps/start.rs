//! Starts an instance, and prepares it for traffic once it is healthy.

use super::{Attempt, StepEnd, early_exit, exit_reason};
use crate::Link;
use crate::backups::Backups;
use crate::data::AppData;
use crate::failure::Failure;
use crate::lease::Leases;
use crate::orders::Orders;
use crate::programs::Programs;
use onward_node::CallError;
use onward_runner_drivers::{ProgramKind, Registry, Status};
use onward_statemachine::deployments::instances::{Instance, Progress};
use std::sync::Arc;

pub(crate) struct Starter {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) programs: Arc<Programs>,
    pub(crate) orders: Arc<Orders>,
    pub(crate) leases: Arc<Leases>,
    pub(crate) data: Arc<AppData>,
    pub(crate) backups: Arc<Backups>,
}

impl Starter {
    pub(super) async fn start(&self, attempt: Attempt<'_>) -> Result<StepEnd, Failure> {
        let Some((id, Instance { process_name, .. })) = attempt.instance() else {
            return Ok(StepEnd::Overtaken);
        };
        if let Some(reason) = self.data.missing(&id.app) {
            return Err(Failure::transient(reason));
        }
        let Some(assigned) = attempt.app.releases.get(&id.release) else {
            return Err(Failure::release_gone(id.release));
        };
        let spec = &assigned.release.spec;
        let program = self.programs.of_release(&id.app, assigned).await?;
        if program.kind() == ProgramKind::Tree && !self.drivers.can_run(ProgramKind::Tree) {
            let reason = "cannot start the app: it does not use a container, but the node that stores its data only \
                 runs containers (see `driver` in `[apps]`)";
            return Err(Failure::transient(reason));
        }
        self.leases.renew().await.map_err(Failure::transient)?;
        // If the renewal found the step withdrawn, the instance has no lease.
        if Attempt::find(&self.link.assignment(), attempt.id).is_none() {
            return Ok(StepEnd::Overtaken);
        }
        let order = self.orders.prepare(id, process_name, spec, program).await?;
        match self.drivers.start(order).await.map_err(Failure::transient)? {
            Status::Running(handle) => Ok(StepEnd::Done(Progress::Started {
                process: handle.to_stored(),
            })),
            Status::Exited { reason } => Ok(early_exit(reason)),
            Status::Absent => Err(Failure::transient("the app's process did not start")),
        }
    }

    /// The report of this step switches the routes. The app's data are reported first, so that they count as missing if this node
    /// is lost right afterwards.
    pub(super) async fn switch(&self, attempt: Attempt<'_>) -> Result<StepEnd, CallError> {
        let Some((id, _)) = attempt.instance() else {
            return Ok(StepEnd::Overtaken);
        };
        if let Some(reason) = exit_reason(self.drivers.status(id).await) {
            return Ok(early_exit(reason));
        }
        if let Err(failure) = self.backups.restore_dump(id, &attempt.app.declared).await {
            return Ok(failure.into());
        }
        self.data.report_first(&id.app).await?;
        Ok(StepEnd::Done(Progress::Switched))
    }
}
