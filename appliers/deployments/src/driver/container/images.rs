//! Images: resolved by name, fetched once, or built from a Dockerfile.

use super::context::{Dockerfile, pack};
use super::engine::{Engine, EngineError};
use super::output::{begin, note};
use super::volumes::export;
use crate::build::BuildError;
use crate::git::Logins;
use crate::logs::with_output;
use bollard::auth::DockerCredentials;
use bollard::models::ImageInspect;
use bollard::query_parameters::{
    BuildImageOptionsBuilder, CreateImageOptionsBuilder, ImportImageOptionsBuilder, ListImagesOptionsBuilder,
    RemoveImageOptions, TagImageOptionsBuilder,
};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{SinkExt, Stream, StreamExt};
use onward_node::Live;
use onward_statemachine::deployments::apps::{SourceId, digest, digest_of, image_at};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio_util::io::ReaderStream;

/// How long an engine may take to report its first progress.
const FIRST_WORD: Duration = Duration::from_secs(300);

/// The images of the engine. Those that this cluster's builds need have a tag, by which they are kept and found again.
#[derive(Clone, Debug)]
pub(crate) struct Images {
    engine: Engine,
    /// The name that all of these tags have.
    name: String,
    /// Logins for registries.
    pub(crate) logins: Live<Option<Logins>>,
}

impl Images {
    pub(crate) fn new(engine: Engine, cluster: uuid::Uuid) -> Self {
        Images {
            engine,
            name: format!("onward/{cluster}"),
            logins: Live::default(),
        }
    }

    /// The login for the registry of an image.
    async fn login(&self, image: &str) -> Result<Option<DockerCredentials>, BuildError> {
        let Some(logins) = Option::clone(&self.logins.get()) else {
            return Ok(None);
        };
        let host = match image.split_once('/') {
            Some((host, _)) if host.contains(['.', ':']) || host == "localhost" => host,
            _ => "docker.io",
        };
        let path = image.strip_prefix(host).unwrap_or(image).trim_start_matches('/');
        let login = logins.find(&format!("https://{host}/{path}")).await?;
        Ok(login.map(|login| DockerCredentials {
            username: Some(login.user),
            password: Some(login.password),
            serveraddress: Some(host.to_owned()),
            ..DockerCredentials::default()
        }))
    }

    /// Whether there is an engine.
    pub(crate) fn are_here(&self) -> bool {
        self.engine.host().is_some()
    }

