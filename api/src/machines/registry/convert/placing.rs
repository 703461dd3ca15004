//! Converts requests that place several machines.

use super::to_declaration;
use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::ipam::Address;
use crate::wire::latest::machines::{Arrange, Declare, Placement, Register, Spec};
use onward_statemachine::Revision;
use onward_statemachine::machines::registry::{self, Declaration};

impl TryConvertFrom<Register> for registry::Command {
    fn try_convert_from(register: Register) -> Result<Self, Invalid> {
        let machines = declarations(register.machines.into_iter().map(|spec| (spec, None)))?;
        Ok(registry::Command::register(machines))
    }
}

impl ConvertFrom<registry::Placement> for Placement {
    fn convert_from(placement: registry::Placement) -> Self {
        Placement {
            serial: placement.serial.0,
            rack: placement.rack,
            index: placement.index,
            addresses: placement
                .addresses
                .into_iter()
                .map(Address::convert_from)
                .collect(),
            bmc_address: placement.bmc_address,
        }
    }
}

impl TryConvertFrom<Arrange> for registry::Command {
    fn try_convert_from(arrange: Arrange) -> Result<Self, Invalid> {
        let each = |declare: Declare| (declare.machine, declare.expect_revision.map(Revision));
        let machines = declarations(arrange.machines.into_iter().map(each))?;
        Ok(registry::Command::arrange(machines, true))
    }
}

pub(crate) fn declarations(
    machines: impl Iterator<Item = (Spec, Option<Revision>)>,
) -> Result<Vec<Declaration>, Invalid> {
    let declaration = |(place, (spec, expect)): (usize, (Spec, _))| {
        to_declaration(spec, expect).map_err(|invalid| Invalid {
            field: format!("machines[{place}].{}", invalid.field),
            ..invalid
        })
    };
    machines.enumerate().map(declaration).collect()
}
