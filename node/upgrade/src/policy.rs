//! Decides whether an upgrade to a release may start, and builds the command that starts it.

use crate::Config;
use onward_node::Live;
use onward_statemachine::files::{self, Digest};
use onward_statemachine::upgrades::{self, HOLDER, Options, Release};
use onward_statemachine::{Command, Fault, Millis, View};
use onward_upgrade_release::{Error, File, Manifest, Signed, Version, verify};

/// The default of [`Options::node_timeout_ms`].
pub const NODE_TIMEOUT_MS: u64 = 10 * 60_000;

/// The version in a text such as `0.2.0 (commit 1234abcd)`.
pub fn version_in(text: &str) -> Option<Version> {
    text.split_whitespace().find_map(|word| word.parse().ok())
}

pub fn digest_of(file: &File) -> Digest {
    file.sha256
        .parse()
        .expect("the manifest was checked when it was parsed")
}

/// What one server accepts.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    pub config: Live<Config>,
    /// The version that this server runs.
    pub version: Option<Version>,
}

/// A release with a valid signature.
#[derive(Debug)]
pub struct Candidate {
    pub manifest: Manifest,
    pub release: Release,
}

impl Policy {
    /// The default of [`Options::canary_ms`].
    pub fn canary_ms(&self) -> u64 {
        self.config.get().canary_s.saturating_mul(1000)
    }

    pub fn admit(&self, signed: Signed, now: Millis, allow_downgrade: bool) -> Result<Candidate, Error> {
        verify(&self.config.get().keys, &signed.manifest, &signed.signature)?;
        let manifest = Manifest::parse(&signed.manifest)?;
        let version = &manifest.version;
        manifest.binary()?;
        if let Some(expires) = manifest.expires
            && expires.timestamp_millis() < now.0.cast_signed()
        {
            return Err(Error(format!("release {version} expired at {expires}")));
        }
        if let Some(running) = &self.version
            && version < running
            && !allow_downgrade
        {
            return Err(Error(format!(
                "release {version} is older than the running version ({running}); pass --allow-downgrade to \
                 install it anyway"
            )));
        }
        let release = Release {
            version: version.to_string(),
            feature_level: manifest.feature_level,
            oldest_feature_level: manifest.oldest_feature_level,
            manifest: signed.manifest,
            signature: signed.signature,
        };
        Ok(Candidate { manifest, release })
    }
}

impl Candidate {
    /// The files that are not in the file store.
    pub fn missing(&self, view: &dyn View) -> Result<Vec<File>, Fault> {
        let mut missing = Vec::new();
        for file in self.manifest.files() {
            if files::content(view, &digest_of(file))?.is_none() {
                missing.push(file.clone());
            }
        }
        Ok(missing)
    }

    /// Starts the upgrade, and replaces the names of the uploaded files with a hold that users cannot remove. A
    /// majority must already have the files.
    pub fn start(&self, view: &dyn View, options: Options, quota: Option<u64>) -> Result<Command, Fault> {
        let holder = HOLDER.to_owned();
        let mut commands = vec![
            Command::Upgrades(upgrades::Command::Start {
                release: self.release.clone(),
                options,
            }),
            Command::Files(files::Command::Release {
                holder: holder.clone(),
            }),
        ];
        for file in self.manifest.files() {
            commands.push(Command::Files(files::Command::Hold {
                holder: holder.clone(),
                digest: digest_of(file),
                size: file.size,
                quota,
            }));
            let name = self.manifest.upload_name(file);
            let is_uploaded = files::get(view, &name)?.is_some_and(|found| found.digest == digest_of(file));
            let remove = Command::Files(files::Command::Remove { name, expect: None });
            if is_uploaded && !commands.contains(&remove) {
                commands.push(remove);
            }
        }
        Ok(Command::Batch(commands))
    }
}