    async fn inspect(&self, image: &str) -> Result<Option<ImageInspect>, EngineError> {
        let found = self.engine.ask(format!("image {image}"), async |docker| {
            docker.inspect_image(image).await
        });
        match found.await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_missing() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The current digest of an image name: from its registry, or from the local image if the registry has none.
    pub(crate) async fn resolve(&self, name: &str, reference: &str) -> Result<SourceId, BuildError> {
        if let Some(digest) = digest(reference) {
            return Ok(digest);
        }
        let image = image_at(name, reference);
        let here = self.inspect(&image).await?;
        // An image that was built or loaded here is in no registry.
        let fetched = |found: &ImageInspect| found.repo_digests.as_ref().is_some_and(|all| !all.is_empty());
        if let Some(found) = here.as_ref().filter(|found| !fetched(found)) {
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
            (Err(error), Some(found)) => {
                tracing::warn!(image, %error, "the registry of an image does not answer: what this node has is taken");
                known(&found, name).ok_or_else(|| odd(&image))
            }
            (Err(error), None) => Err(BuildError::Image {
                image,
                reason: error.reason(),
            }),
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
    pub(crate) async fn fetch(
        &self,
        name: &str,
        commit: &SourceId,
        build: &str,
        log: &Path,
    ) -> Result<String, BuildError> {
        let id = match self.find(name, commit).await? {
            Some(id) => id,
            None => self.pull(name, commit, log).await?,
        };
        let options = TagImageOptionsBuilder::default()
            .repo(&self.name)
            .tag(build)
            .build();
        let tagged = self.engine.ask("keeping an image", async |docker| {
            docker.tag_image(&id, Some(options)).await
        });
        tagged.await?;
        Ok(id)
    }

    async fn pull(&self, name: &str, commit: &SourceId, log: &Path) -> Result<String, BuildError> {
        let image = image_at(name, &digest_of(commit));
        let login = self.login(name).await?;
        begin(log).map_err(BuildError::io("writing the log of a build"))?;
        let options = CreateImageOptionsBuilder::default().from_image(&image).build();
        let fetched = self
            .engine
            .ask_within(FIRST_WORD, format!("image {image}"), async |docker| {
                let mut steps = docker.create_image(Some(options), None, login);
                while let Some(step) = steps.next().await {
                    let step = step?;
                    if let (Some(status), None) = (step.status, step.progress_detail) {
                        let layer = step.id.map(|id| format!("{id}: ")).unwrap_or_default();
                        note(log, &format!("{layer}{status}\n"));
                    }
                }
                Ok(())
            });
        fetched.await.map_err(|error| match error {
            EngineError::Refused { reason, .. } => BuildError::Image {
                image: image.clone(),
                reason,
            },
            other => other.into(),
        })?;
        let found = self.find(name, commit).await?;
        found.ok_or_else(|| odd(&image))
    }

    /// The id of the image that a build has made or fetched here.
    pub(crate) async fn of_build(&self, build: &str) -> Result<Option<String>, EngineError> {
        let found = self.inspect(&image_at(&self.name, build)).await?;
        Ok(found.and_then(|found| found.id))
    }

    /// The image of a build, as an archive that other engines load.
    pub(crate) async fn packed(
        &self,
        build: &str,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Unpin + use<>, EngineError> {
        let name = image_at(&self.name, build);
        if self.of_build(build).await?.is_none() {
            return Err(EngineError::Refused {
                what: name,
                reason: "it is not here".to_owned(),
                status: 404,
            });
        }
        // The stream outlives the request.
        let asked = self.engine.ask(format!("packing {name}"), async |docker| {
            let (mut sends, receives) = mpsc::channel(4);
            tokio::spawn(async move {
                let mut pieces = std::pin::pin!(docker.export_image(&name));
                while let Some(piece) = pieces.next().await {
                    if sends.send(piece.map_err(io::Error::other)).await.is_err() {
                        return;
                    }
                }
            });
            Ok(receives)
        });
        asked.await
    }

    /// Loads an archive from [`Images::packed`] on another node; returns the id of the image.
    pub(crate) async fn load(&self, build: &str, archive: &Path) -> Result<Option<String>, BuildError> {
        let file = tokio::fs::File::open(archive).await;
        let pieces = ReaderStream::new(file.map_err(BuildError::io("reading an image"))?);
        let loaded = self
            .engine
            .ask_within(FIRST_WORD, "loading an image", async |docker| {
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

    /// Removes the images of unneeded builds, and those fetched only for them.
    pub(crate) async fn keep_only(&self, is_needed: impl Fn(&str) -> bool) -> Result<(), EngineError> {
        let filters = HashMap::from([("reference", vec![self.name.clone()])]);
        let options = ListImagesOptionsBuilder::default().filters(&filters).build();
        let listed = self.engine.ask("listing images", async |docker| {
            docker.list_images(Some(options)).await
        });
        for image in listed.await? {
            let own = format!("{}:", self.name);
            let (ours, others): (Vec<_>, Vec<_>) =
                image.repo_tags.iter().partition(|tag| tag.starts_with(&own));
            let (needed, old): (Vec<_>, Vec<_>) =
                ours.into_iter().partition(|tag| is_needed(&tag[own.len()..]));
            let digests = image
                .repo_digests
                .iter()
                .filter(|_| needed.is_empty() && others.is_empty());
            for name in old.into_iter().chain(digests) {
                tracing::info!(image = name, "removing an image that no release needs");
                let removed = self.engine.ask("removing an image", async |docker| {
                    docker.remove_image(name, None::<RemoveImageOptions>, None).await
                });
                // The image may be in use elsewhere.
                let _ = removed.await;
            }
        }
        Ok(())
    }

    /// Writes a folder of an image into a tar archive, under the last component of its path.
    pub(crate) async fn export(&self, id: &str, folder: &str, archive: &Path) -> Result<(), BuildError> {
        let found = self.inspect(id).await?.unwrap_or_default();
        let config = found.config.unwrap_or_default();
        let home = config.working_dir.filter(|home| !home.is_empty());
        let path = Path::new(home.as_deref().unwrap_or("/")).join(folder);
        match export(&self.engine, id, &path, archive).await {
            Err(error) if error.is_missing() => Err(BuildError::Command {
                how: format!("made an image without {}, which `static` names", path.display()),
            }),
            written => Ok(written?),
        }
    }

    /// Builds an image from a source tree, and returns its id. `log` gets the build output.
    pub(crate) async fn make(
        &self,
        tree: &Path,
        dockerfile: &Dockerfile,
        arguments: &BTreeMap<String, String>,
        (build, anew): (&str, bool),
        log: &Path,
    ) -> Result<String, BuildError> {
        if let Dockerfile::At(path) = dockerfile
            && !tree.join(path).is_file()
        {
            return Err(BuildError::Dockerfile(path.clone()));
        }
        let arguments: HashMap<String, String> = arguments.clone().into_iter().collect();
        let options = BuildImageOptionsBuilder::default()
            .dockerfile(dockerfile.path())
            .t(&image_at(&self.name, build))
            .buildargs(&arguments)
            .rm(true)
            .forcerm(true)
            .nocache(anew)
            .build();
        begin(log).map_err(BuildError::io("writing the log of a build"))?;
        let context =
            ReaderStream::new(pack(tree, dockerfile).map_err(BuildError::io("packing the source"))?);
        let context = context.map(|part: io::Result<Bytes>| part);
        let name = match dockerfile {
            Dockerfile::At(path) => path,
            Dockerfile::Text(_) => "the source on its base image",
        };
        let what = format!("building {name}");
        let made = self.engine.ask_within(FIRST_WORD, what, async |docker| {
            let body = bollard::body_try_stream(context);
            let mut steps = std::pin::pin!(docker.build_image(options, None, Some(body)));
            while let Some(step) = steps.next().await {
                let step = step?;
                if let Some(text) = step.stream {
                    note(log, &text);
                }
                if let Some(error) = step.error_detail.and_then(|error| error.message) {
                    return Err(bollard::errors::Error::DockerStreamError { error });
                }
            }
            Ok(())
        });
        made.await.map_err(|error| match error {
            EngineError::Refused { reason, .. } => BuildError::Command {
                how: with_output(&format!("of {name} failed: {reason}"), log),
            },
            other => other.into(),
        })?;
        self.of_build(build).await?.ok_or_else(|| odd(build))
    }
}

/// The identity of a local image: its digest in a registry, or its own id.
fn known(found: &ImageInspect, name: &str) -> Option<SourceId> {
    let digests = || found.repo_digests.iter().flatten();
    let of_name = digests().find(|image| image.split('@').next() == Some(name));
    let chosen = of_name
        .or_else(|| digests().next())
        .and_then(|image| image.split('@').nth(1));
    digest(chosen.or(found.id.as_deref())?)
}

fn odd(image: &str) -> BuildError {
    BuildError::Image {
        image: image.to_owned(),
        reason: "the engine does not say what its digest is".to_owned(),
    }
}
