//! Automatic certificates. The leader obtains a certificate for each of the site's host names using ACME (RFC 8555)
//! and renews it before it expires.
//!
//! Existing certificates stay in use if an order fails. Each name's backoff and pending order are replicated, so a
//! new leader can resume the work. A CA outage or rate limit also pauses orders for other names.
//!
//! Limits: [`STEPS_MAX`], and the settings `acme.certificates_max` and `acme.certificates_per_app_max`.

mod authority;
mod backoff;
mod config;
mod dns;
mod failure;
mod hosts;
mod order;
mod plan;
mod renewal;
mod transport;

use authority::Authority;
use backoff::Backoff;
pub use config::Config;
use failure::Failure;
use hosts::AppHosts;
use onward_access::SiteCertificates;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::certificates::{self, Certificate, Command};
use onward_statemachine::{Command as AnyCommand, Millis, Revision};
use order::{Progress, Step};
use plan::{RecentHosts, Stored};
use renewal::RenewalChecks;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The maximum number of orders that talk to the CA concurrently.
const STEPS_MAX: usize = 8;
/// The time between two attempts to replace an exposed account key.
const ROLLOVER_RETRY_MS: u64 = 60_000;
/// How long a new host counts against its app's limit even if the app gives it up.
const RECENT_MS: u64 = 24 * 3600 * 1000;

type Ended = (String, Result<Progress, Failure>);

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
    /// The names that have a task.
    running: BTreeSet<String>,
    ended: Option<Ended>,
    /// When slow orders are next polled.
    next_step: BTreeMap<String, Millis>,
    backoff: Backoff,
    renewal_checks: RenewalChecks,
    hosts: AppHosts,
    recent_hosts: RecentHosts,
    /// The revision of each certificate at which its key was found to open.
    opened: BTreeMap<String, Revision>,
    is_required: bool,
    /// When the replacement of an exposed account key was last tried.
    rollover_at: Option<Millis>,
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

    /// Records the result of a step.
    async fn note(&mut self, pass: &Pass, (name, outcome): Ended) -> Result<(), PassError> {
        self.term.running.remove(&name);
        let now = pass.now();
        let backoff = &mut self.term.backoff;
        let own_backoff = now.plus(backoff::name_backoff_ms(failures(pass, &name) + 1));
        let (reason, retry_at) = match outcome {
            Ok(progress) => {
                self.note_progress(pass, name, &progress);
                return Ok(());
            }
            Err(Failure::Outage { reason, retry_at }) => {
                backoff.note_outage(reason, retry_at, now);
                return Ok(());
            }
            Err(Failure::Server { reason, retry_at }) => {
                backoff.note_outage(reason.clone(), retry_at, now);
                (reason, retry_at.map_or(own_backoff, |at| at.max(own_backoff)))
            }
            Err(Failure::RateLimited { reason, retry_at }) => {
                let requested = retry_at.filter(|at| now < *at);
                let until = requested.unwrap_or(now.plus(backoff::LIMIT_MS_DEFAULT));
                backoff.note_rate_limit(&name, &reason, until, now);
                (reason, until)
            }
            Err(failure @ (Failure::Rejected(_) | Failure::UnknownAccount)) => {
                backoff.end_outage(now);
                (failure.to_string(), own_backoff)
            }
        };
        tracing::warn!(name, reason, "cannot obtain certificate");
        pass.propose(AnyCommand::Certificates(Command::Fail {
            name,
            reason,
            retry_at,
        }))
        .await?;
        Ok(())
    }

    fn note_progress(&mut self, pass: &Pass, name: String, progress: &Progress) {
        self.term.backoff.end_outage(pass.now());
        match *progress {
            Progress::Waiting { until } => {
                self.term.next_step.insert(name, until);
            }
            Progress::Issued { is_renewal } => {
                tracing::info!(name, "certificate issued");
                if is_renewal && let Some(row) = pass.read(|view| certificates::get(view, &name)) {
                    self.term.renewal_checks.postpone(name, row.modified, pass.now());
                }
            }
        }
    }

    /// Seals anew what the key of an open cluster sealed, and orders anew what no key opens. Returns the given certificates that are lost.
    async fn check_keys(
        &mut self,
        pass: &Pass,
        rows: &BTreeMap<String, Certificate>,
    ) -> Result<Vec<SiteAlarm>, PassError> {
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
                None => lost.push(SiteAlarm::PrivateKeyMissing { name }),
            }
        }
        Ok(lost)
    }

    /// Replaces an exposed account key, even if no order is due.
    async fn roll_account_key_over(&mut self, pass: &Pass) -> Result<(), PassError> {
        let now = pass.now();
        let is_due = self.config.directory().is_some()
            && self
                .term
                .rollover_at
                .is_none_or(|at| now.since(at) > ROLLOVER_RETRY_MS)
            && pass.read(certificates::is_account_exposed);
        if is_due {
            self.term.rollover_at = Some(now);
            match Box::pin(self.authority()?.account(pass, None)).await {
                Ok(_) => self.term.rollover_at = None,
                Err(failure) => pass.failed(format_args!(
                    "cannot replace the key of the ACME account: {failure}"
                )),
            }
        }
        Ok(())
    }

    fn read_stored(&self, pass: &Pass) -> Stored {
        let mut stored = pass.read(|view| {
            let mut stored = Stored {
                rows: BTreeMap::from_iter(certificates::list(view, None, usize::MAX)?.items),
                ..Stored::default()
            };
            if self.config.directory().is_some() {
                stored.orders.extend(certificates::pending_orders(view)?);
                for name in stored.rows.keys() {
                    if let Some(at) = certificates::renewal_time(view, name)? {
                        stored.renewal_times.insert(name.clone(), at);
                    }
                }
            }
            Ok(stored)
        });
        if let Some(authority) = &self.authority {
            stored.orders.extend(authority.unlogged_orders().clone());
        }
        stored
    }

    fn authority(&mut self) -> Result<Arc<Authority>, PassError> {
        if let Some(authority) = &self.authority {
            return Ok(authority.clone());
        }
        let directory = self.config.directory().ok_or("`acme.directory` is not set")?;
        let authority = Authority::new(&self.config, directory, self.certificates.clone())?;
        Ok(self.authority.insert(Arc::new(authority)).clone())
    }
}

