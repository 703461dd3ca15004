//! Refuses to delete an app, and with it its backups, unless its node confirms that it still has the data.
//!
//! The log records that data is unavailable only after a delay, and only for an app that should run.

use crate::server::app::App;
use crate::server::problem::{Coded, Problem};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, Directories};

use onward_statemachine::{Command, Fault, NodeId, View, system};

pub(crate) async fn check(app: &App, commands: &[Command]) -> Result<(), Problem> {
    for command in commands {
        // A caller without the right gets that refusal, and learns nothing here.
        if let Command::Apps(apps::Command::Delete { name, .. }) = command
            && let Some(nodes) = &app.dependencies.apps
            && app.session.permit(command).is_ok()
            && let Some((node, row)) = app.dependencies.reader.read(|view| backed_up_data(view, name))
        {
            let found = nodes.data_directories(node, name.clone()).await;
            let is_empty = row.current.and_then(|current| found.get(&current.id));
            if is_empty.is_none_or(|is_empty| *is_empty && !row.may_be_empty) {
                let refusal = apps::Refusal::LastCopy { app: name.clone() };
                return Err(refusal.code().because(refusal.to_string()));
            }
        }
    }
    Ok(())
}

/// The node and the directories of an app, if its deletion removes backups and promises to keep the data.
fn backed_up_data(view: &dyn View, name: &Name) -> Result<Option<(NodeId, Directories)>, Fault> {
    let (Some(row), Some(data)) = (apps::get(view, name)?, data::get(view, name)?) else {
        return Ok(None);
    };
    // A backup in progress may be complete, with only its report missing.
    let backups = data::backups(view, name)?;
    let applies = !row.deleting
        && system::gate(view)?.feature_level >= data::DIRECTORIES_FEATURE_LEVEL
        && (!backups.kept.is_empty() || backups.asked.is_some())
        && apps::deletion_keeps_data(view, name, &row)?;
    Ok(applies.then_some((data.node, data::directories(view, name)?)))
}
