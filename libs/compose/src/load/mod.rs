//! Reads the files of a project into one model: interpolation, `extends`, `include` and override files.

mod forms;
mod merge;

use crate::node::{self, DEPTH_MAX, Map, Node, too_deep};
use crate::report::{File, Location, Result};
use crate::variables::Variables;
use crate::variables::secrets::Secret;
use crate::{FILE_NAMES, Options};
use merge::merge;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

const FILE_BYTES_MAX: u64 = 1 << 20;
const SECTIONS: [&str; 5] = ["services", "volumes", "networks", "secrets", "configs"];

pub(crate) struct Loader<'a> {
    pub(crate) options: &'a Options,
    /// The canonical form of [`Options::directory`].
    root: PathBuf,
    files: Vec<PathBuf>,
    /// The directory of the first file.
    pub(crate) directory: PathBuf,
    /// The Compose files that were read.
    pub(crate) read: BTreeSet<PathBuf>,
    pub(crate) variables: Variables,
}

/// Resolves `.` and `..` in a path that need not exist.
pub(crate) fn joined(base: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut result = PathBuf::new();
    for part in base.join(path).components() {
        match part {
            Component::ParentDir => drop(result.pop()),
            other => result.push(other),
        }
    }
    result
}

fn parent(path: &Path) -> PathBuf {
    joined(path, "..")
}

impl Node {
    pub(crate) fn path(&self) -> Result<PathBuf> {
        Ok(joined(&self.at.file.base, self.text()?))
    }
}

impl<'a> Loader<'a> {
    pub(crate) fn new(options: &'a Options) -> Result<Self> {
        let nowhere = Location::default();
        let root = Path::new(".").join(&options.directory).canonicalize();
        let root = root
            .map_err(|error| nowhere.note(format!("cannot open {}: {error}", options.directory.display())))?;
        let absolute = |paths: &[PathBuf]| Vec::from_iter(paths.iter().map(|path| joined(&root, path)));
        let (files, env_files) = (absolute(&options.files), absolute(&options.env_files));
        let secrets = options
            .secret_variables
            .iter()
            .map(|(key, name)| (key.clone(), Secret::Existing(name.clone())));
        let mut loader = Loader {
            directory: files.first().map_or(root.clone(), |file| parent(file)),
            variables: Variables {
                values: options.variables.clone(),
                secrets: secrets.collect(),
                ..Variables::default()
            },
            read: BTreeSet::new(),
            options,
            root,
            files,
        };
        loader
            .variables
            .values
            .insert("PWD".to_owned(), loader.root.display().to_string());
        loader.add_defaults(&loader.directory.clone(), env_files, &nowhere)?;
        if loader.files.is_empty() {
            loader.files = loader.default_files();
            let first = loader.files.first().ok_or_else(|| {
                nowhere.note("no compose.yaml or docker-compose.yml found in the directory")
            })?;
            loader.directory = parent(first);
        }
        Ok(loader)
    }

    fn default_files(&self) -> Vec<PathBuf> {
        if let Some(list) = self.variables.values.get("COMPOSE_FILE") {
            return std::env::split_paths(list)
                .map(|file| joined(&self.root, file))
                .collect();
        }
        let first = |names: [String; 4]| {
            names
                .into_iter()
                .map(|name| self.root.join(name))
                .find(|path| path.exists())
        };
        let Some(main) = first(FILE_NAMES.map(str::to_owned)) else {
            return Vec::new();
        };
        [main]
            .into_iter()
            .chain(first(FILE_NAMES.map(|name| name.replace('.', ".override."))))
            .collect()
    }

    /// Sets the variables of these files, or else of the directory's `.env`, unless they are set.
    fn add_defaults(&mut self, directory: &Path, mut files: Vec<PathBuf>, at: &Location) -> Result {
        if files.is_empty() && directory.join(".env").is_file() {
            files.push(directory.join(".env"));
        }
        let mut defined = BTreeMap::new();
        for file in files {
            self.read_env(&file, at, &mut defined)?;
        }
        defined.append(&mut self.variables.values);
        self.variables.values = defined;
        Ok(())
    }

    pub(crate) fn read_env(
        &mut self,
        path: &Path,
        at: &Location,
        defined: &mut BTreeMap<String, String>,
    ) -> Result {
        let (text, file) = self.text(path, &parent(path), at)?;
        self.variables.read_env(&text, &file, defined)
    }

    pub(crate) fn shown(&self, path: &Path) -> String {
        path.strip_prefix(&self.root)
            .unwrap_or(path)
            .display()
            .to_string()
    }

    /// The canonical form of a path that the project may use; `None` if it does not exist.
    pub(crate) fn find(&self, path: &Path, at: &Location) -> Result<Option<PathBuf>> {
        let found = path.canonicalize();
        if self.options.is_confined && !found.as_deref().unwrap_or(path).starts_with(&self.root) {
            return Err(at.note("the path leads outside of the repository"));
        }
        match found {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            found => found
                .map(Some)
                .map_err(|error| at.note(format!("cannot open {}: {error}", self.shown(path)))),
        }
    }

    pub(crate) fn bytes(&mut self, path: &Path, at: &Location) -> Result<Vec<u8>> {
        let name = self.shown(path);
        let found = self
            .find(path, at)?
            .filter(|it| it.is_file())
            .ok_or_else(|| at.note(format!("file {name} not found")))?;
        let mut bytes = Vec::new();
        let read =
            std::fs::File::open(found).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
        if read.map_err(|error| at.note(format!("cannot read {name}: {error}")))? as u64 > FILE_BYTES_MAX {
            return Err(at.note(format!("{name} is too large (maximum 1 MiB)")));
        }
        self.variables.budget.spend(bytes.len(), at)?;
        Ok(bytes)
    }

