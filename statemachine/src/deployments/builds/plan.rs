//! The build plan that language detection produces.
//!
//! A plan is part of a build's inputs and is stored as JSON (see `compat::recipe`), so its field names are frozen.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// How a detected app is built, and what its commands need at run time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The first one runs the app. Empty if the app's own base image or the buildpacks provide the runtimes.
    pub runtimes: Vec<Runtime>,
    /// The image to build on. Without one, the build runs directly on a node.
    pub image: Option<String>,
    /// Whether `image` is a Cloud Native Buildpacks builder, which replaces the steps below.
    pub buildpacks: bool,
    pub system_packages: BTreeSet<String>,
    pub installs: Vec<Install>,
    /// Runs after the installs.
    pub build: Option<String>,
    /// Directories in the built tree that precede the system's in `PATH`.
    pub path: Vec<String>,
    /// Default variables of the build.
    pub env: BTreeMap<String, String>,
}

/// The version of a language that a release uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runtime {
    /// Such as `python`.
    pub language: String,
    /// The repository's version constraint; empty for any. Later deploys keep `version` while this is unchanged.
    pub constraint: String,
    pub version: String,
    /// The image that provides it, for a build in a container.
    pub image: Option<String>,
}

/// A command that installs dependencies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Install {
    /// The package manager, for display.
    pub tool: String,
    pub command: String,
    /// The files that determine the outputs. Empty if the command depends on the whole source and cannot be cached.
    pub inputs: Vec<String>,
    pub outputs: Vec<String>,
}

impl fmt::Display for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.language, self.version)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let installs = self
            .installs
            .iter()
            .map(|install| format!("install with {}", install.tool));
        let mut steps: Vec<String> = installs.chain(self.build.clone()).collect();
        if self.buildpacks {
            steps.push("run buildpacks".to_owned());
        } else if steps.is_empty() {
            steps.push("copy the source".to_owned());
        }
        f.write_str(&steps.join("; "))?;
        match &self.image {
            Some(image) => write!(f, " (in {image})"),
            None => Ok(()),
        }
    }
}
