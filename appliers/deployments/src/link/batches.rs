//! Combines the reports that all of a server's nodes send about their instances into few log entries.

use crate::{ACTOR, PROPOSE_DEADLINE};
use onward_node::{CallError, NodeContext, Proposal};
use onward_runner::{Batcher, InstanceReport};
use onward_statemachine::deployments::apps::{Name, SCALING_FEATURE_LEVEL};
use onward_statemachine::deployments::instances::{
    self, EndReport, Ending, LaunchReport, LaunchResult, REASON_BYTES_MAX,
};
use onward_statemachine::{Actor, Command, NodeId, system};
use std::collections::BTreeMap;
use std::sync::Arc;

/// With the longest reasons, this many reports still fit into an entry.
const BATCH_MAX: usize = 1536;
/// The longest address of an instance.
const ADDRESS_BYTES_MAX: usize = 255;

pub(crate) type Reports = Arc<Batcher<(NodeId, InstanceReport)>>;

pub(crate) fn start(context: &NodeContext) -> Reports {
    let (reader, proposer) = (Arc::clone(&context.reader), Arc::clone(&context.proposer));
    let server = context.cluster.status().node;
    Batcher::new(BATCH_MAX, move |reports: Vec<(NodeId, InstanceReport)>| {
        let (reader, proposer) = (Arc::clone(&reader), Arc::clone(&proposer));
        async move {
            let author = reports
                .iter()
                .map(|(node, _)| *node)
                .reduce(|a, b| if a == b { a } else { server });
            let actor = Actor::new(&ACTOR.replace("{node}", &author.unwrap_or(server).to_string()));
            let can_batch = reader.read(system::gate).feature_level >= SCALING_FEATURE_LEVEL;
            for command in commands(reports, can_batch) {
                let outcome = proposer
                    .propose(
                        Proposal::new(actor.clone(), command),
                        PROPOSE_DEADLINE.as_millis() as u64,
                    )
                    .await?;
                super::applied(&*reader, outcome.revision()).await?;
            }
            Ok::<(), CallError>(())
        }
    })
}

/// An agent must not make the entry, which it shares with others, too large.
fn bounded(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

fn commands(reports: Vec<(NodeId, InstanceReport)>, can_batch: bool) -> Vec<Command> {
    let mut launches: BTreeMap<Name, Vec<LaunchReport>> = BTreeMap::new();
    let mut endings: BTreeMap<Name, Vec<EndReport>> = BTreeMap::new();
    for (node, report) in reports {
        let mut end = |id: onward_runner_drivers::InstanceId, ending, reason| {
            let app = Name(bounded(id.app.0, ADDRESS_BYTES_MAX));
            endings.entry(app).or_default().push(EndReport {
                release: id.release,
                ordinal: id.ordinal,
                node,
                ending,
                reason: bounded(reason, REASON_BYTES_MAX),
            });
        };
        match report {
            InstanceReport::Launched { id, result } if can_batch => {
                let result = match result {
                    LaunchResult::Ready(process) => LaunchResult::Ready(instances::Process {
                        address: bounded(process.address, ADDRESS_BYTES_MAX),
                        ..process
                    }),
                    LaunchResult::Failed { reason, permanent } => LaunchResult::Failed {
                        reason: bounded(reason, REASON_BYTES_MAX),
                        permanent,
                    },
                };
                launches
                    .entry(Name(bounded(id.app.0, ADDRESS_BYTES_MAX)))
                    .or_default()
                    .push(LaunchReport {
                        ordinal: id.ordinal,
                        node,
                        result,
                    });
            }
            InstanceReport::Launched { .. } => {}
            InstanceReport::Completed { id } => {
                let reason = "it exited with status 0, so the service is complete";
                end(id, Ending::Completed, reason.to_owned());
            }
            InstanceReport::Ended { id, crashed, reason } => {
                end(id, if crashed { Ending::Exited } else { Ending::Stopped }, reason);
            }
        }
    }
    let launches = launches
        .into_iter()
        .map(|(app, reports)| instances::Command::ReportLaunches { app, reports });
    let endings = endings
        .into_iter()
        .flat_map(|(app, reports)| instances::Command::endings(&app, reports, can_batch));
    let commands = Vec::from_iter(launches.chain(endings).map(Command::Instances));
    // The batched commands are never refused, so they can share an entry.
    if can_batch && commands.len() > 1 {
        vec![Command::Batch(commands)]
    } else {
        commands
    }
}
