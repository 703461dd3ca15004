//! The declaration of a machine that programs of the first release write out, field by field.

pub use super::latest::machines::{Declare as FullDeclare, Register as FullRegister, Spec as FullSpec, *};
use super::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The basic declaration of a machine. It never gains fields, so that programs that name them all compile; [`FullSpec`]
/// has the others, too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// The machine's identity: its SMBIOS serial.
    pub serial: String,
    /// The number of its rack.
    pub rack: u32,
    /// Its index in the rack; given out where it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
    /// The machine's role: `worker`.
    pub role: String,
    /// Labels to select the machine by.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub labels: BTreeMap<String, String>,
    /// The hardware addresses of its network interfaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub macs: Vec<String>,
    /// Its management controller, if it has one.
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

/// Registers machines in a batch; [`FullRegister`] has all that can be declared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Register {
    /// 1 to 4096 machines.
    pub machines: Vec<Spec>,
}

/// Creates or updates a machine in a batch; [`FullDeclare`] has all that can be declared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declare {
    /// The whole declaration.
    pub machine: Spec,
    /// Only if the machine's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}
