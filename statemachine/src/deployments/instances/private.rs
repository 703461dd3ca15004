//! The ports at which apps reach each other. Ports are unique across the site, because one listener serves each.

use crate::core::{Fault, Range, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{has_indexes, knows_processes};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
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
pub(super) const OWNERS: Table<u16, Name> = Table::new(keys::PRIVATE_PORT_OWNERS, "private port owners");

impl PrivatePorts {
    fn all(self) -> impl Iterator<Item = u16> {
        self.own.into_iter().chain([self.port])
    }
}

pub fn private_ports_of(view: &dyn View, app: &Name) -> Result<Option<PrivatePorts>, Fault> {
    PORTS.get(view, app)
}

fn scanned(view: &dyn View) -> Result<BTreeMap<u16, Name>, Fault> {
    let rows = PORTS.list(view, &Range::all(), usize::MAX)?.into_iter();
    Ok(rows
        .flat_map(|(app, ports)| ports.all().map(move |port| (port, app.clone())))
        .collect())
}

/// The app other than `app` that is reached at `port` by its private name.
pub fn private_owner(view: &dyn View, app: &Name, port: u16) -> Result<Option<Name>, Fault> {
    let owner = if has_indexes(view)? {
        OWNERS.get(view, &port)?
    } else {
        scanned(view)?.remove(&port)
    };
    Ok(owner.filter(|owner| owner != app))
}

/// A port that another app publishes cannot become a private port.
fn is_published(view: &dyn View, app: &Name, port: u16) -> Result<bool, Fault> {
    Ok(apps::enforces_isolation(view)? && apps::indexes::other_publisher(view, app, port)?.is_some())
}

/// Gives an app its port, unless it has one.
pub(in crate::deployments) fn give(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    if !knows_processes(txn)? || PORTS.contains(txn, app)? {
        return Ok(());
    }
    let known = if has_indexes(txn)? {
        BTreeMap::from_iter(OWNERS.last(txn, &Range::all())?)
    } else {
        scanned(txn)?
    };
    // That of a deleted app comes last: others may still have it in their environment.
    let later = PRIVATE_PORTS.filter(|port| Some(port) > known.keys().next_back());
    for port in later.chain(PRIVATE_PORTS) {
        if !known.contains_key(&port) && !OWNERS.contains(txn, &port)? && !is_published(txn, app, port)? {
            return write(txn, app, Some(PrivatePorts { port, own: None }));
        }
    }
    Ok(())
}

/// Lets an app be reached at the port of its container as well, if that is free.
pub(super) fn claim(txn: &mut Txn<'_>, app: &Name, own: u16) -> Result<(), Fault> {
    let Some(ports) = PORTS.get(txn, app)?.filter(|ports| ports.own != Some(own)) else {
        return Ok(());
    };
    let is_free =
        OWN.contains(&own) && private_owner(txn, app, own)?.is_none() && !is_published(txn, app, own)?;
    let own = is_free.then_some(own);
    write(txn, app, Some(PrivatePorts { own, ..ports }))
}

/// Stores or removes an app's ports, and updates the index.
pub(in crate::deployments) fn write(
    txn: &mut Txn<'_>,
    app: &Name,
    ports: Option<PrivatePorts>,
) -> Result<(), Fault> {
    let before = PORTS.get(txn, app)?;
    if has_indexes(txn)? {
        for port in before.into_iter().flat_map(PrivatePorts::all) {
            OWNERS.delete(txn, &port);
        }
        for port in ports.into_iter().flat_map(PrivatePorts::all) {
            OWNERS.put(txn, &port, app);
        }
    }
    match ports {
        Some(ports) => PORTS.put(txn, app, &ports),
        None if before.is_some() => PORTS.delete(txn, app),
        None => {}
    }
    Ok(())
}

pub(crate) fn build_index(txn: &mut Txn<'_>) -> Result<(), Fault> {
    for (port, app) in scanned(txn)? {
        OWNERS.put(txn, &port, &app);
    }
    Ok(())
}

pub(super) fn is_index_correct(view: &dyn View) -> Result<bool, Fault> {
    let indexed = BTreeMap::from_iter(OWNERS.list(view, &Range::all(), usize::MAX)?);
    Ok(!has_indexes(view)? || indexed == scanned(view)?)
}
