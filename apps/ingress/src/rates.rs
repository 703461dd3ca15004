//! Holds each client to a number of requests a second; so many may come at once.

use onward_statemachine::deployments::apps::Name;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
/// The most clients that are remembered; further ones are let through.
const CLIENTS_MAX: usize = 1 << 18;

/// A limit of an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Rate {
    /// Which of the app's options has it.
    pub(crate) option: usize,
    pub(crate) per_s: NonZeroU32,
}

#[derive(Default)]
pub(crate) struct Rates(Mutex<Clients>);

#[derive(Default)]
struct Clients {
    /// When the requests of each are used up, at its rate.
    busy_until: HashMap<(Name, Rate, IpAddr), Instant>,
    swept_at: Option<Instant>,
}

/// The address under which a client's requests are counted. A machine has a whole /64 to choose from.
pub(crate) fn subscriber(client: IpAddr) -> IpAddr {
    match client {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        IpAddr::V4(_) => client,
    }
}

impl Rates {
    /// Counts a request, unless it is one too many.
    pub(crate) fn admit(&self, app: &Name, rate: Rate, client: IpAddr) -> bool {
        let client = subscriber(client);
        let (mut clients, now) = (
            self.0.lock().unwrap_or_else(PoisonError::into_inner),
            Instant::now(),
        );
        if clients.swept_at.is_none_or(|at| now - at > SECOND) {
            clients.busy_until.retain(|_, until| *until > now);
            clients.swept_at = Some(now);
        }
        let key = (app.clone(), rate, client);
        let known = clients.busy_until.get(&key).copied();
        let until = known.map_or(now, |until| until.max(now)) + SECOND / rate.per_s.get();
        let is_admitted = until - now <= SECOND;
        if is_admitted && (known.is_some() || clients.busy_until.len() < CLIENTS_MAX) {
            clients.busy_until.insert(key, until);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_client_has_its_own_requests_and_gets_more_with_time() {
        let (rates, app) = (Rates::default(), Name("web".into()));
        let rate = Rate {
            option: 0,
            per_s: NonZeroU32::new(10).unwrap(),
        };
        let admitted = |client: &str| {
            (0..30)
                .filter(|_| rates.admit(&app, rate, client.parse().unwrap()))
                .count()
        };
        assert_eq!(
            ["192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"].map(admitted),
            [10, 10, 10, 0]
        );
        tokio::time::advance(SECOND / 2).await;
        assert_eq!(admitted("192.0.2.1"), 5);
    }
}
