//! What this cluster itself says of a name: by a view, a zone of the log, the zone of services and machines, or the plan.

use crate::answer::{Notes, Resolution};
use crate::cache::Source;
use crate::config::Config;
use crate::records::{self, Terms};
use crate::reverse;
use crate::signer::Signer;
use crate::zone::Zone;
use crate::zone_index::{Apex, ZoneIndex};
use domain::base::iana::OptRcode;
use onward_node::{NodeContext, Reader};
use onward_statemachine::dns::zones::{self, Name, Node, kind};
use onward_statemachine::{Fault, View};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What an answer depends on besides the question.
#[derive(Debug, Clone, Default)]
pub(crate) struct Asker {
    /// The view that the client is in.
    pub(crate) view: Option<Arc<str>>,
    /// Whether the client may have names of others, and asks for that.
    pub(crate) resolves: bool,
    /// Whether the client may have whole zones, and so sees the catalog, and views under the names that store them.
    pub(crate) is_trusted: bool,
    pub(crate) wants_signatures: bool,
    /// Whether the client checks signatures itself.
    pub(crate) is_unchecked: bool,
    /// The address that was asked.
    pub(crate) here: Option<IpAddr>,
}

impl Asker {
    /// Whether the target of an alias may be answered from elsewhere than the alias.
    pub(crate) fn crosses_zones(&self) -> bool {
        self.resolves || self.view.is_some()
    }
}

/// An answer of this cluster.
pub(crate) struct Own {
    pub(crate) found: Resolution,
    /// The zone that it is from.
    pub(crate) zone: Name,
    /// Whether it holds only where no other server is asked: it says no more than that the cluster knows nothing.
    pub(crate) is_fallback: bool,
}

pub(crate) struct Authority {
    /// The zone of services and machines.
    pub(crate) zone: Zone,
    catalog: Option<Name>,
    reader: Arc<dyn Reader>,
    signer: Arc<Signer>,
    zone_index: ZoneIndex,
    /// A counter that varies each lottery.
    turn: AtomicU64,
}

impl Authority {
    pub(crate) fn new(zone: Zone, config: &Config, context: &NodeContext, signer: Arc<Signer>) -> Self {
        Authority {
            zone,
            catalog: config.catalog.parse().ok(),
            reader: Arc::clone(&context.reader),
            signer,
            zone_index: ZoneIndex::default(),
            turn: AtomicU64::new(RandomState::new().hash_one(0)),
        }
    }

    /// Whether a client outside all views gets the answer for a name from this source alone.
    pub(crate) fn is_answered_by(&self, source: &Source, name: &Name) -> bool {
        let is_built_in = self.zone.contains(name) && source.zone.depth() <= self.zone.depth();
        !is_built_in
            && !self.is_hidden(name)
            && !reverse::is_reverse(name)
            && self.zone_index.is_innermost(source, name)
    }

    fn is_hidden(&self, name: &Name) -> bool {
        name.out_of_view().is_some()
            || self
                .catalog
                .as_ref()
                .is_some_and(|catalog| name.is_within(catalog))
    }

    /// The answer for a name; `None` for names of others.
    pub(crate) fn answer(&self, name: &Name, kind: u16, asker: &Asker, notes: Notes<'_>) -> Option<Own> {
        let signer = asker.wants_signatures.then(|| {
            // Load the seeds before reading the state, since loading reads the state too.
            self.signer.load_seeds();
            &*self.signer
        });
        let terms = Terms {
            signer,
            stops_at_alias: asker.crosses_zones(),
            pointer: None,
            notes,
        };
        let of_view = name.out_of_view().map(|(view, _)| view);
        let is_hidden = self.is_hidden(name);
        if is_hidden && !asker.is_trusted && (of_view.is_none() || of_view != asker.view.as_deref()) {
            notes.add(|| format!("only clients that may transfer zones (dns.transfers) can query {name}"));
            let (found, zone) = (Resolution::new(OptRcode::REFUSED), name.clone());
            return Some(Own {
                found,
                zone,
                is_fallback: false,
            });
        }
        self.reader.read(|view| {
            let inside = self.in_view(view, name, kind, asker, terms)?;
            let is_personal = is_hidden || inside.is_some();
            let mut own = match inside {
                Some(inside) if !inside.is_fallback => Some(inside),
                inside => self.for_all(view, name, kind, asker, terms)?.or(inside),
            };
            if let Some(own) = own.as_mut().filter(|_| is_personal) {
                own.found.source = None;
            }
            Ok(own)
        })
    }

