//! The first two steps of a rollout: its commit is fetched, and built unless that was done before.

use super::{Attempt, StepEnd};
use crate::artifacts::{Artifact, Artifacts, source_inputs};
use crate::commands::Commands;
use crate::detection::Detector;
use crate::failure::Failure;
use crate::mounts::MountRequest;
use crate::private_names::PrivateNames;
use crate::programs::Programs;
use crate::sources::{Code, Sources};
use crate::{Link, Receipt, Report, addons};
use onward_node::CallError;
use onward_runner_drivers::Program;
use onward_runner_host::data::base_of;
use onward_runner_host::hooks::Hook;
use onward_statemachine::deployments::apps::{Findings, Name, Source, SourceId, Spec, VolumePath};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::instances::{Kind, Progress};
use std::path::Path;
use std::sync::Arc;

pub(crate) struct Releaser {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) sources: Arc<Sources>,
    pub(crate) artifacts: Arc<Artifacts>,
    pub(crate) programs: Arc<Programs>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) names: Arc<PrivateNames>,
    pub(crate) detector: Detector,
}

impl Releaser {
    pub(super) async fn fetch(&self, attempt: Attempt<'_>) -> Result<StepEnd, CallError> {
        let app = &attempt.id.app;
        let rollout = &attempt.step.rollout;
        if let Some(number) = rollout.release {
            let Some(release) = attempt.app.release(number) else {
                return Ok(StepEnd::Overtaken);
            };
            if self.artifacts.builds.has(&release.inputs()) {
                return Ok(attempt.built(number));
            }
            let code = Code::of(app, &release.spec, &release.reference);
            let commit = release.commit.clone();
            let fetched = if self.artifacts.never_builds() {
                Ok(())
            } else {
                self.sources.fetch(code, &commit).await
            };
            return Ok(match fetched {
                Ok(()) => StepEnd::Done(Progress::Fetched {
                    commit,
                    build: release.build,
                }),
                Err(failure) => failure.into(),
            });
        }
        let Kind::Deploy {
            reference,
            spec: Some(spec),
        } = &rollout.kind
        else {
            return Ok(StepEnd::Overtaken);
        };
        if self.artifacts.never_builds() {
            return Ok(match (rollout.commit.clone(), rollout.build) {
                (Some(commit), Some(build)) => StepEnd::Done(Progress::Fetched { commit, build }),
                _ => Failure::transient("this agent is no longer a builder").into(),
            });
        }
        let code = Code::of(app, spec, reference);
        let fetched = async {
            let commit = match &rollout.commit {
                Some(commit) => commit.clone(),
                None => unless_rolled_back(attempt, spec, self.sources.resolve(code).await?)?,
            };
            // A change of settings does not wait for a repository: a node that has to build fetches then.
            let is_known = rollout.commit.is_some() && matches!(code.source, Source::Repository { .. });
            if !is_known {
                self.sources.fetch(code, &commit).await?;
            }
            Ok::<_, Failure>(commit)
        };
        let commit = match fetched.await {
            Ok(commit) => commit,
            Err(failure) => return Ok(failure.into()),
        };
        if let Err(failure) = self.run_pre_deploy_hook(attempt, code, spec, &commit).await {
            return Ok(failure.into());
        }
        let mut spec = Spec::clone(spec);
        if spec.detect && !spec.is_group() && spec.lineage.taken.is_none() {
            spec = spec.without_detection();
            let detection = match self
                .detector
                .detect(code, &spec, &commit, attempt.serving())
                .await
            {
                Ok(detection) => detection,
                Err(failure) => return Ok(failure.into()),
            };
            spec = spec.with_detection(detection.clone());
            let report = Report::SourceDetected {
                step: attempt.id.clone(),
                detection: Box::new(detection),
            };
            if self.link.report(report).await? != Receipt::Accepted {
                return Ok(StepEnd::Overtaken);
            }
        }
        let report = Report::SourceFetched {
            app: app.clone(),
            inputs: spec.inputs(commit.clone()),
        };
        Ok(match self.link.report(report).await? {
            Receipt::Build(build) => StepEnd::Done(Progress::Fetched { commit, build }),
            _ => StepEnd::Overtaken,
        })
    }

