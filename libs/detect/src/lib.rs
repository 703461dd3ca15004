//! Detects the languages, build steps and start command of a source tree.
//!
//! [`detect`] is a pure function of the files. [`build_script`] turns its result into a shell script with a
//! dependency cache. `docs/reference/languages.md` describes the rules for users.

mod causes;
mod combine;
mod dockerfile;
mod examples;
mod generators;
mod go;
mod heroku;
mod node;
mod overrides;
mod php;
mod plan;
mod python;
mod ruby;
mod rust;
mod script;
mod shell;
mod source;
mod storage;
#[cfg(test)]
mod tests;
mod tree;
mod unused;
mod version;

use std::collections::BTreeMap;
use std::fmt;

pub use causes::{
    BuildCause, Cause, cannot_load_app, find_build_cause, find_cause, has_failed_workers, too_new_language,
};
pub use combine::{detect, detect_dependencies};
pub use examples::missing_settings_file;
pub use heroku::AppJson;
pub use node::workspace::check_member;
pub use script::build_script;
pub use tree::{Directory, Tree};
pub use unused::unused_deployment_files;

/// A language that Onward can build and run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Language {
    Python,
    Node,
    Go,
    Rust,
    Ruby,
    Php,
}

impl Language {
    pub const ALL: [Language; 6] = [
        Language::Python,
        Language::Node,
        Language::Go,
        Language::Rust,
        Language::Ruby,
        Language::Php,
    ];

    /// The name in settings and releases.
    pub fn id(self) -> &'static str {
        match self {
            Language::Python => "python",
            Language::Node => "node",
            Language::Go => "go",
            Language::Rust => "rust",
            Language::Ruby => "ruby",
            Language::Php => "php",
        }
    }

    pub fn parse(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|language| language.id() == id)
    }
}

impl fmt::Display for Language {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Language::Python => "Python",
            Language::Node => "Node.js",
            Language::Go => "Go",
            Language::Rust => "Rust",
            Language::Ruby => "Ruby",
            Language::Php => "PHP",
        })
    }
}

/// A language and the versions of it that a repository accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requirement {
    pub language: Language,
    /// As the repository wrote it, normalised, and at most 100 bytes. Empty accepts any version.
    pub constraint: String,
    /// The file that specifies the constraint.
    pub file: Option<String>,
    /// The release series that the authors use, if the constraint allows several.
    pub tested: Option<String>,
}

/// A step that installs dependencies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Install {
    /// The package manager, for display: `pip`, `npm`.
    pub tool: String,
    /// One line of POSIX shell. It runs in the tree and requires `$CACHE_DIR`.
    pub command: String,
    /// The regular files that fully determine the outputs. If empty, the step needs the whole source and is not cached.
    pub inputs: Vec<String>,
    /// The directories and files that the step creates in the tree.
    pub outputs: Vec<String>,
}

/// A static site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    /// The directory to serve after the build, relative to the tree.
    pub directory: String,
    /// Whether unknown paths get `index.html`.
    pub spa: bool,
}

/// How to build and run a source tree.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Detected {
    pub has_dockerfile: bool,
    pub has_procfile: bool,
    /// The first runs the app. Node.js is last if it only builds assets. Onward provides no runtime for conda or Hugo.
    pub languages: Vec<Requirement>,
    /// For display: Django, Vite, Rails.
    pub framework: Option<String>,
    pub installs: Vec<Install>,
    /// Runs after the installs. An app's declared `build` replaces it; the installs still run.
    pub build: Option<String>,
    /// `None` if there is a Procfile, for a site, and if unknown.
    pub run: Option<String>,
    pub site: Option<Site>,
    /// Directories, relative to the tree, that go in front of `PATH` at build time and at run time.
    pub path: Vec<String>,
    /// Defaults at build time. The app's own variables take precedence.
    pub build_env: BTreeMap<String, String>,
    /// Defaults at run time. The app's own variables take precedence.
    pub env: BTreeMap<String, String>,
    /// The add-ons that the dependencies suggest: `postgres`, `mariadb`, `redis`, `mongodb`.
    pub addons: Vec<String>,
    /// The command that migrates the app's database, unless the Procfile does that.
    pub migrate: Option<String>,
    /// The variable that lists the host names which the app accepts.
    pub hosts_variable: Option<String>,
    /// The directory of a front end that has its own build, if the app has none, and the command that builds it.
    pub front_end: Option<(String, String)>,
    /// The directories in which the app probably stores files.
    pub data_directories: Vec<String>,
    /// The files that the app's web installer probably writes.
    pub installed_files: Vec<String>,
    /// The examples of settings and databases, each with the file that the tree lacks.
    pub examples: Vec<(String, String)>,
    /// For display: what the Dockerfile starts.
    pub dockerfile_command: Option<String>,
    /// Warnings for the person who deploys.
    pub notes: Vec<String>,
}

/// A file that detection depends on is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{file} is not valid {format}: {cause}")]
pub struct DetectError {
    file: String,
    format: &'static str,
    /// Includes the line.
    cause: String,
}
