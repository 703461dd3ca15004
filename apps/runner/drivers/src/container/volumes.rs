//! Persistent folders of images: each is a folder in the app's data folder, and starts with the image's content at that
//! path, as the volumes of engines do.

use super::declared::{self, DATA_DIR, DATA_DIR_APART};
use super::engine::{Engine, EngineError};
use super::{Contained, ContainerDriver};
use crate::DriverError;
use bollard::models::{ContainerCreateBody, ImageConfig};
use bollard::query_parameters::{
    CreateContainerOptions, DownloadFromContainerOptionsBuilder, RemoveContainerOptionsBuilder,
};
use futures::StreamExt;
use onward_runner_host::data::Seed;
use onward_runner_host::environment;
use onward_runner_host::files::remove_tree;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use tokio::io::AsyncWriteExt;
use tokio::sync::oneshot;

/// The label of a container that is made only to read its image.
const OPENED: &str = "onward.opened";
/// A younger one may be in use, also by another node on the same engine.
const OPENED_MAX_S: i64 = 3600;

/// A file or directory of this machine in a container.
pub(super) struct Bind {
    pub(super) source: String,
    pub(super) target: String,
    pub(super) is_read_only: bool,
}

impl Bind {
    pub(super) fn new(source: &Path, target: &str, is_read_only: bool) -> Self {
        Bind {
            source: source.display().to_string(),
            target: target.to_owned(),
            is_read_only,
        }
    }
}

/// The name of the volume that a service gets for a `VOLUME` of its image.
fn implicit_name(service: &str, path: &str) -> String {
    format!("{service}.{}", path.replace('/', "+"))
}

/// Moves a service's implicit volume to the volume that is now declared at its path, unless that has files of its own.
fn adopt(implicit: &Path, volume: &Path) -> io::Result<()> {
    let is_directory = |path: &Path| fs::symlink_metadata(path).is_ok_and(|it| it.is_dir());
    // Under this name, an interrupted move continues although the volume is no longer empty.
    let moving = implicit.with_added_extension("moving");
    if implicit != volume && is_directory(implicit) {
        if fs::symlink_metadata(volume).is_err() {
            return fs::rename(implicit, volume);
        }
        if is_directory(volume) && fs::read_dir(volume)?.next().is_none() {
            fs::rename(implicit, &moving)?;
        }
    }
    if !is_directory(&moving) || !is_directory(volume) {
        return Ok(());
    }
    // Another service may have the directory mounted, so it cannot be replaced.
    for entry in fs::read_dir(&moving)? {
        let entry = entry?;
        let (from, to) = (entry.path(), volume.join(entry.file_name()));
        if fs::symlink_metadata(&to).is_ok() {
            return Err(io::Error::other(format!(
                "both {} and {} exist; remove or rename one of them",
                from.display(),
                to.display()
            )));
        }
        fs::rename(from, to)?;
    }
    fs::remove_dir(moving)
}

/// The name of each volume, and whether it is read-only.
fn by_path(order: &Contained, config: &ImageConfig) -> BTreeMap<String, (String, bool)> {
    let options = &order.container.options;
    let mut all = BTreeMap::new();
    // Compose keeps the volumes that an image declares.
    if let Some(service) = order
        .setup
        .service
        .as_ref()
        .filter(|it| order.pod.is_single || it.is_one_off)
    {
        let is_free = |path: &&str| !options.mounts.contains_key(*path) && !options.tmpfs.contains_key(*path);
        for path in declared::volumes(config).filter(is_free) {
            all.insert(path.to_owned(), (implicit_name(&service.name, path), false));
        }
    }
    let home = Path::new("/").join(config.working_dir.as_deref().unwrap_or_default());
    for (name, path) in &order.container.volumes {
        all.insert(home.join(path).display().to_string(), (name.clone(), false));
    }
    for (path, mount) in &options.mounts {
        all.extend(
            mount
                .volume
                .clone()
                .map(|name| (path.clone(), (name, mount.is_read_only))),
        );
    }
    all
}

