use super::{
    FRAME_BYTES_MAX, FRAME_HEAD_BYTES, Header, MAGIC, PREFIX_BYTES, ROW_HEAD_BYTES, StateHasher, Trailer,
    VERSION, checksum, kind,
};

/// Why bytes are not a whole backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The file does not begin like a backup.
    #[error("not a backup file: the `ONWARDBK` header is missing")]
    NotABackup,
    /// A later release wrote it.
    #[error("the backup uses format {found}, but this version supports up to {VERSION}; upgrade Onward")]
    Version {
        /// The version that was found.
        found: u32,
    },
    /// It ends too early.
    #[error("the backup is truncated after {bytes} bytes")]
    Cut { bytes: u64 },
    /// The file has bytes after the backup's end.
    #[error("unexpected data after the end of the backup at byte {offset}")]
    Trailing { offset: u64 },
    /// A frame is not as it was written.
    #[error("the backup is corrupt: checksum mismatch in frame {frame} at byte {offset}")]
    Checksum { frame: u64, offset: u64 },
    /// An invalid frame.
    #[error("the backup is corrupt: frame {frame} at byte {offset} {what}")]
    Frame {
        frame: u64,
        offset: u64,
        /// The defect of the frame.
        what: String,
    },
    /// Rows are missing or too many.
    #[error("the backup is corrupt: expected {said} rows, found {found}")]
    Rows {
        /// Counted.
        found: u64,
        /// According to the trailer.
        said: u64,
    },
    /// The rows are not those that were written.
    #[error("the backup is corrupt: expected state hash {said}, found {found}")]
    Hash {
        /// Computed.
        found: String,
        /// According to the trailer.
        said: String,
    },
}

/// A key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// A part of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// The first part.
    Header(Header),
    /// Some rows, in the order of their keys.
    Rows(Vec<Row>),
    /// The last part: the rows were those that were written.
    Trailer(Trailer),
}

/// The summary of a whole backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    pub header: Header,
    pub trailer: Trailer,
    pub bytes: u64,
}

/// Reads a backup from pieces of any length, and checks all of it on the way.
#[derive(Default)]
pub struct Reader {
    /// Bytes that were fed and not yet consumed.
    buffer: Vec<u8>,
    /// Where in `buffer` to go on.
    at: usize,
    /// Where in the file `buffer` begins.
    offset: u64,
    frames: u64,
    header: Option<(Header, StateHasher)>,
    rows: u64,
    last_key: Option<Vec<u8>>,
    trailer: Option<Trailer>,
}

impl Reader {
    /// A reader at the start of a backup.
    pub fn new() -> Reader {
        Reader::default()
    }

    /// Takes the next piece.
    pub fn feed(&mut self, piece: &[u8]) {
        self.buffer.drain(..self.at);
        self.offset += self.at as u64;
        self.at = 0;
        self.buffer.extend_from_slice(piece);
    }

    /// The header, once it was read.
    pub fn header(&self) -> Option<&Header> {
        self.header.as_ref().map(|(header, _)| header)
    }

