//! What a drill denies. `applier::drive` holds the appliers that act outside the cluster. The rules here withhold
//! credentials from the others, and refuse requests that would wait for the drill to end.

use super::{Drill, Refusal, last};
use crate::Command;
use crate::core::{Fault, Revision, View};
use crate::deployments::addons::{self, Addon, Id};
use crate::deployments::apps::{self, Name};
use crate::deployments::data::{self, BackupCommand};
use crate::deployments::instances;
use crate::machines::{power, provisioning, reboots};

pub fn drill(view: &dyn View) -> Result<Option<Drill>, Fault> {
    Ok(last(view)?.and_then(|recovery| recovery.drill))
}

pub fn is_drill(view: &dyn View) -> Result<bool, Fault> {
    Ok(drill(view)?.is_some())
}

/// Whether a token that was created at this revision is rejected.
pub(crate) fn suspends_token(view: &dyn View, created: Revision) -> Result<bool, Fault> {
    let through = drill(view)?.and_then(|drill| drill.suspends_tokens);
    let before = super::work::tokens_paused_before(view)?;
    Ok(through.is_some_and(|through| created <= through) || before.is_some_and(|before| created < before))
}

/// The refusal to decrypt a secret, if it gives access to an external add-on or to its server.
pub fn withholds_secret(view: &dyn View, name: &str) -> Result<Option<Refusal>, Fault> {
    if !is_drill(view)? {
        return Ok(None);
    }
    let found = addons::list(view)?.into_iter().find(|(_, row)| {
        row.service.as_ref().is_some_and(|service| {
            service.is_external()
                && (service.secret() == name || service.server_secret.as_deref() == Some(name))
        })
    });
    Ok(found.map(|(id, _)| Refusal::Withheld { id }))
}

/// An add-on whose credentials an app needs and does not get: one of its own, or the one that it is the service app of.
pub fn withheld_addon(view: &dyn View, app: &Name) -> Result<Option<Id>, Fault> {
    if !is_drill(view)? {
        return Ok(None);
    }
    let served = addons::served_by(view, app)?;
    let owner = served.as_ref().map_or(app, |id| &id.app);
    let is_external = |row: &Addon| row.service.as_ref().is_some_and(addons::Service::is_external);
    let found = addons::of_app(view, owner)?.into_iter().find(|(id, row)| {
        is_external(row) && served.as_ref().map_or(!row.is_removing(), |served| served == id)
    });
    Ok(found.map(|(id, _)| id))
}

/// Refuses a command that a drill cannot carry out.
pub(crate) fn check_command(view: &dyn View, command: &Command) -> Result<Option<Refusal>, Fault> {
    match command {
        Command::Power(power::Command::Order { .. })
        | Command::Provisioning(
            provisioning::Command::Request { .. } | provisioning::Command::Retry { .. },
        )
        | Command::Reboots(reboots::Command::Start { .. } | reboots::Command::Resume { .. }) => {
            Ok(is_drill(view)?.then_some(Refusal::Drill))
        }
        Command::Apps(apps::Command::Start { name: app, .. })
        | Command::Instances(
            instances::Command::Deploy { app, .. } | instances::Command::Rollback { app, .. },
        ) => Ok(withheld_addon(view, app)?.map(|id| Refusal::Withheld { id })),
        // The data directory of an app that only uses the add-on can be restored.
        Command::AppData(data::Command::Backups {
            app,
            command: BackupCommand::Ask | BackupCommand::Restore { .. },
        }) if addons::served_by(view, app)?.is_some() => {
            Ok(withheld_addon(view, app)?.map(|id| Refusal::Withheld { id }))
        }
        _ => Ok(None),
    }
}
