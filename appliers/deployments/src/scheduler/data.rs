//! Plans the next step for an app's data: backups, the steps of restores and moves, evacuation and failover.

use super::plan::{Observed, Planner};
use crate::state::App;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    self, Absence, BackupCommand, DirectoryCommand, Load, LoadOutcome, LoadStep, Operation, Purpose,
    Restoring, StartFailure, VerifyOutcome, Work,
};
use onward_statemachine::deployments::instances;
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::{Command, Millis, NodeId, Revision};

/// How long a failover or a first backup that has failed waits for its next try, in ms.
const AGAIN_MS: u64 = 60_000;
/// The maximum time before a failed backup is retried, in ms.
const RETRY_MS: u64 = 15 * 60_000;
/// How long a load may wait for its hook, in ms. The app keeps writing meanwhile.
const LOAD_DELAY_MS_MAX: u64 = 60_000;

pub(super) fn plan(planner: &mut Planner<'_>, name: &Name, app: &App) {
    if app.group.is_some() {
        return;
    }
    let mut step = Step {
        observed: planner.observed,
        planner,
        name,
        app,
    };
    let commands = [step.absence(), step.next(), step.verify()];
    for command in commands.into_iter().flatten() {
        planner.push(name, command);
    }
}

/// Whether the app's data needs nothing before its next backup.
pub(super) fn is_settled(planner: &Planner<'_>, app: &App) -> bool {
    app.admits(Work::Maintenance)
        && app
            .home()
            .is_none_or(|node| planner.placer.takes_work(node).is_ok())
}

/// Whether a restore or a switch needs a node that is unreachable or outdated. The app is not stopped for it.
pub(super) fn is_about_to_fail(observed: &Observed, app: &App) -> bool {
    let node = app.backups.restoring.as_ref().and_then(|it| it.node);
    app.backups.holds_app()
        && matches!(
            app.directories.operation,
            Some(Operation::SaveCopy(_) | Operation::Unpack { .. } | Operation::Switch { .. })
        )
        && (app.is_destination_outdated || node.is_some_and(|node| !observed.in_contact(node)))
}

struct Step<'a, 'b> {
    planner: &'a mut Planner<'b>,
    observed: &'b Observed,
    name: &'a Name,
    app: &'a App,
}

impl Step<'_, '_> {
    /// The node with the app's data, if it is reachable.
    fn home(&self) -> Option<NodeId> {
        self.app.home().filter(|node| self.observed.in_contact(*node))
    }

    /// The best node for the app's data, other than its present one.
    fn destination(&self) -> Option<NodeId> {
        let process = self.app.process(&self.app.next);
        self.planner.placer.for_data(self.app, &process)
    }

    fn absence(&self) -> Option<Command> {
        let node = self.app.home().filter(|_| self.planner.can_revert)?;
        let recorded = self.app.directories.absence;
        let is_known = self.observed.contacts.contains_key(&node)
            || self.planner.placer.nodes.agents.contains_key(&node);
        let absence = match recorded {
            _ if self.observed.in_contact(node) => None,
            Some(Absence::NotRejoined) => recorded,
            _ => (!is_known).then_some(Absence::Removed),
        };
        (absence != recorded).then(|| DirectoryCommand::SetAbsence { absence }.on(self.name))
    }

