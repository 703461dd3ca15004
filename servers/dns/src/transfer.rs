//! Zone transfers over streams: full (AXFR, RFC 5936), or incremental from the secondary's serial (IXFR, RFC 1995).

use crate::answer::{Raw, Rrset, domain, ttl_of_signature};
use crate::proofs::Prover;
use crate::signed_changes::{self, Step};
use crate::signer::{Signer, apex};
use crate::tsig::{TsigKey, now};
use crate::{zone, zone_index};
use domain::base::iana::{Class, OptRcode};
use domain::base::message_builder::{AnswerBuilder, HashCompressor, MessageBuilder, PushError};
use domain::base::{Message, Ttl};
use domain::rdata::Soa;
use domain::tsig::ServerSequence;
use onward_statemachine::dns::zones::{self, Denial, Name, Set, Sets, Zone, kind};
use onward_statemachine::{Fault, Revision, View};
use std::net::IpAddr;

/// How many names are read at once.
const PAGE: usize = 10_000;
/// The most bytes of a message: what follows can be compressed only within the first 16 KiB.
const MESSAGE_BYTES_MAX: usize = 32_768;

/// The secondary's serial, from its IXFR request.
pub(crate) fn serial(request: &Message<Vec<u8>>) -> Option<u32> {
    let soa = request.authority().ok()?.limit_to::<Soa<_>>().next()?.ok()?;
    Some(soa.data().serial().into())
}

/// The messages that answer a request for a zone; with a serial, for what changed since then.
pub(crate) fn transfer(
    view: &dyn View,
    request: &Message<Vec<u8>>,
    name: &Name,
    theirs: Option<u32>,
    (signer, (own, asked)): (&Signer, (&zone::Zone, Option<IpAddr>)),
    sequence: Option<ServerSequence<TsigKey>>,
) -> Result<Vec<Vec<u8>>, Fault> {
    let mut out = Messages {
        request,
        sequence,
        section: None,
        done: Vec::new(),
        is_broken: false,
    };
    if name == own.name() {
        return services(view, own, asked, out);
    }
    let Some(top) = zone_index::read(view, name, Revision(0))? else {
        return Ok(out.refuse(OptRcode::NOTAUTH));
    };
    let zone = &top.zone;
    // Another signer's signatures are ordinary records of the zone.
    let prover = match &zone.signing {
        Some(_) => Prover::new(view, &top, signer),
        None => None,
    };
    let start = |out: &mut Messages<'_>| out.add(name, kind::SOA, &zone.soa);
    start(&mut out);
    let changes = match theirs {
        // The secondary is up to date, or has a later serial from another server.
        Some(theirs) if theirs.wrapping_sub(zone.serial()) < 1 << 31 => return Ok(out.finish()),
        Some(theirs) => zones::changes(view, name, theirs)?,
        None => None,
    };
    let steps = match (changes, &prover) {
        (None, _) => None,
        (Some(changes), None) => Some(changes.into_iter().map(Step::from).collect()),
        (Some(changes), Some(prover)) => {
            signed_changes::step(view, name, zone, &changes, prover)?.map(|step| vec![step])
        }
    };
    match steps {
        Some(steps) => {
            for step in steps {
                for (soa, sets) in [(&step.before, &step.removed), (&step.after, &step.added)] {
                    out.add(name, kind::SOA, soa);
                    sets.iter().for_each(|set| out.add(&set.name, set.kind, &set.set));
                }
            }
        }
        None => whole(view, name, zone, prover.as_ref(), &mut out)?,
    }
    start(&mut out);
    if prover.is_some_and(|prover| prover.is_unable.get()) || out.is_broken {
        return Ok(out.refuse(OptRcode::SERVFAIL));
    }
    Ok(out.finish())
}

/// The names of services and machines.
fn services(
    view: &dyn View,
    zone: &zone::Zone,
    asked: Option<IpAddr>,
    mut out: Messages<'_>,
) -> Result<Vec<Vec<u8>>, Fault> {
    let soa = zone.soa(view)?;
    for set in [&[soa.clone()][..], &zone.all(view, asked)?, &[soa]].concat() {
        out.add(&set.name, set.kind, &set.set);
    }
    Ok(out.finish())
}

