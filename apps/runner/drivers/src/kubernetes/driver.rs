//! The [`Driver`] implementation for pods.

use super::KubernetesDriver;
use crate::{
    Capabilities, Connections, Driver, DriverError, Exec, Handle, HealthCheck, InstanceId, Order, Program,
    ProgramKind, Stats, Status, local,
};
use futures::stream::BoxStream;
use onward_node::{BoxFuture, Piece, RunningCommand, Start};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Each look at the connections of a pod runs a command in it.
const CONNECTIONS_INTERVAL: Duration = Duration::from_millis(500);

impl KubernetesDriver {
    fn known(&self) -> Vec<InstanceId> {
        self.look(|observed| {
            let of_pods = observed
                .pods
                .values()
                .filter_map(|pod| pod.notes.instance.as_ref());
            BTreeSet::from_iter(of_pods.chain(observed.instances.keys()))
                .into_iter()
                .cloned()
                .collect()
        })
    }
}

impl Driver for KubernetesDriver {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            program: ProgramKind::Image,
            is_available: true,
            exec: true,
            limits_memory: true,
            is_local: false,
        }
    }

    fn recover(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.adopt())
    }

    fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(
                self.watch(),
                self.sweep_periodically(),
                self.0.tracker.timestamp_logs(&self.0.config.directory)
            );
        })
    }

    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        Box::pin(async move {
            let Program::Image(contained) = &order.program else {
                return Err(DriverError::Unsupported(order.program.kind()));
            };
            self.start_instance(&order.id, contained, &order.env).await
        })
    }

    fn status<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Status> {
        Box::pin(self.current_status(id))
    }

    fn stop<'a>(&'a self, id: &'a InstanceId, grace: Duration) -> BoxFuture<'a, Result<(), DriverError>> {
        Box::pin(self.stop_instance(id, grace))
    }

    fn forget<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.0
                .observed
                .send_modify(|observed| drop(observed.instances.remove(id)));
            local::remove_directory(&self.0.config.directory, id).await;
        })
    }

    fn instances(&self) -> BoxFuture<'_, Vec<InstanceId>> {
        Box::pin(async move { self.known() })
    }

    fn exits(&self) -> BoxStream<'static, InstanceId> {
        self.0.tracker.exits()
    }

    fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
        local::logs(&self.0.config.directory, id, start)
    }

    fn append_log<'a>(&'a self, id: &'a InstanceId, text: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(local::append_log(&self.0.config.directory, id, text))
    }

    fn connections(&self, _handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Connections>> {
        Box::pin(async { BTreeMap::new() })
    }

    fn is_in_use<'a>(&'a self, handle: &'a Handle) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let is_in_use = self.has_connections(handle.id()).await.unwrap_or(true);
            if is_in_use {
                tokio::time::sleep(CONNECTIONS_INTERVAL).await;
            }
            is_in_use
        })
    }

    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<RunningCommand, DriverError>> {
        Box::pin(self.attach(exec))
    }

    /// Kubernetes reports no usage, only that a pod has a running process.
    fn stats(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Stats>> {
        let stats = self.look(|observed| {
            let is_running = |id: &&InstanceId| {
                observed
                    .instances
                    .get(*id)
                    .is_some_and(|it| it.handle.is_some() && it.ending.is_none())
            };
            let running = handles.iter().map(Handle::id).filter(is_running);
            running
                .map(|id| {
                    (
                        id.clone(),
                        Stats {
                            process_count: 1,
                            ..Stats::default()
                        },
                    )
                })
                .collect()
        });
        Box::pin(async { stats })
    }

    fn health_check<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Option<HealthCheck>> {
        Box::pin(
            async move { self.look(|observed| observed.pods.get(&self.pod_name(id))?.notes.check.clone()) },
        )
    }
}
