//! Provides the files that containers mount: from a source, a secret or the declaration.
//!
//! Only the node can write where they are stored, because the container runtime follows symbolic links in the paths that it mounts.

use crate::failure::Failure;
use crate::sources::{Code, Sources};
use onward_node::Unsealed;
use onward_runner_builds::BuildError;
use onward_runner_git::Locks;
use onward_runner_host::data::{Seed, Store};
use onward_runner_host::{archive, environment};
use onward_statemachine::deployments::apps::{self, Content, Name, Source, SourceId, Spec};
use onward_statemachine::deployments::releases;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Has `APP/RELEASE/HASH`.
pub(crate) const DIRECTORY: &str = "mounts";

/// The values of the secrets in an app's container options.
pub(crate) struct Secrets<'a> {
    pub(crate) values: BTreeMap<String, Unsealed>,
    pub(crate) placeholders: &'a BTreeMap<String, String>,
}

impl Secrets<'_> {
    fn value(&self, name: &str) -> Result<&[u8], Failure> {
        let value = self.values.get(name).map(|value| value.0.as_slice());
        value.ok_or_else(|| Failure::transient(format!("secret `{name}` not found")))
    }

    /// The content of the app's `files`, by their path.
    pub(crate) fn files(
        &self,
        options: &apps::ContainerOptions,
    ) -> Result<BTreeMap<String, Unsealed>, Failure> {
        let mut files = BTreeMap::new();
        for (path, mount) in options.files() {
            let content = match &mount.content {
                Some(Content::Secret(name)) => self.value(name)?,
                Some(Content::Text(text)) => text.as_bytes(),
                Some(Content::Source { .. }) | None => continue,
            };
            files.insert(path.clone(), Unsealed(content.to_vec()));
        }
        Ok(files)
    }

    pub(crate) fn fill_in(&self, text: &mut String) -> Result<(), Failure> {
        for (key, name) in self.placeholders {
            let value = str::from_utf8(self.value(name)?);
            let value =
                value.map_err(|_| Failure::permanent(format!("secret `{name}` is not valid text")))?;
            *text = text.replace(&onward_formats::secret_placeholder(key), value);
        }
        Ok(())
    }
}

/// The release whose mounts are wanted.
pub(crate) struct MountRequest<'a> {
    pub(crate) app: &'a Name,
    pub(crate) spec: &'a Spec,
    pub(crate) commit: &'a SourceId,
    pub(crate) secrets: &'a Secrets<'a>,
}

/// The content of one mount.
enum Origin {
    Bytes(Vec<u8>),
    Tree {
        source: Source,
        commit: SourceId,
        path: PathBuf,
    },
}

impl Origin {
    fn of(wanted: &MountRequest<'_>, content: &Content) -> Result<Origin, Failure> {
        Ok(match content {
            Content::Secret(name) => Origin::Bytes(wanted.secrets.value(name)?.to_vec()),
            Content::Text(text) => {
                let mut text = text.clone();
                wanted.secrets.fill_in(&mut text)?;
                Origin::Bytes(text.into())
            }
            Content::Source {
                path,
                archive: Some((file, digest)),
            } => Origin::Tree {
                source: Source::of_archive(file),
                commit: apps::archive_id(*digest),
                path: path.into(),
            },
            Content::Source { path, archive: None } => Origin::Tree {
                source: wanted.spec.origin().clone(),
                commit: wanted.commit.clone(),
                path: Path::new(wanted.spec.directory.as_deref().unwrap_or_default()).join(path),
            },
        })
    }

