//! Keeps a certificate for each host of the site: the leader orders them by ACME (RFC 8555), and renews them in good time.
//!
//! Whatever fails, the certificates in the log go on serving. A name that fails waits by itself, as the log says; an authority that
//! fails holds all orders back. An order that a leader leaves unfinished is made anew by the next one.
//!
//! Limit: [`AT_ONCE`].

mod config;
mod dns;
mod order;
mod plan;
mod transport;

pub use config::Config;
use onward_access::SiteCertificates;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_statemachine::certificates::{self, Certificate, Command};
use onward_statemachine::deployments::{self, apps};
use onward_statemachine::{Command as AnyCommand, Fault, Millis, Revision, View};
use order::{Authority, Failure};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The most orders under way.
const AT_ONCE: usize = 8;
/// The longest pause after the authority has failed, in ms.
const OUTAGE_PAUSE_MS_MAX: u64 = 10 * 60 * 1000;
/// The pause after a limit whose end the authority does not tell, in ms.
const LIMITED_MS: u64 = 3600 * 1000;

type Ended = (String, Result<(), Failure>);

/// Orders certificates, and raises the alarms of all.
pub struct Orders {
    config: Config,
    /// The domain below which apps without a route get certificates.
    domain: Option<String>,
    certificates: Arc<SiteCertificates>,
    authority: Option<Arc<Authority>>,
    term: Term,
}

/// What a leader remembers.
#[derive(Default)]
struct Term {
    tasks: JoinSet<Ended>,
    ordered: BTreeSet<String>,
    ended: Option<Ended>,
    outage: Option<Outage>,
    /// The hosts of apps, as of a change to deployments.
    hosts: (Revision, BTreeSet<String>),
    /// The revision of each certificate at which its key was found to open.
    opened: BTreeMap<String, Revision>,
    is_required: bool,
}

struct Outage {
    reason: String,
    pause_ms: u64,
    until: Millis,
}

impl Orders {
    pub fn new(config: Config, domain: Option<String>, certificates: Arc<SiteCertificates>) -> Self {
        Orders {
            config,
            domain,
            certificates,
            authority: None,
            term: Term::default(),
        }
    }

    fn hosts(&self, view: &dyn View) -> Result<BTreeSet<String>, Fault> {
        let mut hosts = BTreeSet::from_iter(apps::routes(view)?.into_iter().map(|(route, _)| route.host));
        let Some(domain) = &self.domain else {
            return Ok(hosts);
        };
        for (name, apps::App { spec, deleting, .. }) in apps::list(view, None, usize::MAX)?.items {
            if spec.routes.is_empty() && spec.protocol == apps::Protocol::Http && !deleting {
                hosts.insert(format!(
                    "{name}.{}",
                    domain.trim_matches('.').to_ascii_lowercase()
                ));
            }
        }
        Ok(hosts)
    }

    /// Takes note of an order that has ended.
    async fn note(&mut self, pass: &Pass, (name, outcome): Ended) -> Result<(), PassError> {
        self.term.ordered.remove(&name);
        let (now, outage) = (pass.now(), self.term.outage.take());
        let (reason, retry_at) = match outcome {
            Ok(()) => {
                tracing::info!(name, "a certificate was issued");
                return Ok(());
            }
            Err(Failure::Name(reason)) => (reason, Millis(now.0 + plan::pause_ms(failures(pass, &name) + 1))),
            Err(Failure::Limited(reason)) => {
                let until = self
                    .authority
                    .as_ref()
                    .and_then(|it| it.transport.limited_until(now));
                (
                    reason,
                    until
                        .filter(|until| now < *until)
                        .unwrap_or(Millis(now.0 + LIMITED_MS)),
                )
            }
            Err(failure) => {
                let reason = if let Failure::Authority(reason) = failure {
                    reason
                } else {
                    "it does not know its account".to_owned()
                };
                // Orders that were under way together fail together.
                let pause_ms = outage
                    .map_or(1000, |it| {
                        if now < it.until {
                            it.pause_ms
                        } else {
                            it.pause_ms * 2
                        }
                    })
                    .min(OUTAGE_PAUSE_MS_MAX);
                self.term.outage = Some(Outage {
                    reason,
                    pause_ms,
                    until: Millis(now.0 + pause_ms),
                });
                return Ok(());
            }
        };
        tracing::warn!(name, reason, "a certificate was not issued");
        pass.propose(AnyCommand::Certificates(Command::Fail {
            name,
            reason,
            retry_at,
        }))
        .await?;
        Ok(())
    }

