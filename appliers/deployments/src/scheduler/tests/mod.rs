//! The plan and the share of node 1, case by case: a log with one app, `web`.

mod builders;
mod placement;
mod simulation;

use super::plan::{Observed, plan};
use crate::desired::{Desired, Nodes};
use crate::link::assignment::Share;
use crate::state::{App, Demand};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::{self, Name, ProcessName, Protocol};
use onward_statemachine::deployments::data::{self, Data};
use onward_statemachine::deployments::instances::{
    self, Active, Ending, Instance, Kind, Ordinal, Rollout, RolloutNumber, Serving, State, Step,
};
use onward_statemachine::deployments::nodes::Runtime;
use onward_statemachine::deployments::{builds, nodes, releases};
use onward_statemachine::{Actor, Command, Generation, Millis, NodeId, Revision};
use std::collections::BTreeMap;

const NOW: Millis = Millis(100_000);

fn name() -> Name {
    Name("web".into())
}

fn id(ordinal: u64) -> InstanceId {
    InstanceId {
        app: name(),
        release: releases::Number(1),
        ordinal: Ordinal(ordinal),
        created: Revision(ordinal),
    }
}

fn instance(node: u64, state: State) -> Instance {
    Instance {
        process_name: ProcessName::default(),
        rollout: RolloutNumber(1),
        node: NodeId(node),
        state,
        process: None,
        placed_at: NOW,
        active_from: None,
        draining_from: None,
        ended_at: None,
        reason: None,
        created: Revision(1),
        modified: Revision(1),
    }
}

fn rollout(step: Step, node: Option<u64>) -> Option<(RolloutNumber, Rollout)> {
    let rollout = Rollout {
        kind: Kind::Rollback,
        generation: Generation(1),
        commit: None,
        build: None,
        release: Some(releases::Number(1)),
        instance: None,
        step,
        attempt: 3,
        failures: 0,
        node: node.map(NodeId),
        next_attempt_at: Millis(0),
        trail: Vec::new(),
        reason: None,
        requested_by: Actor::new("test"),
        requested_at: NOW,
        created: Revision(1),
        modified: Revision(1),
    };
    Some((RolloutNumber(7), rollout))
}

/// A running app whose instance 1 serves on `node`.
fn serving(node: u64) -> App {
    let active = Active {
        process_name: ProcessName::default(),
        release: releases::Number(1),
        ordinal: Ordinal(1),
        node: NodeId(node),
        address: "127.0.0.1".into(),
        port: 1,
        protocol: Protocol::Http,
        routes: Vec::new(),
        since: Revision(1),
    };
    App {
        running: true,
        processes: vec![Demand::default()],
        serving: Serving {
            active: vec![active],
            release: Some(releases::Number(1)),
            ..Serving::default()
        },
        live: vec![(id(1), instance(node, State::Active))],
        ..App::default()
    }
}

/// Node 1 leads; nodes 1 and 2 are in contact, node 3 is not.
fn observed() -> Observed {
    Observed {
        node: NodeId(1),
        now: NOW,
        contacts: [(NodeId(1), 0), (NodeId(2), 500), (NodeId(3), 5_001)].into(),
        lost_after_ms: 5_000,
        draining_ms: BTreeMap::new(),
        unresponsive: [].into(),
        spares_servers: false,
        ..Observed::default()
    }
}

fn share(app: &App) -> Share {
    Share::all(app).remove(&NodeId(1)).unwrap_or_default()
}

fn commands(desired: &Desired, observed: &Observed) -> Vec<Command> {
    plan(desired, observed)
        .commands
        .into_iter()
        .map(|(_, command)| command)
        .collect()
}

fn lost_on_node_3(ordinal: u64) -> Command {
    Command::Instances(instances::Command::ReportEnded {
        app: name(),
        release: releases::Number(1),
        ordinal: Ordinal(ordinal),
        node: NodeId(3),
        ending: Ending::Lost,
        reason: "node 3 is unreachable".into(),
    })
}

fn of(apps: BTreeMap<Name, App>) -> Desired {
    site(Nodes::default(), apps)
}

fn site(nodes: Nodes, apps: BTreeMap<Name, App>) -> Desired {
    let mut desired = Desired::default();
    desired.nodes = nodes.into();
    for (name, app) in apps {
        desired.set(&name, Some(app.into()));
    }
    desired
}

fn planned(app: App, observed: &Observed) -> Vec<Command> {
    let apps = [(name(), app)].into();
    commands(&of(apps), observed)
}

fn assign(node: u64, instead_of: Option<u64>) -> Vec<Command> {
    vec![Command::Instances(instances::Command::Assign {
        app: name(),
        rollout: RolloutNumber(7),
        node: NodeId(node),
        instead_of: instead_of.map(NodeId),
    })]
}