impl ContainerDriver {
    /// Where the container has the folder for the data of its app.
    pub(super) async fn data_path(
        &self,
        app: &Name,
        order: &Contained,
        config: &ImageConfig,
    ) -> Result<&'static str, DriverError> {
        let (data, folder) = (&self.shared.data, self.data_folder(app));
        let looking = || DriverError::io(format!("cannot inspect {}", folder.display()));
        if !order.fills_data {
            return Ok(DATA_DIR);
        }
        if !declared::volumes(config).any(|path| path == DATA_DIR) {
            return Ok(if data.keep_apart(app).map_err(looking())? {
                DATA_DIR_APART
            } else {
                DATA_DIR
            });
        }
        if fs::read_dir(&folder).map_err(looking())?.next().is_none() {
            let (scratch, folder) = (data.scratch(app, "data.all"), folder.clone());
            self.with_content(&order.image, DATA_DIR, &scratch, move |content| {
                fs::rename(content, folder)
            })
            .await?;
        }
        Ok(DATA_DIR)
    }

    /// The mounts of an app's volumes, which are made and filled where they are missing.
    pub(super) async fn volumes(
        &self,
        app: &Name,
        order: &Contained,
        config: &ImageConfig,
    ) -> Result<Vec<Bind>, DriverError> {
        let owner = order.owner(app);
        let data = self.data_folder(owner);
        let mut binds = Vec::new();
        for (path, (name, is_read_only)) in by_path(order, config) {
            let volume = data.join(&name);
            if let Some(service) = &order.setup.service {
                let implicit = data.join(implicit_name(&service.name, &path));
                let _alone = self.shared.filling.lock().await;
                adopt(&implicit, &volume)
                    .map_err(DriverError::io(format!("cannot rename {}", implicit.display())))?;
            }
            self.provide(owner, order, (&name, &path)).await?;
            // The app may write here, and the engine would follow its links to any folder of the machine.
            if !fs::symlink_metadata(&volume).is_ok_and(|found| found.is_dir() || found.is_file()) {
                let why = io::Error::from(io::ErrorKind::NotADirectory);
                return Err(DriverError::io(format!("cannot mount {}", volume.display()))(why));
            }
            binds.push(Bind::new(&volume, &path, is_read_only));
        }
        Ok(binds)
    }

    /// Fills a volume from the image, or lets it follow the app's own build.
    async fn provide(
        &self,
        owner: &Name,
        order: &Contained,
        (name, path): (&str, &str),
    ) -> Result<(), DriverError> {
        let data = &self.shared.data;
        let volume = data.of(owner).join(name);
        let has_content = order
            .container
            .options
            .mounts
            .get(path)
            .is_some_and(|it| it.content.is_some());
        // Docker fills any empty volume, whichever service mounts it.
        let is_new = || {
            let is_empty = fs::read_dir(&volume).is_ok_and(|mut entries| entries.next().is_none());
            fs::symlink_metadata(&volume).is_err()
                || (is_empty && order.setup.service.is_some() && !has_content)
        };
        let follows = order.setup.updates_volumes && order.container.volumes.contains_key(name);
        let seed = || data.seed_of_build(owner, name, &order.image);
        if !is_new() && (!follows || seed().is_current()) {
            return Ok(());
        }
        let _alone = self.shared.filling.lock().await;
        let act = match (is_new(), follows) {
            (true, _) => Seed::fill,
            (false, true) => Seed::apply_build,
            (false, false) => return Ok(()),
        };
        let seed = seed();
        self.with_content(&order.image, path, &data.scratch(owner, name), move |content| {
            act(&seed, content)
        })
        .await
    }

    /// Lets a container's user write to its data. The services of a group have different users, so one gets only what root owns in a
    /// volume to which no service has written.
    pub(super) fn give_volumes(
        &self,
        app: &Name,
        order: &Contained,
        config: &ImageConfig,
        user: &User,
    ) -> io::Result<()> {
        let (data, owner) = (&self.shared.data, order.owner(app));
        if order.setup.service.is_none() {
            data.make(app, user)?;
        }
        for (name, _) in by_path(order, config)
            .into_values()
            .filter(|(_, is_read_only)| !is_read_only)
        {
            let volume = data.of(owner).join(&name);
            match fs::symlink_metadata(&volume)? {
                found if found.uid() != 0 => {}
                _ if order.setup.service.is_some()
                    && data.seed(owner, &name, String::new())?.is_written()? => {}
                found if found.is_dir() => user.give_from_root(&volume)?,
                _ => lchown(&volume, Some(user.uid()), None)?,
            }
        }
        Ok(())
    }

    /// Unpacks the image's directory at `path` below `scratch`, for `act`.
    async fn with_content(
        &self,
        image: &str,
        path: &str,
        scratch: &Path,
        act: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    ) -> Result<(), DriverError> {
        let filling =
            |error| DriverError::io(format!("cannot fill the volume at {path} from the image"))(error);
        remove_tree(scratch)
            .and_then(|()| fs::DirBuilder::new().mode(0o700).create(scratch))
            .map_err(filling)?;
        let [new, archive, content] = ["new", "tar", "content"].map(|name| scratch.join(name));
        let written = export(&self.shared.engine, image, Path::new(path), (&archive, u64::MAX)).await;
        let is_there = match written {
            Ok(()) => true,
            Err(error) if error.is_missing() => false,
            Err(error) => return Err(error.into()),
        };
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        let filled = tokio::task::spawn_blocking(move || {
            unpack(is_there.then_some(&archive), &name, &new, &content)?;
            act(&content)
        });
        let filled = filled.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        let _ = remove_tree(scratch);
        filled.map_err(filling)
    }
}

