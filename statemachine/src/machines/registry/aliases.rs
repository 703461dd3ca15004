//! Aliases: what people and the network know a machine by, besides its serial and hardware addresses.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::types::*;
use crate::core::{Fault, NameError, Order, Range, Table, Txn, View, check_label, check_length};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

/// The longest client identifier or switch port, in bytes of text.
pub const ALIAS_BYTES_MAX: usize = 255;

/// A kind of alias. A machine has one of each at most, and no two machines have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Alias {
    /// The host name: one label of DNS, and not the serial of another machine.
    Name,
    /// The identifier of its DHCP client (option 61), as [`identifier`] writes it.
    ClientId,
    /// The port that it is plugged into, as relays name it (option 82): `CIRCUIT`, or `CIRCUIT@SWITCH`.
    SwitchPort,
}

impl fmt::Display for Alias {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Alias::Name => "host name",
            Alias::ClientId => "client identifier",
            Alias::SwitchPort => "switch port",
        })
    }
}

impl Alias {
    /// The stored spelling of what somebody wrote.
    pub fn spelled(self, text: &str) -> String {
        let one = |text: &str| identifier(&hexadecimal(text).unwrap_or_else(|| text.into()));
        match (self, text.trim()) {
            (Alias::Name, name) => name.to_ascii_lowercase(),
            (Alias::SwitchPort, port) if let Some((circuit, switch)) = port.rsplit_once('@') => {
                format!("{}@{}", one(circuit), one(switch))
            }
            (Alias::ClientId | Alias::SwitchPort, text) => one(text),
        }
    }

    /// Whether a machine can have this alias.
    pub fn check(self, text: &str) -> Result<(), NameError> {
        let field = self.to_string();
        if self == Alias::Name {
            return check_label(&field, text);
        }
        check_length(&field, text, ALIAS_BYTES_MAX)?;
        match text.bytes().all(is_printable) {
            true => Ok(()),
            false => Err(NameError::Characters {
                field,
                value: text.to_owned(),
                rule: "printable ASCII, or bytes in hexadecimal with `:` between".to_owned(),
            }),
        }
    }
}

fn is_printable(byte: u8) -> bool {
    matches!(byte, b' '..=b'~')
}

/// An identifier of DHCP as text where it is one, and otherwise as `01:52:54`. The zero that some clients put before a text
/// does not count.
pub fn identifier(bytes: &[u8]) -> String {
    let text = bytes.strip_prefix(&[0]).unwrap_or(bytes);
    if text.iter().copied().all(is_printable) {
        return String::from_utf8_lossy(text).into_owned();
    }
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.join(":")
}

/// Two or more bytes, written as `01:52:54` or `1:52:54`.
pub fn hexadecimal(text: &str) -> Option<Vec<u8>> {
    let byte = |digits: &str| {
        let is_byte = digits.len() <= 2 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u8::from_str_radix(digits, 16).ok().filter(|_| is_byte)
    };
    let bytes: Vec<u8> = text.split(':').map(byte).collect::<Option<_>>()?;
    (bytes.len() > 1).then_some(bytes)
}

/// The aliases of a machine.
pub type Aliases = BTreeMap<Alias, String>;

pub(super) const ALIASES: Table<String, Aliases> = Table::new(keys::MACHINE_ALIASES, "machine_aliases");
pub(super) const OWNERS: Table<(u8, String), Serial> =
    Table::new(keys::MACHINE_ALIAS_OWNERS, "machine_alias_owners");

/// The aliases of a machine; none where there is no such machine.
pub fn aliases(view: &dyn View, serial: &Serial) -> Result<Aliases, Fault> {
    Ok(ALIASES.get(view, &serial.0)?.unwrap_or_default())
}

/// The host name of a machine, if it has one.
pub fn host_name(view: &dyn View, serial: &Serial) -> Result<Option<String>, Fault> {
    Ok(aliases(view, serial)?.remove(&Alias::Name))
}

/// The host names that start with `prefix`, each with its machine.
pub(crate) fn named_with_prefix(view: &dyn View, prefix: &str) -> Result<Vec<(String, Serial)>, Fault> {
    let kind = Alias::Name as u8;
    let range = Range::all().at_least(&(kind, prefix.to_owned()));
    let mut found = Vec::new();
    OWNERS.scan(view, &range, Order::Ascending, |(alias, name), serial| {
        if alias != kind || !name.starts_with(prefix) {
            return Ok(ControlFlow::Break(()));
        }
        found.push((name, serial));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

pub(super) fn owner(view: &dyn View, alias: Alias, text: &str) -> Result<Option<Serial>, Fault> {
    OWNERS.get(view, &(alias as u8, text.to_owned()))
}

/// Gives a machine exactly these aliases. One that it had may be another machine's already, by the same command.
pub(super) fn replace(txn: &mut Txn<'_>, serial: &Serial, wanted: &Aliases) -> Result<(), Fault> {
    // A member that does not know aliases writes no deletion either, and all members must write the same.
    if let Some(before) = ALIASES.get(txn, &serial.0)? {
        ALIASES.delete(txn, &serial.0);
        for (alias, text) in before {
            super::event::release(txn, &OWNERS, &(alias as u8, text), serial)?;
        }
    }
    for (alias, text) in wanted {
        OWNERS.put(txn, &(*alias as u8, text.clone()), serial);
    }
    if !wanted.is_empty() {
        ALIASES.put(txn, &serial.0, wanted);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_has_one_spelling() {
        for (alias, written, stored) in [
            (Alias::Name, " HPC-08", "hpc-08"),
            (Alias::ClientId, "1:52:54:0:AB:0:1", "01:52:54:00:ab:00:01"),
            (Alias::ClientId, "00:6c:61:62", "lab"),
            (Alias::ClientId, "lab:1", "lab:1"),
            (
                Alias::SwitchPort,
                "Gi1/0/7@0:1B:21:0:0:1",
                "Gi1/0/7@00:1b:21:00:00:01",
            ),
            (Alias::SwitchPort, "", ""),
        ] {
            assert_eq!(alias.spelled(written), stored);
        }
        assert_eq!(identifier(b"\0lab"), "lab");
    }
}