fn restart(replaces: Option<u64>, reason: &str) -> Vec<Command> {
    vec![Command::Instances(instances::Command::Restart {
        app: name(),
        replaces: replaces.map(Ordinal),
        reason: reason.into(),
    })]
}

#[test]
fn what_runs_is_left_alone() {
    assert_eq!(planned(serving(1), &observed()), []);
    assert_eq!(planned(serving(2), &observed()), []);
    let declared = App {
        running: true,
        ..App::default()
    };
    assert_eq!(planned(declared, &observed()), []);
}

#[test]
fn rollouts_are_assigned_where_the_files_are_and_else_where_there_is_room() {
    let queued = |app: App| App {
        rollout: rollout(Step::Queued, None),
        ..app
    };
    let fresh = || App {
        running: true,
        ..App::default()
    };
    assert_eq!(planned(queued(serving(2)), &observed()), assign(2, None));
    assert_eq!(planned(queued(serving(3)), &observed()), assign(1, None));
    assert_eq!(share(&queued(serving(3))).step, None);
    let built = App {
        built_on: Some(NodeId(2)),
        ..fresh()
    };
    assert_eq!(planned(queued(built), &observed()), assign(2, None));
    let crowded = App {
        live: vec![(id(9), instance(1, State::Draining))],
        ..fresh()
    };
    let apps = [(name(), queued(fresh())), (Name("x".into()), crowded)].into();
    let actions = commands(&of(apps), &observed());
    assert!(actions.contains(&assign(2, None)[0]), "{actions:?}");
    // A leader that hears of nobody keeps the work to itself.
    let alone = Observed {
        contacts: [(NodeId(1), 0)].into(),
        ..observed()
    };
    assert_eq!(planned(queued(serving(2)), &alone), assign(1, None));
}

#[test]
fn work_waits_for_its_time() {
    let app = App {
        rollout: rollout(Step::Starting, Some(1)),
        ..serving(1)
    };
    assert_eq!(share(&app).step, app.rollout);

    let mut queued = App {
        rollout: rollout(Step::Queued, None),
        ..serving(1)
    };
    queued.rollout.as_mut().unwrap().1.next_attempt_at = NOW.plus(5);
    let apps = [(name(), queued)].into();
    assert_eq!(plan(&of(apps), &observed()).wake_at, Some(NOW.plus(5)));

    for step in [Step::Queued, Step::Draining] {
        let app = App {
            rollout: rollout(step, Some(1)),
            ..serving(1)
        };
        assert_eq!(share(&app).step, None, "{step}");
    }
    let elsewhere = App {
        rollout: rollout(Step::Starting, Some(2)),
        ..serving(1)
    };
    assert_eq!(share(&elsewhere).step, None);
    assert_eq!(planned(elsewhere, &observed()), []);
}

#[test]
fn lost_nodes_lose_their_work() {
    let abandoned = App {
        rollout: rollout(Step::Building, Some(3)),
        ..serving(1)
    };
    assert_eq!(planned(abandoned, &observed()), assign(1, Some(3)));
    let switched = App {
        rollout: rollout(Step::Draining, Some(3)),
        ..serving(3)
    };
    assert_eq!(planned(switched, &observed()), []);

    // An instance that serves there is replaced first, and given up only when it is to stop.
    assert_eq!(
        planned(serving(3), &observed()),
        restart(Some(1), "node 3 is unreachable")
    );
    assert_eq!(share(&serving(3)).step, None);
    let mut draining = serving(1);
    draining.live.push((id(2), instance(3, State::Draining)));
    let lose = lost_on_node_3(2);
    assert_eq!(planned(draining, &observed()), [lose]);
}

#[test]
fn what_crashed_is_restarted() {
    assert_eq!(share(&serving(2)), Share::default());
    let gone = App {
        live: Vec::new(),
        serving: Serving {
            release: Some(releases::Number(1)),
            ..Serving::default()
        },
        ..serving(1)
    };
    assert_eq!(
        planned(gone.clone(), &observed()),
        restart(None, "no replicas are running")
    );
    let under_way = App {
        rollout: rollout(Step::Starting, Some(2)),
        ..gone
    };
    assert_eq!(planned(under_way, &observed()), []);
}

