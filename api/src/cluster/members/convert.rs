//! Conversions to and from [`wire::members`](crate::wire::members).

use crate::convert::ConvertFrom;
use crate::wire::members::{AdmittedMember, UnderWay};
use onward_node::membership::{Changed, JoinStep, UnderWay as NodeUnderWay};
use onward_statemachine::NodeId;

impl ConvertFrom<NodeUnderWay> for UnderWay {
    fn convert_from(under_way: NodeUnderWay) -> Self {
        let ids = |ids: Vec<NodeId>| ids.into_iter().map(|id| id.0).collect();
        match under_way {
            NodeUnderWay::Joining { id, step } => match step {
                JoinStep::Awaited => UnderWay::Awaited { node: id.0 },
                JoinStep::Snapshot {
                    sent_bytes,
                    total_bytes,
                } => UnderWay::Snapshot {
                    node: id.0,
                    sent_bytes,
                    total_bytes,
                },
                JoinStep::CatchingUp { lag } => UnderWay::CatchingUp { node: id.0, lag },
            },
            NodeUnderWay::Voting { from, to } => UnderWay::Voting {
                from: ids(from),
                to: ids(to),
            },
        }
    }
}

/// The answer to a change that admitted a node at this address.
pub(crate) fn admitted_member(
    changed: Changed,
    peer_address: String,
    replaces: Option<u64>,
) -> Option<AdmittedMember> {
    let Changed::Admitted {
        id,
        through,
        cluster_name,
    } = changed
    else {
        return None;
    };
    let mut command =
        format!("onward serve --cluster {cluster_name} --data-dir DIR --peer-listen {peer_address}");
    // The API port is the one below the peer port, as by default.
    if let Some((host, port)) = peer_address.rsplit_once(':')
        && let Some(port) = port.parse::<u16>().ok().and_then(|port| port.checked_sub(1))
    {
        command.push_str(&format!(" --http-listen {host}:{port}"));
    }
    command.push_str(&format!(" --join {through}"));
    if let Some(gone) = replaces {
        command.push_str(&format!(" --replaces {gone}"));
    }
    Some(AdmittedMember {
        node: id.0,
        peer_address,
        join: through,
        replaces,
        command,
    })
}
