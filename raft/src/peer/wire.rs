//! The messages in the frames. They exist only between nodes of one protocol version, never on disk.

use super::frame;
use crate::integrity::log_loss::DirectoryIds;
use crate::log::record;
use crate::state::snapshot::Manifest;
use crate::types::{Entry, LogId, TypeConfig, Vote};
use bytes::{Buf, Bytes};
use onward_node::membership::Activation;
use onward_node::membership::ChangeRefusal;
use onward_statemachine::codec::{self, DecodeError};
use onward_statemachine::{NodeId, Outcome, Revision};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use uuid::Uuid;

/// Kinds of frames.
pub(crate) mod kind {
    /// An answer to the request of the same id.
    pub(crate) const ANSWER: u8 = 0;
    /// The request of the same id failed; the body says why.
    pub(crate) const FAILED: u8 = 1;
    pub(crate) const APPEND: u8 = 2;
    pub(crate) const VOTE: u8 = 3;
    pub(crate) const PRE_VOTE: u8 = 4;
    pub(crate) const TRANSFER: u8 = 5;
    pub(crate) const PROPOSE: u8 = 6;
    pub(crate) const READ_INDEX: u8 = 7;
    pub(crate) const MEMBER: u8 = 8;
    pub(crate) const SNAPSHOT_BEGIN: u8 = 9;
    /// Bytes of the file whose place in the manifest is the frame's id.
    pub(crate) const SNAPSHOT_BYTES: u8 = 10;
    pub(crate) const SNAPSHOT_END: u8 = 11;
    pub(crate) const FOUND: u8 = 12;
    /// The time that a member's clock shows. A release that does not know this kind fails the request, which does no
    /// harm.
    pub(crate) const CLOCK: u8 = 13;
    /// A member's report about itself; the leader answers with the reports of all.
    pub(crate) const REPORT: u8 = 15;
    /// The state hashes of a member at some revisions. A release that does not know this kind fails the request.
    pub(crate) const VOUCH: u8 = 16;
    /// Which generation of the sender's data directory the other member knows; with
    /// [`crate::integrity::generation::GenerationUpdate`] the sender tells a new one. A release that does not know this kind fails
    /// the request.
    pub(crate) const GENERATION: u8 = 17;
}

/// The answer to a forwarded proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Proposed {
    Done(Outcome),
    /// The command was not appended.
    NotLeader,
    /// The command was appended, and its outcome is unknown.
    Unknown,
    Overloaded {
        in_flight: u64,
    },
    TooLarge {
        bytes: u64,
    },
    Rejected(String),
    ShuttingDown,
    NoRoom {
        node: NodeId,
        free_bytes: u64,
        reserve_bytes: u64,
    },
}

/// An id for a node that has not joined yet. The node's directory keeps it until the node is a voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reservation {
    pub(crate) id: NodeId,
    pub(crate) cluster: Uuid,
    /// The last change of the membership when the id was reserved. After another change the reservation is void.
    pub(crate) as_of: Revision,
}

/// A request to change the membership. Each is one bounded step and may be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberRequest {
    /// An operator reserves a place, as a learner, for the node that will run at this peer address.
    Admit {
        peer: String,
        /// Empty; only joining nodes of earlier releases set it.
        http: String,
        /// The name of the cluster that is meant.
        cluster: String,
        replaces: Option<NodeId>,
    },
    /// Make a learner a voter once it has caught up, and remove the member that it replaces.
    Promote {
        id: NodeId,
        /// The cluster that the learner joined.
        cluster: Uuid,
        replaces: Option<NodeId>,
    },
    /// Remove a member.
    Remove { id: NodeId },
    /// Transfer leadership from this node, to a given voter or to the best.
    Transfer { from: NodeId, to: Option<NodeId> },
    /// Whether the leader knows a log of this node; `Done` means yes.
    Known { id: NodeId },
    /// Whether this node is a member, as far as the receiver has applied the log. Any member may answer.
    Standing { id: NodeId, cluster: Uuid },
    /// Reserve an id for the node at this peer address.
    Reserve {
        peer: String,
        /// The name of the cluster that is meant.
        cluster: String,
    },
    /// Let in a node, as a learner, with the id that it reserved.
    Enter {
        reserved: Reservation,
        peer: String,
        http: String,
        replaces: Option<NodeId>,
    },
    /// Like `Enter`, for an observer.
    EnterAsObserver {
        reserved: Reservation,
        peer: String,
        http: String,
    },
    /// For the leader if it is planned, and for the observer if it is forced.
    Activate(Activation),
    /// For every member of the former cluster.
    Supersede(Succession),
}

