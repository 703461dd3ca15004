//! Why a command about machines is refused.

use super::aliases::Alias;
use super::types::*;
use crate::core::{NameError, Revision, Stop};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Too many machines at once, or none.
    #[error("a request must register 1 to {REGISTER_MAX} machines (got {count})")]
    RegisterLength { count: usize },
    /// An invalid serial.
    #[error(transparent)]
    Serial(NameError),
    /// A role, label, BMC kind or reason that breaks its rule.
    #[error("machine `{serial}`: {error}")]
    Field {
        serial: Serial,
        /// Which field, and the rule.
        error: NameError,
    },
    /// A label that would hide a field from selectors.
    #[error("cannot set label `{label}` on machine `{serial}`: the name is reserved for a built-in field")]
    LabelReserved {
        serial: Serial,
        /// The label.
        label: String,
    },
    /// More labels than a machine has room for.
    #[error("too many labels for machine `{serial}`: {count} (maximum {LABELS_MAX})")]
    TooManyLabels {
        serial: Serial,
        /// How many there would be.
        count: usize,
    },
    /// More interfaces than a machine has room for.
    #[error("too many MAC addresses for machine `{serial}`: {count} (maximum {MACS_MAX})")]
    TooManyMacs {
        serial: Serial,
        /// How many there would be.
        count: usize,
    },
    /// A hardware address that names no single interface.
    #[error(
        "invalid MAC address {mac} for machine `{serial}`: multicast and all-zero addresses are not allowed"
    )]
    MacNotUnicast { serial: Serial, mac: MacAddress },
    /// The serial is in use.
    #[error("machine `{serial}` is already registered or appears twice in the request")]
    SerialTaken { serial: Serial },
    /// The hardware address is in use.
    #[error("MAC address {mac} of machine `{serial}` is already used by machine `{owner}`")]
    MacTaken {
        serial: Serial,
        mac: MacAddress,
        owner: Serial,
    },
    /// The address is in use.
    #[error("address {address} of machine `{serial}` is already used by machine `{owner}`")]
    AddressTaken {
        serial: Serial,
        address: IpAddr,
        owner: Serial,
    },
    /// The slot is in use.
    #[error(
        "cannot place machine `{serial}` at index {index} of rack {rack}: the slot is occupied by machine \
         `{owner}`"
    )]
    SlotTaken {
        serial: Serial,
        /// The rack.
        rack: u32,
        index: u32,
        owner: Serial,
    },
    /// The role does not have this slot.
    #[error(
        "cannot place machine `{serial}` at index {index}: role `{role}` requires an index from {first} to \
         {last}"
    )]
    SlotOutside {
        serial: Serial,
        role: String,
        index: u32,
        /// The first index of the role.
        first: u32,
        /// The last index of the role.
        last: u32,
    },
    /// No slot is left.
    #[error(
        "cannot place machine `{serial}`: rack {rack} is full (maximum {capacity} machines plus the boot \
         machine)"
    )]
    RackFull {
        serial: Serial,
        /// The rack.
        rack: u32,
        /// How many machines it takes.
        capacity: u32,
    },
    /// The plan has no addresses for the rack.
    #[error("rack {rack} of machine `{serial}` is outside the address plan, which covers racks 0 to {last}")]
    RackOutsidePlan {
        serial: Serial,
        /// The rack.
        rack: u32,
        /// The last rack with addresses.
        last: u32,
    },
    /// No such machine.
    #[error("machine `{serial}` not found")]
    NotFound {
        /// The serial.
        serial: Serial,
    },
    /// A compare-and-set lost.
    #[error("revision mismatch: machine `{serial}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        serial: Serial,
        /// The revision that the caller read.
        expected: Revision,
        /// The current revision; 0 if the machine does not exist.
        actual: Revision,
    },
    /// The command moves no machine.
    #[error(
        "this request cannot move machine `{serial}` from index {index} of rack {rack}, because its \
         addresses depend on its position; use `onward machine set` or `onward apply`"
    )]
    Moved {
        serial: Serial,
        /// The rack that it is in.
        rack: u32,
        /// The index that it has.
        index: u32,
    },
    /// The boot role goes with a slot, and the command moves no machine.
    #[error(
        "changing machine `{serial}` to or from the role `{ROLE_BOOT}` also changes its index in the rack; \
         use `onward machine set` or `onward apply`"
    )]
    RoleFixed { serial: Serial },
    /// The transition is not allowed.
    #[error("machine `{serial}` cannot change state from {from} to {to}")]
    Transition {
        serial: Serial,
        /// The state that it is in.
        from: State,
        /// The state wanted.
        to: State,
    },
    /// Still in service.
    #[error("cannot delete machine `{serial}` while it is {state}; retire it first")]
    NotRetired {
        serial: Serial,
        /// The state that it is in.
        state: State,
    },
    /// The serial is in use, in another spelling.
    #[error("machine `{serial}` is already registered as `{owner}` (serial numbers are case-insensitive)")]
    SerialAlike { serial: Serial, owner: Serial },
    /// The alias is in use; a host name also as a serial, and the other way round.
    #[error("{alias} `{text}` of machine `{serial}` is already used by machine `{owner}`")]
    AliasTaken {
        serial: Serial,
        alias: Alias,
        text: String,
        owner: Serial,
    },
    #[error("interface `{}` of machine `{serial}`: {reason}", name.escape_debug())]
    Interface {
        serial: Serial,
        name: String,
        reason: String,
    },
    #[error(
        "cannot assign an address to machine `{serial}`: network `{network}` has no free address outside its pools and reserved ranges"
    )]
    NetworkFull { serial: Serial, network: String },
    #[error(
        "address {address} of machine `{serial}` is a service address; see `onward network address list`"
    )]
    ServiceAddress { serial: Serial, address: IpAddr },
}

impl Refusal {
    /// The machine that caused the refusal.
    pub fn serial(&self) -> Option<&Serial> {
        use Refusal::*;
        match self {
            RegisterLength { .. } | Serial(_) => None,
            Field { serial, .. }
            | LabelReserved { serial, .. }
            | TooManyLabels { serial, .. }
            | TooManyMacs { serial, .. }
            | MacNotUnicast { serial, .. }
            | SerialTaken { serial }
            | MacTaken { serial, .. }
            | AddressTaken { serial, .. }
            | SlotTaken { serial, .. }
            | SlotOutside { serial, .. }
            | RackFull { serial, .. }
            | RackOutsidePlan { serial, .. }
            | NotFound { serial }
            | RevisionMismatch { serial, .. }
            | Moved { serial, .. }
            | RoleFixed { serial }
            | Transition { serial, .. }
            | NotRetired { serial, .. }
            | SerialAlike { serial, .. }
            | AliasTaken { serial, .. }
            | Interface { serial, .. }
            | NetworkFull { serial, .. }
            | ServiceAddress { serial, .. } => Some(serial),
        }
    }
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}
