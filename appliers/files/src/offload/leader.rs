//! The leader's loop, which moves data to the bucket and back.

use super::files::{self, Plan, Planner};
use super::remote::Settings;
use super::transfer::{Target, record, step};
use super::{TOPIC, alarm, segments};
use crate::Content;
use anyhow::{Context, Result};
use onward_node::FilesError;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_s3::Bucket;
use onward_statemachine::files::bucket::{self, Step};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How many objects one log entry records.
const BATCH: usize = 64;
/// The bounds of the pause between two passes, which is a tenth of `offload.after_s`.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(60);

pub struct Offloader {
    content: Arc<Content>,
    /// The settings of the last pass.
    settings: Arc<Settings>,
    /// The files that are left to do. Planning reads the whole index, so one plan lasts for many passes.
    plan: Plan,
    plan_at: Instant,
}

impl Offloader {
    pub fn new(content: Arc<Content>) -> Self {
        Offloader {
            settings: content.remote.settings.get(),
            content,
            plan: Plan::default(),
            plan_at: Instant::now(),
        }
    }

    fn pause(&self) -> Duration {
        Duration::from_millis(self.settings.config.after_ms() / 10).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    async fn replan(&mut self, pass: &Pass) -> Result<()> {
        let (content, settings) = (Arc::clone(&self.content), Arc::clone(&self.settings));
        let (cluster, now) = (pass.status.cluster_id, pass.now());
        let began = Instant::now();
        self.plan = tokio::task::spawn_blocking(move || {
            let planner = Planner {
                config: &settings.config,
                has_bucket: settings.bucket.is_some(),
                cluster,
                now,
                local_age: &|digest| content.store.age(digest),
                damaged: content.remote.damaged().keys().copied().collect(),
            };
            content.reader.read(|view| planner.plan(view))
        })
        .await?;
        self.plan_at = Instant::now() + 10 * began.elapsed();
        Ok(())
    }

    async fn bucket(&self) -> Result<Arc<Bucket>> {
        let bucket = self
            .content
            .remote
            .checked_bucket(&self.content.store)
            .await
            .map_err(|error| match error {
                FilesError::Bucket(why) => anyhow::anyhow!(why),
                error => error.into(),
            })?;
        bucket.context("no bucket is configured")
    }

    /// Handles one batch of each kind of work on files. Returns whether there was any.
    async fn move_files(&mut self, pass: &Pass) -> Result<bool> {
        if self.plan == Plan::default() && Instant::now() >= self.plan_at {
            self.replan(pass).await?;
        }
        if self.plan == Plan::default() {
            return Ok(false);
        }
        let expired = take_batch(&mut self.plan.expired).into_iter();
        let recalls = take_batch(&mut self.plan.recalls);
        let uploads = take_batch(&mut self.plan.uploads);
        let deletions = take_batch(&mut self.plan.deletions);
        pass.set_state(format!(
            "moving files ({} remaining)",
            self.plan.uploads.len() + self.plan.recalls.len()
        ));
        record(pass, expired.map(|digest| step(digest, Step::Forget)).collect()).await?;
        let mut result = files::recall(&self.content, pass, &recalls).await;
        if !uploads.is_empty() || !deletions.is_empty() {
            let target = Target {
                bucket: &*self.bucket().await?,
                pass,
            };
            result = result.and(files::upload(&self.content, &target, &uploads).await);
            result = result.and(files::delete(&target, &deletions).await);
        }
        result.map(|()| true)
    }

    /// Adds at most one segment to each storage. Returns whether any was due.
    async fn move_records(&self, pass: &Pass) -> Result<bool> {
        let config = &self.settings.config;
        if self.settings.bucket.is_none() || config.recall {
            return Ok(false);
        }
        let mut was_due = false;
        for storage in pass.read(segments::storages) {
            if let Some(draft) = segments::next(&self.content, pass, storage, config.after_ms()).await? {
                pass.set_state("offloading ZODB records");
                let target = Target {
                    bucket: &*self.bucket().await?,
                    pass,
                };
                segments::add(&target, draft).await?;
                was_due = true;
            }
        }
        Ok(was_due)
    }
}

fn take_batch<T>(items: &mut Vec<T>) -> Vec<T> {
    items.split_off(items.len().saturating_sub(BATCH))
}

impl Applier for Offloader {
    const NAME: &'static str = "offload";
    const ACTOR: &'static str = "applier:offload@{node}";
    const SCOPE: Scope = Scope::Leader;
    const INTERVAL: Duration = Duration::from_secs(2);
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(60);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let settings = self.content.remote.settings.get();
        if !Arc::ptr_eq(&settings, &self.settings) {
            self.settings = settings;
            self.step_down();
        }
        let is_unused =
            self.settings.bucket.is_none() && pass.read(|view| bucket::list(view, None, 1)).items.is_empty();
        if is_unused || pass.status.feature_level < bucket::FEATURE_LEVEL {
            pass.set_alarms(TOPIC, std::iter::empty());
            return Ok(Next::new("offloading is off"));
        }
        let files = self.move_files(pass).await;
        let records = self.move_records(pass).await;
        let was_busy = files
            .and_then(|files| Ok(records? || files))
            .map_err(|error| format!("{error:#}"));
        // Every node already raises an alarm if it cannot use the bucket at all.
        let error = was_busy
            .as_ref()
            .err()
            .filter(|_| self.content.remote.error.get().is_none());
        pass.set_alarms(
            TOPIC,
            error
                .map(|error| alarm(format!("offloading failed and will be retried: {error}")))
                .into_iter(),
        );
        let pause = if was_busy? { Duration::ZERO } else { self.pause() };
        Ok(Next::new("waiting for data to offload").after(pause))
    }

    fn step_down(&mut self) {
        self.plan = Plan::default();
        self.plan_at = Instant::now();
    }

    async fn woken(&mut self) {
        self.content.remote.reconfigured().await;
    }
}