    fn next(&mut self) -> Option<Command> {
        let app = self.app;
        if let Some(asked) = app
            .backups
            .asked
            .filter(|_| !is_about_to_fail(self.observed, app) && app.directories.saved_copy().is_none())
        {
            if app.is_idle_member() && !app.is_starting() && !app.has_stand_in() && self.home().is_some() {
                let reason = "backup failed: this member of a replicated database is not running, and no primary can take its place";
                return Some(self.fail(asked, reason));
            }
            let reason = if app.is_external && !app.running {
                format!(
                    "backup failed: the add-on's service app is stopped; run `onward app start {}`",
                    self.name
                )
            } else if let Some(node) = app.home() {
                format!("backup failed: node {node}, which stores the app's data, is unreachable")
            } else {
                "backup failed: the app has no data".to_owned()
            };
            let has_failed =
                self.home().is_none() && !app.has_stand_in() && !mutant::on(Mutant::BackupAwaitsLostNode);
            return has_failed.then(|| self.fail(asked, &reason));
        }
        match (&app.directories.operation, &app.backups.restoring) {
            (&Some(Operation::Trial { purpose, since, .. }), _) => self.trial(purpose, since),
            (Some(Operation::Load(load)), _) => self.load(load),
            (Some(Operation::Revert { .. }), Some(restoring)) => self.once_stopped(restoring),
            (operation, Some(restoring)) => self.restore(operation.as_ref(), restoring),
            (None, None) if self.home().is_none() && app.has_stand_in() => self.back_up(),
            (_, None) if self.home().is_none() => self.fail_over(),
            (None, None) if app.is_external && app.directories.problem().is_some() => {
                let app = self.name.clone();
                Some(Command::AppData(data::Command::GiveUp { app }))
            }
            (_, None) => self.evacuate().or_else(|| self.back_up()),
        }
    }

    fn fail(&self, asked: Revision, reason: &str) -> Command {
        let reason = reason.to_owned();
        BackupCommand::Fail { asked, reason }.on(self.name)
    }

    fn once_stopped(&self, restoring: &Restoring) -> Option<Command> {
        let app = self.app;
        let since = restoring.since;
        (app.is_idle() && app.rollout.is_none()).then(|| DirectoryCommand::Stopped { since }.on(self.name))
    }

    /// The steps before the switch. `operation` is `None` below feature level 12.
    fn restore(&mut self, operation: Option<&Operation>, restoring: &Restoring) -> Option<Command> {
        let app = self.app;
        if restoring.is_loaded {
            let is_to_start =
                app.running && app.serving.release.is_some() && !app.serves() && !app.is_asleep();
            let is_lost = restoring.node.is_some_and(|node| !self.observed.in_contact(node));
            return (is_lost || !is_to_start).then(|| BackupCommand::Resumed.on(self.name));
        }
        let fail =
            |reason: String| Some(self.fail(restoring.since, &format!("{reason}; nothing was changed")));
        if let Some(node) = restoring.node.filter(|node| !self.observed.in_contact(*node)) {
            return fail(format!("node {node} is unreachable"));
        }
        if let Some(Operation::Unpack { purpose } | Operation::Switch { purpose, .. }) = operation
            && matches!(purpose, Purpose::Failover { .. })
            && let Some(node) = self.home()
        {
            return fail(format!(
                "the failover was canceled, because node {node} has returned"
            ));
        }
        if let Some(Operation::Switch { .. }) = operation {
            return self.once_stopped(restoring);
        }
        if let Some(node) = restoring.node {
            if app.is_destination_outdated {
                return fail(format!(
                    "agent {node} must be upgraded first, or choose another node"
                ));
            }
            return None;
        }
        if self.home().is_some_and(|home| self.may_have_failed(home)) {
            return None;
        }
        match self.home().or_else(|| self.destination()) {
            None => fail(
                "no node can run the app; check its node selector and resources with `onward app get`"
                    .to_owned(),
            ),
            Some(node) if self.planner.can_choose_node => Some(
                DirectoryCommand::ChooseNode {
                    since: restoring.since,
                    node,
                }
                .on(self.name),
            ),
            node => {
                let backup = restoring.backup;
                Some(BackupCommand::Restore { backup, node }.on(self.name))
            }
        }
    }

    /// A node that has only just failed still counts as reachable. One that stops the app shows that it works. The app is not
    /// stopped for an outdated agent, which may be unable to restore it.
    fn may_have_failed(&self, home: NodeId) -> bool {
        let agent = self.planner.placer.nodes.agents.get(&home);
        self.planner.can_choose_node && !self.app.is_idle() && agent.is_none_or(|it| !it.is_outdated())
    }

