//! The tasks, identity and inspected hardware of machines.

mod adopt;
mod convert;

use super::names;
use crate::convert::Convert;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Read, query};
use crate::server::problem::{NO_KEYS, NOT_FOUND, Problem, codes, not_proposed, refused};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::provisioning::{
    Adopted, Adoption, Inspections, OpenTasks, Provisioning, RecoveryKey, Resolution, Task, TaskRequest,
};
use adopt::{adopt, inspections};
use onward_node::ProposeError;
use onward_statemachine::apply::rehearse;
use onward_statemachine::machines::provisioning::{self, Command, Event, FEATURE_LEVEL, Request};
use onward_statemachine::{Command as AnyCommand, Event as AnyEvent, Revision, Stop, system};
use std::collections::BTreeSet;

codes!(provisioning::Refusal {
    /// The machine does not exist.
    NotFound => 404 "task_machine_not_found",
    /// The task is invalid, its disks are ambiguous, or something that it requires is missing.
    Impossible => 409 "machine_task_impossible",
    /// A disk has data, and `overwrite` is not set.
    HasData => 409 "machine_disk_has_data",
    /// The machine already has an active task.
    Busy => 409 "machine_task_active",
    /// The machine has no task that can be retried or canceled.
    Stale => 409 "machine_task_stale",
    /// The machine's identity is in conflict.
    Conflict => 409 "machine_identity_conflict",
    /// A hardware report is too large.
    TooLarge => 413 "machine_hardware_too_large",
});

impl AffectedObjects for Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(self.serial().cloned().map(Subject::Machine));
    }
}

endpoints! {
    tag "machines";
    /// Get a machine's task, installed system, identity conflict and inspected hardware
    PROVISIONING_GET => get, Named(Read, Machine), query<Read>, answer<Provisioning>;
    /// List the tasks of machines that are active or have failed
    MACHINE_TASK_LIST => list, All(Read, Machine), query<Read>, answer<OpenTasks>;
    /// Show the task that a request would create, with its disks
    MACHINE_TASK_PLAN => plan, Named(Write, Machine), logs_who, body<TaskRequest>, answer<Task>;
    /// Inspect, install, reinstall, rescue or wipe a machine
    MACHINE_TASK_CREATE => create, Named(Write, Machine), writes, body<TaskRequest>, done;
    /// Retry a machine's failed task on the same disks
    MACHINE_TASK_RETRY => retry, Named(Write, Machine), writes, query<Confirmed>, done;
    /// Cancel a machine's task
    MACHINE_TASK_CANCEL => cancel, Named(Write, Machine), writes, done;
    /// End a machine's identity conflict
    MACHINE_RESOLVE => resolve, Named(Write, Machine), writes, body<Resolution>, done;
    /// Get the passphrase of a machine's encrypted system
    MACHINE_RECOVERY_KEY => recovery_key, Only(Write, Cluster), logs_who, answer<RecoveryKey>;
    /// List the hardware of unregistered machines
    INSPECTION_LIST => inspections, All(Read, Machine), query<Read>, answer<Inspections>;
    /// Register a discovered machine from its hardware report
    DISCOVERED_ADOPT => adopt, All(Write, Machine), writes, body<Adoption>, answer<Adopted>;
}

async fn get(app: App, Path(serial): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        let Some(machine) = names::find(view, &serial)? else {
            return Ok(None);
        };
        let record = provisioning::get(view, &machine.serial)?;
        Ok(Some(Provisioning {
            task: record
                .task
                .map(|task| convert::task(view, &machine.serial, task))
                .transpose()?,
            system: record.system.and_then(|system| system.image),
            conflict: record.conflict.map(|conflict| conflict.detail),
            hardware: provisioning::hardware(view, &machine)?.map(Convert::convert),
        }))
    });
    found
        .await?
        .or_else(|| NOT_FOUND.because(format!("machine `{serial}` not found")))?
        .answer()
}

async fn list(app: App, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        let mut tasks = Vec::new();
        for (serial, record) in provisioning::open(view)? {
            if let Some(mut task) = record.task.filter(|task| task.phase.is_open()) {
                task.steps = Vec::from_iter(task.steps.pop());
                tasks.push(convert::task(view, &serial, task)?);
            }
        }
        Ok(OpenTasks { tasks })
    });
    found.await?.answer()
}

