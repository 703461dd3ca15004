//! Which server is asked: the one that answered last, and the next one early where that one is in doubt.
//!
//! A machine that froze or lost its power closes no connection, and a node that is cut off from the others takes long to
//! say so. So a server that is silent for a moment is asked whether it is ready; where it does not say so, the next one is
//! asked too, and whoever answers first is heard. That is safe: a write has the same id everywhere, and is done once.

use super::key::was_good;
use super::send::Call;
use super::{Client, Error, Url};
use crate::wire::Problem;
use futures::StreamExt;
use futures::future::{pending, ready};
use futures::stream::FuturesUnordered;
use http::StatusCode;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long to wait before all servers are tried again: at first, and at most.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// How long a server may be silent before it is asked whether it is ready: at first, and at most.
const SILENCE_MIN: Duration = Duration::from_millis(300);
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long it may take to say so.
const READY_MAX: Duration = Duration::from_millis(700);

/// How long a request goes on before it is told whom it waits for.
const TELL_AFTER: Duration = Duration::from_millis(1500);

/// How one try at one server ended.
pub(super) enum AttemptResult<T> {
    /// With an answer, which is final.
    Answered(T),
    /// With a no, which is final.
    Refused(Box<Problem>),
    /// With nothing done there; worth trying again after a while.
    NotDone { reason: String, retry_after: Duration },
    /// With no connection, which was refused, or has no way to go; nothing was sent.
    Closed { reason: String },
    /// With nothing known.
    Lost { reason: String },
    /// With an answer that is not of this API; nothing was done there.
    Foreign { reason: String },
    /// With no connection, because of who the server is; nothing was sent.
    Distrusted { reason: String },
}

/// What went wrong so far.
#[derive(Default)]
struct Failures {
    /// The last reason of each server.
    reasons: BTreeMap<usize, String>,
    /// What is wrong with those that need not be tried again.
    hopeless: BTreeMap<usize, Error>,
    /// Those that refuse connections.
    closed: BTreeSet<usize>,
    /// Whether a try ended with nothing known.
    lost: bool,
    /// How long to wait, as a server says.
    retry_after: Duration,
}

impl Failures {
    fn note<T>(&mut self, index: usize, server: &Url, failed: AttemptResult<T>) {
        self.hopeless.remove(&index);
        self.closed.remove(&index);
        let reason = match failed {
            AttemptResult::NotDone { reason, retry_after } => {
                self.retry_after = self.retry_after.max(retry_after);
                reason
            }
            AttemptResult::Closed { reason } => {
                self.closed.insert(index);
                reason
            }
            AttemptResult::Lost { reason } => {
                self.lost = true;
                reason
            }
            AttemptResult::Foreign { reason } => {
                let error = Error::Unreadable {
                    server: server.to_string(),
                    reason: reason.clone(),
                };
                self.hopeless.insert(index, error);
                reason
            }
            AttemptResult::Distrusted { reason } => {
                let error = Error::Usage(format!("{}: {reason}", server.as_str().trim_end_matches('/')));
                self.hopeless.insert(index, error);
                reason
            }
            AttemptResult::Answered(_) | AttemptResult::Refused(_) => return,
        };
        let server = server.as_str().trim_end_matches('/');
        self.reasons.insert(index, format!("{server}: {reason}"));
    }

    /// What is known of each server.
    fn so_far(&self, servers: &[Url]) -> String {
        let each = servers.iter().enumerate().map(|(index, server)| {
            let silent = || format!("{}: silent so far", server.as_str().trim_end_matches('/'));
            self.reasons.get(&index).cloned().unwrap_or_else(silent)
        });
        each.collect::<Vec<_>>().join("; ")
    }

    fn into_error(self, command_id: Option<Uuid>) -> Error {
        let reasons: Vec<String> = self.reasons.into_values().collect();
        let reason = match reasons.as_slice() {
            [] => "the deadline is 0".to_owned(),
            reasons => reasons.join("; "),
        };
        match command_id.filter(|_| self.lost) {
            Some(command_id) => Error::OutcomeUnknown { command_id, reason },
            None => Error::Unreachable(reason),
        }
    }
}

