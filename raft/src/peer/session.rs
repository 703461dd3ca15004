//! One session of pipelined appends to a follower: when each request is written, and which answers count.

use super::commit_notify::{Awaited, Commits};
use super::frame::{self, FrameReader};
use super::lazy_replication::LazyReplication;
use super::network::{Rpc, decode, network_error};
use super::wire;
use crate::log::catch_up::Pace;
use crate::platform::net::{ReadHalf, WriteHalf};
use crate::platform::runtime::within;
use crate::types::{LogId, TypeConfig};
use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// A connection for appends.
pub(super) struct LogConnection {
    pub(super) reader: FrameReader<ReadHalf>,
    pub(super) writer: WriteHalf,
}

/// How old an answer may be if it could be taken for the answer to a later request. openraft credits a peer with the
/// newest request that an answer covers, and extends the lease from when that request was sent; a request without
/// entries is covered by the answer to the one before. Reads rely on half of the lease, which leaves a quarter to
/// spare.
fn answer_age_max(lease: Duration) -> Duration {
    lease / 4
}

/// A request that waits for its answer.
struct PendingRequest {
    at: Instant,
    after: Option<LogId>,
    last: Option<LogId>,
    /// The request was not written, since the next one says as much; it has no answer of its own.
    skipped: bool,
}

impl PendingRequest {
    fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        PendingRequest {
            at: Instant::now(),
            after: request.prev_log_id,
            last: last_of(request),
            skipped: false,
        }
    }

    /// The indices of its first and last entry, if it has any.
    fn entries(&self) -> Option<(u64, u64)> {
        (self.last > self.after).then(|| (index_of(&self.after) + 1, index_of(&self.last)))
    }

    /// Whether a follower that has the log up to `matching` has part of this request, or all of it.
    fn is_covered(&self, matching: Option<LogId>) -> bool {
        self.last <= matching || self.after < matching
    }
}

/// The requests of a session that have no answer yet, in order.
#[derive(Clone, Default)]
struct InFlight(Arc<Mutex<VecDeque<PendingRequest>>>);

impl InFlight {
    fn lock(&self) -> MutexGuard<'_, VecDeque<PendingRequest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, request: &AppendEntriesRequest<TypeConfig>) {
        self.lock().push_back(PendingRequest::of(request));
    }

    /// The last request will not be written.
    fn skip_last(&self) {
        if let Some(last) = self.lock().back_mut() {
            last.skipped = true;
        }
    }

    /// Takes the answer to the oldest request; `None` if the follower's log does not match. Returns whether to drop
    /// the answer: if it is old and a later request would get the credit, the answer to that request says as much.
    /// openraft counts an answer in the same poll, so no request comes in between.
    fn answer(&self, matching: Option<Option<LogId>>, age_max: Duration, follower: &Follower) -> bool {
        let mut sent = self.lock();
        let answered = loop {
            match sent.pop_front() {
                Some(skipped) if skipped.skipped => {}
                Some(answered) => break answered,
                None => return false,
            }
        };
        if let Some((first, last)) = answered.entries()
            && matching.is_some()
        {
            follower.lazy_replication.hear(follower.id, first, last);
        }
        matching.is_some_and(|matching| {
            answered.at.elapsed() > age_max && sent.iter().any(|later| later.is_covered(matching))
        })
    }
}

/// How long a request that only tells about a commit may wait for entries to go with it: each request by itself wakes
/// the follower. If a client waits for that commit, it is sent at once.
const COMMIT_WAIT: Duration = Duration::from_millis(1);

/// The state that the sending side of a session shares with the rest of the node.
#[derive(Clone)]
pub(super) struct Follower {
    pub(super) id: u64,
    /// Up to which entry a client waits for the follower to apply.
    pub(super) awaited: Arc<Awaited>,
    pub(super) lazy_replication: Arc<LazyReplication>,
}

/// The time limits of a session.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// How long an answer may take.
    deadline: Duration,
    answer_age_max: Duration,
    commit_wait: Duration,
}