    /// Reports the author and subject of the commit being deployed, if this node has fetched it by now. A deploy does not
    /// depend on that.
    pub(super) async fn describe_commit(&self, attempt: Attempt<'_>, end: &StepEnd) -> Option<()> {
        let (app, rollout) = (&attempt.id.app, &attempt.step.rollout);
        let Kind::Deploy {
            reference,
            spec: Some(spec),
        } = &rollout.kind
        else {
            return None;
        };
        let code = Code::of(app, spec, reference);
        let Source::Repository { url, .. } = code.source else {
            return None;
        };
        let commit = match end {
            StepEnd::Done(Progress::Fetched { commit, .. }) => commit,
            _ => rollout.commit.as_ref()?,
        };
        let git = self.sources.git(code, url).ok()?;
        let (author, subject) = git.describe(url, commit).await.ok()?;
        let report = Report::CommitRead {
            app: app.clone(),
            commit: commit.clone(),
            author,
            subject,
        };
        self.link.report(report).await.ok().map(drop)
    }

    /// Lets the site veto a deploy. Add-ons are the site's own apps, and are exempt.
    async fn run_pre_deploy_hook(
        &self,
        attempt: Attempt<'_>,
        code: Code<'_>,
        spec: &Spec,
        commit: &SourceId,
    ) -> Result<(), Failure> {
        let program = self.artifacts.settings.get().pre_deploy_hook.clone();
        let Some(program) = program.filter(|_| !self.link.assignment().serves_addon(code.app)) else {
            return Ok(());
        };
        let mut hook = Hook::new(program)
            .env("ONWARD_APP", &code.app.0)
            .env("ONWARD_ROLLOUT", attempt.id.rollout.to_string())
            .env("ONWARD_ACTOR", attempt.step.rollout.requested_by.to_string())
            .env("ONWARD_REF", code.reference)
            .env("ONWARD_COMMIT", commit.as_str());
        hook = match code.source.image() {
            Some(image) => hook.env("ONWARD_IMAGE", image),
            None => {
                let inputs = source_inputs(&spec.inputs(commit.clone()));
                hook.env(
                    "ONWARD_SOURCE_DIR",
                    self.artifacts.make_tree(code, &inputs).await?,
                )
            }
        };
        let ran = hook.run().await;
        ran.map_err(|how| {
            Failure::permanent(format!("the site's pre-deploy hook rejected the deploy: {how}"))
        })
    }

    pub(super) async fn build(&self, attempt: Attempt<'_>) -> Result<StepEnd, CallError> {
        let app = &attempt.id.app;
        let rollout = &attempt.step.rollout;
        if let Some(release) = rollout.release {
            let Some(assigned) = attempt.app.releases.get(&release) else {
                return Ok(Failure::release_gone(release).into());
            };
            return Ok(match self.programs.of_release(app, assigned).await {
                Ok(_) => attempt.built(release),
                Err(failure) => failure.into(),
            });
        }
        let (
            Kind::Deploy {
                reference,
                spec: Some(spec),
            },
            Some(build),
        ) = (&rollout.kind, rollout.build)
        else {
            return Ok(StepEnd::Overtaken);
        };
        let Some(row) = &attempt.step.build else {
            return Ok(StepEnd::Overtaken);
        };
        let code = Code {
            no_cache: spec.lineage.rebuilt == Some(rollout.created),
            built_on: &attempt.step.built_on,
            ..Code::of(app, spec, reference)
        };
        if !matches!(row.state, builds::State::Succeeded { .. })
            && let Some(end) = self.first_build(code, build, &row.inputs).await?
        {
            return Ok(end);
        }
        if attempt.step.is_delegated {
            let provided = self.provide(code, &row.inputs).await;
            return Ok(provided.map_or_else(StepEnd::Failed, |()| StepEnd::HandedBack));
        }
        let report = match self.prepare(attempt, code, spec, &row.inputs).await {
            Ok(findings) => Report::ReleasePrepared {
                app: app.clone(),
                rollout: attempt.id.rollout,
                findings,
            },
            Err(failure) => return Ok(failure.into()),
        };
        Ok(match self.link.report(report).await? {
            Receipt::Release(release) => StepEnd::Done(Progress::Built { release }),
            Receipt::OverQuota(reason) => {
                Failure::permanent(format!("cannot run the processes of the Procfile: {reason}")).into()
            }
            _ => StepEnd::Overtaken,
        })
    }

