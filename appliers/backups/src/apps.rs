//! Has the data of apps put among the files of the cluster, where a backup finds them.

use onward_node::applier::Pass;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, BackupCommand};
use onward_statemachine::{Command, Fault, Millis, View, deployments};
use std::time::Duration;
use tokio::time::Instant;

/// The longest that a backup waits for them, if half the time between two backups is not shorter. What comes later is in the
/// next one.
const PATIENCE: Duration = Duration::from_secs(600);

/// The backups of apps that a backup of the cluster waits for. An app whose backup fails has an alarm of its own.
pub(crate) struct Requested {
    apps: Vec<Name>,
    deadline: Instant,
}

impl Requested {
    pub(crate) fn is_pending(&self, pass: &Pass) -> bool {
        Instant::now() < self.deadline && self.apps.iter().any(|app| is_asked(pass, app))
    }
}

fn is_asked(pass: &Pass, app: &Name) -> bool {
    pass.read(|view| data::backups(view, app)).asked.is_some()
}

/// Asks for backups of all apps that need one.
pub(crate) async fn request(pass: &Pass, interval: Duration) -> Requested {
    // A backup that fails is tried again soon, and needs no new ones.
    let fresh = Millis(pass.now().0.saturating_sub(interval.as_millis() as u64 / 2));
    let mut apps = pass.read(|view| due(view, fresh));
    for app in Vec::from_iter(apps.iter().filter(|app| !is_asked(pass, app)).cloned()) {
        let ask = data::Command::Backups {
            app,
            command: BackupCommand::Ask,
        };
        if let Err(error) = pass.propose(Command::AppData(ask)).await {
            pass.failed(format_args!("cannot request app data backups: {error}"));
            apps.clear();
            break;
        }
    }
    let deadline = Instant::now() + PATIENCE.min(interval / 2);
    Requested { apps, deadline }
}

/// The apps with data whose last backup, or try at one, is from before `fresh`.
fn due(view: &dyn View, fresh: Millis) -> Result<Vec<Name>, Fault> {
    let mut due = Vec::new();
    // The data on a Kubernetes cluster is in a volume that no node can read.
    let clusters = deployments::agents::kubernetes::list(view)?;
    let local = data::list(view)?.into_iter();
    for (app, _) in local.filter(|(_, data)| !clusters.contains_key(&data.node)) {
        let (backups, declared) = (data::backups(view, &app)?, apps::get(view, &app)?);
        let last = backups
            .kept
            .last()
            .map(|backup| backup.at)
            .max(backups.failure.map(|(at, _)| at));
        let is_wanted = declared.is_some_and(|row| row.spec.backup.scheduled && !row.deleting);
        if is_wanted && last < Some(fresh) && deployments::knows_processes(view)? {
            due.push(app);
        }
    }
    Ok(due)
}
