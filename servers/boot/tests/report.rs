//! Reports of machines, and the handling of machines that fall silent.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking, its helpers too")]

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use onward_appliers_machines::unreachable;
use onward_node::testing::SingleNode;
use onward_node::{Proposal, Proposer};
use onward_servers_boot::{Client, router};
use onward_statemachine::machines::ipam::{self, AddressPlan, Pool};
use onward_statemachine::machines::progress::{self, Stage};
use onward_statemachine::machines::registry::{self, Machine, Serial, Spec, State};
use onward_statemachine::{Actor, Command, Outcome, system};
use std::sync::Arc;
use std::time::Duration;
use tower::ServiceExt;

async fn accept(node: &SingleNode, command: Command) {
    let proposal = Proposal::new(Actor::new("test"), command);
    let outcome = node.propose(proposal, 1000).await.unwrap();
    assert!(matches!(outcome, Outcome::Accepted { .. }), "{outcome:?}");
}

/// A node with the machine `S1` at 10.69.0.1.
async fn site() -> Arc<SingleNode> {
    let node = Arc::new(SingleNode::new());
    let level = progress::FEATURE_LEVEL;
    accept(
        &node,
        Command::System(system::Command::RaiseFeatureLevel { level }),
    )
    .await;
    let machines = Pool {
        cidr: "10.69.0.0/24".parse().unwrap(),
        offset: 0,
        range_bits: 4,
        mask_bits: 24,
        gateway_offset: 254,
    };
    let plan = AddressPlan {
        index_offset: 1,
        machines_per_rack_max: 5,
        addresses_per_machine: 1,
        machines,
        bmcs: None,
    };
    accept(
        &node,
        Command::Ipam(ipam::Command::SetPlan { plan, expect: None }),
    )
    .await;
    let machine = Spec {
        serial: Serial::new("S1"),
        rack: 0,
        index: None,
        role: "boot".to_owned(),
        labels: [].into(),
        macs: Vec::new(),
        bmc: None,
    };
    let machines = vec![machine];
    accept(&node, Command::Registry(registry::Command::Register { machines })).await;
    node
}

fn machine(node: &Arc<SingleNode>) -> Machine {
    let machine = node
        .context()
        .reader
        .read(|view| registry::by_serial(view, &Serial::new("S1")));
    machine.unwrap()
}

async fn report(node: &Arc<SingleNode>, from: &str, query: &str) -> StatusCode {
    let request = Request::post(format!("/boot/v1/report/S1{query}"))
        .header(header::HOST, "boot.test")
        .extension(Client(from.parse().unwrap()));
    let request = request.body(Body::empty()).unwrap();
    router(node.context(), None, false)
        .oneshot(request)
        .await
        .unwrap()
        .status()
}

#[tokio::test]
async fn machines_report_and_fall_silent() {
    let node = site().await;
    assert_eq!(report(&node, "10.69.0.9", "").await, StatusCode::FORBIDDEN);
    assert_eq!(machine(&node).status.state, State::Uninitialized);
    assert_eq!(report(&node, "10.69.0.1", "").await, StatusCode::OK);
    assert_eq!(machine(&node).status.state, State::Healthy);
    assert_eq!(
        report(&node, "10.69.0.1", "?failed=two%20disks").await,
        StatusCode::OK
    );
    let status = machine(&node).status;
    assert_eq!(
        (status.state, status.reason.as_str()),
        (State::Unhealthy, "boot failed: two disks")
    );
    // The step is noted some time after the answer.
    let step = || {
        let machine = machine(&node);
        node.context().reader.read(|view| progress::get(view, &machine))
    };
    while step().is_none_or(|step| step.stage != Stage::Failed) {
        tokio::task::yield_now().await;
    }

    node.set_now(node.now().plus(121_000));
    let after = Duration::from_secs(120);
    node.run_once(&mut unreachable::SilentMachines { after })
        .await
        .unwrap();
    assert_eq!(machine(&node).status.state, State::Unreachable);
    assert_eq!(report(&node, "10.69.0.1", "").await, StatusCode::OK);
    assert_eq!(machine(&node).status.state, State::Healthy);
}

#[tokio::test]
async fn a_machine_does_not_report_without_end() {
    let node = site().await;
    let router = router(node.context(), None, false);
    let mut refused = 0;
    for number in 0..100 {
        let request = Request::post(format!("/boot/v1/report/S1?failed={number}"))
            .header(header::HOST, "boot.test")
            .extension(Client([10, 69, 0, 1].into()));
        let request = request.body(Body::empty()).unwrap();
        let status = router.clone().oneshot(request).await.unwrap().status();
        refused += usize::from(status == StatusCode::TOO_MANY_REQUESTS);
    }
    assert_eq!(refused, 70);
}
