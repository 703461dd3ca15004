//! Keeps the limits of teams in force on this node, and reports when a team reaches one.

use crate::Assignment;
use onward_runner_drivers::{InstanceId, Registry};
use onward_runner_host::cgroups::{Cgroups, Limits, Violations};
use onward_runner_host::team_users::Team;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long the alarm stays after a team has reached a limit.
const ALARM_TIME: Duration = Duration::from_secs(300);

#[derive(Default)]
struct Tracked {
    /// The limits that are in force.
    applied: Option<Limits>,
    violations: Violations,
    /// By the name of the quota: when it was last reached, and the message.
    reached: BTreeMap<&'static str, (Instant, String)>,
    /// The instances of the previous pass. One that the kernel has killed may no longer be assigned.
    instances: BTreeSet<InstanceId>,
}

#[derive(Default)]
pub(crate) struct TeamLimits {
    teams: BTreeMap<String, Tracked>,
    /// Whether a pass has run. The first one finds the violations from before this process started.
    has_started: bool,
}

impl TeamLimits {
    /// Returns the current alarms.
    pub(crate) async fn pass(
        &mut self,
        assignment: &Assignment,
        cgroups: &Cgroups,
        drivers: &Registry,
    ) -> Vec<String> {
        let mut present: BTreeMap<&str, (&Team, BTreeSet<InstanceId>)> = BTreeMap::new();
        for (name, app) in assignment.apps.iter().filter(|(_, app)| !app.is_contained) {
            if let Some(team) = assignment.team(name) {
                let (_, instances) = present.entry(&team.name).or_insert((team, BTreeSet::new()));
                instances.extend(app.instances.keys().cloned());
            }
        }
        let mut alarms = Vec::new();
        for (team, _) in present.values() {
            let tracked = self.teams.entry(team.name.clone()).or_default();
            if tracked.applied == Some(team.limits) {
                continue;
            }
            match cgroups.apply(&team.name, team.limits).error {
                None => tracked.applied = Some(team.limits),
                Some(error) => alarms.push(format!(
                    "the quota of team `{}` is not enforced on this node: {error}",
                    team.name
                )),
            }
        }
        for (name, tracked) in &mut self.teams {
            let instances = present
                .remove(name.as_str())
                .map(|(_, it)| it)
                .unwrap_or_default();
            let earlier = std::mem::replace(&mut tracked.instances, instances);
            let violations = cgroups.violations(name);
            if !self.has_started {
                tracked.violations = violations;
            }
            for message in tracked.record(name, violations) {
                for id in earlier.union(&tracked.instances) {
                    drivers.append_log(id, &format!("onward: {message}\n")).await;
                }
            }
            tracked.reached.retain(|_, (at, _)| at.elapsed() < ALARM_TIME);
            alarms.extend(tracked.reached.values().map(|(_, message)| message.clone()));
        }
        self.teams.retain(|name, _| {
            let has_apps = assignment.catalog.values().any(|entry| entry.team == *name);
            if !has_apps {
                cgroups.remove(name);
            }
            has_apps
        });
        self.has_started = true;
        alarms
    }
}

impl Tracked {
    /// Describes the limits that were reached since the last call.
    fn record(&mut self, team: &str, now: Violations) -> Vec<String> {
        let before = std::mem::replace(&mut self.violations, now);
        let mut messages = Vec::new();
        for (quota, message) in reached(team, self.applied.unwrap_or_default(), before, now) {
            self.reached.insert(quota, (Instant::now(), message.clone()));
            messages.push(message);
        }
        messages
    }
}

/// The name of each quota that was reached between two readings, and a message about it.
pub(crate) fn reached(
    team: &str,
    limits: Limits,
    before: Violations,
    now: Violations,
) -> Vec<(&'static str, String)> {
    let mut reached = Vec::new();
    if let Some(mib) = limits.memory_mib
        && now.killed_for_memory > before.killed_for_memory
    {
        let message = format!(
            "team `{team}` used {mib} MiB on one node, which is twice its quota `memory`, so the kernel killed a process"
        );
        reached.push(("memory", message));
    }
    if let Some(count) = limits.processes
        && now.refused_forks > before.refused_forks
    {
        let message = format!(
            "team `{team}` reached its quota `processes` ({count} on one node), so it could not start a process or a thread"
        );
        reached.push(("processes", message));
    }
    reached
}
