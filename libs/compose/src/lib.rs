//! Translates a Compose project into the manifests of a group, with their secrets and archives.
//!
//! The format is that of the [Compose specification](https://github.com/compose-spec/compose-spec). Each key is used, known to be
//! irrelevant, or reported with its line.

mod archives;
mod load;
mod node;
mod project;
mod report;
mod selection;
mod service;
mod variables;

pub use archives::Archive;
pub use report::{Errors, Note};

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The names of a project's main file, in order of precedence.
pub const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The directory that the other paths are relative to.
    pub directory: PathBuf,
    /// Whether files outside of `directory` are refused, as they must be on a server.
    pub is_confined: bool,
    /// If empty, the main file and its override file.
    pub files: Vec<PathBuf>,
    /// If empty, `.env`.
    pub env_files: Vec<PathBuf>,
    pub profiles: Vec<String>,
    pub name: Option<String>,
    /// These take precedence over `env_files`.
    pub variables: BTreeMap<String, String>,
    /// The variables whose values are existing secrets, with their names.
    pub secret_variables: BTreeMap<String, String>,
    pub deployed: Deployed,
}

/// What the cluster already has of a project.
#[derive(Debug, Clone, Default)]
pub struct Deployed {
    /// Whether its services have the life cycle of 0.3.0, which they keep until the project opts in.
    pub has_former_lifecycle: bool,
    /// The services that exist.
    pub services: BTreeSet<String>,
    /// The archives that those services mount.
    pub archives: BTreeSet<String>,
    /// The group's `volume_names`.
    pub volume_names: BTreeMap<String, String>,
    /// Whether the cluster accepts only the fields of 0.3.0.
    pub is_on_former_release: bool,
}

/// A translated project.
#[derive(Debug)]
pub struct Project {
    pub name: String,
    /// The group, and then its services in the order in which they start.
    pub apps: Vec<Value>,
    /// Objects of the kind `secret`, which have passwords.
    pub secrets: Vec<Value>,
    pub archives: Vec<Archive>,
    pub warnings: Vec<Note>,
}

pub fn convert(options: &Options) -> Result<Project, Errors> {
    project::translate(options)
}

/// The name of the project's group, which does not require its variables or its other files.
pub fn project_name(options: &Options) -> Result<String, Errors> {
    match &options.name {
        Some(name) => Ok(project::label(name)),
        None => Ok(load::Loader::new(options)?.name()?),
    }
}

/// The text in a service's variables that the server replaces with an app's URL, and the one for its host name.
pub fn address_placeholders(app: &str) -> [String; 2] {
    ["url", "host"].map(|kind| ["{{", kind, ":", app, "}}"].concat())
}

#[cfg(test)]
mod tests;
