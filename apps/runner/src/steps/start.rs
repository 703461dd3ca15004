//! Starts an instance, and prepares it for traffic once it is healthy.

use super::{Replica, StepEnd, completes, early_exit, exit_reason};
use crate::Link;
use crate::backups::Backups;
use crate::data::AppData;
use crate::failure::Failure;
use crate::lease::Leases;
use crate::orders::Orders;
use crate::programs::Programs;
use onward_node::CallError;
use onward_runner_drivers::{Program, ProgramKind, Registry, Status};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Process, Progress, State};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) struct Starter {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) programs: Arc<Programs>,
    pub(crate) orders: Arc<Orders>,
    pub(crate) leases: Arc<Leases>,
    pub(crate) data: Arc<AppData>,
    pub(crate) backups: Arc<Backups>,
    pub(crate) fetching: Mutex<BTreeMap<Name, Arc<tokio::sync::Mutex<()>>>>,
}

impl Starter {
    pub(super) async fn start(&self, replica: Replica<'_>) -> Result<StepEnd, Failure> {
        let program = self.program(replica).await?;
        self.leases.renew().await.map_err(Failure::transient)?;
        // If the renewal found the instance withdrawn, it has no lease.
        let assignment = self.link.assignment();
        if assignment
            .instance(replica.id)
            .is_none_or(|(_, row)| row.state != State::Starting)
        {
            return Ok(StepEnd::Overtaken);
        }
        self.run(replica, program).await
    }

    /// The replicas of an app take turns, so that only the first one downloads or makes their build.
    fn turn(&self, app: &Name) -> Arc<tokio::sync::Mutex<()>> {
        let mut fetching = self.fetching.lock().unwrap_or_else(PoisonError::into_inner);
        fetching.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(fetching.entry(app.clone()).or_default())
    }

    pub(super) async fn program(&self, Replica { id, app, .. }: Replica<'_>) -> Result<Program, Failure> {
        let Some(assigned) = app.releases.get(&id.release) else {
            return Err(Failure::release_gone(id.release));
        };
        let _turn = self.turn(&id.app).lock_owned().await;
        let program = self.programs.of_release(&id.app, assigned).await?;
        if program.kind() == ProgramKind::Tree && !self.drivers.can_run(ProgramKind::Tree) {
            let reason = "cannot start the app: it does not use a container, but the node that stores its data only \
                 runs containers (see `driver` in `[apps]`)";
            return Err(Failure::transient(reason));
        }
        Ok(program)
    }

    pub(super) async fn run(
        &self,
        Replica { id, instance, app }: Replica<'_>,
        program: Program,
    ) -> Result<StepEnd, Failure> {
        let release = app
            .release(id.release)
            .ok_or_else(|| Failure::release_gone(id.release))?;
        self.backups
            .check_is_not_behind(&id.app)
            .await
            .map_err(Failure::transient)?;
        let order = self
            .orders
            .prepare(id, &instance.process_name, &release.spec, program)
            .await?;
        match self.drivers.start(order).await.map_err(Failure::transient)? {
            Status::Running(handle) => Ok(StepEnd::Done(Progress::Started {
                process: handle.to_stored(),
            })),
            // It has no address any more, and the exit is reported once the rollout has made it the app's replica.
            Status::Exited { reason } if completes(&release.spec, &reason) => {
                Ok(StepEnd::Done(Progress::Started {
                    process: Process {
                        address: std::net::Ipv4Addr::LOCALHOST.to_string(),
                        port: 0,
                        pid: 0,
                        start_ticks: 0,
                    },
                }))
            }
            Status::Exited { reason } => Ok(early_exit(reason)),
            Status::Absent => Err(Failure::transient("the app's process did not start")),
        }
    }

    /// The report of this step switches the routes. The app's data are reported first, so that they count as missing if this node
    /// is lost right afterwards.
    pub(super) async fn switch(&self, Replica { id, app, .. }: Replica<'_>) -> Result<StepEnd, CallError> {
        if let Some(reason) = exit_reason(self.drivers.status(id).await)
            && !app
                .release(id.release)
                .is_some_and(|it| completes(&it.spec, &reason))
        {
            return Ok(early_exit(reason));
        }
        if let Err(failure) = self.backups.restore_dump(id, &app.declared).await {
            return Ok(failure.into());
        }
        self.data.report_first(&id.app).await?;
        Ok(match self.data.check_may_serve(&id.app) {
            Ok(()) => StepEnd::Done(Progress::Switched),
            Err(failure) => failure.into(),
        })
    }
}