    fn version(&self) -> String {
        let digest = match self {
            Origin::Bytes(bytes) => Sha256::digest(bytes),
            Origin::Tree { commit, path, .. } => Sha256::digest(format!("{commit}/{}", path.display())),
        };
        digest[..16].iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

fn unwritable(error: impl std::fmt::Display) -> Failure {
    Failure::transient(format!("cannot write the app's mounted files: {error}"))
}

pub(crate) struct Mounts {
    pub(crate) sources: Arc<Sources>,
    pub(crate) store: Store,
    pub(crate) directory: PathBuf,
    /// By the owner of the data directory.
    pub(crate) locks: Locks,
}

impl Mounts {
    /// Retains the archives of a new release. Returns a warning for each volume that will not match its source.
    pub(crate) async fn review(
        &self,
        wanted: &MountRequest<'_>,
        code: Code<'_>,
    ) -> Result<Vec<String>, Failure> {
        let options = &wanted.spec.container.options;
        for (file, digest) in options.archives() {
            self.sources
                .retain_archive(code, file, &apps::archive_id(*digest))
                .await?;
        }
        let mut warnings = Vec::new();
        for (path, mount) in &options.mounts {
            if let Some((volume, content)) = mount.volume.as_ref().zip(mount.content.as_ref())
                && let Some(warning) = self
                    .seed(wanted, volume, &Origin::of(wanted, content)?, Seed::review)
                    .await?
                    .flatten()
            {
                warnings.push(format!(
                    "warning: {path} {warning}; if the app does not write there, mount it read-only"
                ));
            }
        }
        Ok(warnings)
    }

    /// Updates the volumes that have a source, and returns where the other content is, by its path in the container.
    pub(crate) async fn provide(
        &self,
        wanted: &MountRequest<'_>,
        release: releases::Number,
    ) -> Result<BTreeMap<String, PathBuf>, Failure> {
        let directory = self.directory.join(&wanted.app.0).join(release.to_string());
        let mut provided = BTreeMap::new();
        for (path, mount) in &wanted.spec.container.options.mounts {
            let Some(content) = &mount.content else { continue };
            let origin = Origin::of(wanted, content)?;
            if let Some(volume) = &mount.volume {
                self.seed(wanted, volume, &origin, Seed::apply).await?;
                continue;
            }
            let _alone = self
                .locks
                .get(&wanted.spec.data_owner(wanted.app).0)
                .lock_owned()
                .await;
            let place = directory.join(origin.version());
            if !place.exists() {
                let scratch = directory.join("new");
                fs::rename(self.write(wanted, &origin, &scratch).await?, &place).map_err(unwritable)?;
                tokio::fs::remove_dir_all(scratch).await.map_err(unwritable)?;
            }
            provided.insert(path.clone(), place);
        }
        self.remove_earlier(wanted.app, release).await;
        Ok(provided)
    }

    /// `None` if the volume already has this content.
    async fn seed<T: Send + 'static>(
        &self,
        wanted: &MountRequest<'_>,
        volume: &str,
        origin: &Origin,
        act: fn(&Seed, &Path) -> std::io::Result<T>,
    ) -> Result<Option<T>, Failure> {
        let owner = wanted.spec.data_owner(wanted.app);
        let alone = self.locks.get(&owner.0).lock_owned().await;
        let seed = self
            .store
            .seed(owner, volume, origin.version())
            .map_err(unwritable)?;
        if seed.is_current() {
            return Ok(None);
        }
        let scratch = self.store.scratch(owner, &format!("{volume}.seed"));
        let content = self.write(wanted, origin, &scratch).await?;
        let done = tokio::task::spawn_blocking(move || {
            let _alone = alone;
            let done = act(&seed, &content);
            fs::remove_dir_all(scratch).and(done)
        });
        done.await
            .map_err(Failure::transient)?
            .map(Some)
            .map_err(unwritable)
    }

    /// Writes content durably below `scratch`, and returns its path.
    async fn write(
        &self,
        wanted: &MountRequest<'_>,
        origin: &Origin,
        scratch: &Path,
    ) -> Result<PathBuf, Failure> {
        // An interrupted attempt may have left it.
        let _ = tokio::fs::remove_dir_all(scratch).await;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(scratch)
            .map_err(unwritable)?;
        let root = scratch.canonicalize().map_err(unwritable)?.join("content");
        let content = match origin {
            Origin::Bytes(bytes) => {
                fs::write(&root, bytes).map_err(unwritable)?;
                let mode = if bytes.starts_with(b"#!") { 0o755 } else { 0o644 };
                fs::set_permissions(&root, Permissions::from_mode(mode)).map_err(unwritable)?;
                root
            }
            Origin::Tree { source, commit, path } => {
                environment::make_folder(&root).map_err(unwritable)?;
                self.check_out(wanted, source, commit, &root).await?;
                let found = root
                    .join(path)
                    .canonicalize()
                    .ok()
                    .filter(|found| found.starts_with(&root));
                found.ok_or_else(|| {
                    Failure::permanent(format!(
                        "cannot mount `{}`: not found in the source",
                        path.display()
                    ))
                })?
            }
        };
        let synced = tokio::task::spawn_blocking(move || {
            onward_runner_host::data::sync_tree(&content).map(|()| content)
        });
        synced.await.map_err(Failure::transient)?.map_err(unwritable)
    }

    async fn check_out(
        &self,
        wanted: &MountRequest<'_>,
        source: &Source,
        commit: &SourceId,
        to: &Path,
    ) -> Result<(), Failure> {
        match source {
            Source::Archive { file, .. } => {
                let file = self.sources.archive(wanted.app, file, commit).await?;
                Ok(archive::unpack(&file, to, archive::Limits::SOURCE)
                    .await
                    .map_err(BuildError::from)?)
            }
            Source::Repository { url, reference } if !self.sources.link.assignment().never_builds => {
                let git = self
                    .sources
                    .git(Code::of(wanted.app, wanted.spec, reference), url)?;
                git.fetch(url, commit, reference).await?;
                Ok(git.export(url, commit, to).await?)
            }
            _ => Err(Failure::permanent(
                "cannot mount files from the app's source on an agent that is not a builder; set the mount's `archive`",
            )),
        }
    }

    async fn remove_earlier(&self, app: &Name, release: releases::Number) {
        let assignment = self.sources.link.assignment();
        let is_used = |number| {
            number >= release
                || assignment
                    .apps
                    .get(app)
                    .is_some_and(|it| it.release(number).is_some())
        };
        for entry in fs::read_dir(self.directory.join(&app.0))
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry
                .file_name()
                .to_string_lossy()
                .parse()
                .is_ok_and(|number| !is_used(releases::Number(number)))
            {
                // The next start retries a failed removal.
                let _ = tokio::fs::remove_dir_all(entry.path()).await;
            }
        }
    }
}
