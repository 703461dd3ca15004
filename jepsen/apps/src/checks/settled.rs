//! What must be true in the end, once the faults have stopped and the operator has followed the alarms.

use super::Check;
use crate::host::volume::app_of;
use crate::site::State;
use crate::workloads::{TEAM, Workload};
use onward_node::alarms::{Alarm, AppAlarm};
use onward_runner_host::data::Marker;
use onward_statemachine::deployments::addons::{self, State as AddonState};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{data, instances, jobs};
use onward_statemachine::{Fault, NodeId, View, check, operations, teams};
use std::collections::BTreeSet;
use tokio::time::Instant;

/// Something that is not finished, with the app that owns the data concerned.
pub type Unfinished = (Option<Name>, String);

/// Every name that has an app, or data.
fn names(view: &dyn View) -> Result<BTreeSet<Name>, Fault> {
    let mut names = BTreeSet::from_iter(
        apps::list(view, None, usize::MAX)?
            .items
            .into_iter()
            .map(|(name, _)| name),
    );
    names.extend(data::all_directories(view)?.into_iter().map(|(name, _)| name));
    names.extend(addons::list(view)?.into_iter().map(|(id, _)| id.app));
    Ok(names)
}

/// The app whose ledger covers this one.
pub fn owner_of(view: &dyn View, app: &Name) -> Result<Option<Name>, Fault> {
    if app.0.starts_with(Workload::Shop.name()) {
        return Workload::Shop.owner(view);
    }
    apps::data_owner(view, app).map(Some)
}

fn work_in_progress(view: &dyn View, app: &Name, nodes: &[NodeId]) -> Result<Option<String>, Fault> {
    let (backups, row) = (data::backups(view, app)?, data::directories(view, app)?);
    let declared = apps::get(view, app)?;
    // An order waits for a machine that has left the cluster.
    let is_ordered =
        |copy: &data::Directory| copy.order == Some(data::Order::Delete) && nodes.contains(&copy.node);
    let has_unready_addon = addons::of_app(view, app)?
        .iter()
        .any(|(_, it)| !matches!(it.state, AddonState::Ready { .. }));
    let all = [
        (
            declared.as_ref().is_some_and(|it| it.deleting),
            "is being deleted",
        ),
        (backups.asked.is_some(), "is being backed up"),
        (
            declared.is_some() && (backups.restoring.is_some() || row.operation.is_some()),
            "has an operation on its data",
        ),
        (row.verifying.is_some(), "has a verification in progress"),
        (
            declared.is_some() && data::pending_flush(view, app)?.is_some(),
            "has not archived its latest writes",
        ),
        (
            declared.is_some() && row.copies.iter().any(is_ordered),
            "has a directory that is being deleted",
        ),
        (
            instances::serving(view, app)?.is_some_and(|it| it.rollout.is_some()),
            "has a rollout in progress",
        ),
        (!jobs::running(view, app)?.is_empty(), "has a job in progress"),
        (has_unready_addon, "has an add-on that is not ready"),
    ];
    Ok(all
        .iter()
        .find(|(applies, _)| *applies)
        .map(|(_, text)| format!("`{app}` {text}")))
}

impl State {
    /// The alarms about apps, each with the app whose rows have raised it.
    pub fn alarms(&self) -> Vec<(Name, AppAlarm)> {
        let mut all = Vec::new();
        for app in self.read(names) {
            let alarms = self.read(|view| onward_api::app_alarms(view, &app));
            all.extend(alarms.into_iter().map(|alarm| (app.clone(), alarm)));
        }
        let leader = self
            .cluster
            .leader
            .and_then(|host| self.hosts[host].running.as_ref());
        for alarm in leader.into_iter().flat_map(|it| it.status.alarms()) {
            if let Alarm::App(alarm) = alarm {
                let app = alarm.describe().apps().next().map(|name| Name(name.to_owned()));
                all.extend(app.map(|app| (app, alarm)));
            }
        }
        all
    }

    /// The alarms, the operations in progress, and the apps that have not served since a time.
    pub fn unfinished(&self, since: Instant) -> Vec<Unfinished> {
        let owner = |app: &Name| self.read(|view| owner_of(view, app));
        let nodes = Vec::from_iter(self.hosts.iter().filter_map(|host| host.node));
        let alarms = self.alarms().into_iter();
        // These end with time alone.
        let alarms =
            alarms.filter(|(_, alarm)| !matches!(alarm, AppAlarm::Crashing { .. } | AppAlarm::Unwell { .. }));
        let mut all =
            Vec::from_iter(alarms.map(|(app, alarm)| (owner(&app), format!("this alarm stays: {alarm}"))));
        for app in self.read(names) {
            all.extend(
                self.read(|view| work_in_progress(view, &app, &nodes))
                    .map(|text| (owner(&app), text)),
            );
        }
        for app in Workload::ALL
            .iter()
            .filter_map(|it| self.read(|view| it.owner(view)))
        {
            let has_served = self
                .ledgers
                .get(&app)
                .is_some_and(|it| it.written_at > Some(since));
            if !has_served && self.read(|view| apps::get(view, &app)).is_some() {
                all.push((Some(app.clone()), format!("`{app}` accepts no writes")));
            }
        }
        if self.read(|view| teams::is_deleting(view, TEAM)) {
            all.push((
                self.read(|view| Workload::Shop.owner(view)),
                "the team is being deleted".to_owned(),
            ));
        }
        // While an app has unfinished work, an evacuation or a purge may be waiting for it.
        if all.is_empty() {
            let running = self.read(operations::in_progress_on_site).into_iter();
            all.extend(
                running.map(|(id, it)| (None, format!("operation {id} on {} has not ended", it.subject))),
            );
        }
        all.extend(self.orphans().into_iter().map(|text| (None, text)));
        all
    }

    fn orphans(&self) -> Vec<String> {
        let mut orphans = Vec::new();
        for (index, host) in self.hosts.iter().enumerate().filter(|(_, it)| it.node.is_some()) {
            for (id, _) in host.processes.iter().filter(|(_, it)| it.is_running()) {
                let row = self.read(|view| instances::instance(view, &id.app, id.release, id.ordinal));
                if row.is_none_or(|row| row.created != id.created || row.state.is_end()) {
                    orphans.push(format!("orphan: {id} runs on host-{index}"));
                }
            }
            for (name, directory) in host
                .volume
                .directories
                .iter()
                .filter(|(_, it)| !it.files.is_empty())
            {
                let row = self.read(|view| data::directories(view, &Name(app_of(name).to_owned())));
                let claim = self.read(|view| teams::claim(view, &Name(app_of(name).to_owned())));
                // The node names such a directory in the error of its task.
                let is_withheld =
                    |marker: Marker| claim.is_some() && marker.claim.is_some() && marker.claim != claim;
                if directory
                    .marker
                    .is_none_or(|marker| row.copy(marker.identity.id).is_none() && !is_withheld(marker))
                {
                    orphans.push(format!(
                        "orphan: directory `{name}` on host-{index} is not listed"
                    ));
                }
            }
        }
        orphans
    }

    pub fn check_rows(&mut self) {
        for violation in self.read(check::check) {
            self.violate(Check::Rows, None, format!("{violation:?}"));
        }
    }
}
