//! The leader's loop, which moves data to the bucket and back.

use super::files::{self, Plan, Planner};
use super::remote::Settings;
use super::transfer::{Target, record, step};
use super::{health, segments};
use crate::Content;
use anyhow::Result;
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_s3::Bucket;
use onward_statemachine::files::bucket::{self, Step};
use onward_statemachine::objects::Storage;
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
                damaged: content.remote.health.damaged().keys().copied().collect(),
            };
            content.reader.read(|view| planner.plan(view))
        })
        .await?;
        self.plan_at = Instant::now() + 10 * began.elapsed();
        Ok(())
    }

    async fn bucket(&self) -> Result<Arc<Bucket>> {
        health::check_bucket(&self.content.remote, &self.content.store).await?;
        self.content.remote.bucket()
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

    /// Adds the storage's next segment. Returns whether one was due.
    async fn move_records(&self, pass: &Pass, storage: Storage) -> Result<bool> {
        let age_ms = self.settings.config.after_ms();
        let Some(draft) = segments::next(&self.content, pass, storage, age_ms).await? else {
            return Ok(false);
        };
        pass.set_state("offloading ZODB records");
        let target = Target {
            bucket: &*self.bucket().await?,
            pass,
        };
        segments::add(&target, draft).await?;
        Ok(true)
    }
}

fn take_batch<T>(items: &mut Vec<T>) -> Vec<T> {
    items.split_off(items.len().saturating_sub(BATCH))
}

impl Applier for Offloader {
    const NAME: &'static str = "offload";
    const ACTOR: &'static str = "applier:offload@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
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
            pass.clear_alarms();
            return Ok(Next::new("offloading is off"));
        }
        // One damaged file or segment must not hold up the others.
        let mut results = vec![self.move_files(pass).await];
        let is_bucket_usable = self.content.remote.health.error.get().is_none();
        if self.settings.bucket.is_some() && is_bucket_usable && !self.settings.config.recall {
            for storage in pass.read(segments::storages) {
                results.push(self.move_records(pass, storage).await);
            }
        }
        let was_busy = results.iter().any(|result| matches!(result, Ok(true)));
        let error = results
            .into_iter()
            .find_map(Result::err)
            .map(|error| format!("{error:#}"));
        // Every node already raises an alarm if it cannot use the bucket at all.
        let alarms = error.iter().filter(|_| is_bucket_usable);
        pass.set_alarms(alarms.map(|error| ServerAlarm::OffloadFailed { error: error.clone() }));
        let next = Next::new("waiting for data to offload");
        match error {
            _ if was_busy => Ok(next.after(Duration::ZERO)),
            Some(error) => Err(error.into()),
            None if is_bucket_usable => Ok(next.after(self.pause())),
            None => Ok(next),
        }
    }

    fn step_down(&mut self) {
        self.plan = Plan::default();
        self.plan_at = Instant::now();
    }

    async fn woken(&mut self) {
        self.content.remote.reconfigured().await;
    }
}
