//! Ports for tests. They stay reserved until the test's process exits, even while nothing listens there.

use onward_ports::Reservation;
use std::net::SocketAddr;
use std::path::Path;

/// Loopback addresses that are free for TCP and UDP.
pub fn free_ports<const N: usize>() -> [SocketAddr; N] {
    [(); N].map(|()| Box::leak(Box::new(Reservation::loopback().expect("a free port"))).address())
}

/// Takes over the ports of a stopped `onward dev` in `dir`, so that they are still free when it resumes.
pub fn keep_ports(dir: &Path) {
    for node in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let configuration = std::fs::read_to_string(node.path().join("onward.toml")).unwrap_or_default();
        for address in configuration.split('"').filter_map(|value| value.parse().ok()) {
            std::mem::forget(Reservation::of(address).expect("a socket"));
        }
    }
}
