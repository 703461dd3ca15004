//! Watches the copies that serve on this node: what they use, and whether they hang.
//!
//! A copy hangs if its health check fails, or if it uses no processor time while it is stopped or connections wait for it.
//! Only an app with `health.http_path` is asked: others take a connection that says nothing for an attack.

use crate::driver::InstanceId;
use crate::driver::usage::{Machine, Usage};
use crate::health::{self, Target};
use crate::limits::AppLimits;
use crate::rollout::Worker;
use onward_node::Live;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_statemachine::deployments::apps::{self, Name, Probe, Spec};
use onward_statemachine::deployments::instances::{self, Instance, Process, State};
use onward_statemachine::{Command, Fault, NodeId, Revision, View, deployments};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a stopped process is waited for, and the time between two health checks that succeed.
const BRIEFLY: Duration = Duration::from_secs(5);

/// What an app uses on this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Used {
    pub(crate) memory_bytes: u64,
    /// Since the node started.
    pub(crate) cpu_ms: u64,
}

/// An instance of this node, as the log has it.
pub(crate) struct Watched {
    pub(crate) id: InstanceId,
    row: Instance,
    pub(crate) process: Process,
    spec: Spec,
    /// Whether a rollout of its app is under way.
    is_busy: bool,
}

/// What was seen of an instance.
struct Chart {
    cpu_ms: u64,
    /// When it was last seen well.
    well_at: Instant,
    asked_at: Instant,
}

pub(crate) struct Vitals {
    worker: Arc<Worker>,
    used: Live<BTreeMap<Name, Used>>,
    watched: (Option<Revision>, Vec<Watched>),
    seen: BTreeMap<InstanceId, Chart>,
}

/// The instances of a node whose processes were started, of one app or of all.
pub(crate) fn watched(view: &dyn View, node: NodeId, only: Option<&Name>) -> Result<Vec<Watched>, Fault> {
    let mut found = Vec::new();
    let all = instances::serving_page(view, None, usize::MAX)?.items.into_iter();
    for (app, serving) in all.filter(|(app, _)| only.is_none_or(|only| only == app)) {
        for (release, ordinal) in serving.live {
            let row = instances::instance(view, &app, release, ordinal)?.filter(|row| row.node == node);
            if let Some((process, row)) = row.and_then(|row| Some((row.process.clone()?, row))) {
                found.push(Watched {
                    id: InstanceId {
                        app: app.clone(),
                        release,
                        ordinal,
                        created: row.created,
                    },
                    spec: instances::running_as(view, &app, Some(release))?,
                    is_busy: serving.rollout.is_some(),
                    row,
                    process,
                });
            }
        }
    }
    Ok(found)
}

impl Vitals {
    pub(crate) fn new(worker: Arc<Worker>, used: Live<BTreeMap<Name, Used>>) -> Self {
        Vitals {
            worker,
            used,
            watched: (None, Vec::new()),
            seen: BTreeMap::new(),
        }
    }

    /// Adds up what the instances use, and returns for each whether it has used processor time since the last look.
    fn count(&mut self, usages: &[Usage], view: &dyn View) -> Result<Vec<bool>, Fault> {
        let mut used = BTreeMap::new();
        for (app, before) in self.used.get().iter() {
            if apps::get(view, app)?.is_some() {
                used.insert(
                    app.clone(),
                    Used {
                        memory_bytes: 0,
                        ..*before
                    },
                );
            }
        }
        let (mut earlier, now) = (std::mem::take(&mut self.seen), Instant::now());
        let mut moved = Vec::new();
        for (Watched { id, .. }, usage) in self.watched.1.iter().zip(usages) {
            let seen = earlier.remove(id).unwrap_or(Chart {
                cpu_ms: 0,
                well_at: now,
                asked_at: now,
            });
            let sum: &mut Used = used.entry(id.app.clone()).or_default();
            sum.memory_bytes += usage.memory_bytes;
            sum.cpu_ms += usage.cpu_ms.saturating_sub(seen.cpu_ms);
            moved.push(usage.cpu_ms != seen.cpu_ms);
            self.seen.insert(
                id.clone(),
                Chart {
                    cpu_ms: usage.cpu_ms,
                    ..seen
                },
            );
        }
        self.used.set(used);
        Ok(moved)
    }
}

/// What is wrong with an instance, and for how long it may be.
type Ailment = (String, Duration);

