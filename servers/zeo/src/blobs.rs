//! Blob transfers: from a client to the members, and to a client that requests one.

use bytes::Bytes;
use onward_node::{FilePieces, FileStore, UploadHeader};
use onward_statemachine::files::{self, Digest};
use onward_statemachine::objects::{self, Blob, Oid, Storage, Tid};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// How many pieces are queued for the disk before the client has to wait.
const PIECES: usize = 16;
/// The most blobs in one transaction. Their holds share a batch with the vote.
pub const PER_TRANSACTION_MAX: usize = onward_statemachine::apply::BATCH_COMMANDS_MAX - 1;
/// The age from which a transaction's blobs are checked before its vote. Unreferenced content is deleted after an hour.
pub const RECHECK_AGE: Duration = Duration::from_secs(1800);

/// A blob that a client sends.
pub struct Incoming {
    pieces: mpsc::Sender<Bytes>,
    kept: JoinHandle<Result<(Digest, u64), String>>,
}

impl Incoming {
    pub fn begin(files: Arc<dyn FileStore>) -> Self {
        let (pieces, mut coming) = mpsc::channel::<Bytes>(PIECES);
        let kept = tokio::spawn(async move {
            let upload = files.receive(UploadHeader::default()).await;
            let mut upload = upload.map_err(|error| error.to_string())?;
            while let Some(piece) = coming.recv().await {
                upload.write(piece).await.map_err(|error| error.to_string())?;
            }
            // Once this is answered, a majority of the members has all of it on disk.
            upload.finish().await.map_err(|error| error.to_string())
        });
        Incoming { pieces, kept }
    }

    /// The channel for the next piece. If it is closed, `end` returns the reason.
    pub fn pieces(&self) -> mpsc::Sender<Bytes> {
        self.pieces.clone()
    }

    /// Waits until the blob is stored.
    pub async fn end(self) -> Result<Blob, String> {
        drop(self.pieces);
        let kept = self.kept.await.map_err(|error| error.to_string())?;
        kept.map(|(digest, size)| Blob { digest, size })
    }
}

/// A blob that a client is sent.
pub struct Outgoing {
    pub oid: Oid,
    pub tid: Tid,
    pieces: Box<dyn FilePieces>,
}

impl Outgoing {
    pub async fn begin(files: &Arc<dyn FileStore>, oid: Oid, tid: Tid, blob: Blob) -> Result<Self, String> {
        let pieces = files.read(blob.digest, 0).await;
        let pieces = pieces.map_err(|error| error.to_string())?;
        Ok(Outgoing { oid, tid, pieces })
    }

    pub async fn next(&mut self) -> Result<Option<Bytes>, String> {
        self.pieces
            .next()
            .await
            .transpose()
            .map_err(|error| error.to_string())
    }
}

/// Fails if one of the blobs has been deleted, and otherwise postpones their deletion.
pub async fn keep(files: &dyn FileStore, blobs: &[(Oid, Blob)]) -> Result<(), String> {
    for (_, blob) in blobs {
        let kept = files.keep(blob.digest, blob.size).await;
        kept.map_err(|error| {
            format!("a blob is no longer stored; commit within an hour of the first blob: {error}")
        })?;
    }
    Ok(())
}

/// The commands that make the cluster retain a storage's blobs.
pub fn holds(storage: Storage, blobs: &[(Oid, Blob)]) -> Vec<files::Command> {
    let hold = |(_, Blob { digest, size }): &(Oid, Blob)| files::Command::Hold {
        holder: objects::blob_holder(storage, *digest),
        digest: *digest,
        size: *size,
        quota: None,
    };
    blobs.iter().map(hold).collect()
}
