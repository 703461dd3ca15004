//! Decides which content moves to the bucket or back, and which objects are deleted, and carries that out.

use super::Config;
use super::transfer::{Target, record, step};
use crate::Content;
use anyhow::Result;
use futures::{StreamExt, stream};
use onward_node::applier::Pass;
use onward_node::{FileStore, Files};
use onward_statemachine::deployments::data;
use onward_statemachine::files::bucket::{self, Object, State, Step, TOMBSTONE_MS};
use onward_statemachine::files::{self, Digest};
use onward_statemachine::objects::{BLOB_HOLDERS, segments};
use onward_statemachine::{Fault, Millis, View, every};
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

/// The holders whose content may be offloaded. Everything else is needed to boot machines, start apps or upgrade, which
/// must work while the bucket is down.
const OFFLOADED_HOLDERS: [&str; 3] = [BLOB_HOLDERS, segments::HOLDERS, data::HOLDERS];
const BOOT_FILES: &str = "boot/";
/// How many rows are read at a time.
const PAGE: usize = 1000;
/// How many objects are transferred concurrently.
const CONCURRENCY: usize = 4;
/// The minimum age at which an unreferenced upload counts as abandoned, in ms.
const ABANDONED_MS: u64 = 3_600_000;

/// The facts that a plan depends on, other than the state.
pub(super) struct Planner<'a> {
    pub(super) config: &'a Config,
    pub(super) has_bucket: bool,
    pub(super) cluster: Uuid,
    pub(super) now: Millis,
    /// The age of this node's copy of content, if it has one.
    pub(super) local_age: &'a dyn Fn(Digest) -> Option<Duration>,
    /// The objects that this node has found missing or corrupt.
    pub(super) damaged: BTreeSet<Digest>,
}

/// Content with its size.
type SizedDigest = (Digest, u64);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) uploads: Vec<SizedDigest>,
    pub(super) recalls: Vec<SizedDigest>,
    pub(super) deletions: Vec<(Digest, Object)>,
    /// Deleted objects whose tombstones have expired.
    pub(super) expired: Vec<Digest>,
}

impl Planner<'_> {
    pub(super) fn plan(&self, view: &dyn View) -> Result<Plan, Fault> {
        let mut plan = Plan::default();
        let pinned = pinned(view)?;
        let may_offload =
            |digest: &Digest| self.has_bucket && !self.config.recall && !pinned.contains(digest);
        for row in every(|after| bucket::list(view, after, PAGE)) {
            let (digest, object) = row?;
            let age_ms = self.now.since(object.since);
            let delay_ms = self.config.delete_after_s.saturating_mul(1000);
            match object.state {
                State::Stored if may_offload(&digest) && object.cluster == self.cluster => {
                    // Uploading a file again repairs its object.
                    let is_repair =
                        |age: Duration| age < Duration::from_millis(age_ms) || self.damaged.contains(&digest);
                    if (self.local_age)(digest).is_some_and(is_repair) {
                        plan.uploads.push((digest, object.size));
                    }
                }
                // The object is in another cluster's directory, or its recall was cancelled.
                State::Stored | State::Recalling if may_offload(&digest) => {
                    plan.uploads.push((digest, object.size));
                }
                State::Stored | State::Recalling => {
                    if self.has_bucket || (self.local_age)(digest).is_some() {
                        plan.recalls.push((digest, object.size));
                    }
                }
                State::Uploading if age_ms < ABANDONED_MS => {}
                State::Uploading | State::Released => {
                    if self.has_bucket && age_ms >= delay_ms && bucket::is_unused(view, &digest, &object)? {
                        plan.deletions.push((digest, object));
                    }
                }
                State::Deleting if self.has_bucket => plan.deletions.push((digest, object)),
                State::Deleted if age_ms >= TOMBSTONE_MS => plan.expired.push(digest),
                State::Deleting | State::Deleted => {}
            }
        }
        for row in every(|after| files::contents(view, after, PAGE)) {
            let (digest, content) = row?;
            if (1..=onward_s3::OBJECT_BYTES_MAX).contains(&content.size)
                && may_offload(&digest)
                && bucket::get(view, &digest)?.is_none_or(|object| object.state == State::Uploading)
                && (self.local_age)(digest).is_some_and(|age| age.as_secs() >= self.config.after_s)
            {
                plan.uploads.push((digest, content.size));
            }
        }
        Ok(plan)
    }
}

/// The content that has to stay on the servers.
fn pinned(view: &dyn View) -> Result<BTreeSet<Digest>, Fault> {
    let mut pinned = BTreeSet::new();
    for row in every(|after| files::list(view, BOOT_FILES, after, PAGE)) {
        pinned.insert(row?.1.digest);
    }
    for row in every(|after| files::holds(view, after, PAGE)) {
        let (holder, digest) = row?;
        if !OFFLOADED_HOLDERS.iter().any(|prefix| holder.starts_with(prefix)) {
            pinned.insert(digest);
        }
    }
    Ok(pinned)
}

/// Runs `work` for each item. Returns the items that succeeded, and the first error.
async fn each<T: Copy, F>(items: &[T], work: impl Fn(T) -> F) -> (Vec<T>, Result<()>)
where
    F: Future<Output = Result<()>>,
{
    let works = Vec::from_iter(items.iter().map(|item| work(*item)));
    let results: Vec<_> = stream::iter(works).buffered(CONCURRENCY).collect().await;
    let succeeded = items.iter().zip(&results).filter(|(_, result)| result.is_ok());
    (
        succeeded.map(|(item, _)| *item).collect(),
        results.into_iter().collect(),
    )
}

