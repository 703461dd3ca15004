//! The format of backup files, and the files and app data that a backup refers to.

use crate::digest::Digest;
use std::collections::BTreeSet;

pub use onward_formats::backup::{
    Damage, Header, MAGIC, Part, Reader, Row, Summary, Trailer, VERSION, Writer, files_folder,
};

/// The first byte of a key, which names its table. These are part of the stored format and never change.
mod table {
    pub(super) const APPS: u8 = 0x40;
    pub(super) const APP_DATA: u8 = 0x49;
    pub(super) const PRIVATE_PORTS: u8 = 0x4e;
    pub(super) const APP_BACKUPS: u8 = 0x4f;
    pub(super) const FILE_CONTENT: u8 = 0x61;
    pub(super) const WAL_FLUSHES: u8 = 0xd7;
}

/// The first byte of a value, which is the version of its encoding.
const VALUE_VERSION: u8 = 1;

/// The files and the app data that the rows of a backup refer to.
#[derive(Debug, Default)]
pub struct Contents {
    files: Vec<(Digest, u64)>,
    apps: BTreeSet<String>,
    apps_with_data: BTreeSet<String>,
    apps_with_backup: BTreeSet<String>,
    ports: BTreeSet<String>,
    unflushed: Vec<String>,
}

impl Contents {
    /// Records one row.
    pub fn add(&mut self, (key, value): &Row) {
        match key.as_slice() {
            // The value starts with the size of the file.
            [table::FILE_CONTENT, digest @ ..] => {
                let digest = digest.first_chunk().copied().map(Digest);
                self.files.extend(digest.zip(first_number(value)));
            }
            [table::APPS, name @ ..] => self.apps.extend(app_name(name)),
            [table::APP_DATA, name @ ..] => self.apps_with_data.extend(app_name(name)),
            [table::WAL_FLUSHES, name @ ..] => self.unflushed.extend(app_name(name)),
            [table::PRIVATE_PORTS, name @ ..] => self.ports.extend(app_name(name)),
            // The value starts with the number of retained backups.
            [table::APP_BACKUPS, name @ ..] if first_number(value).is_some_and(|count| count > 0) => {
                self.apps_with_backup.extend(app_name(name));
            }
            _ => {}
        }
    }

    /// The digest and size of each file.
    pub fn files(&self) -> impl Iterator<Item = (String, u64)> {
        self.files
            .iter()
            .map(|(digest, size)| (digest.to_string(), *size))
    }

    /// The apps whose databases could not archive their latest writes for this backup.
    pub fn apps_with_unarchived_writes(&self) -> Vec<String> {
        self.unflushed.clone()
    }

    /// The apps that have data but no backup of it. Data that a deleted app left behind does not count.
    pub fn apps_without_backup(&self) -> Vec<String> {
        let apps = self.apps_with_data.intersection(&self.apps);
        // The member of a replicated database that has the port of its keys holds the backups of all members.
        let has_port = |app, port| self.ports.contains(&format!("{app}:{port}"));
        let is_other_member = |app| has_port(app, "postgres") && !has_port(app, "store");
        apps.filter(|app| !self.apps_with_backup.contains(*app) && !is_other_member(*app))
            .cloned()
            .collect()
    }
}

/// The name at the start of a key, which a zero byte terminates.
fn app_name(key: &[u8]) -> Option<String> {
    let name = key.split(|byte| *byte == 0).next()?;
    String::from_utf8(name.to_vec()).ok()
}

/// The variable-length integer at the start of a value: one byte up to 250, or a marker and 2, 4 or 8 bytes.
fn first_number(value: &[u8]) -> Option<u64> {
    let (first, rest) = value.strip_prefix(&[VALUE_VERSION])?.split_first()?;
    match *first {
        0..=250 => Some(u64::from(*first)),
        251 => Some(u16::from_le_bytes(*rest.first_chunk()?).into()),
        252 => Some(u32::from_le_bytes(*rest.first_chunk()?).into()),
        253 => Some(u64::from_le_bytes(*rest.first_chunk()?)),
        _ => None,
    }
}
