//! The settings that locate a bucket.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// An S3-compatible store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The URL of the store: `https://s3.example`, or `http://...` on a trusted network.
    pub endpoint: String,
    /// The name of the bucket, which must exist.
    pub bucket: String,
    /// The prefix of the object names.
    #[serde(default)]
    pub prefix: String,
    /// The region that requests are signed for.
    #[serde(default = "region")]
    pub region: String,
    /// A TOML file with `access_key_id`, `secret_access_key` and, for temporary credentials, `session_token`, which no
    /// other user may read. Without it they come from the environment: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
    /// `AWS_SESSION_TOKEN`.
    pub credentials_file: Option<PathBuf>,
    /// The name of a cluster secret that holds the credentials, in the format of `credentials_file` and instead of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<String>,
}

fn region() -> String {
    "us-east-1".to_owned()
}

impl Config {
    /// Checks the settings of the section with this name.
    pub fn check(&self, section: &str) -> Result<()> {
        let host = ["http://", "https://"]
            .iter()
            .find_map(|scheme| self.endpoint.strip_prefix(scheme));
        ensure!(
            host.is_some_and(|host| !host.is_empty() && !host.contains('@')),
            "{section}.endpoint: must be a URL that starts with http:// or https://, without credentials"
        );
        ensure!(
            !self.bucket.is_empty(),
            "{section}.bucket: a bucket name is required"
        );
        ensure!(
            self.credentials_file.is_none() || self.credentials_secret.is_none(),
            "{section}: set either credentials_file or credentials_secret, not both"
        );
        Ok(())
    }
}
