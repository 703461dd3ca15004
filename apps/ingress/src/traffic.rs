//! The requests of each app: how many, how long they took, and where that is wanted a line for each.

use http::{Method, StatusCode, Uri};
use onward_node::{Histogram, Times};
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError, RwLock};
use std::time::Duration;

/// The most lines of an app that wait to be taken, in bytes; further requests get none.
const LINES_BYTES_MAX: usize = 4 << 20;

/// The traffic of all apps.
#[derive(Default)]
pub struct Traffic(RwLock<HashMap<Name, OfApp>>);

#[derive(Default)]
struct OfApp {
    times: Histogram,
    errors: AtomicU64,
    /// `None` where no log is kept.
    lines: Option<Mutex<String>>,
}

/// A request whose answer has begun.
pub(crate) struct Visit<'a> {
    pub(crate) client: IpAddr,
    pub(crate) method: &'a Method,
    pub(crate) host: &'a str,
    pub(crate) target: &'a Uri,
    pub(crate) status: StatusCode,
    pub(crate) took: Duration,
}

impl OfApp {
    fn count(&self, served: &Visit<'_>) {
        self.times.count(served.took);
        self.errors
            .fetch_add(served.status.is_server_error().into(), Relaxed);
        let Some(lines) = &self.lines else { return };
        let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() < LINES_BYTES_MAX {
            let Visit {
                client, method, host, ..
            } = served;
            // Without the query, in which secrets travel.
            let (path, status, ms) = (
                served.target.path(),
                served.status.as_u16(),
                served.took.as_secs_f64() * 1e3,
            );
            let _ = writeln!(lines, "{client} {method} {host}{path} {status} {ms:.1}ms");
        }
    }
}

impl Traffic {
    pub(crate) fn count(&self, app: Name, served: &Visit<'_>) {
        if let Some(known) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&app) {
            return known.count(served);
        }
        let mut all = self.0.write().unwrap_or_else(PoisonError::into_inner);
        all.entry(app).or_default().count(served);
    }

    /// Forgets all but these apps, and keeps lines for those that want them.
    pub fn keep(&self, apps: &BTreeMap<Name, bool>) {
        let mut all = self.0.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|app, _| apps.contains_key(app));
        for (app, is_logged) in apps {
            let lines = &mut all.entry(app.clone()).or_default().lines;
            *lines = is_logged.then(|| lines.take().unwrap_or_default());
        }
    }

    /// The times of each app's requests, and how many were errors.
    pub fn counts(&self) -> Vec<(Name, Times, u64)> {
        let all = self.0.read().unwrap_or_else(PoisonError::into_inner);
        all.iter()
            .map(|(app, it)| (app.clone(), it.times.times(), it.errors.load(Relaxed)))
            .collect()
    }

    /// Takes the lines that have come since the last call.
    pub fn take_lines(&self) -> Vec<(Name, String)> {
        let all = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let taken = all.iter().filter_map(|(app, it)| {
            let lines =
                std::mem::take(&mut *it.lines.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner));
            (!lines.is_empty()).then(|| (app.clone(), lines))
        });
        taken.collect()
    }
}
