//! Imports a `Data.fs` as it arrives.
//!
//! The file is read on a thread of its own, which hands on as much as fits into a command of the log at a time. The storage can be
//! read meanwhile, and shows each transaction as a whole. After an interruption, it stays read-only. Sending the same file again
//! resumes the import, because existing transactions are skipped.

use crate::server::answer::{Answer, Done};
use crate::server::app::App;
use crate::server::problem::{BODY_INVALID, OBJECTS_OTHER, Problem};
use crate::server::request::{Call, Fresh};
use crate::wire::storages::Imported;
use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt;
use onward_statemachine::objects::{
    self, Command, Metadata, Oid, Original, Piece, RECORD_BYTES_MAX, Restored, Storage, Tid,
};
use onward_statemachine::{Command as AnyCommand, Reply, Revision};
use onward_zodb::filestorage::{Data, ReadError, Reader, Transaction};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::time::Duration;
use tokio::sync::mpsc;

/// How long a client may send nothing.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How much goes into a command, in bytes.
const COMMAND_BYTES: usize = 2 << 20;
/// The largest part of data, in bytes.
const PART_BYTES: usize = 1 << 20;
/// The most bytes that a record takes besides its data.
const RECORD_BYTES: usize = 40;
/// The most objects of a transaction: as many as fit into a command without their data.
const RECORDS_MAX: usize = 200_000;

/// An item that the reading thread passes on.
enum ImportItem {
    /// Whole transactions with their data, including data that were sent ahead, if any.
    Transactions(Vec<Original>, Vec<Piece>),
    /// Data of a transaction that is too large for one command.
    Data(Vec<Piece>),
    /// The end of the intact part of the file, with the damage there, if any.
    End(Option<String>),
    /// The file cannot be imported.
    Refused(String),
}

/// A body as a file.
struct Chunks {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    rest: Bytes,
}

impl Read for Chunks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.chunks.blocking_recv() {
                Some(chunk) => self.rest = chunk?,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.rest.len());
        buffer[..length].copy_from_slice(&self.rest.split_to(length));
        Ok(length)
    }
}

async fn send(mut body: Body, chunks: mpsc::Sender<io::Result<Bytes>>) {
    loop {
        let chunk = match tokio::time::timeout(SILENCE_MAX, body.frame()).await {
            Err(_) => Err(io::Error::other(format!("no data received for {SILENCE_MAX:?}"))),
            Ok(None) => return,
            Ok(Some(Err(error))) => Err(io::Error::other(error)),
            Ok(Some(Ok(frame))) => match frame.into_data() {
                Ok(chunk) => Ok(chunk),
                Err(_) => continue,
            },
        };
        let is_last = chunk.is_err();
        if chunks.send(chunk).await.is_err() || is_last {
            return;
        }
    }
}

/// An import under way.
struct Import {
    app: App,
    call: Call,
    storage: Storage,
    /// The last transaction of the storage.
    last: Tid,
    /// The transaction that precedes the next one in the original.
    preceding: Tid,
    /// The revision under which the data of a large transaction lie.
    staged: Option<Revision>,
    done: Imported,
}

/// What a request's body contains.
#[derive(Clone, Copy)]
pub(super) enum Upload {
    /// A whole file, which ends the import unless it is `unfinished`.
    File { unfinished: bool },
    /// The transactions after this one.
    Increment(Tid),
}

