use super::autoscale::{self, Timers};
use super::members::{Member, Site, Workload, step};
use super::worker::Worker;
use super::{Dependencies, NodePools, lifecycle};
use crate::config::Apps;
use crate::desired::Desired;
use crate::scheduler::{Shortage, Shortages};
use crate::snapshot::Snapshots;
use onward_node::Live;
use onward_node::testing::SingleNode;
use onward_statemachine::deployments::agents::{Agent, Registration, Roles};
use onward_statemachine::deployments::apps::{Name, Reserve};
use onward_statemachine::deployments::nodes::Runtime;
use onward_statemachine::deployments::pools::{
    self, Cause, Machine, MachineProfile, Phase, Pool, Spec, Step,
};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Command, Millis, NodeId, Outcome, Refusal, Revision};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

const MINUTE: u64 = 60_000;

fn spec(name: &str) -> Spec {
    Spec {
        name: name.to_owned(),
        provider: "test".to_owned(),
        template: BTreeMap::new(),
        credentials_secret: None,
        min: 0,
        max: 5,
        autoscale: true,
        hourly_price_micros: 0,
        currency: "USD".to_owned(),
        labels: BTreeMap::new(),
        roles: Roles::default(),
        setup: String::new(),
        servers: Vec::new(),
        join_timeout_s: 900,
        idle_timeout_s: 600,
    }
}

fn memory(memory_mib: u32) -> Reserve {
    Reserve {
        memory_mib,
        ..Reserve::default()
    }
}

const PROFILE: MachineProfile = MachineProfile {
    capacity: Reserve {
        memory_mib: 4000,
        cpu_milli: 0,
        gpus: 0,
    },
    containers: false,
    processes: true,
};

fn pool(size: u32) -> Pool {
    Pool {
        spec: spec("burst"),
        size,
        is_deleting: false,
        is_paused: false,
        was_used: true,
        is_checked: true,
        error: None,
        failed_joins: 0,
        profile: Some(PROFILE),
        created_at: Millis(0),
        created: Revision(1),
        modified: Revision(1),
    }
}

