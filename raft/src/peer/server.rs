//! The receiving side of the peer transport.

use super::channel::write_frames;
use super::frame::{self, Frame, FrameReader, Hello, Lane, Verdict};
use super::network::encode_append_result;
use super::wire::{self, BootstrapRequest, MemberRequest, Proposed, kind};
use super::{streams, transfer};
use crate::counters::Counters;
use crate::membership::FORWARD_TIMEOUT;
use crate::node::core::NodeCore;
use crate::platform::net::{Incoming, Listen, ReadHalf, WriteHalf};
use crate::types::TypeConfig;
use futures::{FutureExt, StreamExt, stream};
use onward_node::membership::Activation;
use onward_statemachine::{Envelope, Revision, codec};
use openraft::raft::VoteRequest;
use openraft::storage::Snapshot;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::time::Instant;
use tracing::Instrument;

/// How long a connecting node may take for its hello.
const HELLO_DEADLINE: Duration = Duration::from_secs(5);
/// How long a node that joins may be silent. What it asks for may take as long as a change of the membership.
const JOIN_IDLE: Duration = Duration::from_secs(120);
/// A pause after a failed accept, most likely for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

const PROMISED: &str = "this node has just started and is waiting for the previous leader's lease to expire";
const NOT_SURE: &str =
    "this node has just started and is still checking that its data directory is up to date";
const NOT_CAUGHT_UP: &str = "this node started with an empty log and has not caught up with the leader yet";

