//! Apps on agents: a single-instance app never runs twice, assignments never go back, and the desired state is reached.

use super::{Findings, Violation};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An instance of an app.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Instance {
    pub app: String,
    pub number: u64,
    pub node: u64,
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "instance {} of {} on node {}",
            self.number, self.app, self.node
        )
    }
}

/// A process of an app. An agent may start several for one instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Process {
    pub instance: Instance,
    pub pid: u32,
}

/// A process's own record that it was alive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    pub process: Process,
    /// The time on a clock that all processes share and that no fault skews.
    pub at_ms: u64,
}

/// Checks that no two processes of an app were alive at the same time. `heartbeats` are those of single-instance apps.
pub fn single(heartbeats: &[Heartbeat]) -> Findings {
    let mut lifetimes: BTreeMap<&Process, (u64, u64)> = BTreeMap::new();
    for Heartbeat { process, at_ms } in heartbeats {
        let (first, last) = lifetimes.entry(process).or_insert((*at_ms, *at_ms));
        *first = (*first).min(*at_ms);
        *last = (*last).max(*at_ms);
    }
    let count = lifetimes.len();
    let mut findings = Findings::new(format!("{count} processes of single-instance apps"), count);
    for (index, (one, (one_first, one_last))) in lifetimes.iter().enumerate() {
        for (other, (other_first, other_last)) in lifetimes.iter().skip(index + 1) {
            let from = one_first.max(other_first);
            let until = one_last.min(other_last);
            if one.instance.app == other.instance.app && from <= until {
                let summary = format!(
                    "{} (pid {}) and {} (pid {}) both ran for {} ms",
                    one.instance,
                    one.pid,
                    other.instance,
                    other.pid,
                    until - from
                );
                findings.violations.push(Violation::new("ran-twice", summary, []));
            }
        }
    }
    findings
}

/// Checks that the revisions that each agent accepted never decrease, even across its restarts.
pub fn assignments(accepted: &BTreeMap<u64, Vec<u64>>) -> Findings {
    let count = accepted.values().map(Vec::len).sum();
    let mut findings = Findings::new(format!("{count} assignments of {} agents", accepted.len()), count);
    for (agent, revisions) in accepted {
        if revisions.is_empty() {
            findings
                .undecided
                .push(format!("agent {agent} logged no assignment"));
        }
        for pair in revisions.windows(2).filter(|pair| pair[1] < pair[0]) {
            let summary = format!("agent {agent} accepted revision {} after {}", pair[1], pair[0]);
            findings.violations.push(Violation::new("went-back", summary, []));
        }
    }
    findings
}

/// What the API reports, and which processes are alive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The state of each agent, by node ID.
    pub agents: BTreeMap<u64, String>,
    pub apps: BTreeMap<String, App>,
    pub alive: BTreeSet<Process>,
}

/// An app as the API reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct App {
    /// The rollout in progress.
    pub rollout: Option<u64>,
    pub active: Option<Instance>,
    /// The number of instances that have not terminated.
    pub live: u64,
}

/// Checks that all `agents` are ready, that each app has one active instance on an agent, and that exactly these
/// instances have a process.
pub fn convergence(observation: &Observation, agents: u64) -> Findings {
    let Observation { apps, alive, .. } = observation;
    let looked_at = format!("{} apps on {agents} agents are in the desired state", apps.len());
    let mut findings = Findings::new(looked_at, apps.len());
    let mut report = |kind, summary: String| findings.violations.push(Violation::new(kind, summary, []));
    let ready = observation.agents.values().filter(|state| *state == "ready");
    if ready.count() as u64 != agents {
        report(
            "agent-not-ready",
            format!("expected {agents} ready agents, found {:?}", observation.agents),
        );
    }
    for (name, app) in apps {
        if let Some(rollout) = app.rollout {
            report(
                "rollout-unfinished",
                format!("rollout {rollout} of {name} is still in progress"),
            );
        }
        let Some(active) = &app.active else {
            report("app-down", format!("{name} has no active instance"));
            continue;
        };
        if app.live != 1 {
            report("extra-instance", format!("{name} has {} instances", app.live));
        }
        if !observation.agents.contains_key(&active.node) {
            report("not-on-agent", format!("{active} is not on an agent"));
        }
        let processes = alive.iter().filter(|process| process.instance == *active).count();
        if processes != 1 {
            report("process-count", format!("{active} has {processes} processes"));
        }
    }
    for Process { instance, pid } in alive {
        if !apps.values().any(|app| app.active.as_ref() == Some(instance)) {
            report(
                "stray-process",
                format!("{instance} is not active, but process {pid} is alive"),
            );
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Finding;

    fn process(app: &str, number: u64, pid: u32) -> Process {
        let instance = Instance {
            app: app.to_owned(),
            number,
            node: 101,
        };
        Process { instance, pid }
    }

    #[test]
    fn only_overlapping_processes_of_one_app_run_twice() {
        for (other, times, expected) in [
            (process("a", 2, 8), [21, 30], Finding::Pass),
            (process("b", 2, 8), [15, 30], Finding::Pass),
            (process("a", 2, 8), [15, 30], Finding::Fail),
            (process("a", 2, 8), [5, 30], Finding::Fail),
            (process("a", 1, 8), [12, 12], Finding::Fail),
        ] {
            let first = [10, 20].map(|at_ms| Heartbeat {
                process: process("a", 1, 7),
                at_ms,
            });
            let second = times.map(|at_ms| Heartbeat {
                process: other.clone(),
                at_ms,
            });
            assert_eq!(
                single(&[first, second].concat()).finding(),
                expected,
                "{other:?} at {times:?}"
            );
        }
        assert_eq!(single(&[]).finding(), Finding::Unknown);
    }

    #[test]
    fn revisions_may_repeat_but_not_decrease() {
        for (revisions, expected) in [
            (vec![3, 3, 7], Finding::Pass),
            (vec![3, 7, 6, 8], Finding::Fail),
            (vec![], Finding::Unknown),
        ] {
            let accepted = BTreeMap::from([(4, vec![9]), (5, revisions)]);
            assert_eq!(assignments(&accepted).finding(), expected, "{accepted:?}");
        }
    }

    #[test]
    fn every_deviation_from_the_desired_state_is_reported() {
        let kinds = |change: fn(&mut Observation, &mut App)| {
            let running = process("a", 2, 7);
            let mut app = App {
                rollout: None,
                active: Some(running.instance.clone()),
                live: 1,
            };
            let mut observation = Observation {
                agents: BTreeMap::from([(101, "ready".to_owned())]),
                apps: BTreeMap::new(),
                alive: BTreeSet::from([running]),
            };
            change(&mut observation, &mut app);
            observation.apps.insert("a".to_owned(), app);
            convergence(&observation, 1).kinds()
        };
        assert!(kinds(|_, _| {}).is_empty());
        assert_eq!(
            kinds(|all, _| all.agents.extend([(101, "lost".to_owned())])),
            ["agent-not-ready"]
        );
        assert_eq!(
            kinds(|all, _| all.agents.clear()),
            ["agent-not-ready", "not-on-agent"]
        );
        assert_eq!(kinds(|_, app| app.rollout = Some(3)), ["rollout-unfinished"]);
        assert_eq!(kinds(|_, app| app.active = None), ["app-down", "stray-process"]);
        assert_eq!(kinds(|_, app| app.live = 2), ["extra-instance"]);
        assert_eq!(kinds(|all, _| all.alive.clear()), ["process-count"]);
        assert_eq!(
            kinds(|all, _| all.alive.extend([process("a", 1, 6)])),
            ["stray-process"]
        );
    }
}
