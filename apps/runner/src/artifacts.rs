//! The results of builds: found on this node, fetched from another node, or built.

use crate::Settings;
use crate::build_slots::BuildSlots;
use crate::disk_guard::Writer;
use crate::disk_space::DiskSpace;
use crate::environment::{Environment, Workload};
use crate::failure::Failure;
use crate::platform::Platform;
use crate::scratch::Scratch;
use crate::sources::{Code, Sources};
use crate::team_limits;
use onward_node::Live;
use onward_runner_builds::{BuildError, Builds, Dockerfile, Exchange, ImageOrder, Images, Origin, Runtimes};
use onward_runner_detect::Language;
use onward_runner_host::environment::prepend_path;
use onward_runner_host::user::User;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{self, Env, EnvValue, Name, Site, Source};
use onward_statemachine::deployments::builds::{Inputs, Plan, Recipe, Runtime};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// The variables that lead the tools of a build to its cache folder, each with a folder in it.
const CACHED: [(&str, &str); 3] = [
    ("CACHE_DIR", ""),
    ("XDG_CACHE_HOME", ""),
    ("npm_config_cache", "/npm"),
];

/// The variables that name CA certificates. Detected builds inherit them, for sites whose package mirror has a private CA.
const CA_VARIABLES: [&str; 7] = [
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "NODE_EXTRA_CA_CERTS",
    "REQUESTS_CA_BUNDLE",
    "PIP_CERT",
    "CARGO_HTTP_CAINFO",
    "GIT_SSL_CAINFO",
];

/// The result of a build.
#[derive(Clone)]
pub(crate) enum Artifact {
    Tree(PathBuf),
    /// The ID of an image in the container runtime, or its digest in the registry.
    Image(String),
}

/// The inputs of the source tree as it is.
pub fn source_inputs(inputs: &Inputs) -> Inputs {
    Inputs {
        commit: inputs.commit.clone(),
        recipe: Recipe::Tree,
        env: inputs
            .env
            .clone()
            .into_iter()
            .filter(|(name, _)| name == apps::DIRECTORY)
            .collect(),
    }
}

pub(crate) struct Artifacts {
    pub(crate) sources: Arc<Sources>,
    pub(crate) builds: Arc<Builds>,
    pub(crate) images: Images,
    pub(crate) exchange: Exchange,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) environment: Arc<Environment>,
    pub(crate) disk_space: Arc<DiskSpace>,
    pub(crate) scratch: Scratch,
    /// The directory of the build caches.
    pub(crate) caches: PathBuf,
    pub(crate) runtimes: Runtimes,
    pub(crate) slots: BuildSlots,
    pub(crate) settings: Live<Settings>,
}

impl Artifacts {
    /// Removes the unfinished work of an earlier process of this node.
    pub(crate) fn clean(&self) {
        self.scratch.clean();
        self.sources.git.clean();
        self.builds.clean();
    }

    /// Builds these inputs, unless the result is here.
    pub(crate) async fn make(&self, code: Code<'_>, inputs: &Inputs) -> Result<Artifact, Failure> {
        if let Some(registry) = self.platform.registry() {
            if inputs.recipe.produces_tree() {
                return Err(Failure::permanent(
                    "Kubernetes runs only containers, but this app is not built as an image; add a Dockerfile, or give a \
                     server or a builder a container runtime and deploy again",
                ));
            }
            let digest = registry
                .publish(code.app, &Builds::name(inputs), code.built_on)
                .await;
            return Ok(Artifact::Image(digest.map_err(Failure::transient)?.to_string()));
        }
        if inputs.recipe.produces_tree() {
            return Ok(Artifact::Tree(self.make_tree(code, inputs).await?));
        }
        let (build, log) = (Builds::name(inputs), self.builds.log_file(code.app, inputs));
        if let Some(id) = self.images.of_build(&build).await.map_err(BuildError::from)? {
            return Ok(Artifact::Image(id));
        }
        let _ = self.disk_space.reclaim().await;
        if let Some(id) = self.copy(code, |node| self.fetch_image(node, &build)).await? {
            return Ok(Artifact::Image(id));
        }
        onward_runner_host::logs::label::write(&log, code.app, None);
        let mut env = self.build_env(inputs);
        for name in [apps::REBUILT, apps::BUILD_OWNER, apps::DIRECTORY] {
            env.remove(name);
        }
        let target = env.remove(apps::TARGET).map(String::from);
        let dockerfile = match &inputs.recipe {
            Recipe::Dockerfile { path } => Dockerfile::At(path.clone()),
            Recipe::Within { image, command } => Dockerfile::within(image, command.as_deref(), &env),
            Recipe::Detected(plan) if let Some(image) = &plan.image => Dockerfile::of_plan(image, plan, &env),
            Recipe::Pull { image } => {
                return Ok(Artifact::Image(
                    self.sources
                        .images(code)
                        .fetch(image, &inputs.commit, &build, &log)
                        .await?,
                ));
            }
            recipe => {
                return Err(Failure {
                    reason: format!(
                        "internal error: expected a container image, but build method `{recipe}` does not \
                         produce one"
                    ),
                    permanent: true,
                });
            }
        };
        let tree = self.make_tree(code, &source_inputs(inputs)).await?;
        let values = self
            .environment
            .unsealed(code.app, &env, format!("build of app/{}", code.of))
            .await?;
        let (secrets, arguments) = values
            .into_iter()
            .partition(|(name, _)| env[name].secret().is_some());
        let order = ImageOrder {
            app: code.of,
            tree: &tree,
            dockerfile: &dockerfile,
            target: target.as_deref(),
            arguments,
            secrets,
            build: &build,
            anew: code.no_cache,
            log: &log,
            scratch: &self.scratch.directory,
        };
        let (assignment, writers) = (self.sources.link.assignment(), &self.environment.writers);
        // The site chooses the base images of detected languages.
        let images = match inputs.recipe {
            Recipe::Detected(_) => self.images.clone(),
            _ => self.sources.images(code),
        };
        let _slot = self.slots.take(assignment.team_name(code.app)).await;
        let make = Box::pin(async { Ok(images.make(order).await?) });
        let made = writers.build(assignment.team_name(code.app), Writer::ImageBuilds, make);
        Ok(Artifact::Image(made.await?))
    }

