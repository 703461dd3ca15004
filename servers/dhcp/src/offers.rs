//! Recent offers: an offered address is reserved for its client until the offer expires, or that client gets
//! another one in the subnet.

use ipnet::Ipv4Net;
use onward_statemachine::machines::registry::MacAddress;
use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long an offer holds.
const HOLDS: Duration = Duration::from_secs(10);
/// Below this number of offers, expired ones are not purged.
const FEW: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Offers(Mutex<OfferTable>);

#[derive(Debug, Default)]
struct OfferTable {
    to: HashMap<Ipv4Addr, (MacAddress, Instant)>,
    of: HashMap<(MacAddress, Ipv4Net), Ipv4Addr>,
    /// The number of offers at which expired ones are next purged.
    look_at: usize,
}

impl Offers {
    fn kept(&self) -> MutexGuard<'_, OfferTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, address: Ipv4Addr, client: MacAddress, subnet: Ipv4Net) {
        let (OfferTable { to, of, look_at }, now) = (&mut *self.kept(), Instant::now());
        if of.len() >= (*look_at).max(FEW) {
            to.retain(|_, (_, until)| *until > now);
            of.retain(|(client, _), address| to.get(address).is_some_and(|(to, _)| to == client));
            *look_at = of.len() * 2;
        }
        if let Some(before) = of.insert((client, subnet), address)
            && to.get(&before).is_some_and(|(to, _)| *to == client)
        {
            to.remove(&before);
        }
        to.insert(address, (client, now + HOLDS));
    }

    /// Whether an address was offered to another client.
    pub(crate) fn has_other(&self, address: Ipv4Addr, client: MacAddress) -> bool {
        let kept = self.kept();
        let offer = kept.to.get(&address);
        offer.is_some_and(|(to, until)| *to != client && *until > Instant::now())
    }
}
