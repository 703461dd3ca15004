use super::types::*;
use super::{CHECKS_FEATURE_LEVEL, Cause, Check, CheckResult, Event, checks, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, Properties, Revision, Stop, View, check_label,
    check_label_key, check_length,
};
use crate::log::system::FEATURE_LEVEL_OLDEST;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Register these instances exactly as given. An identical registration is a renewal.
    Register { registrations: Vec<Registration> },
    /// Renew an instance: its TTL begins anew, and it passes.
    Renew { id: Id },
    /// Remove an instance.
    Deregister {
        id: Id,
        /// Only if its modified revision is this.
        expect: Option<Revision>,
    },
    /// Set an instance's health. Passing is a renewal; critical lasts until the next renewal.
    SetHealth { id: Id, health: Health },
    /// Take an instance out of service, or put it back.
    SetMaintenance {
        id: Id,
        /// Whether it is to be out of service.
        on: bool,
        /// Only if its modified revision is this.
        expect: Option<Revision>,
    },
    /// Deadlines passed: of these instances, those whose deadline still is the one named, and is not after log time,
    /// become critical, or are deregistered where they were critical. The others are left alone.
    Expire { due: Vec<Due> },
    /// Set or remove the health check of an instance. From feature level 11 on, as the next.
    SetCheck { id: Id, check: Option<Check> },
    /// Checks have found another health than the instances have.
    ReportChecks { results: Vec<CheckResult> },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Register { .. } | Command::SetCheck { .. } => DiskEffect::Grows,
            Command::ReportChecks { .. }
            | Command::Renew { .. }
            | Command::SetHealth { .. }
            | Command::SetMaintenance { .. } => DiskEffect::Keeps,
            Command::Deregister { .. } | Command::Expire { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Register { .. }
            | Command::Renew { .. }
            | Command::Deregister { .. }
            | Command::SetHealth { .. }
            | Command::SetMaintenance { .. }
            | Command::Expire { .. } => FEATURE_LEVEL_OLDEST,
            Command::SetCheck { .. } | Command::ReportChecks { .. } => CHECKS_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        let mut write = |id: &Id| need(Verb::Write, Kind::Service, Objects::named(&id.service));
        match self {
            Command::Register { registrations } if registrations.is_empty() => {
                need(Verb::Write, Kind::Service, Objects::Some);
            }
            Command::Register { registrations } => registrations.iter().for_each(|one| write(&one.id)),
            Command::Renew { id }
            | Command::Deregister { id, .. }
            | Command::SetHealth { id, .. }
            | Command::SetCheck { id, .. }
            | Command::SetMaintenance { id, .. } => write(id),
            Command::ReportChecks { .. } | Command::Expire { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// An invalid name.
    #[error(transparent)]
    Name(NameError),
    /// No instance of that id.
    #[error("service instance `{id}` is not registered")]
    NotFound { id: Id },
    /// A renewal of an instance without a TTL.
    #[error("service instance `{id}` has no TTL, so there is nothing to renew")]
    NoTtl { id: Id },
    /// A compare-and-set lost.
    #[error("revision mismatch: service instance `{id}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        id: Id,
        /// The revision that the caller read.
        expected: Revision,
        /// The current revision; 0 if the instance does not exist.
        actual: Revision,
    },
    /// An address that no client can connect to.
    #[error("service instance `{id}` cannot use the {kind} address {address}; use a unicast address")]
    Address {
        id: Id,
        address: IpAddr,
        /// What kind of address it is.
        kind: AddressKind,
    },
    /// No port.
    #[error("the port of service instance `{id}` must be between 1 and 65535 (got 0)")]
    Port { id: Id },
    /// Too many parts.
    #[error("too many {what} for service instance `{id}`: {count} (maximum {max})")]
    TooMany {
        id: Id,
        what: Countable,
        count: usize,
        max: usize,
    },
    /// A metadata value that is too long.
    #[error(
        "the value of metadata key `{key}` of service instance `{id}` is too large: {length} bytes \
         (maximum {METADATA_VALUE_BYTES_MAX})"
    )]
    MetadataLength {
        id: Id,
        key: String,
        /// Its length in bytes.
        length: usize,
    },
    /// A time out of range.
    #[error("the {what} of service instance `{id}` must be between {min} and {max} ms (got {ms} ms)")]
    Time {
        id: Id,
        what: Timing,
        ms: u64,
        /// The shortest.
        min: u64,
        /// The longest.
        max: u64,
    },
    /// One instance twice.
    #[error("service instance `{id}` appears twice in the request")]
    Duplicate { id: Id },
    /// None or too many instances at once.
    #[error("a request must contain 1 to {BULK_MAX} service instances (got {count})")]
    BulkLength { count: usize },
    /// Too many instances of one service.
    #[error("too many instances of service `{service}` (maximum {SERVICE_INSTANCES_MAX})")]
    ServiceFull { service: String },
    #[error("cannot check the health of service instance `{id}`: {rule}")]
    Check { id: Id, rule: String },
}

