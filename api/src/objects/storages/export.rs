//! A storage as a `Data.fs`, which ZODB's own tools open.

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt, stream};
use onward_node::{FileStore, FilesError, Reader};
use onward_statemachine::objects::{self, Oid, Payload, Storage, Tid};
use onward_statemachine::{Fault, Order, View};
use onward_zodb::filestorage::{Data, Record, Transaction, Writer};
use std::io::{self, Write};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// How much is sent at a time, in bytes.
const CHUNK_BYTES: usize = 256 << 10;
/// A record in the file besides its data, and a pointer to another record, in bytes.
const HEADER_BYTES: u64 = 42;
const POINTER_BYTES: u64 = 8;

/// The file being written, in chunks for the receiver.
struct Chunks {
    chunk: Vec<u8>,
    to: mpsc::Sender<io::Result<Bytes>>,
}

impl Chunks {
    fn send(&mut self) -> io::Result<()> {
        let chunk = std::mem::take(&mut self.chunk);
        let sent = self.to.blocking_send(Ok(chunk.into()));
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    }
}

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.chunk.extend_from_slice(bytes);
        if self.chunk.len() >= CHUNK_BYTES {
            self.send()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send()
    }
}

/// The transactions that a storage had at some revision. They are read from the present state.
pub(super) struct Extent {
    name: String,
    storage: Storage,
    last: Tid,
    packed: Tid,
}

impl Extent {
    pub(super) fn of(view: &dyn View, name: &str) -> Result<Option<Self>, Fault> {
        let Some(storage) = objects::storage(view, name)? else {
            return Ok(None);
        };
        let last = objects::head(view, storage)?.tid;
        Ok(objects::about(view, storage)?.map(|about| Extent {
            name: name.to_owned(),
            storage,
            last,
            packed: about.packed,
        }))
    }

    /// Whether the storage still has every object as of the last transaction. A pack removes some once it passes the next one.
    pub(super) fn is_intact(&self, view: &dyn View) -> Result<bool, Fault> {
        let Some(now) = Extent::of(view, &self.name)?.filter(|now| now.storage == self.storage) else {
            return Ok(false);
        };
        let later = objects::transactions(view, self.storage, Some(self.last), Order::Ascending, 1)?;
        Ok(now.packed == self.packed || later.items.iter().all(|(tid, _)| *tid > now.packed))
    }
}

/// The extent as a file. Fails if the first chunk cannot be read.
pub(super) async fn body(
    reader: Arc<dyn Reader>,
    files: Arc<dyn FileStore>,
    extent: Extent,
) -> Result<Body, FilesError> {
    let (to, mut chunks) = mpsc::channel(4);
    tokio::task::spawn_blocking(move || {
        let chunk = Vec::new();
        let written = write(
            &*reader,
            &*files,
            &extent,
            Chunks {
                chunk,
                to: to.clone(),
            },
        );
        if let Err(error) = written {
            tracing::warn!(%error, "ZODB export failed");
            // The connection breaks, so that a part is not mistaken for the whole.
            let _ = to.blocking_send(Err(error));
        }
    });
    let first = chunks.recv().await.transpose().map_err(|error| {
        error
            .downcast()
            .unwrap_or_else(|error| FilesError::Io(error.to_string()))
    })?;
    let rest = stream::poll_fn(move |context| chunks.poll_recv(context));
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(rest)))
}

fn write(reader: &dyn Reader, files: &dyn FileStore, extent: &Extent, to: Chunks) -> io::Result<()> {
    let Extent { storage, last, .. } = *extent;
    let mut writer = Writer::new(to).map_err(io::Error::other)?;
    let mut after = None;
    loop {
        let next = reader.read(|view| next(view, storage, after, last));
        let Some((transaction, records)) = next else {
            if !reader.read(|view| extent.is_intact(view)) {
                return Err(changed());
            }
            return writer.into_inner().flush();
        };
        after = Some(Tid(transaction.tid));
        let length = records
            .iter()
            .map(|(_, shape)| HEADER_BYTES + shape.length())
            .sum();
        writer.begin(&transaction, length).map_err(io::Error::other)?;
        for (oid, shape) in records {
            let data = match shape {
                Shape::Same(tid) => Data::Same(tid.0),
                Shape::Gone => Data::Gone,
                Shape::Bytes(_) => {
                    let tid = Tid(transaction.tid);
                    let data = reader.read(|view| objects::load_serial(view, storage, oid, tid));
                    let bytes = Handle::current().block_on(files.resolve(data.ok_or_else(changed)?));
                    Data::Bytes(bytes.map_err(io::Error::other)?.into())
                }
            };
            writer
                .record(&Record { oid: oid.0, data })
                .map_err(io::Error::other)?;
        }
        writer.finish().map_err(io::Error::other)?;
    }
}

fn changed() -> io::Error {
    io::Error::other("the storage was packed or deleted during the export; retry the export")
}

/// The form of a record in the file.
enum Shape {
    Bytes(u64),
    Same(Tid),
    Gone,
}

impl Shape {
    fn length(&self) -> u64 {
        match self {
            Shape::Bytes(size) => *size,
            Shape::Same(_) | Shape::Gone => POINTER_BYTES,
        }
    }
}

type Shaped = (Transaction, Vec<(Oid, Shape)>);

fn next(view: &dyn View, storage: Storage, after: Option<Tid>, last: Tid) -> Result<Option<Shaped>, Fault> {
    let mut page = objects::transactions(view, storage, after, Order::Ascending, 1)?;
    let Some((tid, transaction)) = page.items.pop().filter(|(tid, _)| *tid <= last) else {
        return Ok(None);
    };
    let packed = objects::about(view, storage)?.map_or(Tid::NONE, |about| about.packed);
    let mut records = Vec::new();
    for oid in objects::written(view, storage, tid)?.unwrap_or_default() {
        let shape = match objects::holds(view, storage, oid, tid)? {
            Some(Payload::Bytes { same: Some(same), .. } | Payload::Nothing { same: Some(same) }) => {
                Shape::Same(same)
            }
            Some(Payload::Bytes { size, .. }) => Shape::Bytes(size),
            Some(Payload::Nothing { .. }) | None => Shape::Gone,
        };
        records.push((oid, shape));
    }
    let transaction = Transaction {
        tid: tid.0,
        status: if tid <= packed { b'p' } else { b' ' },
        user: transaction.metadata.user,
        description: transaction.metadata.description,
        extension: transaction.metadata.extension,
    };
    Ok(Some((transaction, records)))
}
