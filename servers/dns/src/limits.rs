//! Response rate limiting: UDP answers can be reflected at a spoofed address, so each network gets only so many of a
//! kind. A limited resolver retries over TCP, or sends the cookie that it was given.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const SLOTS: usize = 1 << 16;
/// One in this many excess answers is sent truncated, so that real clients retry over TCP.
const SLIP: u64 = 2;

pub(crate) struct Limits {
    /// The most answers of one kind per network and second; 0 for no limit.
    rate: u32,
    hasher: RandomState,
    /// Each slot has the second in its upper half, and that second's count of answers. Networks may share a slot.
    slots: Box<[AtomicU64]>,
}

/// The rate limiter's decision on an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Send,
    /// Send it without records, so that the client retries over TCP.
    Cut,
    Drop,
}

impl Limits {
    pub(crate) fn new(rate: u32) -> Self {
        let slots = if rate == 0 { 0 } else { SLOTS };
        Limits {
            rate,
            hasher: RandomState::new(),
            slots: (0..slots).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    /// Whether this client is limited. Loopback and private addresses are not, since a site knows those senders.
    pub(crate) fn concern(&self, client: IpAddr) -> bool {
        let is_near = match client.to_canonical() {
            IpAddr::V4(ip) => ip.is_loopback() || ip.is_private() || ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
        };
        self.rate > 0 && !is_near
    }

    /// Counts an answer to `client` in this second. Each `kind` is counted separately.
    pub(crate) fn check(&self, client: IpAddr, kind: &[u8], second: u32) -> Verdict {
        if !self.concern(client) {
            return Verdict::Send;
        }
        let network: [u8; 8] = match client.to_canonical() {
            IpAddr::V4(ip) => [4, ip.octets()[0], ip.octets()[1], ip.octets()[2], 0, 0, 0, 0],
            IpAddr::V6(ip) => {
                let octets = ip.octets();
                [
                    6, octets[0], octets[1], octets[2], octets[3], octets[4], octets[5], octets[6],
                ]
            }
        };
        let slot = &self.slots[self.hasher.hash_one((network, kind)) as usize % SLOTS];
        let update = |now: u64| {
            let is_present = now >> 32 == u64::from(second);
            Some(if is_present {
                now + 1
            } else {
                (u64::from(second) << 32) | 1
            })
        };
        let before = slot.try_update(Relaxed, Relaxed, update).unwrap_or_default();
        let count = if before >> 32 == u64::from(second) {
            before & 0xffff_ffff
        } else {
            0
        };
        match count < u64::from(self.rate) {
            true => Verdict::Send,
            false if count % SLIP == 0 => Verdict::Cut,
            false => Verdict::Drop,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_gets_no_more_of_a_kind_than_it_may() {
        let limits = Limits::new(10);
        let [one, near, next, own] =
            ["192.0.2.1", "192.0.2.77", "192.0.3.1", "127.0.0.1"].map(|ip| ip.parse().expect("an address"));
        let sent = |client: IpAddr, kind: &[u8], second| {
            let verdicts: Vec<_> = (0..50).map(|_| limits.check(client, kind, second)).collect();
            let count = |verdict| verdicts.iter().filter(|found| **found == verdict).count();
            (count(Verdict::Send), count(Verdict::Cut))
        };
        assert_eq!(sent(one, b"a", 1), (10, 20));
        assert_eq!(sent(near, b"a", 1).0, 0);
        assert_eq!(sent(next, b"a", 1).0, 10);
        assert_eq!(sent(one, b"b", 1).0, 10);
        assert_eq!(sent(one, b"a", 2).0, 10);
        assert_eq!(sent(own, b"a", 1), (50, 0));
        assert!((0..50).all(|_| Limits::new(0).check(one, b"a", 1) == Verdict::Send));
    }
}
