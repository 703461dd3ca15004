//! Identifies a machine from all of its identifiers.
//!
//! The inventory's key is not always the firmware's serial: imports use host names, and the nodes of a chassis share a serial.

use super::Kind;
use super::query::get;
use crate::core::{Fault, View};
use crate::machines::registry::{self, MacAddress, Machine, Serial, State};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use uuid::Uuid;

/// What manufacturers leave in unprogrammed firmware, in lower case.
const PLACEHOLDERS: [&str; 12] = [
    "to be filled by o.e.m.",
    "default string",
    "not specified",
    "not applicable",
    "not available",
    "system serial number",
    "0123456789",
    "1234567890",
    "123456789",
    "none",
    "unknown",
    "n/a",
];
const PLACEHOLDER_UUID: Uuid = Uuid::from_u128(0x0300_0200_0400_0500_0006_0007_0008_0009);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firmware {
    pub serial: Option<String>,
    pub uuid: Option<Uuid>,
}

/// SMBIOS 2.6 reversed the first three fields (7.2.1), and firmware varies.
fn is_same_uuid(a: Uuid, b: Uuid) -> bool {
    a == b || a == Uuid::from_bytes_le(*b.as_bytes())
}

impl Firmware {
    /// Records that an operator has accepted a board without identifiers. No request has this UUID, which is a placeholder.
    pub(super) const ANONYMOUS: Firmware = Firmware {
        serial: None,
        uuid: Some(Uuid::nil()),
    };

    /// Leaves out placeholders.
    pub fn new(serial: Option<&str>, uuid: Option<Uuid>) -> Self {
        let is_real = |serial: &Serial| {
            serial.0.len() <= registry::SERIAL_BYTES_MAX
                && serial.0.contains(|c| c != '0')
                && !PLACEHOLDERS.contains(&serial.folded().as_str())
        };
        Firmware {
            serial: serial
                .map(Serial::unpadded)
                .filter(is_real)
                .map(|serial| serial.0),
            uuid: uuid.filter(|it| !it.is_nil() && !it.is_max() && !is_same_uuid(*it, PLACEHOLDER_UUID)),
        }
    }

    pub(super) fn or(self, other: Firmware) -> Self {
        Firmware {
            serial: self.serial.or(other.serial),
            uuid: self.uuid.or(other.uuid),
        }
    }

    /// Whether both have a serial or a UUID, or `known` was accepted for having neither.
    pub(super) fn is_comparable(&self, known: &Firmware) -> bool {
        (self.serial.is_some() && known.serial.is_some())
            || (self.uuid.is_some() && known.uuid.is_some())
            || (*self == Firmware::default() && *known == Firmware::ANONYMOUS)
    }

    fn serial_differs(&self, other: &Firmware) -> bool {
        self.serial
            .as_ref()
            .zip(other.serial.as_ref())
            .is_some_and(|(a, b)| !a.eq_ignore_ascii_case(b))
    }

    pub fn differs(&self, other: &Firmware) -> bool {
        self.serial_differs(other)
            || self
                .uuid
                .zip(other.uuid)
                .is_some_and(|(a, b)| !is_same_uuid(a, b))
    }
}

/// What a request says about its sender.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    pub serial: Option<Serial>,
    pub uuid: Option<Uuid>,
    pub macs: Vec<MacAddress>,
    /// `None` if the sender is not the machine, as in a preview.
    pub address: Option<IpAddr>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    pub reported: Firmware,
    pub detail: String,
    /// Only a request from the machine's own address blocks it, because anyone can send a serial.
    pub is_blocking: bool,
}

#[derive(Debug, Clone)]
pub enum Resolution {
    Unknown,
    /// With the firmware's identifiers, if this request is to record them or to end a conflict.
    Match(Machine, Option<Firmware>),
    Conflict(Machine, Conflict),
}

