//! `/v1/apps/{app}/backups`: backups of an app's data, their way back, and moves to another node.

use super::apps::wire::Event;
use super::missing;
use crate::client::{Answer as Answered, Client, Done};
use crate::endpoint::endpoints;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::Read;
use crate::server::request::{Call, Json, MaybeJson, Params, Path};
use crate::wire::{Time, time};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, BackupCommand, BackupEvent};
use onward_statemachine::{Command, Fault, NodeId, View};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The backups of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[schema(as = AppBackups)]
pub struct Backups {
    /// Those that the cluster keeps, newest first.
    pub backups: Vec<Backup>,
    /// Whether one is being made.
    pub backing_up: bool,
    /// The restore or move that is under way.
    pub restoring: Option<Restoring>,
    /// Why the last backup, restore or move failed, if it did.
    pub failure: Option<String>,
}

/// A backup of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[schema(as = AppBackup)]
pub struct Backup {
    /// Its number among those of its app, from 1.
    pub backup: u64,
    /// The size of its archive, in bytes.
    pub size: u64,
    /// Whether it has what the app's own command wrote, and not all of the data folder.
    pub by_command: bool,
    /// The id of the node that made it.
    pub node: u64,
    /// When it was finished.
    pub made_at: Time,
}

/// A restore or move under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[schema(as = AppRestoring)]
pub struct Restoring {
    /// The number of the backup; missing while that of a move is made.
    pub backup: Option<u64>,
    /// The id of the node that gets the data, once one is chosen.
    pub node: Option<u64>,
    /// Whether the data are there, and the app is starting.
    pub loaded: bool,
}

/// Puts a backup in the place of an app's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = RestoreAppData)]
pub struct Restore {
    /// The number of the backup; the newest if not said.
    pub backup: Option<u64>,
    /// The id of the node; if not said, the one that has the data, or any if that is lost.
    pub node: Option<u64>,
}

/// Moves an app with its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MoveAppData)]
pub struct Move {
    /// The id of the node that it goes to.
    pub node: u64,
}

impl From<data::Backups> for Backups {
    fn from(row: data::Backups) -> Self {
        let backup = |it: data::Backup| Backup {
            backup: it.number,
            size: it.size,
            by_command: it.is_dump,
            node: it.node.0,
            made_at: time(it.at),
        };
        let restoring = |it: data::Restoring| Restoring {
            backup: it.backup,
            node: it.node.map(|node| node.0),
            loaded: it.is_loaded,
        };
        Backups {
            backups: row.kept.into_iter().rev().map(backup).collect(),
            backing_up: row.asked.is_some(),
            restoring: row.restoring.map(restoring),
            failure: row.failure.map(|(_, reason)| reason),
        }
    }
}

pub(super) fn event(app: Name, event: BackupEvent) -> Event {
    let (step, backup, node, reason) = match event {
        BackupEvent::Asked => ("asked", None, None, None),
        BackupEvent::Made { backup, .. } => ("made", Some(backup.number), Some(backup.node), None),
        BackupEvent::Restoring { backup, node } => ("restoring", backup, node, None),
        BackupEvent::Loaded => ("loaded", None, None, None),
        BackupEvent::Resumed => ("resumed", None, None, None),
        BackupEvent::Failed { reason } => ("failed", None, None, Some(reason)),
        BackupEvent::Forgotten => ("forgotten", None, None, None),
    };
    Event::Backups {
        app: app.0,
        step: step.to_owned(),
        backup,
        node: node.map(|node| node.0),
        reason,
    }
}

endpoints! {
    tag "deployments";

    /// Lists the backups of an app's data
    APP_BACKUPS = GET "/v1/apps/{app}/backups" => list,
        Named(Read, App), query<Read>, answer<Backups>;

    /// Has a backup of an app's data made
    APP_BACK_UP = POST "/v1/apps/{app}/backups" => back_up,
        Named(Write, App), writes, done;

    /// Stops an app, puts a backup in the place of its data, and starts it again
    APP_DATA_RESTORE = POST "/v1/apps/{app}/data/restore" => restore,
        Named(Write, App), writes, body<Restore>, done;

    /// Stops an app, copies its data to another node, and starts it there
    APP_DATA_MOVE = POST "/v1/apps/{app}/data/move" => move_to,
        Named(Write, App), writes, body<Move>, done;
}

async fn list(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let found = app.read(read.fresh, |view| {
        apps::get(view, &name)?
            .map(|_| data::backups(view, &name))
            .transpose()
    });
    found
        .await?
        .or_else(|| missing(&name))?
        .map(Backups::from)
        .answer()
}

async fn propose(app: &App, call: Call, name: String, command: BackupCommand) -> Answer {
    let command = data::Command::Backups {
        app: Name(name),
        command,
    };
    app.propose(call, Command::AppData(command)).await?.answer()
}

async fn back_up(app: App, Path(name): Path<String>, call: Call) -> Answer {
    propose(&app, call, name, BackupCommand::Ask).await
}

async fn restore(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(Restore { backup, node }): MaybeJson<Restore>,
) -> Answer {
    let node = node.map(NodeId);
    propose(&app, call, name, BackupCommand::Restore { backup, node }).await
}

async fn move_to(app: App, Path(name): Path<String>, call: Call, Json(Move { node }): Json<Move>) -> Answer {
    propose(&app, call, name, BackupCommand::Move { node: NodeId(node) }).await
}

/// The apps whose last backup or restore failed.
pub(crate) fn alarms(view: &dyn View) -> Result<Vec<String>, Fault> {
    let alarm = |(app, backups): (Name, data::Backups)| {
        let (_, reason) = backups.failure?;
        let brief = reason.split("; its last output").next().unwrap_or_default();
        Some(format!(
            "the data of app `{app}`: {brief}; see `onward app backups {app}`"
        ))
    };
    Ok(data::all_backups(view)?.into_iter().filter_map(alarm).collect())
}

impl Client {
    /// Lists the backups of an app's data.
    pub async fn app_backups(&self, app: &str) -> Answered<Backups> {
        self.read(APP_BACKUPS.with(&[&app])?).await
    }

    /// Has a backup of an app's data made.
    pub async fn app_back_up(&self, app: &str) -> Done {
        self.call(APP_BACK_UP.with(&[&app])?).await
    }

    /// Stops an app, puts a backup in the place of its data, and starts it again.
    pub async fn app_data_restore(&self, app: &str, restore: &Restore) -> Done {
        self.call(APP_DATA_RESTORE.with(&[&app])?.json(restore)).await
    }

    /// Stops an app, copies its data to another node, and starts it there.
    pub async fn app_data_move(&self, app: &str, node: u64) -> Done {
        self.call(APP_DATA_MOVE.with(&[&app])?.json(&Move { node })).await
    }
}
