//! The session of one client: its messages in order, and its notifications.
//!
//! A client keeps objects in a cache, so the order of what it is sent matters:
//! - Transactions are told in the order of their tids, each once. That of the client itself is told by the answer to its
//!   `tpc_finish`, which takes its place in the order.
//! - What a load found before a transaction is sent before that transaction is told.
//! - The answer to any other call comes after all transactions that were acknowledged to anybody before the call.
//!
//! All of that holds because one task does everything here in turn: it reads this node's state, and writes what follows from it
//! before it looks at the state again. Only the log is waited for meanwhile, so that loads of other threads of the client go on;
//! other calls wait their turn.

mod blobs;
mod commit;
mod loads;

use crate::blobs::{Incoming, Outgoing};
use crate::exception::PythonException;
use crate::feed::Notification;
use crate::frames::{self, Frame, Frames};
use crate::server::{HANDSHAKE, Server};
use crate::storages::OpenStorage;
use crate::transaction::{Log, Transaction, VoteReply};
use crate::{bytes, iteration::Iterators};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onward_node::{BoxFuture, Program};
use onward_statemachine::objects::{Blob, Oid, Op, RevisionOf, Tid};
use onward_statemachine::{Actor, Revision};
use onward_zodb::{Encoding, Value};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::Instant;

/// How much is written at a time, at least where there is more, in bytes.
const WRITE_BYTES: usize = 256 << 10;
/// How many bytes of calls may wait for the log before no more are read.
const WAITING_BYTES: usize = 4 << 20;
/// How many transactions are announced at a time.
const TOLD_MAX: usize = 1000;

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
pub enum End {
    #[error("the client closed the connection")]
    Closed,
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The error cannot be reported in a reply: the call has none, or is malformed.
    #[error("{0}")]
    Broken(String),
}

/// A method that is called.
pub struct Call {
    /// The id to echo in the reply; clients do not always use numbers.
    pub id: Value,
    /// Whether the call expects no reply.
    pub is_one_way: bool,
    pub method: String,
    pub arguments: Vec<Value>,
}

/// The answer to a call, or `None` where it comes later.
pub type Answer = Result<Option<Value>, PythonException>;

/// The result of an awaited operation.
enum Done {
    Stored(Result<Revision, PythonException>),
    Voted(Value, VoteReply),
    Finished(Value, Result<Tid, PythonException>),
    Opened(Value, Result<Arc<OpenStorage>, PythonException>),
    /// A piece of a blob was taken.
    Taken,
    /// An object's blob is stored.
    Kept(BlobOf, Result<Blob, String>),
    /// The first piece of a blob that the client asked for.
    Begun(Value, Outgoing, Result<Option<::bytes::Bytes>, String>),
    /// The next piece, or the end.
    Piece(Value, Outgoing, Result<Option<::bytes::Bytes>, String>),
    /// The data for a `loadBefore` has arrived.
    Fetched(Value, RevisionOf, loads::Fetched),
    /// Any other answer.
    Answered(Value, Result<Value, PythonException>),
}

/// An object that a client stores with a blob.
pub struct BlobOf {
    pub oid: Oid,
    pub read: Tid,
    pub data: ::bytes::Bytes,
}

pub struct Session {
    pub server: Arc<Server>,
    pub actor: Actor,
    pub encoding: Encoding,
    pub read_only: bool,
    address: SocketAddr,
    /// The number of the connection among those that have a storage.
    pub number: Option<u64>,
    pub storage: Option<Arc<OpenStorage>>,
    pub transaction: Option<Transaction>,
    pub iterators: Iterators,
    /// The blob that the client is sending.
    pub incoming: Option<Incoming>,
    out: Vec<u8>,
    /// The last transaction announced to the client.
    told: Tid,
    /// The count of packs when the client was last sent the storage's size.
    packs: u64,
    /// Commands for the log under way, at most one, behind which `waiting` waits.
    log: Option<BoxFuture<'static, Done>>,
    /// Whether that command is a commit, so that the next transaction may be the client's own.
    is_finishing: bool,
    waiting: VecDeque<Call>,
    /// The size of the messages in `waiting`, in bytes.
    waiting_bytes: usize,
    /// Answers that no other call waits for.
    apart: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Whether a transaction was aborted that the client believes to be open.
    is_lost: bool,
    /// When a transaction that has voted is given up.
    deadline: Option<Instant>,
}

