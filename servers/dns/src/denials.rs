//! Encoded NXDOMAIN responses, each for a whole range of names, so that random names cost no lookup and no signature.
//!
//! All names in one gap below the same closest encloser get the same records (RFC 4035, 3.1.3.2; RFC 5155, 7.2.2). Their
//! responses differ only in the question, whose length shifts the targets of the compression pointers.

use crate::cache::{About, Question, Source, Validity};
use foldhash::fast::RandomState;
use onward_statemachine::dns::zones::{self, Name, kind};
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, PoisonError, RwLock};

const HEADER_BYTES: usize = 12;
/// A full cache is cleared.
const BYTES_MAX: usize = 64 << 20;
/// What a template and an encloser take besides their own bytes.
const TEMPLATE_BYTES: usize = 240;
const ENCLOSER_BYTES: usize = 1500;
/// In a longer response, a shifted pointer might not fit into its 14 bits.
const RESPONSE_BYTES_MAX: usize = 8192;
const POINTER: u16 = 0xc000;

/// A range in which a name has no children.
#[derive(Debug, Clone)]
pub(crate) struct Gap {
    pub(crate) encloser: Name,
    /// Whether the bounds are the `NSEC3` hashes of the children, and not their labels.
    pub(crate) is_hashed: bool,
    /// Both bounds are exclusive.
    pub(crate) after: Vec<u8>,
    pub(crate) before: Option<Vec<u8>>,
}

struct Template {
    before: Option<Vec<u8>>,
    header: [u8; HEADER_BYTES],
    /// Everything after the question.
    records: Box<[u8]>,
    /// The positions of the pointers in `records`.
    pointers: Box<[usize]>,
    question_bytes: usize,
    bytes_max: usize,
}

struct Encloser {
    validity: Arc<Validity>,
    is_hashed: bool,
    /// By the lower bounds of their gaps.
    templates: BTreeMap<Vec<u8>, Template>,
}

#[derive(Default)]
struct Enclosers {
    by_name: HashMap<(About, Name), Encloser, RandomState>,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Denials(RwLock<Enclosers>);

impl Denials {
    /// The response of a zone that lacks `name`, without its ID. The caller checks that the zone is unchanged, and that
    /// it is the one to answer.
    pub(crate) fn get(&self, question: &Question, name: &Name) -> Option<(Vec<u8>, Arc<Validity>)> {
        let enclosers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let at_depth = |depth| {
            Some((
                depth,
                enclosers.by_name.get(&(question.about(), name.up_to(depth)))?,
            ))
        };
        let (depth, encloser) = (0..name.depth()).rev().find_map(at_depth)?;
        let child = if encloser.is_hashed {
            &zones::hash(&name.up_to(depth + 1))[..]
        } else {
            name.labels().nth(depth)?
        };
        let (_, template) = encloser
            .templates
            .range::<[u8], _>((Unbounded, Excluded(child)))
            .next_back()?;
        if template.before.as_deref().is_some_and(|before| child >= before) {
            return None;
        }
        Some((template.fill(question.section())?, Arc::clone(&encloser.validity)))
    }

    /// Keeps a response for all names in `gap`. A response of `bytes_max` or more would have to be truncated.
    pub(crate) fn put(
        &self,
        question: &Question,
        source: Source,
        gap: Gap,
        response: &[u8],
        bytes_max: usize,
    ) {
        let Some(template) = Template::new(response, question.section().len(), &gap, bytes_max) else {
            return;
        };
        let enclosers = &mut *self.0.write().unwrap_or_else(PoisonError::into_inner);
        if enclosers.bytes > BYTES_MAX {
            *enclosers = Enclosers::default();
        }
        enclosers.bytes += TEMPLATE_BYTES + response.len();
        let key = (question.about(), gap.encloser);
        if let Some(known) = enclosers
            .by_name
            .get_mut(&key)
            .filter(|known| known.validity.source == source)
        {
            known.templates.insert(gap.after, template);
            return;
        }
        enclosers.bytes += ENCLOSER_BYTES;
        let encloser = Encloser {
            validity: Arc::new(Validity::new(source)),
            is_hashed: gap.is_hashed,
            templates: BTreeMap::from([(gap.after, template)]),
        };
        enclosers.by_name.insert(key, encloser);
    }
}

fn number_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Returns the position after the name at `at`, and notes the position of its pointer.
fn skip_name(records: &[u8], mut at: usize, pointers: &mut Vec<usize>) -> Option<usize> {
    loop {
        match *records.get(at)? {
            0 => return Some(at + 1),
            length @ 1..=63 => at += 1 + usize::from(length),
            _ => {
                pointers.push(at);
                return Some(at + 2);
            }
        }
    }
}

impl Template {
    fn new(response: &[u8], question_bytes: usize, gap: &Gap, bytes_max: usize) -> Option<Self> {
        let (header, rest) = response.split_first_chunk::<HEADER_BYTES>()?;
        let is_truncated = header[2] & 0b10 != 0;
        if is_truncated || response.len() > RESPONSE_BYTES_MAX {
            return None;
        }
        let records = rest.get(question_bytes..)?;
        let mut pointers = Vec::new();
        let mut at = 0;
        while at < records.len() {
            // The name is followed by the type, class, TTL and length. Of a denial's data, only the SOA's is compressed.
            at = skip_name(records, at, &mut pointers)?;
            let data = at + 10;
            if number_at(records, at)? == kind::SOA {
                let mailbox = skip_name(records, data, &mut pointers)?;
                skip_name(records, mailbox, &mut pointers)?;
            }
            at = data + usize::from(number_at(records, at + 8)?);
        }
        // The SOA may name a host that does not exist, and so point at the part of the question that varies.
        let encloser_at = HEADER_BYTES + question_bytes - 4 - gap.encloser.wire().len();
        for at in &pointers {
            if usize::from(number_at(records, *at)? & !POINTER) < encloser_at {
                return None;
            }
        }
        Some(Template {
            before: gap.before.clone(),
            header: *header,
            records: records.into(),
            pointers: pointers.into(),
            question_bytes,
            bytes_max,
        })
    }

    fn fill(&self, question: &[u8]) -> Option<Vec<u8>> {
        let mut response = [&self.header, question, &self.records].concat();
        let records = &mut response[HEADER_BYTES + question.len()..];
        for &at in &self.pointers {
            let shifted = number_at(records, at)? + question.len() as u16 - self.question_bytes as u16;
            records[at..at + 2].copy_from_slice(&shifted.to_be_bytes());
        }
        (response.len() < self.bytes_max).then_some(response)
    }
}
