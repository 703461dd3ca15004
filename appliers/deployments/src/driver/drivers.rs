//! The drivers of a node as one: an instance belongs to the driver for its kind of program.

use super::container::{ContainerDriver, HealthCheck};
use super::process::{HALTED, ProcessDriver};
use super::site::SiteDriver;
use super::{
    Driver, DriverError, Exec, ExecTarget, InstanceId, Order, Program, Status, WITH_CLUSTER, procfs,
};
use crate::commands::Running;
use onward_node::BoxFuture;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) struct Drivers {
    pub(crate) processes: ProcessDriver,
    pub(crate) containers: ContainerDriver,
    pub(crate) sites: SiteDriver,
}

/// The driver that an instance belongs to.
enum Kind {
    Process,
    Container,
    Site,
}

impl Drivers {
    fn kind(&self, id: &InstanceId) -> Kind {
        match (self.containers.has(id), self.sites.has(id)) {
            (true, _) => Kind::Container,
            (_, true) => Kind::Site,
            _ => Kind::Process,
        }
    }
}

impl Driver for Drivers {
    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        match &order.program {
            Program::Tree { .. } => self.processes.start(order),
            Program::Site { site, address, .. } => {
                let started = self.sites.start(&order.id, site.clone(), *address);
                Box::pin(async move { started })
            }
            Program::Image(contained) => {
                let contained = contained.clone();
                Box::pin(
                    async move { Box::pin(self.containers.start(&order.id, &contained, &order.env)).await },
                )
            }
        }
    }

    fn status(&self, id: &InstanceId) -> Status {
        let status = match self.kind(id) {
            Kind::Container => self.containers.status(id),
            Kind::Site => self.sites.status(id),
            Kind::Process => self.processes.status(id),
        };
        match status {
            Status::Exited { .. } if self.processes.home(id).join(HALTED).exists() => Status::Exited {
                reason: WITH_CLUSTER.to_owned(),
            },
            status => status,
        }
    }

    fn health_check(&self, id: &InstanceId) -> Option<HealthCheck> {
        self.containers.health_check(id)
    }

    fn is_unhealthy(&self, id: &InstanceId) -> bool {
        self.containers.is_unhealthy(id)
    }

    fn activity(&self, id: &InstanceId) -> procfs::Activity {
        match self.kind(id) {
            Kind::Container => self.containers.activity(id),
            Kind::Site => procfs::Activity::default(),
            Kind::Process => self.processes.activity(id),
        }
    }

    fn stop(&self, id: &InstanceId, grace: Duration) -> BoxFuture<'_, Result<(), DriverError>> {
        match self.kind(id) {
            Kind::Container => {
                let id = id.clone();
                Box::pin(async move { self.containers.stop(&id, grace).await })
            }
            Kind::Site => {
                self.sites.stop(id);
                Box::pin(async { Ok(()) })
            }
            Kind::Process => self.processes.stop(id, grace),
        }
    }

    fn forget(&self, id: &InstanceId) {
        self.processes.forget(id);
        self.containers.forget(id);
        self.sites.forget(id);
    }

    fn known(&self) -> Vec<InstanceId> {
        let mut known = [self.processes.known(), self.containers.known()].concat();
        known.sort();
        known.dedup();
        known
    }

    fn log_file(&self, id: &InstanceId) -> PathBuf {
        self.processes.log_file(id)
    }

    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<Running, DriverError>> {
        let kind = match &exec.place {
            ExecTarget::Beside(id) => self.kind(id),
            ExecTarget::Alone {
                program: Program::Image(_),
                ..
            } => Kind::Container,
            ExecTarget::Alone { .. } => Kind::Process,
        };
        match kind {
            Kind::Container => Box::pin(self.containers.exec(exec)),
            Kind::Site => Box::pin(async { Err(DriverError::NoProcess) }),
            Kind::Process => self.processes.exec(exec),
        }
    }

    fn end_unwatched(&self) {
        // Commands in containers are ended at the first poll of the engine.
        self.processes.end_unwatched();
    }

    fn maintain(&self) {
        self.processes.maintain();
    }
}
