//! Conversions of upgrades.

use crate::convert::{ConvertFrom, time};
use crate::wire::system::SystemEvent;
use crate::wire::upgrades::{Node, Upgrade};
use onward_node::Member;
use onward_statemachine::deployments::agents;
use onward_statemachine::upgrades::{self, Event, Goal, Phase, Progress, Step};
use onward_statemachine::{Fault, NodeId, View, system};
use onward_upgrade_release::Manifest;

fn phase(phase: Phase) -> String {
    let name = match phase {
        Phase::Upgrading => "upgrading",
        Phase::Upgraded => "upgraded",
        Phase::Failed => "failed",
        Phase::RollingBack => "rolling_back",
        Phase::RolledBack => "rolled_back",
        Phase::Confirmed => "confirmed",
    };
    name.to_owned()
}

/// The name of a progress, given the names for `Pending` and `Done`, and its error.
fn progress(progress: Progress, [pending, done]: [&str; 2]) -> (String, Option<String>) {
    match progress {
        Progress::Pending => (pending.to_owned(), None),
        Progress::Done => (done.to_owned(), None),
        Progress::Failed(error) => ("failed".to_owned(), Some(error)),
    }
}

fn node(id: NodeId, kind: &str, name: String, is_lost: bool, step: Option<Step>) -> Node {
    let since = step.as_ref().map(|step| time(step.at));
    let (state, error) = match step {
        Some(step) if step.goal == Goal::Release => progress(step.progress, ["upgrading", "upgraded"]),
        Some(step) => progress(step.progress, ["rolling_back", "rolled_back"]),
        None if is_lost => ("lost".to_owned(), None),
        None => ("unchanged".to_owned(), None),
    };
    Node {
        node: id.0,
        kind: kind.to_owned(),
        name,
        state,
        error,
        since,
    }
}

pub(super) fn upgrade(view: &dyn View, members: &[Member]) -> Result<Option<Upgrade>, Fault> {
    let Some((upgrade, release)) = upgrades::get(view)?.zip(upgrades::release(view)?) else {
        return Ok(None);
    };
    let mut steps = upgrades::steps(view)?;
    let clusters = agents::kubernetes::list(view)?;
    let mut nodes = Vec::new();
    for Member { id, http_url, .. } in members {
        nodes.push(node(*id, "server", http_url.clone(), false, steps.remove(id)));
    }
    for (id, agent) in agents::list(view)? {
        if !clusters.contains_key(&id) {
            let is_lost = !agent.is_ready();
            nodes.push(node(id, "agent", agent.name, is_lost, steps.remove(&id)));
        }
    }
    let has_content =
        Manifest::parse(&release.manifest).is_ok_and(|it| it.manifest.is_some() || !it.assets.is_empty());
    let (content, content_error) = progress(upgrade.content, ["pending", "applied"]);
    Ok(Some(Upgrade {
        id: upgrade.id.0,
        version: upgrade.version,
        phase: phase(upgrade.phase),
        automatic: upgrade.options.is_automatic,
        waiting: upgrade.waiting,
        feature_level: system::gate(view)?.feature_level,
        release_feature_level: release.feature_level,
        content: (has_content && upgrade.phase.goal() == Goal::Release).then_some(content),
        content_error,
        started_at: time(upgrade.started_at),
        phase_at: time(upgrade.phase_at),
        nodes,
    }))
}

impl ConvertFrom<Event> for SystemEvent {
    fn convert_from(event: Event) -> Self {
        let reported = |node: Option<NodeId>, reported| {
            let (result, error) = progress(reported, ["pending", "done"]);
            let node = node.map(|node| node.0);
            SystemEvent::UpgradeReported { node, result, error }
        };
        match event {
            Event::Started { release, .. } => SystemEvent::UpgradeStarted {
                version: release.version,
            },
            Event::PhaseChanged { phase: new } => SystemEvent::UpgradePhaseChanged { phase: phase(new) },
            Event::Ordered { nodes } => SystemEvent::UpgradeOrdered {
                nodes: nodes.into_iter().map(|node| node.0).collect(),
            },
            Event::Waiting { reason } => SystemEvent::UpgradeWaiting { reason },
            Event::Reported { node, progress } => reported(Some(node), progress),
            Event::StepReset { node } => reported(Some(node), Progress::Pending),
            Event::ContentReported { progress } => reported(None, progress),
        }
    }
}
