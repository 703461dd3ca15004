//! The state of service addresses on each server, and the alarms that follow from it.

use crate::convert::Convert;
use crate::wire::networks::{ServiceAddress, ServiceAddressServer};
use onward_node::alarms::SiteAlarm;
use onward_statemachine::services::addresses::{self, Holder, Mode};
use onward_statemachine::{Fault, NodeId, View};

/// An address with its state on each of `members`, as far as the log has it.
pub(super) fn read(
    view: &dyn View,
    row: addresses::ServiceAddress,
    members: &[NodeId],
) -> Result<ServiceAddress, Fault> {
    let mut servers = Vec::new();
    for &node in members {
        if !addresses::is_selected(view, &row.spec, node)? {
            continue;
        }
        let report = row.reports.get(&node);
        let state = match (report, row.holder) {
            (None, _) => "unknown",
            (Some(Some(_)), _) => "failed",
            _ if row.spec.mode == Mode::Routed => "holding",
            (_, holder) if holder.node() != Some(node) => "standby",
            (_, Holder::Active { run: 1.., .. }) => "holding",
            _ => "taking_over",
        };
        servers.push(ServiceAddressServer {
            node: node.0,
            state: state.to_owned(),
            problem: report.cloned().flatten(),
        });
    }
    Ok(ServiceAddress {
        spec: row.spec.convert(),
        servers,
        created: row.created.0,
        modified: row.modified.0,
    })
}

/// One alarm for each address that a server cannot serve, or that has no server.
pub(crate) fn alarms(view: &dyn View, members: &[NodeId]) -> Result<Vec<SiteAlarm>, Fault> {
    let mut alarms = Vec::new();
    for row in addresses::all(view)? {
        let ServiceAddress { spec, servers, .. } = read(view, row, members)?;
        let failure = servers
            .iter()
            .find_map(|server| Some((NodeId(server.node), server.problem.clone()?)));
        if failure.is_some() || (servers.is_empty() && !members.is_empty()) {
            alarms.push(SiteAlarm::AddressUnserved {
                address: spec.address.to_string(),
                failure,
            });
        }
    }
    Ok(alarms)
}
