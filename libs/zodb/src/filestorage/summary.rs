//! A summary of the contents and soundness of a `Data.fs`.

use super::{Data, ReadError, Reader, Sound};
use crate::records::{BLOB, class_name};
use std::collections::HashMap;
use std::io::Read;

/// The findings up to the end of the file or its first damage.
#[derive(Debug)]
pub struct Summary {
    pub transactions: usize,
    /// Revisions of objects, deletions included.
    pub records: usize,
    pub objects: usize,
    /// The space used by each class, largest first.
    pub classes: Vec<Class>,
    /// The revisions that have a file beside the storage: oid and tid.
    pub blobs: Vec<(u64, u64)>,
    pub first_tid: Option<u64>,
    /// The last whole transaction.
    pub last: Sound,
    /// The damage after that transaction, if any.
    pub damage: Option<ReadError>,
}

/// The space used by the revisions of a class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Class {
    /// Its dotted name; empty where the data name none.
    pub name: String,
    pub revisions: usize,
    pub bytes: u64,
}

/// Reads a whole file, and checks all but the pickles in it.
pub fn summarize(source: impl Read) -> Result<Summary, ReadError> {
    let mut reader = Reader::new(source)?;
    let (mut taken, mut blobs) = (HashMap::new(), Vec::new());
    let damage = loop {
        match transaction(&mut reader, &mut taken, &mut blobs) {
            Ok(true) => {}
            Ok(false) => break None,
            Err(error @ ReadError::Io { .. }) => return Err(error),
            Err(damage) => break Some(damage),
        }
    };
    let class = |(name, (revisions, bytes))| Class {
        name,
        revisions,
        bytes,
    };
    let mut classes: Vec<Class> = taken.into_iter().map(class).collect();
    classes.sort_unstable_by(|one, other| (other.bytes, &one.name).cmp(&(one.bytes, &other.name)));
    let index = reader.index();
    Ok(Summary {
        transactions: index.transactions(),
        records: index.records(),
        objects: index.objects(),
        classes,
        blobs,
        first_tid: index.first_tid(),
        last: reader.sound(),
        damage,
    })
}

/// Reads the next transaction, if there is one, and adds the sizes of its revisions to their classes.
fn transaction(
    reader: &mut Reader<impl Read>,
    taken: &mut HashMap<String, (usize, u64)>,
    blobs: &mut Vec<(u64, u64)>,
) -> Result<bool, ReadError> {
    let Some(transaction) = reader.transaction()? else {
        return Ok(false);
    };
    while let Some(record) = reader.record()? {
        if let Data::Bytes(data) = record.data {
            let class = class_name(&data).unwrap_or_default();
            if class == BLOB {
                blobs.push((record.oid, transaction.tid));
            }
            let (revisions, bytes) = taken.entry(class).or_default();
            *revisions += 1;
            *bytes += data.len() as u64;
        }
    }
    Ok(true)
}
