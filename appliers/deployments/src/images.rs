//! Copies built images from the nodes that have them into the registry.

use crate::link::assignment::assigned_release;
use crate::{ACTOR, PROPOSE_DEADLINE};
use onward_node::{BoxFuture, CallError, Files, Freshness, ImagePublisher, NodeContext, Proposal};
use onward_runner::{Call, ImageRegistry};
use onward_runner_builds::{Builds, Exchange};
use onward_servers_registry::{Descriptor, Image, Manifest, holds};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::releases;
use onward_statemachine::files::Digest;
use onward_statemachine::{Actor, NodeId, Outcome};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Mutex;

#[derive(Clone)]
pub(crate) struct Publisher {
    context: NodeContext,
    files: Arc<dyn Files>,
    exchange: Exchange,
    /// The directory for temporary files. One image at a time uses it, which also makes concurrent requests share their work.
    scratch: Arc<Mutex<PathBuf>>,
}

impl Publisher {
    pub(crate) fn new(
        context: NodeContext,
        files: Arc<dyn Files>,
        exchange: Exchange,
        scratch: PathBuf,
    ) -> Self {
        // A crash may have left an archive there.
        let _ = std::fs::remove_dir_all(&scratch);
        Publisher {
            context,
            files,
            exchange,
            scratch: Arc::new(Mutex::new(scratch)),
        }
    }

    fn find(&self, app: &Name, build: &str) -> Option<Digest> {
        self.context.reader.read(|view| holds::manifest(view, app, build))
    }

    /// The content of an image's configuration.
    pub(crate) async fn config(&self, manifest: Digest) -> Result<Vec<u8>, CallError> {
        let manifest: Manifest =
            serde_json::from_slice(&self.read(manifest).await?).map_err(CallError::permanent)?;
        let digest = manifest
            .config
            .digest()
            .ok_or_else(|| CallError::permanent("the manifest has an invalid digest"))?;
        self.read(digest).await
    }

    async fn read(&self, digest: Digest) -> Result<Vec<u8>, CallError> {
        let path = self.files.path(digest).await.map_err(CallError::transient)?;
        tokio::fs::read(path).await.map_err(CallError::transient)
    }

    /// The work continues if the caller gives up, so that a retry finds it done.
    async fn ensure(&self, app: &Name, build: &str, built_on: &[NodeId]) -> Result<Digest, CallError> {
        if let Some(digest) = self.find(app, build) {
            return Ok(digest);
        }
        let (publisher, app, build, built_on) =
            (self.clone(), app.clone(), build.to_owned(), built_on.to_vec());
        let work = async move {
            let scratch = publisher.scratch.lock().await;
            if let Some(digest) = publisher.find(&app, &build) {
                return Ok(digest);
            }
            let copied = Box::pin(publisher.copy(&app, &build, &built_on, &scratch)).await;
            let _ = tokio::fs::remove_dir_all(&*scratch).await;
            copied.map_err(|error| {
                CallError::transient(format!("cannot copy the image into the registry: {error}"))
            })
        };
        tokio::spawn(work).await.map_err(CallError::transient)?
    }

    async fn download(&self, build: &str, built_on: &[NodeId], archive: &Path) -> Result<(), CallError> {
        let mut errors = Vec::new();
        for &node in built_on {
            match self.exchange.image(node, build, archive).await {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(format!("node {node}: {error}")),
            }
        }
        Err(CallError::transient(format!(
            "no reachable node has it ({}); deploy the app again to rebuild it",
            errors.join("; ")
        )))
    }

    async fn copy(
        &self,
        app: &Name,
        build: &str,
        built_on: &[NodeId],
        scratch: &Path,
    ) -> Result<Digest, CallError> {
        let directory = tokio::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(scratch)
            .await;
        directory.map_err(CallError::transient)?;
        let (archive, directory) = (scratch.join("archive"), scratch.to_owned());
        self.download(build, built_on, &archive).await?;
        let image = tokio::task::spawn_blocking(move || Image::extract(&archive, &directory)).await;
        let image = image
            .map_err(CallError::transient)?
            .map_err(CallError::transient)?;

        let mut blobs = Vec::new();
        let mut descriptors = Vec::new();
        for (media_type, path) in [vec![image.config], image.layers].concat() {
            let blob = self.files.add(&path).await.map_err(CallError::transient)?;
            descriptors.push(Descriptor::new(media_type, blob));
            blobs.push(blob);
        }
        let manifest = Manifest::new(descriptors.remove(0), descriptors);
        let path = scratch.join("manifest");
        let bytes = serde_json::to_vec(&manifest).expect("a manifest has only text keys");
        tokio::fs::write(&path, bytes)
            .await
            .map_err(CallError::transient)?;
        let manifest = self.files.add(&path).await.map_err(CallError::transient)?;
        // The first blobs of a large image may have been unreferenced for too long.
        for &(digest, size) in &blobs {
            self.files
                .keep(digest, size)
                .await
                .map_err(CallError::transient)?;
        }

        let actor = Actor::new(&ACTOR.replace("{node}", &self.context.cluster.status().node.to_string()));
        let proposal = Proposal::new(
            actor,
            holds::publish(app, build, manifest, blobs, self.files.quota()),
        );
        match self
            .context
            .proposer
            .propose(proposal, PROPOSE_DEADLINE.as_millis() as u64)
            .await?
        {
            Outcome::Accepted { revision, .. } => {
                self.context.reader.barrier(Freshness::AtLeast(revision)).await?
            }
            Outcome::Refused { refusal, .. } => return Err(CallError::permanent(refusal)),
        };
        Ok(manifest.0)
    }
}

impl ImageRegistry for Publisher {
    fn publish<'a>(&'a self, app: &'a Name, build: &'a str, built_on: &'a [NodeId]) -> Call<'a, Digest> {
        Box::pin(self.ensure(app, build, built_on))
    }
}

impl ImagePublisher for Publisher {
    fn publish(&self, app: Name, number: releases::Number) -> BoxFuture<'_, Result<Digest, CallError>> {
        Box::pin(async move {
            // No node is left out of the sources, because this server may have the build itself.
            let assigned = self
                .context
                .reader
                .read(|view| assigned_release(view, NodeId(0), &app, number));
            let assigned = assigned
                .ok_or_else(|| CallError::permanent(format!("release {number} is no longer retained")))?;
            let inputs = assigned.release.inputs();
            if inputs.recipe.produces_tree() {
                return Err(CallError::permanent(format!(
                    "release {number} of app `{app}` does not run in a container, so it has no image"
                )));
            }
            self.ensure(&app, &Builds::name(&inputs), &assigned.built_on)
                .await
        })
    }
}
