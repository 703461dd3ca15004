//! Serves the directories that ingress rules name, for the replicas on this node.
//!
//! A request names only a rule. The node looks up its directory itself, so that no other node can ask for a different one.

use crate::artifacts::{Artifact, Artifacts};
use crate::failure::Failure;
use crate::sources::Code;
use crate::{AssignedRelease, Link};
use http::{Request, Response};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use onward_node::{SERVED_FILES, Stream};
use onward_runner_builds::{BuildError, Builds};
use onward_runner_drivers::site::directory::{self, Body, Directory};
use onward_runner_host::data::Store;
use onward_statemachine::deployments::apps::{Name, Site, Spec};
use onward_statemachine::deployments::releases;
use std::collections::HashMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Stands for the working directory of a process, to which its volumes are relative.
const PROCESS_DIRECTORY: &str = "/app";
/// How long an image is not asked again for a directory that it could not provide.
const RETRY_AFTER: Duration = Duration::from_secs(30);
const IMAGES_MAX: usize = 1024;

pub(crate) struct ServedFiles {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) artifacts: Arc<Artifacts>,
    pub(crate) store: Store,
    /// The ID and the working directory of each image, by the name of its build.
    pub(crate) images: Mutex<HashMap<String, (String, PathBuf)>>,
    /// The recent failures to copy a directory out of an image, by the name of the copy. It is locked while one is copied.
    pub(crate) failures: tokio::sync::Mutex<HashMap<String, (Instant, Failure)>>,
}

/// Where a directory of a replica comes from.
#[derive(Debug, PartialEq, Eq)]
enum Location {
    /// The path within the app's data directory.
    Data(PathBuf),
    /// The absolute path in the build.
    Build(PathBuf),
    /// A mount of a secret or a text.
    Private,
}

fn locate(spec: &Spec, working_dir: &Path, directory: &str) -> Location {
    if let Ok(below) = Path::new(directory).strip_prefix("$DATA_DIR") {
        return Location::Data(below.to_owned());
    }
    let path = working_dir.join(directory);
    let container = &spec.container;
    let volumes = container
        .volumes
        .iter()
        .map(|(name, at)| (at.as_str(), Some(name.as_str())));
    let mounts = container
        .options
        .mounts
        .iter()
        .map(|(at, it)| (at.as_str(), it.volume.as_deref()));
    let data = (spec.is_contained() && spec.service.is_none()).then_some(("/data", Some("")));
    let containing = data
        .into_iter()
        .chain(volumes)
        .chain(mounts)
        .filter_map(|(at, volume)| Some((path.strip_prefix(working_dir.join(at)).ok()?, volume)));
    match containing
        .rev()
        .min_by_key(|(below, _)| below.components().count())
    {
        Some((below, Some(volume))) => Location::Data(Path::new(volume).join(below)),
        Some((_, None)) => Location::Private,
        None => Location::Build(path),
    }
}

