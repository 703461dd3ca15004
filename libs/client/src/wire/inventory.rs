//! Inventories, and the machines in them.

use super::ipam::AddressPlan;
use super::latest::machines::Spec;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A machine inventory file, with defaults for values that the file omits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InventoryFile {
    /// The file name to show in messages.
    pub name: String,
    /// The file's content.
    pub bytes: Vec<u8>,
    /// The file's character encoding, if it is neither UTF-8 nor UTF-16.
    pub encoding: Option<String>,
    /// The default machine role.
    pub role: Option<String>,
    /// The default rack number.
    pub rack: Option<u32>,
    /// The default BMC kind.
    pub bmc_kind: Option<String>,
    /// The address plan used to derive rack positions from IP addresses. The cluster uses its own plan instead.
    pub plan: Option<AddressPlan>,
}

/// The machines parsed from an inventory file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Inventory {
    /// The complete machine specifications. A registered machine retains its current values for fields that the file
    /// omits.
    pub machines: Vec<Spec>,
    /// The file's subnets that the cluster lacks. They must be created before the machines.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "super::known::fields"
    )]
    pub networks: Vec<super::networks::Spec>,
    /// Warnings about skipped content, with reasons.
    pub warnings: Vec<String>,
}
