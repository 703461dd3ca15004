//! The addresses of private names. Each name has its own, at which only its app's ports are open.
//!
//! The servers of add-ons share one address, because the members of a database reach each other by one name. Only the ports that
//! Onward assigns are open there, so a client that falls back to a usual port, such as 5432, reaches no other app.

use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::PRIVATE_PORTS;
use sha2::{Digest, Sha256};
use std::net::Ipv4Addr;

/// The addresses that containers use. They are link-local, so no site routes them, and no metadata service is among them.
pub const CONTAINER_RANGE: (Ipv4Addr, u8) = (Ipv4Addr::new(169, 254, 64, 0), 19);
pub const CONTAINER_ADDONS: Ipv4Addr = Ipv4Addr::new(169, 254, 95, 254);

/// A loopback address that follows from a text. Several nodes may share a machine.
pub fn loopback(scope: &str) -> Ipv4Addr {
    let digest = Sha256::digest(scope);
    Ipv4Addr::new(127, digest[0] | 128, digest[1], digest[2].clamp(1, 254))
}

/// Where the processes of the node with this private address reach an app.
pub fn for_processes(node: Ipv4Addr, app: &Name) -> Ipv4Addr {
    loopback(&format!("{node} {app}"))
}

pub fn addons_for_processes(node: Ipv4Addr) -> Ipv4Addr {
    loopback(&node.to_string())
}

/// Where containers reach the app with this assigned port.
pub fn for_containers(port: u16) -> Ipv4Addr {
    let offset = u32::from(port.saturating_sub(*PRIVATE_PORTS.start()));
    Ipv4Addr::from_bits(CONTAINER_RANGE.0.to_bits() + 1 + offset)
}
