//! Backs up, restores and moves data, and changes databases.

use super::{Call, Done};
use crate::checks::Check;
use crate::workloads;
use onward_api::wire::addons::DatabaseCopies;
use onward_api::wire::app_data::{Backups, Copies};
use onward_statemachine::deployments::addons::{self, Options, Upgrade, replication};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, TaskFiles};
use onward_statemachine::operations::{self, Fact, Id, Operation, Outcome};
use onward_statemachine::{Command, NodeId, access};
use serde_json::{Value, json};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// A cancellation looks for its step for 15 seconds.
const CANCEL_INTERVAL: Duration = Duration::from_millis(30);
const CANCEL_POLLS: u32 = 500;

pub(super) async fn backups(call: &Call, app: &Name) -> Option<Backups> {
    call.api.get(&format!("apps/{app}/backups")).await
}

/// Sends a request, and waits as the CLI does. `None` unless its operation succeeds.
async fn succeed(call: &Call, path: &str, body: Option<Value>) -> Option<Operation> {
    let id = Id(call.api.begin(path, body).await?.operation?);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let operation = call.site.read(|view| operations::get(view, id))?;
        if let Some((_, outcome)) = &operation.end {
            return (*outcome == Outcome::Succeeded).then_some(operation);
        }
    }
}

/// Cancels the next operation that it sees, at one of its steps. The request's client does not take part.
pub async fn cancel(call: &Call) -> Done {
    let app = call.owner()?;
    let mut skipped_steps = call.pick(0..4)?;
    let mut last_seen = None;
    for _ in 0..CANCEL_POLLS {
        tokio::time::sleep(CANCEL_INTERVAL).await;
        let seen = call.site.read(|view| {
            let running = operations::in_progress(view, &app)?;
            let progress = |(id, _): (Id, _)| Ok((id, data::progress(view, &app, id)?));
            call.pick(running).map(progress).transpose()
        });
        let Some((id, _)) = seen.filter(|_| seen != last_seen) else {
            continue;
        };
        if skipped_steps == 0 {
            return call.api.post(&format!("operations/{id}/cancel")).await;
        }
        skipped_steps -= 1;
        last_seen = seen;
    }
    None
}

pub async fn back_up(call: &Call) -> Done {
    let app = call.owner()?;
    let before = call.site.lock().ledger(&app).clone_if_stable();
    let operation = succeed(call, &format!("apps/{app}/backups"), None).await?;
    let mut state = call.site.lock();
    let mut kept = state.read(|view| data::backups(view, &app)).kept.into_iter();
    let backup = kept.find(|it| operation.facts.contains(&Fact::Backup(it.number)))?;
    let content = state
        .unpacked(backup.digest, &TaskFiles::None)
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

/// Leaves room for a few batches of WAL.
pub async fn limit_archive(call: &Call) -> Done {
    set_budget(call, &call.owner()?, call.pick([400, 1000, 2000])?).await
}

pub(super) async fn set_budget(call: &Call, app: &Name, bytes: u64) -> Done {
    call.api
        .propose(data::ArchiveCommand::SetBudget { bytes }.on(app))
        .await
}

pub async fn flush_archive(call: &Call) -> Done {
    call.api
        .propose(data::ArchiveCommand::Flush.on(&call.owner()?))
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
    let moved = succeed(
        call,
        &format!("apps/{app}/data/move"),
        Some(json!({"node": node.0})),
    )
    .await?;
    let (ended_at, _) = moved.end?;
    let is_latest = call.site.read(|view| {
        let newer = operations::newest_first(view, None, usize::MAX)?.items;
        Ok(!newer
            .iter()
            .any(|(_, it)| it.subject == moved.subject && it.began_at >= ended_at))
    });
    if is_latest && home().is_some_and(|home| home != node) {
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

pub async fn restore_copy(call: &Call) -> Done {
    let app = call.owner()?;
    let listed: DatabaseCopies = call.api.get(&format!("apps/{app}/data/database-copies")).await?;
    let copy = call.pick(listed.copies)?.copy;
    call.api
        .send(&format!("apps/{app}/data/restore-copy"), json!({"copy": copy}))
        .await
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

pub async fn change_options(call: &Call) -> Done {
    let id = workloads::database();
    call.owner()?;
    let mut options = call.site.read(|view| addons::configuration(view, &id)).applied;
    options
        .settings
        .insert("max_connections".to_owned(), (100 + call.choice).to_string());
    let options = Box::new(options);
    call.api
        .propose(Command::Addons(addons::Command::Configure { id, options }))
        .await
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

/// Every other rotation follows a theft, after which a replicated database forms a new group.
pub async fn rotate_password(call: &Call) -> Done {
    if call.pick([false, true])? {
        call.api
            .propose(Command::Access(access::Command::NoteKeyRenewal))
            .await?;
    }
    let id = workloads::database();
    call.api
        .propose(Command::Addons(addons::Command::RotatePassword { id }))
        .await
}

pub async fn share(call: &Call) -> Done {
    let command = addons::Command::Share {
        id: workloads::database(),
        app: Name(call.pick(["wiki", "wiki-next", "notes", "blog"])?.to_owned()),
        access: (!call.choice.is_multiple_of(3)).then_some(addons::Access::ReadWrite),
    };
    call.api.propose(Command::Addons(command)).await
}
