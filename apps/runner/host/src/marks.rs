//! Finds the processes of instances and commands by their marks. Concurrent searches share one scan of `/proc`, so stopping a
//! hundred tasks costs about as much as stopping one.

use crate::processes::{self, MarkedProcess};
use procfs::process::LimitValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Mutex;

/// The variable that marks the processes of an instance.
pub const INSTANCE: &str = "ONWARD_INSTANCE";
/// The variable that marks the processes of a command.
pub const COMMAND: &str = "ONWARD_COMMAND";

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    Instance(String),
    Command(String),
    /// The soft limit of real-time CPU use, which processes inherit even if they clear their environment.
    Limit(u64),
}

/// The marked processes of the machine at one moment.
#[derive(Default)]
pub struct Scan(BTreeMap<Mark, Vec<MarkedProcess>>);

impl Scan {
    /// Blocks while it reads all of `/proc`.
    pub fn now() -> Scan {
        let mut scan = Scan::default();
        for process in processes::all() {
            let mut environment = process.environ().unwrap_or_default();
            let mut value = |name: &str| environment.remove(std::ffi::OsStr::new(name))?.into_string().ok();
            let mut marks = Vec::from_iter(value(INSTANCE).map(Mark::Instance));
            marks.extend(value(COMMAND).map(Mark::Command));
            if let Ok(LimitValue::Value(limit)) =
                process.limits().map(|it| it.max_realtime_timeout.soft_limit)
            {
                marks.push(Mark::Limit(limit));
            }
            if !marks.is_empty()
                && let Some(found) = MarkedProcess::of(&process, String::new())
            {
                for mark in marks {
                    scan.0.entry(mark).or_default().push(found.clone());
                }
            }
        }
        scan
    }

    /// A scan that began after this call.
    pub async fn shared() -> std::io::Result<Arc<Scan>> {
        static LATEST: Mutex<Option<(Instant, Arc<Scan>)>> = Mutex::const_new(None);
        let called = Instant::now();
        let mut latest = LATEST.lock().await;
        if let Some((_, scan)) = latest.as_ref().filter(|(began, _)| *began > called) {
            return Ok(Arc::clone(scan));
        }
        let began = Instant::now();
        let scan = Arc::new(tokio::task::spawn_blocking(Scan::now).await?);
        *latest = Some((began, Arc::clone(&scan)));
        Ok(scan)
    }

    /// The processes of the instances whose marks do not begin with `scope`.
    pub fn instances_outside(&self, scope: &str) -> Vec<MarkedProcess> {
        let is_foreign = |mark: &Mark| matches!(mark, Mark::Instance(it) if !it.starts_with(scope));
        let foreign = self.0.iter().filter(|(mark, _)| is_foreign(mark));
        foreign.flat_map(|(_, found)| found.clone()).collect()
    }

    /// The living processes that have any of these marks.
    pub fn with(&self, marks: &[Mark]) -> Vec<MarkedProcess> {
        let mut found = Vec::from_iter(
            marks
                .iter()
                .filter_map(|mark| self.0.get(mark))
                .flatten()
                .cloned(),
        );
        found.sort_by_key(|it| it.process.pid);
        found.dedup();
        found
    }
}