    /// Ensures that this node has everything that another node copies to prepare the release.
    async fn provide(&self, code: Code<'_>, inputs: &Inputs) -> Result<(), Failure> {
        let made = self.artifacts.make(code, inputs).await?;
        if matches!(made, Artifact::Image(_)) && code.source.image().is_none() {
            self.artifacts.make_tree(code, &source_inputs(inputs)).await?;
        }
        Ok(())
    }

    /// Does what comes between a build and its release, and returns what the build declares.
    async fn prepare(
        &self,
        attempt: Attempt<'_>,
        code: Code<'_>,
        spec: &Spec,
        inputs: &Inputs,
    ) -> Result<Findings, Failure> {
        let step = attempt.step;
        if spec.is_group() {
            self.programs
                .data
                .claim_for_group(code.app)
                .await
                .map_err(Failure::transient)?;
            return addons::wait(&*self.link, attempt.id)
                .await
                .map(|_| Findings::default());
        }
        // It may have been made on another node; here it is found, or made again.
        let made = self.artifacts.make(code, inputs).await?;
        if let Artifact::Tree(tree) = &made {
            self.check_volume_paths(code.app, spec, tree)?;
        }
        let mut spec = spec.clone();
        spec.lineage.findings = match (&made, &spec.site) {
            _ if !spec.lineage.heeds_source
                || spec.service.is_some()
                || self.artifacts.platform.registry().is_some() =>
            {
                Findings::default()
            }
            (Artifact::Image(id), None) => {
                self.artifacts
                    .images
                    .examine(id, (code.app, &spec.container), &self.artifacts.scratch.path())
                    .await?
            }
            _ => match self
                .programs
                .of_artifact(code.app, &spec, inputs, made.clone())
                .await?
            {
                Program::Site { site, .. } => Findings {
                    notes: site.notes(),
                    ..Findings::default()
                },
                _ => Findings::default(),
            },
        };
        self.inspect(code, step.serves_web, &mut spec, inputs, &made)
            .await?;
        if !spec.container.options.mounts.is_empty() {
            self.programs
                .data
                .verify(spec.data_owner(code.app))
                .await
                .map_err(Failure::transient)?;
            let secrets = &self
                .programs
                .container_secrets(code.app, &spec, format!("app/{}", code.app))
                .await?;
            let wanted = MountRequest {
                app: code.app,
                spec: &spec,
                commit: &inputs.commit,
                secrets,
            };
            let warnings = Box::pin(self.programs.mounts.review(&wanted, code)).await?;
            spec.lineage.findings.notes.extend(warnings);
        }
        let addons = addons::wait(&*self.link, attempt.id).await?;
        let notes = &mut spec.lineage.findings.notes;
        if let Some(detection) = &spec.lineage.detection {
            notes.splice(..0, detection.summary.clone());
        }
        if !addons.is_empty() {
            notes.push(format!("add-ons: {}", addons.join(", ")));
        }
        // An isolated preview with add-ons has its own empty database, which needs the migrations.
        let release_command = if spec.is_one_off() {
            Some(spec.run.as_str())
        } else if addons.is_empty() {
            spec.before()
        } else {
            spec.release_command()
        };
        if let Some(text) = release_command {
            let program = self.programs.of_artifact(code.app, &spec, inputs, made).await?;
            let log = self.artifacts.builds.log_file(code.app, inputs);
            // This also creates the directory, which is missing if another node has run the build.
            onward_runner_host::logs::label::write(&log, code.app, None);
            let warning = self
                .commands
                .run_release_command(code.app, step.next_release, &spec, program, text, &log)
                .await?;
            spec.lineage.findings.notes.extend(warning);
        }
        Ok(spec.lineage.findings)
    }

