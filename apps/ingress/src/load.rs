//! Counts the requests and connections in flight to autoscaled apps, and holds those that wait for an app to wake.

use crate::routes::Routes;
use onward_node::{AppLoad, AppLoads};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Availability;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// The maximum number of requests and connections that wait on this node for one app to wake.
pub const WAITING_MAX: usize = 1000;
/// How long they wait.
pub const WAKE_TIMEOUT: Duration = Duration::from_secs(60);
/// How many of them the new replica gets at a time, and for how long the others then wait at most.
const RELEASED_MAX: usize = 32;
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const WAKE_RETRY: Duration = Duration::from_millis(500);
/// How long an idle app stays in the reports. The leader remembers its last activity.
const REPORTED_MS: u64 = 30_000;

/// The load that this node sends to each autoscaled app.
#[derive(Default)]
pub struct Meter(Mutex<HashMap<Name, Arc<Gauge>>>);

pub(crate) struct Gauge {
    in_flight: AtomicU32,
    created: Instant,
    /// When the last request ended, in ms since `created` plus 1; 0 before the first.
    last_end: AtomicU64,
    waiting: Semaphore,
    /// Held by the one waiter that wakes the app and watches for its replica.
    watcher: tokio::sync::Mutex<()>,
    released: Arc<Semaphore>,
}

/// Counts as load until it is dropped.
pub struct Busy(Arc<Gauge>);

#[derive(Debug, thiserror::Error)]
pub(crate) enum WakeError {
    #[error("too many requests are waiting for the app to wake (maximum {WAITING_MAX})")]
    QueueFull,
    #[error("timed out after {} s waiting for the app to wake", WAKE_TIMEOUT.as_secs())]
    TimedOut,
}

impl Meter {
    fn lock(&self) -> MutexGuard<'_, HashMap<Name, Arc<Gauge>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn gauge(&self, app: &Name) -> Arc<Gauge> {
        let new = || Gauge {
            in_flight: 0.into(),
            created: Instant::now(),
            last_end: 0.into(),
            waiting: Semaphore::new(WAITING_MAX),
            watcher: tokio::sync::Mutex::default(),
            released: Arc::new(Semaphore::new(RELEASED_MAX)),
        };
        Arc::clone(self.lock().entry(app.clone()).or_insert_with(|| Arc::new(new())))
    }

    /// The apps that are in use, or were a moment ago.
    pub fn loads(&self) -> AppLoads {
        let mut gauges = self.lock();
        gauges.retain(|_, gauge| Arc::strong_count(gauge) > 1 || gauge.load().is_some());
        gauges
            .iter()
            .filter_map(|(app, gauge)| Some((app.clone(), gauge.load()?)))
            .collect()
    }
}

impl Gauge {
    pub(crate) fn enter(self: &Arc<Self>) -> Busy {
        self.in_flight.fetch_add(1, Relaxed);
        Busy(Arc::clone(self))
    }

    fn now(&self) -> u64 {
        self.created.elapsed().as_millis() as u64 + 1
    }

    fn load(&self) -> Option<AppLoad> {
        let in_flight = self.in_flight.load(Relaxed);
        if in_flight > 0 {
            return Some(AppLoad {
                in_flight,
                idle_ms: 0,
            });
        }
        let last_end = self.last_end.load(Relaxed);
        let idle_ms = self.now().saturating_sub(last_end);
        (last_end > 0 && idle_ms < REPORTED_MS).then_some(AppLoad { in_flight, idle_ms })
    }

    /// Wakes an app, and waits until it serves or has failed to start. The caller holds the permit until the replica has
    /// responded, so that the queue does not overwhelm the replica.
    pub(crate) async fn until_awake(
        &self,
        routes: &dyn Routes,
        app: &Name,
        cause: &str,
    ) -> Result<Option<OwnedSemaphorePermit>, WakeError> {
        let _place = self.waiting.try_acquire().map_err(|_| WakeError::QueueFull)?;
        let watch = async {
            let _watcher = self.watcher.lock().await;
            loop {
                let routing = routes.routing();
                match routing.apps.get(app).map(|it| it.availability) {
                    Some(Availability::Asleep) => {
                        if let Err(error) = routes.wake(app.clone(), cause.to_owned()).await {
                            tracing::warn!(%app, %error, "cannot wake an app; will retry");
                        }
                    }
                    Some(Availability::Waking) => {}
                    _ => return,
                }
                let _ = timeout(WAKE_RETRY, routes.changed(routing.revision)).await;
            }
        };
        timeout(WAKE_TIMEOUT, watch)
            .await
            .map_err(|_| WakeError::TimedOut)?;
        let permit = timeout(RELEASE_TIMEOUT, Arc::clone(&self.released).acquire_owned()).await;
        Ok(permit.ok().and_then(Result::ok))
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.last_end.store(self.0.now(), Relaxed);
        self.0.in_flight.fetch_sub(1, Relaxed);
    }
}
