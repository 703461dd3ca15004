use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, NodeId, Properties, Revision, Stop, View};
use crate::machines::{leases, networks, registry};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The longest interface name that Linux allows.
const INTERFACE_BYTES_MAX: usize = 15;

/// `expect` is the revision at which the declaration must have been modified last; 0 if it must not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Set {
        spec: Spec,
        expect: Option<Revision>,
    },
    Delete {
        address: IpAddr,
        expect: Option<Revision>,
    },
    /// Change the holder, unless it has changed since the revision `after`.
    SetHolder {
        address: IpAddr,
        holder: Holder,
        after: Revision,
    },
    /// A server reports whether it can serve an address.
    Report {
        address: IpAddr,
        node: NodeId,
        problem: Option<String>,
    },
}

impl Command {
    fn address(&self) -> IpAddr {
        match self {
            Command::Set { spec, .. } => spec.address,
            Command::Delete { address, .. }
            | Command::SetHolder { address, .. }
            | Command::Report { address, .. } => *address,
        }
    }
}

impl Properties for Command {
    // An address must be able to fail over on a full disk.
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        if matches!(self, Command::SetHolder { .. } | Command::Report { .. }) {
            return need(Verb::Write, Kind::Cluster, Objects::ONLY);
        }
        // The servers open ports on the address.
        need(Verb::Write, Kind::Settings, Objects::ONLY);
        need(
            Verb::Write,
            Kind::Network,
            Objects::One(self.address().to_string().as_bytes()),
        );
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("invalid service address {address}: {reason}")]
    Invalid { address: IpAddr, reason: String },
    #[error("cannot use {address} as a service address: it is {user}")]
    Taken { address: IpAddr, user: String },
    #[error(
        "cannot change the mode of service address {address}; delete it, and add it again while all servers are running"
    )]
    ModeFixed { address: IpAddr },
    #[error("too many service addresses (maximum {ADDRESSES_MAX})")]
    TooMany,
    #[error("service address {address} not found")]
    NotFound { address: IpAddr },
    #[error("revision mismatch: service address {address} is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        address: IpAddr,
        expected: Revision,
        actual: Revision,
    },
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let address = command.address();
    let row = query::get(view, address)?;
    let check_revision = |expect: Option<Revision>, actual| match expect {
        Some(expected) if expected != actual => Err(Stop::Refuse(Refusal::RevisionMismatch {
            address,
            expected,
            actual,
        })),
        _ => Ok(()),
    };
    let event = match (command, row) {
        (Command::Set { spec, expect }, row) => {
            check_revision(*expect, row.as_ref().map_or(Revision(0), |row| row.modified))?;
            check_set(view, ctx, spec, row.as_ref().map(|row| &row.spec))?;
            row.is_none_or(|row| row.spec != *spec)
                .then(|| Event::Set { spec: spec.clone() })
        }
        (_, None) => return Err(Stop::Refuse(Refusal::NotFound { address })),
        (Command::Delete { expect, .. }, Some(row)) => {
            check_revision(*expect, row.modified)?;
            Some(Event::Deleted { address })
        }
        (&Command::SetHolder { holder, after, .. }, Some(row)) => {
            check_revision(Some(after), row.holder_changed)?;
            Some(Event::HolderChanged { address, holder })
        }
        (Command::Report { node, problem, .. }, Some(row)) => {
            let problem = problem
                .as_ref()
                .map(|text| text[..text.floor_char_boundary(PROBLEM_BYTES_MAX)].to_owned());
            (row.reports.get(node) != Some(&problem)).then_some(Event::Reported {
                address,
                node: *node,
                problem,
            })
        }
    };
    Ok(event.map_or_else(Accepted::unchanged, Accepted::event))
}

fn check_set(
    view: &dyn View,
    ctx: &Context,
    spec: &Spec,
    present: Option<&Spec>,
) -> Result<(), Stop<Refusal>> {
    let address = spec.address;
    let refusal = match (broken_rule(spec), present) {
        (Some(reason), _) => Some(Refusal::Invalid {
            address,
            reason: reason.to_owned(),
        }),
        // A server that is cut off keeps a routed address, so it could end up as a second holder.
        (None, Some(present)) => (present.mode != spec.mode).then_some(Refusal::ModeFixed { address }),
        (None, None) if query::all(view)?.len() >= ADDRESSES_MAX => Some(Refusal::TooMany),
        (None, None) => user(view, ctx, address)?.map(|user| Refusal::Taken { address, user }),
    };
    refusal.map_or(Ok(()), |refusal| Err(Stop::Refuse(refusal)))
}

fn broken_rule(spec: &Spec) -> Option<&'static str> {
    let is_special = match spec.address {
        IpAddr::V4(address) => address.is_broadcast() || address == std::net::Ipv4Addr::LOCALHOST,
        IpAddr::V6(address) => {
            address.is_loopback() || address.is_unicast_link_local() || address.to_ipv4_mapped().is_some()
        }
    };
    let is_interface = |name: &String| {
        (1..=INTERFACE_BYTES_MAX).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/')
    };
    if is_special || spec.address.is_unspecified() || spec.address.is_multicast() {
        Some("expected an ordinary unicast address")
    } else if spec.services.is_empty() {
        Some("`services` must not be empty")
    } else if !spec.interface.iter().all(is_interface) {
        Some("`interface` must be the name of a network interface, such as `eno1`")
    } else {
        None
    }
}

/// What already uses an address.
fn user(view: &dyn View, ctx: &Context, address: IpAddr) -> Result<Option<String>, Fault> {
    if let Some(machine) = registry::by_address(view, address)? {
        return Ok(Some(format!("assigned to machine `{}`", machine.serial)));
    }
    if leases::get(view, address)?.is_some_and(|lease| lease.until > ctx.now) {
        return Ok(Some("in use by a DHCP client".to_owned()));
    }
    let network = networks::containing(view, address)?;
    Ok(network.and_then(|network| {
        Some(format!(
            "{} in network `{}`",
            network.objection(address)?,
            network.name
        ))
    }))
}