/// Serves peers until the node stops.
pub(crate) async fn serve(core: Arc<NodeCore>, listener: Box<dyn Listen>) {
    while let Some(accepted) = core.token().run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok(incoming) => {
                let serving = serve_connection(core.clone(), incoming);
                let token = core.token().clone();
                core.tasks()
                    .spawn(async move { token.run_until_cancelled_owned(serving).await });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a peer connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_connection(
    core: Arc<NodeCore>,
    Incoming {
        read,
        write,
        from,
        socket,
    }: Incoming,
) {
    let greet = async {
        let accepted = core.peers.net.accepted(read, write).await;
        let (mut read, mut write) = accepted.inspect_err(|error| refuse_stranger(&core, from, error))?;
        let hello = welcome(&core, &mut read, &mut write, from).await?;
        io::Result::Ok(hello.map(|hello| (hello, read, write)))
    };
    let (hello, read, write) = match tokio::time::timeout(HELLO_DEADLINE, greet).await {
        Ok(Ok(Some(greeted))) => greeted,
        Ok(Ok(None)) => return,
        Ok(Err(error)) => {
            return tracing::debug!(%from, %error, "peer connection closed before the handshake");
        }
        Err(_) => return tracing::debug!(%from, "peer handshake timed out"),
    };
    if hello.lane == Lane::Service {
        if let Err(error) = streams::serve(&core, hello.from, (read, write), socket).await {
            tracing::debug!(%from, node = hello.from, %error, "peer stream closed");
        }
        return;
    }
    let reader = FrameReader::new(read);
    if matches!(hello.lane, Lane::Log | Lane::Snapshot) && core.directory_checked().await.is_err() {
        return;
    }
    let ended = match hello.lane {
        Lane::Log => serve_log(&core, reader, write, hello.from).await,
        Lane::Snapshot => serve_snapshot(&core, reader, write).await,
        Lane::Control | Lane::Forward | Lane::Join | Lane::Service => {
            serve_requests(&core, reader, write, &hello).await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%from, node = hello.from, lane = ?hello.lane, %error, "peer connection closed");
    }
}

/// Counts and logs a connection whose other end did not prove that it is a member.
fn refuse_stranger(core: &NodeCore, from: SocketAddr, error: &io::Error) {
    if error.kind() != io::ErrorKind::InvalidData {
        return;
    }
    core.counters().peer_refusals.fetch_add(1, Relaxed);
    if core.peers.refused_here.is_due(Instant::now()) {
        tracing::warn!(
            %from, %error,
            "refused a peer connection (logged at most every 10 seconds)"
        );
    }
}

/// Checks the hello; `None` after a refusal.
async fn welcome(
    core: &NodeCore,
    read: &mut ReadHalf,
    write: &mut WriteHalf,
    from: SocketAddr,
) -> io::Result<Option<Hello>> {
    let hello = frame::read_hello(read).await?;
    let (cluster, me) = (core.cluster_id(), core.id());
    let verdict = match &hello {
        None => Verdict::WrongProtocol,
        Some(hello) if hello.lane == Lane::Join => Verdict::Welcome,
        Some(hello) if hello.cluster != cluster => Verdict::WrongCluster,
        Some(hello) if hello.to != me => Verdict::WrongNode,
        Some(_) => Verdict::Welcome,
    };
    frame::answer(write, verdict, cluster, me).await?;
    if verdict == Verdict::Welcome {
        return Ok(hello);
    }
    core.counters().peer_refusals.fetch_add(1, Relaxed);
    if core.peers.refused_here.is_due(Instant::now()) {
        tracing::warn!(
            %from, ?verdict, their_node = ?hello.map(|hello| hello.from), wanted_node = ?hello.map(|hello| hello.to),
            their_cluster = ?hello.map(|hello| hello.cluster), our_node = me, our_cluster = %cluster,
            "refused a peer connection (logged at most every 10 seconds)"
        );
    }
    Ok(None)
}

/// An answer without news may wait this long for the next one after an answer with news: each answer by itself wakes
/// the leader. While nothing is written, heartbeats are answered at once. By default this is far below the age at
/// which an answer no longer counts (`answer_age_max`).
const QUIET_ANSWER_WAIT: Duration = Duration::from_millis(20);

/// Pipelined appends: requests go into openraft as they arrive, and results go back in the same order.
async fn serve_log(
    core: &Arc<NodeCore>,
    reader: FrameReader<ReadHalf>,
    mut write: WriteHalf,
    from: u64,
) -> io::Result<()> {
    let hearing = core.clone();
    let requests = stream::unfold(reader, move |mut reader| {
        let core = hearing.clone();
        async move {
            let next = core.token().run_until_cancelled(reader.next()).await?;
            match next.and_then(|frame| frame.map(|frame| wire::decode_append(frame.body)).transpose()) {
                Ok(Some(request)) => {
                    core.hear(from, &request);
                    Some((request, reader))
                }
                Ok(None) => None,
                Err(error) => {
                    tracing::debug!(node = from, %error, "log replication connection closed");
                    None
                }
            }
        }
    });
    let mut results = std::pin::pin!(core.raft().stream_append(requests).fuse());
    let mut id = 0;
    let mut bytes = Vec::new();
    let mut told = None;
    let mut news_at = Instant::now();
    while let Some(result) = results.next().await {
        let mut next = Some(result);
        let mut has_news = false;
        bytes.clear();
        while let Some(result) = next {
            let Ok(result) = result else { return Ok(()) };
            bytes.extend_from_slice(&frame::encode(kind::ANSWER, id, &encode_append_result(&result)));
            id += 1;
            let tells = result.ok();
            has_news |= tells.is_none() || tells != told;
            told = tells;
            next = results.next().now_or_never().flatten();
            if next.is_none() && !has_news {
                let waited = tokio::time::timeout_at(news_at + QUIET_ANSWER_WAIT, results.next()).await;
                next = waited.ok().flatten();
            }
        }
        if has_news {
            news_at = Instant::now();
        }
        frame::send(&mut write, &bytes).await?;
    }
    Ok(())
}

async fn serve_snapshot(
    core: &NodeCore,
    reader: FrameReader<ReadHalf>,
    mut write: WriteHalf,
) -> io::Result<()> {
    let state = core.state();
    let own = core.disk_space.own();
    let has_room = move |bytes| own.is_none_or(|own| own.has_room_for(bytes));
    let received = transfer::receive(reader, state.files().clone(), state.snapshot_root(), has_room);
    let answer = match core.tasks().aside(received).await? {
        Ok((vote, handle)) => {
            let meta = handle.manifest.meta()?;
            let snapshot = Snapshot {
                meta,
                snapshot: handle,
            };
            match core.raft().install_full_snapshot(vote, snapshot).await {
                Ok(response) => frame::encode(kind::ANSWER, 0, &codec::encode(&response)),
                Err(error) => frame::encode(kind::FAILED, 0, error.to_string().as_bytes()),
            }
        }
        Err(error) => {
            tracing::warn!(%error, "failed to receive a snapshot");
            frame::encode(kind::FAILED, 0, error.to_string().as_bytes())
        }
    };
    frame::send(&mut write, &answer).await
}

/// An answer to be written to the connection that the request came from.
struct Answer {
    frame: Vec<u8>,
    /// When the entry was applied whose outcome this is.
    applied: Option<Instant>,
}

impl From<Vec<u8>> for Answer {
    fn from(frame: Vec<u8>) -> Self {
        Answer { frame, applied: None }
    }
}

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        &self.frame
    }
}