    /// The answer of the asker's view; a fallback where the view has no records at the name.
    fn in_view(
        &self,
        view: &dyn View,
        name: &Name,
        kind: u16,
        asker: &Asker,
        terms: Terms<'_>,
    ) -> Result<Option<Own>, Fault> {
        let Some(stored) = asker.view.as_ref().and_then(|inside| name.in_view(inside)) else {
            return Ok(None);
        };
        let Some(top) = self.zone_index.of(view, &stored, kind)? else {
            return Ok(None);
        };
        let Some((_, zone)) = top.name.out_of_view() else {
            return Ok(None);
        };
        let mut found = records::answer(
            view,
            &top,
            &stored,
            kind,
            Terms {
                signer: None,
                ..terms
            },
        )?;
        // Every zone has records at its own name, so there the view counts type by type.
        let has_it = match stored == top.name {
            true => !found.answers.is_empty() && ![kind::SOA, kind::NS].contains(&kind),
            false if found.code != OptRcode::NOERROR => false,
            false => zones::node(view, &top.zone.content(&top.name), &stored)? != Node::Empty,
        };
        for set in [&mut found.answers, &mut found.authorities, &mut found.additionals]
            .into_iter()
            .flatten()
        {
            set.name = set.name.out_of_view().map_or(set.name.clone(), |(_, name)| name);
        }
        Ok(Some(Own {
            found,
            zone,
            is_fallback: !has_it,
        }))
    }

    /// The answer that does not depend on a view.
    fn for_all(
        &self,
        view: &dyn View,
        name: &Name,
        kind: u16,
        asker: &Asker,
        terms: Terms<'_>,
    ) -> Result<Option<Own>, Fault> {
        let is_own = self.zone.contains(name);
        // A zone of the log that is below that of services and machines has its own names.
        let depth = if is_own { self.zone.depth() + 1 } else { 0 };
        let top = self.zone_index.of(view, name, kind)?;
        let (found, zone) = match top.filter(|top| top.name.depth() >= depth) {
            Some(top) if reverse::is_reverse(name) => {
                (self.filled(view, &top, name, kind, terms)?, top.name.clone())
            }
            Some(top) => (records::answer(view, &top, name, kind, terms)?, top.name.clone()),
            None if is_own => {
                let turn = self.turn.fetch_add(1, Ordering::Relaxed);
                (
                    self.zone
                        .answer(view, name, kind, turn, asker.here, terms.notes)?,
                    self.zone.name().clone(),
                )
            }
            None => {
                return Ok(reverse::answer(view, &self.zone, name, kind)?.map(|found| {
                    terms.notes.add(|| {
                        "this server generates reverse records from the machines and the address plan"
                            .to_owned()
                    });
                    let is_fallback = !found.answers.iter().any(|set| set.kind == kind::PTR);
                    Own {
                        found,
                        zone: self.zone.name().clone(),
                        is_fallback,
                    }
                }));
            }
        };
        Ok(Some(Own {
            found,
            zone,
            is_fallback: false,
        }))
    }

    /// The answer of a reverse zone of the log, in which machines have the names that it has no record for.
    fn filled(
        &self,
        view: &dyn View,
        top: &Apex,
        name: &Name,
        kind: u16,
        terms: Terms<'_>,
    ) -> Result<Resolution, Fault> {
        let is_listed = match zones::node(view, &top.zone.content(&top.name), name)? {
            Node::Sets(sets) => sets.contains_key(&kind::PTR) || sets.contains_key(&kind::CNAME),
            Node::None | Node::Empty => false,
        };
        // Nothing can be added to what another signer has signed.
        if is_listed || top.sets.contains_key(&kind::RRSIG) {
            return records::answer(view, top, name, kind, terms);
        }
        // The proofs of a signed zone know nothing of machines.
        let needs_proofs = terms.signer.is_some() && top.zone.signing.is_some();
        let pointer =
            reverse::pointer(view, &self.zone, name)?.filter(|_| kind == kind::PTR || !needs_proofs);
        if pointer.is_some() {
            terms.notes.add(|| {
                "the zone has no record for this address, so the response uses the name of the machine \
                     that has the address"
                    .to_owned()
            });
        }
        let mut found = records::answer(
            view,
            top,
            name,
            kind,
            Terms {
                pointer: pointer.as_ref(),
                ..terms
            },
        )?;
        if found.code == OptRcode::NXDOMAIN && !needs_proofs && reverse::is_above_machines(view, name)? {
            found.code = OptRcode::NOERROR;
        }
        // Machines change while the zone does not.
        found.source = None;
        Ok(found)
    }
}
