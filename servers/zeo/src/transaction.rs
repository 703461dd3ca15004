//! A transaction of a client, from its first message to its commit.
//!
//! What it writes is collected here. Data beyond a limit go to the log before the vote, a part at a time, so that others' commands
//! come between them. The vote takes the rest. Once it is settled without conflicts, the transaction belongs to the cluster: it can
//! be committed whoever leads.

use crate::blobs;
use crate::conflicts::{self, Conflicting};
use crate::exception::PythonException;
use crate::log::{CommitError, propose, propose_with};
use crate::storages::Live;
use onward_node::NodeContext;
use onward_statemachine::objects::{
    self, Command, Oid, Op, Phase, Piece, Refusal, Reply, Storage, Tid, VoteRequest, VoteResult,
};
use onward_statemachine::{Actor, NodeId, Revision};
use onward_zodb::Value;
use std::sync::Arc;
use tokio::time::Instant;

/// How much of the data go to the log at a time, in bytes.
const PART_BYTES: usize = 1 << 20;
/// The most counters that the server merges in one transaction. They all go into one vote; further ones are left to the client.
const MERGED_MAX: usize = 1000;

/// The access to the log that transactions use.
#[derive(Clone)]
pub struct Log {
    pub context: NodeContext,
    pub actor: Actor,
    pub node: NodeId,
    pub storage: Storage,
    pub live: Arc<Live>,
    pub files: Arc<dyn onward_node::FileStore>,
}

pub struct Transaction {
    /// The client's id for the transaction.
    pub id: Value,
    pub opened: Instant,
    ballot: VoteRequest,
    /// Data that are not in the log yet.
    pieces: Vec<Piece>,
    bytes: usize,
    /// The number of the next data.
    next: u32,
    total: u64,
    ops: usize,
    /// The revision that it began with in the log.
    pub began: Option<Revision>,
    /// An error from before the vote, which the vote reports to the client.
    pub failed: Option<PythonException>,
    pub is_ready: bool,
    /// Whether its last vote found conflicts.
    pub had_conflicts: bool,
    /// The counters that the server merged, which the client has to load anew.
    pub merged: Vec<Oid>,
}

/// The result of a vote, for the client.
pub struct VoteReply {
    pub began: Option<Revision>,
    pub answer: Result<VoteOutcome, PythonException>,
}

pub enum VoteOutcome {
    /// No conflicts; with the oids that undo wrote.
    Ready(Vec<Oid>),
    Conflicts(Vec<Conflicting>),
}

impl Transaction {
    pub fn new(id: Value, metadata: objects::Metadata, tid: Option<Tid>) -> Self {
        Transaction {
            id,
            opened: Instant::now(),
            ballot: VoteRequest {
                metadata,
                tid,
                ops: Vec::new(),
                blobs: Vec::new(),
            },
            pieces: Vec::new(),
            bytes: 0,
            next: 0,
            total: 0,
            ops: 0,
            began: None,
            failed: None,
            is_ready: false,
            had_conflicts: false,
            merged: Vec::new(),
        }
    }

    /// Adds an operation. Exceeding a limit fails the transaction at once, and the vote reports that to the client.
    pub fn add(&mut self, op: Op) {
        self.ops += 1;
        if self.ops > objects::OPS_MAX {
            let (length, max) = (self.ops, objects::OPS_MAX);
            let part = objects::Part::Writes;
            self.fail(&Refusal::PartLength { part, length, max });
        }
        if self.failed.is_none() {
            self.ballot.ops.push(op);
        }
    }

    /// Adds the blob of an object that the transaction stores.
    pub fn add_blob(&mut self, oid: Oid, blob: objects::Blob) {
        if self.ballot.blobs.len() < blobs::PER_TRANSACTION_MAX {
            self.ballot.blobs.push((oid, blob));
        } else if self.failed.is_none() {
            self.failed = Some(PythonException::storage_error(format!(
                "too many blobs in one transaction (maximum {})",
                blobs::PER_TRANSACTION_MAX
            )));
        }
    }

    /// Buffers data, and returns their number.
    pub fn take(&mut self, data: &[u8]) -> u32 {
        let length = data.len() as u64;
        self.total += length;
        if length > objects::RECORD_BYTES_MAX {
            self.fail(&Refusal::RecordLength { length });
        } else if self.total > objects::TRANSACTION_BYTES_MAX {
            self.fail(&Refusal::TransactionLength { length: self.total });
        }
        let number = self.next;
        if self.failed.is_none() {
            self.next += 1;
            self.bytes += data.len();
            let mut parts = data.chunks(PART_BYTES);
            let first = parts.next().unwrap_or_default();
            for part in std::iter::once(first).chain(parts) {
                self.pieces.push(Piece {
                    data: number,
                    bytes: part.to_vec(),
                });
            }
        }
        number
    }

    /// Stores the merged counters for the next vote, and returns the conflicts that are left to the client.
    pub fn merge(&mut self, mut conflicts: Vec<Conflicting>) -> Vec<Conflicting> {
        conflicts.retain(|Conflicting { conflict, merged, .. }| {
            let Some(merged) = merged.as_ref().filter(|_| self.merged.len() < MERGED_MAX) else {
                return true;
            };
            let (oid, read, data) = (conflict.oid, conflict.actual, self.take(merged));
            self.add(Op::Store { oid, read, data });
            self.merged.push(oid);
            false
        });
        conflicts
    }

    pub fn fail(&mut self, why: impl Into<PythonException>) {
        self.failed.get_or_insert_with(|| why.into());
        self.pieces.clear();
        self.bytes = 0;
        self.ballot.ops.clear();
    }

