//! The hash of the whole state, which the trailer of a backup has.

/// The first byte of a key names its table. These are part of the stored format and never change.
pub mod table {
    pub const SYSTEM: u8 = 0x01;
    pub const JOURNAL: u8 = 0x02;
    pub const BASE: u8 = 0x7f;
}

/// Hashes rows, which must come in key order. It skips the rows that each node compacts on its own schedule.
#[derive(Debug, Clone)]
pub struct StateHasher {
    journal_floor: [u8; 8],
    rows: crc32fast::Hasher,
    framed: crc32fast::Hasher,
}

impl StateHasher {
    pub fn new(journal_floor: u64) -> Self {
        StateHasher {
            journal_floor: journal_floor.to_be_bytes(),
            rows: crc32fast::Hasher::new(),
            framed: crc32fast::Hasher::new_with_initial(table::SYSTEM.into()),
        }
    }

    pub fn row(&mut self, key: &[u8], value: &[u8]) {
        match key {
            [table::BASE, ..] => return,
            [table::JOURNAL, revision @ ..] if revision < self.journal_floor.as_slice() => return,
            _ => {}
        }
        self.framed.update(&(key.len() as u32).to_be_bytes());
        for part in [key, value] {
            self.rows.update(part);
            self.framed.update(part);
        }
    }

    pub fn finish(self) -> u64 {
        u64::from(self.rows.finalize()) << 32 | u64::from(self.framed.finalize())
    }
}