impl Watched {
    /// What shows without asking it.
    fn ailment(
        &self,
        usage: &Usage,
        has_moved: bool,
        machine: &mut Machine,
        limits: AppLimits,
    ) -> Option<Ailment> {
        if let Some(why) = limits.exceeded_by(usage, &self.spec, &self.row.process_name) {
            return Some((why, Duration::ZERO));
        }
        let patience = self.patience().filter(|_| !has_moved)?;
        if usage.is_stopped {
            return Some(("hangs: a signal has stopped it".to_owned(), BRIEFLY.min(patience)));
        }
        let is_awaited = !self.is_busy && machine.is_awaited(&self.process);
        is_awaited.then(|| {
            (
                "hangs: it accepts no connection, and does nothing".to_owned(),
                patience,
            )
        })
    }

    /// What the HEALTHCHECK of its image says, which has its own patience.
    fn by_image(&self, worker: &Worker) -> Option<Ailment> {
        let counts = self.row.process_name.is_web() && self.spec.health.probe == Probe::Tcp && !self.is_busy;
        self.patience()
            .filter(|_| counts && worker.driver.is_unhealthy(&self.id))?;
        Some(("fails the HEALTHCHECK of its image".to_owned(), Duration::ZERO))
    }

    fn patience(&self) -> Option<Duration> {
        Some(Duration::from_secs(self.spec.hung_after_s.into())).filter(|patience| !patience.is_zero())
    }

    /// Asks it for its health. While a rollout is under way none is asked: where all copies are overloaded, they are not to be
    /// taken out together.
    async fn ask(&self, domain: Option<&str>) -> Option<Ailment> {
        let is_asked =
            self.row.process_name.is_web() && self.spec.health.probe != Probe::Tcp && !self.is_busy;
        let patience = self.patience().filter(|_| is_asked)?;
        let target = Target::new(&self.id.app, &self.process, &self.spec, domain);
        let wrong = health::ask(&target, &self.spec.health).await.err()?;
        Some((format!("hangs: {}", wrong.reason), patience))
    }
}

impl Applier for Vitals {
    const NAME: &'static str = "health of apps";
    const ACTOR: &'static str = "applier:deployments@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let worker = Arc::clone(&self.worker);
        let changed = Some(pass.read(deployments::changed));
        if self.watched.0 != changed {
            self.watched = (changed, pass.read(|view| watched(view, worker.node, None)));
        }
        if self.watched.1.is_empty() {
            pass.read(|view| self.count(&[], view));
            return Ok(Next::new("has no copies to watch"));
        }
        if let Err(error) = worker.renew_names() {
            pass.failed(format_args!("writing the private names of apps: {error}"));
        }
        let frozen = worker.frozen.get();
        let mut machine = tokio::task::spawn_blocking(Machine::read).await?;
        let usages: Vec<Usage> = self
            .watched
            .1
            .iter()
            .map(|it| machine.usage(&it.process))
            .collect();
        let moved = pass.read(|view| self.count(&usages, view));
        let (domain, judges) = (worker.ingress.domain(), pass.read(deployments::knows_processes));
        let mut looks = Vec::new();
        for ((it, usage), has_moved) in self.watched.1.iter().zip(&usages).zip(moved) {
            let is_judged =
                judges && it.row.state == State::Active && !usage.is_empty() && !frozen.contains(&it.id.app);
            let shown = is_judged
                .then(|| {
                    it.ailment(usage, has_moved, &mut machine, *worker.limits.get())
                        .or_else(|| it.by_image(&worker))
                })
                .flatten();
            let Chart {
                well_at, asked_at, ..
            } = self.seen[&it.id];
            let is_due =
                is_judged && shown.is_none() && (asked_at > well_at || asked_at.elapsed() >= BRIEFLY);
            let domain = domain.as_deref();
            looks.push(async move { (it, is_due, if is_due { it.ask(domain).await } else { shown }) });
        }
        for (it, was_asked, ailment) in futures::future::join_all(looks).await {
            let (seen, now) = (
                self.seen.get_mut(&it.id).expect("each was counted"),
                Instant::now(),
            );
            if was_asked {
                seen.asked_at = now;
            }
            match ailment {
                None => seen.well_at = now,
                Some((why, patience)) if now - seen.well_at >= patience => {
                    let (app, ordinal) = (it.id.app.clone(), it.id.ordinal);
                    let reason = format!("instance {ordinal} ({}) {why}", it.row.process_name);
                    let report =
                        Command::Instances(instances::Command::ReportUnwell { app, ordinal, reason });
                    seen.well_at = now;
                    // The last copy stays in service while its replacement starts.
                    if !(it.is_busy && it.row.reason.is_some()) {
                        pass.propose(report).await?;
                    }
                }
                Some(_) => {}
            }
        }
        Ok(Next::new(format!("watches {} copies", self.seen.len())))
    }
}
