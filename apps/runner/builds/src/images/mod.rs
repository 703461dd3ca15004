//! Images: resolved by name, fetched once, handed to other nodes, and removed.

mod build;
mod context;
mod examine;
mod generated;
mod ignore;
mod storage;

pub use build::Order as ImageOrder;
pub use context::Dockerfile;

use crate::output::note;
use crate::{BUILD_TIME, BuildError, NeededBuilds};
use bollard::auth::DockerCredentials;
use bollard::models::ImageInspect;
use bollard::query_parameters::{
    CreateImageOptionsBuilder, ExportImageOptions, ImportImageOptionsBuilder, InspectImageOptions,
    ListImagesOptionsBuilder, PruneBuildOptionsBuilder, RemoveImageOptions, TagImageOptionsBuilder,
};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{SinkExt, Stream, StreamExt};
use onward_node::Live;
use onward_runner_drivers::container::{Engine, EngineError, close_forgotten, export};
use onward_runner_git::{Login, Logins};
use onward_runner_host::logs::{Marking, begin};
use onward_statemachine::deployments::apps::{Source, SourceId, digest, digest_of, image_at};
use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio_util::io::ReaderStream;

/// How long an engine may take to report its first progress.
const FIRST_WORD: Duration = Duration::from_secs(300);
const PINNED: &str = "the release is pinned to this digest, so if you have rebuilt the image or copied it with \
     `docker load`, run `onward deploy` to resolve its tag again";
const LOGIN: &str = "if the registry is private, store a line https://USER:TOKEN@HOST with `onward secret put NAME` and \
     pass NAME to `onward app set APP --login-secret`, or set `apps.registries_secret` to it for the whole site";
const HUB: &str = "docker.io";
/// The name that logins for it have.
const HUB_LOGIN: &str = "https://index.docker.io/v1/";

/// The images of the engine. Those that this cluster's builds need have a tag, by which they are kept and found again.
#[derive(Clone, Debug)]
pub struct Images {
    engine: Engine,
    /// The name that all of these tags have.
    name: String,
    /// Logins for registries.
    pub logins: Live<Option<Logins>>,
    /// The logins of an app, which take precedence.
    own_logins: Option<Logins>,
}

/// The URL by which the login for an image is looked up.
pub fn registry_url(image: &str) -> String {
    format!("https://{}", full_name(image))
}

impl Images {
    pub fn new(engine: Engine, cluster: uuid::Uuid) -> Self {
        Images {
            engine,
            name: format!("onward/{cluster}"),
            logins: Live::default(),
            own_logins: None,
        }
    }

    /// The same images, with an app's own logins, and with or without those of the site.
    #[must_use]
    pub fn logged_in(&self, own_logins: Option<Logins>, has_site_logins: bool) -> Self {
        Images {
            logins: if has_site_logins {
                self.logins.clone()
            } else {
                Live::default()
            },
            own_logins,
            ..self.clone()
        }
    }

    /// In order of precedence.
    fn login_sources(&self) -> Vec<Logins> {
        Vec::from_iter(
            self.own_logins
                .iter()
                .cloned()
                .chain(Option::clone(&self.logins.get())),
        )
    }

    /// The login for the registry of an image.
    async fn login(&self, image: &str) -> Result<Option<DockerCredentials>, BuildError> {
        for logins in self.login_sources() {
            if let Some(login) = logins.find(&registry_url(image)).await? {
                return Ok(Some(credentials(login)));
            }
        }
        Ok(None)
    }

    /// One login for each registry: that which counts for one of `images`, else the first.
    async fn all_logins(&self, images: &[String]) -> Result<HashMap<String, DockerCredentials>, BuildError> {
        let mut all = Vec::new();
        for logins in self.login_sources().iter().rev() {
            all.extend(logins.load().await?.into_iter().rev().map(credentials));
        }
        for image in images {
            all.extend(
                self.login(Source::of_image(image).image().unwrap_or_default())
                    .await?,
            );
        }
        let host = |login: &DockerCredentials| match login.serveraddress.as_deref().unwrap_or_default() {
            HUB => HUB_LOGIN.to_owned(),
            host => host.to_owned(),
        };
        Ok(all.into_iter().map(|login| (host(&login), login)).collect())
    }

    /// Whether there is an engine.
    pub fn are_here(&self) -> bool {
        self.engine.host().is_some()
    }