impl Session {
    pub fn new(server: Arc<Server>, address: SocketAddr, encoding: Encoding) -> Self {
        let read_only = server.config.get().read_only || *server.is_observer.get();
        Session {
            server,
            actor: Actor::new(&format!("zeo:{}", address.ip())),
            encoding,
            read_only,
            address,
            number: None,
            storage: None,
            transaction: None,
            iterators: Iterators::default(),
            incoming: None,
            out: Vec::new(),
            told: Tid::NONE,
            packs: 0,
            log: None,
            is_finishing: false,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            apart: FuturesUnordered::new(),
            is_lost: false,
            deadline: None,
        }
    }

    /// Serves the client until the connection ends.
    pub async fn run(&mut self, stream: impl AsyncRead + AsyncWrite, mut frames: Frames) -> End {
        let (mut input, mut output) = tokio::io::split(Box::pin(stream));
        let registers_by = Instant::now() + HANDSHAKE;
        // A client that reconnects looks for a writable server.
        let is_observer = self.server.is_observer.clone();
        let was_observer = *is_observer.get();
        let mut role_changed = std::pin::pin!(is_observer.until(|now| *now != was_observer));
        let ended = loop {
            if let Err(end) = self.take(&mut frames, &mut output).await {
                break end;
            }
            let mut news = self.storage.as_ref().map(|storage| storage.watch());
            self.tell();
            if let Err(error) = self.write(&mut output).await {
                break error.into();
            }
            let is_read = self.waiting_bytes < WAITING_BYTES;
            let step = tokio::select! {
                read = frames.read(&mut input), if is_read => match read {
                    Ok(true) => Ok(()),
                    Ok(false) => Err(End::Closed),
                    Err(error) => Err(error.into()),
                },
                done = wait(&mut self.log) => {
                    self.log = None;
                    self.done(done)
                }
                Some(done) = self.apart.next() => self.done(done),
                () = changed(&mut news, self.told, self.packs), if !self.is_finishing => Ok(()),
                () = sleep_until(Some(registers_by)), if self.storage.is_none() && self.log.is_none() => {
                    Err(End::Broken("timed out waiting for the client to select a storage".to_owned()))
                }
                () = &mut role_changed => Err(End::Closed),
                () = sleep_until(self.deadline) => {
                    Err(End::Broken("the transaction exceeded `zeo.transaction_timeout_s`".to_owned()))
                }
            };
            if let Err(end) = step {
                break end;
            }
        };
        // What was answered before is still worth sending.
        let _ = self.write(&mut output).await;
        self.leave();
        ended
    }

    /// Handles the messages that are there.
    async fn take(&mut self, frames: &mut Frames, output: &mut (impl AsyncWrite + Unpin)) -> Result<(), End> {
        while self.waiting_bytes < WAITING_BYTES {
            let Some(frame) = frames.next() else {
                break;
            };
            match frame {
                Frame::Message(message) => {
                    if let Some(call) = self.read(&message)? {
                        let before = self.waiting.len();
                        self.call(call)?;
                        if self.waiting.len() > before {
                            self.waiting_bytes += message.len();
                        }
                    }
                }
                Frame::TooLong { length } => match &mut self.transaction {
                    Some(transaction) => {
                        transaction.fail(&onward_statemachine::objects::Refusal::RecordLength {
                            length: length as u64,
                        });
                    }
                    None => {
                        let most = frames::MESSAGE_BYTES_MAX;
                        return Err(End::Broken(format!(
                            "message too large: {length} bytes (maximum {most})"
                        )));
                    }
                },
            }
            if self.out.len() >= WRITE_BYTES {
                self.write(output).await?;
            }
        }
        Ok(())
    }

    async fn write(&mut self, output: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        if self.out.is_empty() {
            return Ok(());
        }
        output.write_all(&self.out).await?;
        output.flush().await?;
        self.out.clear();
        self.out.shrink_to(WRITE_BYTES);
        Ok(())
    }

