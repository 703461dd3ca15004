//! The kinds of work that a recovery pauses.

use super::query::is_paused;
use super::types::PAUSED;
use crate::Command;
use crate::core::{Fault, Millis, Revision, View, every};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, pushes};
use crate::log::system;
use crate::machines::registry::{self, Machine, Selector, Serial, State};
use crate::machines::{boots, power, provisioning, reboots};
use crate::{access, teams};
use serde::{Deserialize, Serialize};
use std::fmt;

/// How many machines are read at a time.
const PAGE: usize = 1000;
/// The ID of [`Work::Tokens`].
pub const TOKENS: &str = "tokens";

/// One request for something that cannot be undone. Its revision or time tells it from a later request for the same
/// object, which is not paused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    RollingReboot {
        round: u64,
    },
    Power {
        serial: Serial,
        order: Revision,
        action: power::Action,
    },
    /// Removing the machine's agent, powering it off, and wiping its disks if it boots.
    Retirement {
        serial: Serial,
        since: Millis,
    },
    /// Installing the machine again if it boots.
    Reinstall {
        serial: Serial,
        since: Millis,
    },
    /// A document that the machine gets once.
    BootOnce {
        serial: Serial,
        document: String,
        since: Millis,
    },
    AddonRemoval {
        id: addons::Id,
        requested: Revision,
    },
    /// Deleting a preview with its add-ons, because the last push to its branch is too long ago.
    PreviewExpiry {
        app: Name,
        pushed: Millis,
    },
    /// Deleting a team with everything that it owns.
    TeamDeletion {
        team: String,
        requested: Revision,
    },
    /// Accepting the tokens that were created before a recovery. The lost part of the log may have revoked any of them.
    Tokens {
        before: Revision,
    },
}

impl Work {
    /// The name by which users resume or cancel it.
    pub fn id(&self) -> String {
        match self {
            Work::RollingReboot { round } => format!("reboot/{round}"),
            Work::Power { serial, .. } => format!("power/{serial}"),
            Work::Retirement { serial, .. } => format!("retirement/{serial}"),
            Work::Reinstall { serial, .. } => format!("reinstall/{serial}"),
            Work::BootOnce { serial, document, .. } => format!("boot-once/{serial}/{document}"),
            Work::AddonRemoval { id, .. } => format!("addon/{}/{}", id.app, id.kind),
            Work::PreviewExpiry { app, .. } => format!("preview/{app}"),
            Work::TeamDeletion { team, .. } => format!("team/{team}"),
            Work::Tokens { .. } => TOKENS.to_owned(),
        }
    }

    pub fn of_order(serial: &Serial, order: &power::Order) -> Work {
        Work::Power {
            serial: serial.clone(),
            order: order.created,
            action: order.action,
        }
    }

    /// What a machine's state asks for.
    fn of_machine(machine: &Machine) -> Option<Work> {
        let (serial, since) = (machine.serial.clone(), machine.status.since);
        match machine.status.state {
            State::Retiring | State::Retired => Some(Work::Retirement { serial, since }),
            State::Updating => Some(Work::Reinstall { serial, since }),
            _ => None,
        }
    }

    /// The expiry of an app, with its time, if the app is a preview that expires.
    pub fn of_preview(view: &dyn View, app: &Name) -> Result<Option<(Work, Millis)>, Fault> {
        let row = apps::get(view, app)?.filter(|row| !row.deleting);
        let Some(apps::Parent {
            app: parent,
            branch: Some(branch),
        }) = row.and_then(|row| row.spec.delivery.parent)
        else {
            return Ok(None);
        };
        let rules = apps::get(view, &parent)?.and_then(|row| row.spec.delivery.previews);
        let mut heads = pushes::watch(view, &parent)?.heads;
        let head = heads.remove(&format!("{}{branch}", pushes::BRANCHES));
        Ok(rules.zip(head).and_then(|(rules, head)| {
            let work = Work::PreviewExpiry {
                app: app.clone(),
                pushed: head.since,
            };
            Some((work, rules.end(head.since)?))
        }))
    }

