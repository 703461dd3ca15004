//! DHCPv6 messages (RFC 8415), with the relay messages around them.

use std::net::Ipv6Addr;

pub(super) mod kind {
    pub(crate) const SOLICIT: u8 = 1;
    pub(crate) const ADVERTISE: u8 = 2;
    pub(crate) const REQUEST: u8 = 3;
    pub(crate) const CONFIRM: u8 = 4;
    pub(crate) const RENEW: u8 = 5;
    pub(crate) const REBIND: u8 = 6;
    pub(crate) const REPLY: u8 = 7;
    pub(crate) const RELEASE: u8 = 8;
    pub(crate) const DECLINE: u8 = 9;
    pub(crate) const INFORMATION_REQUEST: u8 = 11;
    pub(crate) const RELAY_FORWARD: u8 = 12;
    pub(crate) const RELAY_REPLY: u8 = 13;
}

pub(super) mod code {
    pub(crate) const CLIENT_ID: u16 = 1;
    pub(crate) const SERVER_ID: u16 = 2;
    pub(crate) const IA_NA: u16 = 3;
    pub(crate) const IA_ADDRESS: u16 = 5;
    pub(crate) const OPTION_REQUEST: u16 = 6;
    pub(crate) const PREFERENCE: u16 = 7;
    pub(crate) const RELAY_MESSAGE: u16 = 9;
    pub(crate) const STATUS: u16 = 13;
    pub(crate) const RAPID_COMMIT: u16 = 14;
    pub(crate) const INTERFACE_ID: u16 = 18;
    pub(crate) const DOMAIN_SEARCH: u16 = 24;
    /// RFC 6939.
    pub(crate) const CLIENT_LINK_LAYER_ADDRESS: u16 = 79;
    /// RFC 8357.
    pub(crate) const RELAY_SOURCE_PORT: u16 = 135;
}

/// HOP_COUNT_LIMIT allows this many relays.
const RELAYS_MAX: usize = 9;
/// The type, the hop count, the link address and the peer address.
const RELAY_HEADER_BYTES: usize = 34;
/// The IAID, T1 and T2.
const IA_HEADER_BYTES: usize = 12;
/// The longest DUID, with its type.
const DUID_BYTES_MAX: usize = 130;
/// More identity associations than this are ignored, so that a reply stays small.
const ASSOCIATIONS_MAX: usize = 4;
const ADDRESSES_MAX: usize = 16;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Options(pub(super) Vec<(u16, Vec<u8>)>);

impl Options {
    pub(super) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let mut options = Options::default();
        while !bytes.is_empty() {
            let (&[a, b, c, d], rest) = bytes.split_first_chunk()?;
            let (value, rest) = rest.split_at_checked(u16::from_be_bytes([c, d]).into())?;
            options.push(u16::from_be_bytes([a, b]), value);
            bytes = rest;
        }
        Some(options)
    }

    pub(super) fn all(&self, wanted: u16) -> impl Iterator<Item = &[u8]> {
        self.0
            .iter()
            .filter(move |(code, _)| *code == wanted)
            .map(|(_, value)| &value[..])
    }

    pub(super) fn get(&self, wanted: u16) -> Option<&[u8]> {
        self.all(wanted).next()
    }

    pub(super) fn push(&mut self, code: u16, value: impl Into<Vec<u8>>) {
        self.0.push((code, value.into()));
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let encode = |(code, value): &(u16, Vec<u8>)| {
            [
                &code.to_be_bytes(),
                &(value.len() as u16).to_be_bytes(),
                &value[..],
            ]
            .concat()
        };
        self.0.iter().flat_map(encode).collect()
    }
}

#[derive(Debug)]
pub(super) struct Relay {
    header: [u8; RELAY_HEADER_BYTES],
    pub(super) options: Options,
}

fn address(bytes: &[u8]) -> Option<Ipv6Addr> {
    bytes.first_chunk::<16>().map(|octets| Ipv6Addr::from(*octets))
}

impl Relay {
    /// The relay's address on the client's link, unless it has no global one there.
    pub(super) fn link(&self) -> Option<Ipv6Addr> {
        address(&self.header[2..]).filter(|link| !link.is_unspecified() && !link.is_unicast_link_local())
    }

