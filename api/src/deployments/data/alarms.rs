//! The alarms about app data.

use crate::convert::time;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, Absence, Data, Directories, Kind};
use onward_statemachine::{Fault, Millis, View, recovery};

/// Data that an app cannot use, and writes that a failover has lost.
pub(crate) fn alarms(view: &dyn View) -> Result<Vec<(Name, String)>, Fault> {
    let mut alarms = Vec::new();
    for (app, data) in data::list(view)? {
        let row = data::directories(view, &app)?;
        let texts = critical(view, &app, &data, &row)?;
        alarms.extend(texts.into_iter().map(|text| (app.clone(), text)));
    }
    Ok(alarms)
}

/// Data in places where the app does not use it.
pub(crate) fn warnings(view: &dyn View) -> Result<Vec<(Name, String)>, Fault> {
    let mut alarms = Vec::new();
    for (app, row) in data::all_directories(view)? {
        let texts = stray_data(view, &app, &row)?;
        alarms.extend(texts.into_iter().map(|text| (app.clone(), text)));
    }
    Ok(alarms)
}

fn moment(at: Millis) -> impl std::fmt::Display {
    time(at).0.format("%Y-%m-%d %H:%M:%S UTC")
}

pub(crate) fn critical(
    view: &dyn View,
    app: &Name,
    data: &Data,
    row: &Directories,
) -> Result<Vec<String>, Fault> {
    let mut texts = Vec::new();
    if apps::get(view, app)?.is_none_or(|declared| declared.deleting) {
        return Ok(texts);
    }
    let node = data.node;
    if data.waiting_since.is_some() || row.absence == Some(Absence::Removed) {
        let advice = match row.absence {
            _ if recovery::is_drill(view)? => {
                "this cluster is a drill, which that node must not join. To test the app"
            }
            None => "start that node. If the node is permanently lost",
            Some(Absence::NotRejoined) => {
                "the cluster was restored, so that machine must join it again. If the machine is permanently lost"
            }
            Some(Absence::Removed) => {
                "the node was removed from the cluster, so its machine must join again as a new node. If the machine is \
                 permanently lost"
            }
        };
        texts.push(format!(
            "app `{app}` is waiting for node {node}, which stores its data: {advice}, restore a backup with `onward app \
             restore {app}`, or run `onward app start {app} --without-data`"
        ));
    } else if let Some(problem) = row.problem() {
        texts.push(format!(
            "the data directory of app `{app}` on node {node} {}",
            problem.explain(app)
        ));
    } else if row.emptied.is_some_and(|it| it.is_requested) {
        texts.push(format!(
            "app `{app}` was started without its data, so its new backups lack that data: run `onward app restore {app}`, \
             which uses the last backup from before and keeps the new files in a copy; to continue with the new data, run \
             `onward app data acknowledge {app}`"
        ));
    } else if row.emptied.is_some() {
        texts.push(format!(
            "the data directory of app `{app}` on node {node} was emptied, and the app has written new files since: run \
             `onward app restore {app}`, which uses the last backup from before and keeps those files in a copy; if the app empties the directory \
             itself, run `onward app data acknowledge {app}`"
        ));
    }
    if let Some(failover) = row.failover {
        texts.push(format!(
            "app `{app}` has lost data in a failover: node {} failed, and the app continues from backup {}, without the \
             writes between {} and {}; see `onward app data list {app}`, and end this alarm with `onward app data \
             acknowledge {app}`",
            failover.node,
            failover.backup,
            moment(failover.lost_from),
            moment(failover.lost_until)
        ));
    }
    Ok(texts)
}

pub(super) fn stray_data(view: &dyn View, app: &Name, row: &Directories) -> Result<Vec<String>, Fault> {
    let mut texts = Vec::new();
    if data::is_external(view, app)? {
        return Ok(texts);
    }
    let exists = apps::get(view, app)?.is_some();
    let unexpected = row.copies.iter().filter(|copy| row.is_unexpected(copy));
    let nodes = Vec::from_iter(unexpected.map(|copy| format!("node {}", copy.node))).join(", ");
    if !nodes.is_empty() {
        let meaning = if exists {
            "it may have writes that the app lacks"
        } else {
            "no such app exists"
        };
        texts.push(format!(
            "there is an unexpected copy of the data of app `{app}`: it is on {nodes}, and {meaning}; see `onward app \
             data list {app}`, then use or delete the copy, or run `onward app data acknowledge {app}`"
        ));
    }
    let temporary = row.copies.iter().find_map(|copy| match &copy.observed.kind {
        Kind::Temporary { files } if exists && copy.order.is_none() => Some((copy, files)),
        _ => None,
    });
    if let Some((copy, files)) = temporary {
        // The app chooses the names, and backticks mark objects in alarms.
        let files = files
            .join(", ")
            .replace(|c: char| c == '`' || c.is_control(), "?");
        texts.push(format!(
            "app `{app}` wrote a database outside of $DATA_DIR, so each new replica starts without it: {files}; Onward \
             keeps the files for a week in {} on node {}; store the database in $DATA_DIR, or run `onward app data \
             acknowledge {app}`",
            copy.observed.path, copy.node
        ));
    }
    Ok(texts)
}
