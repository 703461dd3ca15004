//! The declaration of a machine that programs of the first release write out, field by field.

pub use super::latest::machines::{Declare as FullDeclare, Register as FullRegister, Spec as FullSpec, *};
use super::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The basic specification of a machine. Fields are never added, so existing struct literals keep compiling. See
/// [`FullSpec`] for all fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// The SMBIOS serial number that identifies the machine.
    pub serial: String,
    /// The machine's rack number.
    pub rack: u32,
    /// The machine's index in the rack. Assigned automatically if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
    /// The machine's role, such as `worker`.
    pub role: String,
    /// The machine's key-value labels, for use in selectors.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub labels: BTreeMap<String, String>,
    /// The MAC addresses of the machine's network interfaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub macs: Vec<String>,
    /// The machine's BMC, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bmc: Option<BmcSpec>,
}

impl From<Spec> for FullSpec {
    fn from(spec: Spec) -> Self {
        FullSpec {
            serial: spec.serial,
            rack: spec.rack,
            index: spec.index,
            role: spec.role,
            labels: spec.labels,
            macs: spec.macs,
            bmc: spec.bmc,
            ..FullSpec::default()
        }
    }
}

/// Registers machines in a batch. See [`FullRegister`] for all fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Register {
    /// The machines (1 to 4096).
    pub machines: Vec<Spec>,
}

/// Creates or updates a machine in a batch. See [`FullDeclare`] for all fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declare {
    /// The machine's complete specification.
    pub machine: Spec,
    /// Precondition: the machine's `modified` revision must equal this value. Use 0 to require that the machine does
    /// not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}
