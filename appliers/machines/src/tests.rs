//! Each applier, pass by pass. The node has no accounts for controllers, so every attempt fails before it reaches a network.

use crate::power::{Config, Controllers, Orders, Retirement, SilentControllers};
use crate::reboots::Reboots;
use onward_node::applier::Applier;
use onward_node::testing::SingleNode;
use onward_node::{ProposeError, Reader};
use onward_statemachine::machines::power::{self, Action, Order};
use onward_statemachine::machines::registry::{self, Serial, State};
use std::sync::Arc;
use std::time::Duration;

/// A node with the healthy machines `A` and `B`.
fn site() -> Arc<SingleNode> {
    let node = SingleNode::newest();
    for (serial, address) in [("A", "127.0.0.2"), ("B", "127.0.0.3")] {
        for command in [
            r#"{"Registry": {"Register": {"machines": [{"serial": "SERIAL", "rack": 0, "role": "worker",
                "labels": {}, "macs": [], "bmc": {"kind": "redfish", "address": "ADDRESS"}}]}}}"#,
            r#"{"Registry": {"SetState": {"serial": "SERIAL", "state": "Healthy", "reason": ""}}}"#,
        ] {
            node.accept_json(&command.replace("SERIAL", serial).replace("ADDRESS", address));
        }
    }
    node
}

fn controllers(node: &Arc<SingleNode>) -> Arc<Controllers> {
    onward_access::use_ring();
    Arc::new(Controllers::new(Config::default(), node.context()))
}

fn order(node: &SingleNode, serial: &str) -> Option<Order> {
    let power = node.read(|view| power::get(view, &Serial::new(serial)));
    power.map(|power| power.order)
}

#[tokio::test(start_paused = true)]
async fn an_order_is_attempted_by_the_leader_alone_and_waits_after_a_failure() {
    let node = site();
    node.accept_json(r#"{"Power": {"Order": {"serial": "A", "action": "On", "reason": ""}}}"#);
    let (mut orders, ordered) = (Orders::new(controllers(&node)), node.stamp().applied);
    node.run_once(&mut orders).await.unwrap();
    orders.step_down();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(node.stamp().applied, ordered, "the attempt was aborted");

    assert_eq!(
        node.run_once(&mut orders).await.unwrap().state,
        "running power actions on 1 machine"
    );
    node.changed(ordered).await;
    assert_eq!(
        node.run_once(&mut orders).await.unwrap().state,
        "waiting for power requests"
    );
}

#[tokio::test]
async fn a_round_reboots_the_next_machine_once_the_last_is_done() {
    let node = site();
    node.accept_json(
        r#"{"Reboots": {"Start": {"serials": ["A", "B"],
            "plan": {"at_once": 1, "failures_max": 0, "update": false, "reason": ""}}}}"#,
    );
    for (serial, is_b_ordered) in [("A", false), ("B", true)] {
        for _ in 0..2 {
            node.run_once(&mut Reboots).await.unwrap();
        }
        assert_eq!(order(&node, "B").is_some(), is_b_ordered);
        node.accept(onward_statemachine::Command::Power(power::Command::Report {
            serial: Serial::new(serial),
            order: order(&node, serial).unwrap().created,
            on: Some(true),
            failure: None,
            permanent: false,
        }));
    }
    node.run_once(&mut Reboots).await.unwrap();
    assert_eq!(
        node.run_once(&mut Reboots).await.unwrap().state,
        "waiting for a rolling reboot to be requested"
    );
}

#[tokio::test]
async fn a_server_is_not_reinstalled_by_a_template() {
    let node = site();
    node.accept_json(
        r#"{"Registry": {"Register": {"machines": [{"serial": "S", "rack": 0, "role": "worker",
            "labels": {"onward-server": "true"}, "macs": [], "bmc": {"kind": "redfish", "address": "127.0.0.4"}}]}}}"#,
    );
    node.accept_json(r#"{"Registry": {"SetState": {"serial": "S", "state": "Healthy", "reason": ""}}}"#);
    node.accept_json(
        r#"{"Reboots": {"Start": {"serials": ["A", "S"],
            "plan": {"at_once": 2, "failures_max": 1, "update": true, "ready_ms": 60000, "reason": ""}}}}"#,
    );
    node.run_once(&mut Reboots).await.unwrap();
    assert!(order(&node, "A").is_some());
    assert_eq!(order(&node, "S"), None);
}

#[tokio::test]
async fn a_retiring_machine_is_switched_off_once() {
    let node = site();
    node.accept_json(
        r#"{"Secrets": {"SetKey": {"by_servers": "a", "by_recovery": "b", "sealed": {}, "expect": 0}}}"#,
    );
    let put = r#"{"Secrets": {"Put": {"name": "bmc", "sealed": "x", "key": KEY}}}"#;
    node.accept_json(&put.replace("KEY", &node.stamp().applied.to_string()));
    node.accept_json(r#"{"Registry": {"SetState": {"serial": "A", "state": "Retiring", "reason": ""}}}"#);
    let mut retirement = Retirement::new("bmc".into());
    node.fail_next(ProposeError::NoLeader);
    assert!(node.run_once(&mut retirement).await.is_err());
    node.run_once(&mut retirement).await.unwrap();
    let first = order(&node, "A").unwrap();
    assert_eq!(first.action, Action::Off);
    node.run_once(&mut retirement).await.unwrap();
    assert_eq!((order(&node, "A"), order(&node, "B")), (Some(first), None));
}

#[tokio::test(start_paused = true)]
async fn a_controller_has_its_whole_time_with_each_leader() {
    let node = site();
    let mut watch = SilentControllers::new(controllers(&node), Duration::from_secs(60));
    for (steps_down, state) in [
        (true, State::Healthy),
        (false, State::Healthy),
        (false, State::Unreachable),
    ] {
        node.run_once(&mut watch).await.unwrap();
        let machine = node.read(|view| registry::get(view, &Serial::new("A")));
        assert_eq!(machine.unwrap().status.state, state);
        if steps_down {
            watch.step_down();
        }
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
}
