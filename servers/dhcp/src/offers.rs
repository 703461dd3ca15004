//! Recent offers: an offered address is reserved for its client until the offer expires.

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
    /// The number of offers at which expired ones are next purged.
    look_at: usize,
}

impl Offers {
    fn kept(&self) -> MutexGuard<'_, OfferTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, address: Ipv4Addr, client: MacAddress) {
        let (mut kept, now) = (self.kept(), Instant::now());
        if kept.to.len() >= kept.look_at.max(FEW) {
            kept.to.retain(|_, (_, until)| *until > now);
            kept.look_at = kept.to.len() * 2;
        }
        kept.to.insert(address, (client, now + HOLDS));
    }

    /// Whether an address was offered to another client.
    pub(crate) fn has_other(&self, address: Ipv4Addr, client: MacAddress) -> bool {
        let kept = self.kept();
        let offer = kept.to.get(&address);
        offer.is_some_and(|(to, until)| *to != client && *until > Instant::now())
    }
}
