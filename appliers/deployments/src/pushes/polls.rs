//! Looks at repositories elsewhere: at once after a hook, and otherwise less often the longer nothing changes.

use crate::rollout::Worker;
use onward_statemachine::Revision;
use onward_statemachine::deployments::pushes::Refs;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The most repositories that are asked at once.
const AT_ONCE: usize = 4;
/// The pause grows to so many times the shortest.
const BACKOFF_MAX: u32 = 10;
/// The shortest pause after a failure where hooks alone count.
const RETRY: Duration = Duration::from_secs(30);

type Listing = (String, Result<Refs, String>);

/// When a repository is to be looked at.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Demand {
    /// The shortest pause; `None` where hooks alone count.
    pub(super) pause: Option<Duration>,
    /// The last hook, or change of an app that watches it.
    pub(super) hinted: Revision,
}

/// By the URLs of the repositories.
#[derive(Default)]
pub(super) struct Polls {
    known: HashMap<String, Poll>,
    tasks: JoinSet<Listing>,
}

#[derive(Default)]
struct Poll {
    refs: Option<Refs>,
    error: Option<String>,
    hinted: Revision,
    is_under_way: bool,
    ended: Option<Instant>,
    /// Looks in a row that brought nothing new.
    quiet: u32,
}

impl Poll {
    fn is_due(&self, demand: Demand) -> bool {
        let pause = demand.pause.or(self.error.as_ref().map(|_| RETRY));
        let pause = pause.map(|pause| pause * (1 + self.quiet / 2).min(BACKOFF_MAX));
        let has_rested = self
            .ended
            .is_none_or(|ended| pause.is_some_and(|pause| ended.elapsed() >= pause));
        !self.is_under_way && (demand.hinted > self.hinted || has_rested)
    }
}

impl Polls {
    /// Begins the looks that are due, and forgets all other repositories than these.
    pub(super) fn start(&mut self, worker: &Arc<Worker>, demands: &BTreeMap<String, Demand>) {
        self.known.retain(|url, _| demands.contains_key(url));
        for (url, demand) in demands {
            let poll = self.known.entry(url.clone()).or_default();
            if poll.is_due(*demand) && self.tasks.len() < AT_ONCE {
                if demand.hinted > poll.hinted {
                    // What was listed before a hook or a new declaration is not acted on.
                    (poll.hinted, poll.refs) = (demand.hinted, None);
                }
                poll.is_under_way = true;
                let (worker, url) = (Arc::clone(worker), url.clone());
                self.tasks.spawn(async move {
                    let refs = worker.git.refs(&url).await.map_err(|error| error.to_string());
                    (url, refs)
                });
            }
        }
    }

    /// Resolves when a look has ended.
    pub(super) async fn next(&mut self) {
        let Some(ended) = self.tasks.join_next().await else {
            return std::future::pending().await;
        };
        let Some((poll, listed)) = ended
            .ok()
            .and_then(|(url, listed)| Some((self.known.get_mut(&url)?, listed)))
        else {
            return;
        };
        let is_new = listed.as_ref().is_ok_and(|refs| poll.refs.as_ref() != Some(refs));
        (poll.is_under_way, poll.ended, poll.quiet) = (
            false,
            Some(Instant::now()),
            if is_new { 0 } else { poll.quiet.saturating_add(1) },
        );
        match listed {
            Ok(refs) => (poll.refs, poll.error) = (Some(refs), None),
            Err(error) => poll.error = Some(error),
        }
    }

    pub(super) fn refs(&self, url: &str) -> Option<&Refs> {
        self.known.get(url)?.refs.as_ref()
    }

    pub(super) fn alarms(&self) -> impl Iterator<Item = String> {
        let failed = self
            .known
            .iter()
            .filter_map(|(url, poll)| Some((url, poll.error.as_ref()?)));
        failed.map(|(url, error)| format!("pushes to {url} are not deployed: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_quiet_repository_is_asked_less_often_and_at_once_after_a_hook() {
        let demand = Demand {
            pause: Some(Duration::from_secs(60)),
            hinted: Revision(0),
        };
        let [busy, quiet] = [0, 100].map(|quiet| Poll {
            quiet,
            ended: Some(Instant::now()),
            ..Poll::default()
        });
        assert!(
            !busy.is_due(demand)
                && quiet.is_due(Demand {
                    hinted: Revision(1),
                    ..demand
                })
        );
        tokio::time::sleep(Duration::from_secs(599)).await;
        assert!(busy.is_due(demand) && !quiet.is_due(demand));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(quiet.is_due(demand) && !quiet.is_due(Demand::default()));
    }
}
