//! The reports that machines send once they are up.

use crate::allowance::Bucket;
use crate::http::{Caller, Node};
use crate::progress::{Observation, note, set_state};
use crate::refusal::{Refusal, text};
use crate::tasks::{commit, is_news};
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use onward_node::Freshness;
use onward_statemachine::Command;
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::machines::provisioning::{self, Phase, Report};
use onward_statemachine::machines::registry::{self, Machine, Serial, State as Life};

/// An empty value may be an unset variable, so it is a failure like any other value.
const WIPED: [&str; 5] = ["wiped", "wiped=1", "wiped=true", "wiped=yes", "wiped=ok"];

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
    let failed = failed.map(|why| {
        if why.trim().is_empty() {
            "no reason given".to_owned()
        } else {
            why
        }
    });
    let wiped = Vec::from_iter(
        query
            .split('&')
            .filter(|pair| pair.split('=').next() == Some("wiped")),
    );
    let unclear = wiped.iter().find(|pair| !WIPED.contains(&&*pair.to_lowercase()));
    let failed = failed.or(unclear.map(|pair| format!("the machine reported `{pair}` instead of `wiped`")));
    let says_wiped = !wiped.is_empty() && failed.is_none();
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
    record_outcome(&node, &machine, failed.clone(), says_wiped).await?;
    let is_wiped = says_wiped
        && node.reader.read(|view| {
            Ok(!provisioning::is_enabled(view)? && provisioning::wipes_by_template(view, &machine)?)
        });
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

/// Ends the task of a wipe template, or records a failure that the machine's state cannot show.
async fn record_outcome(
    node: &Node,
    machine: &Machine,
    failure: Option<String>,
    says_wiped: bool,
) -> Result<(), Refusal> {
    let serial = machine.serial.clone();
    if says_wiped || (failure.is_some() && machine.status.state == Life::Retiring) {
        // Another server may have started the task.
        node.reader
            .barrier(Freshness::Linearizable)
            .await
            .map_err(Refusal::Read)?;
    }
    let record = node.reader.read(|view| provisioning::get(view, &serial));
    // The report may come from the other machine, which has the same address.
    if says_wiped && let Some(conflict) = record.blocking_conflict() {
        let detail = conflict.detail.clone();
        return Err(Refusal::Conflict { serial, detail });
    }
    let task = record
        .task
        .filter(|task| task.plan.image.is_none() && task.phase.is_open());
    let command = match (task, failure) {
        (Some(task), Some(reason)) if task.phase == Phase::Running => {
            Report::Failed { reason }.of(&serial, task.id)
        }
        (Some(task), None) if says_wiped => return commit(node, Report::Finished.of(&serial, task.id)).await,
        (_, failure @ Some(_)) if matches!(machine.status.state, Life::Uninitialized | Life::Updating) => {
            Command::Provisioning(provisioning::Command::SetBootFailure { serial, failure })
        }
        _ => return Ok(()),
    };
    if is_news(node, &command) {
        commit(node, command).await?;
    }
    Ok(())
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
