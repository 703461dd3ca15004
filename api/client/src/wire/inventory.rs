//! Inventories, and the machines in them.

use super::ipam::AddressPlan;
use super::latest::machines::Spec;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A file that lists machines, with what holds for those of which it does not say.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InventoryFile {
    /// The name of the file, for messages.
    pub name: String,
    /// Its content.
    pub bytes: Vec<u8>,
    /// Its encoding, where that is neither UTF-8 nor UTF-16.
    pub encoding: Option<String>,
    /// The role of machines without one.
    pub role: Option<String>,
    /// The rack of machines without one.
    pub rack: Option<u32>,
    /// The kind of their management controllers.
    pub bmc_kind: Option<String>,
    /// The plan by which an address is a place. The cluster takes its own.
    pub plan: Option<AddressPlan>,
}

/// What a file says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Inventory {
    /// The complete declarations. A registered machine has its current values in the fields that the file lacks.
    pub machines: Vec<Spec>,
    /// What is left out, and why.
    pub warnings: Vec<String>,
}
