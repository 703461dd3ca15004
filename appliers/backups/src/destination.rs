//! The destination of scheduled backups, and their names there.
//!
//! A backup gets its name once it is complete; an interrupted one leaves nothing under a name that [`Name::parse`]
//! accepts.

use crate::config;
use crate::directory::{self, Directory};
use anyhow::Result;
use onward_node::Secrets;
use onward_s3::Bucket;
use std::sync::Arc;
use uuid::Uuid;

/// The name of a backup: its cluster, time and revision.
///
/// Revisions of one cluster only grow, and a cluster that was restored is another one; so of two backups of one cluster
/// the revision tells which is the newer, whatever the clocks were.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// The clock of the cluster when it was taken, as far as the node that took it knew, in ms since 1970 UTC.
    pub taken_at_ms: u64,
    pub revision: u64,
    pub cluster: Uuid,
    /// Whether it was taken between two scheduled backups, for new WAL. The next backup replaces it.
    pub is_interim: bool,
}

const INTERIM: &str = "-wal";

impl Name {
    /// The name prefix of the backups of `cluster`.
    pub fn begin(cluster: Uuid) -> String {
        format!("onward-{cluster}-")
    }

    /// Parses the name of a backup.
    pub fn parse(text: &str) -> Option<Name> {
        let rest = text.strip_prefix("onward-")?.strip_suffix(".backup")?;
        let without_mark = rest.strip_suffix(INTERIM);
        let (rest, revision) = without_mark.unwrap_or(rest).rsplit_once("-r")?;
        let (cluster, taken_at) = rest.rsplit_once('-')?;
        Some(Name {
            taken_at_ms: taken_at.parse().ok()?,
            revision: revision.parse().ok()?,
            cluster: cluster.parse().ok()?,
            is_interim: without_mark.is_some(),
        })
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Name {
            taken_at_ms,
            revision,
            cluster,
            is_interim,
        } = self;
        let mark = if *is_interim { INTERIM } else { "" };
        let begin = Name::begin(*cluster);
        write!(f, "{begin}{taken_at_ms:013}-r{revision}{mark}.backup")
    }
}

/// The backups of `cluster`, the newest last, by revision and not by time. Two backups of one revision have the same content;
/// the one with the later time counts as the newer, unless that time is beyond `horizon_ms` and so wrong.
pub fn of_cluster(mut names: Vec<Name>, cluster: Uuid, horizon_ms: u64) -> Vec<Name> {
    names.retain(|name| name.cluster == cluster);
    names.sort_by_key(|name| (name.revision, name.taken_at_ms <= horizon_ms, name.taken_at_ms));
    names
}

/// The backups to delete so that `keep` scheduled ones stay of `names`, which has the newest last, and no interim one that is
/// outdated; never `own`, which was just written.
pub fn surplus<'a>(names: &'a [Name], keep: usize, own: &Name) -> impl Iterator<Item = &'a Name> {
    let scheduled = names.iter().filter(|it| !it.is_interim);
    let count = scheduled.clone().count().saturating_sub(keep);
    let outdated = names
        .iter()
        .filter(|it| it.is_interim && it.revision <= own.revision);
    scheduled
        .take(count)
        .chain(outdated)
        .filter(move |name| *name != own)
}

pub enum Destination {
    /// A directory.
    Directory(Directory),
    /// A bucket.
    S3(Bucket),
}

/// A backup that is being uploaded.
pub enum Upload {
    /// To a directory.
    File(directory::Upload),
    /// To a bucket.
    Object(onward_s3::Upload),
}

impl Destination {
    /// The configured destination; `None` if no backups are scheduled.
    pub fn of(config: &config::Backup, secrets: Option<Arc<dyn Secrets>>) -> Result<Option<Destination>> {
        if config.interval_s == 0 {
            return Ok(None);
        }
        Ok(match (&config.directory, &config.s3) {
            (Some(path), _) => Some(Destination::Directory(Directory::new(path))),
            (None, Some(s3)) => Some(Destination::S3(Bucket::new("backup.s3", s3, secrets)?)),
            (None, None) => None,
        })
    }

    /// The complete backups of `cluster`, and maybe of others, in no order. Retried for longer if `needed` by a backup
    /// under way.
    pub async fn list(&self, cluster: Uuid, needed: bool) -> Result<Vec<Name>> {
        match self {
            Destination::Directory(directory) => directory.list().await,
            Destination::S3(bucket) => {
                let names = bucket.names_with_prefix(&Name::begin(cluster), needed).await?;
                Ok(names.iter().filter_map(|name| Name::parse(name)).collect())
            }
        }
    }

    /// Makes the backups of `cluster` readable only by the servers' user.
    pub async fn close(&self, cluster: Uuid) -> Result<()> {
        match self {
            Destination::Directory(directory) => directory.close(cluster).await,
            // Access to a bucket is up to its policy.
            Destination::S3(_) => Ok(()),
        }
    }

    /// Begins to store a backup.
    pub async fn begin(&self, name: &Name, node: u64) -> Result<Upload> {
        if let Destination::Directory(directory) = self {
            directory.sweep(name, node).await?;
        }
        self.begin_at(&name.to_string(), node).await
    }

