//! Reads a `Data.fs` from its beginning to its end.

use super::header::{self, RecordHeader, TransactionHeader, number};
use super::index::Index;
use super::input::Input;
use super::{Damage, Data, MAGIC, MAGIC_INCREMENT, MAGIC_PYTHON_2, ReadError, Record, Sound, Transaction};
use std::io::{self, Read};

/// Reads transactions from a stream.
///
/// A transaction is known to be whole when [`record`](Reader::record) has returned `None` for it: only then was the length at
/// its end seen. Whoever applies records earlier must be able to take them back.
///
/// Memory: one record, 16 bytes for each record that was read, and 24 for each transaction.
pub struct Reader<R> {
    input: Input<R>,
    index: Index,
    sound: Sound,
    /// The transaction whose records come next.
    open: Option<Open>,
    resolve: Resolve<R>,
}

/// Finds the tid that a record of an object points back to.
type Resolve<R> = fn(&Reader<R>, u64, u64) -> Option<u64>;

struct Open {
    tid: u64,
    status: u8,
    position: u64,
    length: u64,
}

/// The longest beginning of a transaction up to and with the header of its first record.
const LONGEST: usize = header::TRANSACTION + 3 * u16::MAX as usize + header::RECORD;
/// The magic bytes of gzip (RFC 1952, section 2.3.1).
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The window size of the search past damage, in bytes.
const WINDOW: usize = 1 << 19;

impl<R: Read> Reader<R> {
    /// Reads the beginning of the file. An empty one has no transactions.
    pub fn new(source: R) -> Result<Self, ReadError> {
        Self::open(source, &[MAGIC, MAGIC_PYTHON_2], |reader, oid, back| {
            reader.index.tid(oid, back)
        })
    }

    /// Reads the beginning of an increment.
    pub fn increment(source: R) -> Result<Self, ReadError> {
        Self::open(source, &[MAGIC_INCREMENT], |_, _, tid| Some(tid))
    }

    fn open(source: R, accepted: &[&[u8; 4]], resolve: Resolve<R>) -> Result<Self, ReadError> {
        let mut reader = Self::after(source, Sound { tid: 0, end: 0 }, resolve);
        let magic = reader.peek(4)?;
        if magic.starts_with(&GZIP) {
            return Err(ReadError::Compressed);
        }
        if !magic.is_empty() && accepted.iter().all(|accepted| magic != *accepted) {
            return Err(ReadError::Format(magic.escape_ascii().to_string()));
        }
        let length = magic.len();
        reader.input.take(length);
        reader.sound.end = length as u64;
        Ok(reader)
    }

    /// Reads from a source that begins after the transaction `sound`.
    pub(super) fn after(source: R, sound: Sound, resolve: Resolve<R>) -> Self {
        Self {
            input: Input::new(source, sound.end),
            index: Index::default(),
            sound,
            open: None,
            resolve,
        }
    }

    pub(super) fn source(&self) -> &R {
        self.input.source()
    }

    /// The length of the current transaction's records that are still to be read.
    pub fn remaining(&self) -> u64 {
        let end = self
            .open
            .as_ref()
            .map_or(0, |open| open.position.saturating_add(open.length));
        end.saturating_sub(self.input.position())
    }

    /// The next transaction, or `None` at the end of the file. Records of the one before it that were not read are skipped.
    pub fn transaction(&mut self) -> Result<Option<Transaction>, ReadError> {
        loop {
            while self.record()?.is_some() {}
            let Some(transaction) = self.begin()? else {
                return Ok(None);
            };
            // Very old versions of ZODB undid transactions in place.
            if transaction.status != b'u' {
                return Ok(Some(transaction));
            }
        }
    }

    /// The next record of the transaction, or `None` when it is over and was whole.
    pub fn record(&mut self) -> Result<Option<Record>, ReadError> {
        let Some(open) = &self.open else {
            return Ok(None);
        };
        let position = self.input.position();
        let left = open.position.saturating_add(open.length) - position;
        if left == 0 {
            return self.finish().map(|()| None);
        }
        let (tid, transaction) = (open.tid, open.position);
        let Some(header) = self.peek(header::RECORD)?.first_chunk() else {
            return Err(self.cut_off());
        };
        let header = RecordHeader::parse(header);
        if (header.tid, header.transaction, header.version) != (tid, transaction, 0) {
            return Err(self.damaged(Damage::Foreign));
        }
        let data = if header.length == 0 { 8 } else { header.length };
        if data.saturating_add(header::RECORD as u64) > left {
            return Err(self.damaged(Damage::Long));
        }
        if header.previous >= position {
            return Err(self.damaged(Damage::Pointer(header.previous)));
        }
        let data = self.data(&header)?;
        self.index.add(header.oid, position);
        Ok(Some(Record {
            oid: header.oid,
            data,
        }))
    }

    /// Skips damage: to the start of the next transaction, whose position it returns, or to the end of the file.
    ///
    /// The records read from the damaged transaction are void. A later transaction that points back to it is damaged,
    /// too, as is one whose tid is not above that of the last sound transaction.
    pub fn recover(&mut self) -> Result<Option<u64>, ReadError> {
        self.index.abandon();
        self.open = None;
        loop {
            let (position, last) = (self.input.position(), self.sound.tid);
            let window = self.peek(WINDOW)?;
            let over = window.len() < WINDOW;
            let places = if over { window.len() } else { WINDOW - LONGEST };
            let found = (0..places).find(|at| begins(&window[*at..], position + *at as u64, last));
            self.input.take(found.unwrap_or(places));
            match found {
                Some(_) => return Ok(Some(self.input.position())),
                None if over => return Ok(None),
                None => {}
            }
        }
    }

