//! Decides how the source of a deploy is built and run on this site: by its Dockerfile, by buildpacks, on a language's base
//! image, or with a runtime on the node.

use crate::artifacts::{Artifacts, source_inputs};
use crate::detection_advice::{dockerfile_hint, next_steps, no_command};
use crate::failure::Failure;
use crate::sources::Code;
use onward_runner_builds::{BuildError, Dockerfile};
use onward_runner_detect::{
    Detected, Directory, Language, Requirement, Tree, check_member, detect, detect_dependencies,
    unused_deployment_files,
};
use onward_runner_drivers::{ProgramKind, Registry};
use onward_statemachine::deployments::apps::{DIRECTORY, Detection, Name, Site, Source, SourceId, Spec};
use onward_statemachine::deployments::builds::{Install, Plan, Runtime};
use onward_statemachine::deployments::releases::Release;
use std::path::Path;
use std::sync::Arc;

const DOCKERFILE: &str = "Dockerfile";
/// PHP's official image has no Composer, which is copied from an image of its own.
const COMPOSER: &str = "composer";

const DEBIAN_RELEASES: [&str; 3] = ["trixie", "bookworm", "bullseye"];

fn default_image(language: &str) -> String {
    match language {
        "go" => "golang:{version}".to_owned(),
        "php" => "php:{version}-apache".to_owned(),
        other => format!("{other}:{{version}}"),
    }
}

pub(crate) struct Detector {
    pub(crate) artifacts: Arc<Artifacts>,
    pub(crate) drivers: Arc<Registry>,
}

impl Detector {
    /// Detects what `spec` leaves open. The runtime versions of the `serving` release are kept where possible.
    pub(crate) async fn detect(
        &self,
        code: Code<'_>,
        spec: &Spec,
        commit: &SourceId,
        serving: Option<&Release>,
    ) -> Result<Detection, Failure> {
        if let Some(release) = serving
            && let Some(detection) = &release.spec.lineage.detection
            && release.commit == *commit
            && has_same_recipe(&release.spec.clone().without_detection(), spec)
        {
            // A change of settings must not depend on the repository, or change the build.
            return checked(spec, *detection.clone());
        }
        let inputs = source_inputs(&spec.inputs(commit.clone()));
        let tree = self.artifacts.make_tree(code, &inputs).await?;
        let previous = serving.and_then(|release| release.spec.plan());
        let detection = self.detect_in(code.app, &tree, spec, previous).await?;
        let mut installs = detection.plan.iter().flat_map(|plan| &plan.installs);
        let installs_packages = installs.any(|install| install.outputs.iter().any(|it| it == "node_modules"));
        if let Some(directory) = &spec.directory
            && installs_packages
        {
            let mut whole = inputs.clone();
            whole.env.remove(DIRECTORY);
            let repository = self.artifacts.make_tree(code, &whole).await?;
            check_member(&Directory::new(&repository), directory).map_err(Failure::permanent)?;
        }
        if !self.artifacts.builds.has(&inputs) {
            return Err(Failure::transient(
                "the source was cleaned up during language detection",
            ));
        }
        checked(spec, detection)
    }