    /// Refuses a volume whose path does not fit the files of the build or of a replica, while that replica still serves.
    fn check_volume_paths(&self, app: &Name, spec: &Spec, build: &Path) -> Result<(), Failure> {
        let assignment = self.link.assignment();
        let replicas = assignment
            .apps
            .get(app)
            .into_iter()
            .flat_map(|it| it.instances.keys());
        let homes = Vec::from_iter(replicas.map(|id| id.home(&self.programs.instances)));
        for (name, path) in &spec.container.volumes {
            let volume = VolumePath::parse(path);
            let of_build = (!volume.is_in_home).then(|| build.to_owned());
            let mut bases = homes.iter().map(|home| base_of(home, volume)).chain(of_build);
            if let Some(problem) = bases.find_map(|base| wrong_kind(&base, volume)) {
                return Err(Failure::permanent(format!(
                    "volume `{name}` {problem}, or run `onward app set {app} --volume {name}-`"
                )));
            }
        }
        Ok(())
    }

    /// Runs a build that has not succeeded before, and reports its start and end. Returns `None` on success.
    async fn first_build(
        &self,
        code: Code<'_>,
        build: builds::Number,
        inputs: &Inputs,
    ) -> Result<Option<StepEnd>, CallError> {
        // Clients follow the log as soon as the build has started, and must not get that of an earlier attempt.
        let log = self.artifacts.builds.log_file(code.app, inputs);
        if log.exists() && !self.artifacts.builds.has(inputs) {
            // The build reports a log that it cannot write.
            let _ = onward_runner_host::logs::begin(&log);
        }
        let started = Report::BuildStarted {
            app: code.app.clone(),
            build,
        };
        let Receipt::BuildAttempt(attempt) = self.link.report(started).await? else {
            return Ok(Some(StepEnd::Overtaken));
        };
        let made = self.artifacts.make(code, inputs).await;
        if made.is_err() {
            let log = |inputs: &Inputs| self.artifacts.builds.log_file(code.app, inputs);
            // There is no log if the build failed before its first command.
            let _ = tokio::fs::copy(log(inputs), log(&inputs.clone().of_failed_build(build))).await;
        }
        let finished = Report::BuildFinished {
            app: code.app.clone(),
            build,
            attempt,
            failure: made.as_ref().err().map(|failure| failure.reason.clone()),
        };
        Ok(match (made, self.link.report(finished).await?) {
            (Err(failure), _) => Some(failure.into()),
            (Ok(_), Receipt::Refused(_)) => Some(StepEnd::Overtaken),
            (Ok(_), _) => None,
        })
    }
}

/// How a volume differs from what `base` has at its path, and the correction.
fn wrong_kind(base: &Path, volume: VolumePath<'_>) -> Option<String> {
    let kind = |part: &Path| base.join(part).symlink_metadata().ok();
    let path = Path::new(volume.path);
    let other_kind = VolumePath {
        is_file: !volume.is_file,
        ..volume
    };
    let is_other_kind = kind(path).is_some_and(|it| if volume.is_file { it.is_dir() } else { it.is_file() });
    if is_other_kind {
        let found = if volume.is_file { "a directory" } else { "a file" };
        return Some(format!(
            "is at `{}`, which is {found}; correct the path to `{other_kind}`",
            volume.path
        ));
    }
    let file = path
        .ancestors()
        .skip(1)
        .find(|part| kind(part).is_some_and(|it| it.is_file()))?;
    Some(format!(
        "is below the file `{}`; correct the path",
        file.display()
    ))
}

/// The newest commit, unless that was rolled back and is not named: then the one that serves.
fn unless_rolled_back(attempt: Attempt<'_>, spec: &Spec, newest: SourceId) -> Result<SourceId, Failure> {
    if !(spec.lineage.avoids && spec.lineage.rolled_back.contains(&newest)) {
        return Ok(newest);
    }
    let serves = attempt
        .serving()
        .filter(|release| spec.source.has_commits_of(release.spec.origin()));
    serves
        .map(|release| release.commit.clone())
        .ok_or_else(|| Failure {
            reason: format!(
                "the latest source version ({newest}) was rolled back earlier, so it is not deployed by \
                 default; use `--ref` to deploy it anyway"
            ),
            permanent: true,
        })
}
