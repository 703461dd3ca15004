//! Backups of an app's data, and their way back.

use super::command::{Refusal, refuse};
use super::types::{DATA, PATH_BYTES_MAX};
use super::{Event, get};
use crate::core::{Accepted, Context, Decision, Fault, Millis, NodeId, Range, Revision, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};
use crate::deployments::nodes;
use crate::files::Digest;
use crate::keys;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The name prefix of the holders by which backups are kept among the files of the cluster.
pub const HOLDERS: &str = "app-data/";

/// The node of a backup that a user uploaded. No member has this ID.
pub const UPLOADED: NodeId = NodeId(0);

/// The name of the holder of a backup.
pub fn holder(app: &Name, digest: Digest) -> String {
    format!("{HOLDERS}{app}/{digest}")
}

/// The backups of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// Oldest first.
    pub kept: Vec<Backup>,
    /// When the backup was asked for that is being made.
    pub asked: Option<Revision>,
    pub restoring: Option<Restoring>,
    /// When and why the last backup or restore failed, if it did.
    pub failure: Option<(Millis, String)>,
}

/// A gzip-compressed tar archive of a data directory. See [`Layout`](super::Layout) for what `digest` refers to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// From 1.
    pub number: u64,
    pub digest: Digest,
    pub size: u64,
    /// Whether it has only what the app's own command wrote.
    pub is_dump: bool,
    /// The node that took the backup, or [`UPLOADED`].
    pub node: NodeId,
    /// Log time.
    pub at: Millis,
}

/// A restore under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// `None` while the backup of a move is made.
    pub backup: Option<u64>,
    /// `None` until the leader has chosen one.
    pub node: Option<NodeId>,
    /// Whether the data are there, and the app is starting.
    pub is_loaded: bool,
    /// When it was asked for.
    pub since: Revision,
}

impl Backups {
    /// Whether nothing of the app may run.
    pub fn holds_app(&self) -> bool {
        self.restoring
            .as_ref()
            .is_some_and(|restoring| !restoring.is_loaded)
    }

    pub(super) fn next_number(&self) -> u64 {
        self.kept.last().map_or(1, |last| last.number + 1)
    }

    pub fn get(&self, number: u64) -> Option<&Backup> {
        self.kept.iter().find(|backup| backup.number == number)
    }
}

pub(super) const BACKUPS: Table<Name, Backups> = Table::new(keys::APP_BACKUPS, "app backups");

pub fn backups(view: &dyn View, app: &Name) -> Result<Backups, Fault> {
    Ok(BACKUPS.get(view, app)?.unwrap_or_default())
}

pub fn all_backups(view: &dyn View) -> Result<Vec<(Name, Backups)>, Fault> {
    BACKUPS.list(view, &Range::all(), usize::MAX)
}

/// The first three are for users, the others are reports of appliers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BackupCommand {
    /// Make a backup.
    Ask,
    /// Put a backup, by default the last, in the place of the data; by default on their node, or on any if that is lost.
    Restore {
        backup: Option<u64>,
        node: Option<NodeId>,
    },
    /// Bring the data, as they are once the app has stopped, to another node.
    Move { node: NodeId },
    /// The backup that was asked for is among the files of the cluster.
    Made {
        asked: Revision,
        digest: Digest,
        size: u64,
        is_dump: bool,
    },
    /// A node has put the backup of a restore in place.
    Loaded {
        since: Revision,
        store: Uuid,
        node: NodeId,
        path: String,
    },
    /// The app serves again, or is not to run.
    Resumed,
    /// The backup or restore that was asked for at this revision has failed.
    Fail { asked: Revision, reason: String },
    /// Forget the backups of an app that is being deleted.
    Forget,
    /// Add a backup from another app or from a file. From feature level 11 on.
    Import {
        digest: Digest,
        size: u64,
        is_dump: bool,
        node: NodeId,
    },
}

impl BackupCommand {
    /// This command for an app.
    pub fn on(self, app: &Name) -> crate::Command {
        crate::Command::AppData(super::Command::Backups {
            app: app.clone(),
            command: self,
        })
    }