pub(super) async fn import(app: App, call: Call, storage: Storage, upload: Upload, body: Body) -> Answer {
    let after = match upload {
        Upload::File { .. } => None,
        Upload::Increment(after) => Some(after),
    };
    let (to_reader, chunks) = mpsc::channel(16);
    let (to_log, mut found) = mpsc::channel(2);
    let rest = Bytes::new();
    tokio::spawn(send(body, to_reader));
    tokio::task::spawn_blocking(move || read(Chunks { chunks, rest }, after.is_some(), &to_log));
    let head = app.dependencies.reader.read(|view| objects::head(view, storage));
    let mut import = Import {
        app,
        call,
        storage,
        last: head.tid,
        preceding: after.unwrap_or(Tid::NONE),
        staged: None,
        done: Imported::default(),
    };
    let taken = import.take(&mut found).await;
    if let Some(transaction) = import.staged {
        let _ = import.propose(Command::Abort { storage, transaction }).await;
    }
    taken?;
    import.done.tid = import.last.to_string();
    let Upload::File { unfinished } = upload else {
        return import.stay_read_only().await?.answer_with(&import.done);
    };
    let about = import
        .app
        .read(Fresh::default(), |view| objects::about(view, storage))
        .await?;
    let is_importing = about
        .value
        .as_ref()
        .is_some_and(|about| about.imported_at.is_some());
    // An empty file gives the import up.
    if is_importing && import.preceding != Tid::NONE && import.preceding < import.last {
        return Err(OBJECTS_OTHER.because(format!(
            "the file ends before transaction {}, which an earlier import has added; use the complete file",
            import.last
        )));
    }
    if unfinished || import.done.damage.is_some() {
        return about.map(|_| import.done).answer();
    }
    import
        .propose(Command::EndImport { storage })
        .await?
        .answer_with(&import.done)
}

impl Import {
    async fn propose(&self, command: Command) -> Result<Done, Problem> {
        let call = Call {
            command_id: None,
            actor: self.call.actor.clone(),
        };
        self.app.propose(call, AnyCommand::Objects(command)).await
    }

    /// An upload must continue exactly where the storage ends. Otherwise it would skip transactions, or mix two histories.
    fn check_continuity(&self) -> Result<(), Problem> {
        if self.preceding == self.last {
            return Ok(());
        }
        Err(OBJECTS_OTHER.because(format!(
            "the file does not continue the storage, which ends with transaction {}; it is from another database, or another client or import has written to the storage. Import into a new storage",
            self.last
        )))
    }

    /// Blocks writes even if the increment had no transactions.
    async fn stay_read_only(&self) -> Result<Done, Problem> {
        self.check_continuity()?;
        let (transactions, pieces) = (Vec::new(), Vec::new());
        self.propose(Command::Import {
            storage: self.storage,
            staged: None,
            transactions,
            pieces,
        })
        .await
    }

    async fn take(&mut self, found: &mut mpsc::Receiver<ImportItem>) -> Result<(), Problem> {
        while let Some(found) = found.recv().await {
            match found {
                ImportItem::Refused(why) => return Err(BODY_INVALID.because(why)),
                ImportItem::End(damage) => {
                    self.done.damage = damage;
                    return Ok(());
                }
                ImportItem::Data(pieces) => self.stage(pieces).await?,
                ImportItem::Transactions(transactions, pieces) => self.add(transactions, pieces).await?,
            }
        }
        Err(BODY_INVALID.because("cannot read the uploaded file"))
    }

    async fn stage(&mut self, pieces: Vec<Piece>) -> Result<(), Problem> {
        let command = Command::Store {
            storage: self.storage,
            transaction: self.staged,
            owner: objects::IMPORTER,
            pieces,
        };
        if let Reply::Objects(objects::Reply::Stored { transaction }) = self.propose(command).await?.reply {
            self.staged = Some(transaction);
        }
        Ok(())
    }

    /// A server may still be importing an earlier upload of the same file, whose client has given up.
    async fn add(&mut self, transactions: Vec<Original>, pieces: Vec<Piece>) -> Result<(), Problem> {
        let count = loop {
            let problem = match self.add_new(&transactions, &pieces).await {
                Ok(count) => break count,
                Err(problem) => problem,
            };
            let storage = self.storage;
            let head = self
                .app
                .read(Fresh::default(), |view| objects::head(view, storage));
            match head.await {
                Ok(head) if head.value.tid > self.last => self.last = head.value.tid,
                _ => return Err(problem),
            }
        };
        self.done.skipped += (transactions.len() - count) as u64;
        Ok(())
    }