/// `by_uuid` looks up a machine's `uuid` label, which has no index.
pub fn resolve(
    view: &dyn View,
    claim: &Claim,
    by_uuid: impl FnOnce(Uuid) -> Result<Option<Machine>, Fault>,
) -> Result<Resolution, Fault> {
    let by_serial = claim
        .serial
        .as_ref()
        .map_or(Ok(None), |serial| registry::by_serial(view, serial))?;
    let mut by_mac = Vec::new();
    for mac in &claim.macs {
        by_mac.extend(registry::by_mac(view, *mac)?);
    }
    let found = match (by_mac.first().or(by_serial.as_ref()), claim.uuid) {
        (None, Some(uuid)) => by_uuid(uuid)?,
        (found, _) => found.cloned(),
    };
    let Some(machine) = found else {
        return Ok(Resolution::Unknown);
    };
    let record = get(view, &machine.serial)?;
    // A serial alone is the inventory's key, from a URL that a template has rendered.
    let is_from_firmware = !claim.macs.is_empty() || claim.uuid.is_some();
    let reported = if is_from_firmware {
        Firmware::new(claim.serial.as_ref().map(|it| it.0.as_str()), claim.uuid)
    } else {
        Firmware::default()
    };
    let ips = registry::ips(view, &machine)?;
    let is_own_address = claim.address.is_some_and(|address| ips.contains(&address));
    let label = machine
        .labels
        .get("uuid")
        .and_then(|text| Uuid::try_parse(text).ok());
    let known = record.firmware.clone().or(Firmware::new(None, label));

    let is_other = |other: &&Machine| other.serial != machine.serial;
    let serial = Serial::new(reported.serial.clone().unwrap_or_default());
    let is_new_serial =
        reported.serial.is_some() && known.serial.is_none() && serial.folded() != machine.serial.folded();
    let contradiction = if let Some(other) = by_mac.iter().find(is_other) {
        Some(format!(
            "a boot request has MAC addresses of both this machine and machine `{}`",
            other.serial
        ))
    } else if known.serial_differs(&reported) || (is_new_serial && by_serial.is_some()) {
        Some(format!(
            "a boot request has its MAC address or UUID, but the serial `{serial}`"
        ))
    } else {
        None
    };
    let is_booting = is_from_firmware && claim.address.is_some();
    let has_registered_serial = reported.serial.is_some() && serial.folded() == machine.serial.folded();
    let is_recognized = has_registered_serial || reported.is_comparable(&known);
    let is_keyed_by_name = registry::host_name(view, &machine.serial)? == Some(machine.serial.folded());
    // These are common in an inventory that is merely incomplete, so they matter only while a task is at stake.
    let doubt = if is_new_serial && !is_keyed_by_name {
        Some(format!(
            "a boot request has its MAC address or UUID, but the serial `{serial}`"
        ))
    } else if known.differs(&reported) {
        Some(format!(
            "a boot request has its serial or MAC address, but the UUID {}",
            reported.uuid.unwrap_or_default()
        ))
    } else if is_booting
        && record.firmware != Firmware::default()
        && !reported.is_comparable(&record.firmware)
    {
        Some(
            "a boot request has its MAC address, but neither the serial nor the UUID that it reported before"
                .to_owned(),
        )
    } else if let (None, Some(uuid), None) = (&reported.serial, reported.uuid, known.uuid)
        && record.active_task().is_some_and(|task| task.kind == Kind::Wipe)
    {
        Some(format!(
            "a boot request has its MAC address, but no serial and the unknown UUID {uuid}"
        ))
    } else if let Some(address) = claim.address
        && !is_own_address
        && record.conflict.is_some()
        && reported == Firmware::default()
    {
        Some(format!(
            "a boot request from {address} has no serial or UUID from the firmware"
        ))
    } else if let Some(address) = claim.address
        && by_mac.is_empty()
        && !is_own_address
    {
        Some(format!(
            "a boot request from {address} has its serial or UUID, but none of its MAC or IP addresses"
        ))
    } else if is_booting
        && !is_recognized
        && record.active_task().is_some_and(|task| task.plan.image.is_none())
    {
        // A template checks no disks, and a network card can move.
        Some(match &reported.serial {
            Some(serial) => {
                format!("a boot request has its MAC address, but the unconfirmed serial `{serial}`")
            }
            None => "a boot request has its MAC address, but no serial or UUID".to_owned(),
        })
    } else {
        None
    };
    Ok(match (contradiction, doubt) {
        (None, Some(_)) if record.active_task().is_none() => Resolution::Match(machine, None),
        (Some(detail), _) | (None, Some(detail)) => Resolution::Conflict(
            machine,
            Conflict {
                reported,
                detail,
                is_blocking: is_own_address,
            },
        ),
        (None, None) => {
            let is_news = match record.blocking_conflict() {
                // Leaving out a disputed identifier does not settle the dispute.
                Some(conflict) => {
                    reported.clone().or(record.firmware.clone()) == reported
                        && (reported.serial.is_some() || conflict.reported.serial.is_none())
                }
                None => record.firmware.clone().or(reported.clone()) != record.firmware,
            };
            // A wipe trusts what is recorded here. A MAC address suffices only if the inventory has no serial to check.
            let is_leaving = matches!(machine.status.state, State::Retiring | State::Retired);
            let is_trusted = is_own_address && (is_recognized || (is_keyed_by_name && !is_leaving));
            Resolution::Match(
                machine,
                (reported != Firmware::default() && is_trusted && is_news).then_some(reported),
            )
        }
    })
}

/// The conflict if a BMC reports the serial of another machine. An unknown serial may be that of the board.
pub fn foreign_bmc(view: &dyn View, machine: &Serial, reported: &[&str]) -> Result<Option<Conflict>, Fault> {
    let recorded = get(view, machine)?
        .firmware
        .serial
        .map(|serial| Serial(serial).folded());
    let serials = Vec::from_iter(
        reported
            .iter()
            .filter_map(|text| Firmware::new(Some(text), None).serial.map(Serial)),
    );
    if serials
        .iter()
        .any(|it| it.folded() == machine.folded() || Some(it.folded()) == recorded)
    {
        return Ok(None);
    }
    for serial in serials {
        if let Some(other) = registry::by_serial(view, &serial)? {
            return Ok(Some(Conflict {
                reported: Firmware::new(Some(&serial.0), None),
                detail: format!(
                    "its BMC reports the serial of machine `{}`, so its BMC address may be wrong",
                    other.serial
                ),
                // Every power command checks the BMC again.
                is_blocking: false,
            }));
        }
    }
    Ok(None)
}