pub(super) fn unpack(archive: Option<&PathBuf>, name: &str, new: &Path, folder: &Path) -> io::Result<()> {
    fs::create_dir(new)?;
    let made = new.join(name);
    if let Some(archive) = archive {
        let mut archive = tar::Archive::new(File::open(archive)?);
        archive.set_preserve_permissions(true);
        archive.set_preserve_ownerships(nix::unistd::Uid::effective().is_root());
        archive.unpack(new)?;
    }
    match fs::symlink_metadata(&made) {
        Ok(found) if found.is_dir() => {}
        // A link of the image's means nothing outside of it.
        found => {
            found.map_or(Ok(()), |_| fs::remove_file(&made))?;
            environment::make_folder(&made)?;
        }
    }
    fs::rename(&made, folder)
}

/// Writes a folder of an image into a tar archive, under the last component of its path. It is cut off after about `bytes_max`.
pub async fn export(
    engine: &Engine,
    image: &str,
    path: &Path,
    (archive, mut bytes_max): (&Path, u64),
) -> Result<(), EngineError> {
    let (created, container) = oneshot::channel();
    let (in_use, released) = oneshot::channel::<()>();
    // A task of its own, so that the container is removed even if the caller is cancelled.
    let owner = tokio::spawn(hold_open(engine.clone(), image.to_owned(), created, released));
    let container = container.await.map_err(|_| EngineError::Silent {
        host: engine.host().unwrap_or_default(),
        reason: "the node is shutting down".to_owned(),
    })??;
    let options = DownloadFromContainerOptionsBuilder::default()
        .path(&path.to_string_lossy())
        .build();
    let what = format!("cannot read {} from the image", path.display());
    let written = engine.ask(what, async |docker| {
        let mut pieces = docker.download_from_container(&container, Some(options));
        let mut file = tokio::fs::File::create(archive).await?;
        while bytes_max > 0
            && let Some(piece) = pieces.next().await.transpose()?
        {
            bytes_max = bytes_max.saturating_sub(piece.len() as u64);
            file.write_all(&piece).await?;
        }
        Ok(file.sync_all().await?)
    });
    let written = written.await;
    drop(in_use);
    let _ = owner.await;
    written
}