/// One machine for each word, which is also its name: `starting`, `joining`, `idle`, `busy`, `data`, `lost` or `removed`, with
/// `-draining` appended for a machine that is being drained. Everything began at time 0.
fn with_members<T>(words: &str, test: impl FnOnce(&[Member<'_>]) -> T) -> T {
    let fixture = |(word, id): (&str, u64)| {
        let has_joined = !matches!(word, "starting" | "joining");
        let row = Machine {
            phase: if word.ends_with("-draining") {
                Phase::Draining
            } else {
                Phase::Active
            },
            since: Millis(0),
            id: Some(format!("i-{id}")),
            node: has_joined.then_some(NodeId(id)),
            token: None,
            requested_at: Millis(0),
            created: Revision(id),
        };
        let agent = (!matches!(word, "starting" | "removed")).then(|| Agent {
            name: word.to_owned(),
            key: [0; 32],
            roles: Roles::default(),
            machine: None,
            labels: spec("burst").node_labels(),
            registration: Some(Registration {
                address: String::new(),
                version: String::new(),
            }),
            lost_since: word.contains("lost").then_some(Millis(0)),
            is_unreachable: false,
            replaced_at: None,
            joined_at: Millis(0),
            modified: Revision(id),
        });
        (row, agent)
    };
    let rows = Vec::from_iter(words.split_whitespace().zip(1..).map(fixture));
    let members = words
        .split_whitespace()
        .zip(&rows)
        .map(|(name, (row, agent))| Member {
            name,
            row,
            agent: agent.as_ref().map(|agent| (NodeId(row.created.0), agent)),
            labels: agent.as_ref().map(|agent| &agent.labels),
            profile: agent.as_ref().filter(|agent| agent.is_ready()).map(|_| PROFILE),
            is_drained: row.phase == Phase::Draining,
            workload: Workload {
                has_data: name.contains("data"),
                tasks: usize::from(name.contains("busy")),
            },
        });
    test(&Vec::from_iter(members))
}

/// The commands of this area, as text.
fn summary(command: &Command) -> Vec<String> {
    match command {
        Command::Batch(commands) => commands.iter().flat_map(summary).collect(),
        Command::Pools(pools::Command::Autoscale { size, .. }) => vec![format!("size {size}")],
        Command::Pools(pools::Command::Machine { machine, step, .. }) => vec![match step {
            Step::Terminate { cause } => format!("{machine}: {cause:?}"),
            Step::Join { .. } => format!("{machine}: Join"),
            step => format!("{machine}: {step:?}"),
        }],
        _ => Vec::new(),
    }
}

#[test]
fn machines_are_drained_and_terminated_only_when_nothing_would_be_lost() {
    for (machines, size, minutes, expected) in [
        ("starting joining busy", 3, 1, "joining: Join"),
        ("starting busy", 2, 16, "starting: NeverJoined"),
        ("lost data-lost", 2, 14, ""),
        ("lost data-lost", 2, 16, "lost: Lost"),
        ("removed", 1, 0, "removed: Removed"),
        (
            "data busy idle lost starting",
            2,
            1,
            "starting: Surplus, lost: Drain, idle: Drain",
        ),
        ("data busy", 1, 1, "busy: Drain"),
        ("busy-draining data-draining", 0, 60, ""),
        (
            "idle-draining busy-lost-draining",
            0,
            0,
            "idle-draining: Surplus, busy-lost-draining: Surplus",
        ),
        ("busy-draining data-draining", 1, 1, "busy-draining: Resume"),
    ] {
        let commands = with_members(machines, |members| {
            lifecycle::plan(&pool(size), members, Millis(minutes * MINUTE))
        });
        assert_eq!(
            Vec::from_iter(commands.iter().flat_map(summary)).join(", "),
            expected,
            "{machines}"
        );
    }
}

fn shortage(count: usize, memory_mib: u32, selector: &str, runtime: Runtime) -> Shortages {
    let selector = Selector::parse(selector).unwrap();
    let shortage = Shortage {
        selector,
        runtime,
        reserve: memory(memory_mib),
        count,
    };
    Shortages::from([((Name("shop".to_owned()), "web".to_owned()), shortage)])
}

/// The decision once the situation has lasted for `ms`, and the number of replicas that are left for other pools.
fn scaled(pool: &Pool, machines: &str, shortages: &Shortages, ms: u64) -> (String, usize) {
    let desired = Desired::default();
    let mut timers = Timers::default();
    let mut plan = |now| {
        let mut left = shortages.clone();
        let site = Site::new(&desired, Millis(now));
        let command = with_members(machines, |members| {
            autoscale::plan(&site, (pool, members), &mut left, &mut timers)
        });
        (
            command.iter().flat_map(summary).collect::<Vec<_>>().join(", "),
            left.values().map(|it| it.count).sum(),
        )
    };
    assert_eq!(plan(0).0, "", "nothing happens immediately");
    plan(ms)
}

#[test]
fn a_pool_grows_by_what_the_pending_replicas_need() {
    for (machines, size, count, memory_mib, expected) in [
        ("", 0, 5, 1500, ("size 3", 0)),
        ("busy", 1, 100, 0, ("size 2", 0)),
        ("busy starting", 3, 4, 1500, ("", 0)),
        ("idle lost", 2, 3, 1500, ("size 3", 0)),
        ("busy", 1, 7, 3000, ("size 5", 3)),
        ("", 0, 1, 5000, ("", 1)),
    ] {
        let pending = shortage(count, memory_mib, "pool=burst", Runtime::Process);
        let (decision, left) = scaled(&pool(size), machines, &pending, MINUTE);
        assert_eq!(
            (decision.as_str(), left),
            expected,
            "{machines}: {count} x {memory_mib} MiB"
        );
    }
}

#[test]
fn a_pool_grows_only_for_replicas_that_it_can_run() {
    let decide = |edit: fn(&mut Pool), selector, runtime| {
        let mut pool = pool(0);
        edit(&mut pool);
        scaled(&pool, "", &shortage(4, 3000, selector, runtime), MINUTE)
    };
    let unchanged = (String::new(), 4);
    assert_eq!(decide(|_| (), "gpu=a100", Runtime::Process), unchanged);
    assert_eq!(decide(|_| (), "", Runtime::Container), unchanged);
    assert_eq!(
        decide(|pool| pool.spec.autoscale = false, "", Runtime::Process),
        unchanged
    );
    assert_eq!(
        decide(|pool| pool.is_deleting = true, "", Runtime::Process),
        unchanged
    );
    let alarms = autoscale::alarms(&pool(0), &shortage(1, 0, "", Runtime::Container));
    assert!(
        alarms
            .iter()
            .any(|it| it.to_string().contains("no container runtime"))
    );
    // One machine first shows what fits.
    assert_eq!(
        decide(|pool| pool.profile = None, "", Runtime::Container),
        ("size 1".to_owned(), 0)
    );
    // A failing pool keeps trying, but leaves the replicas to the next one too.
    assert_eq!(
        decide(|pool| pool.error = Some(String::new()), "", Runtime::Process),
        ("size 4".to_owned(), 4)
    );
}

#[test]
fn a_pool_shrinks_to_its_minimum_after_the_idle_timeout() {
    let none = Shortages::new();
    let too_large = shortage(1, 5000, "", Runtime::Process);
    let fitting = shortage(1, 1000, "", Runtime::Process);
    for (machines, size, min, pending, minutes, expected) in [
        ("busy idle", 2, 0, &none, 9, ""),
        ("busy idle", 2, 0, &none, 10, "size 1, idle: Drain"),
        ("busy idle", 2, 2, &none, 10, ""),
        ("busy data", 2, 0, &none, 10, ""),
        ("idle", 1, 0, &fitting, 10, ""),
        ("idle", 1, 0, &too_large, 10, "size 0, idle: Drain"),
        ("busy", 4, 2, &none, 10, "size 2"),
        ("busy", 4, 0, &fitting, 10, "size 2"),
    ] {
        let mut pool = pool(size);
        pool.spec.min = min;
        assert_eq!(
            scaled(&pool, machines, pending, minutes * MINUTE).0,
            expected,
            "{machines}, size {size}"
        );
    }
}

fn set(spec: Spec) -> Command {
    Command::Pools(pools::Command::Set {
        spec: Box::new(spec),
        expect: None,
    })
}

#[tokio::test]
async fn the_number_of_pools_is_limited() {
    let node = SingleNode::newest();
    for number in 0..pools::POOLS_MAX {
        node.accept(set(spec(&format!("pool-{number}"))));
    }
    let outcome = node.pass::<NodePools>().propose(set(spec("more"))).await.unwrap();
    assert!(matches!(
        outcome,
        Outcome::Refused {
            refusal: Refusal::Pools(pools::Refusal::TooMany),
            ..
        }
    ));
}

/// Lists the lines of the file `machines` beside it, and deletes from it.
const HOOK: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
case $1 in
list) cat machines ;;
delete) sed -i "/^$ONWARD_MACHINE_ID /d" machines ;;
esac
"#;

