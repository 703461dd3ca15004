use super::checks::{CHECKS, Check, CheckState};
use super::types::*;
use crate::core::{Context, Fault, Revision, Txn, mutant};
use serde::{Deserialize, Serialize};

/// Events of service instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// An instance was registered, or its registration changed. It passes.
    Registered { id: Id, spec: Spec },
    /// A passing instance renewed. Nothing that anyone waits for changed.
    Renewed { id: Id },
    /// An instance became passing or critical.
    HealthChanged { id: Id, health: Health, cause: Cause },
    /// An operator took an instance out of service, or put it back.
    MaintenanceSet {
        id: Id,
        /// Whether it is out of service now.
        on: bool,
    },
    /// An instance is gone.
    Deregistered { id: Id, cause: Cause },
    /// The health check of an instance was set or removed. The instance passes.
    CheckSet { id: Id, check: Option<Check> },
    /// An instance became critical because it failed its check.
    CheckFailed { id: Id, reason: String },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// A client asked for it.
    Asked,
    /// It renewed, or passed its health check.
    Renewed,
    /// It did not renew in time.
    Expired,
}

impl Event {
    /// The instance that the event is about.
    pub fn id(&self) -> &Id {
        match self {
            Event::Registered { id, .. }
            | Event::Renewed { id }
            | Event::HealthChanged { id, .. }
            | Event::MaintenanceSet { id, .. }
            | Event::CheckSet { id, .. }
            | Event::CheckFailed { id, .. }
            | Event::Deregistered { id, .. } => id,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let id = event.id();
    let before = INSTANCES.get(txn, &id.key())?;
    evolve_check(txn, event)?;
    let mut after = match (event, &before) {
        (Event::Registered { spec, .. }, None) => Instance::new(ctx, spec),
        (_, Some(before)) => before.clone(),
        (_, None) => {
            return Err(Fault::invariant(format!(
                "cannot apply a change to a service instance that is not registered: {event:?}"
            )));
        }
    };
    match event {
        Event::Registered { spec, .. } => {
            after.spec = spec.clone();
            after.modified = ctx.revision;
            after.set_health(ctx, Health::Passing);
        }
        Event::Renewed { .. } => after.set_health(ctx, Health::Passing),
        Event::HealthChanged { health, .. } => after.set_health(ctx, *health),
        Event::MaintenanceSet { on, .. } => {
            after.maintenance = *on;
            after.modified = ctx.revision;
        }
        Event::CheckSet { .. } => {
            after.modified = ctx.revision;
            after.set_health(ctx, Health::Passing);
        }
        Event::CheckFailed { .. } => after.set_health(ctx, Health::Critical),
        Event::Deregistered { .. } => return replace(txn, ctx.revision, id, before.as_ref(), None),
    }
    replace(txn, ctx.revision, id, before.as_ref(), Some(&after))
}

fn evolve_check(txn: &mut Txn<'_>, event: &Event) -> Result<(), Fault> {
    let key = event.id().key();
    let failure = match event {
        Event::CheckSet {
            check: Some(check), ..
        } => {
            CHECKS.put(
                txn,
                &key,
                &CheckState {
                    check: check.clone(),
                    failure: None,
                },
            );
            return Ok(());
        }
        Event::CheckSet { check: None, .. } | Event::Deregistered { .. } => {
            if CHECKS.contains(txn, &key)? {
                CHECKS.delete(txn, &key);
            }
            return Ok(());
        }
        Event::CheckFailed { reason, .. } => Some(reason.clone()),
        Event::HealthChanged { .. } | Event::Registered { .. } => None,
        _ => return Ok(()),
    };
    if let Some(row) = CHECKS.get(txn, &key)? {
        CHECKS.put(txn, &key, &CheckState { failure, ..row });
    }
    Ok(())
}

impl Instance {
    fn new(ctx: &Context, spec: &Spec) -> Self {
        Instance {
            spec: spec.clone(),
            health: Health::Passing,
            maintenance: false,
            renewed: ctx.now,
            deadline: None,
            created: ctx.revision,
            modified: ctx.revision,
            health_since: ctx.revision,
        }
    }

    /// Takes note of a sign of health, and sets the deadline that follows from it.
    fn set_health(&mut self, ctx: &Context, health: Health) {
        if health != self.health {
            self.health = health;
            self.health_since = ctx.revision;
        }
        let lasts_ms = match health {
            Health::Passing => {
                self.renewed = ctx.now;
                self.spec.ttl_ms
            }
            Health::Critical => self.spec.deregister_after_ms,
        };
        self.deadline = lasts_ms.map(|ms| mutant::deadline_base(ctx.now).plus(ms));
    }
}

/// The only writer of the three tables: puts `after` where `before` was, and keeps the deadline and the summary true.
fn replace(
    txn: &mut Txn<'_>,
    revision: Revision,
    id: &Id,
    before: Option<&Instance>,
    after: Option<&Instance>,
) -> Result<(), Fault> {
    match after {
        Some(after) => INSTANCES.put(txn, &id.key(), after),
        None => INSTANCES.delete(txn, &id.key()),
    }

    let deadline = |instance: Option<&Instance>| {
        let deadline = instance?.deadline?;
        Some((deadline.0, id.service.clone(), id.instance.clone()))
    };
    let (old, new) = (deadline(before), deadline(after));
    if old != new {
        if let Some(key) = old {
            DEADLINES.delete(txn, &key);
        }
        if let Some(key) = new {
            DEADLINES.put(txn, &key, &());
        }
    }

    let mut service = SERVICES.get(txn, &id.service)?.unwrap_or(Service {
        instances: 0,
        serving: 0,
        created: revision,
        modified: revision,
    });
    let counted = service;
    let serves = |instance: Option<&Instance>| u32::from(instance.is_some_and(Instance::serves));
    service.instances = service.instances + u32::from(after.is_some()) - u32::from(before.is_some());
    service.serving = service.serving + serves(after) - serves(before);
    service.modified = after.map_or(revision, |after| after.changed().max(service.modified));
    if service.instances == 0 {
        SERVICES.delete(txn, &id.service);
    } else if service != counted || before.is_none() {
        SERVICES.put(txn, &id.service, &service);
    }
    Ok(())
}