/// The news that a forced activation has replaced a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Succession {
    pub(crate) former: Uuid,
    pub(crate) cluster: Uuid,
    /// The last revision that both clusters share.
    pub(crate) shared: Revision,
    /// The peer address of the new leader.
    pub(crate) through: String,
    /// The members of the new cluster, as of the revision `as_of`.
    pub(crate) members: BTreeSet<NodeId>,
    pub(crate) as_of: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberAnswer {
    /// The node may start under this id.
    Admitted {
        id: NodeId,
        cluster_id: Uuid,
        cluster_name: String,
        /// A revision at which it was a member.
        revision: Revision,
        /// The peer address of the leader.
        through: String,
        /// The voter at the same address, which has to be replaced.
        replaces: Option<NodeId>,
    },
    Done,
    NotLeader,
    Failed(String),
    Refused(ChangeRefusal),
    /// The change may have taken effect, or may yet.
    Unknown,
    /// The learner has not caught up.
    Following {
        lag: Option<u64>,
    },
    /// The node that wants to be a voter is no member.
    NotMember,
    Leads {
        id: NodeId,
    },
    /// As of the membership of this revision.
    Standing {
        revision: Revision,
        member: bool,
    },
    Reserved(Reservation),
    /// The reservation is void: reserve again.
    Outdated,
}

/// The messages of initial members before their cluster is formed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BootstrapRequest {
    /// Whether this member has no log yet.
    Fresh { cluster: Uuid, member: NodeId },
    /// No initial member had a log while their directories had these ids.
    Founded {
        cluster: Uuid,
        member: NodeId,
        directory_ids: DirectoryIds,
    },
    /// The initial members in the receiver's configuration; asked if it belongs to another cluster.
    Members,
}

/// The answer to a bootstrap request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BootstrapAnswer {
    /// The member has no log; the id of its directory.
    Fresh {
        directory_id: Uuid,
    },
    HasLog,
    /// The member has noted that no initial member had a log.
    Founded,
    /// The directory of the member has another id now.
    OtherLife,
    /// The receiver is another node, or in another cluster.
    Stranger {
        node: NodeId,
        cluster: Uuid,
    },
    Failed(String),
    /// The member has no log, and has noted that no initial member had one.
    Empty,
    /// The cluster name in the member's configuration, and the peer address of each initial member.
    Members {
        cluster: String,
        members: BTreeMap<NodeId, String>,
    },
}

/// The head of a snapshot transfer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotBegin {
    pub(crate) vote: Vote,
    pub(crate) manifest: Manifest,
}

// openraft's own types for the next three messages have changed since servers of earlier releases were built.

