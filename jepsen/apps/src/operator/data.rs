//! Backs up, restores and moves data, and changes databases.

use super::{Call, Done};
use crate::checks::Check;
use crate::checks::known::KnownFault;
use crate::workloads;
use onward_api::wire::app_data::{Backups, Copies};
use onward_statemachine::deployments::addons::{self, Options, Upgrade, replication};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, TaskFiles};
use onward_statemachine::deployments::instances;
use onward_statemachine::{Command, NodeId};
use serde_json::json;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(300);

pub(super) async fn backups(call: &Call, app: &Name) -> Option<Backups> {
    call.api.get(&format!("apps/{app}/backups")).await
}

/// Waits as the CLI does, and returns whether it would report success. `None` if another request may have interfered, because
/// requests have no result of their own.
async fn outcome(call: &Call, app: &Name) -> Option<bool> {
    let (cluster, requests) = {
        let mut state = call.site.lock();
        (state.cluster.id, state.ledger(app).requests)
    };
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let mut state = call.site.lock();
        let backups = state.read(|view| data::backups(view, app));
        let is_deleted = state
            .read(|view| apps::get(view, app))
            .is_none_or(|it| it.deleting);
        if is_deleted || state.cluster.id != cluster || state.ledger(app).requests != requests {
            return None;
        }
        if backups.asked.is_none() && backups.restoring.is_none() {
            return Some(backups.failure.is_none());
        }
    }
}

pub async fn back_up(call: &Call) -> Done {
    let app = call.owner()?;
    let before = call.site.lock().ledger(&app).clone_if_stable();
    call.api.post(&format!("apps/{app}/backups")).await?;
    outcome(call, &app).await.filter(|is_success| *is_success)?;
    let mut state = call.site.lock();
    let newest = state.read(|view| data::backups(view, &app)).kept.pop();
    let is_replicated = state
        .read(|view| replication::get(view, &workloads::database()))
        .is_some();
    if is_replicated
        && state
            .read(|view| instances::serving(view, &app))
            .is_none_or(|it| it.active.is_empty())
    {
        state.excuse(&app, KnownFault::StaleMemberBackup);
    }
    let content = newest
        .and_then(|it| state.unpacked(it.digest, &TaskFiles::None).ok())
        .unwrap_or_default();
    let missing = before?
        .among(&state.ledger(&app).clone_if_stable()?)
        .without(content.content());
    let may_be_empty = state.read(|view| data::directories(view, &app)).may_be_empty;
    if !missing.is_empty() && !may_be_empty {
        state.violate(
            Check::Effects,
            Some(&app),
            format!("a backup of `{app}` has succeeded, and lacks the earlier writes {missing}"),
        );
    }
    Some(())
}

pub async fn verify(call: &Call) -> Done {
    let app = call.owner()?;
    let backup = call.pick(backups(call, &app).await?.backups)?.backup;
    call.api
        .post(&format!("apps/{app}/backups/{backup}/verify"))
        .await
}

pub async fn restore(call: &Call) -> Done {
    let app = call.owner()?;
    let backup = call.pick(backups(call, &app).await?.backups)?.backup;
    call.api
        .send(&format!("apps/{app}/data/restore"), json!({"backup": backup}))
        .await
}

pub async fn restore_default(call: &Call) -> Done {
    call.api
        .post(&format!("apps/{}/data/restore", call.owner()?))
        .await
}

pub async fn recover(call: &Call) -> Done {
    let app = call.owner()?;
    let period = call.pick(backups(call, &app).await?.recoverable)?;
    let to = period.from.0 + (period.until.0 - period.from.0) * call.pick(0..=4)? / 4;
    call.api
        .send(&format!("apps/{app}/data/recover"), json!({"to": to}))
        .await
}

pub async fn undo(call: &Call) -> Done {
    call.api.post(&format!("apps/{}/data/undo", call.owner()?)).await
}

