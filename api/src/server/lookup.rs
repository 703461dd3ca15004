//! Looks up the secret of an unauthenticated caller, without the log.
//!
//! Most secrets that this node does not know are wrong, and some were made at another node a moment ago. Only the
//! leader can tell, so it is asked; but all waiting requests share its few answers, so unauthenticated callers cost the
//! leader no more than that, however much they ask.

use crate::server::app::App;
use crate::server::problem::Problem;
use onward_node::{Freshness, ReadError, Reader};
use onward_statemachine::{Fault, View};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The least time between the starts of two questions to the leader.
const INTERVAL: Duration = Duration::from_millis(100);

/// The last question to the leader: when it began, and how it ended.
#[derive(Debug, Default)]
pub(crate) struct Questions(Mutex<Option<(Instant, Result<(), ReadError>)>>);

impl Questions {
    /// Waits until this node has caught up with the cluster's state at the time of the call.
    async fn catch_up(&self, reader: &dyn Reader) -> Result<(), ReadError> {
        let called = Instant::now();
        let mut last = self.0.lock().await;
        if let Some((began, ended)) = &*last {
            if *began > called {
                return ended.clone();
            }
            sleep_until(*began + INTERVAL).await;
        }
        let began = Instant::now();
        let ended = reader.barrier(Freshness::Linearizable).await.map(drop);
        *last = Some((began, ended.clone()));
        ended
    }
}

impl App {
    /// Looks in this node's state and, on a miss, again after catching up with the cluster.
    pub(crate) async fn look_up<T, E>(
        &self,
        find: impl Fn(&dyn View) -> Result<Result<T, E>, Fault>,
    ) -> Result<Result<T, E>, Problem> {
        let reader = &self.dependencies.reader;
        if let Ok(found) = reader.read(&find) {
            return Ok(Ok(found));
        }
        self.questions.catch_up(reader.as_ref()).await?;
        Ok(reader.read(&find))
    }
}