/// Counts the last step of writes whose outcome was just written to a connection.
fn count_replies(counters: &Counters, answers: &[Answer]) {
    let now = Instant::now();
    for applied in answers.iter().filter_map(|answer| answer.applied) {
        counters.steps.reply.count(now.saturating_duration_since(applied));
    }
}

/// Serves requests that are answered by id, in any order.
async fn serve_requests(
    core: &Arc<NodeCore>,
    mut reader: FrameReader<ReadHalf>,
    write: WriteHalf,
    hello: &Hello,
) -> io::Result<()> {
    // Limited by the peer, which limits its requests in flight.
    let (answers, queue) = mpsc::unbounded_channel();
    let token = core.token().clone();
    let counters = core.counters().clone();
    let written = move |answers: &[Answer]| count_replies(&counters, answers);
    core.tasks().spawn(async move {
        let writing = write_frames(write, queue, written);
        token.run_until_cancelled_owned(writing).await
    });
    loop {
        let next = async {
            match hello.lane {
                // Anybody may open one where members need no keys.
                Lane::Join => tokio::time::timeout(JOIN_IDLE, reader.next()).await?,
                _ => reader.next().await,
            }
        };
        let Some(frame) = next.await? else { break };
        match (hello.lane, frame.kind) {
            (Lane::Forward, kind::PROPOSE) => propose(core, frame, &answers, hello.from).await,
            (Lane::Control, _) => {
                let from = hello.from;
                serve_later(core, frame, &answers, move |core, frame| {
                    control(core, frame, from)
                });
            }
            (Lane::Forward, kind::READ_INDEX) => {
                let from = hello.from;
                serve_later(core, frame, &answers, move |core, _| read_index(core, from));
            }
            (Lane::Forward, kind::MEMBER) => serve_later(core, frame, &answers, member_here),
            (Lane::Join, kind::FOUND) => serve_later(core, frame, &answers, found),
            (Lane::Join, kind::MEMBER) => serve_later(core, frame, &answers, member_anywhere),
            (_, kind) => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("peer protocol error: request type {kind} is not allowed on this connection"),
                ));
            }
        }
    }
    Ok(())
}

/// Serves a forwarded proposal, without a task of its own: the answer is sent when the entry is applied.
async fn propose(core: &Arc<NodeCore>, frame: Frame, answers: &UnboundedSender<Answer>, from: u64) {
    core.counters().proposals_served_for_peers.fetch_add(1, Relaxed);
    let (id, answers) = (frame.id, answers.clone());
    match wire::decode::<Envelope>(&frame.body) {
        Ok(mut envelope) => {
            core.peers
                .note_forwarded(from, core.state.applied().0, envelope.command.is_blind());
            let answer = move |proposed: Proposed| {
                let applied = matches!(proposed, Proposed::Done(_)).then(Instant::now);
                let frame = frame::encode(kind::ANSWER, id, &codec::encode(&proposed));
                // If the connection is gone, the other node retries under the same id.
                drop(answers.send(Answer { frame, applied }));
            };
            let span = tracing::debug_span!("forwarded", command_id = %envelope.command_id, from);
            core.submit(&mut envelope, answer).instrument(span).await;
        }
        Err(error) => {
            let failed = frame::encode(kind::FAILED, id, error.to_string().as_bytes());
            drop(answers.send(failed.into()));
        }
    }
}

fn serve_later<F, Served>(core: &Arc<NodeCore>, frame: Frame, answers: &UnboundedSender<Answer>, serve: F)
where
    F: FnOnce(Arc<NodeCore>, Frame) -> Served + Send + 'static,
    Served: Future<Output = Result<Vec<u8>, String>> + Send,
{
    let (core, answers, id) = (core.clone(), answers.clone(), frame.id);
    let token = core.token().clone();
    let tasks = core.tasks().clone();
    tasks.spawn(async move {
        let answer = match token.run_until_cancelled(serve(core, frame)).await {
            Some(Ok(body)) => frame::encode(kind::ANSWER, id, &body),
            Some(Err(reason)) => frame::encode(kind::FAILED, id, reason.as_bytes()),
            None => return,
        };
        drop(answers.send(answer.into()));
    });
}