impl ServedFiles {
    pub(crate) async fn serve(self: Arc<Self>, stream: Stream) {
        let service = service_fn(move |request: Request<_>| {
            // A task of its own, so that a client that hangs up does not interrupt a copy from an image.
            let responded = tokio::spawn(Arc::clone(&self).respond(request.map(drop)));
            async { Ok::<_, Infallible>(responded.await.unwrap_or_else(|_| directory::unavailable())) }
        });
        let mut server = hyper::server::conn::http1::Builder::new();
        let connection = server
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(stream), service);
        if let Err(error) = connection.await {
            tracing::debug!(%error, "a connection for an app's files closed with an error");
        }
    }

    async fn respond(self: Arc<Self>, request: Request<()>) -> Response<Body> {
        let named = request
            .headers()
            .get(SERVED_FILES)
            .and_then(|it| it.to_str().ok());
        match self.directory(named.unwrap_or_default()).await {
            Ok(Some(directory)) => directory.respond(request).await,
            Ok(None) => directory::not_found(),
            Err(failure) => {
                tracing::debug!(reason = failure.reason, "cannot serve a directory of an app");
                if failure.permanent {
                    directory::not_found()
                } else {
                    directory::unavailable()
                }
            }
        }
    }

    async fn directory(&self, named: &str) -> Result<Option<Directory>, Failure> {
        let assignment = self.link.assignment();
        let assigned = || {
            let [name, release, rule] = *Vec::from_iter(named.split(' ')).as_slice() else {
                return None;
            };
            let (name, app) = assignment.apps.get_key_value(&Name(name.to_owned()))?;
            let release = app.releases.get(&releases::Number(release.parse().ok()?))?;
            let (_, rule) = app
                .declared
                .ingress
                .iter()
                .find(|(route, _)| route.to_string() == rule)?;
            Some((name, app, release, rule.serve.as_deref()?, rule.serve_active))
        };
        let (name, app, release, directory, is_active) = assigned()
            .ok_or_else(|| Failure::transient("this node does not have the rule or the release"))?;
        let inputs = release.release.inputs();
        let spec = release
            .release
            .spec
            .clone()
            .with_later_volumes(&app.declared, |_| true);
        let image = if inputs.recipe.produces_tree() {
            None
        } else {
            Some(self.image(name, release).await?)
        };
        let of_image = image
            .as_ref()
            .map_or(Path::new(PROCESS_DIRECTORY), |(_, working_dir)| working_dir);
        let working_dir = of_image.join(spec.container.options.working_dir.as_deref().unwrap_or_default());
        let (base, below, is_writable) = match (locate(&spec, &working_dir, directory), &image) {
            (Location::Private, _) => return Ok(None),
            (Location::Data(below), _) => (self.store.of(assignment.data_owner(name)), below, true),
            (Location::Build(path), None) => {
                let Ok(below) = path.strip_prefix(PROCESS_DIRECTORY) else {
                    return Ok(None);
                };
                (self.artifacts.builds.tree(&inputs), below.to_owned(), false)
            }
            (Location::Build(path), Some((id, _))) => {
                let (tree, below) = self.copy(name, release, id, &path).await?;
                (tree, below.into(), false)
            }
        };
        Ok(Some(Directory {
            base,
            below,
            is_writable,
            is_active: is_active.unwrap_or(!is_writable),
        }))
    }

    async fn image(&self, app: &Name, release: &AssignedRelease) -> Result<(String, PathBuf), Failure> {
        let inputs = release.release.inputs();
        let build = Builds::name(&inputs);
        let images = || self.images.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = images().get(&build) {
            return Ok(known.clone());
        }
        let Artifact::Image(id) = self
            .artifacts
            .make(Code::of_release(app, release), &inputs)
            .await?
        else {
            return Err(Failure::permanent("the release has no image"));
        };
        let working_dir = self
            .artifacts
            .images
            .working_dir(&id)
            .await
            .map_err(BuildError::from)?;
        let mut images = images();
        if images.len() >= IMAGES_MAX {
            images.clear();
        }
        images.insert(build, (id.clone(), working_dir.clone()));
        Ok((id, working_dir))
    }

    /// Copies a directory out of an image, as for a static site, unless the node has the copy.
    async fn copy(
        &self,
        app: &Name,
        release: &AssignedRelease,
        image: &str,
        path: &Path,
    ) -> Result<(PathBuf, String), Failure> {
        let site = Site {
            folder: PathBuf::from_iter(path).to_string_lossy().into_owned(),
            spa: false,
        };
        let inputs = site.inputs(&release.release.inputs());
        if self.artifacts.builds.has(&inputs) {
            return self.artifacts.make_site_tree(app, image, &site, &inputs).await;
        }
        let mut failures = self.failures.lock().await;
        failures.retain(|_, (at, _)| at.elapsed() < RETRY_AFTER);
        let name = Builds::name(&inputs);
        if let Some((_, failure)) = failures.get(&name) {
            return Err(failure.clone());
        }
        let copied = self.artifacts.make_site_tree(app, image, &site, &inputs).await;
        if let Err(failure) = &copied {
            tracing::warn!(%app, directory = site.folder, reason = failure.reason, "cannot copy a served directory out of the app's image");
            failures.insert(name, (Instant::now(), failure.clone()));
            // The image may have been built again.
            self.images.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        copied
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::Source;

    #[test]
    fn a_directory_is_in_the_innermost_volume_or_else_in_the_build() {
        let mut spec = Spec::of(Source::of_pushes(&Name("shop".to_owned()), "main"));
        spec.container.dockerfile = Some("Dockerfile".to_owned());
        let volumes = [("media", "/srv/media/"), ("thumbs", "media/thumbs")];
        spec.container.volumes = volumes
            .map(|(name, path)| (name.to_owned(), path.to_owned()))
            .into();
        for (directory, expected) in [
            ("media", Location::Data("media".into())),
            ("./media/public/", Location::Data("media/public".into())),
            ("/srv/media/thumbs/small", Location::Data("thumbs/small".into())),
            ("$DATA_DIR/uploads", Location::Data("uploads".into())),
            ("/data/uploads", Location::Data("uploads".into())),
            ("mediation", Location::Build("/srv/mediation".into())),
        ] {
            assert_eq!(
                locate(&spec, Path::new("/srv"), directory),
                expected,
                "{directory}"
            );
        }
    }
}
