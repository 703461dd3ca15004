//! Parsing of client requests. Each option is read by itself, so that one which a client got wrong hides no other.

use dhcproto::v4::{HType, Message, MessageType, Opcode};
use dhcproto::{Decodable, Decoder};
use onward_statemachine::machines::registry::{MacAddress, identifier};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use uuid::Uuid;

/// Where the options of a message begin: behind 236 bytes and the cookie.
const OPTIONS: usize = 240;
const COOKIE: [u8; 4] = [99, 130, 83, 99];
/// The size of a message of BOOTP (RFC 951).
pub(crate) const BOOTP_BYTES: usize = 300;

/// The numbers of options (RFC 2132, and IANA's list).
pub(crate) mod code {
    pub(crate) const PAD: u8 = 0;
    pub(crate) const NETMASK: u8 = 1;
    pub(crate) const ROUTER: u8 = 3;
    pub(crate) const DNS: u8 = 6;
    pub(crate) const HOST_NAME: u8 = 12;
    pub(crate) const VENDOR_OPTIONS: u8 = 43;
    pub(crate) const REQUESTED_ADDRESS: u8 = 50;
    pub(crate) const LEASE_TIME: u8 = 51;
    pub(crate) const MESSAGE_TYPE: u8 = 53;
    pub(crate) const SERVER: u8 = 54;
    pub(crate) const REQUESTED_OPTIONS: u8 = 55;
    pub(crate) const MESSAGE: u8 = 56;
    pub(crate) const SIZE_MAX: u8 = 57;
    pub(crate) const VENDOR_CLASS: u8 = 60;
    pub(crate) const CLIENT_ID: u8 = 61;
    pub(crate) const TFTP_SERVER: u8 = 66;
    pub(crate) const BOOT_FILE: u8 = 67;
    pub(crate) const USER_CLASS: u8 = 77;
    pub(crate) const FQDN: u8 = 81;
    pub(crate) const RELAY: u8 = 82;
    pub(crate) const ARCHITECTURE: u8 = 93;
    pub(crate) const MACHINE_ID: u8 = 97;
    pub(crate) const SUBNET: u8 = 118;
    pub(crate) const IPXE: u8 = 175;
    pub(crate) const END: u8 = 255;
}

/// The numbers of the parts of a relay's option: RFC 3046, 3527, 5107 and 8357.
pub(crate) mod relay {
    pub(crate) const CIRCUIT: u8 = 1;
    pub(crate) const REMOTE: u8 = 2;
    pub(crate) const LINK: u8 = 5;
    pub(crate) const SERVER: u8 = 11;
    pub(crate) const SOURCE_PORT: u8 = 19;
}

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    /// The fixed fields, without options.
    pub(crate) message: Message,
    pub(crate) kind: MessageType,
    /// Whether the client speaks plain BOOTP, whose one request counts as a [`MessageType::Request`].
    pub(crate) is_bootp: bool,
    pub(crate) client: MacAddress,
    options: BTreeMap<u8, Vec<u8>>,
    relay: BTreeMap<u8, Vec<u8>>,
}

impl Request {
    /// Reads a request; `None` for anything else, and for clients without an Ethernet address.
    pub(crate) fn read(bytes: &[u8]) -> Option<Request> {
        let (fixed, rest) = bytes.split_at_checked(OPTIONS)?;
        let message = Message::decode(&mut Decoder::new(fixed)).ok()?;
        let is_ethernet = message.htype() == HType::Eth && message.hlen() == 6;
        if message.opcode() != Opcode::BootRequest || !is_ethernet {
            return None;
        }
        let options = read_options(if fixed.ends_with(&COOKIE) { rest } else { &[] });
        let kind = match options.get(&code::MESSAGE_TYPE) {
            Some(kind) => MessageType::from(*kind.first()?),
            None if bytes.len() >= BOOTP_BYTES => MessageType::Request,
            None => return None,
        };
        Some(Request {
            kind,
            is_bootp: !options.contains_key(&code::MESSAGE_TYPE),
            client: MacAddress(message.chaddr().try_into().ok()?),
            relay: read_options(options.get(&code::RELAY).map_or(&[], Vec::as_slice)),
            options,
            message,
        })
    }

    pub(crate) fn option(&self, code: u8) -> Option<&[u8]> {
        self.options.get(&code).map(Vec::as_slice)
    }

    /// A part of the option that a relay added.
    pub(crate) fn of_relay(&self, code: u8) -> Option<&[u8]> {
        self.relay.get(&code).map(Vec::as_slice)
    }

    /// The address that the client asks for, or has.
    pub(crate) fn wanted(&self) -> Option<Ipv4Addr> {
        let has = Some(self.message.ciaddr()).filter(|address| !address.is_unspecified());
        address(self.option(code::REQUESTED_ADDRESS)).or(has)
    }