impl From<NameError> for Stop<Refusal> {
    fn from(error: NameError) -> Self {
        Stop::Refuse(Refusal::Name(error))
    }
}

macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident => $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
        }
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self { $($name::$variant => $word,)* })
            }
        }
    };
}
words! {
    /// Addresses that no instance has.
    AddressKind {
        /// `0.0.0.0` or `::`.
        Unspecified => "unspecified",
        /// A group of hosts.
        Multicast => "multicast",
        /// `255.255.255.255`.
        Broadcast => "broadcast",
    }
}
words! {
    /// The countable parts of an instance.
    Countable {
        /// Tags.
        Tags => "tags",
        /// Pairs of metadata.
        Metadata => "metadata entries",
    }
}
words! {
    /// The times of an instance.
    Timing {
        /// How long it passes without renewing.
        Ttl => "TTL",
        /// How long it may be critical.
        DeregisterAfter => "deregistration delay",
    }
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let event = match command {
        Command::Register { registrations } => return register(view, ctx, registrations),
        Command::ReportChecks { results } => return checks::report(view, results),
        Command::SetCheck { id, check } => {
            checks::set(view, id, &existing(view, id, None)?.spec, check.as_ref())?
        }
        Command::Expire { due } => return expire(view, ctx, due),
        Command::Renew { id } => {
            let instance = existing(view, id, None)?;
            if instance.spec.ttl_ms.is_none() {
                return refuse(Refusal::NoTtl { id: id.clone() });
            }
            pass(ctx, id, &instance, Cause::Renewed)
        }
        Command::SetHealth { id, health } => {
            let instance = existing(view, id, None)?;
            match health {
                Health::Passing => pass(ctx, id, &instance, Cause::Asked),
                Health::Critical => (instance.health == Health::Passing).then(|| Event::HealthChanged {
                    id: id.clone(),
                    health: Health::Critical,
                    cause: Cause::Asked,
                }),
            }
        }
        Command::SetMaintenance { id, on, expect } => {
            let instance = existing(view, id, *expect)?;
            (instance.maintenance != *on).then(|| Event::MaintenanceSet {
                id: id.clone(),
                on: *on,
            })
        }
        Command::Deregister { id, expect } => {
            existing(view, id, *expect)?;
            Some(Event::Deregistered {
                id: id.clone(),
                cause: Cause::Asked,
            })
        }
    };
    Ok(Accepted::events(event.into_iter().collect()))
}

fn register(view: &dyn View, ctx: &Context, registrations: &[Registration]) -> Decision<Event, Refusal> {
    check_bulk(registrations.len())?;
    let mut seen = BTreeSet::new();
    let mut arriving: BTreeMap<&str, usize> = BTreeMap::new();
    let mut events = Vec::new();
    for Registration { id, spec, expect } in registrations {
        check_registered(id, spec)?;
        if !seen.insert(id) {
            return refuse(Refusal::Duplicate { id: id.clone() });
        }
        let before = query::get(view, id)?;
        check_expected(id, before.as_ref(), *expect)?;
        match before {
            Some(before) if before.spec == *spec => {
                // Without a TTL there is no promise to renew, and an equal declaration changes nothing.
                if spec.ttl_ms.is_some() {
                    events.extend(pass(ctx, id, &before, Cause::Renewed));
                }
                continue;
            }
            // The instance keeps its check.
            Some(_) => {
                if let Some(state) = checks::check_of(view, id)? {
                    checks::validate(id, spec, &state.check)?;
                }
            }
            None => *arriving.entry(&id.service).or_default() += 1,
        }
        events.push(Event::Registered {
            id: id.clone(),
            spec: spec.clone(),
        });
    }
    for (service, count) in arriving {
        let present = query::service(view, service)?.map_or(0, |service| service.instances as usize);
        if present + count > SERVICE_INSTANCES_MAX {
            return refuse(Refusal::ServiceFull {
                service: service.to_owned(),
            });
        }
    }
    Ok(Accepted::events(events))
}

/// The event that a sign of life causes, if any.
fn pass(ctx: &Context, id: &Id, instance: &Instance, cause: Cause) -> Option<Event> {
    let id = id.clone();
    if instance.health == Health::Critical {
        let health = Health::Passing;
        return Some(Event::HealthChanged { id, health, cause });
    }
    let deadline = instance.spec.ttl_ms.map(|ms| ctx.now.plus(ms));
    (deadline != instance.deadline).then_some(Event::Renewed { id })
}

