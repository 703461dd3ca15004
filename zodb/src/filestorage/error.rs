//! Errors in reading and writing a `Data.fs`.

use std::fmt;
use std::io;

/// Why a file cannot be read further.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("byte {position} cannot be read: {source}")]
    Io { position: u64, source: io::Error },
    #[error("the data begin with `{0}`, but a Data.fs with FS21 or FS30")]
    Format(String),
    /// The file is compressed, as `repozo` optionally writes it.
    #[error("the data are compressed with gzip: decompress them first, with `gunzip`")]
    Compressed,
    /// The file ends within a transaction: a crash or a running commit leaves such files, and ZODB ignores the rest.
    #[error("the file ends before its last transaction does, which begins at byte {position}; {sound}")]
    CutOff { position: u64, sound: Sound },
    /// There may be sound transactions behind it, which [`Reader::recover`](super::Reader::recover) finds.
    #[error("byte {position}: {damage}; {sound}")]
    Damaged {
        position: u64,
        damage: Damage,
        sound: Sound,
    },
}

/// The last whole transaction of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sound {
    /// 0 if there is none.
    pub tid: u64,
    /// The position where it ends.
    pub end: u64,
}

impl fmt::Display for Sound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.tid {
            0 => write!(f, "no transaction before it is sound"),
            tid => write!(
                f,
                "the last sound transaction is {tid:016x}, which ends at byte {}",
                self.end
            ),
        }
    }
}

/// A violation of the format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("the transaction {tid:016x} follows {last:016x}, but tids must grow")]
    Order { tid: u64, last: u64 },
    #[error("a transaction has the status `{}`, which must be a space or p", .0.escape_ascii())]
    Status(u8),
    #[error("a transaction was never finished, but others follow it")]
    Unfinished,
    #[error("a transaction is {0} bytes long, which is less than its header")]
    Short(u64),
    #[error("the transaction's length at its end is {end}, but {begin} at its beginning")]
    Length { begin: u64, end: u64 },
    #[error("a record does not say that it belongs to the transaction around it")]
    Foreign,
    #[error("a record is longer than what is left of its transaction")]
    Long,
    #[error("a record points back to byte {0}, where no earlier record of the object is")]
    Pointer(u64),
}

/// Why something cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("writing the Data.fs failed")]
    Io(#[from] io::Error),
    #[error("the {field} of a transaction has {length} bytes, but at most 65535 fit")]
    Metadata { field: &'static str, length: usize },
    #[error("the transaction {tid:016x} cannot follow {last:016x}: tids must grow")]
    Order { tid: u64, last: u64 },
    #[error("the transaction has the status `{}`, which must be a space or p", .0.escape_ascii())]
    Status(u8),
    #[error("the records of transaction {0:016x} do not have the length that was announced for them")]
    Length(u64),
    #[error("the object {0:016x} has empty data, which a Data.fs cannot hold")]
    Empty(u64),
    #[error(
        "the object {oid:016x} is to be the same as in transaction {tid:016x}, which has no record of it"
    )]
    Missing { oid: u64, tid: u64 },
}