impl Limits {
    /// The leader lease.
    pub(super) fn new(deadline: Duration, lease: Duration) -> Self {
        Limits {
            deadline,
            answer_age_max: answer_age_max(lease),
            commit_wait: COMMIT_WAIT,
        }
    }
}

/// One session of pipelined appends. A task writes the requests of openraft, while the results are read here, in the
/// order of the requests, which the connection and the receiver preserve.
pub(super) struct Session<'s> {
    reader: Option<FrameReader<ReadHalf>>,
    in_flight: InFlight,
    /// Returns the writing half once openraft has no more requests.
    written: Option<oneshot::Receiver<io::Result<WriteHalf>>>,
    writer: Option<WriteHalf>,
    task: JoinHandle<()>,
    limits: Limits,
    follower: Follower,
    idle: &'s mut Option<LogConnection>,
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.task.abort();
        self.follower.lazy_replication.leave(self.follower.id);
    }
}

impl<'s> Session<'s> {
    /// Begins to write the requests of `input`.
    pub(super) fn start<S>(
        connection: LogConnection,
        input: S,
        limits: Limits,
        follower: Follower,
        pace: Pace,
        idle: &'s mut Option<LogConnection>,
    ) -> Self
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let in_flight = InFlight::default();
        let (done, written) = oneshot::channel();
        let (sent, mut writer) = (in_flight.clone(), connection.writer);
        let to = follower.clone();
        let task = tokio::spawn(within(async move {
            let result = write_requests(&mut writer, input, &sent, limits.commit_wait, &to, pace).await;
            // The session may be over already.
            drop(done.send(result.map(|()| writer)));
        }));
        Session {
            reader: Some(connection.reader),
            in_flight,
            written: Some(written),
            writer: None,
            task,
            limits,
            follower,
            idle,
        }
    }

    /// The next result; `None` once all requests are answered and no more will come.
    pub(super) async fn next(&mut self) -> Option<Result<AppendResult<TypeConfig>, Rpc>> {
        loop {
            if self.written.is_none() && self.in_flight.lock().is_empty() {
                // All requests are answered: the connection can serve the next session.
                if let (Some(reader), Some(writer)) = (self.reader.take(), self.writer.take()) {
                    *self.idle = Some(LogConnection { reader, writer });
                }
                return None;
            }
            let reader = self.reader.as_mut()?;
            let written = async {
                match self.written.as_mut() {
                    Some(written) => written.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                read = tokio::time::timeout(self.limits.deadline, reader.next()) => match read {
                    Ok(Ok(Some(frame))) => {
                        let answer = decode::<super::wire::Streamed>(&frame.body).map(|it| it.map_err(Into::into));
                        let matching = answer.as_ref().ok().and_then(|result| result.as_ref().ok());
                        if !self.in_flight.answer(matching.copied(), self.limits.answer_age_max, &self.follower) {
                            return Some(answer);
                        }
                    }
                    Ok(Ok(None)) => return Some(Err(network_error(&io::ErrorKind::UnexpectedEof.into()))),
                    Ok(Err(error)) => return Some(Err(network_error(&error))),
                    // The follower may be silent while no request waits.
                    Err(_) if self.in_flight.lock().is_empty() => {}
                    Err(_) => return Some(Err(network_error(&io::ErrorKind::TimedOut.into()))),
                },
                written = written => {
                    self.written = None;
                    match written {
                        Ok(Ok(writer)) => self.writer = Some(writer),
                        Ok(Err(error)) => return Some(Err(network_error(&error))),
                        Err(_) => return Some(Err(network_error(&io::ErrorKind::BrokenPipe.into()))),
                    }
                }
            }
        }
    }
}

