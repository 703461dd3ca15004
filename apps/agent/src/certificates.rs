//! The HTTPS certificates of an agent's ingress. They are fetched in advance, so that HTTPS works without a server, and are kept
//! only in memory.

use crate::connection::Connection;
use onward_access::{CertificateError, Leaf};
use onward_agent_protocol::Request;
use onward_node::{BoxFuture, CallError};
use onward_servers_ingress::{Certificates, Ingress};
use onward_statemachine::certificates::Challenge;
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How often all certificates are fetched again, which picks up those that have become valid or expired meanwhile.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
/// The minimum time between two passes.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a client waits for a server.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct AgentCertificates {
    connection: Arc<Connection>,
    by_host: Mutex<BTreeMap<String, Arc<CertifiedKey>>>,
    /// For hosts without a certificate. Clients reject it, but can then show a useful error.
    fallback: Arc<CertifiedKey>,
}

impl AgentCertificates {
    pub(crate) fn new(connection: Arc<Connection>) -> Result<Self, CertificateError> {
        Ok(AgentCertificates {
            connection,
            by_host: Mutex::default(),
            fallback: Arc::new(Leaf::self_signed("localhost")?.certified()?),
        })
    }

    fn by_host(&self) -> MutexGuard<'_, BTreeMap<String, Arc<CertifiedKey>>> {
        self.by_host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn fetch(&self, host: &str) -> Result<Arc<CertifiedKey>, CallError> {
        let request = Request::Certificate {
            host: host.to_owned(),
        };
        let certificate = match self.connection.read::<Option<Leaf>>(request).await? {
            Some(leaf) => Arc::new(leaf.certified().map_err(CallError::permanent)?),
            None => Arc::clone(&self.fallback),
        };
        self.by_host().insert(host.to_owned(), Arc::clone(&certificate));
        Ok(certificate)
    }

    /// Keeps a certificate for each host of the ingress, for as long as it is polled.
    pub(crate) async fn follow(&self, ingress: &Ingress) {
        let mut refreshed = None;
        loop {
            self.connection.is_cut_off.until(|is_cut_off| !is_cut_off).await;
            let state = self.connection.state.get();
            let hosts = state.hosts(&ingress.domain().unwrap_or_default());
            self.by_host().retain(|host, _| hosts.contains(host));
            let is_current = refreshed.as_ref().is_some_and(|(site, at): &(_, Instant)| {
                *site == state.site && at.elapsed() < REFRESH_INTERVAL
            });
            let mut is_complete = true;
            for host in &hosts {
                if !(is_current && self.by_host().contains_key(host))
                    && let Err(error) = self.fetch(host).await
                {
                    tracing::debug!(host, %error, "cannot fetch a certificate; will retry");
                    is_complete = false;
                    break;
                }
            }
            if is_complete && !is_current {
                refreshed = Some((Arc::clone(&state.site), Instant::now()));
            }
            sleep(PAUSE).await;
            if is_complete {
                let changed = self
                    .connection
                    .state
                    .until(|now| now.revision() != state.revision() || now.site != state.site);
                let _ = timeout(REFRESH_INTERVAL, changed).await;
            }
        }
    }
}

impl Certificates for AgentCertificates {
    fn for_host<'a>(
        &'a self,
        host: &'a str,
        is_served: &'a (dyn Fn() -> bool + Sync),
    ) -> BoxFuture<'a, Option<Arc<CertifiedKey>>> {
        Box::pin(async move {
            let known = self.by_host().get(host).cloned();
            if known.is_none()
                && is_served()
                && let Ok(Ok(fetched)) = timeout(CLIENT_TIMEOUT, self.fetch(host)).await
            {
                return Some(fetched);
            }
            Some(known.unwrap_or_else(|| Arc::clone(&self.fallback)))
        })
    }

    fn challenge<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Option<Challenge>> {
        let request = Request::Challenge {
            host: host.to_owned(),
        };
        Box::pin(async move {
            timeout(CLIENT_TIMEOUT, self.connection.read(request))
                .await
                .ok()?
                .ok()?
        })
    }
}