    /// Whether the request still stands.
    pub(super) fn is_current(&self, view: &dyn View) -> Result<bool, Fault> {
        let current = match self {
            Work::RollingReboot { round } => {
                return Ok(reboots::get(view, *round)?.is_some_and(|row| row.is_interrupted()));
            }
            Work::Power { serial, .. } => power::get(view, serial)?
                .filter(|power| matches!(power.order.state, power::State::Pending { .. }))
                .map(|power| Work::of_order(serial, &power.order)),
            Work::Retirement { serial, .. } | Work::Reinstall { serial, .. } => {
                registry::get(view, serial)?.and_then(|machine| Work::of_machine(&machine))
            }
            Work::BootOnce { serial, .. } => {
                let Some(machine) = registry::get(view, serial)? else {
                    return Ok(false);
                };
                return Ok(boots::pending_once(view, &machine)?.contains(self));
            }
            Work::AddonRemoval { id, .. } => match addons::get(view, id)? {
                Some(row) => removal(view, id, &row)?,
                None => None,
            },
            Work::PreviewExpiry { app, .. } => Work::of_preview(view, app)?.map(|(work, _)| work),
            Work::TeamDeletion { team, requested } => {
                return Ok(teams::suspension(view, team)?.is_some_and(|row| row.deletion == Some(*requested)));
            }
            Work::Tokens { .. } => return Ok(true),
        };
        Ok(current.as_ref() == Some(self))
    }

    /// The command that the work's own area needs to resume it.
    pub fn resumption(&self) -> Option<Command> {
        match *self {
            Work::RollingReboot { round } => Some(Command::Reboots(reboots::Command::Resume { round })),
            _ => None,
        }
    }

    /// The command that withdraws the request, if its area has one.
    pub fn cancellation(&self, view: &dyn View) -> Result<Option<Command>, Fault> {
        Ok(match self.clone() {
            Work::RollingReboot { round } => Some(Command::Reboots(reboots::Command::Cancel { round })),
            Work::Power { serial, order, .. } => Some(Command::Power(power::Command::Report {
                serial,
                order,
                on: None,
                failure: Some("the request was cancelled after a restore".to_owned()),
                permanent: true,
            })),
            Work::AddonRemoval { id, .. } if addons::check_add(view, &id)?.is_none() => {
                Some(Command::Addons(addons::Command::Add { id }))
            }
            Work::TeamDeletion { team, .. } => Some(Command::Teams(teams::Command::Resume { name: team })),
            _ => None,
        })
    }
}

/// What happens if the work is resumed.
impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Work::RollingReboot { round } => {
                write!(f, "reboot the remaining machines of rolling reboot {round}")
            }
            Work::Power { serial, action, .. } => {
                write!(f, "send the power request `{action}` to machine `{serial}`")
            }
            Work::Retirement { serial, .. } => {
                write!(
                    f,
                    "retire machine `{serial}`, which powers it off and may wipe it"
                )
            }
            Work::Reinstall { serial, .. } => {
                write!(f, "reinstall machine `{serial}` at its next network boot")
            }
            Work::BootOnce { serial, document, .. } => {
                write!(f, "serve a one-time {document} document to machine `{serial}`")
            }
            Work::AddonRemoval { id, .. } => write!(f, "delete {id} with its data"),
            Work::PreviewExpiry { app, .. } => write!(f, "delete the expired preview `{app}` with its data"),
            Work::TeamDeletion { team, .. } => write!(f, "delete team `{team}` with its apps and their data"),
            Work::Tokens { .. } => {
                f.write_str("accept the tokens from before the recovery, including any that were revoked in the lost period")
            }
        }
    }
}

/// The tokens that a recovery at this revision suspends, if the cluster requires any.
pub(super) fn tokens(view: &dyn View, before: Revision) -> Result<Option<Work>, Fault> {
    let is_due = system::gate(view)?.feature_level >= access::INVENTORY_FEATURE_LEVEL
        && access::is_required(view)?
        && !access::tokens(view, None, 1)?.items.is_empty();
    Ok(is_due.then_some(Work::Tokens { before }))
}

