//! What builds make, and the programs that run it: found on this node, taken from another, or built.

use super::act::{Failure, Worker};
use crate::build::{BuildError, Builds, Origin};
use crate::driver::container::{Contained, Dockerfile, ImageOrder};
use crate::driver::site::folder_in;
use crate::driver::{self, Program};
use crate::passage::CACHES;
use crate::user::User;
use onward_statemachine::deployments::apps::{self, Name, Protocol, Site, Source, Spec};
use onward_statemachine::deployments::builds::{self, Inputs, Recipe};
use onward_statemachine::deployments::releases::{self, Release};
use onward_statemachine::{Fault, NodeId, View, deployments, system};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

/// The variables that lead the tools of a build to its cache folder, each with a folder in it.
const CACHED: [(&str, &str); 3] = [
    ("CACHE_DIR", ""),
    ("XDG_CACHE_HOME", ""),
    ("npm_config_cache", "/npm"),
];

/// The code of a release, and where it is had.
#[derive(Clone, Copy)]
pub(super) struct Code<'a> {
    pub(super) app: &'a Name,
    /// The app that it was first built for.
    pub(super) of: &'a Name,
    pub(super) source: &'a Source,
    pub(super) reference: &'a str,
    /// Whether its build is to use nothing that earlier ones left.
    pub(super) anew: bool,
}

impl<'a> Code<'a> {
    pub(super) fn of(app: &'a Name, spec: &'a Spec, reference: &'a str) -> Self {
        let of = spec.lineage.taken.as_ref().map_or(app, |taken| &taken.app);
        Code {
            app,
            of,
            source: spec.origin(),
            reference,
            anew: false,
        }
    }
}

/// The inputs of the source tree as it is.
pub(super) fn bare(inputs: &Inputs) -> Inputs {
    Inputs {
        commit: inputs.commit.clone(),
        recipe: Recipe::Tree,
        env: BTreeMap::new(),
    }
}

