//! Looks at repositories elsewhere: at once after a hook, and otherwise less often the longer nothing changes.

use onward_runner_git::{Git, Upstream};
use onward_statemachine::Revision;
use onward_statemachine::deployments::pushes::Refs;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The most repositories that are asked at once.
const AT_ONCE: usize = 8;
/// How many of these may be repositories whose last poll was slow, so that unresponsive servers do not delay the rest.
const SLOW_AT_ONCE: usize = 4;
const SLOW: Duration = Duration::from_secs(10);
/// The pause grows to so many times the shortest.
const BACKOFF_MAX: u32 = 10;
/// The shortest pause after a failure where hooks alone count.
const RETRY: Duration = Duration::from_secs(30);

type Listing = (Upstream, Result<Refs, String>);

/// When a repository is to be looked at.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Demand {
    /// The shortest pause; `None` where hooks alone count.
    pub(super) pause: Option<Duration>,
    /// The last hook, or change of an app that watches it.
    pub(super) hinted: Revision,
}

#[derive(Default)]
pub(super) struct Polls {
    known: HashMap<Upstream, Poll>,
    tasks: JoinSet<Listing>,
}

#[derive(Default)]
struct Poll {
    refs: Option<Refs>,
    error: Option<String>,
    hinted: Revision,
    /// Since when it has been due and waiting for its turn.
    queued: Option<Instant>,
    /// When the poll that is in progress began.
    started: Option<Instant>,
    was_slow: bool,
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
        self.started.is_none() && (demand.hinted > self.hinted || has_rested)
    }
}

impl Polls {
    /// Begins the looks that are due, and forgets all other repositories than these.
    pub(super) fn start(&mut self, git: &Arc<Git>, demands: &BTreeMap<Upstream, Demand>) {
        for upstream in self.take_due(demands, AT_ONCE.saturating_sub(self.tasks.len())) {
            let git = git.logged_in(&upstream.url, upstream.login_secret.as_deref());
            self.tasks.spawn(async move {
                let refs = git.refs(&upstream.url).await.map_err(|error| error.to_string());
                (upstream, refs)
            });
        }
    }

    /// Chooses at most `count` repositories and marks them as being polled: those with a hook first, then those that have
    /// waited longest.
    fn take_due(&mut self, demands: &BTreeMap<Upstream, Demand>, count: usize) -> Vec<Upstream> {
        self.known.retain(|upstream, _| demands.contains_key(upstream));
        let now = Instant::now();
        let mut queue = Vec::new();
        for (upstream, demand) in demands {
            let poll = self.known.entry(upstream.clone()).or_default();
            if poll.is_due(*demand) {
                let has_no_hook = demand.hinted <= poll.hinted;
                queue.push((
                    has_no_hook,
                    *poll.queued.get_or_insert(now),
                    upstream,
                    demand.hinted,
                ));
            }
        }
        queue.sort();
        let in_progress = self.known.values().filter(|poll| poll.started.is_some());
        let mut slow = in_progress.filter(|poll| poll.was_slow).count();
        let mut chosen = Vec::new();
        for (_, _, upstream, hinted) in queue {
            let poll = self.known.get_mut(upstream).expect("it was added above");
            if chosen.len() == count || (poll.was_slow && slow >= SLOW_AT_ONCE) {
                continue;
            }
            if hinted > poll.hinted {
                // What was listed before a hook or a new declaration is not acted on.
                (poll.hinted, poll.refs) = (hinted, None);
            }
            slow += usize::from(poll.was_slow);
            poll.queued = None;
            poll.started = Some(now);
            chosen.push(upstream.clone());
        }
        chosen
    }

    /// Resolves when a look has ended.
    pub(super) async fn next(&mut self) {
        let Some(ended) = self.tasks.join_next().await else {
            return std::future::pending().await;
        };
        if let Ok((upstream, listed)) = ended {
            self.finish(&upstream, listed);
        }
    }

    fn finish(&mut self, upstream: &Upstream, listed: Result<Refs, String>) {
        let Some(poll) = self.known.get_mut(upstream) else {
            return;
        };
        let is_new = listed.as_ref().is_ok_and(|refs| poll.refs.as_ref() != Some(refs));
        poll.was_slow = poll
            .started
            .take()
            .is_some_and(|started| started.elapsed() >= SLOW);
        poll.ended = Some(Instant::now());
        poll.quiet = if is_new { 0 } else { poll.quiet.saturating_add(1) };
        match listed {
            Ok(refs) => (poll.refs, poll.error) = (Some(refs), None),
            Err(error) => poll.error = Some(error),
        }
    }

    pub(super) fn refs(&self, upstream: &Upstream) -> Option<&Refs> {
        self.known.get(upstream)?.refs.as_ref()
    }

    /// Why the last poll failed.
    pub(super) fn error(&self, upstream: &Upstream) -> Option<&str> {
        self.known.get(upstream)?.error.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upstream(url: &str) -> Upstream {
        Upstream {
            url: url.to_owned(),
            login_secret: None,
        }
    }

    const EVERY_SECOND: Demand = Demand {
        pause: Some(Duration::from_secs(1)),
        hinted: Revision(0),
    };

    #[tokio::test(start_paused = true)]
    async fn hooks_come_first_and_then_the_longest_waiting() {
        let mut demands = BTreeMap::from(["a", "b", "c", "z"].map(|url| (upstream(url), EVERY_SECOND)));
        let mut polls = Polls::default();
        let mut order = Vec::new();
        for round in 0..5 {
            if round == 1 {
                demands.get_mut(&upstream("z")).unwrap().hinted = Revision(1);
            }
            let url = polls.take_due(&demands, 1).remove(0);
            polls.finish(&url, Ok(Refs::new()));
            order.push(url.url);
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        assert_eq!(order, ["a", "z", "b", "c", "a"]);
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_repositories_leave_capacity_for_the_others() {
        let mut demands =
            BTreeMap::from_iter((0..16).map(|number| (upstream(&format!("hangs-{number}")), EVERY_SECOND)));
        let mut polls = Polls::default();
        let first = polls.take_due(&demands, 16);
        tokio::time::sleep(Duration::from_secs(30)).await;
        for url in first {
            polls.finish(&url, Err("timed out".to_owned()));
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(polls.take_due(&demands, AT_ONCE).len(), SLOW_AT_ONCE);
        demands.insert(upstream("responds"), EVERY_SECOND);
        assert_eq!(
            polls.take_due(&demands, AT_ONCE - SLOW_AT_ONCE),
            [upstream("responds")]
        );
    }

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