#[derive(Serialize, Deserialize)]
pub(crate) struct Candidacy {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// Whether the leader has asked the candidate to take over.
    pub(crate) is_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Candidacy {
            vote: request.vote,
            last_log_id: request.last_log_id,
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl Candidacy {
    /// The message does not name the leader of a transfer, so that is taken to be the one with the receiver's vote `own`.
    pub(crate) fn request(self, own: Vote) -> VoteRequest<TypeConfig> {
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: self.is_transfer.then_some(own),
        }
    }
}

/// The answer to an append request on the control lane.
#[derive(Serialize, Deserialize)]
pub(crate) enum Appended {
    All,
    Through(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl Appended {
    pub(crate) fn of(result: &AppendResult<TypeConfig>) -> Self {
        match *result {
            Ok(_) => Appended::All,
            Err(AppendError::Conflict { .. }) => Appended::Conflict,
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote),
        }
    }

    pub(crate) fn result(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> io::Result<AppendResult<TypeConfig>> {
        let rejection = match (self, request.prev_log_id) {
            (Appended::All, _) => return Ok(Ok(request.last_log_id())),
            (Appended::Through(last), _) => return Ok(Ok(last)),
            (Appended::HigherVote(vote), _) => Rejection::HigherVote(vote),
            (Appended::Conflict, Some(previous)) => Rejection::Conflict(previous),
            (Appended::Conflict, None) => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a conflict before the first entry",
                ));
            }
        };
        Ok(Err(rejection.into()))
    }
}

/// The answer to an append request on the log lane.
pub(crate) type Streamed = Result<Option<LogId>, Rejection>;

#[derive(Serialize, Deserialize)]
pub(crate) enum Rejection {
    Conflict(LogId),
    HigherVote(Vote),
}

impl From<&AppendError<TypeConfig>> for Rejection {
    fn from(error: &AppendError<TypeConfig>) -> Self {
        match *error {
            AppendError::Conflict { log_id, .. } => Rejection::Conflict(log_id),
            AppendError::HigherVote(vote) => Rejection::HigherVote(vote),
        }
    }
}

impl From<Rejection> for AppendError<TypeConfig> {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Conflict(log_id) => AppendError::Conflict { log_id, hint: None },
            Rejection::HigherVote(vote) => AppendError::HigherVote(vote),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct AppendHead {
    vote: Vote,
    prev_log_id: Option<LogId>,
    leader_commit: Option<LogId>,
    entries: u64,
}

/// A frame of an append request: its head, then each entry as the record that the log stores.
pub(crate) fn encode_append(id: u64, request: &AppendEntriesRequest<TypeConfig>) -> Vec<u8> {
    let head = codec::encode(&AppendHead {
        vote: request.vote,
        prev_log_id: request.prev_log_id,
        leader_commit: request.leader_commit,
        entries: request.entries.len() as u64,
    });
    let entry_bytes: usize = request.entries.iter().map(|entry| 4 + record::size(entry)).sum();
    let mut bytes = frame::begin(kind::APPEND, id, 4 + head.len() + entry_bytes);
    bytes.extend_from_slice(&(head.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&head);
    for entry in &request.entries {
        let at = bytes.len();
        bytes.extend_from_slice(&[0; 4]);
        record::encode(entry, &mut bytes);
        let length = (bytes.len() - at - 4) as u32;
        bytes[at..at + 4].copy_from_slice(&length.to_le_bytes());
    }
    frame::finish(&mut bytes);
    bytes
}

/// Reads what [`encode_append`] wrote. Entries share the frame's bytes.
pub(crate) fn decode_append(mut body: Bytes) -> io::Result<AppendEntriesRequest<TypeConfig>> {
    let head: AppendHead = decode(&take(&mut body)?)?;
    let mut entries: Vec<Entry> = Vec::new();
    for _ in 0..head.entries {
        entries.push(record::decode(take(&mut body)?)?);
    }
    Ok(AppendEntriesRequest {
        vote: head.vote,
        prev_log_id: head.prev_log_id,
        entries,
        leader_commit: head.leader_commit,
    })
}

fn take(body: &mut Bytes) -> io::Result<Bytes> {
    if body.len() >= 4 {
        let length = body.get_u32_le() as usize;
        if length <= body.len() {
            return Ok(body.split_to(length));
        }
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        "truncated append request",
    ))
}

/// Decodes a message.
pub(crate) fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    codec::decode(bytes).map_err(|error: DecodeError| io::Error::new(io::ErrorKind::InvalidData, error))
}
