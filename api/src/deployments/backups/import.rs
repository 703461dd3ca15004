//! Restores that may use the backup of another app, or an uploaded one, which is first added to the app's own.

use super::{no_backup, plan, replace};
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::names::stored_name;
use crate::server::problem::{BODY_INVALID, NOT_FOUND, Problem};
use crate::server::request::{Call, Fresh, Json, Path};
use crate::wire::app_data::{Import, Recover};
use onward_access::{AuthorizedView, Denied};
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, BackupCommand, DirectoryCommand, Layout};
use onward_statemachine::files::{self, Digest};
use onward_statemachine::teams::Owned;
use onward_statemachine::{Actor, Command, Millis, NodeId};

/// How many files one log entry holds.
const HOLDS_MAX: usize = 200;

/// A backup from elsewhere. Its number and time are not used.
struct Foreign {
    backup: data::Backup,
    packs: Option<Vec<Digest>>,
}

/// Reading an app's data requires the same permission as running commands in it.
pub(in crate::deployments) fn may_read_data(app: &App, of: &Name) -> Result<(), Problem> {
    app.session
        .permit(&BackupCommand::Ask.on(of))
        .map_err(Denied::from)?;
    Ok(())
}

async fn of_app(app: &App, from: &Name, number: Option<u64>) -> Result<Foreign, Problem> {
    may_read_data(app, from)?;
    let found = app.read(Fresh::default(), |view| {
        let mut kept = data::backups(view, from)?.kept.into_iter();
        let Some(backup) = kept.rfind(|it| number.is_none_or(|number| it.number == number)) else {
            return Ok(None);
        };
        let packs = data::packs(view, from, backup.number)?;
        Ok(Some(Foreign { backup, packs }))
    });
    Ok(found.await?.or_else(|| no_backup(from))?.value)
}

async fn of_file(app: &App, name: &str, is_dump: bool) -> Result<Foreign, Problem> {
    let found = app.read(Fresh::default(), |view| {
        Ok(files::get(view, name)?.filter(|_| view.may_read(Kind::File, name.as_bytes())))
    });
    let file = found
        .await?
        .or_else(|| NOT_FOUND.because(format!("file `{name}` not found")))?
        .value;
    let backup = data::Backup {
        number: 0,
        at: Millis(0),
        digest: file.digest,
        size: file.size,
        is_dump,
        node: data::UPLOADED,
    };
    Ok(Foreign { backup, packs: None })
}

/// Returns the number that the backup gets in `target`.
async fn add(app: &App, target: &Name, Foreign { backup, packs }: Foreign) -> Result<u64, Problem> {
    let data::Backup {
        digest,
        size,
        is_dump,
        node,
        ..
    } = backup;
    let newest = |view: &AuthorizedView<'_>| Ok(data::backups(view, target)?.kept.pop().map(|it| it.digest));
    // A retried request finds the backup already added.
    if app.read(Fresh::default(), newest).await?.value != Some(digest) {
        let digests = [packs.as_deref().unwrap_or_default(), &[digest]].concat();
        let sized = app
            .read(Fresh::default(), |view| data::with_sizes(view, digests))
            .await?
            .value;
        let hold = |(digest, size)| {
            Command::Files(files::Command::Hold {
                holder: data::holder(target, digest),
                digest,
                size,
                quota: None,
            })
        };
        let mut commands = Vec::from_iter(sized.into_iter().map(hold));
        let command = BackupCommand::Import {
            digest,
            size,
            is_dump,
            node,
        };
        commands.push(match packs {
            Some(packs) => DirectoryCommand::AddBackup {
                command,
                layout: Layout::Incremental { packs },
            }
            .on(target),
            None => command.on(target),
        });
        // The backup's own file is held in the same entry that adds it.
        for batch in commands.rchunks(HOLDS_MAX).rev() {
            // Restoring an app does not require write access to files.
            let own = Call {
                command_id: None,
                actor: Actor::new("node:backups"),
            };
            app.clone()
                .trusted()
                .propose(own, Command::Batch(batch.to_vec()))
                .await?;
        }
    }
    let added = app.read(Fresh::default(), |view| {
        Ok(data::backups(view, target)?
            .kept
            .into_iter()
            .rfind(|it| it.digest == digest))
    });
    Ok(added.await?.or_else(|| no_backup(target))?.value.number)
}

pub(super) async fn import(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(import): Json<Import>,
) -> Answer {
    let target = Name(name.clone());
    let foreign = match (import.app, import.file) {
        (Some(from), None) => of_app(&app, &app.stored_app_or_addon(&from), import.backup).await?,
        (None, Some(file)) => {
            let file = stored_name(&app.session, Owned::File, &file);
            of_file(&app, &file, import.by_command).await?
        }
        _ => return Err(BODY_INVALID.because("specify either `app` or `file`")),
    };
    let served = app.read(Fresh::default(), |view| addons::served_by(view, &target));
    // The server would stay down if it rejected the dump, whereas an import checks the dump while the server runs.
    if let Some(id) = served.await?.value {
        return Err(BODY_INVALID.because(format!(
            "app `{target}` runs an add-on; load other data with `onward addon import {} {} FILE` or `onward addon copy`",
            id.app, id.kind
        )));
    }
    let backup = Some(add(&app, &target, foreign).await?);
    let node = import.node.map(NodeId);
    replace(&app, call, name, BackupCommand::Restore { backup, node }).await
}

pub(super) async fn recover(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(Recover {
        to,
        from,
        node,
        with_bucket,
    }): Json<Recover>,
) -> Answer {
    let name = Name(name);
    let source = from.map_or(name.clone(), |from| app.stored_app_or_addon(&from));
    let target = plan::recovery_target(to);
    may_read_data(&app, &source)?;
    let of_bucket = if with_bucket {
        Some(crate::deployments::buckets::restore_after(&app, &name, &source, target).await?)
    } else {
        None
    };
    if source != name {
        let planned = app.read(Fresh::default(), |view| {
            if data::can_recover_into(view, &source, &name)? {
                data::plan_replay(view, &source, target)
            } else {
                Ok(None)
            }
        });
        if let Some(replay) = planned.await?.value {
            let mut base = of_app(&app, &source, Some(replay.backup)).await?;
            // As with an upload, a failed restore keeps it from becoming the app's default.
            base.backup.node = data::UPLOADED;
            add(&app, &name, base).await?;
        }
    }
    let node = node.map(NodeId);
    let mut command = DirectoryCommand::Recover { source, target, node }.on(&name);
    if let Some(of_bucket) = of_bucket {
        command = Command::Batch(vec![command, of_bucket]);
    }
    plan::begin(&app, call, &name, command).await
}
