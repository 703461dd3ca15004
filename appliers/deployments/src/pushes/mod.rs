//! The leader's loop that deploys what was pushed, makes and removes previews, and tells git servers how deploys went.

mod manifests;
mod plan;
mod polls;
mod status;
#[cfg(test)]
mod tests;

pub use manifests::ManifestApplier;
pub(crate) use manifests::Repositories;

use manifests::Manifests;
use onward_node::alarms::AppAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Proposer, Reader};
use onward_runner_git::{Git, Upstream};
use onward_servers_ingress::deployments_changed;
use onward_statemachine::deployments::apps::{self, App, Name};
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::deployments::instances::{self, Kind, RolloutNumber};
use onward_statemachine::deployments::pushes::{self, Refs};
use onward_statemachine::deployments::releases;
use onward_statemachine::teams;
use onward_statemachine::{Command, Fault, Millis, Outcome, Revision, View, files, recovery};
use plan::{Step, Watcher};
use polls::{Demand, Polls};
use status::{State, Status};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The default of `push.poll_s`.
const POLL_S: u32 = 60;
/// How long a step that was refused waits, and a status that was not taken, in ms.
const RETRY_MS: u64 = 30_000;
/// How long after its last step a rollout is still reported to the git server, in ms.
const REPORT_WITHIN_MS: u64 = 10 * 60 * 1000;

pub(crate) struct Pushes {
    git: Arc<Git>,
    reader: Arc<dyn Reader>,
    /// Provides the time between passes.
    proposer: Arc<dyn Proposer>,
    pub(crate) manifest_applier: ManifestApplier,
    term: Term,
}

/// What a leader remembers.
#[derive(Default)]
struct Term {
    applied: Revision,
    sources: PerApp<Source>,
    /// The setting with which `sources` was read.
    credential_teams: BTreeSet<String>,
    /// Follows from `sources`.
    snapshot: Option<Arc<Snapshot>>,
    polls: Polls,
    manifests: Manifests,
    /// The steps that the log refused: until when they wait, and why.
    refused: BTreeMap<Name, (Vec<Command>, Millis, String)>,
    last_reported: HashMap<(Name, RolloutNumber), State>,
    /// By app: when to retry, and the error.
    failed_reports: BTreeMap<Name, (Millis, String)>,
    /// One at a time, so that they arrive in their order.
    reports_in_flight: JoinSet<(RolloutNumber, Status, Result<(), String>)>,
}

/// What the log says.
#[derive(Default)]
struct Snapshot {
    watchers: Vec<Watcher>,
    /// The refs of the repositories that the cluster keeps.
    kept: BTreeMap<Name, Refs>,
    demands: BTreeMap<Upstream, Demand>,
    /// The last deploys of the apps that report them, oldest first, each with the time of its last step.
    statuses: Vec<(RolloutNumber, Status, Millis)>,
    /// Removes what no app needs any more.
    leftovers: Vec<Step>,
}

/// An app that has something to do with pushes.
struct Source {
    row: App,
    /// Without what depends on other apps.
    watcher: Option<Watcher>,
    statuses: Vec<(RolloutNumber, Status, Millis)>,
}

impl Source {
    fn read(view: &dyn View, app: &Name, row: App) -> Result<Option<Source>, Fault> {
        let mut watcher = None;
        if !row.deleting && row.spec.watches() && Upstream::of(&row.spec).is_some() {
            let last = instances::rollouts(view, app, None, 1)?.items.pop();
            let mut upstream = Upstream::of(&row.spec);
            if !has_site_credentials(view, app)? {
                upstream = upstream.and_then(Upstream::without_site_logins);
            }
            watcher = Some(Watcher {
                upstream,
                app: app.clone(),
                spec: row.spec.clone(),
                running: row.running,
                watch: pushes::watch(view, app)?,
                requested: pushes::requested_branches(view, app)?,
                is_resolving: row.spec.source.pushed_to().is_none()
                    && last.as_ref().is_some_and(|(_, it)| {
                        it.commit.is_none()
                            && it.failures == 0
                            && matches!(it.step, instances::Step::Queued | instances::Step::Fetching)
                    }),
                rolled_out: last.and_then(|(_, last)| last.commit),
                previews: BTreeMap::new(),
                leaving: Vec::new(),
            });
        }
        let statuses = if row.deleting {
            Vec::new()
        } else {
            read_statuses(view, app, &row)?
        };
        let is_concerned = row.spec.source.repository().is_some()
            || row.spec.source.pushed_to().is_some()
            || row.spec.delivery.parent.is_some()
            || !statuses.is_empty()
            || !pushes::repository(view, app)?.packs.is_empty();
        Ok(is_concerned.then_some(Source {
            row,
            watcher,
            statuses,
        }))
    }
}

