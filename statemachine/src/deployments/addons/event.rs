use super::options::{CONFIGURATIONS, Options, configuration};
use super::types::*;
use super::{health, replication, shares};
use crate::core::{Context, Fault, Revision, Txn};
use crate::deployments::apps::Name;
use serde::{Deserialize, Serialize};

/// A change of one add-on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Requested {
        id: Id,
        is_preview: bool,
    },
    Assigned {
        id: Id,
        service: Service,
    },
    Ready {
        id: Id,
        instance: Revision,
        variables: Vec<String>,
    },
    Failed {
        id: Id,
        reason: String,
    },
    Removing {
        id: Id,
        is_on_server: bool,
    },
    Removed {
        id: Id,
    },
    /// The app is to be rolled out once the add-on is ready.
    DeployRequested {
        id: Id,
    },
    OptionsRequested {
        id: Id,
        options: Box<Options>,
    },
    OptionsRefused {
        id: Id,
        reason: String,
    },
    UpgradeRequested {
        id: Id,
        upgrade: super::Upgrade,
    },
    Replication {
        id: Id,
        event: replication::Event,
    },
    /// The add-on has returned from the trash, and is requested again.
    Restored {
        id: Id,
        row: Box<Addon>,
        options: Box<Options>,
        retired: Vec<replication::Retired>,
    },
    /// The add-on is to get a new password before it is ready again.
    RotationRequested {
        id: Id,
    },
    /// Its hook cannot change the password.
    RotationRefused {
        id: Id,
    },
    HealthChanged {
        id: Id,
        outage: Option<health::Outage>,
    },
    /// With `None`, the app no longer uses the add-on.
    Shared {
        id: Id,
        app: Name,
        access: Option<shares::Access>,
    },
}

impl Event {
    pub fn id(&self) -> &Id {
        match self {
            Event::Requested { id, .. }
            | Event::Assigned { id, .. }
            | Event::Ready { id, .. }
            | Event::Failed { id, .. }
            | Event::Removing { id, .. }
            | Event::DeployRequested { id }
            | Event::OptionsRequested { id, .. }
            | Event::OptionsRefused { id, .. }
            | Event::UpgradeRequested { id, .. }
            | Event::Replication { id, .. }
            | Event::Restored { id, .. }
            | Event::RotationRequested { id }
            | Event::RotationRefused { id }
            | Event::HealthChanged { id, .. }
            | Event::Shared { id, .. }
            | Event::Removed { id } => id,
        }
    }

    /// The app that owns the add-on.
    pub fn app(&self) -> &Name {
        &self.id().app
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Replication { id, event } => return replication::evolve(txn, ctx, id, event),
        Event::HealthChanged { id, outage } => return health::record(txn, id, outage.as_ref()),
        Event::Shared { id, app, access } => {
            shares::record(txn, id, app, *access);
            return Ok(());
        }
        _ => {}
    }
    let key = event.id().key();
    let mut row = ADDONS.get(txn, &key)?.unwrap_or(Addon {
        state: State::Creating,
        service: None,
        variables: Vec::new(),
        failure: None,
        is_preview: false,
        created: ctx.revision,
        requested: ctx.revision,
        requested_at: ctx.now,
    });
    row.failure = None;
    if matches!(
        event,
        Event::Requested { .. } | Event::OptionsRefused { .. } | Event::Removing { .. }
    ) {
        row.requested = ctx.revision;
        row.requested_at = ctx.now;
    }
    // Servers of earlier releases write no deletion, and all servers must write the same rows.
    if matches!(event, Event::Ready { .. } | Event::Removing { .. }) && DEPLOYS.contains(txn, &key)? {
        DEPLOYS.delete(txn, &key);
    }
    if matches!(event, Event::Ready { .. } | Event::Removed { .. }) && RESTORED.contains(txn, &key)? {
        RESTORED.delete(txn, &key);
    }
    evolve_options(txn, event)?;
    super::password::evolve(txn, ctx, event)?;
    match event {
        // The app's variables do not change.
        Event::RotationRefused { .. } => DEPLOYS.delete(txn, &key),
        Event::OptionsRequested { .. }
        | Event::OptionsRefused { .. }
        | Event::UpgradeRequested { .. }
        | Event::Replication { .. }
        | Event::HealthChanged { .. }
        | Event::Shared { .. } => {}
        Event::Restored {
            id,
            row: former,
            retired,
            ..
        } => {
            row.service.clone_from(&former.service);
            row.variables.clone_from(&former.variables);
            row.is_preview = former.is_preview;
            if let Some(service) = &former.service {
                SERVICES.put(txn, &service.app, id);
            }
            RESTORED.put(txn, &key, &());
            replication::restore(txn, id, retired);
        }
        Event::DeployRequested { .. } | Event::RotationRequested { .. } => DEPLOYS.put(txn, &key, &()),
        Event::Requested { is_preview, .. } => {
            row.state = State::Creating;
            row.is_preview = *is_preview;
        }
        Event::Assigned { id, service } => {
            SERVICES.put(txn, &service.app, id);
            crate::teams::forget_claim(txn, &service.app)?;
            row.service = Some(service.clone());
        }
        Event::Ready {
            instance, variables, ..
        } => {
            row.state = State::Ready { instance: *instance };
            row.variables.clone_from(variables);
        }
        Event::Failed { reason, .. } => row.failure = Some(reason.clone()),
        &Event::Removing { is_on_server, .. } => row.state = State::Removing { is_on_server },
        Event::Removed { id } => {
            if let Some(service) = row.service {
                replication::forget(txn, id, &service.app)?;
                SERVICES.delete(txn, &service.app);
            }
            ADDONS.delete(txn, &key);
            shares::forget(txn, id)?;
            return health::record(txn, id, None);
        }
    }
    ADDONS.put(txn, &key, &row);
    Ok(())
}

fn evolve_options(txn: &mut Txn<'_>, event: &Event) -> Result<(), Fault> {
    let key = event.id().key();
    let mut row = configuration(txn, event.id())?;
    row.upgrade = None;
    match (event, row.requested.take()) {
        (Event::UpgradeRequested { upgrade, .. }, requested) => {
            row.requested = requested;
            row.upgrade = Some(*upgrade);
        }
        (Event::OptionsRequested { options, .. }, _) => {
            row.requested = Some(Options::clone(options));
            row.error = None;
        }
        (Event::OptionsRefused { reason, .. }, _) => row.error = Some(reason.clone()),
        (Event::Restored { options, .. }, _) => row.applied = Options::clone(options),
        (Event::Ready { .. }, Some(requested)) => row.applied = requested,
        (Event::Removed { .. }, _) if CONFIGURATIONS.contains(txn, &key)? => {
            CONFIGURATIONS.delete(txn, &key);
            return Ok(());
        }
        _ => return Ok(()),
    }
    CONFIGURATIONS.put(txn, &key, &row);
    Ok(())
}
