//! The first two steps of a rollout: its commit is fetched, and built unless that was done before.

use super::act::{ActError, Failure, PROPOSE_MS, StepEnd, Worker};
use super::artifacts::{Artifact, Code};
use onward_statemachine::deployments::apps::{self, Findings, Name, Source, SourceId, Spec};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::instances::{self, Kind, Progress, Rollout, RolloutNumber};
use onward_statemachine::deployments::releases;
use onward_statemachine::{Command, Fault, Reply, View};
use std::time::Duration;

impl Worker {
    pub(super) async fn fetch(&self, app: &Name, rollout: &Rollout) -> Result<StepEnd, ActError> {
        if let Some(number) = rollout.release {
            let Some(release) = self.release(app, number) else {
                return Ok(StepEnd::Overtaken);
            };
            if self.builds.has(&release.inputs()) {
                return Ok(StepEnd::Done(Progress::Built { release: number }));
            }
            let (code, commit) = (
                Code::of(app, &release.spec, &release.reference),
                release.commit.clone(),
            );
            return Ok(match self.fetch_source(code, &commit).await {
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
        let code = Code::of(app, spec, reference);
        let fetched = async {
            let commit = match &rollout.commit {
                Some(commit) => commit.clone(),
                None => self.unless_rolled_back(app, spec, self.resolve(code).await?)?,
            };
            // A change of settings does not wait for a repository: a node that has to build fetches then.
            let is_known = rollout.commit.is_some() && matches!(code.source, Source::Repository { .. });
            if !is_known {
                self.fetch_source(code, &commit).await?;
            }
            Ok::<_, Failure>(commit)
        };
        let commit = match fetched.await {
            Ok(commit) => commit,
            Err(failure) => return Ok(failure.into()),
        };
        let queue = builds::Command::Queue {
            app: app.clone(),
            inputs: spec.inputs(commit.clone()),
        };
        Ok(match self.propose(Command::Builds(queue)).await? {
            Some(Reply::Builds(builds::Reply::Number(build))) => {
                StepEnd::Done(Progress::Fetched { commit, build })
            }
            _ => StepEnd::Overtaken,
        })
    }

    /// The newest commit, unless that was rolled back and is not named: then the one that serves.
    fn unless_rolled_back(&self, app: &Name, spec: &Spec, newest: SourceId) -> Result<SourceId, Failure> {
        if !(spec.lineage.avoids && spec.lineage.rolled_back.contains(&newest)) {
            return Ok(newest);
        }
        let serves = self
            .reader
            .read(|view| instances::serving(view, app))
            .and_then(|serving| serving.release);
        let serves = serves.and_then(|number| self.release(app, number));
        let serves = serves.filter(|release| spec.source.has_commits_of(release.spec.origin()));
        serves.map(|release| release.commit).ok_or_else(|| Failure {
            reason: format!("the newest source, {newest}, was rolled back: `--ref` deploys it all the same"),
            permanent: true,
        })
    }

    pub(super) async fn build(
        &self,
        app: &Name,
        number: RolloutNumber,
        rollout: &Rollout,
    ) -> Result<StepEnd, ActError> {
        if let Some(release) = rollout.release {
            return Ok(match self.program_of(app, release).await {
                Ok(_) => StepEnd::Done(Progress::Built { release }),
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
        let Some(row) = self.reader.read(|view| builds::get(view, app, build)) else {
            return Ok(StepEnd::Overtaken);
        };
        let code = Code {
            anew: spec.lineage.rebuilt == Some(rollout.created),
            ..Code::of(app, spec, reference)
        };
        if !matches!(row.state, builds::State::Succeeded { .. })
            && let Some(end) = self.first_build(code, build, &row.inputs).await?
        {
            return Ok(end);
        }
        let (app, rollout) = (app.clone(), number);
        let create = match self.prepare(code, spec, &row.inputs).await {
            Ok(findings) if findings == Findings::default() => releases::Command::Create { app, rollout },
            Ok(findings) => releases::Command::CreateWith {
                app,
                rollout,
                findings,
            },
            Err(failure) => return Ok(failure.into()),
        };
        Ok(match self.propose(Command::Releases(create)).await? {
            Some(Reply::Releases(releases::Reply::Number(release))) => {
                StepEnd::Done(Progress::Built { release })
            }
            _ => StepEnd::Overtaken,
        })
    }

    /// Does what comes between a build and its release, and returns what the build declares.
    async fn prepare(&self, code: Code<'_>, spec: &Spec, inputs: &Inputs) -> Result<Findings, Failure> {
        // It may have been made on another node; here it is found, or made again.
        let (made, mut spec) = (self.make(code, inputs).await?, spec.clone());
        spec.lineage.findings = match (&made, &spec.site) {
            _ if !spec.lineage.heeds_source => Findings::default(),
            (Artifact::Image(id), None) => {
                self.images
                    .examine(id, (code.app, &spec.container), &self.passing_archive())
                    .await?
            }
            _ => match self.program(code.app, &spec, inputs, made.clone()).await? {
                crate::driver::Program::Site { site, .. } => Findings {
                    notes: site.notes(),
                    ..Findings::default()
                },
                _ => Findings::default(),
            },
        };
        self.inspect(code, &mut spec, inputs, &made).await?;
        if spec.before().is_some() {
            let program = self.program(code.app, &spec, inputs, made).await?;
            self.prepare_release(code.app, &spec, program, &self.builds.log_file(code.app, inputs))
                .await?;
        }
        Ok(spec.lineage.findings)
    }

    /// Makes a build that was not made before, and reports its beginning and end. `None` when it succeeded.
    async fn first_build(
        &self,
        code: Code<'_>,
        build: builds::Number,
        inputs: &Inputs,
    ) -> Result<Option<StepEnd>, ActError> {
        let (app, number, node) = (code.app.clone(), build, self.node);
        let start = builds::Command::Start {
            app: app.clone(),
            number,
            node,
        };
        if self.propose(Command::Builds(start)).await?.is_none() {
            return Ok(Some(StepEnd::Overtaken));
        }
        // The reply came after the change was applied on the leader; here it may be a moment later.
        let running = builds::State::Running { node };
        let Some(row) = self
            .until(|view| {
                let row = builds::get(view, &app, number)?;
                Ok(row.filter(|row| row.state == running))
            })
            .await
        else {
            return Ok(Some(StepEnd::Overtaken));
        };
        let made = self.make(code, inputs).await;
        let finish = builds::Command::Finish {
            app,
            number,
            node,
            attempt: row.attempt,
            failure: made.as_ref().err().map(|failure| failure.reason.clone()),
        };
        let reported = self.propose(Command::Builds(finish)).await?;
        Ok(match (made, reported) {
            (Err(failure), _) => Some(failure.into()),
            (Ok(_), None) => Some(StepEnd::Overtaken),
            (Ok(_), Some(_)) => None,
        })
    }

    /// Waits a few seconds at most for an acknowledged change to be applied here.
    async fn until<T>(&self, read: impl Fn(&dyn View) -> Result<Option<T>, Fault>) -> Option<T> {
        let give_up = tokio::time::Instant::now() + Duration::from_millis(PROPOSE_MS);
        loop {
            let stamp = self.reader.stamp().applied;
            if let Some(value) = self.reader.read(&read) {
                return Some(value);
            }
            if tokio::time::timeout_at(give_up, self.reader.changed(stamp))
                .await
                .is_err()
            {
                return None;
            }
        }
    }

    /// Resolves a ref of a source to its current commit.
    async fn resolve(
        &self,
        Code {
            app,
            source,
            reference,
            ..
        }: Code<'_>,
    ) -> Result<SourceId, Failure> {
        match source {
            Source::Image { name, .. } => Ok(self.images.resolve(name, reference).await?),
            Source::Archive { file, .. } => Ok(apps::archive_id(self.archived(app, file, reference)?)),
            Source::Repository { url, .. } => Ok(self.git.resolve(url, reference).await?),
        }
    }

    /// Brings a commit here. Images are fetched by their build, which has a log.
    async fn fetch_source(
        &self,
        Code {
            app,
            of,
            source,
            reference,
            ..
        }: Code<'_>,
        commit: &SourceId,
    ) -> Result<(), Failure> {
        match source {
            Source::Image { .. } => Ok(()),
            Source::Archive { file, .. } => self.keep_archive((app, of), file, commit).await,
            Source::Repository { url, .. } => Ok(self.git.fetch(url, commit, reference).await?),
        }
    }
}
