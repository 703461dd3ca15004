//! What an agent may read and report, as pure functions of its assignment.

use onward_runner::{
    AssignedApp, AssignedRelease, Assignment, DataLocation, DataTask, InstanceReport, Report,
};
use onward_statemachine::deployments::apps::{Env, EnvValue, Name, Source, Spec};
use onward_statemachine::deployments::data::REPORTED_MAX;
use onward_statemachine::deployments::instances::Kind;
use onward_statemachine::files::Digest;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Hides the data directories that an agent may not claim. A claim pins an app to the agent, and so gives it the app's secrets.
/// `store` is the ID of the agent's directory for app data.
pub(crate) fn restrict(assignment: &Assignment, store: Option<Uuid>) -> Assignment {
    let mut restricted = Assignment {
        is_restricted: true,
        ..assignment.clone()
    };
    restricted
        .own_data
        .retain(|_, location| !matches!(location, DataLocation::Lost(data) if Some(data.store) != store));
    restricted
}

/// The spec that the app's step deploys, until it has a release.
fn deployed(app: &AssignedApp) -> Option<&Spec> {
    match &app.step.as_ref()?.rollout.kind {
        Kind::Deploy { spec, .. } => spec.as_deref(),
        _ => None,
    }
}

fn secrets_in(env: &Env) -> impl Iterator<Item = String> {
    env.values().filter_map(EnvValue::secret).map(str::to_owned)
}

/// The permissions of one agent.
pub(crate) struct Permissions {
    /// The result of [`restrict`].
    pub(crate) assignment: Assignment,
    /// The releases in which it was told to run one-off commands.
    pub(crate) one_off: Vec<(Name, AssignedRelease)>,
}

impl Permissions {
    /// Whether the agent runs the app, or a command in it.
    pub(crate) fn runs(&self, name: &Name) -> bool {
        self.assignment.apps.get(name).is_some_and(|app| app.runs_here())
            || self.one_off.iter().any(|(app, _)| app == name)
    }

    /// The specs that the agent may be building now, each with its app.
    fn builds(&self) -> Vec<(&Name, &Spec)> {
        if self.assignment.never_builds {
            return Vec::new();
        }
        let mut specs = Vec::from_iter(self.one_off.iter().map(|(name, it)| (name, &it.release.spec)));
        for (name, app) in self.assignment.apps.iter() {
            let of_step = app.step.as_ref().and_then(|step| step.rollout.release);
            let launched = app
                .instances
                .keys()
                .filter(|id| app.launches.contains(&id.ordinal))
                .map(|id| id.release);
            let releases = of_step
                .into_iter()
                .chain(launched)
                .chain(app.jobs.values().map(|run| run.release));
            let released = releases.filter_map(|number| Some(&app.release(number)?.spec));
            specs.extend(released.chain(deployed(app)).map(|spec| (name, spec)));
        }
        specs
    }

    /// The sources of the agent's current builds.
    pub(crate) fn sources(&self) -> Vec<&Source> {
        self.builds().into_iter().map(|(_, spec)| spec.origin()).collect()
    }

    /// Whether the agent is building this app, or an app whose code was promoted from it, from this archive.
    pub(crate) fn builds_archive(&self, owner: &Name, archive: &str) -> bool {
        self.builds().into_iter().any(|(app, spec)| {
            let is_owner = app == owner
                || spec
                    .lineage
                    .taken
                    .as_ref()
                    .is_some_and(|taken| taken.app == *owner);
            is_owner && matches!(spec.origin(), Source::Archive { file, .. } if file == archive)
        })
    }

    /// Whether the agent runs this app with files from this archive.
    pub(crate) fn mounts_archive(&self, name: &Name, archive: &str) -> bool {
        let assigned = self.assignment.apps.get(name).into_iter();
        let assigned = assigned.flat_map(|app| {
            app.releases
                .values()
                .map(|it| &it.release.spec)
                .chain(deployed(app))
        });
        let one_off = self
            .one_off
            .iter()
            .filter(|(app, _)| app == name)
            .map(|(_, it)| &it.release.spec);
        assigned.chain(one_off).any(|spec| {
            !spec.container.options.mounts.is_empty() && spec.archives().any(|file| file == archive)
        })
    }