impl Term {
    fn may_start(&self, name: &str, stored: &Stored) -> bool {
        // A name and the wildcard below it share one DNS record.
        let host = name.trim_start_matches("*.");
        let sibling = if host == name {
            format!("*.{host}")
        } else {
            host.to_owned()
        };
        let has_record = |name: &str| {
            stored
                .orders
                .get(name)
                .is_some_and(|order| order.dns_value.is_some())
        };
        if self.running.contains(name) || self.running.contains(&sibling) || self.next_step.contains_key(name)
        {
            return false;
        }
        if has_record(&sibling) && !has_record(name) {
            return false;
        }
        // A rate limit stops neither an order in progress nor `onward https renew`.
        let row = stored.rows.get(name);
        stored.orders.contains_key(name)
            || row.is_some_and(|row| row.is_due)
            || !self
                .backoff
                .is_rate_limited(name, row.is_some_and(|row| row.issued.is_some()))
    }

    fn start(&mut self, pass: &Pass, authority: &Arc<Authority>, names: Vec<String>, stored: &Stored) {
        for name in names {
            if self.running.len() >= STEPS_MAX || !self.may_start(&name, stored) {
                continue;
            }
            if !stored.rows.contains_key(&name)
                && let Some(host) = self.hosts.all.get(&name)
            {
                self.recent_hosts
                    .insert(name.clone(), (host.app.clone(), pass.now()));
            }
            self.running.insert(name.clone());
            let (authority, pass) = (authority.clone(), pass.clone());
            self.tasks.spawn(async move {
                let step = Step {
                    authority: &authority,
                    pass: &pass,
                    name: &name,
                    failures: failures(&pass, &name),
                };
                let outcome = Box::pin(step.run()).await;
                (name, outcome)
            });
        }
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
    const REACH: Reach = Reach::Outside;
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
        self.roll_account_key_over(pass).await?;
        let stored = self.read_stored(pass);
        if self.config.directory().is_some() || !stored.rows.is_empty() {
            pass.read(|view| self.term.hosts.refresh(view, self.domain.as_deref()));
        }
        let lost = self.check_keys(pass, &stored.rows).await?;

        let now = pass.now();
        let term = &mut self.term;
        term.next_step
            .retain(|name, at| now < *at && stored.orders.contains_key(name));
        term.recent_hosts.retain(|_, (_, at)| now.since(*at) < RECENT_MS);
        term.backoff.end_rate_limits(now);
        let plan = plan::plan(&self.config, &term.hosts.all, &term.recent_hosts, &stored, now);
        if plan.order.is_empty() {
            term.backoff.end_outage(now);
        }
        let directory = self.config.directory().unwrap_or_default();
        let mut alarms = term.backoff.alarms(directory, plan.order.len(), now);
        alarms.extend(lost.into_iter().chain(plan.alarms));
        pass.set_alarms(alarms);

        for name in plan.remove {
            pass.propose(AnyCommand::Certificates(Command::Remove { name }))
                .await?;
        }
        let has_work = !plan.order.is_empty() || !plan.watch.is_empty();
        if has_work && !self.term.backoff.is_paused(now) {
            self.certificates.keys().prepare().await?;
            let authority = self.authority()?;
            self.term.start(pass, &authority, plan.order, &stored);
            self.term
                .renewal_checks
                .run(pass, &authority, &plan.watch, &stored.rows);
        }
        let next = Next::new(match self.term.running.first() {
            Some(name) => format!("ordering a certificate for {name}"),
            None if self.config.directory().is_some() => {
                "waiting until a certificate needs to be issued or renewed".to_owned()
            }
            None => "disabled: `acme.directory` is not set".to_owned(),
        });
        // A pass reads all rows.
        Ok(next.after(Self::INTERVAL + Duration::from_millis(stored.rows.len() as u64)))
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
