//! `/v1/apps/{app}/data/copies`: the directories that the nodes have of an app.

use super::{alarms, plan};
use crate::convert::time;
use crate::deployments::addon_names;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{Coded, NOT_FOUND, PATH_INVALID, Problem};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::wire::app_data::{Copies, DataCopy, LoadDump};
use crate::wire::operations::Receipt;
use futures::future::join_all;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::agents;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{
    self, Data, Directories, Directory, DirectoryCommand, Kind, Order, Problem as DataProblem, Usage,
};
use onward_statemachine::{Fault, Millis, NodeId, View};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const PREFIX_CHARS_MIN: usize = 4;

endpoints! {
    tag "deployments";

    /// List all copies of an app's data
    APP_DATA_COPIES => list, Named(Read, App), query<Read>, answer<Copies>;
    /// Switch an app to another copy of its data (stops and restarts the app)
    APP_DATA_COPY_USE => use_copy, Named(Write, App), writes, answer<Receipt>;
    /// Delete a copy of an app's data
    APP_DATA_COPY_DELETE => delete, Named(Write, App), writes, done;
    /// Undo the last restore of an app's data, or cancel the one in progress
    APP_DATA_UNDO => undo, Named(Write, App), writes, answer<Receipt>;
    /// Replace an add-on's data with a dump that is in the replica of its service app
    APP_DATA_LOAD => load, Named(Write, App), writes, body<LoadDump>, answer<Receipt>;
    /// End the alarms about an app's data that need no repair
    APP_DATA_ACKNOWLEDGE => acknowledge, Named(Write, App), writes, done;
}

/// The rows from which an app's copies are listed.
struct CopyRows {
    data: Option<Data>,
    row: Directories,
    versions: data::Versions,
    is_behind_archive: bool,
    alarms: Vec<String>,
}

fn state(rows: &CopyRows, copy: &Directory) -> &'static str {
    let row = &rows.row;
    match (row.is_current(copy.id()), row.problem()) {
        (true, None) if rows.is_behind_archive => "behind",
        (true, None) => "current",
        (true, Some(DataProblem::Empty)) => "empty",
        _ if copy.order == Some(Order::Delete) => "deleting",
        _ if matches!(copy.observed.kind, Kind::Temporary { .. }) => "temporary",
        _ if row.is_unexpected(copy) => "unexpected",
        _ => "superseded",
    }
}

fn copies(rows: &CopyRows, measured: &BTreeMap<Uuid, Usage>) -> Vec<DataCopy> {
    let CopyRows {
        data, row, versions, ..
    } = rows;
    let mut copies = Vec::from_iter(row.copies.iter().map(|copy| {
        // An app may have written to the directory in place since its node reported it.
        let recorded = copy
            .observed
            .usage
            .filter(|_| copy.observed.kind != Kind::InPlace);
        let usage = measured.get(&copy.id()).copied().or(recorded);
        let server = versions.of_copy(copy.id());
        DataCopy {
            copy: copy.id().to_string(),
            generation: copy.observed.identity.generation,
            state: state(rows, copy).to_owned(),
            node: copy.node.0,
            path: copy.observed.path.clone(),
            size: usage.map(|usage| usage.bytes),
            version: server.map(|it| it.version.clone()),
            kept_by_upgrade: server.and_then(|it| versions.kept(row, &it.version)) == Some(copy),
            written_at: usage
                .map(|it| it.written_at)
                .filter(|at| *at != Millis(0))
                .map(time),
        }
    }));
    copies.sort_by_key(|copy| {
        (
            !["current", "behind"].contains(&&*copy.state),
            Reverse(copy.written_at),
        )
    });
    let is_listed = row.current.is_some_and(|current| row.copy(current.id).is_some());
    if let Some(data) = data.as_ref().filter(|_| !is_listed) {
        // Kubernetes and agents of earlier releases report no identity.
        let unlisted = DataCopy {
            copy: row.current.map(|it| it.id.to_string()).unwrap_or_default(),
            generation: row.current.map_or(0, |it| it.generation),
            state: if row.current.is_some() {
                "missing"
            } else {
                "current"
            }
            .to_owned(),
            node: data.node.0,
            path: data.path.clone(),
            size: None,
            version: None,
            kept_by_upgrade: false,
            written_at: None,
        };
        copies.insert(0, unlisted);
    }
    copies
}

async fn list(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let found = app.read(read.fresh, |view| {
        let data = data::get(view, &name)?;
        let row = data::directories(view, &name)?;
        let mut alarms = alarms::stray_data(view, &name, &row)?;
        if let Some(data) = &data {
            alarms.extend(alarms::critical(view, &name, data, &row)?);
        }
        if data.is_none() && row.copies.is_empty() && apps::get(view, &name)?.is_none() {
            return Ok(None);
        }
        let text = |alarm: &AppAlarm| {
            let mut alarm = alarm.describe();
            addon_names::reword_alarm(view, &mut alarm).map(|()| alarm.text)
        };
        Ok(Some(CopyRows {
            data,
            row,
            versions: data::versions(view, &name)?,
            is_behind_archive: data::is_behind_archive(view, &name)?,
            alarms: alarms.iter().map(text).collect::<Result<_, _>>()?,
        }))
    });
    let found = found
        .await?
        .or_else(|| NOT_FOUND.because(format!("app `{name}` not found, and no node has data of it")))?;
    let nodes = BTreeSet::from_iter(found.value.row.copies.iter().map(|copy| copy.node));
    let mut measured = BTreeMap::new();
    if let Some(apps) = &app.dependencies.apps {
        let requests = nodes.into_iter().map(|node| apps.data_usage(node, name.clone()));
        measured.extend(join_all(requests).await.into_iter().flatten());
    }
    let listed = found.map(|rows| Copies {
        copies: copies(&rows, &measured),
        alarms: rows.alarms,
    });
    listed.answer()
}