    /// Adds the transactions after the last known one, and returns their number.
    async fn add_new(&mut self, transactions: &[Original], pieces: &[Piece]) -> Result<usize, Problem> {
        for old in transactions.iter().filter(|original| original.tid <= self.last) {
            is_there(&self.app, self.storage, old.tid)?;
            self.preceding = old.tid;
        }
        let new = transactions.iter().filter(|original| original.tid > self.last);
        let skipped = (transactions.len() - new.clone().count()) as u64;
        let transactions = Vec::from_iter(new.cloned());
        let Some(newest) = transactions.last().map(|newest| newest.tid) else {
            if let Some(transaction) = self.staged.take() {
                let storage = self.storage;
                self.propose(Command::Abort { storage, transaction }).await?;
            }
            return Ok(0);
        };
        // A pack of the original may have removed the transaction at which an earlier import stopped.
        if !(transactions[0].is_packed && self.done.skipped + skipped > 0) {
            self.check_continuity()?;
        }
        let count = transactions.len();
        let records: usize = transactions.iter().map(|original| original.records.len()).sum();
        let command = Command::Import {
            storage: self.storage,
            staged: self.staged,
            transactions,
            pieces: pieces.to_vec(),
        };
        self.propose(command).await?;
        self.staged = None;
        self.done.transactions += count as u64;
        self.done.records += records as u64;
        self.last = newest;
        self.preceding = newest;
        Ok(count)
    }
}

/// A transaction that is not newer than the last must be in the storage; otherwise the file belongs to another storage.
fn is_there(app: &App, storage: Storage, tid: Tid) -> Result<(), Problem> {
    let found = app.dependencies.reader.read(|view| {
        Ok((
            objects::transaction(view, storage, tid)?,
            objects::about(view, storage)?,
        ))
    });
    let (transaction, about) = found;
    // A pack takes transactions away.
    if transaction.is_some() || about.is_some_and(|about| tid <= about.packed) {
        return Ok(());
    }
    Err(OBJECTS_OTHER.because(format!(
        "cannot import transaction {tid}: the storage already contains later transactions; import into a \
         new storage"
    )))
}

fn read(file: Chunks, is_increment: bool, found: &mpsc::Sender<ImportItem>) {
    let reader = if is_increment {
        Reader::increment(file)
    } else {
        Reader::new(file)
    };
    let end = match reader
        .map_err(|error| stop(&error))
        .and_then(|reader| part_by_part(reader, found))
    {
        Ok(()) => ImportItem::End(None),
        Err(Stop::Gone) => return,
        Err(Stop::Damaged(why)) => ImportItem::End(Some(why)),
        Err(Stop::Refused(why)) => ImportItem::Refused(why),
    };
    // The receiver may be gone, and then needs no answer.
    let _ = found.blocking_send(end);
}

enum Stop {
    Gone,
    Damaged(String),
    Refused(String),
}

/// The content of the next command.
#[derive(Default)]
struct Part {
    transactions: Vec<Original>,
    pieces: Vec<Piece>,
    bytes: usize,
}

impl Part {
    fn hand_on(&mut self, found: &mpsc::Sender<ImportItem>) -> Result<(), Stop> {
        let Part {
            transactions, pieces, ..
        } = std::mem::take(self);
        match transactions.is_empty() {
            true => Ok(()),
            false => hand(found, ImportItem::Transactions(transactions, pieces)),
        }
    }

    /// Adds a whole transaction, whose data are numbered behind those that are here.
    fn add(&mut self, transaction: Whole) {
        let first = self.pieces.last().map_or(0, |last| last.data + 1);
        self.bytes += transaction.bytes;
        self.pieces
            .extend(transaction.pieces.into_iter().map(|piece| Piece {
                data: first + piece.data,
                ..piece
            }));
        let mut original = transaction.original;
        for (_, content) in &mut original.records {
            if let Restored::Data(data) = content {
                *data += first;
            }
        }
        self.transactions.push(original);
    }
}

fn hand(found: &mpsc::Sender<ImportItem>, what: ImportItem) -> Result<(), Stop> {
    found.blocking_send(what).map_err(|_| Stop::Gone)
}

/// A transaction with its data that were not sent ahead.
struct Whole {
    original: Original,
    pieces: Vec<Piece>,
    bytes: usize,
    is_large: bool,
}