    /// The secrets in the environments of what the agent runs or builds, by app.
    pub(crate) fn secrets(&self) -> BTreeMap<&Name, BTreeSet<String>> {
        let mut all: BTreeMap<&Name, BTreeSet<String>> = BTreeMap::new();
        for (name, app) in self.assignment.apps.iter().filter(|(_, app)| app.runs_here()) {
            let released = app.releases.values().map(|it| &it.release.spec);
            let secrets = released.chain(deployed(app)).flat_map(Spec::runtime_secrets);
            all.entry(name).or_default().extend(secrets.map(str::to_owned));
        }
        for (name, it) in &self.one_off {
            let secrets = it.release.spec.runtime_secrets();
            all.entry(name).or_default().extend(secrets.map(str::to_owned));
        }
        for (name, spec) in self.builds() {
            let names = all.entry(name).or_default();
            names.extend(secrets_in(&spec.build_env));
            names.extend(spec.login_secret.clone());
            let taken = spec.lineage.taken.iter();
            names.extend(taken.flat_map(|taken| secrets_in(&taken.inputs.env)));
        }
        all
    }

    pub(crate) fn takes_backup(&self) -> bool {
        let mut apps = self.assignment.apps.values();
        apps.any(|app| matches!(app.data_task, Some(DataTask::Backup { .. })))
            || self.assignment.own_data.keys().any(|app| self.archives_wal(app))
    }

    pub(crate) fn archives_wal(&self, app: &Name) -> bool {
        self.assignment
            .catalog
            .get(app)
            .is_some_and(|entry| entry.serves_addon)
            && matches!(self.assignment.data(app), DataLocation::Here(_))
    }

    /// The apps that the agent backs up or restores.
    pub(crate) fn data_tasks(&self) -> impl Iterator<Item = &Name> {
        self.assignment
            .apps
            .iter()
            .filter(|(_, app)| app.data_task.is_some())
            .map(|(name, _)| name)
    }

    /// The app into which the agent restores this backup.
    pub(crate) fn restored_app(&self, digest: Digest) -> Option<&Name> {
        let mut apps = self.assignment.apps.iter();
        let found = apps.find(|(_, app)| matches!(&app.data_task, Some(DataTask::Restore { backup, .. }) if backup.digest == digest));
        found.map(|(name, _)| name)
    }