    async fn detect_in(
        &self,
        app: &Name,
        tree: &Path,
        spec: &Spec,
        previous: Option<&Plan>,
    ) -> Result<Detection, Failure> {
        let source = Directory::new(tree);
        if spec.container.dockerfile.is_some() {
            return Ok(with_dockerfile(spec, &source, Detection::default()));
        }
        let has_containers = self.drivers.can_run(ProgramKind::Image);
        let declares_build = spec.build.is_some() || spec.install.is_some() || !spec.runtime.is_empty();
        let allows_dockerfile = !declares_build && spec.site.is_none() && !spec.is_contained();
        let has_dockerfile = allows_dockerfile && source.exists(DOCKERFILE);
        if has_dockerfile && has_containers {
            let detection = Detection {
                dockerfile: Some(DOCKERFILE.to_owned()),
                summary: vec!["detected a Dockerfile".to_owned()],
                ..Detection::default()
            };
            return Ok(with_dockerfile(spec, &source, detection));
        }
        let found = if !spec.run.is_empty() || spec.site.is_some() || !spec.workers.is_empty() {
            detect_dependencies(&source).map(|found| Detected { site: None, ..found })
        } else {
            detect(&source)
        };
        let mut found = found.map_err(Failure::permanent)?;
        found.require(&spec.runtime);
        if let Some(command) = &spec.install {
            found.install_with(command);
        }
        let builder = self.artifacts.settings.get().builds.buildpacks_builder.clone();
        if let Some(builder) = builder
            && has_containers
            && allows_dockerfile
            && found.site.is_none()
            && (!found.languages.is_empty() || !found.has_procfile)
        {
            return Ok(with_buildpacks(builder, spec, &found));
        }
        let runs = found.has_procfile || found.run.is_some() || found.site.is_some();
        if !runs && spec.reads_procfile() && spec.workers.is_empty() {
            return Err(Failure::permanent(no_command(app, &found, has_dockerfile)));
        }

        let mut warnings = Vec::new();
        if has_dockerfile {
            warnings.push(format!(
                "the Dockerfile is not used, because this node has no container runtime{}",
                dockerfile_hint(&found)
            ));
        }
        let runtimes = match self.runtimes(spec, &found, previous, &mut warnings).await {
            Err(BuildError::Runtime(missing)) if !spec.runtime.is_empty() || spec.install.is_some() => {
                return Err(Failure::permanent(missing));
            }
            Err(BuildError::Runtime(missing)) => {
                found = without_optional_languages(&source, &found)
                    .ok_or_else(|| Failure::permanent(&missing))?;
                warnings.push(format!(
                    "skipped a language that the Procfile may not need: {missing}"
                ));
                self.runtimes(spec, &found, previous, &mut warnings).await?
            }
            other => other?,
        };
        let is_contained = spec.is_contained() || runtimes.iter().any(|it| it.image.is_some());
        found.notes.extend(next_steps(app, spec, &found, is_contained));
        Ok(describe(spec, found, runtimes, warnings))
    }

