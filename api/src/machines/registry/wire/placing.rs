//! Many machines at once, and where they are put.

use super::{Address, Declare, Spec};
use crate::wire::Invalid;
use onward_statemachine::Revision;
use onward_statemachine::machines::registry::{self, Declaration};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// Registers new machines: all of them or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RegisterMachines)]
pub struct Register {
    /// 1 to 4096 machines.
    pub machines: Vec<Spec>,
}

impl TryFrom<Register> for registry::Command {
    type Error = Invalid;
    fn try_from(register: Register) -> Result<Self, Invalid> {
        let machines = declarations(register.machines.into_iter().map(|spec| (spec, None)))?;
        Ok(registry::Command::register(machines))
    }
}

/// Where machines were put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placements {
    /// In the order of the request.
    pub placements: Vec<Placement>,
}

/// Where a machine was put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placement {
    /// The machine's serial.
    pub serial: String,
    /// The number of its rack.
    pub rack: u32,
    /// The machine's index in the rack.
    pub index: u32,
    /// The machine's addresses by the address plan.
    pub addresses: Vec<Address>,
    /// The address of its management controller.
    #[schema(value_type = Option<String>)]
    pub bmc_address: Option<IpAddr>,
}

impl From<registry::Placement> for Placement {
    fn from(placement: registry::Placement) -> Self {
        Placement {
            serial: placement.serial.0,
            rack: placement.rack,
            index: placement.index,
            addresses: placement.addresses.into_iter().map(Address::from).collect(),
            bmc_address: placement.bmc_address,
        }
    }
}

/// Creates, updates and moves machines: all of them or none. Each may take the place, the hardware addresses and the names
/// that another one gives up.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ArrangeMachines)]
pub struct Arrange {
    /// 1 to 4096 machines.
    pub machines: Vec<Declare>,
}

impl TryFrom<Arrange> for registry::Command {
    type Error = Invalid;
    fn try_from(arrange: Arrange) -> Result<Self, Invalid> {
        let each = |declare: Declare| (declare.machine, declare.expect_revision.map(Revision));
        Ok(registry::Command::Arrange {
            machines: declarations(arrange.machines.into_iter().map(each))?,
            may_move: true,
        })
    }
}

/// Machines that might be registered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineRehearsal)]
pub struct Rehearsal {
    /// The machines, in any number.
    pub machines: Vec<Spec>,
    /// Whether those that are registered already would be updated and moved; otherwise they are refused.
    #[serde(default)]
    pub update: bool,
}

pub(crate) fn declarations(
    machines: impl Iterator<Item = (Spec, Option<Revision>)>,
) -> Result<Vec<Declaration>, Invalid> {
    let declaration = |(place, (spec, expect)): (usize, (Spec, _))| {
        spec.declaration(expect).map_err(|invalid| Invalid {
            field: format!("machines[{place}].{}", invalid.field),
            ..invalid
        })
    };
    machines.enumerate().map(declaration).collect()
}
