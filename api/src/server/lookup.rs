//! What the secret of a stranger stands for, found without the log.
//!
//! Most secrets that this node does not know are wrong, and some were made at another node a moment ago. Only the leader can
//! tell, so it is asked; but all who wait for that share its answers, of which there are few: strangers cost the leader no
//! more than that, however much they ask.

use crate::server::app::App;
use crate::server::problem::Problem;
use onward_node::{Freshness, ReadError, Reader};
use onward_statemachine::{Fault, View};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// From the beginning of one question to the leader to that of the next, at least.
const INTERVAL: Duration = Duration::from_millis(100);

/// The last question to the leader: when it began, and how it ended.
#[derive(Debug, Default)]
pub(crate) struct Questions(Mutex<Option<(Instant, Result<(), ReadError>)>>);

impl Questions {
    /// Waits until this node has what the cluster had when this was called.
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
    /// Looks for something in what this node has and, where it is not there, again in what the cluster has.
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