    async fn inspect(&self, image: &str) -> Result<Option<ImageInspect>, EngineError> {
        let found = self.engine.ask(format!("image {image}"), async |docker| {
            docker.inspect_image(image, None::<InspectImageOptions>).await
        });
        match found.await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_missing() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The current digest of an image name: from its registry, or from the local image if the registry has none.
    pub async fn resolve(&self, name: &str, reference: &str) -> Result<SourceId, BuildError> {
        if let Some(digest) = digest(reference) {
            return Ok(digest);
        }
        let image = image_at(name, reference);
        let here = self.inspect(&image).await?;
        // An image that was built, loaded or named here is in no registry.
        if let Some(found) = here.as_ref().filter(|found| fetched_as(found, name).is_none()) {
            return known(found, name).ok_or_else(|| odd(&image));
        }
        let login = self.login(name).await?;
        let asked = self.engine.ask(format!("image {image}"), async |docker| {
            docker.inspect_registry_image(&image, login).await
        });
        match (asked.await, here) {
            (Ok(found), _) => {
                let found = found.descriptor.digest.unwrap_or_default();
                digest(&found).ok_or_else(|| odd(&image))
            }
            // Podman does not ask registries, but by fetching.
            (Err(error), _) if error.is_missing() && self.engine.is_podman().await? => {
                let pulled = self.pull(name, &image, None).await;
                match (self.inspect(&image).await?, pulled) {
                    (Some(found), _) => known(&found, name).ok_or_else(|| odd(&image)),
                    (None, pulled) => Err(pulled.err().unwrap_or_else(|| odd(&image))),
                }
            }
            (Err(error), Some(found)) => {
                tracing::warn!(image, %error, "image registry is unavailable; using the local image");
                known(&found, name).ok_or_else(|| odd(&image))
            }
            (Err(error), None) => Err(not_had(image, error.reason())),
        }
    }

    /// The id of an image that is here.
    pub(crate) async fn find(&self, name: &str, commit: &SourceId) -> Result<Option<String>, EngineError> {
        let digest = digest_of(commit);
        for image in [image_at(name, &digest), digest] {
            if let Some(found) = self.inspect(&image).await? {
                return Ok(found.id);
            }
        }
        Ok(None)
    }

    /// Fetches an image for a build unless it is here, and returns its id. `log` gets the progress.
    pub async fn fetch(
        &self,
        name: &str,
        commit: &SourceId,
        build: &str,
        log: &Path,
    ) -> Result<String, BuildError> {
        let id = match self.find(name, commit).await? {
            Some(id) => id,
            None => {
                let image = image_at(name, &digest_of(commit));
                begin(log).map_err(BuildError::io("cannot write the build log"))?;
                let _marking = Marking::start(log);
                self.pull(name, &image, Some(log))
                    .await
                    .map_err(|error| match error {
                        BuildError::Image { image, reason } => BuildError::Image {
                            image,
                            reason: format!("{reason}; {PINNED}"),
                        },
                        other => other,
                    })?;
                self.find(name, commit).await?.ok_or_else(|| odd(&image))?
            }
        };
        let options = TagImageOptionsBuilder::default()
            .repo(&self.name)
            .tag(build)
            .build();
        let tagged = self.engine.ask("cannot tag the image", async |docker| {
            docker.tag_image(&id, Some(options)).await
        });
        tagged.await?;
        Ok(id)
    }

    /// Fetches what a name means now, if the image that it has here is from a registry.
    async fn renew(&self, image: &str, log: &Path) -> Result<(), BuildError> {
        let source = Source::of_image(image);
        let name = source.image().unwrap_or_default();
        let image = image_at(name, source.reference());
        if self
            .inspect(&image)
            .await
            .is_ok_and(|here| here.is_some_and(|found| fetched_as(&found, name).is_some()))
        {
            self.pull(name, &image, Some(log)).await?;
        }
        Ok(())
    }

    async fn pull(&self, name: &str, image: &str, log: Option<&Path>) -> Result<(), BuildError> {
        let login = self.login(name).await?;
        let options = CreateImageOptionsBuilder::default().from_image(image).build();
        let fetched = self
            .engine
            .ask_within(FIRST_WORD, format!("image {image}"), async |docker| {
                let mut steps = docker.create_image(Some(options), None, login);
                while let Some(step) = steps.next().await {
                    let step = step?;
                    if let (Some(status), None, Some(log)) = (step.status, step.progress_detail, log) {
                        let layer = step.id.map(|id| format!("{id}: ")).unwrap_or_default();
                        note(log, &format!("{layer}{status}\n"));
                    }
                }
                Ok(())
            });
        let Ok(fetched) = tokio::time::timeout(BUILD_TIME, fetched).await else {
            let reason = format!("the pull timed out after {} minutes", BUILD_TIME.as_secs() / 60);
            return Err(not_had(image.to_owned(), reason));
        };
        fetched.map_err(|error| match error {
            EngineError::Refused { reason, .. } => not_had(image.to_owned(), reason),
            other => other.into(),
        })
    }

    /// The id of the image that a build has made or fetched here.
    pub async fn of_build(&self, build: &str) -> Result<Option<String>, EngineError> {
        let found = self.inspect(&image_at(&self.name, build)).await?;
        Ok(found.and_then(|found| found.id))
    }

    /// The image of a build, as an archive that other engines load.
    pub async fn packed(
        &self,
        build: &str,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Unpin + use<>, EngineError> {
        let name = image_at(&self.name, build);
        if self.of_build(build).await?.is_none() {
            return Err(EngineError::Refused {
                what: name,
                reason: "image not found on this node".to_owned(),
                status: 404,
            });
        }
        // The stream outlives the request. Docker writes the whole archive before it responds.
        let asked = self.engine.ask_within(
            FIRST_WORD,
            format!("cannot export image {name}"),
            async |docker| {
                let (mut sends, receives) = mpsc::channel(4);
                tokio::spawn(async move {
                    let mut pieces = std::pin::pin!(docker.export_image(&name, None::<ExportImageOptions>));
                    while let Some(piece) = pieces.next().await {
                        if sends.send(piece.map_err(io::Error::other)).await.is_err() {
                            return;
                        }
                    }
                });
                Ok(receives)
            },
        );
        asked.await
    }

    /// Loads an archive from [`Images::packed`] on another node; returns the id of the image.
    pub async fn load(&self, build: &str, archive: &Path) -> Result<Option<String>, BuildError> {
        let file = tokio::fs::File::open(archive).await;
        let pieces = ReaderStream::new(file.map_err(BuildError::io("cannot read the image archive"))?);
        let loaded = self
            .engine
            .ask_within(FIRST_WORD, "cannot load the image", async |docker| {
                let options = ImportImageOptionsBuilder::default().build();
                let mut steps = std::pin::pin!(docker.import_image_stream(options, pieces, None));
                while let Some(step) = steps.next().await {
                    step?;
                }
                Ok(())
            });
        loaded.await?;
        Ok(self.of_build(build).await?)
    }

    /// Removes the images of unneeded builds, and those fetched only for them. Returns how many stay.
    /// `needed` is called again before each removal, because a rollout may have started. If it returns `None`, the answer is
    /// unknown and nothing more is removed.
    pub async fn keep_only<F: Future<Output = Option<NeededBuilds>>>(
        &self,
        needed: impl Fn() -> F,
    ) -> Result<usize, EngineError> {
        close_forgotten(&self.engine).await?;
        let options = ListImagesOptionsBuilder::default().build();
        let listed = self.engine.ask("cannot list images", async |docker| {
            docker.list_images(Some(options)).await
        });
        // Podman puts a registry before it.
        let own = format!("{}:", self.name);
        let mut staying = 0;
        let mut latest = Some(NeededBuilds::default());
        for image in listed.await? {
            let (ours, others): (Vec<_>, Vec<_>) = image.repo_tags.iter().partition(|tag| tag.contains(&own));
            if ours.is_empty() {
                continue;
            }
            if !ours.iter().all(|tag| is_needed(latest.as_ref(), tag)) {
                latest = needed().await;
            }
            let (kept, old): (Vec<_>, Vec<_>) =
                ours.into_iter().partition(|tag| is_needed(latest.as_ref(), tag));
            staying += kept.len();
            let digests = image
                .repo_digests
                .iter()
                .filter(|_| kept.is_empty() && others.is_empty());
            for name in old.into_iter().chain(digests) {
                tracing::info!(image = name, "removing unused image");
                let removed = self.engine.ask("cannot remove the image", async |docker| {
                    docker.remove_image(name, None::<RemoveImageOptions>, None).await
                });
                // The image may be in use elsewhere.
                let _ = removed.await;
            }
        }
        Ok(staying)
    }

    /// Empties the engine's cache of builds, if it has one.
    pub async fn forget_cache(&self) {
        let options = PruneBuildOptionsBuilder::default().all(true).build();
        let pruned = self
            .engine
            .ask_within(FIRST_WORD, "cannot prune the build cache", async |docker| {
                docker.prune_build(Some(options)).await
            });
        if let Err(error) = pruned.await {
            tracing::debug!(%error, "build cache cleanup failed");
        }
    }

    /// Where the engine keeps images.
    pub async fn folder(&self) -> Option<PathBuf> {
        let info = self.engine.ask(
            "cannot get the container runtime's root directory",
            async |docker| docker.info().await,
        );
        storage::directory(info.await.ok()?)
    }

    /// What an image says of how it runs.
    async fn config(&self, id: &str) -> Result<bollard::models::ImageConfig, EngineError> {
        Ok(self
            .inspect(id)
            .await?
            .and_then(|found| found.config)
            .unwrap_or_default())
    }

    pub async fn working_dir(&self, id: &str) -> Result<PathBuf, EngineError> {
        Ok(Path::new("/").join(self.config(id).await?.working_dir.unwrap_or_default()))
    }

    /// Writes a folder of an image into a tar archive, under the last component of its path.
    pub async fn export(&self, id: &str, folder: &str, archive: &Path) -> Result<(), BuildError> {
        let path = self.working_dir(id).await?.join(folder);
        match export(&self.engine, id, &path, (archive, u64::MAX)).await {
            Err(error) if error.is_missing() => Err(BuildError::Command {
                how: format!(
                    "produced an image that does not contain {}; check the app's `static` field",
                    path.display()
                ),
            }),
            written => Ok(written?),
        }
    }
}

fn is_needed(needed: Option<&NeededBuilds>, tag: &str) -> bool {
    let build = tag.rsplit(':').next().unwrap_or_default();
    needed.is_none_or(|needed| needed.has(build))
}

fn credentials(login: Login) -> DockerCredentials {
    DockerCredentials {
        username: Some(login.user),
        password: Some(login.password),
        serveraddress: Some(login.host),
        ..DockerCredentials::default()
    }
}

/// The name of an image with its registry.
fn full_name(name: &str) -> String {
    let (host, path) = match name.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
        _ => (HUB, name),
    };
    match host == HUB && !path.contains('/') {
        true => format!("{HUB}/library/{path}"),
        false => format!("{host}/{path}"),
    }
}

/// The digest that an image has in the registry of this name, if it has come from there.
fn fetched_as<'a>(found: &'a ImageInspect, name: &str) -> Option<&'a str> {
    // In containerd's store each image has digests, wherever it is from.
    let was_pulled = found
        .identity
        .as_ref()
        .is_some_and(|it| it.pull.as_ref().is_some_and(|all| !all.is_empty()));
    let digests = found
        .repo_digests
        .iter()
        .flatten()
        .filter(|_| found.descriptor.is_none() || was_pulled);
    let mut digests = digests.filter_map(|image| image.split_once('@'));
    digests
        .find(|(of, _)| full_name(of) == full_name(name))
        .map(|(_, digest)| digest)
}

