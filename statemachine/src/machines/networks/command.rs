use super::rules::check_spec;
use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Revision, Stop, View};
use crate::machines::registry::{self, Serial};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// `expect` is the revision at which the network must have been modified last; 0 if it must not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create or replace a network.
    Set { spec: Spec, expect: Option<Revision> },
    /// Delete a network in which no interface has an address.
    Delete { name: String, expect: Option<Revision> },
}

impl Command {
    fn name(&self) -> &str {
        match self {
            Command::Set { spec, .. } => &spec.name,
            Command::Delete { name, .. } => name,
        }
    }
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Set { .. } => DiskEffect::Grows,
            Command::Delete { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Network, Objects::One(self.name().as_bytes()));
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("invalid network `{}`: {reason}", name.escape_debug())]
    Invalid { name: String, reason: String },
    #[error("network `{name}` overlaps network `{other}` ({cidr})")]
    Overlap {
        name: String,
        other: String,
        cidr: IpNet,
    },
    #[error(
        "machine `{serial}` would lose its address {address} in network `{name}`; change the machine's interfaces \
         first"
    )]
    InUse {
        name: String,
        serial: Serial,
        address: IpAddr,
    },
    #[error("network `{name}` not found")]
    NotFound { name: String },
    #[error("revision mismatch: network `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        actual: Revision,
    },
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let name = command.name().to_owned();
    let present = query::get(view, &name)?;
    let (Command::Set { expect, .. } | Command::Delete { expect, .. }) = command;
    let actual = present.as_ref().map_or(Revision(0), |network| network.modified);
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        return Err(Stop::Refuse(Refusal::RevisionMismatch {
            name,
            expected,
            actual,
        }));
    }
    let present = present.map(|network| network.spec);
    let Command::Set { spec, .. } = command else {
        let Some(present) = present else {
            return Err(Stop::Refuse(Refusal::NotFound { name }));
        };
        check_interfaces(view, &present, None)?;
        return Ok(Accepted::event(Event::Deleted { name }));
    };
    if let Err(reason) = check_spec(spec) {
        return Err(Stop::Refuse(Refusal::Invalid { name, reason }));
    }
    let mut others = query::overlapping(view, spec.cidr, 2)?.into_iter();
    if let Some(Spec {
        name: other, cidr, ..
    }) = others.find(|other| other.name != name)
    {
        return Err(Stop::Refuse(Refusal::Overlap { name, other, cidr }));
    }
    match present {
        Some(present) if present == *spec => return Ok(Accepted::unchanged()),
        Some(present) => check_interfaces(view, &present, Some(spec))?,
        None => {}
    }
    Ok(Accepted::event(Event::Set { spec: spec.clone() }))
}

/// Checks that the interfaces in a network can keep their addresses when it changes or is deleted.
fn check_interfaces(view: &dyn View, before: &Spec, after: Option<&Spec>) -> Result<(), Stop<Refusal>> {
    for (address, serial) in
        registry::addresses_within(view, &(before.cidr.network()..=before.cidr.broadcast()))?
    {
        let is_lost = after.is_none_or(|after| after.objection(address).is_some());
        if is_lost && registry::fixed_addresses(view, &serial)?.contains(&address) {
            let name = before.name.clone();
            return Err(Stop::Refuse(Refusal::InUse {
                name,
                serial,
                address,
            }));
        }
    }
    Ok(())
}
