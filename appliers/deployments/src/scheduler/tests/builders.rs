//! Which node builds for an agent.

use super::*;
use onward_statemachine::deployments::agents::{Agent, Registration, Roles};
use onward_statemachine::deployments::nodes::{NodeProfile, Offer};

fn agent(builder: bool) -> Agent {
    Agent {
        name: "worker".into(),
        key: [0; 32],
        roles: Roles {
            builder,
            ingress: false,
        },
        machine: None,
        labels: BTreeMap::new(),
        registration: Some(Registration {
            address: "127.0.0.1:7402".into(),
            version: "1".into(),
        }),
        lost_since: None,
        is_unreachable: false,
        replaced_at: None,
        joined_at: NOW,
        modified: Revision(1),
    }
}

/// Plans a rollout for agent 1001, which may not build. Agent 1002 is drained or a builder, and apps stay off the servers.
fn plan_for(
    release: Option<u64>,
    is_builder: bool,
    is_drained: bool,
) -> (Vec<Command>, Vec<onward_node::alarms::AppAlarm>) {
    let mut app = App {
        rollout: rollout(Step::Queued, None),
        ..serving(1002)
    };
    app.live.clear();
    app.serving.active.clear();
    if let Some((_, rollout)) = &mut app.rollout {
        rollout.release = release.map(releases::Number);
    }
    let profile = NodeProfile {
        labels: BTreeMap::new(),
        offer: Some(Offer {
            containers: false,
            processes: true,
            memory_mib: 1_000,
        }),
        modified: Revision(1),
    };
    let desired = site(
        Nodes {
            profiles: [1001, 1002].map(|node| (NodeId(node), profile.clone())).into(),
            agents: BTreeMap::from([(NodeId(1001), agent(false)), (NodeId(1002), agent(is_builder))]).into(),
            drained: is_drained.then_some(NodeId(1002)).into_iter().collect(),
            ..Nodes::default()
        },
        [(name(), app)].into(),
    );
    let observed = Observed {
        contacts: [1, 1001, 1002].map(|node| (NodeId(node), 0)).into(),
        spares_servers: true,
        ..observed()
    };
    (commands(&desired, &observed), plan(&desired, &observed).alarms)
}

fn delegate(builder: u64) -> Vec<Command> {
    vec![Command::Instances(instances::Command::Delegate {
        app: name(),
        rollout: RolloutNumber(7),
        builder: NodeId(builder),
        instead_of: None,
    })]
}

#[test]
fn a_server_builds_only_if_no_agent_has_the_role() {
    assert_eq!(plan_for(None, true, false), (delegate(1002), vec![]));
    assert_eq!(plan_for(None, false, false), (delegate(1), vec![]));
    let (commands, alarms) = plan_for(None, true, true);
    assert_eq!(commands, []);
    assert!(
        alarms[0].to_string().contains("waiting for a builder"),
        "{alarms:?}"
    );
}

#[test]
fn an_existing_release_needs_no_builder() {
    assert_eq!(plan_for(Some(1), true, true), (assign(1001, None), vec![]));
}

#[test]
fn an_agent_of_the_last_release_gets_no_app_whose_fields_it_would_ignore() {
    let mut earlier = agent(true);
    earlier.registration.as_mut().expect("it has connected").version = "0.3.0".into();
    let nodes = Nodes {
        agents: BTreeMap::from([(NodeId(1001), earlier), (NodeId(1002), agent(true))]).into(),
        ..Nodes::default()
    };
    let app = App {
        needs_level_13_agent: true,
        ..serving(1002)
    };
    assert_eq!(
        [1001, 1002].map(|node| nodes.is_outdated_for(NodeId(node), &app)),
        [true, false]
    );
}

#[test]
fn an_outdated_agent_gets_no_work_that_would_lose_data() {
    let mut outdated = agent(true);
    outdated.registration.as_mut().expect("it has connected").version = "0.2.0".into();
    let nodes = Nodes {
        agents: BTreeMap::from([(NodeId(1001), outdated), (NodeId(1002), agent(true))]).into(),
        ..Nodes::default()
    };
    let excluded = |app: App| [1001, 1002].map(|node| nodes.is_outdated_for(NodeId(node), &app));
    assert_eq!(excluded(serving(1001)), [false, false]);
    let demanding = App {
        needs_current_agent: true,
        ..serving(1002)
    };
    assert_eq!(excluded(demanding), [true, false]);
    for (node, is_excluded) in [(1001, true), (1002, false)] {
        let growing = App {
            adds_volume: true,
            ..serving(node)
        };
        assert_eq!(excluded(growing), [is_excluded; 2]);
    }
}