    /// The first replica that serves or fails decides.
    fn trial(&self, purpose: Purpose, since: Revision) -> Option<Command> {
        let app = self.app;
        let commit = Some(DirectoryCommand::Commit { since }.on(self.name));
        if app.serves() {
            return commit;
        }
        if !app.running && app.tries_version {
            let reason = format!(
                "another version cannot be deployed until you run `onward app start {}`",
                self.name
            );
            let reason = StartFailure::Rollout(reason);
            return Some(DirectoryCommand::Revert { since, reason }.on(self.name));
        }
        if !app.running || app.serving.release.is_none() {
            if !purpose.is_dump() {
                return commit;
            }
            // Only a replica can load the dump, so the trial lasts until the app starts.
            return app
                .backups
                .restoring
                .as_ref()
                .map(|_| BackupCommand::Resumed.on(self.name));
        }
        let restart = app.rollout.as_ref().map(|(_, rollout)| rollout);
        let failed = restart.filter(|it| (it.kind.runs_again() || app.tries_version) && it.failures > 0);
        let reason = if let Some(rollout) = failed {
            StartFailure::Rollout(rollout.reason.clone().unwrap_or_default())
        } else if let Some(failure) = app.services.as_ref().and_then(|it| it.failure.clone()) {
            StartFailure::Rollout(failure)
        } else if self.home().is_none() {
            StartFailure::Unreachable(app.home()?)
        } else if !self.planner.pending.is_empty() {
            StartFailure::Rollout(self.planner.pending.join("; "))
        } else {
            let wake = instances::Command::Wake {
                app: self.name.clone(),
                cause: "a check of its new data".to_owned(),
            };
            return app.is_asleep().then_some(Command::Instances(wake));
        };
        Some(DirectoryCommand::Revert { since, reason }.on(self.name))
    }

    /// The add-on applier loads the dump. This only ends a load that it cannot finish.
    fn load(&self, load: &Load) -> Option<Command> {
        let runs = self
            .app
            .serving
            .active
            .iter()
            .any(|it| self.observed.in_contact(it.node))
            || self.app.has_acting_primary();
        let since = load.since;
        let command = match load.step {
            LoadStep::Ready { at } if !runs || self.observed.now.since(at) > LOAD_DELAY_MS_MAX => {
                DirectoryCommand::ExpireLoad { since }
            }
            LoadStep::Started if !runs => DirectoryCommand::FinishLoad {
                since,
                outcome: LoadOutcome::Interrupted,
                details: String::new(),
            },
            _ => return None,
        };
        Some(command.on(self.name))
    }

    fn fail_over(&self) -> Option<Command> {
        let (app, observed) = (self.app, self.observed);
        let data = app.data.as_ref()?;
        // Any other node is absent on purpose, or has not had the chance to return, and its data is intact.
        let is_in_service = self.planner.placer.nodes.agents.contains_key(&data.node)
            || (observed.contacts.contains_key(&data.node) && !observed.observers.contains(&data.node));
        let has_failed =
            (is_in_service && app.directories.absence.is_none()) || observed.abandoned.contains(&data.node);
        let waiting_since = data.waiting_since?;
        let is_due_at = |time: Millis| time.since(waiting_since) >= observed.lost_after_ms;
        // Any other failure from before the failover was due is of another operation, and is no reason to back off.
        let failed_at = app
            .backups
            .failure
            .as_ref()
            .map(|(at, _)| *at)
            .filter(|at| is_due_at(*at));
        let failed_at = failed_at.or(app.directories.unusable_at(&app.backups));
        let is_due = is_due_at(observed.now) && failed_at.is_none_or(|at| observed.now.since(at) >= AGAIN_MS);
        if !(app.running
            && app.backup.failover
            && !app.is_external
            && app.member.is_none()
            && has_failed
            && is_due)
        {
            return None;
        }
        let backup = Some(app.directories.failover_backup(&app.backups)?.number);
        let node = self.destination()?;
        Some(if self.planner.can_revert {
            DirectoryCommand::FailOver { node }.on(self.name)
        } else {
            let node = Some(node);
            BackupCommand::Restore { backup, node }.on(self.name)
        })
    }