/// The revision before which tokens are rejected, unless a user has accepted them.
pub(super) fn tokens_paused_before(view: &dyn View) -> Result<Option<Revision>, Fault> {
    Ok(match PAUSED.get(view, &TOKENS.to_owned())?.map(|row| row.work) {
        Some(Work::Tokens { before }) => Some(before),
        _ => None,
    })
}

/// A user who cancels [`Work::Tokens`] revokes those tokens, so that a later recovery cannot offer them again.
pub(crate) fn token_revocations(view: &dyn View) -> Result<Vec<Command>, Fault> {
    let mut commands = Vec::new();
    if let Some(before) = tokens_paused_before(view)? {
        for token in every(|after| access::tokens(view, after, PAGE)) {
            let (name, token) = token?;
            if token.created < before {
                commands.push(Command::Access(access::Command::RevokeToken { name }));
            }
        }
    }
    Ok(commands)
}

/// Whether the retirement or the reinstallation that a machine's state asks for is paused.
pub fn pauses_machine(view: &dyn View, machine: &Machine) -> Result<bool, Fault> {
    // A restore fails every task, so an active wipe was confirmed afterwards.
    let record = provisioning::get(view, &machine.serial)?;
    if record
        .active_task()
        .is_some_and(|task| task.kind == provisioning::Kind::Wipe)
    {
        return Ok(false);
    }
    Work::of_machine(machine).map_or(Ok(false), |work| is_paused(view, &work))
}

pub fn pauses_removal(view: &dyn View, id: &addons::Id, row: &addons::Addon) -> Result<bool, Fault> {
    removal(view, id, row)?.map_or(Ok(false), |work| is_paused(view, &work))
}

/// The removal of an add-on, if it was requested or follows from the deletion of its preview.
fn removal(view: &dyn View, id: &addons::Id, row: &addons::Addon) -> Result<Option<Work>, Fault> {
    let is_due =
        row.is_removing() || row.is_preview && apps::get(view, &id.app)?.is_none_or(|app| app.deleting);
    Ok(is_due.then(|| Work::AddonRemoval {
        id: id.clone(),
        requested: row.requested,
    }))
}

/// The commands that precede [`Begin`](super::Command::Begin) in a restore, for the areas that have a pause of their own.
pub fn interruptions(view: &dyn View) -> Result<Vec<Command>, Fault> {
    let rounds = reboots::running(view)?.into_iter();
    Ok(rounds
        .filter(|(_, row)| row.state == reboots::State::Running)
        .map(|(round, _)| Command::Reboots(reboots::Command::Interrupt { round }))
        .collect())
}

pub(super) fn unfinished(view: &dyn View, now: Millis) -> Result<Vec<Work>, Fault> {
    let mut found = Vec::new();
    for (round, row) in reboots::list(view, None, usize::MAX)?.items {
        if row.is_interrupted() {
            found.push(Work::RollingReboot { round });
        }
    }
    for (serial, order) in power::pending(view)? {
        found.push(Work::of_order(&serial, &order));
    }
    let all = Selector::default();
    for machine in every(|after| registry::list(view, &all, after, PAGE)) {
        let machine = machine?;
        if !has_left_service(view, &machine, now)? {
            found.extend(Work::of_machine(&machine));
        }
        found.extend(boots::pending_once(view, &machine)?);
    }
    for (id, row) in addons::list(view)? {
        found.extend(removal(view, &id, &row)?);
    }
    for (team, requested) in teams::deletions(view)? {
        found.push(Work::TeamDeletion { team, requested });
    }
    for (app, _) in apps::list(view, None, usize::MAX)?.items {
        if let Some((work, end)) = Work::of_preview(view, &app)?
            && end <= now
        {
            found.push(work);
        }
    }
    Ok(found)
}

/// Whether a machine is retired, and nothing will power it off any more.
fn has_left_service(view: &dyn View, machine: &Machine, now: Millis) -> Result<bool, Fault> {
    if machine.status.state != State::Retired {
        return Ok(false);
    }
    let is_off = power::get(view, &machine.serial)?.is_some_and(|power| {
        matches!(power.order.action, power::Action::Off | power::Action::Shutdown)
            && power.order.state == power::State::Done
    });
    Ok(is_off || now.since(machine.status.since) > power::RETIRED_MS)
}
