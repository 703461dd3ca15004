//! A release of Onward: a directory with `release.json`, its minisign signature, and the files that it lists.
//!
//! The CLI and the servers share this crate. It knows nothing about the cluster's state.

mod manifest;
mod signature;
mod source;

pub use manifest::{Asset, File, Manifest};
pub use semver::Version;
pub use signature::{check_key, verify};
pub use source::{Signed, Source};

pub const MANIFEST_FILE: &str = "release.json";

/// The message names the cause and, if there is one, the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);
