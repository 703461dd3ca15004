//! The format of `release.json`. Older releases read it too, so unknown fields are ignored.

use crate::{Error, MANIFEST_FILE};
use chrono::{DateTime, Utc};
use semver::Version;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;

const FILES_MAX: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub version: Version,
    pub feature_level: u32,
    pub oldest_feature_level: u32,
    /// No upgrade to this release starts after this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<DateTime<Utc>>,
    /// By CPU architecture, as in [`std::env::consts::ARCH`].
    pub binaries: BTreeMap<String, File>,
    /// A manifest for `onward apply`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<File>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assets: Vec<Asset>,
}

/// A version of a boot asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asset {
    pub name: String,
    pub version: String,
    pub files: Vec<File>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Relative to the directory of `release.json`.
    pub path: String,
    /// In lowercase hexadecimal digits.
    pub sha256: String,
    pub size: u64,
}

impl Manifest {
    pub fn parse(text: &str) -> Result<Manifest, Error> {
        let invalid = |why: String| Error(format!("invalid {MANIFEST_FILE}: {why}"));
        let manifest: Manifest = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| invalid(error.to_string()))?;
        if manifest.binaries.is_empty() {
            return Err(invalid("it lists no binaries".to_owned()));
        }
        let count = manifest.files().count();
        if count > FILES_MAX {
            return Err(invalid(format!("too many files: {count} (maximum {FILES_MAX})")));
        }
        manifest.files().try_for_each(File::check).map_err(invalid)?;
        Ok(manifest)
    }

    pub fn files(&self) -> impl Iterator<Item = &File> {
        let assets = self.assets.iter().flat_map(|asset| &asset.files);
        self.binaries.values().chain(&self.manifest).chain(assets)
    }

    /// The binary for this machine.
    pub fn binary(&self) -> Result<&File, Error> {
        let architecture = std::env::consts::ARCH;
        let missing = || {
            Error(format!(
                "release {} has no binary for {architecture}",
                self.version
            ))
        };
        self.binaries.get(architecture).ok_or_else(missing)
    }

    /// The name under which one of the release's files is uploaded.
    pub fn upload_name(&self, file: &File) -> String {
        format!("releases/{}/{}", self.version, file.path)
    }
}

impl File {
    /// Describes the content of a local file.
    pub fn describe(path: String, local: &Path) -> io::Result<File> {
        let mut file = std::fs::File::open(local)?;
        let mut hash = Sha256::new();
        let mut size = 0;
        let mut chunk = vec![0; 1 << 20];
        while let count @ 1.. = file.read(&mut chunk)? {
            hash.update(&chunk[..count]);
            size += count as u64;
        }
        let sha256 = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(File { path, sha256, size })
    }

    /// The last component of the path.
    pub fn name(&self) -> &str {
        self.path.rsplit_once('/').map_or(&self.path, |(_, name)| name)
    }

    /// Checks that a local file has this file's content. Blocks.
    pub fn verify(&self, local: &Path) -> Result<(), Error> {
        let found = File::describe(self.path.clone(), local)
            .map_err(|error| Error(format!("cannot read {}: {error}", local.display())))?;
        if found != *self {
            return Err(Error(format!(
                "`{}` does not match {MANIFEST_FILE}: expected {} bytes with SHA-256 {}, found {} bytes with \
                 SHA-256 {}",
                self.path, self.size, self.sha256, found.size, found.sha256
            )));
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        let is_name = |part: &str| {
            !matches!(part, "" | "." | "..")
                && part
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"._-+~".contains(&byte))
        };
        if !self.path.split('/').all(is_name) {
            return Err(format!(
                "`{}` must be a relative path of letters, digits and `._-+~`",
                self.path.escape_debug()
            ));
        }
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if self.sha256.len() != 64 || !self.sha256.bytes().all(is_digit) {
            return Err(format!(
                "the `sha256` of `{}` must be 64 lowercase hexadecimal digits",
                self.path
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_path(path: &str) -> String {
        let binary = serde_json::json!({"path": path, "sha256": "a".repeat(64), "size": 1});
        let manifest = serde_json::json!({
            "version": "1.2.3", "feature_level": 12, "oldest_feature_level": 3,
            "binaries": {"x86_64": binary}, "from_a_later_release": true,
        });
        manifest.to_string()
    }

    #[test]
    fn files_stay_inside_the_release() {
        let manifest = Manifest::parse(&format!("\u{feff}{}", with_path("bin/onward"))).expect("valid");
        assert_eq!(manifest.binaries["x86_64"].name(), "onward");
        for path in [
            "../onward",
            "/usr/bin/onward",
            "//host/x",
            "http://host/x",
            "a?b",
            "%2e%2e/x",
            "",
        ] {
            let error = Manifest::parse(&with_path(path)).expect_err(path);
            assert!(error.0.contains("must be a relative path"), "{error}");
        }
    }
}
