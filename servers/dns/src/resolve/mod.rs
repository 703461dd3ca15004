//! Resolution of external names: forwarded to the servers of a suffix or asked for from the root on, and cached.

mod local;
mod memory;
mod recursion;
mod upstream;

use crate::answer::Resolution;
use crate::config::{Config, Server};
use domain::base::iana::OptRcode;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use memory::Memory;
pub(crate) use memory::Question;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::dns::zones::Name;
use recursion::Recursion;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use upstream::Upstream;

/// The most questions to other servers at a time; further ones are refused.
const AT_ONCE: usize = 1000;
/// How long a client waits for an answer, whatever the servers do: less than its own 5 s. Where an old answer is known, the
/// time of RFC 8767.
const PATIENCE: Duration = Duration::from_millis(4500);
const PATIENCE_WITH_STALE: Duration = Duration::from_millis(1800);
/// How long a lookup goes on after that, so that the client finds its answer when it asks again.
const LOOKUP_MAX: Duration = Duration::from_secs(15);
/// After how long the next server is asked too.
const HEAD_START: Duration = Duration::from_millis(400);

pub(crate) struct Resolver {
    /// By suffix, the longest first.
    routes: Vec<(Name, Vec<Upstream>)>,
    /// Resolves names that match no suffix from the root, if enabled.
    recursion: Option<Recursion>,
    memory: Memory,
    slots: Arc<Semaphore>,
}

impl Resolver {
    pub(crate) fn new(config: &Config) -> Self {
        let route = |(suffix, servers): (&String, &Vec<Server>)| {
            let servers = servers
                .iter()
                .map(|server| Upstream::resolver(server.0))
                .collect();
            Some((suffix.parse().ok()?, servers))
        };
        let mut routes: Vec<(Name, Vec<Upstream>)> = config.forward.iter().filter_map(route).collect();
        routes.sort_by_key(|(suffix, _)| std::cmp::Reverse(suffix.depth()));
        let recursion = config
            .recursion
            .then(|| Recursion::new(&config.roots))
            .transpose();
        let recursion = recursion.unwrap_or_else(|error| {
            tracing::error!(%error, "cannot start the recursive DNS resolver");
            None
        });
        Resolver {
            routes,
            recursion,
            memory: Memory::default(),
            slots: Arc::new(Semaphore::new(AT_ONCE)),
        }
    }

    fn route(&self, name: &Name) -> Option<&(Name, Vec<Upstream>)> {
        self.routes.iter().find(|(suffix, _)| name.is_within(suffix))
    }

    /// The longest suffix of `dns.forward` that a name has.
    pub(crate) fn suffix(&self, name: &Name) -> Option<&Name> {
        self.route(name).map(|(suffix, _)| suffix)
    }

    /// The answer of the servers that the settings name, or from the cache.
    pub(crate) async fn resolve(self: &Arc<Self>, question: Question) -> Resolution {
        if self.route(&question.name).is_none() && self.recursion.is_none() {
            return Resolution::resolved(OptRcode::REFUSED);
        }
        let (this, asked) = (Arc::clone(self), question.clone());
        self.remembered(question, async move { this.ask(&asked).await })
            .await
    }