    pub(crate) async fn make_tree(&self, code: Code<'_>, inputs: &Inputs) -> Result<PathBuf, Failure> {
        if self.builds.has(inputs) {
            return Ok(self.builds.tree(inputs));
        }
        let workload = match inputs.recipe {
            Recipe::Tree => Workload::Files,
            _ => Workload::Process,
        };
        let (mut env, user) = self.environment.of_build(code.app, workload).await?;
        let _ = self.disk_space.reclaim().await;
        // A node that has access to the source checks it out faster than it could copy it.
        if (inputs.recipe != Recipe::Tree || self.never_builds())
            && let Some(tree) = self
                .copy(code, |node| self.fetch_tree(node, code.app, inputs))
                .await?
        {
            return Ok(tree);
        }
        let Code {
            app,
            source,
            reference,
            ..
        } = code;
        let (archive, git);
        let origin = match source {
            Source::Repository { url, .. } => {
                git = self.sources.git(code, url)?;
                git.fetch(url, &inputs.commit, reference).await?;
                Origin::Repository(&git, url)
            }
            Source::Archive { file, .. } => {
                archive = self.sources.archive(app, file, &inputs.commit).await?;
                Origin::Archive(&archive)
            }
            Source::Image { name, .. } => {
                return Err(Failure {
                    reason: format!(
                        "internal error: tried to get source files for an app that is deployed from image \
                         `{name}`"
                    ),
                    permanent: true,
                });
            }
        };
        let reader = format!("build of app/{}", code.of);
        env.extend(
            self.environment
                .unsealed(app, &self.build_env(inputs), reader)
                .await?,
        );
        if let Recipe::Detected(plan) = &inputs.recipe {
            let directories = self.path(plan, &plan.runtimes).await?;
            let path = prepend_path(
                &directories,
                &self.builds.tree(inputs),
                env.get("PATH").map(AsRef::as_ref),
            );
            env.insert("PATH".to_owned(), path.to_string_lossy().into_owned());
            for name in CA_VARIABLES {
                if let Ok(value) = std::env::var(name) {
                    env.entry(name.to_owned()).or_insert(value);
                }
            }
        }
        if inputs.recipe != Recipe::Tree {
            let cache = self
                .cache(code, &user)
                .await
                .map_err(BuildError::io("cannot create the build cache directory"))?;
            for (variable, folder) in CACHED {
                env.entry(variable.to_owned())
                    .or_insert_with(|| format!("{}{folder}", cache.display()));
            }
        }
        let assignment = self.sources.link.assignment();
        let _slot = match workload {
            Workload::Files => None,
            _ => self.slots.take(assignment.team_name(app)).await,
        };
        let cgroups = &self.environment.teams.cgroups;
        let team = assignment
            .team(app)
            .map(|team| (team, cgroups.violations(&team.name)));
        let name = assignment.team_name(app);
        let make = Box::pin(async { Ok(self.builds.make(app, origin, inputs, &env, &user).await?) });
        let made = self
            .environment
            .writers
            .build(name, Writer::Builds(name.to_owned()), make)
            .await;
        if made.is_err() {
            self.builds.discard_unfinished(inputs).await;
        }
        made.map_err(|mut failure| {
            if let Some((team, before)) = team {
                for (_, message) in
                    team_limits::reached(&team.name, team.limits, before, cgroups.violations(&team.name))
                {
                    failure.reason = format!("{message}; {}", failure.reason);
                }
            }
            failure
        })
    }

