//! The ingress: an HTTP reverse proxy that runs on every node, with a routing table built from the node's local
//! state.
//!
//! When deployments change, the table is rebuilt and swapped atomically, so each request sees a single revision. The
//! table can lag briefly behind the local state ([`POLL_INTERVAL`]), so a request that finds no instance triggers a
//! rebuild first. Once a node has reported that an app is serving, its ingress can therefore route to the app.
//!
//! Deploys do not drop requests. An instance that is removed from a route finishes its in-flight requests. If
//! connecting to an instance fails, the ingress checks the table again before it returns an error. Only safe requests
//! (GET, HEAD or OPTIONS without a body) are ever resent, and only if the instance had closed the connection or was
//! replaced before it responded.
//!
//! Routing depends only on the log. A request for an app with no instance is rejected, except that requests are held
//! while a single-instance app is being replaced, and while an app that was scaled to zero wakes ([`load`]).
//!
//! Limits: [`REQUESTS_MAX`] requests in flight, [`HEADER_BYTES_MAX`], and the timeouts in [`clients`] and [`proxy`].

mod answer;
mod attempt;
mod clients;
mod compress;
pub mod databases;
mod headers;
mod hints;
mod https;
mod link;
pub mod load;
mod paths;
mod proxy;
pub mod published;
mod rates;
pub mod reach;
mod relay_threads;
mod respond;
pub mod routes;
mod rules;
mod shares;
mod sign_in;
mod table;
pub mod traffic;
mod upload;
mod upstream;
mod wire;

use crate::reach::Reach;
use bytes::Bytes;
pub use clients::{Drain, notice_loss};
pub use https::Certificates;
use ipnet::Ipv4Net;
use onward_access::Networks;
use onward_node::Live;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Ordinal;
pub use relay_threads::RelayThreads;
pub use routes::deployments_changed;
use routes::{Routes, Routing};

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use table::Table;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use traffic::Traffic;
use upstream::Upstream;

/// The least time between two polls of an advancing log: each wakes the node.
pub const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The most requests under way; more are answered 503.
pub const REQUESTS_MAX: usize = 16_384;
/// The most bytes of a request's head.
pub const HEADER_BYTES_MAX: usize = 64 * 1024;
/// The most header lines of a request, and of an answer.
pub const HEADERS_MAX: usize = 1000;

/// The ingress of this node.
#[derive(Clone)]
pub struct Ingress {
    shared: Arc<Shared>,
}

struct Shared {
    routes: Arc<dyn Routes>,
    reach: Reach,
    table: watch::Sender<Arc<Table>>,
    /// The instances that have left the table with requests in flight. Held while the table is replaced.
    retired: Mutex<Vec<Arc<Upstream>>>,
    slots: Arc<Semaphore>,
    settings: Live<Settings>,
    traffic: Traffic,
    rates: rates::Rates,
    passwords: rules::Passwords,
    callers: OnceLock<Arc<dyn published::Callers>>,
    https: OnceLock<https::Https>,
    /// `None` if the site has no single sign-on.
    verifier: Live<Option<sign_in::Verifier>>,
    /// Cancelled when the node is about to stop: from then on each answer closes its connection.
    draining: CancellationToken,
}

/// The settings of an ingress.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Every app is reachable as `NAME.DOMAIN` below this domain, whatever routes it has.
    pub domain: Option<String>,
    /// The networks of trusted proxies, whose headers about their clients are kept (`X-Forwarded-For` and its like).
    pub trusted_proxies: Networks,
    /// How long an instance may neither read nor send a byte before its answer begins.
    pub timeout: Duration,
    /// The most client connections at once. Each may need a second connection, to an instance.
    pub connections_max: usize,
    /// The HTML pages of apps that have none of their own.
    pub maintenance_page: Option<Bytes>,
    pub error_page: Option<Bytes>,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            domain: None,
            trusted_proxies: loopback(),
            timeout: Duration::from_secs(120),
            connections_max: REQUESTS_MAX,
            maintenance_page: None,
            error_page: None,
        }
    }
}