    /// The cached answer to a question, or else that of `work`, which is cached.
    pub(crate) async fn remembered(
        self: &Arc<Self>,
        question: Question,
        work: impl Future<Output = Option<Resolution>> + Send + 'static,
    ) -> Resolution {
        if let Some(found) = self.memory.fresh(&question) {
            return found;
        }
        // An old answer is better than none (RFC 8767).
        let stale = self.memory.stale(&question);
        let patience = if stale.is_some() {
            PATIENCE_WITH_STALE
        } else {
            PATIENCE
        };
        let mut found = None;
        if let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
            let this = Arc::clone(self);
            let lookup = tokio::spawn(async move {
                let found = timeout(LOOKUP_MAX, work).await.ok()??;
                this.memory.keep(question, &found);
                drop(slot);
                Some(found)
            });
            found = timeout(patience, lookup)
                .await
                .ok()
                .and_then(Result::ok)
                .flatten();
        }
        found
            .or(stale)
            .unwrap_or_else(|| Resolution::resolved(OptRcode::SERVFAIL))
    }

    /// Asks the servers that the settings name.
    pub(crate) async fn ask(&self, question: &Question) -> Option<Resolution> {
        match (self.route(&question.name), &self.recursion) {
            (Some((_, servers)), _) => ask_any(servers, question).await,
            (None, Some(recursion)) => recursion.ask(question).await,
            (None, None) => None,
        }
    }

    /// Asks the name servers of the zone `cut`, and believes them nothing about other names.
    pub(crate) async fn ask_authorities(
        servers: &[IpAddr],
        question: &Question,
        cut: &Name,
    ) -> Option<Resolution> {
        let servers: Vec<_> = servers.iter().copied().map(Upstream::authority).collect();
        // A server without the zone may refer to the root.
        let is_usable =
            |found: &Resolution| is_answer(found) && found.cut().is_none_or(|next| next.is_within(cut));
        let mut found = ask_any(&servers, question).await.filter(is_usable)?;
        for section in [&mut found.answers, &mut found.authorities, &mut found.additionals] {
            section.retain(|set| set.name.is_within(cut));
        }
        found.is_authentic = false;
        Some(found)
    }

    /// Notes on who answers a question.
    pub(crate) fn explain(&self, question: &Question, is_delegated: bool) -> Vec<String> {
        let state = |server: &Upstream| match server.is_down() {
            true => format!("{} (recently unresponsive)", server.address()),
            false => server.address().to_string(),
        };
        let name = &question.name;
        let who = match (self.route(name), &self.recursion) {
            _ if is_delegated => format!("the query for {name} is sent to the delegated name servers"),
            (Some((suffix, servers)), _) => {
                let servers: Vec<_> = servers.iter().map(state).collect();
                format!(
                    "queries for names under {suffix} are forwarded to {} (dns.forward)",
                    servers.join(" and ")
                )
            }
            (None, Some(_)) => {
                format!("{name} is resolved recursively from the root servers (dns.recursion)")
            }
            (None, None) => {
                format!("{name} is not in any local zone and does not match any suffix in dns.forward")
            }
        };
        let remembered = self
            .memory
            .fresh(question)
            .map(|_| "the response is cached".to_owned());
        std::iter::once(who).chain(remembered).collect()
    }

    /// An alarm for each suffix whose servers have all stopped answering.
    pub(crate) fn alarms(&self) -> Vec<SiteAlarm> {
        let dead = self
            .routes
            .iter()
            .filter(|(_, servers)| servers.iter().all(Upstream::is_dead));
        dead.map(|(suffix, _)| SiteAlarm::ForwardersDown {
            suffix: suffix.to_string(),
        })
        .collect()
    }
}

fn is_answer(found: &Resolution) -> bool {
    [OptRcode::NOERROR, OptRcode::NXDOMAIN].contains(&found.code)
}

/// The first answer of any server, of which those that answered lately are asked first; or else a refusal.
async fn ask_any(servers: &[Upstream], question: &Question) -> Option<Resolution> {
    let mut order: Vec<&Upstream> = servers.iter().collect();
    order.sort_by_key(|server| server.is_down());
    let attempts: Vec<_> = order.into_iter().map(|server| server.ask(question)).collect();
    let found = first_answer(attempts, HEAD_START).await;
    found.filter(|found| is_answer(found) || found.code == OptRcode::REFUSED)
}

/// The first answer of these attempts, or else the last response. Each begins once the one before has failed, or has had
/// its `head_start`.
async fn first_answer<F>(attempts: Vec<F>, head_start: Duration) -> Option<Resolution>
where
    F: Future<Output = Option<Resolution>>,
{
    let (mut waiting, mut running, mut last) = (attempts.into_iter(), FuturesUnordered::new(), None);
    loop {
        running.extend(waiting.next());
        tokio::select! {
            ended = running.next() => match ended {
                None => return last,
                Some(Some(found)) if is_answer(&found) => return Some(found),
                Some(found) => last = found.or(last),
            },
            () = sleep(head_start), if waiting.len() > 0 => {}
        }
    }
}