    pub(crate) fn text(&mut self, path: &Path, base: &Path, at: &Location) -> Result<(String, Location)> {
        let file = Location {
            file: Arc::new(File {
                name: self.shown(path),
                base: base.to_owned(),
            }),
            line: 0,
        };
        match onward_formats::text::decode(&self.bytes(path, at)?, None) {
            Ok(text) => Ok((text, file)),
            // The usual message quotes the line, which may have a password.
            Err(onward_formats::text::NotText::Encoding { line, .. }) => Err(file
                .at_line(line)
                .note("invalid character; save the file as UTF-8")),
            Err(error) => Err(file.note(error.to_string())),
        }
    }

    fn documents(&mut self, path: &Path, base: &Path, at: &Location) -> Result<Vec<Node>> {
        let (text, file) = self.text(path, base, at)?;
        self.read.insert(path.to_owned());
        node::parse(&text, &file, &mut self.variables.budget)
    }

    pub(crate) fn name(&mut self) -> Result<String> {
        let directory = self.directory.clone();
        let mut name = self
            .options
            .name
            .clone()
            .or_else(|| self.variables.get("COMPOSE_PROJECT_NAME"));
        if name.is_none() {
            for path in self.files.clone() {
                for mut declared in self
                    .documents(&path, &directory, &Location::default())?
                    .iter_mut()
                    .filter_map(|it| it.take("name"))
                {
                    self.variables.interpolate(&mut declared, false)?;
                    name = Some(declared.text()?.to_owned());
                }
            }
        }
        let name = name.unwrap_or_else(|| {
            directory
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned()
        });
        let label = crate::project::label(&name);
        if label.is_empty() {
            return Err(Location::default().note(
                "the project's name has no ASCII letters or digits; choose one with `--project-name`",
            ));
        }
        self.variables
            .values
            .insert("COMPOSE_PROJECT_NAME".to_owned(), label.clone());
        Ok(label)
    }

    pub(crate) fn load(&mut self) -> Result<Node> {
        self.model(
            &self.files.clone(),
            &self.directory.clone(),
            &Location::default(),
            0,
        )
    }

    fn model(&mut self, files: &[PathBuf], base: &Path, at: &Location, depth: usize) -> Result<Node> {
        if depth > DEPTH_MAX {
            return Err(too_deep(at));
        }
        let mut model = Node::default();
        for path in files {
            for mut document in self.documents(path, base, at)? {
                self.prepare(&mut document)?;
                if let Some(services) = document.map_mut()?.get_mut("services") {
                    let written = services.map_mut()?.clone();
                    for service in services.map_mut()?.values_mut() {
                        self.extend(service, &written, depth)?;
                    }
                }
                for entry in document.take("include").unwrap_or_default().items() {
                    let included = self.include(entry.clone(), depth)?;
                    merge(&mut model, included);
                }
                merge(&mut model, document);
            }
        }
        Ok(model)
    }

    /// Interpolates a document, and gives its services their long forms.
    fn prepare(&mut self, document: &mut Node) -> Result {
        document
            .map_mut()?
            .retain(|key, _| !key.starts_with("x-") || key == "x-onward");
        for (key, section) in document.map_mut()? {
            if !SECTIONS.contains(&key.as_str()) {
                self.variables.interpolate(section, false)?;
                continue;
            }
            for item in section.map_mut()?.values_mut() {
                self.variables.interpolate(item, false)?;
                if key == "services" {
                    forms::lengthen(item)?;
                }
            }
        }
        Ok(())
    }

    fn extend(&mut self, service: &mut Node, siblings: &Map, depth: usize) -> Result {
        let Some(mut extends) = service.take("extends") else {
            return Ok(());
        };
        if depth > DEPTH_MAX {
            return Err(too_deep(&extends.at));
        }
        let name = extends.require("service")?;
        let mut other = None;
        if let Some(file) = extends.take("file") {
            let path = file.path()?;
            let mut document = self
                .documents(&path, &parent(&path), &file.at)?
                .pop()
                .unwrap_or_default();
            self.prepare(&mut document)?;
            other = Some(document.take_map("services")?);
        }
        let siblings = other.as_ref().unwrap_or(siblings);
        let name = name.text()?;
        let base = siblings.get(name).ok_or_else(|| {
            extends
                .at
                .note(format!("cannot extend service `{name}`: not found"))
        })?;
        let mut base = self.variables.budget.copy(base, 0)?;
        self.extend(&mut base, siblings, depth + 1)?;
        base.at = service.at.clone();
        let own = std::mem::replace(service, base);
        merge(service, own);
        Ok(())
    }

    fn include(&mut self, mut entry: Node, depth: usize) -> Result<Node> {
        forms::wrap(&mut entry, "path");
        let paths = |node: &Node| node.items().iter().map(Node::path).collect::<Result<Vec<_>>>();
        let files = paths(&entry.require("path")?)?;
        let base = match entry.take("project_directory") {
            Some(directory) => directory.path()?,
            None => files.first().map_or(self.directory.clone(), |file| parent(file)),
        };
        let sizes = self
            .variables
            .values
            .iter()
            .map(|(name, value)| size_of::<Node>() + name.len() + value.len());
        self.variables.budget.spend(sizes.sum(), &entry.at)?;
        let outer = self.variables.values.clone();
        self.add_defaults(&base, paths(entry.get("env_file"))?, &entry.at)?;
        let model = self.model(&files, &base, &entry.at, depth + 1);
        self.variables.values = outer;
        model
    }
}
