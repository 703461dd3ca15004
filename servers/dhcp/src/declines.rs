//! Addresses that clients found in use. The first that a client declines is withheld from all; further ones only from that
//! client, so that it cannot empty a pool.

use onward_statemachine::machines::leases::Command;
use onward_statemachine::machines::registry::MacAddress;
use std::collections::{HashMap, VecDeque};
use std::net::Ipv4Addr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a declined address is withheld. Under proxy ARP every client declines, so a long time would empty the pool. Afterwards
/// the address is offered only if no unused one is left.
const WITHHELD: Duration = Duration::from_secs(10 * 60);
/// The most addresses that are remembered of one client, and the most clients.
const ADDRESSES_MAX: usize = 16;
const CLIENTS_MAX: usize = 10_000;

type ByClient = HashMap<MacAddress, (Instant, VecDeque<Ipv4Addr>)>;

#[derive(Debug, Default)]
pub(crate) struct Declines(Mutex<ByClient>);

impl Declines {
    fn kept(&self) -> MutexGuard<'_, ByClient> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a decline, and returns the command for it.
    pub(crate) fn add(&self, address: Ipv4Addr, client: MacAddress) -> Command {
        let mut kept = self.kept();
        kept.retain(|_, (since, _)| since.elapsed() < WITHHELD);
        if kept.len() >= CLIENTS_MAX {
            kept.clear();
        }
        let (_, declined) = kept
            .entry(client)
            .or_insert_with(|| (Instant::now(), VecDeque::new()));
        let is_first = declined.is_empty();
        declined.truncate(ADDRESSES_MAX - 1);
        declined.push_front(address);
        let (address, duration_ms) = (address.into(), WITHHELD.as_millis() as u64);
        match is_first {
            true => Command::Decline {
                address,
                client,
                duration_ms,
            },
            false => Command::Release { address, client },
        }
    }

    /// Whether the client declined this address.
    pub(crate) fn has(&self, address: Ipv4Addr, client: MacAddress) -> bool {
        let kept = self.kept();
        let own = kept.get(&client);
        own.is_some_and(|(since, declined)| since.elapsed() < WITHHELD && declined.contains(&address))
    }
}
