//! Answers, and how they become messages.

use crate::cache::Source;
use crate::denials::Gap;
use domain::base::iana::{Class, OptRcode, Rtype};
use domain::base::message_builder::{AdditionalBuilder, MessageBuilder, PushError, StaticCompressor};
use domain::base::rdata::{ComposeRecordData, RecordData};
use domain::base::wire::Composer;
use domain::base::{Message, Name as Domain, Ttl};
use onward_statemachine::dns::zones::{Data, Name, Set, kind, names_in};
use std::cell::RefCell;

/// An OPT record without options (RFC 6891, 6.1.2).
pub(crate) const OPT_BYTES: usize = 11;

/// Records of one name and type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rrset {
    pub(crate) name: Name,
    pub(crate) kind: u16,
    pub(crate) set: Set,
}

impl Rrset {
    pub(crate) fn new(name: &Name, kind: u16, set: &Set) -> Self {
        Rrset {
            name: name.clone(),
            kind,
            set: set.clone(),
        }
    }
}

/// The answer to a query, before encoding.
#[derive(Debug, Clone)]
pub(crate) struct Resolution {
    /// The zone state that the answer is from, if known.
    pub(crate) source: Option<Source>,
    /// Whether the zone has no records at the name, so that clients can make up any number of such names.
    pub(crate) is_open_ended: bool,
    /// For NXDOMAIN without an alias: the other names that the zone denies with the same records.
    pub(crate) gap: Option<Box<Gap>>,
    pub(crate) code: OptRcode,
    pub(crate) is_authoritative: bool,
    /// Whether this server resolves for the client (RA).
    pub(crate) is_resolved: bool,
    /// Whether the upstream servers validated its signatures.
    pub(crate) is_authentic: bool,
    pub(crate) answers: Vec<Rrset>,
    pub(crate) authorities: Vec<Rrset>,
    pub(crate) additionals: Vec<Rrset>,
    /// Whether the additional records are required glue (RFC 9471).
    pub(crate) needs_additionals: bool,
}

impl Resolution {
    pub(crate) fn new(code: OptRcode) -> Self {
        Resolution {
            source: None,
            is_open_ended: false,
            gap: None,
            code,
            is_authoritative: false,
            is_resolved: false,
            is_authentic: false,
            answers: Vec::new(),
            authorities: Vec::new(),
            additionals: Vec::new(),
            needs_additionals: false,
        }
    }

    /// The name at which this answer hands over to other servers, if it is a referral.
    pub(crate) fn cut(&self) -> Option<&Name> {
        let has = |kind| self.authorities.iter().find(|set| set.kind == kind);
        let is_empty = self.code == OptRcode::NOERROR && self.answers.is_empty() && has(kind::SOA).is_none();
        has(kind::NS)
            .filter(|_| is_empty && !self.is_authoritative)
            .map(|set| &set.name)
    }

    /// An answer from upstream servers.
    pub(crate) fn resolved(code: OptRcode) -> Self {
        Resolution {
            is_resolved: true,
            ..Resolution::new(code)
        }
    }
}

/// Optional notes that explain an answer.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Notes<'a>(pub(crate) Option<&'a RefCell<Vec<String>>>);

impl Notes<'_> {
    pub(crate) fn add(self, note: impl FnOnce() -> String) {
        if let Some(notes) = self.0 {
            notes.borrow_mut().push(note());
        }
    }
}

/// The size limit and EDNS parameters of an answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Form {
    pub(crate) limit: usize,
    /// Whether the client can retry over TCP if the answer does not fit.
    pub(crate) is_udp: bool,
    /// Whether the client speaks EDNS, and then whether it wants signatures.
    pub(crate) edns: Option<bool>,
    /// The bytes reserved for later additions to the message.
    pub(crate) reserve: usize,
}

/// A message that still accepts additional records.
pub(crate) type Builder = AdditionalBuilder<StaticCompressor<Vec<u8>>>;

