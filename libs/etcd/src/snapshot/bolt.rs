//! Reads the buckets of a bbolt database, as a little-endian machine writes it.

use super::Error;

const MAGIC: u32 = 0xed0c_daed;
const PAGE_HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;
const BUCKET_HEADER_BYTES: usize = 16;
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
/// The checksum of a meta page covers this many bytes, and follows them.
const META_BYTES: usize = 56;

pub(super) struct Database<'a> {
    file: &'a [u8],
    page_bytes: usize,
    root: u64,
}

/// A key and its value.
pub(super) type Item<'a> = (&'a [u8], &'a [u8]);

fn slice(bytes: &[u8], start: usize, length: usize) -> Result<&[u8], Error> {
    bytes
        .get(start..)
        .and_then(|rest| rest.get(..length))
        .ok_or(Error::Damaged)
}

/// The little-endian number of `length` bytes at `start`.
fn number(bytes: &[u8], start: usize, length: usize) -> Result<u64, Error> {
    Ok(slice(bytes, start, length)?
        .iter()
        .rev()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// The transaction ID and the root page in the meta page at `start`, if that is intact.
fn meta(file: &[u8], start: usize) -> Option<(u64, u64)> {
    let meta = file.get(start + PAGE_HEADER_BYTES..)?;
    let is_intact = number(meta, META_BYTES, 8).ok()? == fnv1a(&meta[..META_BYTES]);
    is_intact.then_some((number(meta, 48, 8).ok()?, number(meta, 16, 8).ok()?))
}

pub(super) fn is_database(file: &[u8]) -> bool {
    number(file, PAGE_HEADER_BYTES, 4) == Ok(MAGIC.into())
}

impl<'a> Database<'a> {
    pub(super) fn open(file: &'a [u8]) -> Result<Self, Error> {
        let page_bytes = number(file, PAGE_HEADER_BYTES + 8, 4)? as usize;
        let (_, root) = meta(file, 0)
            .max(meta(file, page_bytes))
            .filter(|_| page_bytes > 0)
            .ok_or(Error::Damaged)?;
        Ok(Database {
            file,
            page_bytes,
            root,
        })
    }

    /// The items of a top-level bucket, in key order.
    pub(super) fn bucket(&self, name: &str) -> Result<Vec<Item<'a>>, Error> {
        let buckets = self.items(self.page(self.root)?)?;
        let (_, bucket) = buckets
            .into_iter()
            .find(|(key, _)| *key == name.as_bytes())
            .ok_or(Error::NotSnapshot)?;
        match number(bucket, 0, 8)? {
            // A small bucket has its page inline.
            0 => self.items(bucket.get(BUCKET_HEADER_BYTES..).ok_or(Error::Damaged)?),
            root => self.items(self.page(root)?),
        }
    }

    /// The file from a page on, because a page's data may continue in the following pages.
    fn page(&self, id: u64) -> Result<&'a [u8], Error> {
        let start = (id as usize).checked_mul(self.page_bytes);
        start
            .and_then(|start| self.file.get(start..))
            .ok_or(Error::Damaged)
    }

    fn items(&self, root: &'a [u8]) -> Result<Vec<Item<'a>>, Error> {
        let mut items = Vec::new();
        let mut pending = vec![root];
        // Only a cycle visits more pages than the file has.
        for _ in 0..=self.file.len() / self.page_bytes {
            let Some(page) = pending.pop() else {
                return Ok(items);
            };
            let starts =
                (0..number(page, 10, 2)? as usize).map(|index| PAGE_HEADER_BYTES + index * ELEMENT_BYTES);
            match number(page, 8, 2)? as u16 {
                BRANCH => {
                    for start in starts.rev() {
                        pending.push(self.page(number(page, start + 8, 8)?)?);
                    }
                }
                LEAF => {
                    for start in starts {
                        let field = |offset| number(page, start + offset, 4).map(|number| number as usize);
                        let (position, key_bytes) = (start + field(4)?, field(8)?);
                        items.push((
                            slice(page, position, key_bytes)?,
                            slice(page, position + key_bytes, field(12)?)?,
                        ));
                    }
                }
                _ => break,
            }
        }
        Err(Error::Damaged)
    }
}