/// The copy whose ID begins with `prefix`.
pub(super) async fn find(app: &App, name: &Name, prefix: &str) -> Result<Directory, Problem> {
    let row = app.read(Fresh::default(), |view| data::directories(view, name));
    let mut copies = row.await?.value.copies;
    copies.retain(|copy| copy.id().to_string().starts_with(prefix));
    if copies.len() > 1 || prefix.len() < PREFIX_CHARS_MIN {
        return Err(PATH_INVALID.because(format!(
            "`{prefix}` does not identify one copy; specify at least {PREFIX_CHARS_MIN} characters of an ID from `onward \
             app data list {name}`"
        )));
    }
    let refusal = data::Refusal::CopyNotFound { app: name.clone() };
    copies
        .pop()
        .ok_or_else(|| refusal.code().because(refusal.to_string()))
}

/// The servers, as of before a read.
pub(crate) struct Servers(BTreeSet<NodeId>);

impl Servers {
    pub(crate) fn of(app: &App) -> Servers {
        Servers(
            app.dependencies
                .cluster
                .status()
                .members
                .iter()
                .map(|it| it.id)
                .collect(),
        )
    }

    /// False for a node that was lost, or has not joined since the cluster was restored.
    pub(crate) fn is_in_service(&self, view: &dyn View, node: NodeId) -> Result<bool, Fault> {
        Ok(self.0.contains(&node) || agents::get(view, node)?.is_some_and(|agent| agent.is_ready()))
    }
}

/// A switch to a copy that no node can provide would stop the app for nothing.
fn check_in_service(app: &App, name: &Name, copy: &Directory) -> Result<(), Problem> {
    let (node, servers) = (copy.node, Servers::of(app));
    if app
        .dependencies
        .reader
        .read(|view| servers.is_in_service(view, node))
    {
        return Ok(());
    }
    Err(data::Refusal::CopyUnusable { app: name.clone() }.code().because(format!(
        "that copy of the data of app `{name}` is on node {node}, which is not in service; nothing was changed; bring the \
         node back, or restore a backup with `onward app restore {name}`"
    )))
}

async fn use_copy(app: App, Path((name, copy)): Path<(String, String)>, call: Call) -> Answer {
    let name = Name(name);
    let copy = find(&app, &name, &copy).await?;
    check_in_service(&app, &name, &copy)?;
    plan::begin(
        &app,
        call,
        &name,
        DirectoryCommand::Use { id: copy.id() }.on(&name),
    )
    .await
}

async fn delete(app: App, Path((name, copy)): Path<(String, String)>, call: Call) -> Answer {
    let name = Name(name);
    let missing = app.read(Fresh::default(), |view| {
        let (row, is_deleted) = (data::directories(view, &name)?, apps::get(view, &name)?.is_none());
        Ok(row.current.filter(|it| is_deleted && row.copy(it.id).is_none()))
    });
    // The list shows a deleted app's directory even if it is missing. Only its record is left to delete.
    if missing
        .await?
        .value
        .is_some_and(|it| copy.len() >= PREFIX_CHARS_MIN && it.id.to_string().starts_with(&copy))
    {
        let give_up = onward_statemachine::Command::AppData(data::Command::GiveUp { app: name });
        return app.propose(call, give_up).await?.answer();
    }
    let copy = find(&app, &name, &copy).await?;
    let is_server = app
        .dependencies
        .cluster
        .status()
        .servers()
        .any(|it| it.id == copy.node);
    let is_agent = app
        .dependencies
        .reader
        .read(|view| agents::get(view, copy.node))
        .is_some();
    let command = DirectoryCommand::Delete {
        id: copy.id(),
        has_left: !is_server && !is_agent,
    };
    app.propose(call, command.on(&name)).await?.answer()
}

async fn undo(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let name = Name(name);
    let row = app.read(Fresh::default(), |view| {
        Ok((data::directories(view, &name)?, data::member_ahead(view, &name)?))
    });
    let (row, member_ahead) = row.await?.value;
    // With such a member, bringing the node back would not help.
    if row.operation.is_none()
        && member_ahead.is_none()
        && let Some(copy) = row.undo_copy()
    {
        check_in_service(&app, &name, copy)?;
    }
    plan::begin(&app, call, &name, DirectoryCommand::Undo.on(&name)).await
}

async fn load(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(LoadDump { path, no_backup }): Json<LoadDump>,
) -> Answer {
    let command = DirectoryCommand::Import {
        path,
        saves: !no_backup,
    };
    app.propose(call, command.on(&Name(name))).await?.answer_receipt()
}

async fn acknowledge(app: App, Path(name): Path<String>, call: Call) -> Answer {
    app.propose(call, DirectoryCommand::Acknowledge.on(&Name(name)))
        .await?
        .answer()
}