    /// Seals anew what the key of an open cluster sealed, and orders anew what no key opens. Returns the given certificates that are lost.
    async fn check_keys(
        &mut self,
        pass: &Pass,
        rows: &BTreeMap<String, Certificate>,
    ) -> Result<Vec<String>, PassError> {
        let (keys, mut lost) = (self.certificates.keys(), Vec::new());
        let is_required = pass.read(|view| onward_statemachine::access::is_required(view));
        if std::mem::replace(&mut self.term.is_required, is_required) != is_required {
            self.term.opened.clear();
        }
        self.term
            .opened
            .retain(|name, at| rows.get(name).is_some_and(|row| row.modified == *at));
        for (name, row) in rows {
            let Some(issued) = row
                .issued
                .as_ref()
                .filter(|_| !self.term.opened.contains_key(name))
            else {
                continue;
            };
            keys.prepare().await?;
            let Some(mut pair) = pass.read(|view| certificates::pair(view, name)) else {
                continue;
            };
            let name = name.clone();
            match keys.open(&pair.sealed_key) {
                Some(key) if key.is_outdated => {
                    pair.sealed_key = keys.seal(&key.bytes).await?;
                    pass.propose(AnyCommand::Certificates(Command::Put {
                        name,
                        issued: issued.clone(),
                        pair,
                    }))
                    .await?;
                }
                // This server may learn a moment after the log that access is required.
                Some(_) => self
                    .term
                    .opened
                    .extend((keys.is_required() == is_required).then_some((name, row.modified))),
                None if issued.directory.is_some() => drop(
                    pass.propose(AnyCommand::Certificates(Command::Remove { name }))
                        .await?,
                ),
                None => lost.push(format!(
                    "certificate `{name}` has lost its key, as in a restore: `onward https put` puts it again"
                )),
            }
        }
        Ok(lost)
    }

    fn start(&mut self, pass: &Pass, names: Vec<String>) -> Result<(), PassError> {
        let Some(directory) = self.config.directory() else {
            return Ok(());
        };
        let authority = match &self.authority {
            Some(authority) => authority.clone(),
            None => self
                .authority
                .insert(Arc::new(Authority::new(
                    &self.config,
                    directory,
                    self.certificates.clone(),
                )?))
                .clone(),
        };
        for name in names {
            // A name and the wildcard below it have one record of DNS.
            let host = name.trim_start_matches("*.");
            let ordered = &mut self.term.ordered;
            if ordered.len() < AT_ONCE && !ordered.iter().any(|other| other.trim_start_matches("*.") == host)
            {
                ordered.insert(name.clone());
                let (authority, pass) = (authority.clone(), pass.clone());
                self.term.tasks.spawn(async move {
                    let outcome = authority.order(&pass, &name, failures(&pass, &name)).await;
                    (name, outcome)
                });
            }
        }
        Ok(())
    }
}

fn failures(pass: &Pass, name: &str) -> u32 {
    let failure = pass
        .read(|view| certificates::get(view, name))
        .and_then(|row| row.failure);
    failure.map_or(0, |failure| failure.count)
}

impl Applier for Orders {
    const NAME: &'static str = "certificates";
    const ACTOR: &'static str = "applier:certificates";
    const SCOPE: Scope = Scope::Leader;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        while let Some(ended) = self
            .term
            .ended
            .take()
            .or_else(|| self.term.tasks.try_join_next()?.ok())
        {
            self.note(pass, ended).await?;
        }
        let changed = pass.read(deployments::changed);
        if self.config.directory().is_some() && self.term.hosts.0 != changed {
            self.term.hosts = (changed, pass.read(|view| self.hosts(view)));
        }
        let rows = BTreeMap::from_iter(pass.read(|view| certificates::list(view, None, usize::MAX)).items);
        let lost = self.check_keys(pass, &rows).await?;
        let plan = plan::plan(&self.config, &self.term.hosts.1, &rows, pass.now());
        self.term.outage.take_if(|_| plan.order.is_empty());
        let outage = self.term.outage.as_ref().map(|it| {
            let directory = self.config.directory().unwrap_or_default();
            format!(
                "the authority {directory} issues nothing, and {} certificates wait for it: {}",
                plan.order.len(),
                it.reason
            )
        });
        pass.set_alarms(
            "certificates",
            Vec::from_iter(outage.into_iter().chain(lost).chain(plan.alarms)).into_iter(),
        );
        for name in plan.remove {
            pass.propose(AnyCommand::Certificates(Command::Remove { name }))
                .await?;
        }
        if !plan.order.is_empty()
            && self
                .term
                .outage
                .as_ref()
                .is_none_or(|outage| outage.until <= pass.now())
        {
            self.certificates.keys().prepare().await?;
            self.start(pass, plan.order)?;
        }
        let next = Next::new(match self.term.ordered.first() {
            Some(name) => format!("orders {name}"),
            None if self.config.directory().is_some() => "waits for hosts and renewals".to_owned(),
            None => "orders none: no `acme.directory` is set".to_owned(),
        });
        // A pass reads all rows.
        Ok(next.after(Self::INTERVAL + Duration::from_millis(rows.len() as u64)))
    }

    fn step_down(&mut self) {
        (self.term, self.authority) = (Term::default(), None);
    }

    async fn woken(&mut self) {
        match self.term.tasks.join_next().await {
            Some(ended) => self.term.ended = ended.ok(),
            None => std::future::pending().await,
        }
    }
}
