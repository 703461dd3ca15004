use super::types::*;
use crate::core::{Fault, NodeId, Range, View, Violation};
use crate::deployments::nodes;
use crate::machines::registry;
use std::net::IpAddr;

pub fn get(view: &dyn View, address: IpAddr) -> Result<Option<ServiceAddress>, Fault> {
    ADDRESSES.get(view, &address)
}

pub fn all(view: &dyn View) -> Result<Vec<ServiceAddress>, Fault> {
    let rows = ADDRESSES.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

/// Whether a server's labels match the selector of an address.
pub fn is_selected(view: &dyn View, spec: &Spec, node: NodeId) -> Result<bool, Fault> {
    if spec.selector.requirements().is_empty() {
        return Ok(true);
    }
    Ok(spec.selector.matches_labels(&nodes::labels(view, node)?))
}

/// No machine has a service address.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    for ServiceAddress { spec, .. } in all(view)? {
        if let Some(machine) = registry::by_address(view, spec.address)? {
            let what = format!(
                "machine `{}` has the service address {}",
                machine.serial, spec.address
            );
            violations.push(Violation::new("service addresses", what));
        }
    }
    Ok(())
}
