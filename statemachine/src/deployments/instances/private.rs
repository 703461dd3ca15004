//! The ports at which apps reach each other. All private names of a node have one address, so the port says which app is meant.

use crate::core::{Fault, Range, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::knows_processes;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The ports that apps are assigned: above those that Linux gives to outgoing connections.
pub const PRIVATE_PORTS: RangeInclusive<u16> = 61_000..=u16::MAX;
/// The ports of containers that an app may keep as its own.
const OWN: std::ops::Range<u16> = 1024..32_768;

/// The private ports of an app, which it has from its first rollout until it is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivatePorts {
    pub port: u16,
    /// The port of its container, unless another app had that one first.
    pub own: Option<u16>,
}

pub(super) const PORTS: Table<Name, PrivatePorts> = Table::new(keys::PRIVATE_PORTS, "private ports");

/// The private ports of all apps.
pub fn private_ports(view: &dyn View) -> Result<BTreeMap<Name, PrivatePorts>, Fault> {
    Ok(PORTS.list(view, &Range::all(), usize::MAX)?.into_iter().collect())
}

pub fn private_ports_of(view: &dyn View, app: &Name) -> Result<Option<PrivatePorts>, Fault> {
    PORTS.get(view, app)
}

/// The ports that other apps publish, and that therefore cannot become private ports of `app`.
fn published_by_others(view: &dyn View, app: &Name) -> Result<BTreeSet<u16>, Fault> {
    if !apps::enforces_isolation(view)? {
        return Ok(BTreeSet::new());
    }
    Ok(apps::published::by_others(view, app)?
        .into_iter()
        .map(|(port, _)| port)
        .collect())
}

/// Gives an app its port, unless it has one.
pub(super) fn give(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    if !knows_processes(txn)? || PORTS.contains(txn, app)? {
        return Ok(());
    }
    let given: BTreeSet<u16> = private_ports(txn)?.values().map(|ports| ports.port).collect();
    // That of a deleted app comes last: others may still have it in their environment.
    let later = PRIVATE_PORTS.filter(|port| Some(port) > given.last());
    let published = published_by_others(txn, app)?;
    let is_free = |port: &u16| !given.contains(port) && !published.contains(port);
    if let Some(port) = later.chain(PRIVATE_PORTS).find(is_free) {
        PORTS.put(txn, app, &PrivatePorts { port, own: None });
    }
    Ok(())
}

/// Lets an app be reached at the port of its container as well, if that is free.
pub(super) fn claim(txn: &mut Txn<'_>, app: &Name, own: u16) -> Result<(), Fault> {
    let Some(ports) = PORTS.get(txn, app)?.filter(|ports| ports.own != Some(own)) else {
        return Ok(());
    };
    let is_free = OWN.contains(&own)
        && private_ports(txn)?.values().all(|other| other.own != Some(own))
        && !published_by_others(txn, app)?.contains(&own);
    let own = is_free.then_some(own);
    PORTS.put(txn, app, &PrivatePorts { own, ..ports });
    Ok(())
}
