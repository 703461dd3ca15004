//! Where a backup and the contents of its files are read from: a local directory, or an S3 bucket.

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use onward_appliers_backups::Name;
use onward_s3::Bucket;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;
use tokio::runtime::Handle;

/// The options for a backup in S3.
#[derive(Debug, Args)]
#[command(next_help_heading = "S3 options")]
pub(super) struct S3Options {
    /// The URL of the S3 server
    #[arg(long, value_name = "URL", env = "AWS_ENDPOINT_URL", hide_env_values = true)]
    s3_endpoint: Option<String>,
    /// The region that requests are signed for
    #[arg(long, value_name = "NAME", env = "AWS_REGION", default_value = "us-east-1")]
    s3_region: String,
    /// A file with the credentials [default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY]
    #[arg(long, value_name = "FILE")]
    s3_credentials_file: Option<PathBuf>,
}

enum Storage {
    Directory(PathBuf),
    Bucket(Box<Bucket>),
}

pub(super) struct Source {
    storage: Storage,
    /// The name of the backup in that storage.
    pub name: PathBuf,
}

/// A local file, or a download that is deleted when this is dropped.
pub(super) enum Fetched {
    Local(PathBuf),
    Downloaded(NamedTempFile),
}

impl Fetched {
    pub(super) fn path(&self) -> &Path {
        match self {
            Fetched::Local(path) => path,
            Fetched::Downloaded(file) => file.path(),
        }
    }
}

impl Source {
    /// `location` is a backup, or a directory or a prefix with scheduled backups, of which the latest is chosen.
    pub(super) fn open(location: &Path, options: &S3Options) -> Result<Source> {
        if let Some(url) = location.to_str().and_then(|it| it.strip_prefix("s3://")) {
            return Source::in_bucket(url, options);
        }
        let (directory, name) = match (location.parent(), location.file_name()) {
            (Some(directory), Some(name)) if !location.is_dir() => (directory, name.into()),
            _ => {
                let entries = std::fs::read_dir(location).with_context(|| location.display().to_string())?;
                let names = Vec::from_iter(
                    entries
                        .flatten()
                        .filter_map(|it| it.file_name().into_string().ok()),
                );
                (location, latest(&names, &location.display().to_string())?)
            }
        };
        let storage = Storage::Directory(directory.to_owned());
        Ok(Source { storage, name })
    }

    fn in_bucket(url: &str, options: &S3Options) -> Result<Source> {
        let (bucket, key) = url.split_once('/').unwrap_or((url, ""));
        let (prefix, name) = match key.rsplit_once('/').unwrap_or(("", key)) {
            (prefix, name) if name.ends_with(".backup") => (prefix, Some(name)),
            _ => (key, None),
        };
        let config = onward_s3::Config {
            endpoint: options.s3_endpoint.clone().context(
                "a backup in S3 requires the server's URL; pass `--s3-endpoint URL`, such as https://s3.eu-central-1.amazonaws.com",
            )?,
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            region: options.s3_region.clone(),
            credentials_file: options.s3_credentials_file.clone(),
            credentials_secret: None,
        };
        config.check("s3")?;
        ensure!(
            config.credentials_file.is_some() || std::env::var_os("AWS_ACCESS_KEY_ID").is_some(),
            "a backup in S3 requires credentials; pass `--s3-credentials-file FILE`, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        );
        let bucket = Bucket::new("s3", &config, None)?;
        // Unlike a download, this fails within seconds if the server is unreachable.
        let names = Handle::current().block_on(bucket.names_with_prefix("onward-", false))?;
        let name = match name {
            Some(name) => name.into(),
            None => latest(&names, &format!("s3://{url}"))?,
        };
        let storage = Storage::Bucket(Box::new(bucket));
        Ok(Source { storage, name })
    }

    /// The full name of a file in this storage, for messages.
    pub(super) fn describe(&self, path: &Path) -> String {
        match &self.storage {
            Storage::Directory(directory) => directory.join(path).display().to_string(),
            Storage::Bucket(bucket) => bucket.url_of(&path.to_string_lossy()),
        }
    }

    /// `None` if the file does not exist. A download is stored in `scratch`.
    pub(super) fn fetch(&self, path: &Path, scratch: &Path) -> Result<Option<Fetched>> {
        match &self.storage {
            Storage::Directory(directory) => {
                let file = directory.join(path);
                Ok(file
                    .try_exists()
                    .with_context(|| self.describe(path))?
                    .then_some(Fetched::Local(file)))
            }
            Storage::Bucket(bucket) => {
                let download = || {
                    let mut file = NamedTempFile::with_prefix_in("onward-download-", scratch)?;
                    let exists =
                        Handle::current().block_on(bucket.download(&path.to_string_lossy(), &mut file))?;
                    anyhow::Ok(exists.then_some(Fetched::Downloaded(file)))
                };
                download()
                    .with_context(|| format!("cannot download {} to {}", path.display(), scratch.display()))
            }
        }
    }
}

/// The latest scheduled backup among `names`. Revisions decide, because a server's clock may have been wrong.
fn latest(names: &[String], place: &str) -> Result<PathBuf> {
    let mut backups = Vec::from_iter(names.iter().filter_map(|name| Name::parse(name)));
    backups.sort_by_key(|it| (it.revision, it.taken_at_ms));
    let by_cluster = BTreeMap::from_iter(backups.into_iter().map(|it| (it.cluster, it)));
    let mut candidates = Vec::from_iter(by_cluster.into_values());
    candidates.sort_by_key(|it| it.taken_at_ms);
    let listed = String::from_iter(
        candidates
            .iter()
            .map(|it| format!("\n  {}/{it}", place.trim_end_matches('/'))),
    );
    ensure!(
        candidates.len() < 2,
        "{place} has backups of several clusters, because each restore creates a new one; specify one of their latest backups, \
         which are listed from oldest to newest:{listed}"
    );
    match candidates.pop() {
        Some(name) => Ok(name.to_string().into()),
        None => bail!("{place} has no scheduled backups; check the path, or specify a backup file"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(cluster: u128, revision: u64, taken_at_ms: u64) -> String {
        let cluster = uuid::Uuid::from_u128(cluster);
        Name {
            taken_at_ms,
            revision,
            cluster,
            is_interim: false,
        }
        .to_string()
    }

    #[test]
    fn the_latest_backup_is_chosen_only_among_those_of_one_cluster() {
        let mut names = vec![
            name(1, 10, 5),
            name(1, 9, 900),
            "notes.txt".to_owned(),
            name(1, 11, 6) + ".1.part",
        ];
        assert_eq!(latest(&names, "here").unwrap(), Path::new(&names[0]));
        names.push(name(2, 3, 7));
        let error = latest(&names, "here/").unwrap_err().to_string();
        assert!(
            error.ends_with(&format!("here/{}\n  here/{}", names[0], names[4])),
            "{error}"
        );
        assert!(latest(&names[2..4], "here").is_err());
    }
}