impl Snapshot {
    fn read(view: &dyn View, sources: &BTreeMap<Name, Source>) -> Result<Snapshot, Fault> {
        let (mut snapshot, mut watches) = (Snapshot::default(), pushes::watches(view)?);
        let (leaving, staying): (Vec<_>, Vec<_>) =
            sources.iter().partition(|(_, source)| source.row.deleting);
        let mut previews: BTreeMap<&Name, BTreeMap<String, Name>> = BTreeMap::new();
        for (name, source) in &staying {
            if let Some(apps::Parent {
                app,
                branch: Some(branch),
            }) = &source.row.spec.delivery.parent
            {
                previews
                    .entry(app)
                    .or_default()
                    .insert(branch.clone(), Name::clone(name));
            }
        }
        for (
            app,
            Source {
                row,
                watcher,
                statuses,
            },
        ) in staying.iter().copied()
        {
            snapshot.statuses.extend(statuses.iter().cloned());
            let Some(watcher) = watcher else {
                continue;
            };
            watches.remove(app);
            if row.spec.source.pushed_to().is_none()
                && let Some(upstream) = watcher.upstream.clone()
            {
                let demand = snapshot.demands.entry(upstream).or_default();
                let own =
                    Some(row.spec.delivery.push.poll_s.unwrap_or(POLL_S)).filter(|seconds| *seconds > 0);
                demand.pause = own
                    .map(|seconds| Duration::from_secs(seconds.into()))
                    .into_iter()
                    .chain(demand.pause)
                    .min();
                demand.hinted = demand.hinted.max(watcher.watch.hinted).max(row.modified);
            }
            snapshot.watchers.push(Watcher {
                previews: previews.remove(app).unwrap_or_default(),
                leaving: leaving.iter().map(|(name, _)| Name::clone(name)).collect(),
                ..watcher.clone()
            });
        }
        let forget = |app: Name| {
            (
                app.clone(),
                vec![Command::Pushes(pushes::Command::Forget { app })],
            )
        };
        snapshot.leftovers.extend(watches.into_keys().map(forget));
        let used: BTreeSet<Name> = staying
            .iter()
            .flat_map(|(app, source)| {
                source
                    .row
                    .spec
                    .source
                    .pushed_to()
                    .into_iter()
                    .chain([Name::clone(app)])
            })
            .collect();
        for (app, repository) in pushes::repositories(view)? {
            if used.contains(&app) || apps::get(view, &app)?.is_some_and(|row| !row.deleting) {
                snapshot.kept.insert(app, repository.refs);
                continue;
            }
            let release = |pack| {
                Command::Files(files::Command::Release {
                    holder: pushes::holder(&app, pack),
                })
            };
            let commands = repository
                .packs
                .into_iter()
                .map(release)
                .chain([Command::Pushes(pushes::Command::Drop { app: app.clone() })]);
            snapshot.leftovers.push((app.clone(), commands.collect()));
        }
        Ok(snapshot)
    }
}

fn has_site_credentials(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    Ok(teams::has_site_credentials(
        &teams::credential_teams(view)?,
        &teams::team_of(view, app)?,
    ))
}

fn read_statuses(
    view: &dyn View,
    app: &Name,
    row: &App,
) -> Result<Vec<(RolloutNumber, Status, Millis)>, Fault> {
    let mut statuses = Vec::new();
    let Some(declared_forge) = row.spec.delivery.push.report else {
        return Ok(statuses);
    };
    for (number, rollout) in instances::rollouts(view, app, None, 3)?.items.into_iter().rev() {
        let (Kind::Deploy { spec, .. }, Some(commit), Some(last)) =
            (rollout.kind, rollout.commit, rollout.trail.last())
        else {
            continue;
        };
        // The commit belongs to the repository that the rollout fetched, which may no longer be the declared one.
        let spec = match rollout.release {
            Some(release) => releases::get(view, app, release)?.map(|release| release.spec),
            None => spec.map(|spec| *spec),
        };
        let Some(spec) = spec else { continue };
        let forge = if spec.origin().has_commits_of(&row.spec.source) {
            Some(declared_forge)
        } else if spec.origin().has_commits_of(&spec.source) {
            spec.delivery.push.report
        } else {
            None
        };
        let has_login = spec.login_secret.is_some() || has_site_credentials(view, app)?;
        if let (Some(forge), Some(repository), true) = (forge, spec.origin().repository(), has_login) {
            let status = Status {
                app: app.clone(),
                forge,
                repository: repository.to_owned(),
                login_secret: spec.login_secret.clone(),
                commit,
                state: rollout.step.into(),
            };
            statuses.push((number, status, last.at));
        }
    }
    Ok(statuses)
}

