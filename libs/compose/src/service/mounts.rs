//! Volumes, bind mounts, `tmpfs`, `secrets` and `configs`.

use super::ports::is_database;
use super::{Service, container_path, keys};
use crate::node::Node;
use crate::project::{hashed_label, label, short_label};
use crate::report::Result;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The name of a mounted file or directory in its archive.
const CONTENT: &str = "content";
const TMPFS_MIB: u32 = 1024;
/// The data directories of well-known databases.
const DATABASE_PATHS: [&str; 3] = ["/var/lib/postgresql", "/var/lib/mysql", "/data/db"];

fn is_writable(mount: &Node) -> bool {
    !mount.get("read_only").flag().unwrap_or(false)
}

fn bound_path(mount: &Node) -> Option<PathBuf> {
    mount
        .get("source")
        .path()
        .ok()
        .filter(|_| mount.get("type").as_text() == Some("bind"))
}

impl Service<'_, '_> {
    pub(super) fn mounts(&mut self) -> Result {
        for from in self.rest.take("volumes_from").unwrap_or_default().texts()? {
            let (owner, mode) = from.split_once(':').unwrap_or((&from, ""));
            for (target, mut mount) in self.project.services[owner].clone().take_map("volumes")? {
                if mode == "ro" {
                    let yes = mount.with_text("true");
                    mount.map_mut()?.insert("read_only".to_owned(), yes);
                }
                self.mount(owner, &target, mount)?;
            }
        }
        for (target, mount) in self.rest.take_map("volumes")? {
            let mounted = self.mount(self.name, &target, mount);
            self.project.errors.extend(mounted.err());
        }
        for item in self.rest.take("tmpfs").unwrap_or_default().items() {
            let text = item.text()?;
            let (path, options) = text.split_once(':').unwrap_or((text, ""));
            let size = options.split(',').find_map(|option| option.strip_prefix("size="));
            self.spec["container"]["tmpfs"][container_path(path)] =
                json!(size.map_or(Ok(TMPFS_MIB), |it| item.with_text(it).mebibytes())?);
        }
        for (section, directory) in [("secrets", "/run/secrets"), ("configs", "")] {
            for mut item in self
                .rest
                .take(section)
                .unwrap_or_default()
                .items()
                .iter()
                .cloned()
            {
                let source = item.require("source")?;
                let target = item.take_text("target")?.unwrap_or(source.text()?.to_owned());
                let target = if target.starts_with('/') {
                    target
                } else {
                    format!("{directory}/{target}")
                };
                self.spec["container"]["mounts"][container_path(&target)] =
                    self.defined_file(section, &source)?;
                self.project.account_for(&item, &keys::MOUNT);
            }
        }
        Ok(())
    }

    fn defined_file(&mut self, section: &str, source: &Node) -> Result<Value> {
        let mut definition = self.project.model.get(section).get(source.text()?).clone();
        if let Some(text) = definition.take_text("content")? {
            return Ok(json!({"text": text}));
        }
        match definition.take("file") {
            Some(file) if section == "configs" => {
                self.packed(&file)?.ok_or_else(|| file.at.note("file not found"))
            }
            _ => Ok(json!({"secret": self.secret(section, source)?})),
        }
    }

    /// `owner` is the service that declares the mount.
    fn mount(&mut self, owner: &str, target: &str, mut node: Node) -> Result {
        self.check_is_opened_once(target, &node)?;
        let is_read_only = node.take_flag("read_only")? == Some(true);
        let kind = node.take_text("type")?.unwrap_or_else(|| "volume".to_owned());
        let mut options = node.take(&kind).unwrap_or_default();
        if let Some(subpath) = options.take("subpath") {
            return Err(subpath
                .at
                .note("`subpath` is not supported; use a separate volume"));
        }
        let mut mount = match (kind.as_str(), node.take("source")) {
            (_, Some(source)) if source.text()?.is_empty() => {
                return Err(source
                    .at
                    .note("the volume's source is empty; set its variable in .env"));
            }
            ("volume", Some(source)) => json!({"volume": self.volume_name(&source)?}),
            ("volume", None) => json!({"volume": hashed_label(&format!("{owner}:{target}"))}),
            ("bind", Some(source)) => self.bind(&source, node.take_text("content")?)?,
            ("tmpfs", _) => {
                self.spec["container"]["tmpfs"][target] =
                    json!(options.take("size").map_or(Ok(TMPFS_MIB), |it| it.mebibytes())?);
                Value::Null
            }
            _ => {
                return Err(node
                    .at
                    .note("expected a mount of type `volume`, `tmpfs`, or `bind` with a `source`"));
            }
        };
        if is_read_only && mount.get("volume").is_some() {
            mount["read_only"] = json!(true);
        }
        if !mount.is_null() {
            self.spec["container"]["mounts"][target] = mount;
        }
        self.project.account_for(&options, &keys::MOUNT);
        self.project.account_for(&node, &keys::MOUNT);
        Ok(())
    }