/// All records but the start of authority, with signatures and proofs.
fn whole(
    view: &dyn View,
    zone: &Name,
    row: &Zone,
    prover: Option<&Prover<'_>>,
    out: &mut Messages<'_>,
) -> Result<(), Fault> {
    let content = row.content(zone);
    let mut after = None;
    // Names below this cut are delegated.
    let mut cut: Option<Name> = None;
    if let Some(prover) = prover {
        // The apex may have no stored records.
        let mut own = apex(zone, row);
        own.insert(kind::SOA, row.soa.clone());
        sign(prover, zone, zone, &own, out)?;
        for (kind, set) in own.iter().filter(|(kind, _)| **kind != kind::SOA) {
            out.add(zone, *kind, set);
        }
        prove(prover, zone, out)?;
    }
    loop {
        let page = zones::records(view, &content, after.as_ref(), PAGE)?;
        for (name, sets) in page.items {
            for (kind, set) in &sets {
                out.add(&name, *kind, set);
            }
            let Some(prover) = prover else {
                continue;
            };
            if cut.as_ref().is_some_and(|cut| name.is_within(cut)) {
                continue;
            }
            sign(prover, zone, &name, &sets, out)?;
            if name != *zone {
                prove(prover, &name, out)?;
                let is_end = sets.contains_key(&kind::NS) || sets.contains_key(&kind::DNAME);
                cut = is_end.then(|| name.clone());
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let hashes = prover.filter(|_| {
        row.signing
            .as_ref()
            .is_some_and(|how| how.denial == Denial::Nsec3)
    });
    if let Some(prover) = hashes {
        let first = zones::hash(zone);
        let mut hash = first.clone();
        loop {
            if let Some(proof) = prover.nsec3(&hash)? {
                signed(prover, &proof, out)?;
            }
            match zones::next_hash(view, &content, &hash)? {
                Some(next) if next != first => hash = next,
                _ => break,
            }
        }
    }
    Ok(())
}

/// Adds the signatures of the authoritative RRsets at a name.
fn sign(
    prover: &Prover<'_>,
    zone: &Name,
    name: &Name,
    sets: &Sets,
    out: &mut Messages<'_>,
) -> Result<(), Fault> {
    let is_cut = name != zone && sets.contains_key(&kind::NS);
    for (kind, set) in sets.iter().filter(|(kind, _)| !is_cut || **kind == kind::DS) {
        if let Some(signature) = prover.signature(name, *kind, set, name)? {
            out.add(name, kind::RRSIG, &signature.set);
        }
    }
    Ok(())
}

fn prove(prover: &Prover<'_>, name: &Name, out: &mut Messages<'_>) -> Result<(), Fault> {
    match prover.is_hashed() {
        // Hashes have an order of their own.
        true => Ok(()),
        false => match prover.denial(name)? {
            Some(proof) => signed(prover, &proof, out),
            None => Ok(()),
        },
    }
}

fn signed(prover: &Prover<'_>, proof: &Rrset, out: &mut Messages<'_>) -> Result<(), Fault> {
    out.add(&proof.name, proof.kind, &proof.set);
    if let Some(signature) = prover.signature(&proof.name, proof.kind, &proof.set, &proof.name)? {
        out.add(&proof.name, kind::RRSIG, &signature.set);
    }
    Ok(())
}

type Section = AnswerBuilder<HashCompressor<Vec<u8>>>;

/// Messages of a transfer as they fill.
struct Messages<'a> {
    request: &'a Message<Vec<u8>>,
    sequence: Option<ServerSequence<TsigKey>>,
    section: Option<Section>,
    done: Vec<Vec<u8>>,
    is_broken: bool,
}

impl Messages<'_> {
    fn open(&self, code: OptRcode) -> Result<Section, PushError> {
        let target = HashCompressor::new(Vec::with_capacity(MESSAGE_BYTES_MAX));
        let builder = MessageBuilder::from_target(target).map_err(|_| PushError::ShortBuf)?;
        let mut section = builder.start_answer(self.request, code.rcode())?;
        section.header_mut().set_aa(code == OptRcode::NOERROR);
        Ok(section)
    }

    fn add(&mut self, name: &Name, kind: u16, set: &Set) {
        let owner = domain(name);
        for data in set.data.iter() {
            let own = (kind == kind::RRSIG).then(|| ttl_of_signature(data)).flatten();
            let ttl = Ttl::from_secs(own.unwrap_or(set.ttl));
            let record = || (&owner, Class::IN, ttl, Raw { kind, data });
            let is_full = |section: &Section| section.as_slice().len() > MESSAGE_BYTES_MAX;
            if self.section.as_ref().is_some_and(is_full) {
                self.close();
            }
            if self.section.is_none() {
                self.section = self.open(OptRcode::NOERROR).ok();
            }
            // A record has less than 64 KiB, and so has a message with one more than half full ones.
            let section = self.section.as_mut();
            let pushed = section.is_some_and(|section| {
                section.set_push_limit(usize::from(u16::MAX) - 512);
                section.push(record()).is_ok()
            });
            if !pushed {
                self.close();
                let mut section = self.open(OptRcode::NOERROR).ok();
                let is_pushed = |section: &mut Section| section.push(record()).is_ok();
                self.is_broken |= !section.as_mut().is_some_and(is_pushed);
                self.section = section;
            }
        }
    }

    fn close(&mut self) {
        let Some(section) = self.section.take() else {
            return;
        };
        let mut message = section.additional();
        message.clear_push_limit();
        if let Some(sequence) = &mut self.sequence {
            self.is_broken |= sequence.answer(&mut message, now()).is_err();
        }
        self.done.push(message.finish().into_target());
    }

    fn finish(mut self) -> Vec<Vec<u8>> {
        self.close();
        self.done
    }

    fn refuse(mut self, code: OptRcode) -> Vec<Vec<u8>> {
        self.done.clear();
        self.section = self.open(code).ok();
        self.finish()
    }
}
