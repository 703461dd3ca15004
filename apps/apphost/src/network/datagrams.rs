//! Finds the UDP ports on which teams listen. The kernel shows a firewall the user of such a socket only when it responds.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(500);
/// Each listener is a rule of its own. Further ones are protected only from their first response on.
const LISTENERS_PER_USER_MAX: usize = 100;

/// A UDP socket that is not connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Listener {
    pub(super) user: u32,
    pub(super) port: u16,
    pub(super) address: IpAddr,
}

/// Reads a line of `/proc/net/udp` or `udp6`, whose addresses are words of 32 bits in the machine's byte order.
fn parse(line: &str) -> Option<Listener> {
    let fields = Vec::from_iter(line.split_whitespace());
    let (address, port) = fields.get(1)?.split_once(':')?;
    if !fields.get(2)?.ends_with(":0000") {
        return None;
    }
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        bytes.extend(
            u32::from_str_radix(address.get(start..start + 8)?, 16)
                .ok()?
                .to_ne_bytes(),
        );
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(bytes) => Ipv4Addr::from(bytes).into(),
        Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(Listener {
        user: fields.get(7)?.parse().ok()?,
        port: u16::from_str_radix(port, 16).ok()?,
        address,
    })
}

/// The listeners of these users. A port that another user has too is left out, so that no team can block a service of the machine.
fn listeners(users: &BTreeSet<u32>) -> BTreeSet<Listener> {
    let tables =
        ["/proc/net/udp", "/proc/net/udp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    let all = tables.iter().flat_map(|table| table.lines()).filter_map(parse);
    let (mut own, others): (BTreeSet<_>, BTreeSet<_>) = all.partition(|it| users.contains(&it.user));
    let taken = BTreeSet::from_iter(others.iter().map(|it| it.port));
    let mut counts = BTreeMap::<u32, usize>::new();
    own.retain(|it| {
        let count = counts.entry(it.user).or_default();
        *count += 1;
        *count <= LISTENERS_PER_USER_MAX && !taken.contains(&it.port)
    });
    own
}

#[derive(Default)]
pub(super) struct Watcher {
    /// The sockets of the last two scans. Most others belong to short-lived clients.
    pub(super) lasting: BTreeSet<Listener>,
    last_scan: BTreeSet<Listener>,
}

impl Watcher {
    /// Resolves when `lasting` has changed. Cancel safe, and it scans first, so that frequent cancellations do not starve it.
    pub(super) async fn changed(&mut self, users: &BTreeSet<u32>) {
        loop {
            let found = listeners(users);
            let lasting = &found & &self.last_scan;
            self.last_scan = found;
            if lasting != self.lasting {
                self.lasting = lasting;
                return;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;

    #[test]
    fn listeners_are_found_and_connected_sockets_are_not() {
        let user = nix::unistd::Uid::effective().as_raw();
        let [server, client] = [(); 2].map(|()| UdpSocket::bind("127.0.0.7:0").unwrap());
        client.connect(server.local_addr().unwrap()).unwrap();
        let is_found = |socket: &UdpSocket, users: &[u32]| {
            let local = socket.local_addr().unwrap();
            listeners(&users.iter().copied().collect()).contains(&Listener {
                user,
                port: local.port(),
                address: local.ip(),
            })
        };
        assert!(is_found(&server, &[user]));
        assert!(!is_found(&client, &[user]) && !is_found(&server, &[user + 1]));
    }
}