    fn all_mounts(&self) -> impl Iterator<Item = &Node> {
        self.project
            .services
            .values()
            .flat_map(|service| service.get("volumes").entries())
            .map(|(_, mount)| mount)
    }

    fn volume_name(&mut self, source: &Node) -> Result<String> {
        let name = source.text()?;
        let declared = self.project.model.get("volumes");
        // Coolify's templates declare none.
        if !declared.is_null() && declared.entries().all(|(other, _)| other != name) && !self.is_for_coolify()
        {
            return Err(source.at.note(format!(
                "volume `{name}` is not defined in the top-level `volumes`"
            )));
        }
        if declared.is_null() && !self.is_for_coolify() {
            self.project.warn(
                &source.at,
                format!("volume `{name}` is not defined in the top-level `volumes`; check its spelling"),
            );
        }
        let similar = self
            .all_mounts()
            .filter(|it| bound_path(it).is_none())
            .filter_map(|it| it.get("source").as_text())
            .find(|other| *other != name && label(other) == label(name));
        match similar {
            Some(other) => Err(source.at.note(format!(
                "the names of volumes `{name}` and `{other}` are too similar; rename one"
            ))),
            None => self.stored_volume(source, name),
        }
    }

    /// A volume is stored under its key. One with a `name` keeps the key that it had first.
    fn stored_volume(&mut self, source: &Node, key: &str) -> Result<String> {
        let declared = self.project.model.get("volumes");
        let known = &self.project.loader.options.deployed.volume_names;
        let name_of = |key: &str| declared.get(key).get("name").as_text();
        let volume_of = |key: &str| {
            let earlier = name_of(key).and_then(|name| known.get(name).cloned());
            // Keys that have the same name are one volume.
            let mut keys = declared.entries().map(|(other, _)| other.as_str());
            let first = keys.find(|other| name_of(key).is_some() && name_of(other) == name_of(key));
            earlier.unwrap_or_else(|| short_label(first.unwrap_or(key)))
        };
        let volume = volume_of(key);
        let is_different =
            |other: &str| other != key && (name_of(key).is_none() || name_of(other) != name_of(key));
        if let Some((other, _)) = declared
            .entries()
            .find(|(other, _)| is_different(other) && volume_of(other) == volume)
        {
            return Err(source.at.note(format!(
                "volumes `{key}` and `{other}` would have the same files, because one of them was called `{volume}` before; choose another key"
            )));
        }
        if let Some(name) = name_of(key).filter(|_| self.project.has_current_fields()) {
            self.project.volume_names.insert(name.to_owned(), volume.clone());
        }
        Ok(volume)
    }

    /// The volume that `x-onward.host_paths` assigns to a path of the host.
    fn volume_of_host_path(&self, text: &str) -> Result<Option<String>> {
        // The longest prefix is the last.
        for (prefix, volume) in self.project.host_paths.iter().rev() {
            if let Ok(rest) = Path::new(text).strip_prefix(prefix) {
                let name = volume.text()?;
                return Ok(Some(match rest.to_string_lossy() {
                    rest if rest.is_empty() => short_label(name),
                    rest => hashed_label(&format!("{name}/{rest}")),
                }));
            }
        }
        Ok(None)
    }

    fn is_for_coolify(&self) -> bool {
        let mut variables = self
            .project
            .services
            .values()
            .flat_map(|service| service.get("environment").entries());
        variables.any(|(name, _)| crate::variables::coolify::Address::parse(name).is_some())
    }

