//! The [`Driver`] implementation for processes.

use super::{ProcessDriver, processes_of};
use crate::{
    Activity, Capabilities, Connections, Driver, DriverError, Exec, Handle, InstanceId, Order, Paused,
    Program, ProgramKind, Stats, Status, local,
};
use futures::stream::BoxStream;
use onward_node::{BoxFuture, Piece, RunningCommand, Start};
use onward_runner_host::processes::Pid;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::time::Duration;

impl Driver for ProcessDriver {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            program: ProgramKind::Tree,
            is_available: self.is_available,
            exec: true,
            limits_memory: false,
            is_local: true,
        }
    }

    fn recover(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.end_marked();
            self.adopt();
        })
    }

    fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(self.watch_adopted(), self.tracker.timestamp_logs(&self.folder));
        })
    }

    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        Box::pin(async move {
            let Program::Tree {
                run,
                tree,
                path,
                volumes,
                files,
                address,
                port,
            } = &order.program
            else {
                return Err(DriverError::Unsupported(order.program.kind()));
            };
            self.prepare(&order, tree, volumes.clone(), files.clone()).await?;
            self.start_now(&order, run, path, (*address, *port))
        })
    }

    fn status<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Status> {
        Box::pin(async move { self.current_status(id) })
    }

    fn stop<'a>(&'a self, id: &'a InstanceId, grace: Duration) -> BoxFuture<'a, Result<(), DriverError>> {
        Box::pin(self.stop_now(id, grace))
    }

    fn forget<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if self.clear(id).await.unwrap_or(false) {
                local::remove_directory(&self.folder, id).await;
            }
        })
    }

    fn instances(&self) -> BoxFuture<'_, Vec<InstanceId>> {
        Box::pin(self.known())
    }

    fn exits(&self) -> BoxStream<'static, InstanceId> {
        self.tracker.exits()
    }

    fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
        local::logs(&self.folder, id, start)
    }

    fn append_log<'a>(&'a self, id: &'a InstanceId, text: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(local::append_log(&self.folder, id, text))
    }

    fn connections(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Connections>> {
        Box::pin(local::connections(handles))
    }

    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<RunningCommand, DriverError>> {
        Box::pin(self.attach(exec))
    }

    fn commands(&self, app: &Name) -> Vec<Pid> {
        self.tracker.commands(app)
    }

    fn stats(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Stats>> {
        Box::pin(local::stats(handles))
    }

    fn exact_memory_bytes<'a>(&'a self, handle: &'a Handle) -> BoxFuture<'a, Option<u64>> {
        Box::pin(local::exact_memory_bytes(handle))
    }

    fn activity<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Activity> {
        let mark = format!("{}{id}", self.scope);
        Box::pin(local::activity(std::process::id(), move || {
            processes_of(&mark)
                .iter()
                .map(|found| found.process.pid)
                .collect()
        }))
    }

    fn pause(&self, handles: Vec<Handle>) -> BoxFuture<'_, Result<Paused, DriverError>> {
        Box::pin(local::pause(handles.iter().map(Handle::pid).collect()))
    }

    fn resume<'a>(&'a self, handle: &'a Handle) -> BoxFuture<'a, ()> {
        Box::pin(local::resume(handle))
    }
}