fn part_by_part(reader: Reader<Chunks>, found: &mpsc::Sender<ImportItem>) -> Result<(), Stop> {
    let mut part = Part::default();
    let read = all(reader, found, &mut part);
    match read {
        // The intact part before the damage is kept.
        Ok(()) | Err(Stop::Damaged(_)) => part.hand_on(found)?,
        Err(_) => {}
    }
    read
}

fn stop(error: &ReadError) -> Stop {
    match error {
        ReadError::Io { .. } | ReadError::Format { .. } | ReadError::Compressed => {
            Stop::Refused(error.to_string())
        }
        ReadError::CutOff { .. } | ReadError::Damaged { .. } => Stop::Damaged(error.to_string()),
    }
}

fn all(mut reader: Reader<Chunks>, found: &mpsc::Sender<ImportItem>, part: &mut Part) -> Result<(), Stop> {
    while let Some(transaction) = reader.transaction().map_err(|error| stop(&error))? {
        let whole = whole(&mut reader, transaction, found, part)?;
        if whole.is_large {
            hand(
                found,
                ImportItem::Transactions(vec![whole.original], whole.pieces),
            )?;
            continue;
        }
        if part.bytes + whole.bytes > COMMAND_BYTES {
            part.hand_on(found)?;
        }
        part.add(whole);
    }
    Ok(())
}

/// Reads the rest of a transaction. If it is large, what came before it is handed on first, and then its data.
fn whole(
    reader: &mut Reader<Chunks>,
    transaction: Transaction,
    found: &mpsc::Sender<ImportItem>,
    part: &mut Part,
) -> Result<Whole, Stop> {
    let tid = Tid(transaction.tid);
    // Of several records of an object, the last one counts.
    let mut records = BTreeMap::new();
    let (mut pieces, mut bytes, mut is_large, mut next) = (Vec::new(), 0, false, 0);
    let mut place = 0;
    while let Some(record) = reader.record().map_err(|error| stop(&error))? {
        let content = match record.data {
            Data::Same(tid) => Restored::Same(Tid(tid)),
            Data::Gone => Restored::Deleted,
            Data::Bytes(data) => {
                if data.len() as u64 > RECORD_BYTES_MAX {
                    return Err(Stop::Refused(format!(
                        "object too large in transaction {tid}: {} bytes (maximum {RECORD_BYTES_MAX})",
                        data.len()
                    )));
                }
                for piece in data.chunks(PART_BYTES) {
                    if bytes + piece.len() > COMMAND_BYTES && !pieces.is_empty() {
                        part.hand_on(found)?;
                        hand(found, ImportItem::Data(std::mem::take(&mut pieces)))?;
                        is_large = true;
                        bytes = 0;
                    }
                    bytes += piece.len();
                    let bytes = piece.to_vec();
                    pieces.push(Piece { data: next, bytes });
                }
                next += 1;
                Restored::Data(next - 1)
            }
        };
        bytes += RECORD_BYTES;
        records.insert(record.oid, (place, content));
        place += 1;
        if records.len() > RECORDS_MAX {
            return Err(Stop::Refused(format!(
                "transaction {tid} writes too many objects (maximum {RECORDS_MAX})"
            )));
        }
    }
    if records.len() * RECORD_BYTES > COMMAND_BYTES && !pieces.is_empty() {
        part.hand_on(found)?;
        hand(found, ImportItem::Data(std::mem::take(&mut pieces)))?;
        is_large = true;
    }
    let mut records: Vec<_> = records.into_iter().collect();
    records.sort_by_key(|(_, (place, _))| *place);
    let original = Original {
        tid,
        metadata: Metadata {
            user: transaction.user,
            description: transaction.description,
            extension: transaction.extension,
        },
        is_packed: transaction.status == b'p',
        records: records
            .into_iter()
            .map(|(oid, (_, content))| (Oid(oid), content))
            .collect(),
    };
    Ok(Whole {
        original,
        pieces,
        bytes,
        is_large,
    })
}