    /// Begins to store a file beside the backups; `path` is a name, optionally in a folder.
    pub async fn begin_at(&self, path: &str, node: u64) -> Result<Upload> {
        Ok(match self {
            Destination::Directory(directory) => Upload::File(directory.begin(path, node).await?),
            Destination::S3(bucket) => Upload::Object(bucket.begin(path).await?),
        })
    }

    /// The names in a folder beside the backups; empty if there is no such folder.
    pub async fn names_in(&self, folder: &str) -> Result<Vec<String>> {
        match self {
            Destination::Directory(directory) => directory.names_in(folder).await,
            Destination::S3(bucket) => bucket.names_in(folder).await,
        }
    }

    /// The content of a small file beside the backups; `None` if it is missing.
    pub async fn read(&self, path: &str) -> Result<Option<Vec<u8>>> {
        match self {
            Destination::Directory(directory) => directory.read(path).await,
            Destination::S3(bucket) => bucket.read(path).await,
        }
    }

    /// Deletes a backup, or a file beside the backups.
    pub async fn delete(&self, path: &str) -> Result<()> {
        match self {
            Destination::Directory(directory) => directory.delete(path).await,
            Destination::S3(bucket) => bucket.delete(path).await,
        }
    }
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Destination::Directory(directory) => directory.fmt(f),
            Destination::S3(bucket) => bucket.fmt(f),
        }
    }
}

impl Upload {
    /// Stores the next bytes.
    pub async fn write(&mut self, piece: Vec<u8>) -> Result<()> {
        match self {
            Upload::File(upload) => upload.write(&piece).await,
            Upload::Object(upload) => upload.write(piece).await,
        }
    }

    /// Gives the upload its final name, durably.
    pub async fn finish(self) -> Result<()> {
        match self {
            Upload::File(upload) => upload.finish().await,
            Upload::Object(upload) => upload.finish().await,
        }
    }

    /// Aborts the upload and removes its data.
    pub async fn abort(self) {
        match self {
            Upload::File(upload) => upload.abort().await,
            Upload::Object(upload) => upload.abort().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(cluster: u128, revision: u64, taken_at_ms: u64) -> Name {
        Name {
            taken_at_ms,
            revision,
            cluster: Uuid::from_u128(cluster),
            is_interim: false,
        }
    }

    #[test]
    fn names_return() {
        let one = name(7, 12, 1_700_000_000_000);
        assert_eq!(
            one.to_string(),
            "onward-00000000-0000-0000-0000-000000000007-1700000000000-r12.backup"
        );
        assert_eq!(Name::parse(&one.to_string()), Some(one.clone()));
        for other in [
            "onward.backup",
            "x.backup",
            "onward-1-2-r3.backup",
            &format!("{one}.1.part"),
        ] {
            assert_eq!(Name::parse(other), None, "{other}");
        }
    }

    #[test]
    fn an_interim_backup_replaces_only_interim_ones() {
        let interim = |revision| Name {
            is_interim: true,
            ..name(7, revision, 0)
        };
        assert_eq!(Name::parse(&interim(3).to_string()), Some(interim(3)));
        let names = [name(7, 1, 0), interim(2), interim(3)];
        assert!(surplus(&names, 1, &names[2]).eq([&names[1]]));
    }

    /// The backups of cluster 7 in order, as revision and time.
    fn ordered(names: &[Name], horizon_ms: u64) -> Vec<(u64, u64)> {
        let names = of_cluster(names.to_vec(), Uuid::from_u128(7), horizon_ms);
        names
            .iter()
            .map(|name| (name.revision, name.taken_at_ms))
            .collect()
    }

    #[test]
    fn the_newest_is_that_of_the_highest_revision_whatever_its_time() {
        let planted = [name(7, 30, 1_000), name(7, 10, 9_000_000), name(7, 20, 5)];
        let expected = [(10, 9_000_000), (20, 5), (30, 1_000)];
        assert_eq!(ordered(&planted, 2_000), expected);
        assert_eq!(ordered(&planted, u64::MAX), expected);
        // Numbers, not digits; and within one revision by time, save one from the future.
        let same = [
            name(7, 9, 1),
            name(7, 10, 9_000_000),
            name(7, 10, 20),
            name(7, 10, 3),
        ];
        assert_eq!(
            ordered(&same, 2_000),
            [(9, 1), (10, 9_000_000), (10, 3), (10, 20)]
        );
    }

    #[test]
    fn surplus_goes_by_revision_and_never_takes_what_was_just_written_or_is_another_clusters() {
        let future = name(7, 10, 9_000_000);
        let (older, own) = (name(7, 20, 1_000), name(7, 30, 5));
        let others = [name(8, 1, 1), name(8, 40, 9_000_000)];
        let all = [others.to_vec(), vec![future.clone(), own.clone(), older.clone()]].concat();
        let names = of_cluster(all, Uuid::from_u128(7), 2_000);
        let gone = |keep, own| surplus(&names, keep, own).cloned().collect::<Vec<_>>();
        assert_eq!(gone(3, &own), []);
        assert_eq!(gone(2, &own), std::slice::from_ref(&future));
        assert_eq!(gone(1, &own), [future.clone(), older.clone()]);
        // The backup just written stays even if it sorts as the oldest, and no newer one is deleted instead.
        assert_eq!(gone(2, &future), []);
        assert_eq!(gone(1, &future), [older]);
    }
}
