//! Each node's loop, which checks its access to the bucket and removes its copies of offloaded content.

use super::health;
use crate::Content;
use crate::incoming::{blocking, failed};
use crate::store::GRACE;
use onward_node::FilesError;
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::Revision;
use onward_statemachine::files::bucket::{self, Object, State};
use onward_statemachine::files::{self, Digest};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often the bucket is checked while it works.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How often local copies are looked for while no file changes.
const SCAN_INTERVAL: Duration = Duration::from_secs(600);

pub struct LocalCopies {
    content: Arc<Content>,
    check_at: Instant,
    scan_at: Instant,
    /// The last change of files before the last scan.
    scanned: Revision,
}

impl LocalCopies {
    pub fn new(content: Arc<Content>) -> Self {
        LocalCopies {
            content,
            check_at: Instant::now(),
            scan_at: Instant::now(),
            scanned: Revision(0),
        }
    }

    async fn check_bucket(&mut self) {
        let Content { remote, store, .. } = &*self.content;
        let checked = health::check_bucket(remote, store).await;
        let began = Instant::now();
        if checked.is_ok() {
            health::recheck_damaged(remote).await;
        }
        remote
            .health
            .error
            .set(checked.err().map(|error| format!("{error:#}")));
        // Verifying a large object takes a while, and must not become this node's main activity.
        self.check_at = Instant::now() + CHECK_INTERVAL + 10 * began.elapsed();
    }

    /// The local copies of content that is in this cluster's directory of the bucket.
    async fn redundant(&self, pass: &Pass) -> Result<Vec<(Digest, Object)>, FilesError> {
        let (content, cluster) = (Arc::clone(&self.content), pass.status.cluster_id);
        blocking(move || {
            let local = content
                .store
                .older_than(Duration::ZERO)
                .map_err(|error| failed(&error))?;
            let offloaded = local
                .into_iter()
                .filter_map(|digest| Some((digest, content.remote.object(digest)?)));
            Ok(offloaded
                .filter(|(_, object)| object.state == State::Stored && object.cluster == cluster)
                .collect())
        })
        .await
    }

    async fn remove_redundant(&self, pass: &Pass) -> anyhow::Result<()> {
        for (digest, object) in self.redundant(pass).await? {
            // A copy that was written or requested after the upload is in use, and stays for the usual grace period.
            let offloaded_ms = pass.now().since(object.since);
            let min_age = Duration::from_millis(offloaded_ms).min(GRACE);
            // The copy may be the last one if the object is damaged, or if this node is configured with another bucket.
            if health::is_intact(&self.content.remote, digest, object).await? {
                let store = Arc::clone(&self.content.store);
                blocking(move || {
                    store
                        .remove_older(digest, min_age)
                        .map_err(|error| failed(&error))
                })
                .await?;
            }
        }
        Ok(())
    }
}

impl Applier for LocalCopies {
    const NAME: &'static str = "bucket";
    const ACTOR: &'static str = "applier:bucket@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    // A drill may read offloaded data, and needs its cache trimmed. It uses only its own directory of the bucket.
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if Instant::now() >= self.check_at || self.content.remote.health.error.get().is_some() {
            self.check_bucket().await;
        }
        pass.set_alarms(
            self.content
                .remote
                .health
                .problem()
                .map(|problem| ServerAlarm::BucketUnusable { problem }),
        );
        if self.content.remote.health.error.get().is_some() {
            return Ok(Next::new("waiting for the offload bucket"));
        }
        let remote = Arc::clone(&self.content.remote);
        tokio::task::spawn_blocking(move || remote.trim_cache()).await?;
        let changed = pass.read(files::total).changed;
        let is_due = changed != self.scanned || Instant::now() >= self.scan_at;
        if is_due && !pass.read(|view| bucket::list(view, None, 1)).items.is_empty() {
            self.remove_redundant(pass).await?;
            self.scanned = changed;
            self.scan_at = Instant::now() + SCAN_INTERVAL;
        }
        Ok(Next::new("waiting for offloaded files"))
    }

    async fn woken(&mut self) {
        self.content.remote.reconfigured().await;
        self.check_at = Instant::now();
    }
}
