//! Parsing of client requests.

use dhcproto::v4::{DhcpOption, HType, Message, MessageType, Opcode, OptionCode};
use dhcproto::{Decodable, Decoder};
use onward_statemachine::machines::registry::MacAddress;
use std::net::Ipv4Addr;
use uuid::Uuid;

/// Where the options of a message begin: behind 236 bytes and the cookie.
const OPTIONS: usize = 240;
const COOKIE: [u8; 4] = [99, 130, 83, 99];
const HOSTNAME: u8 = 12;
const PAD: u8 = 0;
const END: u8 = 255;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) message: Message,
    pub(crate) kind: MessageType,
    pub(crate) client: MacAddress,
}

impl Request {
    /// Reads a request; `None` for anything else, and for clients without an Ethernet address.
    pub(crate) fn read(bytes: &mut [u8]) -> Option<Request> {
        if bytes.get(OPTIONS - COOKIE.len()..OPTIONS)? != COOKIE {
            return None;
        }
        blank_odd_names(&mut bytes[OPTIONS..]);
        let message = Message::decode(&mut Decoder::new(bytes)).ok()?;
        if message.opcode() != Opcode::BootRequest || message.htype() != HType::Eth || message.hlen() != 6 {
            return None;
        }
        let client = MacAddress(message.chaddr().try_into().ok()?);
        Some(Request {
            kind: message.opts().msg_type()?,
            client,
            message,
        })
    }

    /// The address that the client asks for, or has.
    pub(crate) fn wanted(&self) -> Option<Ipv4Addr> {
        match self.message.opts().get(OptionCode::RequestedIpAddress) {
            Some(DhcpOption::RequestedIpAddress(address)) => Some(*address),
            _ => Some(self.message.ciaddr()).filter(|address| !address.is_unspecified()),
        }
    }

    /// The UUID of the machine (RFC 4578, 2.3).
    pub(crate) fn uuid(&self) -> Option<Uuid> {
        match self.message.opts().get(OptionCode::ClientMachineIdentifier) {
            Some(DhcpOption::ClientMachineIdentifier(id)) => match id.as_slice() {
                [0, uuid @ ..] => Uuid::from_slice(uuid).ok(),
                _ => None,
            },
            _ => None,
        }
    }

    /// The server whose offer the client takes.
    pub(crate) fn server(&self) -> Option<Ipv4Addr> {
        match self.message.opts().get(OptionCode::ServerIdentifier) {
            Some(DhcpOption::ServerIdentifier(server)) => Some(*server),
            _ => None,
        }
    }

    /// The client's host name.
    pub(crate) fn host(&self) -> Option<String> {
        match self.message.opts().get(OptionCode::Hostname) {
            Some(DhcpOption::Hostname(name)) if !name.is_empty() => Some(name.clone()),
            _ => None,
        }
    }
}

/// Blanks names that are not UTF-8, as some systems send them: else the options after them would not be parsed.
fn blank_odd_names(options: &mut [u8]) {
    let mut at = 0;
    while let Some(&code) = options.get(at) {
        if code == PAD {
            at += 1;
            continue;
        }
        let Some(length) = options.get(at + 1).filter(|_| code != END) else {
            return;
        };
        let end = at + 2 + usize::from(*length);
        let Some(option) = options.get_mut(at..end) else {
            return;
        };
        if code == HOSTNAME && std::str::from_utf8(&option[2..]).is_err() {
            option.fill(PAD);
        }
        at = end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dhcproto::Encodable;

    fn discover() -> Vec<u8> {
        let zero = Ipv4Addr::UNSPECIFIED;
        let mut message = Message::new(zero, zero, zero, zero, &[2, 0, 0, 0, 0, 1]);
        let options = message.opts_mut();
        options.insert(DhcpOption::MessageType(MessageType::Discover));
        options.insert(DhcpOption::Hostname("mueller".to_owned()));
        message.to_vec().unwrap()
    }

    #[test]
    fn a_name_in_another_encoding_hides_nothing() {
        let mut bytes = discover();
        let name = bytes.windows(7).position(|part| part == b"mueller").unwrap();
        assert_eq!(
            Request::read(&mut bytes.clone()).unwrap().host().as_deref(),
            Some("mueller")
        );
        bytes[name + 1] = 0xfc;
        let request = Request::read(&mut bytes).unwrap();
        assert_eq!((request.kind, request.host()), (MessageType::Discover, None));
    }

    #[test]
    fn rubbish_is_no_request() {
        let whole = discover();
        for length in 0..whole.len() {
            // A truncated request may parse or not, but never panics.
            let _ = Request::read(&mut whole[..length].to_vec());
        }
        for place in 0..OPTIONS {
            for byte in [0, 3, 17, 255] {
                let mut bytes = whole.clone();
                bytes[place] = byte;
                let _ = Request::read(&mut bytes);
            }
        }
        assert_eq!(Request::read(&mut vec![0; 300]), None);
    }
}