    /// The sender of the relayed message.
    pub(super) fn peer(&self) -> Option<Ipv6Addr> {
        address(&self.header[18..])
    }
}

/// An identity association: a client's request for addresses, with those that it has or wants.
pub(super) struct Association {
    pub(super) id: [u8; 4],
    pub(super) addresses: Vec<Ipv6Addr>,
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) kind: u8,
    transaction: [u8; 3],
    pub(super) options: Options,
    /// The relay next to the client comes first.
    pub(super) relays: Vec<Relay>,
}

impl Request {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let (mut bytes, mut relays) = (bytes.to_vec(), Vec::new());
        while bytes.first() == Some(&kind::RELAY_FORWARD) && relays.len() < RELAYS_MAX {
            let (header, rest) = bytes.split_first_chunk()?;
            let relay = Relay {
                header: *header,
                options: Options::parse(rest)?,
            };
            bytes = relay.options.get(code::RELAY_MESSAGE)?.to_vec();
            relays.insert(0, relay);
        }
        let (&[kind, a, b, c], rest) = bytes.split_first_chunk()?;
        let options = Options::parse(rest)?;
        let is_valid = options
            .get(code::CLIENT_ID)
            .is_none_or(|duid| duid.len() <= DUID_BYTES_MAX);
        is_valid.then_some(Request {
            kind,
            transaction: [a, b, c],
            options,
            relays,
        })
    }

    pub(super) fn associations(&self) -> Vec<Association> {
        let parse = |value: &[u8]| {
            let options = Options::parse(value.get(IA_HEADER_BYTES..)?)?;
            Some(Association {
                id: *value.first_chunk()?,
                addresses: options
                    .all(code::IA_ADDRESS)
                    .filter_map(address)
                    .take(ADDRESSES_MAX)
                    .collect(),
            })
        };
        self.options
            .all(code::IA_NA)
            .filter_map(parse)
            .take(ASSOCIATIONS_MAX)
            .collect()
    }

    pub(super) fn asks_for(&self, option: u16) -> bool {
        let codes = self.options.get(code::OPTION_REQUEST).unwrap_or_default();
        codes.chunks(2).any(|code| code == option.to_be_bytes())
    }

    /// Encodes a reply, inside a relay message for each relay.
    pub(super) fn reply(&self, kind: u8, options: &Options) -> Vec<u8> {
        let mut bytes = [&[kind][..], &self.transaction, &options.encode()].concat();
        for relay in &self.relays {
            let mut options = Options::default();
            for echoed in [code::INTERFACE_ID, code::RELAY_SOURCE_PORT] {
                options
                    .0
                    .extend(relay.options.get(echoed).map(|value| (echoed, value.to_vec())));
            }
            options.push(code::RELAY_MESSAGE, bytes);
            bytes = [&[kind::RELAY_REPLY][..], &relay.header[1..], &options.encode()].concat();
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relayed(inner: &[u8], port: &[u8]) -> Vec<u8> {
        let options = Options(vec![
            (code::INTERFACE_ID, port.to_vec()),
            (code::RELAY_MESSAGE, inner.to_vec()),
        ]);
        [
            &[kind::RELAY_FORWARD][..],
            &[7; RELAY_HEADER_BYTES - 1],
            &options.encode(),
        ]
        .concat()
    }

    #[test]
    fn a_reply_returns_through_the_same_relays_and_truncated_messages_are_dropped() {
        let bytes = relayed(&relayed(&[kind::SOLICIT, 1, 2, 3], b"inner"), b"outer");
        let request = Request::parse(&bytes).unwrap();
        assert_eq!(
            request.relays[0].options.get(code::INTERFACE_ID),
            Some(&b"inner"[..])
        );
        let replace = |byte: &u8| {
            if *byte == kind::RELAY_FORWARD {
                kind::RELAY_REPLY
            } else {
                *byte
            }
        };
        assert_eq!(
            request.reply(kind::SOLICIT, &Options::default()),
            Vec::from_iter(bytes.iter().map(replace))
        );
        assert!((0..bytes.len()).all(|length| Request::parse(&bytes[..length]).is_none()));
    }
}