/// The addresses of this machine alone.
pub fn loopback() -> Networks {
    let v4 = Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8);
    Networks::from([v4.into(), IpAddr::from(Ipv6Addr::LOCALHOST).into()])
}

impl Ingress {
    /// An ingress that starts with an empty table.
    pub fn new(settings: Settings, reach: Reach) -> Self {
        let shared = Shared {
            routes: reach.routes(),
            reach,
            table: watch::Sender::new(Arc::default()),
            retired: Mutex::default(),
            slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
            settings: Live::new(settings),
            traffic: Traffic::default(),
            rates: rates::Rates::default(),
            passwords: rules::Passwords::default(),
            callers: OnceLock::new(),
            https: OnceLock::new(),
            verifier: Live::default(),
            draining: CancellationToken::new(),
        };
        Ingress {
            shared: Arc::new(shared),
        }
    }

    /// Serves by these settings from the next request on, but for the number of connections.
    pub fn configure(&self, settings: Settings) {
        let mut retired = self.retired();
        self.shared.settings.set(settings);
        self.swap(&mut retired, &self.shared.routes.routing());
    }

    /// Keeps the apps on this machine from passing as trusted proxies.
    pub fn distrust_apps(&self, callers: Arc<dyn published::Callers>) {
        let _ = self.shared.callers.set(callers);
    }

    /// The domain below which every app is reachable by its name.
    pub fn domain(&self) -> Option<String> {
        let settings = self.shared.settings.get();
        Some(settings.domain.as_ref()?.trim_matches('.').to_ascii_lowercase())
    }

    /// The way to instances that this ingress takes.
    pub fn reach(&self) -> Reach {
        self.shared.reach.clone()
    }

    /// The requests that this ingress has served.
    pub fn traffic(&self) -> &Traffic {
        &self.shared.traffic
    }

    fn retired(&self) -> MutexGuard<'_, Vec<Arc<Upstream>>> {
        self.shared.retired.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The revision that requests are routed by.
    pub fn revision(&self) -> Revision {
        self.shared.table.borrow().routing.revision
    }

    /// Requests, and connections to published ports, that this node has under way to an instance.
    pub fn in_flight(&self, app: &Name, ordinal: Ordinal) -> usize {
        let retired = self.retired();
        let table = Arc::clone(&self.shared.table.borrow());
        let all = retired.iter().chain(table.upstreams(app));
        let own = all.filter(|upstream| upstream.key().1 == ordinal && upstream.app() == app);
        let requests: usize = own.map(|upstream| upstream.in_flight()).sum();
        requests + self.shared.reach.under_way(app, ordinal)
    }

    /// Updates the table if the routes have changed.
    fn refresh(&self) {
        // Held until the swap, so that no older table replaces a newer one.
        let mut retired = self.retired();
        if self.shared.routes.revision() > self.revision() {
            self.swap(&mut retired, &self.shared.routes.routing());
        }
    }

    /// Updates the table to a routing.
    fn swap(&self, retired: &mut Vec<Arc<Upstream>>, routing: &Routing) {
        let (domain, reach) = (self.domain(), &self.shared.reach);
        self.shared.table.send_modify(|table| {
            retired.extend(Arc::make_mut(table).update(routing, domain, (reach.node(), &reach.meter)));
        });
        let table = Arc::clone(&self.shared.table.borrow());
        self.shared.passwords.retain(|app| routing.apps.contains_key(app));
        retired.retain(|upstream| {
            upstream.retire();
            if table.awaits(upstream.app()) {
                upstream.tunnels.cancel();
            }
            upstream.in_flight() > 0
        });
    }

    /// Keeps the table up to date until `token` is cancelled.
    pub async fn follow(self, token: CancellationToken) {
        let routes = &self.shared.routes;
        loop {
            let next = Instant::now() + POLL_INTERVAL;
            let seen = routes.revision();
            self.refresh();
            tokio::select! {
                () = token.cancelled() => return,
                () = routes.changed(seen) => {}
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// As [`Settings::connections_max`].
    pub fn connections_max(&self) -> usize {
        self.shared.settings.get().connections_max
    }
}

#[cfg(test)]
mod tests;