    fn evacuate(&mut self) -> Option<Command> {
        let (name, app) = (self.name, self.app);
        let home = self.home().filter(|_| self.planner.can_revert && !app.deleting)?;
        let is_observer = self.observed.observers.contains(&home);
        if !is_observer && !self.planner.placer.nodes.drained.contains(&home) {
            return None;
        }
        if !app.directories.is_leaving && !app.is_external {
            if is_observer {
                self.planner.plan.alarms.push(AppAlarm::DataOnObserver {
                    app: name.clone(),
                    node: home,
                });
            }
            return None;
        }
        if super::members::successor(self.planner, name, app).is_some() {
            return None;
        }
        let Some(node) = self.destination() else {
            self.planner.plan.alarms.push(AppAlarm::DataCannotMove {
                app: name.clone(),
                node: home,
            });
            return None;
        };
        // Each app is stopped while it moves, so the apps of one node take turns.
        self.planner
            .evacuating
            .insert(home)
            .then(|| BackupCommand::Move { node }.on(name))
    }

    /// Whether a time has come. If not, the app is planned again then.
    fn is_due(&mut self, at: Millis) -> bool {
        if self.observed.now < at {
            self.planner.wake(at);
        }
        self.observed.now >= at
    }

    /// Whether the app runs an add-on whose database does not exist yet, or whose server is about to restart.
    fn is_being_set_up(&self) -> bool {
        self.app.addon.as_ref().is_some_and(|addon| {
            !addon.has_been_ready()
                || (addon.state == addons::State::Creating && addon.failure.is_none())
                || (self.app.rollout.is_some() && !self.app.has_stand_in())
                || self
                    .app
                    .member
                    .as_ref()
                    .is_some_and(|it| !it.group.accepts_writes())
        })
    }

    fn verify(&mut self) -> Option<Command> {
        let app = self.app;
        let runs = (self.home().is_some() && !app.serving.active.is_empty()) || app.has_acting_primary();
        if let Some(verifying) = app.directories.verifying {
            let interrupt = DirectoryCommand::FinishVerification {
                since: verifying.since,
                outcome: VerifyOutcome::Interrupted,
                details: String::new(),
            };
            return (!runs).then(|| interrupt.on(self.name));
        }
        let is_busy = !app.admits(Work::Maintenance);
        if app.addon.is_none() || !self.planner.can_revert || !runs || is_busy || self.is_being_set_up() {
            return None;
        }
        let (backup, at) = app.directories.next_verification(&app.backups)?;
        self.is_due(at)
            .then(|| DirectoryCommand::Verify { backup }.on(self.name))
    }

    fn back_up(&mut self) -> Option<Command> {
        let app = self.app;
        let every_ms = u64::from(app.backup.every_s?) * 1000;
        let failed_at = app.backups.failure.as_ref().map(|(at, _)| *at);
        let stored_at = app.backups.kept.last().map(|backup| backup.at);
        let last = stored_at.max(failed_at);
        // Imported data is backed up immediately, and so is data whose WAL has no base.
        let imported = app
            .directories
            .last_import
            .as_ref()
            .filter(|it| it.end.outcome == LoadOutcome::Loaded);
        let lacks_base = app.backup.run.is_some()
            && (app.needs_base
                || (app.directories.lacks_base_since().is_some()
                    && !app.directories.archives_in_vain(&app.backups)));
        // A failed primary may have taken WAL with it that the new one no longer has.
        let failed_over_at = app.member.as_ref().and_then(|it| it.group.failed_over_at);
        let changed_at = imported.map(|it| it.at).max(failed_over_at);
        let covered_at = stored_at.filter(|at| !lacks_base && changed_at <= Some(*at));
        let retry_ms = if covered_at.is_some() { RETRY_MS } else { AGAIN_MS };
        let retry_at = failed_at.map(|at| at.plus(every_ms.min(retry_ms)));
        let due = covered_at.map(|at| at.plus(every_ms)).max(retry_at);
        if self.is_being_set_up() || !self.is_due(due.unwrap_or_default()) {
            return None;
        }
        // An app that sleeps gets one more backup, for what it wrote before.
        let slept_at = app
            .scaling
            .as_ref()
            .filter(|_| app.is_asleep() && app.live.is_empty())
            .map(|it| it.since);
        let is_in_use = !app.serving.active.is_empty()
            || app.has_stand_in()
            || app.services.as_ref().is_some_and(|it| it.any_serves);
        (is_in_use || slept_at > last).then(|| BackupCommand::Ask.on(self.name))
    }
}
