//! Errors in reading and writing a `Data.fs`.

use std::fmt;
use std::io;

/// Why a file cannot be read further.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot read the Data.fs file at byte {position}: {source}")]
    Io { position: u64, source: io::Error },
    #[error("not a Data.fs file: expected the header FS21 or FS30, found `{0}`")]
    Format(String),
    /// The file is compressed, as `repozo` optionally writes it.
    #[error("the file is compressed with gzip; decompress it with `gunzip` first")]
    Compressed,
    /// The file ends within a transaction: a crash or a running commit leaves such files, and ZODB ignores the rest.
    #[error("the file is truncated in the transaction that starts at byte {position}; {sound}")]
    CutOff { position: u64, sound: Sound },
    /// There may be sound transactions behind it, which [`Reader::recover`](super::Reader::recover) finds.
    #[error("corrupt data at byte {position}: {damage}; {sound}")]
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
            0 => write!(f, "there is no valid transaction before this point"),
            tid => write!(
                f,
                "the last valid transaction is {tid:016x}, which ends at byte {}",
                self.end
            ),
        }
    }
}

/// A violation of the format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("transaction {tid:016x} follows {last:016x}, but transaction IDs must increase")]
    Order { tid: u64, last: u64 },
    #[error("invalid transaction status `{}` (expected a space or `p`)", .0.escape_ascii())]
    Status(u8),
    #[error("an unfinished transaction is followed by other transactions")]
    Unfinished,
    #[error("transaction is shorter than its header ({0} bytes)")]
    Short(u64),
    #[error("transaction length mismatch: {begin} in the header, {end} in the trailer")]
    Length { begin: u64, end: u64 },
    #[error("a record's header does not match the transaction that contains it")]
    Foreign,
    #[error("a record extends past the end of its transaction")]
    Long,
    #[error(
        "an object record refers to an earlier revision at byte {0}, but there is no revision of that \
         object there"
    )]
    Pointer(u64),
}

/// Why something cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("cannot write the Data.fs file")]
    Io(#[from] io::Error),
    #[error("transaction {field} too long: {length} bytes (maximum 65535)")]
    Metadata { field: &'static str, length: usize },
    #[error("transaction {tid:016x} cannot follow {last:016x}: transaction IDs must increase")]
    Order { tid: u64, last: u64 },
    #[error("invalid transaction status `{}` (expected a space or `p`)", .0.escape_ascii())]
    Status(u8),
    #[error("the records of transaction {0:016x} do not match its declared length")]
    Length(u64),
    #[error("object {0:016x} is empty, which the Data.fs format does not support")]
    Empty(u64),
    #[error("object {oid:016x} refers back to transaction {tid:016x}, which does not contain that object")]
    Missing { oid: u64, tid: u64 },
}