/// Encodes `found` as the answer to `request`, with as many records as fit. Additional records are dropped silently
/// (RFC 2181, 9); dropped answers set the truncation bit over UDP, so that clients retry over TCP. A client that cannot
/// retry gets some of a service's instances, different ones each time.
pub(crate) fn message(request: &Message<[u8]>, found: &Resolution, form: Form) -> Result<Builder, PushError> {
    let target = StaticCompressor::new(Vec::with_capacity(512));
    let mut builder = MessageBuilder::from_target(target).map_err(|_| PushError::ShortBuf)?;
    let opt = if form.edns.is_some() { OPT_BYTES } else { 0 };
    builder.set_push_limit(form.limit - opt - form.reserve);
    let asked = request.header();
    let header = builder.header_mut();
    header.set_id(asked.id());
    header.set_qr(true);
    header.set_opcode(asked.opcode());
    header.set_rd(asked.rd());
    header.set_aa(found.is_authoritative);
    header.set_ra(found.is_resolved);
    header.set_ad(found.is_authentic);
    header.set_rcode(found.code.rcode());
    let mut section = builder.question();
    if let Ok(question) = request.sole_question() {
        section.push(question)?;
    }
    let mut is_whole = true;
    let mut section = section.answer();
    is_whole &= push(&found.answers, |record| section.push(record)) == found.answers.len();
    let mut section = section.authority();
    if is_whole {
        is_whole &= push(&found.authorities, |record| section.push(record)) == found.authorities.len();
    }
    let mut section = section.additional();
    if is_whole {
        let count = push(&found.additionals, |record| section.push(record));
        if count < found.additionals.len() {
            // Drop the RRset that fitted only in part.
            section.rewind();
            push(&found.additionals[..count], |record| section.push(record));
            is_whole = !found.needs_additionals;
        }
    }
    if !is_whole && form.is_udp {
        section.header_mut().set_tc(true);
    }
    section.clear_push_limit();
    if let Some(wants_signatures) = form.edns {
        section.opt(|opt| {
            opt.set_udp_payload_size(super::UDP_BYTES_MAX);
            opt.set_rcode(found.code);
            opt.set_dnssec_ok(wants_signatures);
            Ok(())
        })?;
    }
    Ok(section)
}

/// The bytes of a message.
pub(crate) fn finish(builder: Builder) -> Vec<u8> {
    builder.finish().into_target()
}

type Record<'a> = (&'a Domain<Vec<u8>>, Class, Ttl, Raw<'a>);

/// Pushes RRsets, and returns how many fitted completely.
pub(crate) fn push(sets: &[Rrset], mut push: impl FnMut(Record<'_>) -> Result<(), PushError>) -> usize {
    for (count, Rrset { name, kind, set }) in sets.iter().enumerate() {
        let name = domain(name);
        for data in set.data.iter() {
            let ttl = Ttl::from_secs(set.ttl);
            if push((&name, Class::IN, ttl, Raw { kind: *kind, data })).is_err() {
                return count;
            }
        }
    }
    sets.len()
}

/// The TTL of a signature, which is that of the RRset it covers: the signatures of one name may differ in TTL (RFC
/// 4034, 3).
pub fn ttl_of_signature(data: &[u8]) -> Option<u32> {
    let original = data.get(4..8)?;
    Some(u32::from_be_bytes(original.try_into().ok()?))
}

pub fn domain(name: &Name) -> Domain<Vec<u8>> {
    Domain::from_octets(name.wire()).expect("names in the log are as long as names may be")
}

/// The data of a record as the state has it.
pub(crate) struct Raw<'a> {
    pub(crate) kind: u16,
    pub(crate) data: &'a [u8],
}

impl Raw<'_> {
    /// Whether the type is well known, so that names in its data may be compressed (RFC 3597, 4).
    fn is_well_known(&self) -> bool {
        matches!(self.kind, 2..=9 | kind::PTR | 14 | kind::MX)
    }
}

impl RecordData for Raw<'_> {
    fn rtype(&self) -> Rtype {
        Rtype::from_int(self.kind)
    }
}

impl ComposeRecordData for Raw<'_> {
    fn rdlen(&self, compress: bool) -> Option<u16> {
        (!compress || !self.is_well_known()).then_some(self.data.len() as u16)
    }

    fn compose_rdata<Target: Composer + ?Sized>(
        &self,
        target: &mut Target,
    ) -> Result<(), Target::AppendError> {
        let mut at = 0;
        if self.is_well_known() && target.can_compress() {
            for name in names_in(self.kind, self.data) {
                if let Ok(domain) = Domain::from_octets(&self.data[name.clone()]) {
                    target.append_slice(&self.data[at..name.start])?;
                    target.append_compressed_name(&domain)?;
                    at = name.end;
                }
            }
        }
        target.append_slice(&self.data[at..])
    }

    fn compose_canonical_rdata<Target: Composer + ?Sized>(
        &self,
        target: &mut Target,
    ) -> Result<(), Target::AppendError> {
        target.append_slice(self.data)
    }
}

/// One record's data.
pub fn one(ttl: u32, data: Vec<u8>) -> Set {
    Set {
        ttl,
        data: Data::new(vec![data]),
    }
}
