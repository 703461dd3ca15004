//! Lookup of machines by firmware UUID (the label `uuid`), for machines without registered hardware addresses.

use onward_statemachine::machines::registry::{self, Machine, Selector, Serial};
use onward_statemachine::{Fault, Revision, View, every, system};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// The label that holds the UUID.
const LABEL: &str = "uuid";
/// How many machines are read at once.
const PAGE: usize = 10_000;
/// How long the index is reused while machines change.
const KEPT: Duration = Duration::from_secs(1);

/// A cached index of machines by UUID; it may be slightly stale.
#[derive(Debug, Default)]
pub struct Uuids(Mutex<UuidIndex>);

#[derive(Debug, Default)]
struct UuidIndex {
    serials: HashMap<Uuid, Serial>,
    at: Option<(Revision, Instant)>,
}

impl Uuids {
    /// The machine with a UUID. The first three fields match in either byte order: SMBIOS 2.6 reversed them (7.2.1),
    /// and firmware varies.
    pub fn find(&self, view: &dyn View, uuid: Uuid) -> Result<Option<Machine>, Fault> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = system::clock(view)?.revision;
        let is_kept = |(revision, at): (Revision, Instant)| revision == now || at.elapsed() < KEPT;
        if !known.at.is_some_and(is_kept) {
            known.serials = all(view)?;
            known.at = Some((now, Instant::now()));
        }
        let turned = Uuid::from_bytes_le(*uuid.as_bytes());
        let serial = known.serials.get(&uuid).or_else(|| known.serials.get(&turned));
        match serial {
            Some(serial) => registry::get(view, serial),
            None => Ok(None),
        }
    }
}

fn all(view: &dyn View) -> Result<HashMap<Uuid, Serial>, Fault> {
    let labelled = Selector::parse(LABEL).expect("it is sound");
    let mut found = HashMap::new();
    for machine in every(|after| registry::list(view, &labelled, after, PAGE)) {
        let machine = machine?;
        if let Some(Ok(uuid)) = machine.labels.get(LABEL).map(|text| Uuid::try_parse(text)) {
            found.insert(uuid, machine.serial);
        }
    }
    Ok(found)
}
