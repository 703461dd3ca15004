//! Finds the registered machine behind a DHCPv6 request, which does not carry a MAC address of its own.

use super::message::{Request, code};
use crate::registered::Registered;
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::machines::registry::{self, Alias, MacAddress, identifier};
use onward_statemachine::{Fault, View};
use std::net::Ipv6Addr;
use uuid::Uuid;

/// The MAC address after the hardware type for Ethernet.
fn ethernet(bytes: &[u8]) -> Option<MacAddress> {
    bytes.strip_prefix(&[0, 1])?.try_into().ok().map(MacAddress)
}

/// The MAC address in a DUID-LLT or a DUID-LL.
fn in_duid(duid: &[u8]) -> Option<MacAddress> {
    match duid {
        [0, 1, 0, 1, _, _, _, _, mac @ ..] | [0, 3, 0, 1, mac @ ..] => mac.try_into().ok().map(MacAddress),
        _ => None,
    }
}

/// The MAC address in a link-local address with a modified EUI-64 (RFC 4291, appendix A).
fn in_link_local(address: Ipv6Addr) -> Option<MacAddress> {
    match address.octets() {
        [0xfe, 0x80, .., a, b, c, 0xff, 0xfe, d, e, f] => Some(MacAddress([a ^ 2, b, c, d, e, f])),
        _ => None,
    }
}

/// The machine, and the card that it asks through if that is known. `source` is the sender of the packet.
pub(super) fn identify(
    view: &dyn View,
    uuids: &Uuids,
    request: &Request,
    source: Ipv6Addr,
) -> Result<Option<(Registered, Option<MacAddress>)>, Fault> {
    let relay = request.relays.first();
    let of_relay = |code| relay?.options.get(code);
    let peer = relay.map_or(Some(source), |relay| relay.peer());
    let cards = [
        of_relay(code::CLIENT_LINK_LAYER_ADDRESS).and_then(ethernet),
        peer.and_then(in_link_local),
    ];
    for card in cards.into_iter().flatten() {
        if let Some(machine) = registry::by_mac(view, card)? {
            return Ok(Some((Registered::read(view, machine)?, Some(card))));
        }
    }
    // A host has one DUID for all of its cards.
    let duid = request.options.get(code::CLIENT_ID).unwrap_or_default();
    let mut found = registry::by_alias(view, Alias::ClientId, &identifier(duid))?;
    if let (None, Some(mac)) = (&found, in_duid(duid)) {
        found = registry::by_mac(view, mac)?;
    }
    if let (None, Some(Ok(uuid))) = (&found, duid.strip_prefix(&[0, 4]).map(Uuid::from_slice)) {
        found = uuids.find(view, uuid)?;
    }
    if let (None, Some(port)) = (&found, of_relay(code::INTERFACE_ID)) {
        found = registry::by_alias(view, Alias::SwitchPort, &identifier(port))?;
    }
    found
        .map(|machine| Ok((Registered::read(view, machine)?, None)))
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_addresses_are_found_in_duids_and_link_local_addresses() {
        let mac = [0x52, 0x54, 0, 0x12, 0x34, 0x56];
        let expected = Some(MacAddress(mac));
        assert_eq!(in_duid(&[&[0, 1, 0, 1, 9, 9, 9, 9][..], &mac].concat()), expected);
        assert_eq!(in_duid(&[&[0, 3, 0, 1][..], &mac].concat()), expected);
        assert_eq!(in_duid(&[&[0, 2, 0, 1][..], &mac].concat()), None);
        assert_eq!(
            in_link_local("fe80::5054:ff:fe12:3456".parse().unwrap()),
            expected
        );
        assert_eq!(in_link_local("fe80::1".parse().unwrap()), None);
    }
}
