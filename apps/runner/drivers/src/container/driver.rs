//! The [`Driver`] implementation for containers.

use super::{ContainerDriver, Record};
use crate::{
    Activity, Capabilities, Connections, Driver, DriverError, Exec, Handle, HealthCheck, InstanceId, Order,
    Paused, Program, ProgramKind, Stats, Status, local,
};
use futures::stream::BoxStream;
use onward_node::{BoxFuture, Piece, RunningCommand, Start};
use onward_runner_host::processes::Pid;
use onward_runner_host::sockets::Network;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::time::Duration;

impl Driver for ContainerDriver {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            program: ProgramKind::Image,
            is_available: self.shared.engine.is_present(),
            exec: true,
            limits_memory: true,
            is_local: true,
        }
    }

    fn recover(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Containers of commands are removed at the first poll, since the runtime may be down now.
            self.end_execs();
            for (id, seen) in self.seen().iter() {
                self.shared.tracker.observe(id, &seen.status);
            }
        })
    }

    fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(
                self.watch(),
                self.shared.tracker.timestamp_logs(&self.shared.folder)
            );
        })
    }

    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        Box::pin(async move {
            let Program::Image(contained) = &order.program else {
                return Err(DriverError::Unsupported(order.program.kind()));
            };
            Box::pin(self.start_container(&order.id, contained, &order.env)).await
        })
    }

    fn status<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Status> {
        Box::pin(async move { self.current_status(id) })
    }

    fn stop<'a>(&'a self, id: &'a InstanceId, grace: Duration) -> BoxFuture<'a, Result<(), DriverError>> {
        Box::pin(async move {
            if !self.seen().contains_key(id) {
                return Ok(());
            }
            self.stop_container(id, grace).await
        })
    }

    fn layer_bytes<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Option<u64>> {
        Box::pin(async move {
            let name = self.name(id);
            let options = bollard::query_parameters::InspectContainerOptions { size: true };
            let found = self
                .shared
                .engine
                .ask("cannot measure the container", async |docker| {
                    docker.inspect_container(&name, Some(options)).await
                });
            found.await.ok()?.size_rw?.try_into().ok()
        })
    }

    fn forget<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Err(error) = self.store_databases(id).await {
                tracing::warn!(%error, instance = %id, "cannot save the databases of a stopped container");
                return;
            }
            local::remove_directory(&self.shared.folder, id).await;
            self.seen().remove(id);
            self.shared.tracker.exited(id);
        })
    }

    fn instances(&self) -> BoxFuture<'_, Vec<InstanceId>> {
        Box::pin(async move { self.known() })
    }

    fn exits(&self) -> BoxStream<'static, InstanceId> {
        self.shared.tracker.exits()
    }

    fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
        local::logs(&self.shared.folder, id, start)
    }

    fn append_log<'a>(&'a self, id: &'a InstanceId, text: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(local::append_log(&self.shared.folder, id, text))
    }

    fn connections(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Connections>> {
        Box::pin(local::connections(handles))
    }

    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<RunningCommand, DriverError>> {
        Box::pin(self.attach(exec))
    }

    fn commands(&self, app: &Name) -> Vec<Pid> {
        self.shared.tracker.commands(app)
    }

    fn stats(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Stats>> {
        Box::pin(local::stats(handles))
    }

    fn activity<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Activity> {
        Box::pin(async move {
            let Status::Running(handle) = self.current_status(id) else {
                return Activity::default();
            };
            let pid = handle.pid().pid;
            local::activity(pid, move || {
                Network::of(pid).map(|network| network.pids()).unwrap_or_default()
            })
            .await
        })
    }

    fn pause(&self, handles: Vec<Handle>) -> BoxFuture<'_, Result<Paused, DriverError>> {
        Box::pin(local::pause(handles.iter().map(Handle::pid).collect()))
    }

    fn resume<'a>(&'a self, handle: &'a Handle) -> BoxFuture<'a, ()> {
        Box::pin(local::resume(handle))
    }

    fn health_check<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Option<HealthCheck>> {
        Box::pin(async move { Record::read(&self.home(id))?.check })
    }

    fn is_unhealthy<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let is_reported = self.seen().get(id).is_some_and(|seen| seen.is_unhealthy);
            is_reported && self.health_check(id).await.is_some()
        })
    }
}
