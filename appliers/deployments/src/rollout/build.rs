//! The first two steps of a rollout: its commit is fetched, and built unless that was done before.

use super::act::{ActError, Failure, PROPOSE_MS, StepEnd, Worker};
use crate::build::{BuildError, Builds, Origin};
use crate::driver::container::Dockerfile;
use crate::driver::site::folder_in;
use crate::driver::{self, Program};
use onward_statemachine::deployments::apps::{self, Name, Protocol, Site, Source, SourceId};
use onward_statemachine::deployments::builds::{self, Inputs, Recipe};
use onward_statemachine::deployments::instances::{Kind, Progress, Rollout, RolloutNumber};
use onward_statemachine::deployments::releases::{self, Release};
use onward_statemachine::{Command, Fault, NodeId, Reply, View, deployments, system};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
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
            let (source, commit) = (&release.spec.source, release.commit.clone());
            return Ok(
                match self.fetch_source(app, source, &commit, &release.reference).await {
                    Ok(()) => StepEnd::Done(Progress::Fetched {
                        commit,
                        build: release.build,
                    }),
                    Err(failure) => failure.into(),
                },
            );
        }
        let Kind::Deploy {
            reference,
            spec: Some(spec),
        } = &rollout.kind
        else {
            return Ok(StepEnd::Overtaken);
        };
        let commit = match &rollout.commit {
            Some(commit) => Ok(commit.clone()),
            None => self.resolve(app, &spec.source, reference).await,
        };
        let commit = match commit {
            Ok(commit) => commit,
            Err(failure) => return Ok(failure.into()),
        };
        if let Err(failure) = self.fetch_source(app, &spec.source, &commit, reference).await {
            return Ok(failure.into());
        }
        let inputs = spec.inputs(commit.clone());
        let queue = builds::Command::Queue {
            app: app.clone(),
            inputs,
        };
        let reply = self.propose(Command::Builds(queue)).await?;
        Ok(match reply {
            Some(Reply::Builds(builds::Reply::Number(build))) => {
                StepEnd::Done(Progress::Fetched { commit, build })
            }
            _ => StepEnd::Overtaken,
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
        if matches!(row.state, builds::State::Succeeded { .. }) {
            // Made before, perhaps on another node; here it is found, or made again.
            if let Err(failure) = self.make(app, &spec.source, reference, &row.inputs).await {
                return Ok(failure.into());
            }
        } else if let Some(end) = self
            .first_build(app, build, &spec.source, reference, &row.inputs)
            .await?
        {
            return Ok(end);
        }
        if spec.before.is_some() {
            let prepared = async {
                let made = self.make(app, &spec.source, reference, &row.inputs).await?;
                let log = self.builds.log_file(&row.inputs);
                let program = self.program(spec, &row.inputs, made).await?;
                self.prepare_release(app, spec, program, &log).await
            };
            if let Err(failure) = prepared.await {
                return Ok(failure.into());
            }
        }
        let create = releases::Command::Create {
            app: app.clone(),
            rollout: number,
        };
        let reply = self.propose(Command::Releases(create)).await?;
        Ok(match reply {
            Some(Reply::Releases(releases::Reply::Number(release))) => {
                StepEnd::Done(Progress::Built { release })
            }
            _ => StepEnd::Overtaken,
        })
    }

    /// Makes a build that was not made before, and reports its beginning and end. `None` when it succeeded.
    async fn first_build(
        &self,
        app: &Name,
        build: builds::Number,
        source: &Source,
        reference: &str,
        inputs: &Inputs,
    ) -> Result<Option<StepEnd>, ActError> {
        let (app, number, node) = (app.clone(), build, self.node);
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
        let made = self.make(&app, source, reference, inputs).await;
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
    async fn resolve(&self, app: &Name, source: &Source, reference: &str) -> Result<SourceId, Failure> {
        match source {
            Source::Image { name, .. } => Ok(self.images.resolve(name, reference).await?),
            Source::Archive { file, .. } => Ok(apps::archive_id(self.archived(app, file, reference)?)),
            Source::Repository { url, .. } => Ok(self.git.resolve(url, reference).await?),
        }
    }

    /// Brings a commit here. Images are fetched by their build, which has a log.
    async fn fetch_source(
        &self,
        app: &Name,
        source: &Source,
        commit: &SourceId,
        reference: &str,
    ) -> Result<(), Failure> {
        match source {
            Source::Image { .. } => Ok(()),
            Source::Archive { file, .. } => self.keep_archive(app, file, commit).await,
            Source::Repository { url, .. } => Ok(self.git.fetch(url, commit, reference).await?),
        }
    }

    /// Builds these inputs, unless the result is here.
    async fn make(
        &self,
        app: &Name,
        source: &Source,
        reference: &str,
        inputs: &Inputs,
    ) -> Result<Artifact, Failure> {
        if matches!(inputs.recipe, Recipe::Tree | Recipe::Shell(_)) {
            return Ok(Artifact::Tree(
                self.make_tree(app, source, reference, inputs).await?,
            ));
        }
        let (build, log) = (Builds::name(inputs), self.builds.log_file(inputs));
        if let Some(id) = self.images.of_build(&build).await.map_err(BuildError::from)? {
            return Ok(Artifact::Image(id));
        }
        if let Some(id) = self.fetch_image(app, inputs, &build).await {
            return Ok(Artifact::Image(id));
        }
        let dockerfile = match &inputs.recipe {
            Recipe::Dockerfile { path } => Dockerfile::At(path.clone()),
            Recipe::Within { image, command } => {
                Dockerfile::within(image, command.as_deref(), inputs.env.keys())
            }
            Recipe::Pull { image } => {
                return Ok(Artifact::Image(
                    self.images.fetch(image, &inputs.commit, &build, &log).await?,
                ));
            }
            recipe => {
                return Err(Failure {
                    reason: format!("`{recipe}` makes no image"),
                    permanent: true,
                });
            }
        };
        let bare = Inputs {
            commit: inputs.commit.clone(),
            recipe: Recipe::Tree,
            env: BTreeMap::new(),
        };
        let tree = self.make_tree(app, source, reference, &bare).await?;
        let env = self.unsealed(&inputs.env, format!("build of app/{app}")).await?;
        let made = self.images.make(&tree, &dockerfile, &env, &build, &log);
        Ok(Artifact::Image(made.await?))
    }

    async fn make_tree(
        &self,
        app: &Name,
        source: &Source,
        reference: &str,
        inputs: &Inputs,
    ) -> Result<PathBuf, Failure> {
        if self.builds.has(inputs) {
            return Ok(self.builds.tree(inputs));
        }
        if inputs.recipe != Recipe::Tree
            && let Some(tree) = self.fetch_tree(app, inputs).await
        {
            return Ok(tree);
        }
        let archive;
        let origin = match source {
            Source::Repository { url, .. } => {
                self.git.fetch(url, &inputs.commit, reference).await?;
                Origin::Repository(&self.git, url)
            }
            Source::Archive { file, .. } => {
                archive = self.archive(app, file, &inputs.commit).await?;
                Origin::Archive(&archive)
            }
            Source::Image { name, .. } => {
                return Err(Failure {
                    reason: format!("image `{name}` has no source tree"),
                    permanent: true,
                });
            }
        };
        let user = self.user().await?;
        let env = self.unsealed(&inputs.env, format!("build of app/{app}")).await?;
        let made = self.builds.make(origin, inputs, &env, &user);
        Ok(made.await?)
    }

    /// The other node that built these inputs, if any.
    fn made_on(&self, app: &Name, inputs: &Inputs) -> Option<NodeId> {
        let state = self.reader.read(|view| {
            let number = builds::of_inputs(view, app, inputs)?;
            let row = number.map(|number| builds::get(view, app, number)).transpose()?;
            Ok(row.flatten().map(|row| row.state))
        });
        match state {
            Some(builds::State::Succeeded { node }) if node != self.node => Some(node),
            _ => None,
        }
    }

    /// Takes the tree from the node that built it. Where that fails, it is built here.
    async fn fetch_tree(&self, app: &Name, inputs: &Inputs) -> Option<PathBuf> {
        let node = self.made_on(app, inputs)?;
        let (name, archive) = (Builds::name(inputs), self.passing_archive());
        let fetched = async {
            let tree = self.builds.tree(inputs);
            let fetched = self.exchange.tree(node, &name, &tree, &archive).await;
            fetched.map_err(BuildError::io("fetching it"))?;
            let (user, env) = (self.user().await?, BTreeMap::new());
            let made = self.builds.make(Origin::Built(&archive), inputs, &env, &user);
            Ok::<_, Failure>(made.await?)
        };
        let fetched = fetched.await;
        let _ = tokio::fs::remove_file(&archive).await;
        let told = |failure: &Failure| {
            tracing::info!(%app, %node, reason = failure.reason, "an app is built here, and not taken from the node that built it");
        };
        fetched.inspect_err(told).ok()
    }

    /// Takes the image from the node that built or fetched it; answers with its id.
    async fn fetch_image(&self, app: &Name, inputs: &Inputs, build: &str) -> Option<String> {
        let node = self.made_on(app, inputs)?;
        let archive = self.passing_archive();
        let fetched = async {
            let fetched = self.exchange.image(node, build, &archive).await;
            fetched.map_err(BuildError::io("fetching it"))?;
            self.images.load(build, &archive).await
        };
        let fetched = fetched.await;
        let _ = tokio::fs::remove_file(&archive).await;
        let told = |error: &BuildError| {
            tracing::info!(%app, %node, %error, "an image is not taken from the node that has it");
        };
        fetched.inspect_err(told).ok().flatten()
    }

    /// A temporary file for an archive that is unpacked at once.
    fn passing_archive(&self) -> PathBuf {
        self.folder.join(format!("passing-{}.tar", uuid::Uuid::new_v4()))
    }

    /// Where an instance listens that clients reach through the ingress alone. Nodes of earlier releases connect to it themselves.
    fn local_address(&self, protocol: Protocol) -> Option<IpAddr> {
        let level = self.reader.read(system::gate).feature_level;
        let hidden = protocol == Protocol::Http && level >= deployments::FEATURE_LEVEL && !self.shown;
        hidden.then_some(Ipv4Addr::LOCALHOST.into())
    }

    /// The program of a release, which is rebuilt if it is missing.
    pub(crate) async fn program_of(
        &self,
        app: &Name,
        number: releases::Number,
    ) -> Result<(Release, Program), Failure> {
        let release = self.release(app, number).ok_or_else(|| Failure {
            reason: format!("release {number} is not kept any more"),
            permanent: true,
        })?;
        let (source, inputs) = (&release.spec.source, release.inputs());
        let made = self.make(app, source, &release.reference, &inputs).await?;
        let program = self.program(&release.spec, &inputs, made).await?;
        Ok((release, program))
    }

    /// The program that runs a build's result.
    async fn program(&self, spec: &apps::Spec, inputs: &Inputs, made: Artifact) -> Result<Program, Failure> {
        let (run, address) = (spec.run.clone(), self.local_address(spec.protocol));
        Ok(match (&spec.site, made) {
            (Some(site), Artifact::Tree(tree)) => self.site(site, inputs, tree, &site.folder)?,
            (Some(site), Artifact::Image(id)) => {
                let inputs = site.inputs(inputs);
                let (tree, folder) = self.make_site_tree(&id, site, &inputs).await?;
                self.site(site, &inputs, tree, &folder)?
            }
            (None, Artifact::Tree(tree)) => Program::Tree { run, tree, address },
            (None, Artifact::Image(id)) => Program::Image {
                id,
                run,
                container: spec.container.clone(),
            },
        })
    }

    /// The files of a static site, which lie in `folder` of a tree.
    fn site(&self, site: &Site, inputs: &Inputs, tree: PathBuf, folder: &str) -> Result<Program, Failure> {
        let found = folder_in(&tree, folder).ok_or_else(|| Failure {
            reason: format!(
                "what was built has no folder `{}`, which `static` names",
                site.folder
            ),
            permanent: true,
        })?;
        let site = driver::site::Site {
            folder: found,
            build: Builds::name(inputs),
            spa: site.spa,
        };
        let address = self.local_address(Protocol::Http);
        Ok(Program::Site { site, tree, address })
    }

    /// Takes the files of a site out of the image that a Dockerfile made; answers with a tree and the folder within.
    async fn make_site_tree(
        &self,
        image: &str,
        site: &Site,
        inputs: &Inputs,
    ) -> Result<(PathBuf, String), Failure> {
        let name = site.folder.trim_end_matches(['/', '.']).rsplit('/').next();
        let folder = name.filter(|name| !name.is_empty()).unwrap_or(".").to_owned();
        if self.builds.has(inputs) {
            return Ok((self.builds.tree(inputs), folder));
        }
        let archive = self.passing_archive();
        let exported = self.images.export(image, &site.folder, &archive).await;
        let made = match exported {
            Ok(()) => {
                let (env, user) = (BTreeMap::new(), self.user().await);
                match user {
                    Ok(user) => {
                        let made = self.builds.make(Origin::Built(&archive), inputs, &env, &user);
                        made.await.map_err(Failure::from)
                    }
                    Err(failure) => Err(failure),
                }
            }
            Err(error) => Err(error.into()),
        };
        let _ = tokio::fs::remove_file(&archive).await;
        Ok((made?, folder))
    }
}

/// The result of a build.
enum Artifact {
    Tree(PathBuf),
    /// The id of an image.
    Image(String),
}