impl Client {
    /// Tries one server after another until one answers `call` or the deadline passes. `attempt` gets the place of a server
    /// and the time that it has.
    pub(super) async fn ask<T, F>(
        &self,
        call: &Call,
        attempt: impl Fn(usize, Duration) -> F,
    ) -> Result<(usize, T), Error>
    where
        F: Future<Output = AttemptResult<T>>,
    {
        let began = Instant::now();
        let deadline = began + self.deadline;
        let left = |failures: &Failures| {
            let refused = failures.closed.len() == self.servers.len() && !failures.lost;
            let until = match refused {
                true => self.patience.while_refused(began, deadline),
                false => deadline,
            };
            until.saturating_duration_since(Instant::now())
        };
        let mut failures = Failures::default();
        let mut backoff = BACKOFF_MIN;
        let mut queue = self.in_order();
        let mut under_way = FuturesUnordered::new();
        let mut asked = Vec::new();
        // The one whose failure has the next server asked.
        let mut newest = None;
        let mut next: Pin<Box<dyn Future<Output = ()> + Send + '_>> = Box::pin(ready(()));
        let mut given_up = false;
        let mut untold = self.patience.tells();
        let mut late = pin!(tokio::time::sleep(TELL_AFTER));
        while !(given_up && asked.is_empty()) {
            tokio::select! {
                biased;
                Some((index, tried)) = under_way.next() => {
                    asked.retain(|asked| *asked != index);
                    match tried {
                        AttemptResult::Answered(answer) => {
                            self.patience.is_answered();
                            self.preferred.store(index, Relaxed);
                            return Ok((index, answer));
                        }
                        AttemptResult::Refused(problem) => {
                            self.patience.is_answered();
                            self.preferred.store(index, Relaxed);
                            let sent_before = failures.lost || !asked.is_empty();
                            return Err(match call.command_id.filter(|_| sent_before) {
                                Some(command_id) if was_good(command_id, &problem, began.elapsed()) => {
                                    let reason = problem.detail;
                                    Error::OutcomeUnknown { command_id, reason }
                                }
                                _ => Error::Refused(problem),
                            });
                        }
                        failed => failures.note(index, &self.servers[index], failed),
                    }
                    if failures.hopeless.len() == self.servers.len() {
                        // An earlier try may have arrived.
                        let unknown = call.command_id.is_some() && failures.lost;
                        let first = failures.hopeless.pop_first().filter(|_| !unknown);
                        return Err(first.map_or_else(|| failures.into_error(call.command_id), |(_, error)| error));
                    }
                    if newest.is_some_and(|newest| newest != index) {
                        continue;
                    }
                    if queue.iter().any(|index| !asked.contains(index)) {
                        next = Box::pin(ready(()));
                        continue;
                    }
                    let pause = backoff.max(std::mem::take(&mut failures.retry_after));
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                    given_up = left(&failures) <= pause;
                    queue = self.in_order();
                    next = Box::pin(tokio::time::sleep(pause));
                }
                () = &mut late, if untold => {
                    untold = false;
                    let (so_far, left) = (failures.so_far(&self.servers), left(&failures).as_secs() + 1);
                    self.patience.tell(&format!("no server answers yet, waiting up to {left} s more: {so_far}"));
                }
                () = &mut next, if !given_up => {
                    next = Box::pin(pending());
                    queue.retain(|index| !asked.contains(index));
                    newest = queue.pop_front();
                    let Some(index) = newest else { continue };
                    let timeout = left(&failures).min(call.attempt_max);
                    if timeout.is_zero() {
                        given_up = true;
                        continue;
                    }
                    asked.push(index);
                    let attempt = attempt(index, timeout);
                    under_way.push(async move { (index, attempt.await) });
                    if !queue.is_empty() && !call.one_at_a_time {
                        next = Box::pin(self.doubt(index));
                    }
                }
            }
        }
        Err(failures.into_error(call.command_id))
    }

    /// The places of all servers, from the one on that answered last.
    fn in_order(&self) -> VecDeque<usize> {
        let (first, count) = (self.preferred.load(Relaxed), self.servers.len());
        (0..count).map(|place| (first + place) % count).collect()
    }

    /// Asks others first from now on, if this server was the one.
    pub(crate) fn avoid(&self, index: usize) {
        let next = (index + 1) % self.servers.len();
        // Somebody else may have found a better one meanwhile.
        let _ = self.preferred.compare_exchange(index, next, Relaxed, Relaxed);
    }

    /// Ends once a server that is silent does not say either that it is ready.
    async fn doubt(&self, index: usize) {
        let mut silence = SILENCE_MIN;
        loop {
            tokio::time::sleep(silence).await;
            silence = (silence * 2).min(SILENCE_MAX);
            let asked = self
                .http
                .get(self.url(index, "/readyz"))
                .timeout(READY_MAX)
                .send();
            let is_ready = match asked.await {
                // A proxy may keep this to itself.
                Ok(answer) => answer.status() != StatusCode::SERVICE_UNAVAILABLE,
                Err(_) => false,
            };
            if !is_ready {
                return;
            }
        }
    }
}