    /// Decodes a call; `None` for a heartbeat.
    fn read(&self, message: &::bytes::Bytes) -> Result<Option<Call>, End> {
        let value = self.encoding.decode(message);
        let value = value.map_err(|error| End::Broken(format!("cannot decode a message: {error}")))?;
        let parts = match value {
            Value::Tuple(parts) | Value::List(parts) => <[Value; 4]>::try_from(parts).ok(),
            _ => None,
        };
        let Some([id, flags, Value::Text(method), arguments]) = parts else {
            return Err(End::Broken("the message is not a valid ZEO call".to_owned()));
        };
        if id == Value::Int(-1) {
            return Ok(None);
        }
        let (Value::Tuple(arguments) | Value::List(arguments)) = arguments else {
            return Err(End::Broken(format!(
                "`{method}` was called without an argument list"
            )));
        };
        let is_one_way = matches!(flags, Value::Bool(true) | Value::Int(1));
        Ok(Some(Call {
            id,
            is_one_way,
            method,
            arguments,
        }))
    }

    fn call(&mut self, call: Call) -> Result<(), End> {
        // Loads read the past, which no command under way changes.
        if self.log.is_some() && !matches!(call.method.as_str(), "loadBefore" | "loadSerial") {
            self.waiting.push_back(call);
            return Ok(());
        }
        let (id, is_one_way, method) = (call.id.clone(), call.is_one_way, call.method.clone());
        if self.storage.is_none() && method != "register" {
            return Err(End::Broken(format!(
                "the ZEO client called `{method}` before selecting a storage with `register`"
            )));
        }
        if !matches!(method.as_str(), "loadBefore" | "loadSerial" | "storea") {
            self.tell();
        }
        match (self.answer(call), is_one_way) {
            (Err(exception), true) => Err(End::Broken(format!("`{method}` failed: {exception:?}"))),
            (Ok(_), true) | (Ok(None), false) => Ok(()),
            (Ok(Some(value)), false) => {
                self.reply(id, Ok(value));
                Ok(())
            }
            (Err(exception), false) => {
                self.reply(id, Err(exception));
                Ok(())
            }
        }
    }

    fn send(&mut self, id: Value, flags: Value, method: &str, arguments: Value) {
        let message = Value::Tuple(vec![id, flags, Value::Text(method.to_owned()), arguments]);
        frames::append(&mut self.out, |out| self.encoding.encode(&message, out));
    }

    fn reply(&mut self, id: Value, answer: Result<Value, PythonException>) {
        match answer {
            Ok(value) => self.send(id, Value::Int(0), ".reply", value),
            Err(exception) if exception.is_lost => self.is_lost = true,
            Err(exception) => self.send(id, Value::Int(2), ".reply", exception.into_value()),
        }
    }

    /// Calls a method of the client.
    pub fn notify(&mut self, method: &str, arguments: Vec<Value>) {
        self.send(Value::Int(0), Value::Bool(true), method, Value::Tuple(arguments));
    }

    /// Notifies the client of all transactions that this node has applied.
    fn tell(&mut self) {
        while !self.is_finishing && self.tell_before(Tid::MAX) == TOLD_MAX {}
        if let Some(storage) = self
            .storage
            .clone()
            .filter(|storage| storage.packs() != self.packs)
        {
            self.packs = storage.packs();
            self.notify("info", vec![self.server.sizes(&storage)]);
        }
    }

    fn tell_before(&mut self, end: Tid) -> usize {
        let Some(storage) = self.storage.clone() else {
            return 0;
        };
        let news = storage.after(self.told, TOLD_MAX);
        for (tid, oids) in &news {
            if *tid >= end {
                return 0;
            }
            self.told = *tid;
            let oids = oids.iter().map(|oid| bytes::oid(*oid)).collect();
            self.notify("invalidateTransaction", vec![bytes::tid(*tid), Value::List(oids)]);
        }
        news.len()
    }

    pub fn transactions_of(&self, storage: &OpenStorage) -> Log {
        Log {
            context: self.server.context.clone(),
            actor: self.actor.clone(),
            node: self.server.node,
            storage: storage.feed.storage,
            live: Arc::clone(&self.server.live),
            files: Arc::clone(&self.server.files),
        }
    }