fn expire(view: &dyn View, ctx: &Context, due: &[Due]) -> Decision<Event, Refusal> {
    check_bulk(due.len())?;
    let mut events = Vec::new();
    for Due { deadline, id } in due.iter().collect::<BTreeSet<_>>() {
        let Some(instance) = query::get(view, id)? else {
            continue;
        };
        if instance.deadline != Some(*deadline) || *deadline > ctx.now {
            continue;
        }
        let (id, cause) = (id.clone(), Cause::Expired);
        events.push(match instance.health {
            Health::Passing => Event::HealthChanged {
                id,
                health: Health::Critical,
                cause,
            },
            Health::Critical => Event::Deregistered { id, cause },
        });
    }
    Ok(Accepted::events(events))
}

fn existing(view: &dyn View, id: &Id, expect: Option<Revision>) -> Result<Instance, Stop<Refusal>> {
    let instance = query::get(view, id)?;
    let Some(instance) = instance else {
        return refuse(Refusal::NotFound { id: id.clone() });
    };
    check_expected(id, Some(&instance), expect)?;
    Ok(instance)
}

fn check_expected(
    id: &Id,
    instance: Option<&Instance>,
    expect: Option<Revision>,
) -> Result<(), Stop<Refusal>> {
    let Some(expected) = expect else { return Ok(()) };
    let actual = instance.map_or(Revision(0), |instance| instance.modified);
    if actual == expected {
        return Ok(());
    }
    refuse(Refusal::RevisionMismatch {
        id: id.clone(),
        expected,
        actual,
    })
}

fn check_bulk(count: usize) -> Result<(), Stop<Refusal>> {
    if (1..=BULK_MAX).contains(&count) {
        Ok(())
    } else {
        refuse(Refusal::BulkLength { count })
    }
}

/// Whether `spec` can be registered as `id`.
pub(super) fn check_registered(id: &Id, spec: &Spec) -> Result<(), Stop<Refusal>> {
    check_label("service", &id.service)?;
    check_label("instance", &id.instance)?;
    check_address(id, spec.address)?;
    if spec.port == 0 {
        return refuse(Refusal::Port { id: id.clone() });
    }
    if let Some(name) = &spec.port_name {
        check_port_name(name)?;
    }
    check_count(id, Countable::Tags, spec.tags.len(), TAGS_MAX)?;
    for tag in &spec.tags {
        check_tag(tag)?;
    }
    check_count(id, Countable::Metadata, spec.metadata.len(), METADATA_PAIRS_MAX)?;
    for (key, value) in &spec.metadata {
        check_label_key("metadata key", key)?;
        if value.len() > METADATA_VALUE_BYTES_MAX {
            return refuse(Refusal::MetadataLength {
                id: id.clone(),
                key: key.clone(),
                length: value.len(),
            });
        }
    }
    check_time(id, Timing::Ttl, spec.ttl_ms, TTL_MS_MIN, TTL_MS_MAX)?;
    let after = spec.deregister_after_ms;
    check_time(
        id,
        Timing::DeregisterAfter,
        after,
        TTL_MS_MIN,
        DEREGISTER_AFTER_MS_MAX,
    )
}

fn check_address(id: &Id, address: IpAddr) -> Result<(), Stop<Refusal>> {
    let kind = match address {
        address if address.is_unspecified() => AddressKind::Unspecified,
        address if address.is_multicast() => AddressKind::Multicast,
        IpAddr::V4(address) if address.is_broadcast() => AddressKind::Broadcast,
        _ => return Ok(()),
    };
    let id = id.clone();
    refuse(Refusal::Address { id, address, kind })
}

/// A service name of RFC 6335 section 5.1, lower case: a label with a letter in it, so that it is never a number.
fn check_port_name(name: &str) -> Result<(), NameError> {
    const FIELD: &str = "port name";
    check_length(FIELD, name, PORT_NAME_BYTES_MAX)?;
    check_label(FIELD, name)?;
    if name.bytes().any(|b| b.is_ascii_lowercase()) && !name.contains("--") {
        return Ok(());
    }
    Err(NameError::Characters {
        field: FIELD.to_owned(),
        value: name.to_owned(),
        rule: "at least one letter, and no two `-` in a row".to_owned(),
    })
}

fn check_tag(tag: &str) -> Result<(), NameError> {
    const FIELD: &str = "tag";
    check_length(FIELD, tag, TAG_BYTES_MAX)?;
    if !tag.chars().any(char::is_control) {
        return Ok(());
    }
    Err(NameError::Characters {
        field: FIELD.to_owned(),
        value: tag.to_owned(),
        rule: "no control characters".to_owned(),
    })
}

fn check_count(id: &Id, what: Countable, count: usize, max: usize) -> Result<(), Stop<Refusal>> {
    if count <= max {
        return Ok(());
    }
    let id = id.clone();
    refuse(Refusal::TooMany { id, what, count, max })
}

fn check_time(id: &Id, what: Timing, ms: Option<u64>, min: u64, max: u64) -> Result<(), Stop<Refusal>> {
    let Some(ms) = ms.filter(|ms| !(min..=max).contains(ms)) else {
        return Ok(());
    };
    let id = id.clone();
    refuse(Refusal::Time {
        id,
        what,
        ms,
        min,
        max,
    })
}