    /// The variables of a build. The app's override the site's, which override the detected defaults.
    fn build_env(&self, inputs: &Inputs) -> Env {
        let mut defaults = match &inputs.recipe {
            Recipe::Detected(plan) => plan.env.clone(),
            _ => BTreeMap::new(),
        };
        defaults.extend(self.settings.get().builds.env.clone());
        let defaults = defaults
            .into_iter()
            .map(|(name, value)| (name, EnvValue::Plain(value)));
        defaults.chain(inputs.env.clone()).collect()
    }

    /// The directories that precede the system's in the `PATH` of a release's commands.
    pub(crate) async fn run_path(&self, plan: Option<&Plan>) -> Result<Vec<PathBuf>, Failure> {
        let Some(plan) = plan else { return Ok(Vec::new()) };
        let mut runtimes = plan.runtimes.clone();
        runtimes.retain(|runtime| {
            !matches!(
                Language::parse(&runtime.language),
                Some(Language::Go | Language::Rust)
            )
        });
        self.path(plan, &runtimes).await
    }

    async fn path(&self, plan: &Plan, runtimes: &[Runtime]) -> Result<Vec<PathBuf>, Failure> {
        // All teams share the runtimes, so finding one must not depend on the limits of a team.
        let user = self.environment.users.ready().await?;
        let may_install = self.settings.get().builds.installs_runtimes;
        let mut path = Vec::from_iter(plan.path.iter().map(PathBuf::from));
        for runtime in runtimes {
            path.push(self.runtimes.bin(runtime, &user, may_install).await?);
        }
        Ok(path)
    }

    /// The folder that the builds of an app keep on this node.
    async fn cache(&self, code: Code<'_>, user: &User) -> std::io::Result<PathBuf> {
        let folder = self.caches.join(&code.of.0);
        if code.no_cache && folder.exists() {
            tokio::fs::remove_dir_all(&folder).await?;
        }
        std::fs::create_dir_all(&folder)?;
        user.give(&folder)?;
        Ok(folder)
    }

    pub(crate) fn never_builds(&self) -> bool {
        self.sources.link.assignment().never_builds
    }

    /// Copies a build from the first node that has it. Returns `None` if this node has to build it.
    async fn copy<T, F>(&self, code: Code<'_>, fetch: impl Fn(NodeId) -> F) -> Result<Option<T>, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let mut first = None;
        for &node in code.built_on {
            match fetch(node).await {
                Ok(copied) => return Ok(Some(copied)),
                Err(Failure { reason, .. }) => {
                    tracing::info!(app = %code.app, %node, reason, "cannot copy a build from another node");
                    first.get_or_insert(format!("node {node}: {reason}"));
                }
            }
        }
        if !self.never_builds() {
            return Ok(None);
        }
        Err(Failure::transient(format!(
            "this agent is not a builder, and it cannot copy the build ({}). Builds that contain absolute paths, such as Python environments, require the same `data_dir` on both nodes; otherwise run `onward node set NODE --builder true`",
            first.unwrap_or_else(|| "no other node has it".to_owned())
        )))
    }

    async fn fetch_tree(&self, node: NodeId, app: &Name, inputs: &Inputs) -> Result<PathBuf, Failure> {
        let (name, archive) = (Builds::name(inputs), self.scratch.path());
        let fetched = async {
            let tree = self.builds.tree(inputs);
            let fetched = self.exchange.tree(node, &name, &tree, &archive).await;
            fetched.map_err(BuildError::io("the download failed"))?;
            let (user, env) = (self.environment.user(app).await?, BTreeMap::new());
            let made = self
                .builds
                .make(app, Origin::Built(&archive), inputs, &env, &user);
            Ok(made.await?)
        };
        let fetched = fetched.await;
        let _ = tokio::fs::remove_file(&archive).await;
        fetched
    }

    /// Returns the ID of the image.
    async fn fetch_image(&self, node: NodeId, build: &str) -> Result<String, Failure> {
        let archive = self.scratch.path();
        let fetched = async {
            let fetched = self.exchange.image(node, build, &archive).await;
            fetched.map_err(BuildError::io("the download failed"))?;
            self.images.load(build, &archive).await
        };
        let fetched = fetched.await;
        let _ = tokio::fs::remove_file(&archive).await;
        fetched?.ok_or_else(|| Failure::transient("the download did not contain the image"))
    }

    /// Takes the files of a site out of the image that a Dockerfile made; answers with a tree and the folder within.
    pub(crate) async fn make_site_tree(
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
        let archive = self.scratch.path();
        let exported = self.images.export(image, &site.folder, &archive).await;
        let made = match exported {
            Ok(()) => {
                let (env, user) = (BTreeMap::new(), self.environment.user(app).await);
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