#[tokio::test]
async fn a_request_that_the_previous_leader_left_unconfirmed_is_given_up_but_not_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let [hook, machines] = ["test", "machines"].map(|name| dir.path().join("pools").join(name));
    std::fs::create_dir(dir.path().join("pools")).unwrap();
    std::fs::write(&hook, HOOK).unwrap();
    std::fs::set_permissions(&hook, PermissionsExt::from_mode(0o755)).unwrap();
    let node = SingleNode::newest();
    node.accept(set(Spec {
        min: 3,
        ..spec("burst")
    }));
    for (name, byte) in [("found", 1), ("late", 2), ("never", 3)] {
        node.accept(step(&pool(0), name, Step::Request { token: [byte; 32] }));
    }
    let dependencies = Dependencies {
        snapshots: Arc::new(Snapshots::new(node.clone())),
        shortages: Live::default(),
        unresponsive: Live::default(),
        config: Live::new(Apps {
            hooks_dir: Some(dir.path().to_owned()),
            ..Apps::default()
        }),
        keys: None,
    };
    let mut worker = Worker::new(node.pass::<NodePools>(), dependencies, "burst".to_owned());
    let mut round = async |minutes: u64, listed: Option<&str>| {
        node.set_now(Millis(minutes * MINUTE));
        if let Some(listed) = listed {
            std::fs::write(&machines, listed).unwrap();
        }
        worker.round_and_report(&worker.state().unwrap()).await;
        let rows = node.read(|view| pools::machines(view, "burst"));
        Vec::from_iter(rows.into_iter().map(|(name, row)| (name, row.phase)))
    };
    let rows = |rows: &[(&str, Phase)]| {
        Vec::from_iter(rows.iter().map(|(name, phase)| ((*name).to_owned(), *phase)))
    };
    let found = ("found", Phase::Active);
    let [late, never] = ["late", "never"].map(|name| (name, Phase::Terminating(Cause::Unconfirmed)));

    assert!(
        round(0, Some("1 found\n"))
            .await
            .iter()
            .all(|(_, phase)| *phase == Phase::Active)
    );
    assert_eq!(round(1, None).await, rows(&[found, late, never]));
    let twin = ("stray:3", Phase::Terminating(Cause::Stray));
    assert_eq!(
        round(2, Some("1 found\n2 late\n3 found\n")).await,
        rows(&[found, late, never, twin])
    );
    assert_eq!(std::fs::read_to_string(&machines).unwrap(), "1 found\n");
    assert_eq!(round(3, None).await, rows(&[found, never]));
    // A list that cannot be parsed proves nothing.
    assert_eq!(round(6, Some("error\n")).await, rows(&[found, never]));
    assert_eq!(round(6, Some("1 found\n")).await, rows(&[found]));
}