/// The identity of a local image: its digest in a registry, or its own id.
fn known(found: &ImageInspect, name: &str) -> Option<SourceId> {
    digest(fetched_as(found, name).or(found.id.as_deref())?)
}

/// Whether a registry has refused for want of a login.
fn lacks_login(said: &str) -> bool {
    let said = said.to_ascii_lowercase();
    [
        "no basic auth",
        "unauthorized",
        "access denied",
        "authentication required",
        "authorization failed",
    ]
    .iter()
    .any(|words| said.contains(words))
}

fn not_had(image: String, reason: String) -> BuildError {
    match reason.contains("no space left on device") {
        true => BuildError::EngineFull,
        false if lacks_login(&reason) => BuildError::Image {
            image,
            reason: format!("{reason}; {LOGIN}"),
        },
        false => BuildError::Image { image, reason },
    }
}

fn odd(image: &str) -> BuildError {
    BuildError::Image {
        image: image.to_owned(),
        reason: "the container runtime did not report the image's digest".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_an_image_that_came_by_its_name_is_looked_for_in_a_registry() {
        let fetched = |mut image: serde_json::Value, name| {
            image["RepoDigests"] = json!(["nginx@sha256:1", "mirror.example/web@sha256:2"]);
            fetched_as(&serde_json::from_value(image).unwrap(), name).map(str::to_owned)
        };
        assert_eq!(
            fetched(json!({}), "docker.io/library/nginx").as_deref(),
            Some("sha256:1")
        );
        assert_eq!(fetched(json!({}), "web"), None);
        // As Docker 29 has them.
        assert_eq!(
            fetched(json!({"Descriptor": {}, "Identity": {"Build": [{}]}}), "nginx"),
            None
        );
        assert!(fetched(json!({"Descriptor": {}, "Identity": {"Pull": [{}]}}), "nginx").is_some());
    }
}
