//! The interface between the runner and a runtime, modelled on Nomad's task drivers.

use crate::{
    Activity, Connections, DriverError, Exec, Handle, HealthCheck, InstanceId, Order, Paused, ProgramKind,
    Stats, Status,
};
use futures::stream::BoxStream;
use onward_node::{BoxFuture, Piece, RunningCommand, Start};
use onward_runner_host::processes::Pid;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::time::Duration;

/// What a driver supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    /// The programs that the driver runs.
    pub program: ProgramKind,
    /// Whether new instances may be placed on the driver. An unavailable driver still manages its existing instances.
    pub is_available: bool,
    /// Whether the driver implements [`Driver::exec`].
    pub exec: bool,
    /// Whether the runtime enforces memory limits. Otherwise the runner does, using [`Driver::stats`].
    pub limits_memory: bool,
    /// Whether instances run on this machine, where they can be measured and paused.
    pub is_local: bool,
}

/// Runs instances.
///
/// Lifecycle calls are idempotent and keyed by the instance, so a step that is repeated after a crash finds the result of the first
/// attempt. An instance starts at most once: if it exits, it is replaced rather than restarted. Instances survive a restart of the node.
///
/// Queries do not fail. While its runtime is unreachable, a driver reports the last known state, so that an outage of the runtime
/// is not mistaken for a crash of its instances.
///
/// The default methods suit a driver whose instances have no processes. Every driver must pass `tests/drivers.rs`.
pub trait Driver: Send + Sync + 'static {
    fn capabilities(&self) -> Capabilities;

    /// Adopts the instances of the node's previous process and kills its attached commands. Called once, before any other
    /// asynchronous method.
    fn recover(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Does the driver's background work, such as watching the runtime, for as long as it is polled.
    fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Starts an instance unless it was started before, and returns its status.
    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>>;

    fn status<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Status>;

    /// Asks an instance to exit, and kills it after `grace`. Succeeds for an unknown instance.
    fn stop<'a>(&'a self, id: &'a InstanceId, grace: Duration) -> BoxFuture<'a, Result<(), DriverError>>;

    /// Deletes the records and the log of a stopped instance.
    fn forget<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, ()>;

    /// The instances that this driver owns, running or not.
    fn instances(&self) -> BoxFuture<'_, Vec<InstanceId>>;

    /// The instances that exit from now on. [`Driver::status`] has the reason. A slow reader may miss events.
    fn exits(&self) -> BoxStream<'static, InstanceId>;

    /// The output of an instance from `start` to its current end. To follow the log, call again with the last chunk's `next`.
    /// The stream is empty only if there is no log.
    fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece>;

    /// Adds the node's own lines to the log of an instance, if possible.
    fn append_log<'a>(&'a self, id: &'a InstanceId, text: &'a str) -> BoxFuture<'a, ()>;

    /// The connections to the ports of these instances.
    fn connections(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Connections>>;

    /// Whether an instance that is being drained may still have clients.
    fn is_in_use<'a>(&'a self, handle: &'a Handle) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let connections = self.connections(vec![handle.clone()]).await;
            connections.values().any(|it| it.established > 0)
        })
    }

    /// Starts a command with an attached client.
    fn exec(&self, _exec: Exec) -> BoxFuture<'_, Result<RunningCommand, DriverError>> {
        Box::pin(async { Err(DriverError::NoProcess) })
    }

    /// The first process of each command of an app that runs on this machine.
    fn commands(&self, _app: &Name) -> Vec<Pid> {
        Vec::new()
    }

    /// The resource usage of those instances that can be measured.
    fn stats(&self, _handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Stats>> {
        Box::pin(async { BTreeMap::new() })
    }

    /// The memory of an instance, with shared pages counted once. Slower than [`Driver::stats`], and only called without
    /// [`Capabilities::limits_memory`].
    fn exact_memory_bytes<'a>(&'a self, _handle: &'a Handle) -> BoxFuture<'a, Option<u64>> {
        Box::pin(async { None })
    }

    /// The disk space that an instance occupies outside of the node's directories.
    fn layer_bytes<'a>(&'a self, _id: &'a InstanceId) -> BoxFuture<'a, Option<u64>> {
        Box::pin(async { None })
    }

    /// Where an instance listens and how busy it is, to diagnose a failing start.
    fn activity<'a>(&'a self, _id: &'a InstanceId) -> BoxFuture<'a, Activity> {
        Box::pin(async { Activity::default() })
    }

    /// Prevents instances from writing their data until the result is dropped.
    fn pause(&self, _handles: Vec<Handle>) -> BoxFuture<'_, Result<Paused, DriverError>> {
        Box::pin(async { Ok(Paused::new(())) })
    }

    /// Resumes an instance, regardless of who paused it.
    fn resume<'a>(&'a self, _handle: &'a Handle) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// The health check that the instance's program declares.
    fn health_check<'a>(&'a self, _id: &'a InstanceId) -> BoxFuture<'a, Option<HealthCheck>> {
        Box::pin(async { None })
    }

    /// Whether the runtime reports that [`Driver::health_check`] fails.
    fn is_unhealthy<'a>(&'a self, _id: &'a InstanceId) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }
}
