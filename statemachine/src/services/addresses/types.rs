use crate::core::{NodeId, Revision, Table, Tables};
use crate::keys;
use crate::machines::registry::Selector;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub const FEATURE_LEVEL: u32 = 11;
pub const ADDRESSES_MAX: usize = 64;
/// The maximum length of a server's report, in bytes.
pub const PROBLEM_BYTES_MAX: usize = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// One server holds the address on its LAN interface.
    Floating,
    /// Every server holds the address on its loopback interface, and a routing daemon announces it.
    Routed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Service {
    Ingress,
    Dns,
    Api,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    pub address: IpAddr,
    pub mode: Mode,
    pub services: BTreeSet<Service>,
    /// Without it, each server chooses the interface.
    pub interface: Option<String>,
    /// The servers that may hold the address, by their node labels.
    pub selector: Selector,
}

/// Who may hold a floating address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    /// No server is assigned, but one may still have the address.
    Unknown,
    /// This server takes over once any earlier holder's lifetime has run out.
    Pending { node: NodeId },
    /// No other server has the address. `run` identifies the process that may hold it, and 0 stands for none.
    Active { node: NodeId, run: u64 },
    /// No server has the address.
    Released,
}

impl Holder {
    pub fn node(self) -> Option<NodeId> {
        match self {
            Holder::Pending { node } | Holder::Active { node, .. } => Some(node),
            Holder::Unknown | Holder::Released => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceAddress {
    pub spec: Spec,
    pub holder: Holder,
    pub holder_changed: Revision,
    /// Why each server cannot serve the address; `None` if it can.
    pub reports: BTreeMap<NodeId, Option<String>>,
    pub created: Revision,
    /// The last change of `spec`.
    pub modified: Revision,
}

impl ServiceAddress {
    /// Whether a server has reported that it can serve the address.
    pub fn is_ready(&self, node: NodeId) -> bool {
        self.reports.get(&node) == Some(&None)
    }
}

pub(super) const ADDRESSES: Table<IpAddr, ServiceAddress> =
    Table::new(keys::SERVICE_ADDRESSES, "service_addresses");

pub(crate) const TABLES: Tables = &[&ADDRESSES];