    pub(super) fn is_of_user(&self) -> bool {
        matches!(
            self,
            BackupCommand::Ask | BackupCommand::Restore { .. } | BackupCommand::Move { .. }
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    Asked,
    /// A backup was made, and no more than `keep` stay.
    Made {
        backup: Backup,
        keep: u32,
    },
    Restoring {
        backup: Option<u64>,
        node: Option<NodeId>,
    },
    Loaded,
    Resumed,
    Failed {
        reason: String,
    },
    Forgotten,
}

pub(super) fn decide(
    view: &dyn View,
    ctx: &Context,
    name: &Name,
    command: &BackupCommand,
) -> Decision<Event, Refusal> {
    let app = name.clone();
    let Some(declared) = apps::get(view, name)? else {
        return refuse(Refusal::AppNotFound { app });
    };
    let (row, data) = (backups(view, name)?, get(view, name)?);
    let loading = row.restoring.as_ref().filter(|restoring| !restoring.is_loaded);
    if let BackupCommand::Move { node } | BackupCommand::Restore { node: Some(node), .. } = command
        && !nodes::places(view)?.contains_key(node)
    {
        return refuse(Refusal::NodeNotFound { node: *node });
    }
    let mut events = Vec::new();
    let happened = match (command, data) {
        (BackupCommand::Ask | BackupCommand::Move { .. }, None) => return refuse(Refusal::Empty { app }),
        (BackupCommand::Ask | BackupCommand::Move { .. }, _) if row.restoring.is_some() => {
            return refuse(Refusal::Restoring { app });
        }
        (BackupCommand::Import { .. }, _) if row.restoring.is_some() || row.asked.is_some() => {
            return refuse(Refusal::Busy { app });
        }
        (
            &BackupCommand::Import {
                digest,
                size,
                is_dump,
                node,
            },
            _,
        ) => {
            let backup = Backup {
                number: row.next_number(),
                digest,
                size,
                is_dump,
                node,
                at: ctx.now,
            };
            vec![BackupEvent::Made {
                backup,
                keep: declared.spec.backup.keep,
            }]
        }
        (BackupCommand::Ask, _) if row.asked.is_none() => vec![BackupEvent::Asked],
        (BackupCommand::Move { node }, Some(data)) if data.node != *node => {
            vec![
                BackupEvent::Restoring {
                    backup: None,
                    node: Some(*node),
                },
                BackupEvent::Asked,
            ]
        }
        (BackupCommand::Restore { backup, node }, _) => {
            let Some(found) = backup.map_or(row.kept.last(), |number| row.get(number)) else {
                return refuse(Refusal::BackupNotFound { app });
            };
            vec![BackupEvent::Restoring {
                backup: Some(found.number),
                node: *node,
            }]
        }
        (
            &BackupCommand::Made {
                asked,
                digest,
                size,
                is_dump,
            },
            Some(data),
        ) if row.asked == Some(asked) => {
            let backup = Backup {
                number: row.next_number(),
                digest,
                size,
                is_dump,
                node: data.node,
                at: ctx.now,
            };
            vec![BackupEvent::Made {
                backup,
                keep: declared.spec.backup.keep,
            }]
        }
        (
            BackupCommand::Loaded {
                since,
                store,
                node,
                path,
            },
            _,
        ) if loading.is_some_and(|it| it.since == *since) => {
            let path = bounded(path, PATH_BYTES_MAX);
            events.push(Event::Found {
                app,
                store: *store,
                node: *node,
                path,
            });
            vec![BackupEvent::Loaded]
        }
        (BackupCommand::Resumed, _) if row.restoring.is_some() && loading.is_none() => {
            vec![BackupEvent::Resumed]
        }
        (BackupCommand::Fail { asked, reason }, _)
            if row.asked.or(loading.map(|it| it.since)) == Some(*asked) =>
        {
            vec![BackupEvent::Failed {
                reason: bounded(reason, REASON_BYTES_MAX),
            }]
        }
        (BackupCommand::Forget, _) if declared.deleting => vec![BackupEvent::Forgotten],
        // It is so already, or the report was overtaken.
        _ => Vec::new(),
    };
    events.extend(happened.into_iter().map(|event| Event::Backups {
        app: name.clone(),
        event,
    }));
    Ok(Accepted::events(events))
}

pub(super) fn evolve(txn: &mut Txn<'_>, ctx: &Context, app: &Name, event: &BackupEvent) -> Result<(), Fault> {
    let mut row = backups(txn, app)?;
    match event {
        BackupEvent::Asked => row.asked = Some(ctx.revision),
        BackupEvent::Made { backup, keep } => {
            row.kept.push(backup.clone());
            row.kept.drain(..row.kept.len().saturating_sub(*keep as usize));
            (row.asked, row.failure) = (None, None);
            if let Some(moving) = &mut row.restoring {
                moving.backup = Some(backup.number);
            }
        }
        &BackupEvent::Restoring { backup, node } => {
            let restoring = Restoring {
                backup,
                node,
                is_loaded: false,
                since: ctx.revision,
            };
            (row.asked, row.restoring) = (None, Some(restoring));
        }
        BackupEvent::Loaded => {
            let node = Some(DATA.expect(txn, app)?.node);
            row.restoring = row.restoring.map(|it| Restoring {
                is_loaded: true,
                node,
                ..it
            });
            if !super::directories(txn, app)?.is_failing_over() {
                row.failure = None;
            }
        }
        BackupEvent::Resumed => row.restoring = None,
        BackupEvent::Failed { reason } => {
            (row.asked, row.restoring, row.failure) = (None, None, Some((ctx.now, reason.clone())));
        }
        BackupEvent::Forgotten => {
            BACKUPS.delete(txn, app);
            return Ok(());
        }
    }
    BACKUPS.put(txn, app, &row);
    Ok(())
}
