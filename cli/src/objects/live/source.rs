//! Cuts a `Data.fs` that is in use into increments.

use super::super::blobs::{self, BlobFile};
use super::super::data_fs::failed;
use super::Options;
use crate::shell::{Failure, Result};
use onward_zodb::filestorage::{self, Data, ReadError, Reader, Record, Sound, Writer};
use onward_zodb::records::{BLOB, class_name};
use std::fs::{File, TryLockError};
use std::io::{self, BufWriter, Read};
use tempfile::NamedTempFile;

/// An increment ends with the transaction that reaches one of these. They bound what an interrupted run can leave incomplete.
const INCREMENT_BYTES: u64 = 16 << 20;
const INCREMENT_BLOBS: usize = 256;

pub(super) struct Source<'a> {
    options: &'a Options,
    file: File,
    /// The last transaction that was imported, and the position after it in `file`.
    pub(super) last: Sound,
}

pub(super) struct Increment {
    pub(super) file: NamedTempFile,
    pub(super) transactions: u64,
    pub(super) blobs: Vec<BlobFile>,
    pub(super) last: Sound,
    /// Why the next transaction cannot be read.
    pub(super) obstacle: Option<ReadError>,
}

fn temporary(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!(
        "cannot write a temporary file in {}: {error}",
        std::env::temp_dir().display()
    ))
}

impl<'a> Source<'a> {
    /// Continues after the last transaction whose tid is at most `tid`.
    pub(super) fn open(options: &'a Options, tid: u64) -> Result<Self> {
        let path = &options.file;
        let file = File::open(path).map_err(|error| failed(path, error))?;
        // FileStorage locks another file, so this excludes only other imports.
        if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(failed(
                path,
                "another import is following this file; stop it first",
            ));
        }
        let size = file.metadata().map_err(|error| failed(path, error))?.len();
        let last = filestorage::locate(&file, size, tid).map_err(|error| failed(path, error))?;
        Ok(Source { options, file, last })
    }

    /// Opens the file that has replaced the one in which `tid` was imported. A pack may have removed that transaction, but a file
    /// that was restored from a backup must not pass for a packed one.
    pub(super) fn after_pack(options: &'a Options, tid: u64) -> Result<Self> {
        let source = Source::open(options, tid)?;
        let before = filestorage::rewind(&source.file, source.last, 0);
        let nearest = before.and_then(|before| filestorage::resume(&source.file, before).transaction());
        if source.last.tid == tid || nearest.is_ok_and(|it| it.is_some_and(|it| it.status == b'p')) {
            return Ok(source);
        }
        Err(failed(
            &options.file,
            format!(
                "the file was replaced by one that lacks transaction {tid:016x}; import into a new storage"
            ),
        ))
    }

    /// The number of bytes after the last imported transaction.
    pub(super) fn backlog(&self) -> u64 {
        self.file
            .metadata()
            .map_or(0, |it| it.len().saturating_sub(self.last.end))
    }

    /// Whether a pack has put another file in its place.
    pub(super) fn is_replaced(&self) -> bool {
        let own = self.file.try_clone().and_then(same_file::Handle::from_file);
        same_file::Handle::from_path(&self.options.file)
            .is_ok_and(|current| own.is_ok_and(|own| own != current))
    }

    /// The file of a record's blob. It is looked for regardless of the class, which an undo or an encrypted record does not show.
    fn blob(&self, record: &Record, tid: u64) -> Result<Option<BlobFile>> {
        let Options {
            blobs: directory,
            without_blobs,
            file,
            ..
        } = self.options;
        let revision = (record.oid, tid);
        let path = directory
            .as_ref()
            .and_then(|directory| blobs::find(directory, revision));
        let is_blob =
            || matches!(&record.data, Data::Bytes(data) if class_name(data).is_ok_and(|class| class == BLOB));
        if path.is_none() && !without_blobs && is_blob() {
            let place = directory
                .as_ref()
                .map(|it| format!(" from {}", it.display()))
                .unwrap_or_default();
            return Err(failed(
                file,
                format!(
                    "the blob of object {:016x} in transaction {tid:016x} is missing{place}; pass the original storage's `blob-dir` as `--blobs DIR`, or ignore missing blobs with `--without-blobs`",
                    record.oid
                ),
            ));
        }
        Ok(path.map(|path| (path, revision)))
    }

    /// The blobs that an interrupted run may not have uploaded after it had imported their transactions.
    pub(super) fn recent_blobs(&self) -> Result<Vec<BlobFile>> {
        let unreadable = |error| failed(&self.options.file, error);
        let start = filestorage::rewind(&self.file, self.last, INCREMENT_BYTES).map_err(unreadable)?;
        let mut reader = filestorage::resume(&self.file, start);
        let mut blobs = Vec::new();
        while reader.sound().end < self.last.end
            && let Some(transaction) = reader.transaction().map_err(unreadable)?
        {
            blobs.drain(..blobs.len().saturating_sub(INCREMENT_BLOBS));
            while let Some(record) = reader.record().map_err(unreadable)? {
                blobs.extend(self.blob(&record, transaction.tid)?);
            }
        }
        Ok(blobs)
    }

    /// The next committed transactions, of which there may be none.
    pub(super) fn increment(&self) -> Result<Increment> {
        let file = NamedTempFile::new().map_err(temporary)?;
        let mut writer =
            Writer::increment(BufWriter::new(file.reopen().map_err(temporary)?)).map_err(temporary)?;
        let mut increment = Increment {
            file,
            transactions: 0,
            blobs: Vec::new(),
            last: self.last,
            obstacle: None,
        };
        let mut reader = filestorage::resume(&self.file, self.last);
        let mut length = writer.position();
        while increment.last.end - self.last.end < INCREMENT_BYTES && increment.blobs.len() < INCREMENT_BLOBS
        {
            match self.copy(&mut reader, &mut writer) {
                Ok(Some(blobs)) => increment.blobs.extend(blobs),
                Ok(None) => break,
                Err(CopyError::Other(failure)) => return Err(failure),
                Err(CopyError::Read(error)) => {
                    increment.obstacle = Some(error);
                    break;
                }
            }
            increment.transactions += 1;
            increment.last = reader.sound();
            length = writer.position();
        }
        // The writer may have part of the transaction that could not be read.
        let written = writer.into_inner().into_inner().map_err(temporary)?;
        written.set_len(length).map_err(temporary)?;
        Ok(increment)
    }

    /// Copies one transaction, and returns its blobs.
    fn copy(
        &self,
        reader: &mut Reader<impl Read>,
        writer: &mut Writer<impl io::Write>,
    ) -> std::result::Result<Option<Vec<BlobFile>>, CopyError> {
        let unwritable = |error| {
            CopyError::Other(match error {
                filestorage::WriteError::Io(error) => temporary(error),
                error => failed(&self.options.file, error),
            })
        };
        let Some(transaction) = reader.transaction().map_err(CopyError::Read)? else {
            return Ok(None);
        };
        let mut blobs = Vec::new();
        writer
            .begin(&transaction, reader.remaining())
            .map_err(unwritable)?;
        while let Some(record) = reader.record().map_err(CopyError::Read)? {
            blobs.extend(self.blob(&record, transaction.tid).map_err(CopyError::Other)?);
            writer.record(&record).map_err(unwritable)?;
        }
        writer.finish().map_err(unwritable)?;
        Ok(Some(blobs))
    }
}

enum CopyError {
    Read(ReadError),
    Other(Failure),
}
