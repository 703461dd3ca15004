//! Prepares the orders that start instances. On an agent, it keeps them in memory to restart crashed instances without a server.

use crate::Link;
use crate::environment::Environment;
use crate::failure::Failure;
use crate::programs::Programs;
use onward_node::{CallError, Live};
use onward_runner_drivers::{InstanceId, Order, Program, Registry};
use onward_statemachine::deployments::apps::{ProcessName, Spec};
use onward_statemachine::deployments::instances::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The delay before the first restart of an instance, which doubles up to the maximum.
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The grace period of the child processes of a crashed instance.
const GRACE: Duration = Duration::from_secs(5);

/// The variables that list the GPUs of a replica.
const GPU_VARIABLES: [&str; 3] = ["ONWARD_GPUS", "CUDA_VISIBLE_DEVICES", "NVIDIA_VISIBLE_DEVICES"];

/// Lets a runner restart instances while it cannot reach any server. Clones share the values.
#[derive(Clone, Default)]
pub struct Offline {
    /// Set by the runner's host.
    pub is_cut_off: Live<bool>,
    /// The serving instances whose process differs from the assignment's. Set by the runner.
    pub restarted: Live<BTreeMap<InstanceId, Process>>,
}

pub(crate) struct Orders {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) programs: Arc<Programs>,
    pub(crate) environment: Arc<Environment>,
    pub(crate) ingress: Arc<dyn crate::LocalIngress>,
    pub(crate) offline: Option<Offline>,
    /// Each order with the delay before its next restart. Orders contain secrets, so they are never written to disk.
    pub(crate) kept: Mutex<BTreeMap<InstanceId, (Order, Duration)>>,
}

impl Orders {
    fn kept(&self) -> MutexGuard<'_, BTreeMap<InstanceId, (Order, Duration)>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn prepare(
        &self,
        id: &InstanceId,
        process: &ProcessName,
        spec: &Spec,
        program: Program,
    ) -> Result<Order, Failure> {
        self.environment.writers.check_replica(&id.app)?;
        let reader = format!("app/{}/{}/{}", id.app, id.release, id.ordinal);
        let (mut env, user) = self
            .environment
            .of_program(&id.app, spec, Some(process), &program, reader)
            .await?;
        env.insert("ONWARD_PROCESS".to_owned(), process.0.clone());
        let mut program = program.of_process(spec.process(process));
        self.programs
            .set_up((&id.app, id.release), spec, &mut program, &mut env)
            .await?;
        if let Program::Tree { port, .. } = &mut program {
            port.take_if(|_| !process.is_web());
        }
        let assignment = self.link.assignment();
        if let (Program::Image(contained), Some(app)) = (&mut program, assignment.apps.get(&id.app)) {
            let spec = app.running_as(id.release);
            contained.pod.is_web = process.is_web();
            contained.setup.updates_volumes = spec.origin().image().is_none() && spec.service.is_none();
            if process.is_web() {
                contained.setup.udp_address = Some(self.programs.udp_address(&spec)?);
                if spec.needs_port_filter() {
                    let ports = Vec::from_iter(spec.container.options.udp_ports.keys().copied());
                    self.ingress.filter_udp(&id.app, ports).await.map_err(|error| {
                        Failure::permanent(format!(
                            "cannot apply `allow_from` to the app's UDP ports: {error}"
                        ))
                    })?;
                }
            }
            contained.pod.is_single = spec.process(process).is_single();
            contained.pod.reserve = spec.reserve_of(process);
        }
        if let Some(gpus) = assignment
            .apps
            .get(&id.app)
            .and_then(|app| app.gpus.get(&id.ordinal))
        {
            env.extend(GPU_VARIABLES.map(|name| (name.to_owned(), gpus.join(","))));
            if let Program::Image(contained) = &mut program {
                contained.gpus.clone_from(gpus);
            }
        }
        let order = Order {
            id: id.clone(),
            program,
            env,
            user,
        };
        if self.offline.is_some() {
            self.kept().insert(id.clone(), (order.clone(), BACKOFF_MIN));
        }
        Ok(order)
    }

    /// Prepares the order of an instance that an earlier process of this node started.
    pub(crate) async fn recover(&self, id: &InstanceId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some((app, instance)) = assignment.instance(id) else {
            return Ok(());
        };
        let prepared = async {
            let assigned = app
                .releases
                .get(&id.release)
                .ok_or_else(|| Failure::release_gone(id.release))?;
            let program = self.programs.of_release(&id.app, assigned).await?;
            self.prepare(id, &instance.process_name, &assigned.release.spec, program)
                .await
        };
        Ok(prepared.await.map(drop)?)
    }

    /// Drops the orders of instances that are no longer assigned, and lists the others.
    pub(crate) fn retain_assigned(&self) -> BTreeSet<InstanceId> {
        let assignment = self.link.assignment();
        let mut kept = self.kept();
        kept.retain(|id, _| assignment.instance(id).is_some());
        kept.keys().cloned().collect()
    }

    /// Starts a crashed instance again under the same ID.
    pub(crate) async fn restart(&self, id: &InstanceId) -> Result<(), CallError> {
        let next = self.kept().get_mut(id).map(|(order, backoff)| {
            let delay = std::mem::replace(backoff, (*backoff * 2).min(BACKOFF_MAX));
            (order.clone(), delay)
        });
        let Some((order, delay)) = next else { return Ok(()) };
        let reason = crate::steps::exit_reason(self.drivers.status(id).await).unwrap_or_default();
        tracing::warn!(instance = %id, ?delay, "restarting a crashed instance while no server is reachable");
        self.drivers.stop(id, GRACE).await.map_err(CallError::transient)?;
        tokio::time::sleep(delay).await;
        if !self
            .programs
            .data
            .is_unchanged(self.link.assignment().data_owner(&id.app))
            .await
        {
            return Err(CallError::Transient(format!(
                "cannot restart {id}: the app's data directory is missing or empty"
            )));
        }
        self.environment.writers.check_replica(&id.app)?;
        // A driver starts an instance only once. This also deletes the log, whose end is in `reason`.
        self.drivers.forget(id).await;
        self.drivers.start(order).await.map_err(CallError::transient)?;
        let note = format!("onward: restarted while no server was reachable; before that, {reason}\n");
        self.drivers.append_log(id, &note).await;
        Ok(())
    }
}
