//! Resolution of external names for the configured clients: forwarded to the servers of a suffix, and cached.

mod memory;
mod recursion;
mod upstream;

use crate::answer::{Form, Resolution, finish, message};
use crate::config::Config;
use domain::base::Message;
use domain::base::iana::OptRcode;
use memory::{Memory, Question};
use onward_access::Networks;
use onward_statemachine::dns::zones::Name;
use recursion::Recursion;
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use upstream::Upstream;

/// The most questions to other servers at a time; further ones are refused.
const AT_ONCE: usize = 1000;
/// How long a client waits for an answer, whatever the servers do.
const PATIENCE: Duration = Duration::from_secs(5);

pub(crate) struct Resolver {
    clients: Networks,
    /// By suffix, the longest first.
    routes: Vec<(Name, Vec<Upstream>)>,
    /// Resolves names that match no suffix from the root, if enabled.
    recursion: Option<Recursion>,
    memory: Memory,
    slots: Semaphore,
}

impl Resolver {
    /// `None` if no client may resolve external names.
    pub(crate) fn new(config: &Config) -> Option<Self> {
        if config.resolve.is_empty() {
            return None;
        }
        let route = |(suffix, servers): (&String, &Vec<super::config::Server>)| {
            let servers = servers.iter().map(|server| Upstream::new(server.0)).collect();
            Some((suffix.parse().ok()?, servers))
        };
        let mut routes: Vec<(Name, Vec<Upstream>)> = config.forward.iter().filter_map(route).collect();
        routes.sort_by_key(|(suffix, _)| std::cmp::Reverse(suffix.depth()));
        let recursion = config
            .recursion
            .then(|| Recursion::new(&config.roots))
            .transpose();
        let recursion = recursion.unwrap_or_else(|error| {
            tracing::error!(%error, "names are not asked for from the root on");
            None
        });
        Some(Resolver {
            clients: config.resolve.clone(),
            routes,
            recursion,
            memory: Memory::default(),
            slots: Semaphore::new(AT_ONCE),
        })
    }

    /// Whether the resolver serves this client.
    pub(crate) fn serves(&self, client: IpAddr) -> bool {
        self.clients.contain(client)
    }

    /// The answer to a request, from upstream or from the cache.
    pub(crate) async fn resolve(
        &self,
        request: &Message<Vec<u8>>,
        name: &Name,
        form: Form,
    ) -> Option<Vec<u8>> {
        let question = Question {
            name: name.clone(),
            kind: request.sole_question().ok()?.qtype().to_int(),
            wants_signatures: form.edns == Some(true),
            is_unchecked: request.header().cd(),
        };
        let found = self.find(question).await;
        let built = message(request.for_slice(), &found, form).ok()?;
        Some(finish(built))
    }

    /// The upstream answer for a name, with notes on who gave it.
    pub(crate) async fn explain(&self, name: &Name, kind: u16) -> (Resolution, Vec<String>) {
        let question = Question {
            name: name.clone(),
            kind,
            wants_signatures: false,
            is_unchecked: false,
        };
        let mut steps = Vec::new();
        if let Some((suffix, servers)) = self.route(name) {
            let state = |server: &Upstream| match server.is_down() {
                true => format!("{}, which did not answer lately", server.address()),
                false => server.address().to_string(),
            };
            let servers: Vec<_> = servers.iter().map(state).collect();
            steps.push(format!(
                "names below {suffix} are asked of {} (dns.forward)",
                servers.join(" and ")
            ));
        }
        if self.route(name).is_none() && self.recursion.is_some() {
            steps.push("it is asked for from the root on (dns.recursion)".to_owned());
        }
        if self.memory.fresh(&question).is_some() {
            steps.push("the answer is remembered from before".to_owned());
        }
        (self.find(question).await, steps)
    }

    fn route(&self, name: &Name) -> Option<&(Name, Vec<Upstream>)> {
        self.routes.iter().find(|(suffix, _)| name.is_within(suffix))
    }

    async fn find(&self, question: Question) -> Resolution {
        let fail = || Resolution::resolved(OptRcode::SERVFAIL);
        if let Some(found) = self.memory.fresh(&question) {
            return found;
        }
        let route = self.route(&question.name);
        if route.is_none() && self.recursion.is_none() {
            return Resolution::resolved(OptRcode::REFUSED);
        }
        let Ok(_slot) = self.slots.try_acquire() else {
            return self.memory.stale(&question).unwrap_or_else(fail);
        };
        let asked = async {
            match (route, &self.recursion) {
                (Some((_, servers)), _) => ask(servers, &question).await,
                (None, Some(recursion)) => recursion.ask(&question).await.ok(),
                (None, None) => None,
            }
        };
        let answer = timeout(PATIENCE, asked).await;
        match answer.ok().flatten() {
            Some(found) => {
                self.memory.keep(question, &found);
                found
            }
            // An old answer is better than none (RFC 8767).
            None => self.memory.stale(&question).unwrap_or_else(fail),
        }
    }
}

/// Asks the servers in turn, starting with those that answered last time.
async fn ask(servers: &[Upstream], question: &Question) -> Option<Resolution> {
    let mut order: Vec<&Upstream> = servers.iter().collect();
    order.sort_by_key(|server| server.is_down());
    let mut failure = None;
    for server in order {
        match server.ask(question).await {
            Ok(found) if found.code != OptRcode::SERVFAIL && found.code != OptRcode::REFUSED => {
                return Some(found);
            }
            Ok(found) => failure = Some(found),
            Err(error) => {
                tracing::debug!(server = %server.address(), %error, "a name server does not answer");
            }
        }
    }
    failure.filter(|found| found.code == OptRcode::REFUSED)
}