    async fn runtimes(
        &self,
        spec: &Spec,
        found: &Detected,
        previous: Option<&Plan>,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Runtime>, BuildError> {
        if found.languages.is_empty() || spec.is_contained() {
            return Ok(Vec::new());
        }
        let container = &spec.container;
        let requires_container = !self.drivers.can_run(ProgramKind::Tree)
            || !spec.system_packages.is_empty()
            || container.volumes.values().any(|path| path.starts_with('/'))
            || container.options.require_container()
            || container.cpu_milli.is_some();
        let ran_on_node = previous.is_some_and(|plan| plan.image.is_none());
        let previous = previous.map_or(&[][..], |plan| &plan.runtimes);
        if self.drivers.can_run(ProgramKind::Image) && (requires_container || !ran_on_node) {
            match self.images(found, previous).await {
                Ok(Some(runtimes)) => return Ok(runtimes),
                Ok(None) => {}
                // An app that runs in a container never leaves it because a registry is down.
                Err(error) if requires_container || !previous.is_empty() => return Err(error),
                Err(error) => warnings.push(format!("the app runs outside of a container: {error}")),
            }
        }
        let user = self.artifacts.environment.users.ready().await;
        let user = user.map_err(|error| BuildError::Source(error.to_string()))?;
        let may_install = self.artifacts.settings.get().builds.installs_runtimes;
        let mut runtimes = Vec::new();
        for requirement in &found.languages {
            let version = match kept_version(previous, requirement, false) {
                Some(version) => version,
                None => {
                    self.artifacts
                        .runtimes
                        .choose(requirement, &user, may_install)
                        .await?
                }
            };
            runtimes.push(runtime(requirement, version));
        }
        Ok(runtimes)
    }

    /// The base images for the detected languages; `None` if the site has turned one of them off.
    async fn images(
        &self,
        found: &Detected,
        previous: &[Runtime],
    ) -> Result<Option<Vec<Runtime>>, BuildError> {
        let version = |it: &Requirement| kept_version(previous, it, true).unwrap_or_else(|| it.preferred());
        let mut runtimes = Vec::from_iter(found.languages.iter().map(|it| runtime(it, version(it))));
        if found
            .installs
            .iter()
            .any(|install| install.tool.eq_ignore_ascii_case(COMPOSER))
        {
            runtimes.push(Runtime {
                language: COMPOSER.to_owned(),
                constraint: String::new(),
                version: "2".to_owned(),
                image: None,
            });
        }
        let settings = self.artifacts.settings.get();
        let is_default = |it: &Runtime| !settings.builds.base_images.contains_key(&it.language);
        let languages = &mut runtimes[..found.languages.len()];
        if languages.len() > 1 && languages.iter().all(is_default) {
            self.choose_common_release(languages).await;
        }
        for runtime in runtimes.iter_mut().filter(|it| it.image.is_none()) {
            let template = settings.builds.base_images.get(&runtime.language).cloned();
            let template = template.unwrap_or_else(|| default_image(&runtime.language));
            if template.is_empty() {
                return Ok(None);
            }
            let image = template.replace("{version}", &runtime.version);
            self.check_image(&image).await?;
            runtime.image = Some(image);
        }
        Ok(Some(runtimes))
    }

    /// Sets the images of the first Debian release that has all of these languages. Their programs share one C library.
    async fn choose_common_release(&self, runtimes: &mut [Runtime]) {
        for release in DEBIAN_RELEASES {
            let image = |it: &Runtime| {
                format!(
                    "{}-{release}",
                    default_image(&it.language).replace("{version}", &it.version)
                )
            };
            let images = Vec::from_iter(runtimes.iter().map(image));
            let checks = Vec::from_iter(images.iter().map(|image| self.check_image(image)));
            if futures::future::try_join_all(checks).await.is_ok() {
                for (runtime, image) in runtimes.iter_mut().zip(images) {
                    runtime.image = Some(image);
                }
                return;
            }
        }
    }

    async fn check_image(&self, image: &str) -> Result<(), BuildError> {
        let source = Source::of_image(image);
        self.artifacts
            .images
            .resolve(source.image().unwrap_or_default(), source.reference())
            .await?;
        Ok(())
    }
}

fn runtime(requirement: &Requirement, version: String) -> Runtime {
    Runtime {
        language: requirement.language.id().to_owned(),
        constraint: requirement.constraint.clone(),
        version,
        image: None,
    }
}

/// The version of the previous release, unless the repository's constraint has changed.
fn kept_version(previous: &[Runtime], requirement: &Requirement, is_image: bool) -> Option<String> {
    let kept = previous.iter().find(|it| {
        it.language == requirement.language.id()
            && it.constraint == requirement.constraint
            && it.image.is_some() == is_image
    });
    kept.map(|runtime| runtime.version.clone())
}

/// Whether two declarations agree on everything that detection depends on.
fn has_same_recipe(a: &Spec, b: &Spec) -> bool {
    a.build == b.build
        && a.run == b.run
        && a.site == b.site
        && a.directory == b.directory
        && a.runtime == b.runtime
        && a.install == b.install
        && a.system_packages == b.system_packages
        && a.container.dockerfile == b.container.dockerfile
        && a.container.base_image == b.container.base_image
        && a.container.volumes == b.container.volumes
        && a.container.options.require_container() == b.container.options.require_container()
        && a.lineage.rebuilt == b.lineage.rebuilt
}

fn checked(spec: &Spec, detection: Detection) -> Result<Detection, Failure> {
    let checked = spec.clone().with_detection(detection.clone()).check_detected();
    checked.map_err(|refusal| {
        Failure::permanent(format!(
            "the app does not run in a container, but its configuration requires one: {refusal}"
        ))
    })?;
    Ok(detection)
}

/// A source tree without its `package.json`.
struct WithoutNode<'a>(&'a Directory);

impl Tree for WithoutNode<'_> {
    fn exists(&self, path: &str) -> bool {
        path != "package.json" && self.0.exists(path)
    }

    fn read(&self, path: &str) -> Option<String> {
        self.0.read(path).filter(|_| self.exists(path))
    }

    fn list(&self, directory: &str) -> Vec<String> {
        self.0.list(directory)
    }
}

/// A Procfile may run without a runtime that nothing is installed for, or without Node.js that only builds assets.
fn without_optional_languages(source: &Directory, found: &Detected) -> Option<Detected> {
    match &found.languages[..] {
        _ if !found.has_procfile => None,
        [_, .., last] if last.language == Language::Node => detect(&WithoutNode(source)).ok(),
        _ if found.installs.is_empty() && found.build.is_none() => Some(Detected {
            has_procfile: true,
            notes: found.notes.clone(),
            ..Detected::default()
        }),
        _ => None,
    }
}