#[test]
fn what_is_stopped_or_deleted_goes() {
    let stopped = App {
        running: false,
        ..serving(1)
    };
    assert_eq!(
        planned(stopped.clone(), &observed()),
        [Command::Instances(instances::Command::Halt { app: name() })]
    );
    assert_eq!(share(&stopped).step, None);
    let halted = |state| App {
        running: false,
        deleting: true,
        live: vec![(id(1), instance(1, state))],
        ..App::default()
    };
    assert_eq!(planned(halted(State::Draining), &observed()), []);
    assert_eq!(
        share(&halted(State::Draining)).instances,
        [(id(1), instance(1, State::Draining))].into()
    );
    let empty = App {
        live: Vec::new(),
        ..halted(State::Draining)
    };
    assert_eq!(
        planned(empty.clone(), &observed()),
        [Command::Batch(vec![
            Command::Instances(instances::Command::Forget { app: name() }),
            Command::Releases(releases::Command::Forget { app: name() }),
            Command::Builds(builds::Command::Forget { app: name() }),
            Command::Apps(apps::Command::Remove { name: name() })
        ])]
    );
    let kept = App {
        deleting: false,
        ..empty
    };
    assert_eq!(planned(kept, &observed()), []);
}

#[test]
fn an_app_runs_where_its_data_are_or_waits() {
    let with_data = |node: u64, waits: bool, app: App| App {
        data: Some(Data {
            store: uuid::Uuid::nil(),
            node: NodeId(node),
            path: "/srv/apps/web".into(),
            waiting_since: waits.then_some(NOW),
            modified: Revision(1),
        }),
        ..app
    };
    let queued = || App {
        rollout: rollout(Step::Queued, None),
        ..serving(1)
    };
    let waits = |node: u64, waits: bool| {
        Command::AppData(data::Command::Await {
            app: name(),
            node: NodeId(node),
            waits,
        })
    };
    // The location of the data outweighs where the app runs.
    assert_eq!(
        planned(with_data(2, false, queued()), &observed()),
        assign(2, None)
    );
    // Node 3 is out of contact, and node 9 is no member any more.
    for node in [3, 9] {
        assert_eq!(
            planned(with_data(node, false, queued()), &observed()),
            [waits(node, true)]
        );
        assert_eq!(planned(with_data(node, true, queued()), &observed()), []);
        assert_eq!(planned(with_data(node, true, serving(3)), &observed()), []);
    }
    // The app runs elsewhere, and its data are not needed now.
    assert_eq!(planned(with_data(3, false, serving(1)), &observed()), []);
    // A new leader has not heard from the node yet.
    let elected = Observed {
        unheard: [NodeId(2)].into(),
        ..observed()
    };
    assert_eq!(planned(with_data(2, true, serving(2)), &elected), []);
    // The app was stopped while it waited.
    for (node, expected) in [(3, vec![]), (2, vec![waits(2, false)])] {
        assert_eq!(
            planned(with_data(node, true, App::default()), &observed()),
            expected
        );
    }
    // The node is back.
    let mut back = assign(2, None);
    back.insert(0, waits(2, false));
    assert_eq!(planned(with_data(2, true, queued()), &observed()), back);
}

#[test]
fn a_build_that_nobody_waits_for_is_ended() {
    let building = |rollout| App {
        building: Some((builds::Number(3), 2, NodeId(1))),
        rollout,
        ..serving(1)
    };
    let mut wanted = rollout(Step::Building, Some(1));
    if let Some((_, rollout)) = &mut wanted {
        rollout.build = Some(builds::Number(3));
    }
    let ended = |app| share(&app).abandoned_build == Some((builds::Number(3), 2));
    assert!(!ended(building(wanted)));
    assert!(ended(building(rollout(Step::Fetching, Some(1)))));
    assert!(ended(building(None)));
    let elsewhere = App {
        building: Some((builds::Number(3), 2, NodeId(2))),
        ..serving(1)
    };
    assert!(!ended(elsewhere));
}

#[test]
fn only_a_failed_failover_delays_the_next_one() {
    let fails_over = |failed_at: u64| {
        let mut app = App {
            running: true,
            processes: vec![Demand::default()],
            data: Some(Data {
                store: uuid::Uuid::nil(),
                node: NodeId(3),
                path: "/srv/apps/web".into(),
                waiting_since: Some(Millis(90_000)),
                modified: Revision(1),
            }),
            ..App::default()
        };
        app.backup.failover = true;
        app.directories.last_backup = Some(1);
        app.backups.failure = Some((Millis(failed_at), "it failed".into()));
        app.backups.kept.push(data::Backup {
            number: 1,
            digest: onward_statemachine::files::Digest::of(b"data"),
            size: 4,
            is_dump: false,
            node: NodeId(3),
            at: Millis(0),
        });
        let nodes = Nodes {
            profiles: [(NodeId(1), nodes::NodeProfile::default())].into(),
            ..Nodes::default()
        };
        let commands = commands(&site(nodes, [(name(), app)].into()), &observed());
        // Below feature level 12, a failover is a restore.
        let (backup, node) = (Some(1), Some(NodeId(1)));
        commands.contains(&data::BackupCommand::Restore { backup, node }.on(&name()))
    };
    assert!(fails_over(90_100), "a backup failed when the node was lost");
    assert!(!fails_over(96_000), "the first failover failed");
}
