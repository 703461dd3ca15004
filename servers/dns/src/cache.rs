//! A cache of encoded answers, each valid until its zone changes.
//!
//! The key is taken from a query's first bytes, so a hit costs no decoding or encoding. The client counts by its class, and
//! its EDNS options not at all.

use crate::responder::Transport;
use foldhash::fast::RandomState;
use onward_node::Reader;
use onward_statemachine::dns::zones::{self, Name};
use onward_statemachine::{Fault, Revision, View};
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const HEADER_BYTES: usize = 12;
/// An OPT record without options (RFC 6891, 6.1.2).
const OPT_BYTES: usize = 11;
/// The longest question: a name, a type and a class.
const QUESTION_BYTES_MAX: usize = 255 + 4;
const SHARDS: usize = 16;
/// The most bytes in a shard; a full shard is cleared.
const SHARD_BYTES_MAX: usize = 4 << 20;
/// The same for answers that any made-up name gets. They have their own budget, so that they displace no others.
const SHARD_OPEN_ENDED_BYTES_MAX: usize = 1 << 20;
/// What an answer takes besides its own bytes: its place in a table, and at worst a group of its own.
const ENTRY_BYTES: usize = 128;

/// The zone and revision that an answer is from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) zone: Name,
    pub(crate) modified: Revision,
    /// When a zone was last created or deleted: it may supersede this one.
    pub(crate) zones: Revision,
}

impl Source {
    /// Whether this source is still current in a view.
    fn is_present(&self, view: &dyn View) -> Result<bool, Fault> {
        Ok(zones::changed(view)? == self.zones && zones::modified(view, &self.zone)? == Some(self.modified))
    }
}

/// Checks a source once for each applied revision.
pub(crate) struct Validity {
    pub(crate) source: Source,
    checked: AtomicU64,
}

impl Validity {
    pub(crate) fn new(source: Source) -> Self {
        Validity {
            source,
            checked: AtomicU64::default(),
        }
    }

    pub(crate) fn holds(&self, reader: &Arc<dyn Reader>) -> bool {
        let applied = reader.stamp().applied.0;
        if self.checked.load(Relaxed) != applied {
            if !reader.read(|view| self.source.is_present(view)) {
                return false;
            }
            self.checked.store(applied, Relaxed);
        }
        true
    }
}

/// The cache key of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Question {
    bytes: [u8; KEY_BYTES_MAX],
    length: usize,
}

/// The key's bytes besides the question: the flags, the transport, the class of the client, and four bytes of EDNS.
const ABOUT_BYTES: usize = 4 + 4;
pub(crate) type About = [u8; ABOUT_BYTES];
const KEY_BYTES_MAX: usize = ABOUT_BYTES + QUESTION_BYTES_MAX;

impl Question {
    fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    pub(crate) fn about(&self) -> About {
        std::array::from_fn(|index| self.bytes[index])
    }

    /// The question section of the message.
    pub(crate) fn section(&self) -> &[u8] {
        &self.bytes[ABOUT_BYTES..self.length]
    }

    /// The name and type, if the class is `IN`.
    pub(crate) fn name_and_kind(&self) -> Option<(Name, u16)> {
        let [name @ .., high, low, 0, 1] = self.section() else {
            return None;
        };
        Some((Name::from_wire(name)?, u16::from_be_bytes([*high, *low])))
    }

    /// Parses an ordinary query and its EDNS options; `None` for any other query, which is not an error.
    pub(crate) fn read(query: &[u8], transport: Transport, class: u8) -> Option<(Question, &[u8])> {
        let (header, rest) = query.split_first_chunk::<HEADER_BYTES>()?;
        let [_, _, first, second, counts @ ..] = header;
        // A standard query with one question, and at most one record behind it.
        let ([0, 1, 0, 0, 0, 0, 0, extra @ (0 | 1)], 0) = (counts, first & 0b1111_1000) else {
            return None;
        };
        let mut end = 0;
        loop {
            match *rest.get(end)? {
                0 => break,
                length @ 1..=63 => end += 1 + usize::from(length),
                _ => return None,
            }
        }
        end += 5;
        let (question, behind) = rest.split_at_checked(end)?;
        if question.len() > QUESTION_BYTES_MAX {
            return None;
        }
        let (edns, options) = match (extra, behind) {
            (0, []) => ([0; 4], &[][..]),
            // Type OPT at the root: the size that fits, the version, which is 0, and whether signatures are wanted.
            (1, [0, 0, 41, high, low, 0, 0, flags, 0, length @ ..]) if behind.len() >= OPT_BYTES => {
                let length = usize::from(u16::from_be_bytes([length[0], length[1]]));
                if behind.len() != OPT_BYTES + length {
                    return None;
                }
                ([1, *high, *low, *flags], &behind[OPT_BYTES..])
            }
            _ => return None,
        };
        let mut bytes = [0; KEY_BYTES_MAX];
        bytes[..4].copy_from_slice(&[*first, *second, u8::from(transport == Transport::Udp), class]);
        bytes[4..ABOUT_BYTES].copy_from_slice(&edns);
        let length = ABOUT_BYTES + question.len();
        bytes[ABOUT_BYTES..length].copy_from_slice(question);
        Some((Question { bytes, length }, options))
    }
}