    /// A command with the first of the data, where there are too many to wait for the vote.
    pub fn part(&mut self, log: &Log) -> Option<Command> {
        (self.bytes > PART_BYTES).then(|| Command::Store {
            storage: log.storage,
            transaction: self.began,
            owner: log.node,
            pieces: self.first_pieces(),
        })
    }

    fn first_pieces(&mut self) -> Vec<Piece> {
        let mut bytes = 0;
        let fits = |piece: &&Piece| {
            let is_first = bytes == 0;
            bytes += piece.bytes.len();
            is_first || bytes <= 2 * PART_BYTES
        };
        let count = self.pieces.iter().take_while(fits).count();
        let rest = self.pieces.split_off(count);
        let pieces = std::mem::replace(&mut self.pieces, rest);
        self.bytes -= pieces.iter().map(|piece| piece.bytes.len()).sum::<usize>();
        pieces
    }

    /// The command that votes with all that is left.
    pub fn vote(&mut self, log: &Log) -> Command {
        let (ops, blobs) = (
            std::mem::take(&mut self.ballot.ops),
            std::mem::take(&mut self.ballot.blobs),
        );
        let VoteRequest { metadata, tid, .. } = self.ballot.clone();
        self.bytes = 0;
        Command::Vote {
            storage: log.storage,
            transaction: self.began,
            owner: log.node,
            pieces: std::mem::take(&mut self.pieces),
            ballot: VoteRequest {
                metadata,
                tid,
                ops,
                blobs,
            },
        }
    }
}

impl Log {
    /// Sends a part of the data ahead of the vote; returns the revision that the transaction began with.
    pub async fn store(&self, command: Command) -> Result<Revision, PythonException> {
        match propose(&self.context, &self.actor, command).await {
            Ok((_, Some(Reply::Stored { transaction }))) => {
                self.live.begin(transaction);
                Ok(transaction)
            }
            Ok((_, reply)) => Err(PythonException::storage_error(format!(
                "internal error: unexpected reply from the cluster: {reply:?}"
            ))),
            Err(error) => Err(exception(&error)),
        }
    }

    /// Votes, and waits until the vote is settled.
    pub async fn vote(&self, began: Option<Revision>, opened: Instant, command: Command) -> VoteReply {
        let stored = match &command {
            Command::Vote { ballot, .. } => ballot.blobs.as_slice(),
            _ => &[],
        };
        if opened.elapsed() >= blobs::RECHECK_AGE
            && let Err(error) = blobs::keep(&*self.files, stored).await
        {
            let answer = Err(PythonException::storage_error(error));
            return VoteReply { began, answer };
        }
        let holds = blobs::holds(self.storage, stored);
        let (transaction, verdict) = match propose_with(&self.context, &self.actor, holds, command).await {
            Ok((_, Some(Reply::Voted { transaction, verdict }))) => (transaction, verdict),
            Ok((_, reply)) => {
                let answer = Err(PythonException::storage_error(format!(
                    "internal error: unexpected reply from the cluster: {reply:?}"
                )));
                return VoteReply { began, answer };
            }
            Err(error) => {
                let answer = Err(exception(&error));
                return VoteReply { began, answer };
            }
        };
        self.live.begin(transaction);
        let verdict = match verdict {
            VoteResult::Waiting => self.settled(transaction).await,
            verdict => verdict,
        };
        let answer = match verdict {
            VoteResult::Ready { undone } => Ok(VoteOutcome::Ready(undone)),
            VoteResult::Failed(failure) => Err((&failure).into()),
            VoteResult::Conflicts(conflicts) => conflicts::read(self, transaction, conflicts)
                .await
                .map(VoteOutcome::Conflicts),
            VoteResult::Waiting => Err(PythonException::lost()),
        };
        VoteReply {
            began: Some(transaction),
            answer,
        }
    }

    /// Waits for other transactions that hold its objects; `Waiting` if it was aborted meanwhile.
    async fn settled(&self, transaction: Revision) -> VoteResult {
        let mut seen = self.context.reader.stamp().applied;
        loop {
            let row = self
                .context
                .reader
                .read(|view| objects::pending(view, self.storage, transaction));
            match row.map(|row| row.phase) {
                Some(Phase::Waiting(_)) => seen = self.context.reader.changed(seen).await,
                Some(phase) => return (&phase).into(),
                None => return VoteResult::Waiting,
            }
        }
    }

    pub async fn finish(&self, transaction: Revision) -> Result<Tid, PythonException> {
        let finish = Command::Finish {
            storage: self.storage,
            transaction,
        };
        match propose(&self.context, &self.actor, finish).await {
            Ok((_, Some(Reply::Committed { tid }))) => {
                self.live.end(transaction);
                Ok(tid)
            }
            Ok((_, reply)) => Err(PythonException::storage_error(format!(
                "internal error: unexpected reply from the cluster: {reply:?}"
            ))),
            Err(error) => Err(exception(&error)),
        }
    }

    /// Aborts a transaction. If that fails, a later sweep aborts it as an orphan.
    pub async fn abort(self, transaction: Revision) {
        let abort = Command::Abort {
            storage: self.storage,
            transaction,
        };
        if let Err(error) = propose(&self.context, &self.actor, abort).await {
            tracing::debug!(%transaction, %error, "cannot abort a ZODB transaction; will retry later");
        }
        self.live.end(transaction);
    }
}

fn exception(error: &CommitError) -> PythonException {
    match error {
        CommitError::Refused(refusal) => refusal.into(),
        CommitError::Other(why) => PythonException::storage_error(why),
    }
}
