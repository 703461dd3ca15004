//! `Data.fs`, the file that ZODB's FileStorage appends transactions to.
//!
//! All numbers are big-endian. The file begins with `FS21` (written by Python 2) or `FS30`, then come transactions:
//!
//! | bytes | of a transaction |
//! |---|---|
//! | 8 | tid |
//! | 8 | length without the last 8 bytes |
//! | 1 | status |
//! | 2 + 2 + 2 | lengths of user, description and extension, which follow |
//! | | records |
//! | 8 | the length again |
//!
//! | bytes | of a record |
//! |---|---|
//! | 8 + 8 | oid, tid |
//! | 8 | position of the object's previous record, or 0 |
//! | 8 | position of the transaction |
//! | 2 | 0 |
//! | 8 | length of the data, which follow |
//! | 8 | only without data: position of the record that has them, or 0 if the object is gone |
//!
//! A transaction may have several records of one object. The last one counts, and pointers lead to it.
//!
//! An *increment* is Onward's format for transactions that continue an earlier import. It begins with `FSI1`, and a record
//! without data has the tid of the record that has them, because that record need not be in the increment.

mod error;
mod header;
mod index;
mod input;
mod reader;
mod summary;
mod tail;
mod writer;

pub use error::{Damage, ReadError, Sound, WriteError};
pub use reader::Reader;
pub use summary::{Class, Summary, summarize};
pub use tail::{locate, resume, rewind};
pub use writer::Writer;

use bytes::Bytes;

/// The metadata of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    pub tid: u64,
    /// A space, or `p` if it was packed and cannot be undone.
    pub status: u8,
    /// At most 65535 bytes, as the two that follow. UTF-8 by custom only.
    pub user: Vec<u8>,
    pub description: Vec<u8>,
    /// The pickle of a dict, or nothing.
    pub extension: Vec<u8>,
}

/// A transaction's change to one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub oid: u64,
    pub data: Data,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Data {
    /// The object's new pickles. Never empty.
    Bytes(Bytes),
    /// The data that the transaction with this tid wrote to the object; undo writes such records.
    Same(u64),
    /// The object was deleted, or its creation undone.
    Gone,
}

impl Record {
    /// The bytes that the record takes in the file.
    pub fn length(&self) -> u64 {
        let data = match &self.data {
            Data::Bytes(data) => data.len() as u64,
            Data::Same(_) | Data::Gone => 8,
        };
        header::RECORD as u64 + data
    }
}

/// The first bytes of the file.
const MAGIC: &[u8; 4] = b"FS30";
const MAGIC_PYTHON_2: &[u8; 4] = b"FS21";
const MAGIC_INCREMENT: &[u8; 4] = b"FSI1";
