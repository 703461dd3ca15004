//! The reports that machines send once they are up.

use crate::allowance::Bucket;
use crate::http::{Caller, Node};
use crate::progress::{Observation, note, set_state};
use crate::refusal::{Refusal, text};
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use onward_statemachine::machines::netboot;
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::machines::registry::{self, Machine, Serial, State as Life};

/// Accepts a report: the machine is ready or, with `?failed=WHY`, has failed; with `?wiped`, it has wiped its disks.
/// cloud-init's `phone_home` or `curl -X POST` sends it.
pub(crate) async fn report(
    State(node): State<Node>,
    Path(serial): Path<String>,
    RawQuery(query): RawQuery,
    caller: Caller,
) -> Result<Response, Refusal> {
    let wanted = Serial::new(&serial);
    let machine = node.reader.read(|view| registry::by_serial(view, &wanted));
    let machine = machine.ok_or_else(|| Refusal::UnknownMachine {
        wanted: format!("serial `{serial}`"),
    })?;
    let ips = node.reader.read(|view| registry::ips(view, &machine));
    let own = caller.address.filter(|address| ips.contains(address));
    let Some(address) = own else {
        let serial = machine.serial;
        return Err(Refusal::Stranger { serial });
    };
    if !node.allowance.take(Bucket::Reports(address), node.proposer.now()) {
        let serial = machine.serial;
        return Err(Refusal::Often { serial });
    }
    let query = query.unwrap_or_default();
    let failed = query.split('&').find_map(|pair| pair.strip_prefix("failed="));
    let failed = failed.map(|why| crate::request::percent_decoded(why).unwrap_or_else(|| why.to_owned()));
    let stage = if failed.is_some() {
        Stage::Failed
    } else {
        Stage::Ready
    };
    let observation = Observation {
        serial: Some(machine.serial.0.clone()),
        text: failed.clone().unwrap_or_default(),
        address: caller.address,
        ..Observation::default()
    };
    note(&node, &node.allowance, stage, observation);
    let says_wiped = query
        .split('&')
        .any(|pair| pair.split('=').next() == Some("wiped"));
    let is_wiped = says_wiped && node.reader.read(|view| netboot::wipes(view, &machine));
    let reason = match failed {
        Some(why) => format!("boot failed: {why}"),
        None if is_wiped => "the machine reported that its disks are wiped".to_owned(),
        None => "the machine reported that it is ready".to_owned(),
    };
    for state in states(&machine, stage, is_wiped) {
        if let Err(error) = set_state(&node, &machine.serial, *state, &reason).await {
            return Err(Refusal::Report {
                reason: error.to_string(),
            });
        }
    }
    Ok(text(StatusCode::OK, String::new()))
}

/// The states that a report takes a machine through; one that leaves service stays where it is, until its disks are wiped.
fn states(machine: &Machine, stage: Stage, is_wiped: bool) -> &'static [Life] {
    match (machine.status.state, stage) {
        (Life::Uninitialized | Life::Unhealthy | Life::Unreachable, Stage::Ready) => &[Life::Healthy],
        (Life::Updating, Stage::Ready) => &[Life::Uninitialized, Life::Healthy],
        (Life::Healthy | Life::Unreachable, Stage::Failed) => &[Life::Unhealthy],
        (Life::Retiring, Stage::Ready) if is_wiped => &[Life::Retired],
        _ => &[],
    }
}