impl Pushes {
    pub(crate) fn new(git: Arc<Git>, reader: Arc<dyn Reader>, proposer: Arc<dyn Proposer>) -> Self {
        Pushes {
            git,
            reader,
            proposer,
            manifest_applier: ManifestApplier::default(),
            term: Term::default(),
        }
    }

    fn snapshot(&mut self, pass: &Pass) -> Arc<Snapshot> {
        let Term {
            sources,
            snapshot,
            credential_teams,
            ..
        } = &mut self.term;
        pass.read(|view| {
            if std::mem::replace(credential_teams, teams::credential_teams(view)?) != *credential_teams {
                *sources = PerApp::default();
            }
            let before = sources.revision();
            let has_changed = sources.refresh(view, |app, row| Source::read(view, app, row))?;
            // Leftovers belong to no source.
            let is_current = |known: &Arc<Snapshot>| {
                !has_changed && (known.leftovers.is_empty() || before == sources.revision())
            };
            let current = match snapshot.take().filter(is_current) {
                Some(known) => known,
                None => Arc::new(Snapshot::read(view, sources.values())?),
            };
            Ok(Arc::clone(snapshot.insert(current)))
        })
    }

    async fn take(&mut self, pass: &Pass, steps: Vec<Step>) -> Result<(), PassError> {
        let mut before = std::mem::take(&mut self.term.refused);
        for (app, commands) in steps {
            if let Some(waiting) = before
                .remove(&app)
                .filter(|(same, until, _)| *same == commands && pass.now() < *until)
            {
                self.term.refused.insert(app, waiting);
            } else if let Outcome::Refused { refusal, .. } =
                pass.propose(Command::Batch(commands.clone())).await?
            {
                let reason = match refusal {
                    onward_statemachine::Refusal::Batch { refusal, .. } => refusal.to_string(),
                    other => other.to_string(),
                };
                self.term
                    .refused
                    .insert(app, (commands, Millis(pass.now().0 + RETRY_MS), reason));
            }
        }
        Ok(())
    }

    /// Starts sending the next status that a git server has not received.
    fn report_next(&mut self, snapshot: &Snapshot, now: Millis) {
        let Term {
            last_reported,
            failed_reports,
            reports_in_flight,
            ..
        } = &mut self.term;
        let recent = Vec::from_iter(
            snapshot
                .statuses
                .iter()
                .filter(|(_, _, at)| now.since(*at) < REPORT_WITHIN_MS),
        );
        last_reported.retain(|(app, number), _| {
            recent
                .iter()
                .any(|(other, status, _)| (app, number) == (&status.app, other))
        });
        failed_reports.retain(|app, _| recent.iter().any(|(_, status, _)| status.app == *app));
        let due = recent.into_iter().filter(|(number, status, _)| {
            last_reported.get(&(status.app.clone(), *number)) != Some(&status.state)
                && failed_reports
                    .get(&status.app)
                    .is_none_or(|(until, _)| *until <= now)
        });
        // Apps whose last report failed come last, so that an unresponsive server does not starve the others.
        let due = due.min_by_key(|(_, status, _)| failed_reports.get(&status.app).map(|(until, _)| *until));
        if let Some((number, status, _)) = due.cloned()
            && reports_in_flight.is_empty()
        {
            let git = self
                .git
                .logged_in(&status.repository, status.login_secret.as_deref());
            reports_in_flight.spawn(async move {
                let sent = status.send(&git).await;
                (number, status, sent)
            });
        }
    }
}

