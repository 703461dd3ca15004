//! Offloading: moves files and older ZODB records to an S3 bucket, and reads them from there.
//!
//! The leader's [`Offloader`] uploads, verifies and deletes objects. Each node's [`LocalCopies`] removes the local
//! copies of offloaded content. Reads go through [`remote::Remote`] and its cache.

mod cache;
mod files;
mod health;
mod leader;
mod local_copies;
pub(crate) mod remote;
mod segment_file;
mod segments;
mod transfer;

pub use leader::Offloader;
pub use local_copies::LocalCopies;

use serde::{Deserialize, Serialize};

/// The settings section of the bucket.
const SECTION: &str = "offload.s3";

/// The settings for offloading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub after_s: u64,
    pub cache_mib: u64,
    pub delete_after_s: u64,
    pub recall: bool,
    pub s3: Option<onward_s3::Config>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            after_s: 24 * 3600,
            cache_mib: 1024,
            delete_after_s: 7 * 24 * 3600,
            recall: false,
            s3: None,
        }
    }
}

impl Config {
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }

    pub fn check(&self) -> anyhow::Result<()> {
        self.s3.as_ref().map_or(Ok(()), |s3| s3.check(SECTION))
    }

    fn after_ms(&self) -> u64 {
        self.after_s.saturating_mul(1000)
    }

    fn cache_bytes(&self) -> u64 {
        self.cache_mib.saturating_mul(1 << 20)
    }
}