/// Creates a container of `image`, sends its id to `created`, and removes it when the sender of `released` is dropped.
async fn hold_open(
    engine: Engine,
    image: String,
    created: oneshot::Sender<Result<String, EngineError>>,
    released: oneshot::Receiver<()>,
) {
    let body = ContainerCreateBody {
        image: Some(image.clone()),
        // The container never runs, but needs a command, which an image may lack.
        cmd: Some(vec!["none".to_owned()]),
        labels: Some(HashMap::from([(OPENED.to_owned(), image)])),
        ..ContainerCreateBody::default()
    };
    let made = engine.ask(
        "cannot create a temporary container to read the image",
        async |docker| {
            docker
                .create_container(None::<CreateContainerOptions>, body)
                .await
        },
    );
    let container = made.await.map(|container| container.id);
    let _ = created.send(container.clone());
    if let Ok(container) = container {
        let _ = released.await;
        close(&engine, &container).await;
    }
}

async fn close(engine: &Engine, container: &str) {
    let options = RemoveContainerOptionsBuilder::default()
        .force(true)
        .v(true)
        .build();
    let removed = engine.ask("cannot remove the container", async |docker| {
        docker.remove_container(container, Some(options)).await
    });
    if let Err(error) = removed.await {
        tracing::warn!(%error, container, "cannot clean up the temporary container used to read an image");
    }
}

/// Removes what [`export`] left when its node or the engine died in the middle.
pub async fn close_forgotten(engine: &Engine) -> Result<(), EngineError> {
    let before = chrono::Utc::now().timestamp() - OPENED_MAX_S;
    for container in engine.labelled(OPENED).await? {
        if let Some(id) = container.id
            && container.created.is_some_and(|created| created < before)
        {
            close(engine, &id).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::net::UnixListener;

    #[test]
    fn a_resumed_move_overwrites_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        for name in ["implicit.moving", "declared"] {
            fs::create_dir(path(name)).expect("writable");
            fs::write(path(name).join("file"), name).expect("writable");
        }
        assert!(adopt(&path("implicit"), &path("declared")).is_err());
        for name in ["implicit.moving", "declared"] {
            assert_eq!(
                fs::read_to_string(path(name).join("file")).expect("readable"),
                name
            );
        }
    }

    /// Answers a request as an engine with these containers would, and returns its first line.
    async fn answer(listener: &UnixListener, containers: &serde_json::Value) -> String {
        let mut stream = BufReader::new(listener.accept().await.expect("a client").0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.expect("a request"), 0);
        }
        let body = match head.contains("/containers/json") {
            true => containers.to_string(),
            false => json!({"ApiVersion": "1.41"}).to_string(),
        };
        let length = body.len();
        let answer =
            format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
        stream
            .write_all(answer.as_bytes())
            .await
            .expect("the client reads");
        head.lines().next().unwrap_or_default().to_owned()
    }

    /// No engine can be told that a container is an hour old, so a mock says so.
    #[tokio::test]
    async fn only_old_containers_that_read_an_image_are_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let socket = dir.path().join("engine.sock");
        let listener = UnixListener::bind(&socket).expect("a socket");
        let now = chrono::Utc::now().timestamp();
        let containers =
            json!([{"Id": "young", "Created": now}, {"Id": "old", "Created": now - 2 * OPENED_MAX_S}]);
        let engine = Engine::new(Some(format!("unix://{}", socket.display())));
        let mut asked = Vec::new();
        tokio::select! {
            closed = close_forgotten(&engine) => closed.expect("the engine answers"),
            () = async {
                loop {
                    asked.push(answer(&listener, &containers).await);
                }
            } => {}
        }
        let [_version, listed, removed] = asked.as_slice() else {
            panic!("{asked:?}");
        };
        assert!(listed.contains(OPENED), "{listed}");
        assert!(
            removed.starts_with("DELETE ") && removed.contains("/containers/old?"),
            "{removed}"
        );
    }
}