    /// The UUID of the machine (RFC 4578, 2.3).
    pub(crate) fn uuid(&self) -> Option<Uuid> {
        Uuid::from_slice(self.option(code::MACHINE_ID)?.strip_prefix(&[0])?).ok()
    }

    /// The server whose offer the client takes.
    pub(crate) fn server(&self) -> Option<Ipv4Addr> {
        address(self.option(code::SERVER))
    }

    /// Whether the client wants an option. One that names none takes all.
    pub(crate) fn asks_for(&self, code: u8) -> bool {
        self.option(code::REQUESTED_OPTIONS)
            .is_none_or(|codes| codes.contains(&code))
    }

    /// The name that the client gives itself.
    pub(crate) fn host(&self) -> Option<String> {
        // RFC 4702, 2.1: flags, two codes, and a name in ASCII or, by the third flag, in labels.
        let first_label = || match self.option(code::FQDN)? {
            [flags, _, _, length, labels @ ..] if flags & 4 != 0 => labels.get(..usize::from(*length)),
            [_, _, _, text @ ..] => Some(text),
            _ => None,
        };
        let name = std::str::from_utf8(self.option(code::HOST_NAME).or_else(first_label)?).ok()?;
        Some(name.trim_end_matches('\0').to_owned()).filter(|name| !name.is_empty())
    }

    /// The names of the client's switch port, the most exact first: with the switch's identifier, with the relay's
    /// address, and alone.
    pub(crate) fn switch_ports(&self) -> Vec<String> {
        let relay = self.message.giaddr();
        let Some(circuit) = self.of_relay(relay::CIRCUIT).map(identifier) else {
            return Vec::new();
        };
        let switches = self
            .of_relay(relay::REMOTE)
            .map(identifier)
            .into_iter()
            .chain([relay.to_string()]);
        let mut ports: Vec<String> = switches.map(|switch| format!("{circuit}@{switch}")).collect();
        ports.push(circuit);
        ports
    }
}

pub(crate) fn address(option: Option<&[u8]>) -> Option<Ipv4Addr> {
    <[u8; 4]>::try_from(option?).ok().map(Ipv4Addr::from)
}

/// Reads options as far as they are whole. The parts of one that comes several times are joined (RFC 3396).
fn read_options(mut rest: &[u8]) -> BTreeMap<u8, Vec<u8>> {
    let mut options = BTreeMap::<u8, Vec<u8>>::new();
    loop {
        rest = match rest {
            [code::PAD, tail @ ..] => tail,
            [code, length, tail @ ..] if *code != code::END && tail.len() >= usize::from(*length) => {
                let (data, tail) = tail.split_at(usize::from(*length));
                options.entry(*code).or_default().extend(data);
                tail
            }
            _ => return options,
        };
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use dhcproto::Encodable;

    fn bytes(options: &[(u8, &[u8])]) -> Vec<u8> {
        let zero = Ipv4Addr::UNSPECIFIED;
        let mut bytes = Message::new(zero, zero, zero, zero, &[2, 0, 0, 0, 0, 1])
            .to_vec()
            .unwrap();
        for (code, data) in [(code::MESSAGE_TYPE, &[1][..])].iter().chain(options) {
            bytes.extend([*code, data.len() as u8].iter().chain(*data));
        }
        bytes
    }

    /// A DISCOVER with these options.
    pub(crate) fn discover(options: &[(u8, &[u8])]) -> Request {
        Request::read(&bytes(options)).expect("a request")
    }

    #[test]
    fn no_name_hides_what_follows_it() {
        for (code, name, read) in [
            (code::HOST_NAME, &b"mueller\0"[..], Some("mueller")),
            (code::HOST_NAME, b"m\xfcller", None),
            (code::FQDN, b"\0\0\0DESKTOP-1.corp", Some("DESKTOP-1.corp")),
            (code::FQDN, b"\x04\0\0\x02pc\x04corp\0", Some("pc")),
            (code::FQDN, b"\x04", None),
        ] {
            let request = discover(&[(code, name), (code::RELAY, b"\x01\x04eth1\x02\x02\x1b\x21")]);
            assert_eq!(request.host().as_deref(), read);
            assert_eq!(request.switch_ports(), ["eth1@1b:21", "eth1@0.0.0.0", "eth1"]);
        }
    }

    #[test]
    fn rubbish_is_no_request() {
        let whole = bytes(&[(code::FQDN, b"\x04\0\0\x02pc\0"), (code::RELAY, b"\x01\x01x")]);
        for length in 0..OPTIONS + 3 {
            assert_eq!(Request::read(&whole[..length]), None);
        }
        for place in 0..whole.len() {
            for byte in [0, 3, 17, 255] {
                let mut bytes = whole.clone();
                bytes[place] = byte;
                // A damaged request may parse or not, but never panics.
                let _ = Request::read(&bytes).map(|request| (request.host(), request.switch_ports()));
            }
        }
        assert_eq!(Request::read(&[0; 300]), None);
    }
}