/// Writes requests in order. One that only tells about a commit waits for the next, which tells about it too. A
/// resting follower gets requests every [`REST`](super::lazy_replication::REST), and one that catches up after a
/// snapshot at a limited pace.
async fn write_requests<S>(
    writer: &mut WriteHalf,
    input: S,
    sent: &InFlight,
    commit_wait: Duration,
    follower: &Follower,
    mut pace: Pace,
) -> io::Result<()>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    let mut input = input.fuse();
    let mut id = 0;
    let mut commits = Commits::default();
    loop {
        let next = tokio::select! {
            biased;
            next = input.next() => next,
            () = follower.awaited.beyond(commits.told()), if commits.keeps() => commits.take_kept(),
        };
        let Some(mut request) = next else {
            return Ok(());
        };
        sent.push(&request);
        let until = Instant::now() + commit_wait;
        while request.entries.is_empty() && index_of(&request.leader_commit) > commits.told() {
            let next = tokio::select! {
                biased;
                next = input.next() => next,
                () = follower.awaited.beyond(commits.told()) => None,
                () = tokio::time::sleep_until(until) => None,
            };
            let Some(next) = next else { break };
            sent.skip_last();
            sent.push(&next);
            request = next;
        }
        let (entries, left) = (request.entries.len() as u64, left_after(&request));
        follower
            .lazy_replication
            .send(follower.id, index_of(&last_of(&request)));
        commits.tell(&mut request, &follower.awaited);
        frame::send(writer, &wire::encode_append(id, &request)).await?;
        id += 1;
        if let Some(due) = pace.next(entries, left, Instant::now()) {
            tokio::time::sleep_until(due).await;
        } else if entries > 0 && left == 0 && follower.lazy_replication.is(follower.id) {
            // openraft merges the entries that arrive meanwhile into one request.
            tokio::select! {
                () = follower.lazy_replication.over(follower.id) => {}
                () = follower.awaited.beyond(commits.told()) => {}
            }
        }
    }
}