pub(super) async fn upload(content: &Content, target: &Target<'_>, uploads: &[SizedDigest]) -> Result<()> {
    let pass = target.pass;
    let begun = uploads
        .iter()
        .filter_map(|(digest, size)| target.begin_upload(*digest, *size));
    record(pass, begun.collect()).await?;
    let (uploaded, result) = each(uploads, |(digest, size)| async move {
        let source = content.read(digest, 0).await?;
        target.upload_stream(digest, size, source).await?;
        content.remote.health.damaged().remove(&digest);
        Ok(())
    })
    .await;
    let referenced = uploaded.iter().filter(|(digest, _)| content.is_referred(*digest));
    record(
        pass,
        referenced.map(|(digest, _)| target.end_upload(*digest)).collect(),
    )
    .await?;
    result
}

/// Copies content back to a majority of the servers. The objects stay in the bucket.
pub(super) async fn recall(content: &Content, pass: &Pass, recalls: &[SizedDigest]) -> Result<()> {
    let stored = recalls
        .iter()
        .filter(|(digest, _)| pass.read(|view| bucket::is_offloaded(view, digest)));
    record(
        pass,
        stored.map(|(digest, _)| step(*digest, Step::Recall)).collect(),
    )
    .await?;
    let (recalled, result) = each(recalls, |(digest, size)| async move {
        Ok(content.keep(digest, size).await?)
    })
    .await;
    record(
        pass,
        recalled
            .iter()
            .map(|(digest, _)| step(*digest, Step::Forget))
            .collect(),
    )
    .await?;
    result
}

pub(super) async fn delete(target: &Target<'_>, deletions: &[(Digest, Object)]) -> Result<()> {
    let pass = target.pass;
    let new = deletions
        .iter()
        .filter(|(_, object)| object.state != State::Deleting);
    record(
        pass,
        new.map(|(digest, _)| step(*digest, Step::BeginDelete)).collect(),
    )
    .await?;
    let (deleted, result) = each(deletions, |(digest, object)| async move {
        // Another cluster may still use the objects in its directory.
        if object.cluster == pass.status.cluster_id {
            target.bucket.delete(&target.path(digest)).await?;
        }
        Ok(())
    })
    .await;
    record(
        pass,
        deleted
            .iter()
            .map(|(digest, _)| step(*digest, Step::EndDelete))
            .collect(),
    )
    .await?;
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_statemachine::{Command, Revision, system};

    const CLUSTER: Uuid = Uuid::from_u128(1);

    fn put(node: &SingleNode, name: &str, content: &str) -> Digest {
        let digest = Digest::of(content.as_bytes());
        node.accept(Command::Files(files::Command::Put {
            name: name.to_owned(),
            digest,
            size: 1,
            expect: None,
            quota: None,
        }));
        digest
    }

    fn offload(node: &SingleNode, digest: Digest, cluster: Uuid) {
        node.accept(step(digest, Step::BeginUpload { size: 1, cluster }));
        node.accept(step(digest, Step::EndUpload { cluster }));
    }

    /// The plan `later_s` seconds from now, when all local copies are that old.
    fn plan(node: &SingleNode, config: &Config, later_s: u64) -> Plan {
        let planner = Planner {
            config,
            has_bucket: true,
            cluster: CLUSTER,
            now: Millis(node.read(system::clock).now.0 + later_s * 1000),
            local_age: &|_| Some(Duration::from_secs(later_s)),
            damaged: BTreeSet::new(),
        };
        node.read(|view| planner.plan(view))
    }

    #[test]
    fn old_files_are_offloaded_unless_machines_boot_from_them() {
        let (node, config) = (SingleNode::newest(), Config::default());
        let report = put(&node, "reports/a", "a");
        put(&node, "boot/kernel", "k");
        assert_eq!(plan(&node, &config, config.after_s - 1), Plan::default());
        assert_eq!(plan(&node, &config, config.after_s).uploads, [(report, 1)]);

        offload(&node, report, CLUSTER);
        assert_eq!(plan(&node, &config, config.after_s), Plan::default());
        put(&node, "boot/same", "a");
        assert_eq!(plan(&node, &config, 0).recalls, [(report, 1)]);
    }

    #[test]
    fn objects_of_another_cluster_are_copied() {
        let node = SingleNode::newest();
        let report = put(&node, "reports/a", "a");
        offload(&node, report, Uuid::from_u128(2));
        assert_eq!(plan(&node, &Config::default(), 0).uploads, [(report, 1)]);
    }

    #[test]
    fn an_object_is_deleted_only_after_the_delay_and_the_compaction_of_its_revisions() {
        let (node, config) = (SingleNode::newest(), Config::default());
        let report = put(&node, "reports/a", "a");
        offload(&node, report, CLUSTER);
        node.accept_json(r#"{"Files": {"Remove": {"name": "reports/a"}}}"#);
        assert_eq!(plan(&node, &config, config.delete_after_s), Plan::default());

        let below = Revision(node.read(system::clock).revision.0 + 1);
        node.accept(Command::System(system::Command::CompactJournal { below }));
        assert_eq!(plan(&node, &config, config.delete_after_s - 1), Plan::default());
        assert_eq!(plan(&node, &config, config.delete_after_s).deletions[0].0, report);
    }
}
