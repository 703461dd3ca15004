//! Synchronization from NetBox.

use super::manifest::Difference;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The changes that a synchronization makes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = NetboxPlan)]
pub struct Plan {
    /// Identifies these changes.
    pub digest: String,
    /// The networks and machines that are created or changed.
    pub changes: Vec<Change>,
    /// The number of devices whose machines are up to date.
    pub unchanged: u64,
    /// What is skipped, with reasons.
    pub warnings: Vec<String>,
}

/// A change to one network or machine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = NetboxChange)]
pub struct Change {
    /// `network` or `machine`.
    pub kind: String,
    /// The network's name or the machine's serial number.
    pub name: String,
    /// Whether the object is created.
    pub new: bool,
    /// The fields that change.
    pub fields: Vec<Difference>,
}

/// Starts a synchronization.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NetboxSync)]
pub struct Synchronize {
    /// Precondition: the changes must be the same as in the plan with this digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
}
