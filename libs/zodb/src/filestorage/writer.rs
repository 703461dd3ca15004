//! Writes a `Data.fs`.

use super::header::{RecordHeader, TransactionHeader};
use super::index::Index;
use super::{Data, MAGIC, MAGIC_INCREMENT, Record, Transaction, WriteError};
use std::collections::HashMap;
use std::io::Write;

/// Writes transactions to a stream, byte by byte as FileStorage does if nothing is packed.
///
/// It writes small pieces: give it a [`BufWriter`](std::io::BufWriter) if they are expensive. After an error the file is not
/// usable.
///
/// Memory: 16 bytes for each record that was written, 24 for each transaction, and about 40 for each object.
pub struct Writer<W> {
    output: W,
    is_increment: bool,
    position: u64,
    index: Index,
    /// The position of each object's last record in a whole transaction.
    latest: HashMap<u64, u64>,
    /// The last transaction, which may be under way.
    tid: u64,
    /// The position of that transaction.
    transaction: u64,
    /// Its length without the last 8 bytes.
    length: u64,
    /// How many bytes of records it still needs.
    left: u64,
}

impl<W: Write> Writer<W> {
    /// Writes the beginning of the file.
    pub fn new(output: W) -> Result<Self, WriteError> {
        Self::open(output, MAGIC)
    }

    /// Writes the beginning of an increment.
    pub fn increment(output: W) -> Result<Self, WriteError> {
        Self::open(output, MAGIC_INCREMENT)
    }

    fn open(mut output: W, magic: &[u8; 4]) -> Result<Self, WriteError> {
        output.write_all(magic)?;
        let position = magic.len() as u64;
        Ok(Self {
            output,
            is_increment: magic == MAGIC_INCREMENT,
            position,
            index: Index::default(),
            latest: HashMap::new(),
            tid: 0,
            transaction: position,
            length: 0,
            left: 0,
        })
    }

    /// Writes a whole transaction.
    pub fn write(&mut self, transaction: &Transaction, records: &[Record]) -> Result<(), WriteError> {
        self.begin(transaction, records.iter().map(Record::length).sum())?;
        records.iter().try_for_each(|record| self.record(record))?;
        self.finish()
    }

    /// Begins a transaction whose records will have `length` bytes: the sum of their [`Record::length`].
    pub fn begin(&mut self, transaction: &Transaction, length: u64) -> Result<(), WriteError> {
        let Transaction {
            tid,
            status,
            user,
            description,
            extension,
        } = transaction;
        if *tid <= self.tid {
            return Err(WriteError::Order {
                tid: *tid,
                last: self.tid,
            });
        }
        if !matches!(status, b' ' | b'p') {
            return Err(WriteError::Status(*status));
        }
        let text = |field, text: &[u8]| {
            let length = text.len();
            u16::try_from(length).map_err(|_| WriteError::Metadata { field, length })
        };
        let texts = [
            text("user", user)?,
            text("description", description)?,
            text("extension", extension)?,
        ];
        let mut header = TransactionHeader {
            tid: *tid,
            length: 0,
            status: *status,
            texts,
        };
        header.length = header.whole() as u64 + length;
        self.tid = *tid;
        self.transaction = self.position;
        self.length = header.length;
        self.left = length;
        for part in [&header.bytes(), user, description, extension] {
            self.put(part)?;
        }
        Ok(())
    }

    /// Writes a record of the transaction that was begun.
    pub fn record(&mut self, record: &Record) -> Result<(), WriteError> {
        let Record { oid, data } = record;
        let left = self.left.checked_sub(record.length());
        self.left = left.ok_or(WriteError::Length(self.tid))?;
        let (data, back) = match data {
            Data::Bytes(data) if data.is_empty() => return Err(WriteError::Empty(*oid)),
            Data::Bytes(data) => (&data[..], None),
            Data::Same(tid) if self.is_increment => (&[][..], Some(*tid)),
            Data::Same(tid) => {
                let missing = WriteError::Missing { oid: *oid, tid: *tid };
                (&[][..], Some(self.index.position(*oid, *tid).ok_or(missing)?))
            }
            Data::Gone => (&[][..], Some(0)),
        };
        let header = RecordHeader {
            oid: *oid,
            tid: self.tid,
            previous: self.latest.get(oid).copied().unwrap_or(0),
            transaction: self.transaction,
            version: 0,
            length: data.len() as u64,
        };
        self.index.add(*oid, self.position);
        self.put(&header.bytes())?;
        self.put(back.map(u64::to_be_bytes).as_ref().map_or(data, |back| back))
    }

    /// Ends the transaction.
    pub fn finish(&mut self) -> Result<(), WriteError> {
        if self.left > 0 {
            return Err(WriteError::Length(self.tid));
        }
        self.put(&self.length.to_be_bytes())?;
        // Records of one transaction do not point at each other, and of several for an object the last one counts.
        self.latest.extend(self.index.under_way().iter().copied());
        self.index.finish(self.tid, self.transaction);
        Ok(())
    }

    /// How many bytes were written.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The stream, which is not flushed.
    pub fn into_inner(self) -> W {
        self.output
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        self.output.write_all(bytes)?;
        self.position += bytes.len() as u64;
        Ok(())
    }
}
