//! Runs the health checks of service instances on the leader, and logs only changes of health.

use crate::probe;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::services::catalog::{self, BULK_MAX, Check, CheckResult, Health, Id, Instance};
use onward_statemachine::{Command, Fault, Revision, View};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How many checks in a row must fail. One lost packet must not take an instance out of DNS.
const FAILURES_MIN: u32 = 2;
/// The maximum number of checks in flight.
const RUNNING_MAX: usize = 512;
/// How often new checks are looked for.
const LIST_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Checks {
    watched: BTreeMap<Id, Watched>,
    running: JoinSet<CheckResult>,
    listed_at: Option<Instant>,
}

struct Watched {
    /// `None` while a check is in flight.
    due: Option<Instant>,
    failures: u32,
}

fn read(view: &dyn View, id: &Id) -> Result<Option<(Instance, Check)>, Fault> {
    Ok(catalog::get(view, id)?.zip(catalog::check_of(view, id)?.map(|state| state.check)))
}

impl Checks {
    fn list(&mut self, pass: &Pass, now: Instant) {
        if self.listed_at.is_some_and(|at| now - at < LIST_INTERVAL) {
            return;
        }
        self.listed_at = Some(now);
        let checked = BTreeMap::from_iter(pass.read(catalog::checked));
        self.watched
            .retain(|id, watched| watched.due.is_none() || checked.contains_key(id));
        for (id, check) in checked {
            let watched = self.watched.entry(id).or_insert(Watched {
                due: Some(now),
                failures: 0,
            });
            // A shorter interval takes effect immediately.
            watched.due = watched
                .due
                .map(|due| due.min(now + Duration::from_millis(check.interval_ms)));
        }
    }

    /// The results that differ from the recorded health.
    fn collect(&mut self, pass: &Pass, now: Instant) -> Vec<CheckResult> {
        let mut changes = Vec::new();
        while changes.len() < BULK_MAX
            && let Some(joined) = self.running.try_join_next()
        {
            let Ok(result) = joined else { continue };
            let found = pass.read(|view| read(view, &result.id));
            let (Some((instance, check)), Some(watched)) = (found, self.watched.get_mut(&result.id)) else {
                self.watched.remove(&result.id);
                continue;
            };
            watched.due = Some(now + Duration::from_millis(check.interval_ms));
            watched.failures = if result.failure.is_some() {
                watched.failures + 1
            } else {
                0
            };
            let is_change = match instance.health {
                Health::Passing => watched.failures >= FAILURES_MIN,
                // An instance that a user has marked as critical stays so.
                Health::Critical => {
                    watched.failures == 0
                        && pass
                            .read(|view| catalog::check_of(view, &result.id))
                            .is_some_and(|it| it.failure.is_some())
                }
            };
            if is_change {
                changes.push(result);
            }
        }
        changes
    }

    /// Starts the checks that are due, the most overdue first.
    fn start(&mut self, pass: &Pass, now: Instant) {
        let mut due = Vec::from_iter(
            self.watched
                .iter_mut()
                .filter(|(_, watched)| watched.due.is_some_and(|due| due <= now)),
        );
        due.sort_by_key(|(_, watched)| watched.due);
        for (id, watched) in due.into_iter().take(RUNNING_MAX - self.running.len()) {
            let Some((instance, check)) = pass.read(|view| read(view, id)) else {
                continue;
            };
            watched.due = None;
            self.running.spawn(run(
                id.clone(),
                instance.modified,
                SocketAddr::new(instance.spec.address, instance.spec.port),
                check,
            ));
        }
    }
}

async fn run(id: Id, modified: Revision, address: SocketAddr, check: Check) -> CheckResult {
    CheckResult {
        id,
        modified,
        failure: probe::run(address, &check).await,
    }
}

impl Applier for Checks {
    const NAME: &'static str = "service checks";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = LIST_INTERVAL;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let now = Instant::now();
        self.list(pass, now);
        if self.watched.is_empty() {
            return Ok(Next::new("no service instance has a check"));
        }
        let results = self.collect(pass, now);
        self.start(pass, now);
        // A leader that is cut off reaches no instance, and its proposal would be forwarded to its successor.
        if !results.is_empty() && pass.status.healthy {
            tracing::info!(
                count = results.len(),
                "health checks changed the health of service instances"
            );
            pass.propose(Command::Catalog(catalog::Command::ReportChecks { results }))
                .await?;
        }
        Ok(
            Next::new(format!("checking {} service instances", self.watched.len()))
                .after(Duration::from_millis(100)),
        )
    }

    fn step_down(&mut self) {
        *self = Checks::default();
    }
}