fn with_dockerfile(spec: &Spec, source: &Directory, mut detection: Detection) -> Detection {
    let unused = unused_deployment_files(source).into_iter();
    detection
        .summary
        .extend(unused.map(|note| format!("warning: {note}")));
    if !spec.system_packages.is_empty() {
        detection.summary.push(
            "warning: `system_packages` is ignored; install the packages with RUN in the Dockerfile"
                .to_owned(),
        );
    }
    detection
}

fn with_buildpacks(builder: String, spec: &Spec, found: &Detected) -> Detection {
    Detection {
        summary: vec![format!("building with Cloud Native Buildpacks from {builder}")],
        run: (!found.has_procfile).then(Dockerfile::buildpacks_web_command),
        base_image: Some(builder.clone()),
        clients: found.addons.clone(),
        plan: Some(Plan {
            image: Some(builder),
            buildpacks: true,
            system_packages: spec.system_packages.clone(),
            ..Plan::default()
        }),
        ..Detection::default()
    }
}

fn describe(spec: &Spec, found: Detected, runtimes: Vec<Runtime>, mut warnings: Vec<String>) -> Detection {
    let base_image = runtimes.first().and_then(|runtime| runtime.image.clone());
    let image = spec.container.base_image.clone().or(base_image.clone());
    if image.is_none() && !spec.system_packages.is_empty() {
        warnings.push(
            "`system_packages` are not installed, because the app does not run in a container".to_owned(),
        );
    }
    let run = found.run.clone().filter(|_| spec.reads_procfile());
    let mut summary = vec![headline(&found, &runtimes)];
    let mut system_packages = spec.system_packages.clone();
    if runtimes.iter().any(|runtime| runtime.language == COMPOSER) {
        system_packages.insert("unzip".to_owned());
    }
    let has_steps = !found.installs.is_empty() || found.build.is_some();
    let has_plan =
        has_steps || !found.languages.is_empty() || (image.is_some() && !system_packages.is_empty());
    let plan = has_plan.then(|| Plan {
        installs: Vec::from_iter(found.installs.into_iter().map(|install| Install {
            tool: install.tool,
            command: install.command,
            inputs: install.inputs,
            outputs: install.outputs,
        })),
        build: spec.build.clone().or(found.build),
        path: found.path,
        env: found.build_env,
        buildpacks: false,
        runtimes,
        image,
        system_packages,
    });
    match (&found.site, &run) {
        (Some(site), _) => summary.push(format!(
            "serving directory `{}` as a static site; all of its files are public",
            site.directory
        )),
        (None, Some(run)) => summary.push(format!("start command: {run}")),
        (None, None) if found.has_procfile && spec.reads_procfile() => {
            summary.push("start command: from the Procfile".to_owned());
        }
        (None, None) => {}
    }
    summary.extend(
        warnings
            .into_iter()
            .chain(found.notes)
            .map(|text| format!("warning: {text}")),
    );
    Detection {
        dockerfile: None,
        site: found.site.map(|site| Site {
            folder: site.directory,
            spa: site.spa,
        }),
        env: found.env,
        clients: found.addons,
        base_image,
        run,
        plan,
        summary,
    }
}

fn headline(found: &Detected, runtimes: &[Runtime]) -> String {
    let name = |requirement: &Requirement| {
        let language = requirement.language;
        match runtimes.iter().find(|runtime| runtime.language == language.id()) {
            Some(Runtime {
                version,
                image: Some(image),
                ..
            }) => format!("{language} {version} (image {image})"),
            Some(Runtime { version, .. }) => format!("{language} {version}"),
            None => language.to_string(),
        }
    };
    let mut parts = Vec::from_iter(found.languages.iter().map(name));
    parts.extend(found.framework.clone());
    if parts.is_empty() {
        parts.push(
            if found.site.is_some() {
                "a static site"
            } else if let Some(install) = found.installs.first() {
                &install.tool
            } else {
                "no dependencies to install"
            }
            .to_owned(),
        );
    }
    format!("detected {}", parts.join(", "))
}