    /// How many rows were read.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The next part; `None` where more must be fed first.
    pub fn next_part(&mut self) -> Result<Option<Part>, Damage> {
        if self.frames == 0 && self.offset == 0 && self.at == 0 && !self.prefix()? {
            return Ok(None);
        }
        let unread = &self.buffer[self.at..];
        if self.trailer.is_some() {
            let offset = self.position();
            return match unread.is_empty() {
                true => Ok(None),
                false => Err(Damage::Trailing { offset }),
            };
        }
        let Some((head, rest)) = unread.split_at_checked(FRAME_HEAD_BYTES) else {
            return Ok(None);
        };
        let number = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("4 bytes"));
        let (kind, length, crc) = (head[0], number(1) as usize, number(5));
        if length > FRAME_BYTES_MAX {
            return Err(self.frame_damage(format!(
                "declares a length of {length} bytes (maximum {FRAME_BYTES_MAX})"
            )));
        }
        let Some(body) = rest.get(..length) else {
            return Ok(None);
        };
        if checksum(self.frames, kind, body) != crc {
            return Err(Damage::Checksum {
                frame: self.frames,
                offset: self.position(),
            });
        }
        let body = body.to_vec();
        let part = self.take(kind, &body)?;
        self.at += FRAME_HEAD_BYTES + length;
        self.frames += 1;
        Ok(Some(part))
    }

    /// The summary, once all bytes were fed and every part taken.
    pub fn finish(self) -> Result<Summary, Damage> {
        match (self.header, self.trailer) {
            (Some((header, _)), Some(trailer)) => Ok(Summary {
                header,
                trailer,
                bytes: self.offset + self.buffer.len() as u64,
            }),
            _ => {
                let bytes = self.offset + self.buffer.len() as u64;
                let begins_well = self.offset > 0 || MAGIC.starts_with(first(&self.buffer, MAGIC.len()));
                Err(match begins_well && bytes > 0 {
                    true => Damage::Cut { bytes },
                    false => Damage::NotABackup,
                })
            }
        }
    }

    fn position(&self) -> u64 {
        self.offset + self.at as u64
    }

    fn frame_damage(&self, what: impl Into<String>) -> Damage {
        Damage::Frame {
            frame: self.frames,
            offset: self.position(),
            what: what.into(),
        }
    }

    /// Checks the bytes before the first frame; `false` if more must be fed first.
    fn prefix(&mut self) -> Result<bool, Damage> {
        if !MAGIC.starts_with(first(&self.buffer, MAGIC.len())) {
            return Err(Damage::NotABackup);
        }
        let Some(version) = self.buffer.get(MAGIC.len()..PREFIX_BYTES) else {
            return Ok(false);
        };
        let found = u32::from_le_bytes(version.try_into().expect("4 bytes"));
        if found != VERSION {
            return Err(Damage::Version { found });
        }
        self.at = PREFIX_BYTES;
        Ok(true)
    }

    fn take(&mut self, kind: u8, body: &[u8]) -> Result<Part, Damage> {
        match (kind, self.frames) {
            (kind::HEADER, 0) => {
                let header: Header = self.json(body)?;
                let hasher = StateHasher::new(header.journal_floor);
                self.header = Some((header.clone(), hasher));
                Ok(Part::Header(header))
            }
            (kind::ROWS, 1..) => self.take_rows(body).map(Part::Rows),
            (kind::TRAILER, 1..) => self.take_trailer(body).map(Part::Trailer),
            _ => Err(self.frame_damage(format!("has unexpected type {kind}"))),
        }
    }

    fn json<T: serde::de::DeserializeOwned>(&self, body: &[u8]) -> Result<T, Damage> {
        serde_json::from_slice(body).map_err(|error| self.frame_damage(format!("cannot be decoded: {error}")))
    }

    fn take_rows(&mut self, mut body: &[u8]) -> Result<Vec<Row>, Damage> {
        let mut rows = Vec::new();
        while !body.is_empty() {
            let Some((key, value, rest)) = split_row(body) else {
                return Err(self.frame_damage("contains a truncated row"));
            };
            body = rest;
            if self.last_key.as_deref().is_some_and(|last| last >= key) {
                return Err(self.frame_damage(format!("contains an out-of-order row (key {key:02x?})")));
            }
            let (_, hasher) = self.header.as_mut().expect("a header comes before rows");
            hasher.row(key, value);
            self.rows += 1;
            self.last_key = Some(key.to_vec());
            rows.push((key.to_vec(), value.to_vec()));
        }
        Ok(rows)
    }

    fn take_trailer(&mut self, body: &[u8]) -> Result<Trailer, Damage> {
        let trailer: Trailer = self.json(body)?;
        let said = trailer.rows;
        if said != self.rows {
            let found = self.rows;
            return Err(Damage::Rows { found, said });
        }
        let (_, hasher) = self.header.as_ref().expect("a header comes before a trailer");
        let found = format!("{:016x}", hasher.clone().finish());
        if found != trailer.state_hash {
            let said = trailer.state_hash;
            return Err(Damage::Hash { found, said });
        }
        self.trailer = Some(trailer.clone());
        Ok(trailer)
    }
}

fn first(bytes: &[u8], count: usize) -> &[u8] {
    &bytes[..bytes.len().min(count)]
}

fn split_row(body: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (head, rest) = body.split_at_checked(ROW_HEAD_BYTES)?;
    let length = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("4 bytes")) as usize;
    let (key, rest) = rest.split_at_checked(length(0))?;
    let (value, rest) = rest.split_at_checked(length(4))?;
    Some((key, value, rest))
}