impl Worker {
    /// Builds these inputs, unless the result is here.
    pub(super) async fn make(&self, code: Code<'_>, inputs: &Inputs) -> Result<Artifact, Failure> {
        if matches!(inputs.recipe, Recipe::Tree | Recipe::Shell(_)) {
            return Ok(Artifact::Tree(self.make_tree(code, inputs).await?));
        }
        let (build, log) = (Builds::name(inputs), self.builds.log_file(code.app, inputs));
        if let Some(id) = self.images.of_build(&build).await.map_err(BuildError::from)? {
            return Ok(Artifact::Image(id));
        }
        self.make_room().await;
        if let Some(id) = self.fetch_image(code, inputs, &build).await {
            return Ok(Artifact::Image(id));
        }
        let mut env = inputs.env.clone();
        env.remove(apps::REBUILT);
        env.remove(apps::BUILD_OWNER);
        let dockerfile = match &inputs.recipe {
            Recipe::Dockerfile { path } => Dockerfile::At(path.clone()),
            Recipe::Within { image, command } => Dockerfile::within(image, command.as_deref(), &env),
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
        let tree = self.make_tree(code, &bare(inputs)).await?;
        let values = self.unsealed(&env, format!("build of app/{}", code.of)).await?;
        let (secrets, arguments) = values
            .into_iter()
            .partition(|(name, _)| env[name].secret().is_some());
        let order = ImageOrder {
            app: code.of,
            tree: &tree,
            dockerfile: &dockerfile,
            arguments,
            secrets,
            build: &build,
            anew: code.anew,
            log: &log,
            scratch: &self.folder,
        };
        Ok(Artifact::Image(self.images.make(order).await?))
    }

    pub(super) async fn make_tree(&self, code: Code<'_>, inputs: &Inputs) -> Result<PathBuf, Failure> {
        if self.builds.has(inputs) {
            return Ok(self.builds.tree(inputs));
        }
        self.make_room().await;
        if inputs.recipe != Recipe::Tree
            && let Some(tree) = self.fetch_tree(code, inputs).await
        {
            return Ok(tree);
        }
        let Code {
            app,
            source,
            reference,
            ..
        } = code;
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
        let mut env = self
            .unsealed(&inputs.env, format!("build of app/{}", code.of))
            .await?;
        if matches!(inputs.recipe, Recipe::Shell(_)) {
            let cache = self
                .cache(code, &user)
                .await
                .map_err(BuildError::io("making the cache folder of its builds"))?;
            for (variable, folder) in CACHED {
                env.entry(variable.to_owned())
                    .or_insert_with(|| format!("{}{folder}", cache.display()));
            }
        }
        Ok(self.builds.make(app, origin, inputs, &env, &user).await?)
    }

    /// The folder that the builds of an app keep on this node.
    async fn cache(&self, code: Code<'_>, user: &User) -> std::io::Result<PathBuf> {
        let folder = self.folder.join(CACHES).join(&code.of.0);
        if code.anew && folder.exists() {
            tokio::fs::remove_dir_all(&folder).await?;
        }
        std::fs::create_dir_all(&folder)?;
        user.give(&folder)?;
        Ok(folder)
    }

    /// The other node that built these inputs, if any.
    fn made_on(&self, code: Code<'_>, inputs: &Inputs) -> Option<NodeId> {
        let node = |app| {
            self.reader
                .read(|view| built_on(view, app, inputs))
                .filter(|node| *node != self.node)
        };
        node(code.app).or_else(|| node(code.of))
    }

    /// Takes the tree from the node that built it. Where that fails, it is built here.
    async fn fetch_tree(&self, code: Code<'_>, inputs: &Inputs) -> Option<PathBuf> {
        let (app, node) = (code.app, self.made_on(code, inputs)?);
        let (name, archive) = (Builds::name(inputs), self.passing_archive());
        let fetched = async {
            let tree = self.builds.tree(inputs);
            let fetched = self.exchange.tree(node, &name, &tree, &archive).await;
            fetched.map_err(BuildError::io("fetching it"))?;
            let (user, env) = (self.user().await?, BTreeMap::new());
            let made = self
                .builds
                .make(app, Origin::Built(&archive), inputs, &env, &user);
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
    async fn fetch_image(&self, code: Code<'_>, inputs: &Inputs, build: &str) -> Option<String> {
        let (app, node) = (code.app, self.made_on(code, inputs)?);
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
    pub(super) fn passing_archive(&self) -> PathBuf {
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
        let inputs = release.inputs();
        let made = self
            .make(Code::of(app, &release.spec, &release.reference), &inputs)
            .await?;
        let program = self.program(app, &release.spec, &inputs, made).await?;
        let is_preview = release
            .spec
            .delivery
            .parent
            .as_ref()
            .is_some_and(|parent| parent.branch.is_some());
        if let Err(error) = self.data.note_preview(app, is_preview) {
            tracing::warn!(%app, %error, "it is not noted whether the data of the app go with it");
        }
        Ok((release, program))
    }

    /// The program that runs a build's result.
    pub(super) async fn program(
        &self,
        app: &Name,
        spec: &Spec,
        inputs: &Inputs,
        made: Artifact,
    ) -> Result<Program, Failure> {
        let (run, address) = (spec.run.clone(), self.local_address(spec.protocol));
        Ok(match (&spec.site, made) {
            (Some(site), Artifact::Tree(tree)) => self.site((spec, site), inputs, tree, &site.folder)?,
            (Some(site), Artifact::Image(id)) => {
                let inputs = site.inputs(inputs);
                let (tree, folder) = self.make_site_tree(app, &id, site, &inputs).await?;
                self.site((spec, site), &inputs, tree, &folder)?
            }
            (None, Artifact::Tree(tree)) => Program::Tree { run, tree, address },
            (None, Artifact::Image(id)) => Program::Image(Contained {
                image: id,
                run,
                container: spec.container.clone(),
                hosts: self.private_names(),
                heeds_image: spec.lineage.heeds_source,
                fills_data: spec.lineage.findings.fills_data,
                limits: *self.limits.get(),
            }),
        })
    }

    /// The files of a static site, which lie in `folder` of a tree.
    fn site(
        &self,
        (spec, site): (&Spec, &Site),
        inputs: &Inputs,
        tree: PathBuf,
        folder: &str,
    ) -> Result<Program, Failure> {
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
            heeds_rules: spec.lineage.heeds_source,
        };
        let address = self.local_address(Protocol::Http);
        Ok(Program::Site { site, tree, address })
    }

    /// Takes the files of a site out of the image that a Dockerfile made; answers with a tree and the folder within.
    async fn make_site_tree(
        &self,
        app: &Name,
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
                        let made = self
                            .builds
                            .make(app, Origin::Built(&archive), inputs, &env, &user);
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

/// The node on which the build of these inputs has succeeded.
pub(super) fn built_on(view: &dyn View, app: &Name, inputs: &Inputs) -> Result<Option<NodeId>, Fault> {
    let number = builds::of_inputs(view, app, inputs)?;
    let row = number.map(|number| builds::get(view, app, number)).transpose()?;
    Ok(match row.flatten().map(|row| row.state) {
        Some(builds::State::Succeeded { node }) => Some(node),
        _ => None,
    })
}

/// The result of a build.
#[derive(Clone)]
pub(super) enum Artifact {
    Tree(PathBuf),
    /// The id of an image.
    Image(String),
}