async fn command(app: &App, serial: &str, request: TaskRequest) -> Result<AnyCommand, Problem> {
    let request: Request = request.try_convert()?;
    if request.kind.installs() && app.dependencies.keys.is_none() {
        return Err(NO_KEYS.because("an installed machine joins as an agent, which requires a cluster with keys; see `onward secure --help`"));
    }
    let serial = names::serial(app, serial).await?;
    Ok(AnyCommand::Provisioning(Command::Request { serial, request }))
}

async fn plan(app: App, Path(serial): Path<String>, call: Call, Json(request): Json<TaskRequest>) -> Answer {
    let command = command(&app, &serial, request).await?;
    app.check(&command)?;
    let mut problem = None;
    let planned = app.read(Fresh::default(), |view| {
        let current = system::gate(view)?.feature_level;
        if current < FEATURE_LEVEL {
            problem = Some(not_proposed(&ProposeError::TooNew {
                needed: FEATURE_LEVEL,
                current,
            }));
            return Ok(None);
        }
        match rehearse(view, app.dependencies.proposer.now(), &call.actor, &command)
            .map(|events| events.into_iter().next())
        {
            Ok(Some(AnyEvent::Provisioning(Event::Requested { serial, task }))) => {
                return convert::task(view, &serial, *task).map(Some);
            }
            Err(Stop::Fault(fault)) => return Err(fault),
            Err(Stop::Refuse(refusal)) => problem = Some(refused(system::clock(view)?.revision, &refusal)),
            Ok(_) => {}
        }
        Ok(None)
    });
    planned
        .await?
        .or_else(|| problem.expect("a request creates a task or is refused"))?
        .answer()
}

async fn create(
    app: App,
    Path(serial): Path<String>,
    call: Call,
    Json(request): Json<TaskRequest>,
) -> Answer {
    app.propose(call, command(&app, &serial, request).await?)
        .await?
        .answer()
}

query! {
    Confirmed {
        /// The ID of the failed task. If the machine has another task by now, the request is refused.
        task: Option<u64>,
    }
}

async fn retry(
    app: App,
    Path(serial): Path<String>,
    call: Call,
    Params(Confirmed { task }): Params<Confirmed>,
) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    app.propose(
        call,
        AnyCommand::Provisioning(Command::Retry {
            serial,
            task: task.map(Revision),
        }),
    )
    .await?
    .answer()
}

async fn cancel(app: App, Path(serial): Path<String>, call: Call) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    app.propose(call, AnyCommand::Provisioning(Command::Cancel { serial }))
        .await?
        .answer()
}

async fn resolve(
    app: App,
    Path(serial): Path<String>,
    call: Call,
    Json(Resolution { accept }): Json<Resolution>,
) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    app.propose(
        call,
        AnyCommand::Provisioning(Command::ResolveConflict { serial, accept }),
    )
    .await?
    .answer()
}

async fn recovery_key(app: App, Path(serial): Path<String>, call: Call) -> Answer {
    let found = app.read(Fresh::default(), |view| {
        let Some(machine) = names::find(view, &serial)? else {
            return Ok(None);
        };
        let record = provisioning::get(view, &machine.serial)?;
        let generation = record
            .system
            .or(record.task.map(|task| task.plan))
            .and_then(|system| system.key_generation);
        Ok(generation.map(|generation| (machine, generation)))
    });
    let found = found.await?.or_else(|| {
        NOT_FOUND.because(format!(
            "Onward has not installed an encrypted system on a machine `{serial}`"
        ))
    })?;
    let (machine, generation) = &found.value;
    let keys = app
        .dependencies
        .disk_keys
        .as_ref()
        .ok_or_else(|| NO_KEYS.because("this server does not serve disk keys"))?;
    let key = keys
        .recovery_key(machine, *generation)
        .map_err(|error| NO_KEYS.because(error.to_string()))?;
    tracing::warn!(serial = %machine.serial, actor = %call.actor, "a machine's recovery key was read");
    found.map(|_| RecoveryKey { key }).answer()
}