pub(super) fn index_of(id: &Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

/// The last log id that a follower is known to have once it accepts a request.
pub(super) fn last_of(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    let last = request.entries.last().map(|entry| entry.log_id);
    last.or(request.prev_log_id)
}

/// How many committed entries follow those of a request.
fn left_after(request: &AppendEntriesRequest<TypeConfig>) -> u64 {
    index_of(&request.leader_commit).saturating_sub(index_of(&last_of(request)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::commit_notify::COMMIT_EVERY;
    use crate::peer::lazy_replication::REST;
    use crate::peer::network::encode_append_result;
    use crate::peer::wire::kind;
    use crate::types::{Entry, LeaderId, Vote};
    use futures::{FutureExt, stream};
    use openraft::entry::RaftEntry;
    use tokio::io::{self, AsyncWriteExt, DuplexStream};
    use tokio::sync::mpsc;

    fn up_to(index: u64) -> Option<LogId> {
        let leader = LeaderId { term: 1, node_id: 1 };
        Some(LogId::new(leader, index))
    }

    /// A request that tells a follower with the log up to `index` about a commit, without entries.
    fn commit(index: u64) -> AppendEntriesRequest<TypeConfig> {
        AppendEntriesRequest {
            vote: Vote::new(1, 1),
            prev_log_id: up_to(index),
            entries: Vec::new(),
            leader_commit: up_to(index),
        }
    }

    /// The other end of the connection.
    struct Far {
        reader: FrameReader<io::ReadHalf<DuplexStream>>,
        writer: io::WriteHalf<DuplexStream>,
    }

    impl Far {
        async fn is_sent(&mut self, requests: &Requests, request: AppendEntriesRequest<TypeConfig>) {
            requests.send(request).expect("is open");
            self.heard().await;
        }

        /// The next request: the last entry that it brings, and the last that it calls committed.
        async fn heard(&mut self) -> (u64, u64) {
            let frame = self.reader.next().await.expect("reads").expect("is open");
            let request = wire::decode_append(frame.body).expect("is a request");
            (index_of(&last_of(&request)), index_of(&request.leader_commit))
        }

        /// Whether nothing arrives, however often the ready tasks run.
        async fn hears_nothing(&mut self) -> bool {
            for _ in 0..100 {
                tokio::task::yield_now().await;
            }
            self.heard().now_or_never().is_none()
        }

        async fn answer(&mut self, index: u64) {
            let bytes = encode_append_result(&Ok(up_to(index)));
            let frame = frame::encode(kind::ANSWER, 0, &bytes);
            self.writer.write_all(&frame).await.expect("writes");
        }
    }

    fn follower() -> Follower {
        Follower {
            id: 2,
            awaited: Arc::default(),
            lazy_replication: Arc::default(),
        }
    }

    /// A request with the entry after `index`, which calls all up to `index` committed.
    fn entry_after(index: u64) -> AppendEntriesRequest<TypeConfig> {
        let leader = LeaderId { term: 1, node_id: 1 };
        AppendEntriesRequest {
            entries: vec![Entry::new_blank(LogId::new(leader, index + 1))],
            ..commit(index)
        }
    }

    type Requests = mpsc::UnboundedSender<AppendEntriesRequest<TypeConfig>>;

    const LIMITS: Limits = Limits {
        deadline: Duration::MAX,
        answer_age_max: Duration::MAX,
        commit_wait: COMMIT_WAIT,
    };

    fn session<'s>(
        idle: &'s mut Option<LogConnection>,
        limits: Limits,
        follower: Follower,
    ) -> (Session<'s>, Requests, Far) {
        let (near, far) = io::duplex(1 << 16);
        let (read, write) = io::split(near);
        let connection = LogConnection {
            reader: FrameReader::new(Box::new(read)),
            writer: Box::new(write),
        };
        let (requests, input) = mpsc::unbounded_channel();
        let input = stream::unfold(input, |mut input| async { Some((input.recv().await?, input)) });
        let session = Session::start(
            connection,
            input.boxed(),
            limits,
            follower,
            Pace::new(Arc::default(), 0),
            idle,
        );
        let (reader, writer) = io::split(far);
        let reader = FrameReader::new(reader);
        (session, requests, Far { reader, writer })
    }

    async fn passed_on(session: &mut Session<'_>) -> Option<LogId> {
        let answer = session.next().await.expect("goes on").expect("is well");
        answer.expect("follows")
    }

    #[tokio::test]
    async fn an_old_answer_gives_no_credit_to_a_later_request() {
        let mut idle = None;
        let limits = Limits {
            answer_age_max: Duration::ZERO,
            ..LIMITS
        };
        let (mut session, requests, mut follower) = session(&mut idle, limits, follower());
        for _ in 0..2 {
            follower.is_sent(&requests, commit(8)).await;
        }
        follower.answer(8).await;
        let early = tokio::time::timeout(Duration::from_millis(100), session.next()).await;
        assert!(
            early.is_err(),
            "the answer to the first passes for one to the second"
        );
        follower.answer(8).await;
        assert_eq!(passed_on(&mut session).await, up_to(8));

        // The follower has more than the request covers, which does not count.
        for index in [9, 10] {
            follower.is_sent(&requests, commit(index)).await;
        }
        follower.answer(9).await;
        assert_eq!(passed_on(&mut session).await, up_to(9));
    }

    #[tokio::test]
    async fn a_recent_answer_is_passed_on_whatever_is_under_way() {
        let mut idle = None;
        let (mut session, requests, mut follower) = session(&mut idle, LIMITS, follower());
        for _ in 0..2 {
            follower.is_sent(&requests, commit(7)).await;
        }
        follower.answer(7).await;
        assert_eq!(passed_on(&mut session).await, up_to(7));
    }

    #[tokio::test]
    async fn a_commit_waits_for_entries_to_go_with_or_for_somebody_who_asks() {
        let limits = Limits {
            commit_wait: Duration::from_secs(1 << 20),
            ..LIMITS
        };
        let (mut idle, to) = (None, follower());
        let awaited = to.awaited.clone();
        let (_session, requests, mut follower) = session(&mut idle, limits, to);
        requests.send(commit(7)).expect("is open");
        assert!(follower.hears_nothing().await);
        awaited.wait_for(7);
        follower.heard().await;

        // A request without a new commit is a heartbeat, and is sent at once.
        follower.is_sent(&requests, commit(7)).await;

        // A commit that a client waits for already is sent at once.
        awaited.wait_for(8);
        follower.is_sent(&requests, commit(8)).await;

        requests.send(commit(9)).expect("is open");
        assert!(follower.hears_nothing().await);
        requests.send(entry_after(9)).expect("is open");
        let (last, _) = follower.heard().await;
        assert_eq!(last, 10, "the first is not needed any more");
    }

    #[tokio::test]
    async fn an_answer_gives_no_credit_to_a_request_that_was_not_written() {
        let mut idle = None;
        let limits = Limits {
            answer_age_max: Duration::ZERO,
            commit_wait: Duration::from_secs(1 << 20),
            ..LIMITS
        };
        let (mut session, requests, mut follower) = session(&mut idle, limits, follower());
        follower.is_sent(&requests, entry_after(7)).await;
        requests.send(commit(8)).expect("is open");
        assert!(follower.hears_nothing().await);
        follower.is_sent(&requests, entry_after(8)).await;
        follower.answer(8).await;
        assert!(passed_on(&mut session).now_or_never().is_none());
        follower.answer(9).await;
        assert_eq!(passed_on(&mut session).await, up_to(9));
    }

    /// Simulated time stands still while any task is ready.
    #[tokio::test(start_paused = true)]
    async fn who_is_sent_entries_is_told_of_commits_now_and_then_or_when_somebody_asks() {
        let (mut idle, to) = (None, follower());
        let awaited = to.awaited.clone();
        let (_session, requests, mut follower) = session(&mut idle, LIMITS, to);
        let mut hears = async |index| {
            requests.send(entry_after(index)).expect("is open");
            follower.heard().await
        };
        assert_eq!(hears(7).await, (8, 7));
        assert_eq!(hears(8).await, (9, 7));
        tokio::time::advance(COMMIT_EVERY).await;
        assert_eq!(hears(9).await, (10, 9));
        assert_eq!(hears(10).await, (11, 9));
        awaited.wait_for(10);
        assert_eq!(follower.heard().await, (11, 10));
        assert!(follower.hears_nothing().await);
        // No later request could tell about the commit.
        requests.send(commit(11)).expect("is open");
        assert_eq!(follower.heard().await, (11, 11));
    }

    /// Simulated time stands still while any task is ready.
    #[tokio::test(start_paused = true)]
    async fn who_rests_is_sent_entries_now_and_then_or_when_somebody_asks() {
        let (mut idle, to) = (None, follower());
        let (lazy_replication, awaited) = (to.lazy_replication.clone(), to.awaited.clone());
        let (mut session, requests, mut follower) = session(&mut idle, LIMITS, to);
        follower.is_sent(&requests, entry_after(7)).await;
        follower.is_sent(&requests, entry_after(8)).await;
        // Another follower had the entry first, and has all later ones.
        lazy_replication.know([1, 2, 3].into());
        lazy_replication.hear(3, 8, 11);
        follower.answer(8).await;
        assert_eq!(passed_on(&mut session).await, up_to(8));
        follower.is_sent(&requests, entry_after(9)).await;

        requests.send(entry_after(10)).expect("is open");
        assert!(follower.hears_nothing().await);
        let before = Instant::now();
        follower.heard().await;
        assert!(before.elapsed() >= REST);

        requests.send(entry_after(11)).expect("is open");
        assert!(follower.hears_nothing().await);
        awaited.wait_for(11);
        follower.heard().await;
        assert!(before.elapsed() < 2 * REST);

        drop(session);
        assert!(!lazy_replication.is(2), "it is gone, and another one may rest");
    }
}