async fn control(core: Arc<NodeCore>, frame: Frame, from: u64) -> Result<Vec<u8>, String> {
    fn text(error: impl std::fmt::Display) -> String {
        error.to_string()
    }
    let raft = core.raft();
    match frame.kind {
        kind::APPEND => {
            core.directory_checked().await?;
            let request = wire::decode_append(frame.body).map_err(text)?;
            core.hear(from, &request);
            let response = raft.append_entries(request).await.map_err(text)?;
            Ok(codec::encode(&wire::Appended::of(&response)))
        }
        kind::REPORT => {
            let report = wire::decode(&frame.body).map_err(text)?;
            Ok(core.hear_report(from, report))
        }
        kind::VOUCH => {
            let asked: Vec<Revision> = wire::decode(&frame.body).map_err(text)?;
            Ok(codec::encode(&core.tell_hashes(&asked).await))
        }
        kind::VOTE => {
            let request = votable(&core, &frame).await?;
            Ok(codec::encode(&raft.vote(request).await.map_err(text)?))
        }
        kind::PRE_VOTE => {
            let request = votable(&core, &frame).await?;
            let theirs = request.last_log_id;
            let response = raft.pre_vote(request).await.map_err(text)?;
            // A candidate that lacks entries of this node cannot win, for example a follower that was resting when the
            // leader died. openraft ignores this while the leader is alive.
            if response.last_log_id > theirs && core.may_stand() {
                raft.trigger().elect(true).await.map_err(text)?;
            }
            Ok(codec::encode(&response))
        }
        kind::TRANSFER if !core.is_directory_checked() => Err(NOT_SURE.to_owned()),
        kind::TRANSFER if !core.log_loss.is_ruled_out() => Err(NOT_CAUGHT_UP.to_owned()),
        kind::TRANSFER if core.closing.is_cancelled() => Err("this node is shutting down".to_owned()),
        kind::TRANSFER => {
            let request = wire::decode(&frame.body).map_err(text)?;
            let response = raft.handle_transfer_leader(request).await.map_err(text)?;
            Ok(codec::encode(&response))
        }
        kind::CLOCK => Ok(codec::encode(&core.clock.own())),
        kind::GENERATION => {
            let told = wire::decode(&frame.body).map_err(text)?;
            Ok(codec::encode(&core.hear_generation(from, told).await))
        }
        kind => Err(format!("unknown request type {kind}")),
    }
}

/// Decodes a request for a vote, unless this node may not vote now.
async fn votable(core: &NodeCore, frame: &Frame) -> Result<VoteRequest<TypeConfig>, String> {
    let request: wire::Candidacy = wire::decode(&frame.body).map_err(|error| error.to_string())?;
    if !core.is_directory_checked() {
        return Err(NOT_SURE.to_owned());
    }
    // The leader itself asks for a vote during a transfer, so its lease does not forbid that.
    if !request.is_transfer && core.vote_guard.holds(Instant::now()) {
        return Err(PROMISED.to_owned());
    }
    let applied = core.state().applied();
    if core.log_loss.may_vote(applied) {
        core.initialize_before_voting().await;
        let own = core.raft().with_raft_state(|state| *state.vote_ref()).await;
        return Ok(request.request(own.map_err(|error| error.to_string())?));
    }
    let note = core.log_loss.note().display().to_string();
    tracing::warn!(
        candidate = %request.vote,
        note,
        "this node started with an empty log in an existing cluster and cannot vote until it has caught up \
         with a leader"
    );
    Err(NOT_CAUGHT_UP.to_owned())
}

async fn read_index(core: Arc<NodeCore>, from: u64) -> Result<Vec<u8>, String> {
    let index = core.read_index_here().await?;
    core.peers.awaited(from).wait_for(index);
    Ok(codec::encode(&index))
}

async fn found(core: Arc<NodeCore>, frame: Frame) -> Result<Vec<u8>, String> {
    let request: BootstrapRequest = wire::decode(&frame.body).map_err(|error| error.to_string())?;
    Ok(codec::encode(&core.answer_bootstrap(request).await))
}

async fn member_here(core: Arc<NodeCore>, frame: Frame) -> Result<Vec<u8>, String> {
    let request: MemberRequest = wire::decode(&frame.body).map_err(|error| error.to_string())?;
    Ok(codec::encode(&core.change_members_here(request).await))
}

async fn member_anywhere(core: Arc<NodeCore>, frame: Frame) -> Result<Vec<u8>, String> {
    let request: MemberRequest = wire::decode(&frame.body).map_err(|error| error.to_string())?;
    let answer = match request {
        // The node that asks this does not wait for an election.
        MemberRequest::Known { .. } => core.change_members_here(request).await,
        MemberRequest::Standing { id, cluster } => core.tell_standing(id, cluster),
        MemberRequest::Activate(Activation::Forced { node, cluster, actor }) => {
            core.force(node, cluster, actor)
        }
        MemberRequest::Supersede(succession) => core.supersede(succession).await,
        request => {
            core.change_members(request, Instant::now() + FORWARD_TIMEOUT)
                .await
        }
    };
    Ok(codec::encode(&answer))
}
