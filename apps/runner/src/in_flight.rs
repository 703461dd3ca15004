//! Runs the operations of a plan concurrently, each at most once at a time.

use onward_node::CallError;
use std::collections::HashMap;
use std::fmt::Display;
use std::hash::{BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The maximum number of operations in a summary.
const LISTED_MAX: usize = 3;

/// Makes the order of cancellations repeatable, which the app simulator requires.
type FixedOrder = BuildHasherDefault<DefaultHasher>;

/// Operations by key. Dropping this cancels them.
pub struct InFlight<K> {
    tasks: JoinSet<Result<(), CallError>>,
    /// Each with its description.
    running: HashMap<K, (AbortHandle, String), FixedOrder>,
    retry_at: HashMap<K, Instant>,
    errors: Vec<String>,
}

impl<K> Default for InFlight<K> {
    fn default() -> Self {
        InFlight {
            tasks: JoinSet::new(),
            running: HashMap::default(),
            retry_at: HashMap::new(),
            errors: Vec::new(),
        }
    }
}

impl<K: Eq + Hash> InFlight<K> {
    /// Starts an operation, unless it is running or has failed a moment ago.
    pub fn start(
        &mut self,
        key: K,
        description: impl Display,
        work: impl Future<Output = Result<(), CallError>> + Send + 'static,
    ) {
        let is_due = self.retry_at.get(&key).is_none_or(|at| *at <= Instant::now());
        if is_due {
            self.running
                .entry(key)
                .or_insert_with(|| (self.tasks.spawn(work), description.to_string()));
        }
    }

    /// Cancels the operations that are no longer wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&K) -> bool) {
        for (_, (handle, _)) in self.running.extract_if(|key, _| !is_wanted(key)) {
            handle.abort();
        }
        self.retry_at
            .retain(|key, at| is_wanted(key) && *at > Instant::now());
    }

    /// Waits until an operation finishes. Until then its key cannot be started again, so a plan that is made afterwards sees its
    /// effect. Cancel safe.
    pub async fn finished(&mut self) {
        let (id, result) = match self.tasks.join_next_with_id().await {
            None => return std::future::pending().await,
            Some(Ok(finished)) => finished,
            Some(Err(error)) if error.is_cancelled() => return,
            Some(Err(error)) => {
                tracing::error!(%error, "internal error: a background task that manages apps crashed");
                (
                    error.id(),
                    Err(CallError::Transient(format!(
                        "internal error: a background task that manages apps crashed: {error}"
                    ))),
                )
            }
        };
        let entry = self.running.extract_if(|_, (handle, _)| handle.id() == id).next();
        if let (Some((key, (_, description))), Err(error)) = (entry, result) {
            self.errors.push(format!("{description}: {error}"));
            self.retry_at.insert(key, Instant::now() + RETRY_DELAY);
        }
    }

    pub fn take_errors(&mut self) -> Vec<String> {
        std::mem::take(&mut self.errors)
    }

    /// Describes the running operations, for operators.
    pub fn summary(&self) -> String {
        let mut actions: Vec<&str> = self.running.values().map(|(_, text)| text.as_str()).collect();
        actions.sort_unstable();
        let more = actions.len().saturating_sub(LISTED_MAX);
        actions.truncate(LISTED_MAX);
        match (actions.is_empty(), more) {
            (true, _) => "waiting for changes".to_owned(),
            (false, 0) => actions.join(", "),
            (false, more) => format!("{}, and {more} more", actions.join(", ")),
        }
    }
}