/// What the answers of one zone and type share.
struct Group {
    validity: Validity,
    /// Counts their queries.
    count: Arc<AtomicU64>,
}

/// An answer in one allocation: the key's bytes besides the question, and the message, which has the question.
struct Entry {
    bytes: Box<[u8]>,
    group: Arc<Group>,
}

impl Entry {
    /// The message, if it is the answer to this question.
    fn answer(&self, question: &Question) -> Option<&[u8]> {
        let (about, asked) = question.as_slice().split_at(ABOUT_BYTES);
        let answer = self.bytes.strip_prefix(about)?;
        answer.get(HEADER_BYTES..)?.starts_with(asked).then_some(answer)
    }
}

#[derive(Default)]
struct Part {
    /// By the hash of their keys; of two with one hash, the later stays.
    entries: HashMap<u64, Entry, RandomState>,
    /// The latest group of each counter, by its address.
    groups: HashMap<usize, Arc<Group>, RandomState>,
    /// What was put in, whether it was replaced since or not.
    bytes: usize,
}

#[derive(Default)]
struct Shard {
    bounded: Part,
    open_ended: Part,
}

#[derive(Default)]
pub(crate) struct Cache {
    hasher: RandomState,
    shards: [Mutex<Shard>; SHARDS],
}

impl Cache {
    fn shard(&self, question: &Question) -> (u64, MutexGuard<'_, Shard>) {
        let hash = self.hasher.hash_one(question.as_slice());
        let shard = self.shards[hash as usize % SHARDS].lock();
        (hash, shard.unwrap_or_else(PoisonError::into_inner))
    }

    /// The cached answer to a query, without its ID.
    pub(crate) fn get(&self, question: &Question, reader: &Arc<dyn Reader>) -> Option<Vec<u8>> {
        let (hash, shard) = self.shard(question);
        let entry = shard
            .bounded
            .entries
            .get(&hash)
            .or_else(|| shard.open_ended.entries.get(&hash))?;
        let (answer, group) = (entry.answer(question)?.to_vec(), Arc::clone(&entry.group));
        drop(shard);
        if !group.validity.holds(reader) {
            return None;
        }
        group.count.fetch_add(1, Relaxed);
        Some(answer)
    }

    pub(crate) fn put(
        &self,
        question: &Question,
        source: Source,
        count: Arc<AtomicU64>,
        answer: &[u8],
        is_open_ended: bool,
    ) {
        let bytes = [&question.about(), answer].concat().into();
        let (hash, mut shard) = self.shard(question);
        let (part, bytes_max) = if is_open_ended {
            shard.bounded.entries.remove(&hash);
            (&mut shard.open_ended, SHARD_OPEN_ENDED_BYTES_MAX)
        } else {
            (&mut shard.bounded, SHARD_BYTES_MAX)
        };
        if part.bytes >= bytes_max {
            *part = Part::default();
        }
        part.bytes += answer.len() + ENTRY_BYTES;
        let address = Arc::as_ptr(&count).addr();
        let group = match part.groups.get(&address) {
            Some(group) if group.validity.source == source => Arc::clone(group),
            _ => {
                let group = Arc::new(Group {
                    validity: Validity::new(source),
                    count,
                });
                part.groups.insert(address, Arc::clone(&group));
                group
            }
        };
        part.entries.insert(hash, Entry { bytes, group });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query for `www.x A` with the given header flags and counts.
    fn query(flags: [u8; 2], counts: [u8; 8], behind: &[u8]) -> Vec<u8> {
        let name = b"\x03www\x01x\0\0\x01\0\x01";
        [&[7, 7][..], &flags, &counts, name, behind].concat()
    }

    #[test]
    fn only_what_the_answer_depends_on_tells_questions_apart() {
        let read = |query: &[u8]| Question::read(query, Transport::Udp, 0).map(|(question, _)| question);
        let one = [0, 1, 0, 0, 0, 0, 0, 0];
        let more = [0, 1, 0, 0, 0, 0, 0, 1];
        let plain = read(&query([1, 0], one, &[]));
        assert!(plain.is_some());
        assert_ne!(plain, read(&query([0, 0], one, &[])));
        let stream = query([1, 0], one, &[]);
        assert_ne!(
            plain,
            Question::read(&stream, Transport::Tcp, 0).map(|(question, _)| question)
        );
        let edns = |behind: &[u8]| {
            read(&query(
                [1, 0],
                more,
                &[&[0, 0, 41, 4, 208, 0, 0, 0, 0][..], behind].concat(),
            ))
        };
        assert_eq!(edns(&[0, 0]), edns(&[0, 5, 0, 10, 0, 1, 9]));
        assert!(edns(&[0, 0]).is_some() && edns(&[0, 0]) != plain);
        // The cache does not handle these queries.
        for other in [
            query([0x80, 0], one, &[]),
            query([0x28, 0], one, &[]),
            query([1, 0], [0, 2, 0, 0, 0, 0, 0, 0], &[]),
            query([1, 0], one, &[0]),
            query([1, 0], more, &[0, 0, 41, 4, 208, 0, 1, 0, 0, 0, 0]),
            query([1, 0], more, &[0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 1]),
        ] {
            assert_eq!(read(&other), None, "{other:?}");
        }
        let whole = query([1, 0], one, &[]);
        for length in 0..whole.len() {
            assert_eq!(read(&whole[..length]), None);
        }
    }
}
