//! The reply to a DHCPv6 request, as a pure function.

use super::message::{Association, Options, Request, code, kind};
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

const SUCCESS: u16 = 0;
const NO_ADDRESSES: u16 = 2;
const NO_BINDING: u16 = 3;
const NOT_ON_LINK: u16 = 4;

/// What the site has for a client on its link.
pub(super) struct Offer {
    /// Empty unless the client is a registered machine with addresses on the link.
    pub(super) addresses: Vec<Ipv6Addr>,
    pub(super) lease_s: u32,
    pub(super) options: BTreeMap<u16, Vec<u8>>,
}

/// The type and the options of the reply, or the reason to ignore the request.
pub(super) fn answer(
    request: &Request,
    server_id: &[u8],
    offer: &Offer,
) -> Result<(u8, Options), &'static str> {
    check(request, server_id)?;
    let mut reply = Options::default();
    reply.0.extend(
        request
            .options
            .get(code::CLIENT_ID)
            .map(|duid| (code::CLIENT_ID, duid.to_vec())),
    );
    reply.push(code::SERVER_ID, server_id);
    let associations = request.associations();
    let mut reply_kind = kind::REPLY;
    match request.kind {
        kind::INFORMATION_REQUEST => {}
        kind::RELEASE | kind::DECLINE => reply.push(code::STATUS, SUCCESS.to_be_bytes()),
        // Another server may be responsible for this client.
        kind::SOLICIT | kind::REBIND | kind::CONFIRM
            if offer.addresses.is_empty() || associations.is_empty() =>
        {
            return Err(
                "the client is not a registered machine with an address on its link, or asks for no address",
            );
        }
        kind::CONFIRM => {
            // A machine whose address has changed starts over, like one that has moved.
            let mut held = associations.iter().flat_map(|association| &association.addresses);
            let status = if held.all(|address| offer.addresses.contains(address)) {
                SUCCESS
            } else {
                NOT_ON_LINK
            };
            reply.push(code::STATUS, status.to_be_bytes());
        }
        _ => {
            if request.kind == kind::SOLICIT && request.options.get(code::RAPID_COMMIT).is_some() {
                reply.push(code::RAPID_COMMIT, []);
            } else if request.kind == kind::SOLICIT {
                reply_kind = kind::ADVERTISE;
                reply.push(code::PREFERENCE, [u8::MAX]);
            }
            for (position, association) in associations.iter().enumerate() {
                let own = if position == 0 { &offer.addresses[..] } else { &[] };
                reply.push(code::IA_NA, bind(request.kind, association, own, offer.lease_s));
            }
        }
    }
    let asked = offer.options.iter().filter(|(code, _)| request.asks_for(**code));
    reply.0.extend(asked.map(|(code, value)| (*code, value.clone())));
    Ok((reply_kind, reply))
}

/// RFC 8415, section 16.
fn check(request: &Request, server_id: &[u8]) -> Result<(), &'static str> {
    let has_client_id = request.options.get(code::CLIENT_ID).is_some();
    let server = request.options.get(code::SERVER_ID);
    let is_valid = match request.kind {
        kind::SOLICIT | kind::CONFIRM | kind::REBIND => has_client_id && server.is_none(),
        kind::REQUEST | kind::RENEW | kind::RELEASE | kind::DECLINE => {
            has_client_id && server == Some(server_id)
        }
        kind::INFORMATION_REQUEST => {
            server.is_none_or(|id| id == server_id) && request.options.get(code::IA_NA).is_none()
        }
        _ => false,
    };
    is_valid
        .then_some(())
        .ok_or("the message is invalid, or for another server")
}

/// An IA_NA option with the client's addresses. Other addresses that it wants to extend get a lifetime of zero.
fn bind(request: u8, association: &Association, own: &[Ipv6Addr], lease_s: u32) -> Vec<u8> {
    let extends = matches!(request, kind::RENEW | kind::REBIND);
    let revoked = association
        .addresses
        .iter()
        .filter(|address| extends && !own.contains(address));
    let mut options = Options::default();
    for (address, lifetime) in own
        .iter()
        .map(|address| (address, lease_s))
        .chain(revoked.map(|address| (address, 0)))
    {
        let lifetime = lifetime.to_be_bytes();
        options.push(
            code::IA_ADDRESS,
            [&address.octets()[..], &lifetime, &lifetime].concat(),
        );
    }
    if options.0.is_empty() {
        options.push(
            code::STATUS,
            if extends { NO_BINDING } else { NO_ADDRESSES }.to_be_bytes(),
        );
    }
    let (renew, rebind) = (lease_s / 2, lease_s / 5 * 4);
    [
        &association.id[..],
        &renew.to_be_bytes(),
        &rebind.to_be_bytes(),
        &options.encode(),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Ipv6Addr = Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1);
    const OLD: Ipv6Addr = Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 2);

    fn ask(
        kind: u8,
        server: Option<&[u8]>,
        held: Ipv6Addr,
        own: &[Ipv6Addr],
    ) -> Result<(u8, Options), &'static str> {
        let address = Options(vec![(code::IA_ADDRESS, [&held.octets()[..], &[0; 8]].concat())]);
        let mut options = Options(vec![
            (code::CLIENT_ID, vec![0, 3]),
            (code::IA_NA, [vec![0; 12], address.encode()].concat()),
        ]);
        options.0.extend(server.map(|id| (code::SERVER_ID, id.to_vec())));
        let request = Request::parse(&[vec![kind, 1, 2, 3], options.encode()].concat()).unwrap();
        let offer = Offer {
            addresses: own.to_vec(),
            lease_s: 100,
            options: BTreeMap::new(),
        };
        answer(&request, b"us", &offer)
    }

    #[test]
    fn a_changed_address_is_revoked_and_not_confirmed() {
        let (_, renewed) = ask(kind::RENEW, Some(b"us"), OLD, &[OWN]).unwrap();
        let addresses = Options::parse(&renewed.get(code::IA_NA).unwrap()[12..]).unwrap();
        let lifetimes = addresses
            .all(code::IA_ADDRESS)
            .map(|value| (value[15], value[23]));
        assert_eq!(Vec::from_iter(lifetimes), [(1, 100), (2, 0)]);
        for (held, status) in [(OWN, SUCCESS), (OLD, NOT_ON_LINK)] {
            let (_, confirmed) = ask(kind::CONFIRM, None, held, &[OWN]).unwrap();
            assert_eq!(confirmed.get(code::STATUS).unwrap(), status.to_be_bytes());
        }
    }

    #[test]
    fn the_clients_of_other_servers_are_left_alone() {
        assert_eq!(ask(kind::SOLICIT, None, OWN, &[OWN]).unwrap().0, kind::ADVERTISE);
        assert!(ask(kind::REQUEST, Some(b"them"), OWN, &[OWN]).is_err());
        for kind in [kind::SOLICIT, kind::REBIND, kind::CONFIRM, kind::REPLY] {
            assert!(ask(kind, None, OLD, &[]).is_err(), "{kind}");
        }
    }
}
