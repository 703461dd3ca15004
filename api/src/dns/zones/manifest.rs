//! Zones in manifests.

use super::convert::name;
use super::master;
use super::routes::written;
use crate::kinds::{EXPORT_BYTES_MAX, Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::zones::Spec;
use onward_statemachine::dns::zones::{self, Name, RrsetKey, Set, kind, serial_of, with_serial_of};
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for Spec {
    /// The name of the zone, its start of authority, and its other records.
    type Desired = (Name, Set, Vec<(RrsetKey, Set)>);
    const OF: access::Kind = access::Kind::Zone;

    fn name(&self) -> Result<String, Invalid> {
        Ok(name(&self.name)?.to_string())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        let zone = name(&self.name)?;
        let (soa, sets) = master::whole(&zone, &self.text, false).map_err(|why| Invalid::new("text", why))?;
        Ok((zone, soa, sets))
    }
    fn present((zone, ..): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let Some(found) = zones::get(view, zone)? else {
            return Ok(None);
        };
        let spec = Spec {
            name: zone.to_string(),
            text: written(view, zone)?,
        };
        Ok(Some((spec, found.modified)))
    }
    fn shown((zone, soa, sets): &Self::Desired, present: Option<&Self>) -> Self {
        // The serial is the cluster's, unless the file has a later one.
        let theirs = present.and_then(|present| master::parse(zone, &present.text).ok()?.soa);
        let soa = match theirs.map(|theirs| serial_of(&theirs)) {
            Some(theirs) if !zones::is_newer(serial_of(soa), theirs) => with_serial_of(soa, theirs),
            _ => soa.clone(),
        };
        let mut text = String::new();
        master::lines(&(zone.clone(), kind::SOA), &soa, &mut text);
        for (place, set) in sets {
            master::lines(place, set, &mut text);
        }
        let name = zone.to_string();
        Spec { name, text }
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let replace = |((zone, soa, sets), modified): (Self::Desired, Revision)| {
            Command::Zones(zones::Command::Replace {
                zone,
                soa,
                sets,
                expect: Some(modified),
            })
        };
        changes.into_iter().map(replace).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut bytes, mut after) = (Vec::new(), 0, None);
        loop {
            let listing = zones::list(view, after.as_ref(), PAGE_ROWS)?;
            for (zone, _) in listing.items {
                let text = written(view, &zone)?;
                bytes += text.len();
                if bytes > EXPORT_BYTES_MAX {
                    return Ok(Err(TooMuch));
                }
                let name = zone.to_string();
                found.push(Spec { name, text });
            }
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}
