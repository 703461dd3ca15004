//! Reading content, also while it still comes in.

use crate::incoming::{blocking, failed};
use bytes::Bytes;
use onward_node::FilesError;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use tokio::sync::watch;

/// How much is read at a time.
const PIECE_BYTES: u64 = 512 << 10;

#[derive(Debug, Clone)]
pub(crate) struct Source {
    file: Arc<File>,
    pub(crate) size: u64,
    written: watch::Receiver<u64>,
}

impl Source {
    pub(crate) fn whole(file: File, size: u64) -> Self {
        Source::growing(file, size, watch::channel(size).1)
    }

    /// The source of an upload that will have this size; `written` has the bytes so far.
    pub(crate) fn growing(file: File, size: u64, written: watch::Receiver<u64>) -> Self {
        Source {
            file: Arc::new(file),
            size,
            written,
        }
    }

    /// Ends the content early.
    pub(crate) fn truncate(&mut self, size: u64) {
        self.size = self.size.min(size);
    }

    /// The bytes from an offset on, once there are any; `None` at the end.
    pub(crate) async fn piece(&mut self, from: u64) -> Result<Option<Bytes>, FilesError> {
        if from >= self.size {
            return Ok(None);
        }
        let written = self.written.wait_for(|written| *written > from).await;
        let written = *written.map_err(|_| FilesError::Io("the upload was interrupted".to_owned()))?;
        let length = PIECE_BYTES.min(written.min(self.size) - from) as usize;
        let file = Arc::clone(&self.file);
        let read = move || {
            let mut piece = vec![0; length];
            let read = file.read_exact_at(&mut piece, from);
            read.map(|()| Some(piece.into())).map_err(|error| failed(&error))
        };
        blocking(read).await
    }
}
