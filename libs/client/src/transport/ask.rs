//! Server selection: the server that answered last is asked first, and the next one early if the first seems down.
//!
//! A machine that froze or lost power closes no connection, and a partitioned node takes long to say so. So a server
//! that is silent for a moment gets a readiness probe; if that fails, the next server is asked too, and the first
//! answer wins. That is safe: a write has the same id everywhere, and is applied once.

use super::Client;
use super::error::Error;
use super::key::was_good;
use super::send::Call;
use crate::wire::Problem;
use futures::StreamExt;
use futures::future::{pending, ready};
use futures::stream::FuturesUnordered;
use http::StatusCode;
use reqwest::Url;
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
/// The timeout of the readiness probe.
const READY_MAX: Duration = Duration::from_millis(700);

/// How long a request runs before the caller is notified which server it waits for.
const TELL_AFTER: Duration = Duration::from_millis(1500);

/// The result of one attempt at one server.
pub(super) enum AttemptResult<T> {
    /// An answer, which is final.
    Answered(T),
    /// A refusal, which is final.
    Refused(Box<Problem>),
    /// The server did nothing; worth retrying after a while.
    NotDone { reason: String, retry_after: Duration },
    /// As `NotDone`, because the server knows no leader.
    NoLeader { reason: String, retry_after: Duration },
    /// The server accepts no writes. Final if all servers are observers.
    Observer(Box<Problem>),
    /// The connection was refused or has no route; nothing was sent.
    Closed { reason: String },
    /// The outcome is unknown.
    Lost { reason: String },
    /// The answer is not from this API; nothing was done there.
    Foreign { reason: String },
    /// The server is not trusted; nothing was sent.
    Distrusted { reason: String },
}

/// The failures of a request so far.
#[derive(Default)]
struct Failures {
    /// The last reason of each server.
    reasons: BTreeMap<usize, String>,
    /// Why each server last declined the request.
    declined: BTreeMap<usize, String>,
    /// The errors of servers that are not worth retrying.
    hopeless: BTreeMap<usize, Error>,
    /// The servers that refuse connections.
    closed: BTreeSet<usize>,
    /// The servers whose last response was that they know no leader.
    leaderless: BTreeSet<usize>,
    /// Whether an attempt ended with an unknown outcome.
    lost: bool,
    /// How long to wait, as a server says.
    retry_after: Duration,
}

impl Failures {
    fn note<T>(&mut self, index: usize, server: &Url, failed: AttemptResult<T>) {
        self.hopeless.remove(&index);
        self.closed.remove(&index);
        if matches!(failed, AttemptResult::NoLeader { .. }) {
            self.leaderless.insert(index);
        } else if !matches!(failed, AttemptResult::Lost { .. }) {
            self.leaderless.remove(&index);
        }
        let reason = match failed {
            AttemptResult::NotDone { reason, retry_after }
            | AttemptResult::NoLeader { reason, retry_after } => {
                self.retry_after = self.retry_after.max(retry_after);
                self.declined.insert(index, reason.clone());
                reason
            }
            AttemptResult::Closed { reason } => {
                self.closed.insert(index);
                reason
            }
            AttemptResult::Lost { reason } => {
                self.lost = true;
                // The deadline often cuts the last attempt short, which would hide the cause.
                match self.declined.get(&index) {
                    Some(declined) => format!("{declined}; last attempt: {reason}"),
                    None => reason,
                }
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
            AttemptResult::Observer(problem) => {
                let reason = problem.detail.clone();
                self.hopeless.insert(index, Error::Refused(problem));
                reason
            }
            AttemptResult::Answered(_) | AttemptResult::Refused(_) => return,
        };
        let server = server.as_str().trim_end_matches('/');
        self.reasons.insert(index, format!("{server}: {reason}"));
    }

    /// The last failure of each server, as text.
    fn so_far(&self, servers: &[Url]) -> String {
        let each = servers.iter().enumerate().map(|(index, server)| {
            let silent = || format!("{}: no response yet", server.as_str().trim_end_matches('/'));
            self.reasons.get(&index).cloned().unwrap_or_else(silent)
        });
        each.collect::<Vec<_>>().join("; ")
    }

    fn into_error(self, command_id: Option<Uuid>, servers: &[Url]) -> Error {
        // This explains the failure, so the errors of the other servers are omitted.
        if let Some(&index) = self.leaderless.first() {
            let server = servers[index].as_str().trim_end_matches('/');
            let reason = format!("no quorum: {server} cannot reach a majority of the servers");
            return match command_id {
                Some(command_id) if self.lost => Error::OutcomeUnknown { command_id, reason },
                Some(_) => Error::Unreachable(format!("{reason}; see `onward cluster status`")),
                None => Error::Unreachable(format!(
                    "{reason}; see `onward cluster status`, or read possibly stale data with `--consistency \
                     local`"
                )),
            };
        }
        let reasons: Vec<String> = self.reasons.into_values().collect();
        let reason = match reasons.as_slice() {
            [] => "the timeout is 0".to_owned(),
            reasons => reasons.join("; "),
        };
        match command_id.filter(|_| self.lost) {
            Some(command_id) => Error::OutcomeUnknown { command_id, reason },
            None => Error::no_server(&reason),
        }
    }
}

impl Client {
    /// Tries one server after another until one answers `call` or the deadline passes. `attempt` gets a server's index
    /// and its timeout.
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
        // The server asked last: its failure starts the next attempt.
        let mut newest = None;
        let mut next: Pin<Box<dyn Future<Output = ()> + Send + '_>> = Box::pin(ready(()));
        let mut given_up = false;
        let mut notice_pending = self.patience.tells();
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
                        return Err(first.map_or_else(|| failures.into_error(call.command_id, &self.servers), |(_, error)| error));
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
                () = &mut late, if notice_pending => {
                    notice_pending = false;
                    let (so_far, left) = (failures.so_far(&self.servers), left(&failures).as_secs() + 1);
                    self.patience.tell(&format!("no server is available yet, retrying for up to {left} s: {so_far}"));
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
        Err(failures.into_error(call.command_id, &self.servers))
    }

    /// The indexes of all servers, starting with the one that answered last.
    fn in_order(&self) -> VecDeque<usize> {
        let (first, count) = (self.preferred.load(Relaxed), self.servers.len());
        (0..count).map(|place| (first + place) % count).collect()
    }

    /// Prefers the next server from now on, if this one was preferred.
    pub(crate) fn avoid(&self, index: usize) {
        let next = (index + 1) % self.servers.len();
        // Another request may have found a better server meanwhile.
        let _ = self.preferred.compare_exchange(index, next, Relaxed, Relaxed);
    }

    /// Returns once a silent server fails a readiness probe.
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
                // A proxy may not forward this path.
                Ok(answer) => answer.status() != StatusCode::SERVICE_UNAVAILABLE,
                Err(_) => false,
            };
            if !is_ready {
                return;
            }
        }
    }
}
