//! On which nodes the copies of an app run.

use super::*;
use onward_statemachine::deployments::nodes::{NodeProfile, Offer, Requirements};
use onward_statemachine::machines::registry::Selector;

#[test]
fn copies_are_spread_filled_and_trimmed() {
    let copy = |ordinal, node| (id(ordinal), instance(node, State::Active));
    let with = |replicas, nodes: &[u64]| {
        let mut app = serving(1);
        let first = app.serving.active[0].clone();
        app.processes[0].replicas = replicas;
        app.serving.active = Vec::new();
        app.live = Vec::new();
        for (ordinal, node) in (1..).zip(nodes) {
            app.live.push(copy(ordinal, *node));
            app.serving.active.push(Active {
                ordinal: Ordinal(ordinal),
                node: NodeId(*node),
                ..first.clone()
            });
        }
        app
    };
    let fill = |replaces: Option<u64>, reason: &str| {
        vec![Command::Instances(instances::Command::Fill {
            app: name(),
            replaces: replaces.map(Ordinal),
            reason: reason.into(),
        })]
    };
    assert_eq!(planned(with(2, &[1, 2]), &observed()), []);
    assert_eq!(
        planned(with(3, &[1, 2]), &observed()),
        fill(None, "only 2 of 3 replicas are running")
    );
    assert_eq!(
        planned(with(2, &[1, 3]), &observed()),
        fill(Some(2), "node 3 is unreachable")
    );
    assert_eq!(
        planned(with(1, &[1, 2]), &observed()),
        [Command::Instances(instances::Command::Trim { app: name() })]
    );
    // The next copy of a deploy goes where none of its own is; instances from before do not count.
    let mut app = with(2, &[1, 2]);
    app.rollout = rollout(Step::Queued, None);
    app.live[0].1.rollout = RolloutNumber(7);
    assert_eq!(planned(app.clone(), &observed()), assign(2, None));
    app.live[1].1.rollout = RolloutNumber(7);
    app.live[0].1.rollout = RolloutNumber(1);
    assert_eq!(planned(app, &observed()), assign(1, None));
}

#[test]
fn a_drained_node_gives_its_apps_to_others() {
    let drained = |app: App, nodes: &[u64]| {
        let desired = site(
            Nodes {
                drained: nodes.iter().copied().map(NodeId).collect(),
                ..Nodes::default()
            },
            [(name(), app)].into(),
        );
        commands(&desired, &observed())
    };
    assert_eq!(drained(serving(1), &[2]), []);
    assert_eq!(drained(serving(1), &[1]), restart(Some(1), "node 1 is drained"));
    // No other node takes the app.
    assert_eq!(drained(serving(1), &[1, 2]), []);
    let queued = App {
        rollout: rollout(Step::Queued, None),
        ..serving(1)
    };
    assert_eq!(drained(queued, &[1]), assign(2, None));
}

#[test]
fn apps_run_on_nodes_that_suit_them() {
    let offer = |containers| Offer {
        containers,
        processes: true,
        memory_mib: 1_000,
    };
    let place = |label: &str, containers| NodeProfile {
        labels: [("zone".to_owned(), label.to_owned())].into(),
        offer: Some(offer(containers)),
        modified: Revision(1),
    };
    let planned = |app: App, observed: &Observed| {
        let desired = site(
            Nodes {
                profiles: [(NodeId(1), place("a", false)), (NodeId(2), place("b", true))].into(),
                ..Nodes::default()
            },
            [(name(), app)].into(),
        );
        commands(&desired, observed)
    };
    let on = |selector: &str, contained| App {
        selector: Selector::parse(selector).expect("a selector"),
        requirements: Requirements {
            runtime: if contained {
                Runtime::Container
            } else {
                Runtime::Process
            },
            ..Requirements::default()
        },
        ..serving(1)
    };
    let queued = |app: App| App {
        rollout: rollout(Step::Queued, None),
        ..app
    };
    assert_eq!(planned(on("zone=a", false), &observed()), []);
    let elsewhere = restart(Some(1), "node 1 does not match the app's node selector");
    assert_eq!(planned(on("zone=b", false), &observed()), elsewhere);
    assert_eq!(planned(on("zone=c", false), &observed()), []);
    assert_eq!(planned(queued(on("zone=b", false)), &observed()), assign(2, None));
    // A running instance stays while its engine is away; a new one goes to a node with an engine.
    assert_eq!(planned(on("", true), &observed()), []);
    assert_eq!(planned(queued(on("", true)), &observed()), assign(2, None));
    // Where there is no memory for one more, it goes only if there is none elsewhere.
    let busy = App {
        live: vec![
            (id(1), instance(2, State::Active)),
            (id(2), instance(2, State::Active)),
        ],
        ..serving(2)
    };
    let assigned = |memory_mib| {
        let large = App {
            processes: vec![Demand {
                memory_mib,
                replicas: 2,
                ..Demand::default()
            }],
            ..queued(on("", false))
        };
        let apps = [(name(), large), (Name("busy".into()), busy.clone())].into();
        let desired = site(
            Nodes {
                profiles: [(NodeId(1), place("a", true)), (NodeId(2), place("b", true))].into(),
                ..Nodes::default()
            },
            apps,
        );
        commands(&desired, &observed())
    };
    assert_eq!(assigned(400), assign(1, None));
    assert_eq!(assigned(600), assign(2, None));
}

#[test]
fn one_that_is_single_starts_once_the_other_has_ended_for_certain() {
    let app = App {
        processes: vec![Demand {
            single: true,
            ..Demand::default()
        }],
        rollout: rollout(Step::Starting, Some(1)).map(|(number, row)| {
            (
                number,
                Rollout {
                    instance: Some(id(2).ordinal),
                    ..row
                },
            )
        }),
        live: vec![
            (id(1), instance(3, State::Draining)),
            (id(2), instance(1, State::Starting)),
        ],
        ..serving(1)
    };
    let at = |ms| Observed {
        now: Millis(u64::MAX),
        draining_ms: [(id(1), ms)].into(),
        ..observed()
    };
    assert_eq!(planned(app.clone(), &at(4_999)), []);
    let lose = lost_on_node_3(1);
    assert_eq!(planned(app.clone(), &at(5_000)), [lose]);
    assert_eq!(share(&app).step, None);
    let alone = App {
        live: app.live[1..].to_vec(),
        ..app
    };
    assert_eq!(share(&alone).step, alone.rollout);
}

#[test]
fn a_lost_replica_that_no_node_can_take_raises_an_alarm() {
    let alarms = |node, drained: &[u64]| {
        let desired = site(
            Nodes {
                drained: drained.iter().copied().map(NodeId).collect(),
                ..Nodes::default()
            },
            [(name(), serving(node))].into(),
        );
        plan(&desired, &observed()).alarms.len()
    };
    assert_eq!(
        [alarms(3, &[1, 2]), alarms(3, &[1]), alarms(1, &[1, 2])],
        [1, 0, 0]
    );
}
