use super::types::*;
use crate::access::{Hash, Kind, OpenInvitation};
use crate::core::{Fault, Millis, NodeId, Range, View};
use crate::deployments::{nodes, pools};
use crate::machines::registry::{self, Machine, Selector, Serial};
use std::collections::BTreeMap;

pub fn get(view: &dyn View, node: NodeId) -> Result<Option<Agent>, Fault> {
    AGENTS.get(view, &node.0)
}

pub fn list(view: &dyn View) -> Result<BTreeMap<NodeId, Agent>, Fault> {
    let rows = AGENTS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

/// Whether a node that has run apps is an agent that was lost or removed.
pub fn is_gone(view: &dyn View, node: NodeId) -> Result<bool, Fault> {
    if node.0 <= ID_GAP {
        return Ok(false);
    }
    match get(view, node)? {
        Some(agent) => Ok(agent.lost_since.is_some()),
        // A server with a high ID has a profile, and a removed agent no longer has one.
        None => Ok(LAST.get(view, &())? >= Some(node.0) && !nodes::places(view)?.contains_key(&node)),
    }
}

/// The agent whose certificate has this hash.
pub fn with_key(view: &dyn View, key: &Hash) -> Result<Option<(NodeId, Agent)>, Fault> {
    Ok(list(view)?.into_iter().find(|(_, agent)| agent.key == *key))
}

pub fn of_machine(view: &dyn View, serial: &Serial) -> Result<Option<(NodeId, Agent)>, Fault> {
    let mut agents = list(view)?.into_iter();
    Ok(agents.find(|(_, agent)| agent.machine.as_ref() == Some(serial)))
}

/// The name and the labels that the agent of a machine inherits.
pub fn inheritance(view: &dyn View, machine: &Machine) -> Result<(String, BTreeMap<String, String>), Fault> {
    let name = registry::host_name(view, &machine.serial)?.unwrap_or_else(|| machine.serial.0.clone());
    let mut labels = machine.labels.clone();
    labels.insert("rack".to_owned(), machine.rack.to_string());
    labels.insert("role".to_owned(), machine.role.clone());
    Ok((name, labels))
}

/// Whether apps run only on agents.
pub fn spares_servers(view: &dyn View) -> Result<bool, Fault> {
    let values = crate::settings::values_in_force(view, "apps.run_on_servers")?;
    Ok(values.iter().any(|json| json == "false")
        && (!list(view)?.is_empty() || pools::may_supply(view, &Selector::default())?))
}

/// The invitation behind a join token, if the token works at `now`.
pub(super) fn if_open(
    view: &dyn View,
    now: Millis,
    hash: Hash,
    row: Token,
) -> Result<Option<OpenInvitation<Invitation>>, Fault> {
    let issuer = ISSUERS.get(view, &hash.to_vec())?.unwrap_or_default();
    let expires = issuer.valid_until(view, now, Kind::Cluster, row.expires)?;
    Ok(expires.map(|expires| OpenInvitation {
        hash,
        issuer,
        expires,
        invitation: row.invitation,
    }))
}

/// All stored join tokens, including those that have ended.
pub(super) fn tokens(view: &dyn View) -> Result<Vec<(Hash, Token)>, Fault> {
    let rows = TOKENS.list(view, &Range::all(), usize::MAX)?;
    let with_hash = |(hash, row): (Vec<u8>, Token)| {
        let hash = Hash::try_from(hash).map_err(|_| Fault::corrupt("a join token has an invalid hash"))?;
        Ok((hash, row))
    };
    rows.into_iter().map(with_hash).collect()
}

/// The join tokens that work at `now`.
pub fn open_invitations(view: &dyn View, now: Millis) -> Result<Vec<OpenInvitation<Invitation>>, Fault> {
    let mut open = Vec::new();
    for (hash, row) in tokens(view)? {
        open.extend(if_open(view, now, hash, row)?);
    }
    Ok(open)
}