    /// The last whole transaction that was read.
    pub fn sound(&self) -> Sound {
        self.sound
    }

    /// How many bytes of the file were read.
    pub fn position(&self) -> u64 {
        self.input.position()
    }

    pub(super) fn index(&self) -> &Index {
        &self.index
    }

    fn begin(&mut self) -> Result<Option<Transaction>, ReadError> {
        let (position, last) = (self.input.position(), self.sound.tid);
        let bytes = self.peek(header::TRANSACTION)?;
        if bytes.is_empty() {
            return Ok(None);
        }
        let Some(bytes) = bytes.first_chunk() else {
            return Err(self.cut_off());
        };
        let header = TransactionHeader::parse(bytes);
        let (tid, status, length) = (header.tid, header.status, header.length);
        let damage = match status {
            b'c' => return Err(self.unfinished(length)),
            _ if tid <= last => Some(Damage::Order { tid, last }),
            b' ' | b'p' | b'u' if length < header.whole() as u64 => Some(Damage::Short(length)),
            b' ' | b'p' | b'u' => None,
            _ => Some(Damage::Status(status)),
        };
        if let Some(damage) = damage {
            return Err(self.damaged(damage));
        }
        let bytes = self.peek(header.whole())?;
        if bytes.len() < header.whole() {
            return Err(self.cut_off());
        }
        let [user, description, _] = header.texts.map(usize::from);
        let (user, rest) = bytes[header::TRANSACTION..].split_at(user);
        let (description, extension) = rest.split_at(description);
        let transaction = Transaction {
            tid,
            status,
            user: user.to_vec(),
            description: description.to_vec(),
            extension: extension.to_vec(),
        };
        self.input.take(header.whole());
        self.open = Some(Open {
            tid,
            status,
            position,
            length,
        });
        Ok(Some(transaction))
    }

    /// Reads a record whose header was peeked at.
    fn data(&mut self, header: &RecordHeader) -> Result<Data, ReadError> {
        if header.length > 0 {
            self.input.take(header::RECORD);
            let data = self
                .input
                .read(header.length)
                .map_err(|source| self.failed(source))?;
            if data.len() as u64 != header.length {
                return Err(self.cut_off());
            }
            return Ok(Data::Bytes(data.into()));
        }
        let bytes = self.peek(header::RECORD + 8)?;
        if bytes.len() < header::RECORD + 8 {
            return Err(self.cut_off());
        }
        let data = match number(&bytes[header::RECORD..]) {
            0 => Data::Gone,
            back => match (self.resolve)(self, header.oid, back) {
                Some(tid) => Data::Same(tid),
                None => return Err(self.damaged(Damage::Pointer(back))),
            },
        };
        self.input.take(header::RECORD + 8);
        Ok(data)
    }

    /// Checks the length at the end of the transaction.
    fn finish(&mut self) -> Result<(), ReadError> {
        let Some(end) = self.peek(8)?.first_chunk().copied().map(u64::from_be_bytes) else {
            return Err(self.cut_off());
        };
        if let Some(begin) = self.open.as_ref().map(|open| open.length)
            && begin != end
        {
            return Err(self.damaged(Damage::Length { begin, end }));
        }
        self.input.take(8);
        if let Some(open) = self.open.take() {
            match open.status {
                b'u' => self.index.abandon(),
                _ => self.index.finish(open.tid, open.position),
            }
            self.sound = Sound {
                tid: open.tid,
                end: self.input.position(),
            };
        }
        Ok(())
    }

    /// The error for a transaction that was voted for, but never finished. Such a one can only be the last.
    fn unfinished(&mut self, length: u64) -> ReadError {
        let position = self.input.position();
        let followed = self.input.skip(length.saturating_add(8));
        let followed = followed.and_then(|whole| Ok(whole && !self.input.peek(1)?.is_empty()));
        let sound = self.sound;
        match followed {
            Ok(true) => ReadError::Damaged {
                position,
                damage: Damage::Unfinished,
                sound,
            },
            Ok(false) => ReadError::CutOff { position, sound },
            Err(source) => self.failed(source),
        }
    }

    fn peek(&mut self, count: usize) -> Result<&[u8], ReadError> {
        let position = self.input.position();
        let bytes = self.input.peek(count);
        bytes.map_err(|source| ReadError::Io { position, source })
    }

    fn failed(&self, source: io::Error) -> ReadError {
        ReadError::Io {
            position: self.input.position(),
            source,
        }
    }

    fn cut_off(&self) -> ReadError {
        let position = self
            .open
            .as_ref()
            .map_or(self.input.position(), |open| open.position);
        ReadError::CutOff {
            position,
            sound: self.sound,
        }
    }

    fn damaged(&self, damage: Damage) -> ReadError {
        ReadError::Damaged {
            position: self.input.position(),
            damage,
            sound: self.sound,
        }
    }
}

/// Whether a transaction after `last` begins with these bytes, which are at `position`.
///
/// Its first record repeats the tid and the position, so that other data hardly look like it.
fn begins(bytes: &[u8], position: u64, last: u64) -> bool {
    // Most places fail here.
    if !matches!(bytes.get(16), Some(b' ' | b'p')) || bytes[8] != 0 {
        return false;
    }
    let Some(header) = bytes.first_chunk().map(TransactionHeader::parse) else {
        return false;
    };
    let rest = bytes.get(header.whole()..).unwrap_or_default();
    if header.tid <= last || header.length < header.whole() as u64 {
        return false;
    }
    if header.length == header.whole() as u64 {
        return rest.first_chunk().copied().map(u64::from_be_bytes) == Some(header.length);
    }
    rest.first_chunk()
        .map(RecordHeader::parse)
        .is_some_and(|record| (record.tid, record.transaction, record.version) == (header.tid, position, 0))
}