    /// Whether a report concerns the agent's own work.
    pub(crate) fn may_report(&self, report: &Report) -> bool {
        let app = |name: &Name| self.assignment.apps.get(name);
        let step = |name: &Name| app(name)?.step.as_ref();
        let task = |name: &Name| app(name)?.data_task.as_ref();
        let builds = |name: &Name| step(name).is_some() && !self.assignment.never_builds;
        match report {
            // Their commands name the reporting node, which the state machine checks.
            Report::Offer(..)
            | Report::Disk { .. }
            | Report::StepDone { .. }
            | Report::StepFailed { .. }
            | Report::BuildHandedBack { .. }
            | Report::BuildFinished { .. } => true,
            Report::Instances(reports) => reports.len() <= InstanceReport::BATCH_MAX,
            Report::SourceDetected { step, .. } => builds(&step.app),
            Report::ArchiveUsed { app, .. } => step(app).is_some(),
            Report::SourceFetched { app, .. } | Report::CommitRead { app, .. } => builds(app),
            Report::BuildStarted { app, build } => {
                step(app).is_some_and(|step| step.rollout.build == Some(*build))
            }
            Report::ReleasePrepared { app, rollout, .. } => {
                step(app).is_some_and(|step| step.number == *rollout && !step.is_delegated)
            }
            Report::InstanceUnhealthy { id, .. } | Report::InstanceRestarted { id } => {
                self.assignment.instance(id).is_some()
            }
            Report::Note { id, .. } => self.assignment.instance(id).is_some(),
            Report::DrainLingers { app: name, .. } => app(name).is_some_and(|app| !app.instances.is_empty()),
            Report::JobFinished { app: name, run, .. } => {
                app(name).is_some_and(|app| app.jobs.contains_key(run))
            }
            Report::DataFound { app, .. } | Report::DataGone { app, .. } => {
                self.assignment.catalog.contains_key(app)
                    && *self.assignment.data(app) != DataLocation::OtherNode
            }
            Report::BackupStarted { app }
            | Report::BackupTaken { app, .. }
            | Report::PackStored { app, .. }
            | Report::BackupStored { app, .. } => {
                matches!(task(app), Some(DataTask::Backup { .. }))
            }
            Report::BackupRestored { app, .. } | Report::BackupUnpacked { app, .. } => {
                matches!(task(app), Some(DataTask::Restore { .. }))
            }
            // The report claims nothing, and only a user can switch to one of its directories.
            Report::DataDirectories { directories, .. } => directories.len() <= REPORTED_MAX,
            Report::WalArchived { app, .. }
            | Report::SegmentsArchived { app, .. }
            | Report::BehindArchive { app }
            | Report::Replayed { app, .. } => self.archives_wal(app),
            Report::DataTaskFailed { app, .. } => task(app).is_some(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_runner::CatalogEntry;
    use onward_statemachine::deployments::apps::SourceId;
    use onward_statemachine::deployments::releases::{self, Release};
    use onward_statemachine::deployments::{builds, instances::RolloutNumber};
    use onward_statemachine::{Generation, Millis, Revision};
    use std::sync::Arc;

    fn name(text: &str) -> Name {
        Name(text.into())
    }

    /// A release with one secret for running and one for building, both named after the app.
    fn release(app: &str) -> AssignedRelease {
        let env = |purpose: &str| [("KEY".into(), EnvValue::Secret(format!("{app}-{purpose}")))].into();
        let source = Source::Repository {
            url: "https://git.test/app".into(),
            reference: "main".into(),
        };
        let release = Release {
            build: builds::Number(1),
            commit: SourceId::parse(&"0".repeat(40)).unwrap(),
            reference: "main".into(),
            spec: Spec {
                env: env("run"),
                build_env: env("build"),
                ..Spec::of(source)
            },
            generation: Generation(1),
            rollout: RolloutNumber(1),
            created: Revision(1),
            created_at: Millis(0),
        };
        AssignedRelease {
            release: release.into(),
            built_on: Vec::new(),
        }
    }

    fn app(app: &str, data_task: Option<DataTask>) -> (Name, Arc<AssignedApp>) {
        let assigned = AssignedApp {
            declared: release(app).release.spec.clone().into(),
            is_draining: false,
            launches: [].into(),
            gpus: [].into(),
            tasks: [].into(),
            is_contained: false,
            releases: [(releases::Number(1), release(app))].into(),
            instances: [].into(),
            rollout: None,
            step: None,
            abandoned_build: None,
            jobs: [].into(),
            data_task,
        };
        (name(app), assigned.into())
    }

    /// The agent backs up `here`, once built `built`, and has nothing to do with `other`.
    fn permissions() -> Permissions {
        let backup = DataTask::Backup {
            requested: Revision(1),
            instance: None,
        };
        let assignment = Assignment {
            apps: Arc::new([app("here", Some(backup)), app("built", None)].into()),
            catalog: Arc::new(
                ["here", "built", "other"]
                    .map(|app| (name(app), CatalogEntry::default()))
                    .into(),
            ),
            ..Assignment::default()
        };
        Permissions {
            assignment: restrict(&assignment, None),
            one_off: Vec::new(),
        }
    }

    fn secrets(permissions: &Permissions) -> Vec<String> {
        permissions.secrets().into_values().flatten().collect()
    }

    #[test]
    fn an_agent_reads_only_the_secrets_of_its_work() {
        let mut permissions = permissions();
        assert_eq!(secrets(&permissions), ["here-run"]);
        permissions.one_off.push((name("other"), release("other")));
        assert_eq!(secrets(&permissions), ["here-run", "other-build", "other-run"]);
        permissions.assignment.never_builds = true;
        assert_eq!(secrets(&permissions), ["here-run", "other-run"]);
        assert!(permissions.sources().is_empty());
    }

    #[test]
    fn an_agent_reports_only_on_its_work() {
        let permissions = permissions();
        for (app, expected) in [("here", true), ("built", false), ("other", false)] {
            let reports = [
                Report::BackupStarted { app: name(app) },
                Report::DataGone {
                    app: name(app),
                    store: Uuid::nil(),
                },
            ];
            for report in reports {
                assert_eq!(permissions.may_report(&report), expected, "{report:?}");
            }
        }
    }
}
