use super::draft::Draft;
use super::types::*;
use super::{
    ArchiveCommand, BackupCommand, DIRECTORIES_FEATURE_LEVEL, DirectoryCommand, Event, Layout, VerifyOutcome,
    backups,
};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, NodeId, Properties, Stop, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::instances::bounded;
use crate::deployments::{DETECTION_FEATURE_LEVEL, PROCESSES_FEATURE_LEVEL};
use crate::log::system;
use crate::operations;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// All but [`GiveUp`](Command::GiveUp) are reports of appliers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A node found data of an app in its folder.
    Found {
        app: Name,
        /// The id stored beside the data.
        store: Uuid,
        node: NodeId,
        /// The path on that node; cut at [`PATH_BYTES_MAX`].
        path: String,
    },
    /// The folder of an app is empty or gone.
    Gone {
        app: Name,
        /// The id stored beside the folder.
        store: Uuid,
    },
    /// An app waits for the node that has its data, or no longer does.
    Await {
        app: Name,
        node: NodeId,
        /// Whether it waits.
        waits: bool,
    },
    /// Let an app run without its data. Below feature level 12, a node that still has the data reports it again.
    GiveUp { app: Name },
    /// From feature level 9 on.
    Backups { app: Name, command: BackupCommand },
    /// From feature level 12 on.
    Directories { app: Name, command: DirectoryCommand },
    /// Refused if a backup or the archived WAL needs one of these holders. It guards a batch that releases them, which was
    /// derived from an earlier state. From feature level 13 on.
    CheckUnused { app: Name, holders: Vec<String> },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Gone { .. }
            | Command::GiveUp { .. }
            | Command::CheckUnused { .. }
            | Command::Directories {
                command: DirectoryCommand::Archive(ArchiveCommand::Expire | ArchiveCommand::SetBudget { .. }),
                ..
            } => DiskEffect::Frees,
            Command::Found { .. }
            | Command::Await { .. }
            | Command::Backups { .. }
            | Command::Directories { .. } => DiskEffect::Keeps,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Found { .. } | Command::Gone { .. } | Command::Await { .. } | Command::GiveUp { .. } => {
                FEATURE_LEVEL
            }
            Command::Backups {
                command: BackupCommand::Import { .. },
                ..
            } => DETECTION_FEATURE_LEVEL,
            Command::Backups { .. } => PROCESSES_FEATURE_LEVEL,
            Command::CheckUnused { .. }
            | Command::Directories {
                command:
                    DirectoryCommand::ChooseNode { .. }
                    | DirectoryCommand::Cancel { .. }
                    | DirectoryCommand::Archive(_)
                    | DirectoryCommand::Upgrade { .. }
                    | DirectoryCommand::RestoreCopy { .. }
                    | DirectoryCommand::AddBackup {
                        layout: Layout::LocatedBase { .. },
                        ..
                    }
                    | DirectoryCommand::FinishVerification {
                        outcome: VerifyOutcome::Corrupt | VerifyOutcome::ReplayStopped,
                        ..
                    },
                ..
            } => super::SAFEGUARDS_FEATURE_LEVEL,
            Command::Directories { .. } => DIRECTORIES_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::GiveUp { app } => need(Verb::Write, Kind::App, Objects::named(&app.0)),
            Command::Backups { app, command } if command.is_of_user() => {
                need(Verb::Write, Kind::App, Objects::named(&app.0));
            }
            Command::Directories { app, command } if command.is_of_user() => {
                if let DirectoryCommand::Recover { source, .. }
                | DirectoryCommand::RestoreCopy { holder: source, .. } = command
                {
                    need(Verb::Write, Kind::App, Objects::named(&source.0));
                }
                need(Verb::Write, Kind::App, Objects::named(&app.0));
            }
            Command::Found { .. }
            | Command::Gone { .. }
            | Command::Await { .. }
            | Command::CheckUnused { .. }
            | Command::Directories { .. }
            | Command::Backups { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No such app.
    #[error("app `{app}` not found")]
    AppNotFound { app: Name },
    /// Another machine has the data.
    #[error("app `{app}` stores its data on node {node}")]
    Elsewhere { app: Name, node: NodeId },
    /// The app has no data.
    #[error("app `{app}` has no recorded data to discard")]
    NotFound { app: Name },
    /// There is nothing to back up.
    #[error(
        "app `{app}` has not written any data to $DATA_DIR or a volume; if it did so just now, retry in a \
         few seconds"
    )]
    Empty { app: Name },
    /// No such backup.
    #[error("backup not found for app `{app}`; list backups with `onward app backups {app}`")]
    BackupNotFound { app: Name },
    /// A restore is under way.
    #[error("the data of app `{app}` is being restored; retry when the app is running again")]
    Restoring { app: Name },
    /// No such node.
    #[error("node {node} does not exist or does not run apps; see `onward node list`")]
    NodeNotFound { node: NodeId },
    /// A backup or restore is in progress.
    #[error("a backup or restore of app `{app}` is in progress; retry when it has finished")]
    Busy { app: Name },
    #[error("app `{app}` has no such copy of its data; list the copies with `onward app data list {app}`")]
    CopyNotFound { app: Name },
    #[error("app `{app}` uses this copy of its data; switch to another copy or delete the app first")]
    CopyInUse { app: Name },
    #[error(
        "app `{app}` cannot use this copy as its data directory: it is empty, is being deleted, or has only \
         temporary files"
    )]
    CopyUnusable { app: Name },
    #[error(
        "app `{app}` has no restore to undo, or its previous data no longer exists; see `onward app data \
         list {app}`"
    )]
    NothingToUndo { app: Name },
    #[error(
        "cannot delete backup {backup} of app `{app}`, because it is the latest; take a new backup first"
    )]
    LatestBackup { app: Name, backup: u64 },
    #[error(
        "app `{app}` is running with its data on node {node}; if that node has just failed, retry in a few \
         seconds, and otherwise stop the app first"
    )]
    Available { app: Name, node: NodeId },
    #[error(
        "app `{app}` must be the running service app of an add-on to load a dump; if it is stopped, run `onward app start {app}`, and retry"
    )]
    NotRunning { app: Name },
    #[error(
        "cannot verify this backup of app `{app}`: only a running add-on can verify backups, and not the file copies that are taken while it is stopped"
    )]
    NotVerifiable { app: Name },
    #[error(
        "the archived log of app `{app}` does not cover that time; `onward app backups {app}` shows the recoverable periods"
    )]
    NotRecoverable { app: Name },
    #[error("cannot recover into app `{app}`: it must run a managed add-on of the same type")]
    OtherKind { app: Name },
    #[error("a part of the backup of app `{app}` is no longer stored; try again")]
    PackMissing { app: Name },
    #[error("app `{app}` is a member of a replicated database; use `onward addon restore` instead")]
    IsMember { app: Name },
    #[error(
        "cannot replace the data while member `{app}` lacks the latest commits, because an undo would lose them; retry when `onward addon members` shows it as the primary or a synchronous standby, or recover with `--to TIME --into OTHER_APP`"
    )]
    MemberBehind { app: Name },
    #[error("node {node} already has a member of the database of app `{app}`")]
    MemberOnNode { app: Name, node: NodeId },
    #[error("cannot rebuild app `{app}`: it must be a standby that has fallen behind a running primary")]
    NotRebuildable { app: Name },
    #[error(
        "the database has no primary from which to clone member `{app}`, which may have the latest commits; start the machine of that \
         member, and let it join again if the cluster was restored. If members are permanently lost, use `onward addon promote`, or \
         `onward addon restore` if none is left"
    )]
    NoPrimary { app: Name },
    #[error(
        "cannot undo: the former data of `{app}` may lack commits that the retired member `{member}` has; compare the copies with \
         `onward addon copies`, and choose one with `onward addon restore --copy`"
    )]
    UndoIncomplete { app: Name, member: Name },
    #[error("the data of app `{app}` belongs to its group; run this command on app `{group}`")]
    InGroup { app: Name, group: Name },
    #[error(
        "cannot restore backup {backup} of app `{app}`: it is a dump that `backup.run` wrote, and the app no longer has that \
         command or `backup.restore`; set both again, or choose another backup"
    )]
    DumpUnusable { app: Name, backup: u64 },
    #[error("operation {operation} has already ended; see `onward operation get {operation}`")]
    Ended { operation: operations::Id },
    #[error(
        "cannot cancel operation {operation} at this step; wait for its outcome with `onward operation wait {operation}`"
    )]
    NotCancelable { operation: operations::Id },
    #[error("app `{app}` has no WAL archive; only a managed PostgreSQL server has one, once it is ready")]
    NoArchive { app: Name },
    #[error(
        "the WAL archive of app `{app}` has reached its budget, and continues after the next backup; to raise the budget, use \
         `onward addon set --archive-budget`"
    )]
    ArchiveFull { app: Name },
    #[error(
        "cannot restore this copy, because a running database uses it; copy its data with `onward addon copy` instead"
    )]
    CopyServes,
    #[error("cannot restore this copy, because agent {node} is too old to save it; upgrade the agent first")]
    CopyOnOldAgent { node: NodeId },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The operation that carries out the request. It may have begun earlier.
    Operation(operations::Id),
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let has_directories = system::gate(view)?.feature_level >= DIRECTORIES_FEATURE_LEVEL;
    let request = super::running::requested(command);
    match command {
        Command::Directories { app, command } => {
            Draft::decide(view, ctx, app, request, |draft| draft.decide_directories(command))
        }
        Command::Backups { app, command } if has_directories => {
            Draft::decide(view, ctx, app, request, |draft| draft.decide_backups(command))
        }
        Command::GiveUp { app } if has_directories => Draft::decide(view, ctx, app, request, Draft::give_up),
        Command::Gone { app, store } if has_directories => Draft::decide(view, ctx, app, request, |draft| {
            if draft.data.as_ref().is_some_and(|data| data.store == *store) && !draft.is_busy() {
                draft.drop_data(Event::Gone { app: app.clone() });
            }
            Ok(())
        }),
        Command::CheckUnused { app, holders } => {
            let needed = super::stored::needed_holders(view, app)?;
            if holders.iter().any(|holder| needed.contains(holder)) {
                return refuse(Refusal::Busy { app: app.clone() });
            }
            Ok(Accepted::unchanged())
        }
        Command::Backups { app, command } => {
            Ok(Accepted::events(backups::decide(view, ctx, app, command)?.events))
        }
        Command::Found {
            app,
            store,
            node,
            path,
        } => {
            let path = bounded(path, PATH_BYTES_MAX);
            match get(view, app)? {
                Some(data) if data.store != *store => {
                    return refuse(Refusal::Elsewhere {
                        app: app.clone(),
                        node: data.node,
                    });
                }
                Some(data) if data.node == *node && data.path == path => return Ok(Accepted::unchanged()),
                Some(_) => {}
                None if apps::get(view, app)?.is_none() => {
                    return refuse(Refusal::AppNotFound { app: app.clone() });
                }
                None => {}
            }
            Ok(Accepted::event(Event::Found {
                app: app.clone(),
                store: *store,
                node: *node,
                path,
            }))
        }
        Command::Gone { app, store } => Ok(match get(view, app)? {
            Some(data) if data.store == *store => Accepted::event(Event::Gone { app: app.clone() }),
            _ => Accepted::unchanged(),
        }),
        Command::Await { app, node, waits } => Ok(match get(view, app)? {
            Some(data) if data.node == *node && data.waiting_since.is_some() != *waits => {
                Accepted::event(Event::Awaited {
                    app: app.clone(),
                    waits: *waits,
                })
            }
            _ => Accepted::unchanged(),
        }),
        Command::GiveUp { app } => match get(view, app)? {
            Some(_) => Ok(Accepted::event(Event::GivenUp { app: app.clone() })),
            None => refuse(Refusal::NotFound { app: app.clone() }),
        },
    }
}