    /// Waits for the storage that the client is going to use.
    pub fn open_storage(
        &mut self,
        id: Value,
        opened: impl Future<Output = Result<Arc<OpenStorage>, PythonException>> + Send + 'static,
    ) {
        self.log = Some(Box::pin(async move { Done::Opened(id, opened.await) }));
    }

    /// Waits for an answer while other calls go on.
    pub fn later(
        &mut self,
        id: Value,
        answer: impl Future<Output = Result<Value, PythonException>> + Send + 'static,
    ) {
        self.apart
            .push(Box::pin(async move { Done::Answered(id, answer.await) }));
    }

    /// Waits for an answer, and lets other calls wait for it.
    pub fn next(
        &mut self,
        id: Value,
        answer: impl Future<Output = Result<Value, PythonException>> + Send + 'static,
    ) {
        self.log = Some(Box::pin(async move { Done::Answered(id, answer.await) }));
    }

    fn done(&mut self, done: Done) -> Result<(), End> {
        match done {
            Done::Answered(id, answer) => {
                self.tell();
                self.reply(id, answer);
            }
            Done::Stored(stored) => {
                if let Some(open) = &mut self.transaction {
                    match stored {
                        Ok(began) => open.began = Some(began),
                        Err(exception) => drop(open.failed.get_or_insert(exception)),
                    }
                }
                if let Some(storage) = self.storage.clone() {
                    self.store_part(self.transactions_of(&storage));
                }
            }
            Done::Voted(id, voted) => self.voted(id, voted),
            Done::Fetched(id, wanted, fetched) => self.fetched(id, wanted, fetched),
            Done::Taken => {}
            Done::Kept(BlobOf { oid, read, data }, kept) => {
                if let Some(open) = &mut self.transaction {
                    match kept {
                        Ok(blob) => {
                            let data = open.take(&data);
                            open.add(Op::Store { oid, read, data });
                            open.add_blob(oid, blob);
                        }
                        Err(why) => drop(
                            open.failed
                                .get_or_insert_with(|| PythonException::storage_error(why)),
                        ),
                    }
                }
            }
            Done::Begun(id, outgoing, piece) => {
                let revision = vec![bytes::oid(outgoing.oid), bytes::tid(outgoing.tid)];
                self.notify("receiveBlobStart", revision);
                self.send_piece(id, outgoing, piece);
            }
            Done::Piece(id, outgoing, piece) => self.send_piece(id, outgoing, piece),
            Done::Opened(id, Ok(storage)) => {
                if storage.counts.connections.fetch_add(1, Relaxed) == 0 {
                    storage.restart();
                }
                self.number = Some(self.server.connected.add(Program {
                    address: self.address.ip(),
                    port: self.address.port(),
                    label: String::new(),
                    storage: storage.name.clone(),
                    read_only: self.read_only,
                    since: self.server.context.proposer.now(),
                }));
                self.told = storage.last();
                self.packs = storage.packs();
                self.storage = Some(storage);
                self.reply(id, Ok(bytes::tid(self.told)));
            }
            Done::Opened(id, Err(exception)) => self.reply(id, Err(exception)),
            Done::Finished(id, finished) => self.finished(id, finished),
        }
        if self.is_lost {
            return Err(End::Broken(
                "the transaction was aborted because this server lost contact with the cluster".to_owned(),
            ));
        }
        while self.log.is_none()
            && let Some(call) = self.waiting.pop_front()
        {
            self.call(call)?;
        }
        if self.waiting.is_empty() {
            self.waiting_bytes = 0;
        }
        Ok(())
    }
}

async fn wait(log: &mut Option<BoxFuture<'static, Done>>) -> Done {
    match log {
        Some(log) => log.await,
        None => std::future::pending().await,
    }
}

async fn changed(news: &mut Option<watch::Receiver<Notification>>, told: Tid, packs: u64) {
    if let Some(news) = news
        && news
            .wait_for(|news| news.last > told || news.packs > packs)
            .await
            .is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