/// Withholds the deploy of a new commit until its `onward.yaml` has been applied, and then ties the deploy to that commit.
fn hold_for_manifest(
    pass: &Pass,
    (manifests, applier): (&mut Manifests, &ManifestApplier),
    (Watcher { app, spec, .. }, refs): (&Watcher, &Refs),
    steps: &mut Vec<Step>,
) {
    let commit = pushes::declared_ref(spec, |name| refs.contains_key(name)).and_then(|name| refs.get(&name));
    let first = steps
        .last_mut()
        .filter(|(of, _)| of == app)
        .and_then(|(_, commands)| commands.first_mut());
    let (Some(Command::Instances(instances::Command::Deploy { reference, .. })), Some(commit)) =
        (first, commit)
    else {
        return manifests.forget(app);
    };
    if !spec.fetches_manifest(app)
        || pass
            .read(|view| instances::rolled_back(view, app))
            .contains(commit)
    {
        manifests.forget(app);
    } else if manifests.is_applied(applier, app, commit) {
        *reference = Some(commit.to_string());
    } else {
        steps.pop();
    }
}

/// Whether a step deletes a preview whose expiry a restore has paused.
fn is_paused_expiry(view: &dyn View, (app, commands): &Step) -> Result<bool, Fault> {
    if !matches!(commands[..], [Command::Apps(apps::Command::Delete { .. })]) {
        return Ok(false);
    }
    recovery::Work::of_preview(view, app)?.map_or(Ok(false), |(work, _)| recovery::is_paused(view, &work))
}

impl Applier for Pushes {
    const NAME: &'static str = "pushes";
    const ACTOR: &'static str = "applier:pushes";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        self.term.applied = pass.status.applied;
        let (snapshot, now, none) = (self.snapshot(pass), pass.now(), Refs::new());
        self.term.polls.start(&self.git, &snapshot.demands);
        let mut steps = snapshot.leftovers.clone();
        let mut missing_refs = Vec::new();
        for watcher in &snapshot.watchers {
            let refs = match watcher.spec.source.pushed_to() {
                Some(app) => Some(snapshot.kept.get(&app).unwrap_or(&none)),
                None => watcher
                    .upstream
                    .as_ref()
                    .and_then(|upstream| self.term.polls.refs(upstream)),
            };
            if let Some(refs) = refs {
                let mut planned = plan::plan(watcher, refs, now);
                let manifests = (&mut self.term.manifests, &self.manifest_applier);
                hold_for_manifest(pass, manifests, (watcher, refs), &mut planned);
                steps.extend(planned);
            }
            missing_refs.extend(refs.and_then(|refs| plan::missing_ref(watcher, refs)));
        }
        steps.retain(|step| !pass.read(|view| is_paused_expiry(view, step)));
        self.take(pass, steps).await?;
        self.report_next(&snapshot, now);
        let Term {
            polls,
            manifests,
            refused,
            failed_reports,
            ..
        } = &self.term;
        let failed_polls = snapshot
            .watchers
            .iter()
            .filter_map(|Watcher { app, upstream, .. }| {
                let upstream = upstream.as_ref()?;
                let error = polls.error(upstream)?;
                Some(AppAlarm::PollFailed {
                    app: app.clone(),
                    url: upstream.url.clone(),
                    error: error.to_string(),
                })
            });
        let refused = refused.iter().map(|(app, (.., why))| AppAlarm::PushRefused {
            app: app.clone(),
            reason: why.clone(),
        });
        let unapplied = snapshot.watchers.iter().filter_map(|Watcher { app, .. }| {
            Some(AppAlarm::PushRefused {
                app: app.clone(),
                reason: manifests.failure(app)?.to_owned(),
            })
        });
        let failed_reports = failed_reports
            .iter()
            .map(|(app, (_, why))| AppAlarm::StatusNotReported {
                app: app.clone(),
                error: why.clone(),
            });
        pass.set_alarms(
            failed_polls
                .chain(refused)
                .chain(unapplied)
                .chain(failed_reports)
                .chain(missing_refs),
        );
        Ok(Next::new("waiting for pushes"))
    }

    fn step_down(&mut self) {
        self.term = Term::default();
    }

    async fn woken(&mut self) {
        let Term {
            applied,
            sources,
            snapshot,
            polls,
            manifests,
            last_reported,
            failed_reports,
            reports_in_flight,
            ..
        } = &mut self.term;
        if snapshot.is_none() {
            return std::future::pending().await;
        }
        tokio::select! {
            () = polls.next() => {}
            () = manifests.next() => {}
            Some(Ok((number, Status { app, state, .. }, sent))) = reports_in_flight.join_next() => match sent {
                Ok(()) => {
                    failed_reports.remove(&app);
                    last_reported.insert((app, number), state);
                }
                Err(why) => {
                    failed_reports.insert(app, (Millis(self.proposer.now().0 + RETRY_MS), why));
                }
            },
            () = deployments_changed(&*self.reader, *applied, Some(sources.revision())) => {}
        }
    }
}
