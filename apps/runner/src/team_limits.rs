//! Keeps the limits of teams in force on this node, and reports when a team reaches one.

use crate::Assignment;
use onward_node::alarms::HostAlarm;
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
    /// By the name of the quota: when it was last reached, and the alarm.
    reached: BTreeMap<&'static str, (Instant, HostAlarm)>,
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
    ) -> Vec<HostAlarm> {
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
                Some(error) => alarms.push(HostAlarm::QuotaNotEnforced {
                    team: team.name.clone(),
                    error: error.to_string(),
                }),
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
            for alarm in tracked.record(name, violations) {
                for id in earlier.union(&tracked.instances) {
                    drivers.append_log(id, &format!("onward: {alarm}\n")).await;
                }
            }
            tracked.reached.retain(|_, (at, _)| at.elapsed() < ALARM_TIME);
            alarms.extend(tracked.reached.values().map(|(_, alarm)| alarm.clone()));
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
    fn record(&mut self, team: &str, now: Violations) -> Vec<HostAlarm> {
        let before = std::mem::replace(&mut self.violations, now);
        let mut alarms = Vec::new();
        for (quota, alarm) in reached(team, self.applied.unwrap_or_default(), before, now) {
            self.reached.insert(quota, (Instant::now(), alarm.clone()));
            alarms.push(alarm);
        }
        alarms
    }
}

/// The name of each quota that was reached between two readings, and its alarm.
pub(crate) fn reached(
    team: &str,
    limits: Limits,
    before: Violations,
    now: Violations,
) -> Vec<(&'static str, HostAlarm)> {
    let mut reached = Vec::new();
    if let Some(mib) = limits.memory_mib
        && now.killed_for_memory > before.killed_for_memory
    {
        reached.push((
            "memory",
            HostAlarm::TeamOutOfMemory {
                team: team.to_owned(),
                mib,
            },
        ));
    }
    if let Some(count) = limits.processes
        && now.refused_forks > before.refused_forks
    {
        reached.push((
            "processes",
            HostAlarm::TeamOutOfProcesses {
                team: team.to_owned(),
                count,
            },
        ));
    }
    reached
}
