//! Plans for the members of replicated databases: switchovers before maintenance, rebuilds and alarms.

use super::plan::Planner;
use crate::state::{App, Membership};
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::addons::replication::{self, MemberState};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{Absence, DirectoryCommand, Work};
use onward_statemachine::deployments::nodes::Exclusion;
use onward_statemachine::{Command, Millis};

/// In multiples of `apps.lost_after_s`. A reboot must not cause a clone.
const REBUILD_AFTER: u64 = 20;
/// A switchover or a restart takes less, in ms.
const ALARM_AFTER_MS: u64 = 30_000;
/// The time between attempts to hand over, in ms.
const SWITCHOVER_AFTER_MS: u64 = 2_000;

pub(super) fn plan(planner: &mut Planner<'_>, name: &Name, app: &App) {
    let Some(member) = &app.member else { return };
    if member.group.service() == name {
        alarms(planner, member);
    }
    if !app.running || !app.admits(Work::DatabaseChange) {
        return;
    }
    let command = switch_over(planner, name, app, member)
        .or_else(|| rebuild(planner, name, app, member))
        .or_else(|| delete_obsolete(planner, name, app, member));
    if let Some(command) = command {
        planner.push(name, command);
    }
}

fn is_due(planner: &mut Planner<'_>, at: Millis) -> bool {
    if planner.observed.now < at {
        planner.wake(at);
    }
    planner.observed.now >= at
}

fn alarms(planner: &mut Planner<'_>, Membership { id, group, empty, .. }: &Membership) {
    // A group that is still getting its first standby works without one, unless the cluster has been restored meanwhile.
    let needs_standby = group.is_strict || group.is_orphaned();
    if !needs_standby || group.is_whole() || !is_due(planner, group.changed_at.plus(ALARM_AFTER_MS)) {
        return;
    }
    planner.plan.alarms.push(AppAlarm::ReplicasMissing {
        app: id.app.clone(),
        addon: id.kind.clone(),
        failed: group
            .failed()
            .filter(|it| group.survivor() != Some(it))
            .cloned()
            .collect(),
        empty: empty.clone(),
        accepts_writes: group.accepts_writes(),
        survivor: group.survivor().cloned(),
    });
}

/// The standby to which an app should hand over, if it is a primary on a node that is going out of service.
pub(super) fn successor<'a>(planner: &Planner<'_>, name: &Name, app: &'a App) -> Option<&'a Name> {
    let Membership { group, homes, .. } = app.member.as_deref()?;
    let placer = &planner.placer;
    if group.leader() != Some(name) || placer.takes_work(app.home()?) != Err(Exclusion::Drained) {
        return None;
    }
    let is_in_service = |member: &Name| {
        homes
            .get(member)
            .is_some_and(|node| placer.takes_work(*node).is_ok())
    };
    group
        .standbys()
        .find(|it| group.is_in_sync(it) && is_in_service(it))
}

fn switch_over(planner: &mut Planner<'_>, name: &Name, app: &App, member: &Membership) -> Option<Command> {
    let group = &member.group;
    let to = Some(successor(planner, name, app)?.clone());
    (group.is_led() && !group.is_switching() && is_due(planner, group.changed_at.plus(SWITCHOVER_AFTER_MS)))
        .then(|| replication::Command::SwitchOver { to }.on(&member.id))
}

fn rebuild(planner: &mut Planner<'_>, name: &Name, app: &App, member: &Membership) -> Option<Command> {
    let data = app.data.as_ref()?;
    let group = &member.group;
    if !group.can_rebuild(name, planner.feature_level) {
        return None;
    }
    let delay_ms = REBUILD_AFTER * planner.observed.lost_after_ms;
    let due = if let Some(since) = data.waiting_since {
        // Without another node, the member is better off with the data that it has.
        planner.placer.for_data(app, &app.process(&app.next))?;
        let is_removed = app.directories.absence == Some(Absence::Removed);
        let is_given_up = is_removed || group.is_promoted_since(since);
        since.plus(if is_given_up { 0 } else { delay_ms })
    } else if app.directories.problem().is_some() {
        planner.observed.now
    } else if group.state(name) == Some(MemberState::Detached) && app.directories.obsolete.is_empty() {
        // The primary no longer has the WAL that it needs. If a clone has not helped, another one would only fill the disk.
        group.changed_at.plus(delay_ms)
    } else {
        return None;
    };
    is_due(planner, due).then(|| DirectoryCommand::Rebuild.on(name))
}

fn delete_obsolete(planner: &Planner<'_>, name: &Name, app: &App, member: &Membership) -> Option<Command> {
    let row = &app.directories;
    let copy = row.copy(*row.obsolete.first()?)?;
    let has_left = !planner.observed.contacts.contains_key(&copy.node)
        && !planner.placer.nodes.agents.contains_key(&copy.node);
    let id = copy.id();
    (row.current.is_some() && member.group.is_in_sync(name) && member.group.is_whole())
        .then(|| DirectoryCommand::Delete { id, has_left }.on(name))
}