    fn check_is_opened_once(&self, target: &str, mount: &Node) -> Result {
        if !is_writable(mount) || mount.get("type").as_text() == Some("tmpfs") {
            return Ok(());
        }
        let is_allowed =
            self.rest.get("x-onward").get("single").as_text() == Some("false") && !self.is_database();
        if self.spec["single"] == false && !is_allowed {
            return Err(mount.at.note(
                "several replicas would write to this volume, which destroys a database; if they can share it, add `x-onward: {single: false}`",
            ));
        }
        let source = mount.get("source").as_text();
        let is_data = target.ends_with("/data") || DATABASE_PATHS.contains(&target);
        for (name, other) in self
            .project
            .services
            .iter()
            .filter(|(name, other)| *name != self.name && is_database(other))
        {
            let theirs = other.get("volumes").get(target);
            if is_data
                && self.is_database()
                && source.is_some()
                && theirs.get("source").as_text() == source
                && is_writable(theirs)
            {
                return Err(mount.at.note(format!(
                    "the databases `{}` and `{name}` would open the same files; give each its own volume",
                    self.name
                )));
            }
        }
        Ok(())
    }

    /// A name for a path that is the same wherever the project is checked out.
    fn name_of(&self, path: &Path) -> String {
        let mut bases = self.project.loader.directory.ancestors().enumerate();
        let (levels, relative) = bases
            .find_map(|(levels, base)| Some((levels, path.strip_prefix(base).ok()?)))
            .unwrap_or((0, path));
        let parts = Vec::from_iter(relative.iter().map(|part| part.to_string_lossy()));
        hashed_label(&format!("{}./{}", "../".repeat(levels), parts.join("/")))
    }

    fn archive_name(&self, path: &Path) -> String {
        format!("{}.{}.tar.gz", self.project.name, self.name_of(path))
    }

    /// A mount of the files at a path; `None` if it does not exist.
    fn packed(&mut self, source: &Node) -> Result<Option<Value>> {
        let path = source.path()?;
        let Some(found) = self.project.loader.find(&path, &source.at)? else {
            return Ok(None);
        };
        let name = self.archive_name(&path);
        let mut skipped = self.project.loader.read.clone();
        skipped.insert(self.project.loader.directory.join(".git"));
        let packed = self.project.archives.pack(name, |packer| {
            packer.add_tree(&found, CONTENT, move |path| skipped.contains(path))
        });
        let packed =
            packed.map_err(|error| source.at.note(format!("cannot pack the mounted files: {error}")))?;
        Ok(Some(
            json!({"source": CONTENT, "archive": format!("{}@{}", packed.name, packed.digest)}),
        ))
    }

    /// Null if the mount is left out.
    fn bind(&mut self, source: &Node, content: Option<String>) -> Result<Value> {
        let (text, path, at) = (source.text()?, source.path()?, &source.at);
        if ["/etc/localtime", "/etc/timezone"].contains(&text) {
            self.project.warn(
                at,
                format!("the host's {text} is not mounted; set the variable TZ instead"),
            );
            return Ok(Value::Null);
        }
        if let Some(volume) = self.volume_of_host_path(text)? {
            return Ok(json!({"volume": volume}));
        }
        let is_outside = text.starts_with('~')
            || (Path::new(text).has_root() && !path.starts_with(&self.project.loader.directory));
        if is_outside && content.is_none() {
            return Err(at.note(format!("the host path {text} is refused: apps get no access to the host; to store its files in a volume, add `x-onward: {{host_paths: {{{text}: NAME}}}}` at the top level")));
        }
        let same = || {
            self.all_mounts()
                .filter(|other| bound_path(other).as_ref() == Some(&path))
        };
        let is_written = same().any(is_writable);
        let content = content.or_else(|| {
            same()
                .find_map(|other| other.get("content").as_text())
                .map(str::to_owned)
        });
        let is_outer = |other: &Node| bound_path(other).is_some_and(|it| it != path && path.starts_with(it));
        if self
            .all_mounts()
            .any(|other| is_outer(other) && (is_written || is_writable(other)))
        {
            self.project.warn(at, format!("{text} is stored apart from the mounted directory that contains it, so writes to one do not appear in the other"));
        }
        let found = match content {
            Some(text) => Some(json!({"text": text})),
            None => self.packed(source)?,
        };
        if found.is_none() {
            // A team's archives may be stored with a prefix.
            let (name, deployed) = (self.archive_name(&path), &self.project.loader.options.deployed);
            if !is_written && deployed.archives.iter().any(|it| it.ends_with(&name)) {
                return Err(at.note(format!(
                    "{text} no longer exists, so its read-only mount would become empty; restore it, remove the mount, or create an empty directory"
                )));
            }
            self.project.warn(
                at,
                format!("{text} does not exist, so it starts as an empty directory, unless an earlier deploy has stored it"),
            );
        }
        let is_volume = is_written || found.is_none();
        let mut mount = found.unwrap_or_default();
        if is_volume {
            mount["volume"] = json!(self.name_of(&path));
        }
        Ok(mount)
    }
}
