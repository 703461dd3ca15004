//! Converts the machine declarations of the first release.

use crate::convert::{Convert, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::latest::machines::{Declare as FullDeclare, Register as FullRegister, Spec as FullSpec};
use crate::wire::machines::{Declare, Register};
use onward_statemachine::machines::registry;

impl TryConvertFrom<Register> for registry::Command {
    fn try_convert_from(register: Register) -> Result<Self, Invalid> {
        let machines = register.machines.into_iter().map(FullSpec::from).collect();
        FullRegister { machines }.try_convert()
    }
}

impl TryConvertFrom<Declare> for registry::Command {
    fn try_convert_from(declare: Declare) -> Result<Self, Invalid> {
        FullDeclare {
            machine: declare.machine.into(),
            expect_revision: declare.expect_revision,
        }
        .try_convert()
    }
}