pub async fn move_data(call: &Call) -> Done {
    let app = call.owner()?;
    let node: NodeId = call.pick(Vec::from_iter(
        call.site.lock().hosts.iter().filter_map(|host| host.node),
    ))?;
    let home = || call.site.read(|view| data::get(view, &app)).map(|data| data.node);
    home().filter(|home| *home != node)?;
    call.api
        .send(&format!("apps/{app}/data/move"), json!({"node": node.0}))
        .await?;
    if outcome(call, &app).await? && home().is_some_and(|home| home != node) {
        let text = format!("the move of `{app}` to node {node} has succeeded, and the data is elsewhere");
        call.site.lock().violate(Check::Effects, Some(&app), text);
    }
    Some(())
}

pub(super) async fn spare_copies(call: &Call, app: &Name) -> Option<Vec<String>> {
    let listed: Copies = call.api.get(&format!("apps/{app}/data/copies")).await?;
    Some(
        listed
            .copies
            .into_iter()
            .filter(|it| it.state != "current" && !it.copy.is_empty())
            .map(|it| it.copy)
            .collect(),
    )
}

pub async fn use_copy(call: &Call) -> Done {
    let app = call.owner()?;
    let copy = call.pick(spare_copies(call, &app).await?)?;
    call.api.post(&format!("apps/{app}/data/copies/{copy}/use")).await
}

pub async fn delete_copy(call: &Call) -> Done {
    let app = call.owner()?;
    let copy = call.pick(spare_copies(call, &app).await?)?;
    call.api.delete(&format!("apps/{app}/data/copies/{copy}")).await
}

pub async fn delete_backup(call: &Call) -> Done {
    let app = call.owner()?;
    let backup = call.pick(backups(call, &app).await?.backups)?.backup;
    call.api.delete(&format!("apps/{app}/backups/{backup}")).await
}

pub async fn acknowledge(call: &Call) -> Done {
    call.api
        .post(&format!("apps/{}/data/acknowledge", call.owner()?))
        .await
}

pub async fn start_without_data(call: &Call) -> Done {
    call.api.delete(&format!("apps/{}/data", call.owner()?)).await
}

pub async fn import(call: &Call) -> Done {
    call.api
        .send(
            &format!("apps/{}/data/load", call.owner()?),
            json!({"path": "/tmp/dump"}),
        )
        .await
}

async fn set_replicas(call: &Call, replicas: u32) -> Done {
    let id = workloads::database();
    call.owner()?;
    let options = Options {
        replicas: Some(replicas),
        ..call.site.read(|view| addons::configuration(view, &id)).applied
    };
    call.api
        .propose(Command::Addons(addons::Command::Configure {
            id,
            options: Box::new(options),
        }))
        .await
}

pub async fn replicate(call: &Call) -> Done {
    set_replicas(call, replication::MEMBERS).await
}

pub async fn unreplicate(call: &Call) -> Done {
    set_replicas(call, 1).await
}

pub async fn switch_over(call: &Call) -> Done {
    call.api
        .propose(replication::Command::SwitchOver { to: None }.on(&workloads::database()))
        .await
}

pub async fn promote(call: &Call) -> Done {
    let id = workloads::database();
    let member = call
        .site
        .read(|view| replication::get(view, &id))?
        .group?
        .survivor()?
        .clone();
    call.api
        .propose(replication::Command::Promote { member }.on(&id))
        .await
}

/// Converts the database to the next major version, or returns to the data from before that.
pub async fn upgrade(call: &Call) -> Done {
    let id = workloads::database();
    let is_upgraded = call
        .site
        .read(|view| addons::configuration(view, &id))
        .applied
        .version
        .as_deref()
        == Some("18");
    let (version, upgrade) = if is_upgraded {
        ("17", Upgrade::UseOldData)
    } else {
        ("18", Upgrade::Convert)
    };
    let image = Some(format!("postgres:{version}"));
    call.api
        .propose(Command::Addons(addons::Command::Upgrade {
            id,
            version: version.to_owned(),
            image,
            upgrade,
        }))
        .await
}
