use super::Event;
use super::query::{all, get, is_kept, is_seed, of_servers, sealing_key};
use super::types::*;
use crate::access::{Kind, Needs, Objects, Verb};
use crate::alarms;
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, NameError, NodeId, Properties, Revision, Stop, View,
    check_label_key, check_length,
};
use crate::deployments::{DETECTION_FEATURE_LEVEL, apps, data, pools};
use crate::dns::zones;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Seal all secrets with this key.
    SetKey {
        #[serde(with = "crate::core::bytes_field")]
        by_servers: Vec<u8>,
        #[serde(with = "crate::core::bytes_field")]
        by_recovery: Vec<u8>,
        /// All secrets, sealed with it.
        sealed: BTreeMap<String, Vec<u8>>,
        /// [`SealingKey::changed`] as it was when they were read; 0 where there is no key.
        expect: Revision,
    },
    /// Store the sealing key as this cluster's servers can open it; for a cluster that was made from a backup.
    HandKeyOver {
        #[serde(with = "crate::core::bytes_field")]
        by_servers: Vec<u8>,
    },
    /// Create or replace a secret.
    Put {
        name: String,
        #[serde(with = "crate::core::bytes_field")]
        sealed: Vec<u8>,
        /// [`SealingKey::created`] of the key that seals it.
        key: Revision,
    },
    /// Remove a secret.
    Remove { name: String },
    /// Record that `reader` is given the values of these secrets.
    Read { names: Vec<String>, reader: String },
    /// Store a secret that the servers make for themselves; the first one counts. No client can ask for it.
    Keep {
        /// The name, which begins with [`KEPT`].
        name: String,
        #[serde(with = "crate::core::bytes_field")]
        sealed: Vec<u8>,
        key: Revision,
    },
    /// Note which secrets the settings of a server name.
    Name { node: NodeId, names: BTreeSet<String> },
    /// Remove a secret that the servers made for an add-on or a Kubernetes cluster, if it exists.
    /// No client can request this.
    Discard { name: String },
    /// Record that the caller retrieves the value of a secret.
    Reveal { name: String },
    /// As [`Command::Put`], for a value that was derived from the stored one.
    Update {
        name: String,
        #[serde(with = "crate::core::bytes_field")]
        sealed: Vec<u8>,
        key: Revision,
        /// When the stored value was modified; 0 if there was none.
        expect: Revision,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::SetKey { .. } | Command::Put { .. } | Command::Update { .. } | Command::Keep { .. } => {
                DiskEffect::Grows
            }
            Command::HandKeyOver { .. } | Command::Name { .. } | Command::Reveal { .. } => DiskEffect::Keeps,
            // `onward run` reads the app's secrets, and is how a team deletes the files that fill a disk.
            Command::Read { .. } | Command::Discard { .. } | Command::Remove { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Keep { .. } | Command::Name { .. } => SERVERS_FEATURE_LEVEL,
            Command::Discard { .. } => DETECTION_FEATURE_LEVEL,
            Command::Reveal { .. } => REVEAL_FEATURE_LEVEL,
            Command::Update { .. } => data::SAFEGUARDS_FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::SetKey { .. } | Command::HandKeyOver { .. } => {
                need(Verb::Write, Kind::Secret, Objects::Prefix(b""));
            }
            Command::Put { name, .. } | Command::Update { name, .. } | Command::Remove { name } => {
                need(Verb::Write, Kind::Secret, Objects::named(name));
            }
            Command::Read { names, .. } => {
                for name in names {
                    need(Verb::Read, Kind::Secret, Objects::named(name));
                }
                if names.is_empty() {
                    need(Verb::Read, Kind::Secret, Objects::Some);
                }
            }
            Command::Reveal { name } => need(Verb::Reveal, Kind::Secret, Objects::named(name)),
            // Only members propose these commands.
            Command::Discard { .. } | Command::Keep { .. } | Command::Name { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Name(NameError),
    #[error("the cluster has no sealing key yet; create one with `onward secret rotate-key`")]
    NoKey,
    /// A concurrent change came first.
    #[error("the secrets or the sealing key were modified concurrently; try again")]
    Outdated,
    #[error("secret `{name}` not found")]
    NotFound { name: String },
    #[error("secret `{name}` is in use by app `{app}`; remove it from the app and deploy that change first")]
    InUse { name: String, app: String },
    #[error("the total size of all secrets would be {bytes} bytes (maximum {BYTES_MAX})")]
    TooMuch { bytes: usize },
    #[error("too many secrets in one request: {count} (maximum {READ_MAX})")]
    TooMany { count: usize },
    #[error("cannot change or delete secret `{name}`: existing DNS zone keys are derived from it")]
    KeysOfZones { name: String },
    #[error(
        "cannot access secret `{name}`: names that start with `{KEPT}` are reserved for Onward's internal \
         use; choose a different name"
    )]
    Kept { name: String },
    #[error(
        "secret `{name}` is in use by node pool `{pool}`, which needs it to terminate its machines; delete the pool first"
    )]
    UsedByPool { name: String, pool: String },
    #[error(
        "secret `{name}` is in use by notification channel `{channel}`; change or delete the channel first"
    )]
    UsedByChannel { name: String, channel: String },
    #[error("secret `{name}` is in use by log drain `{drain}`; change or delete the drain first")]
    UsedByLogDrain { name: String, drain: String },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

fn named(error: NameError) -> Stop<Refusal> {
    Stop::Refuse(Refusal::Name(error))
}

fn check_size(bytes: usize) -> Result<(), Stop<Refusal>> {
    if bytes > BYTES_MAX {
        return refuse(Refusal::TooMuch { bytes });
    }
    Ok(())
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let event = match command {
        Command::SetKey {
            by_servers,
            by_recovery,
            sealed,
            expect,
        } => {
            let changed = sealing_key(view)?.map_or(Revision(0), |key| key.changed);
            let secrets = all(view)?;
            if changed != *expect || !secrets.iter().map(|(name, _)| name).eq(sealed.keys()) {
                return refuse(Refusal::Outdated);
            }
            check_size(
                sealed
                    .iter()
                    .map(|(name, sealed)| name.len() + sealed.len())
                    .sum(),
            )?;
            Event::KeySet {
                by_servers: by_servers.clone(),
                by_recovery: by_recovery.clone(),
                sealed: sealed.clone(),
            }
        }
        Command::HandKeyOver { by_servers } => match sealing_key(view)? {
            None => return refuse(Refusal::NoKey),
            Some(_) => Event::KeyHandedOver {
                by_servers: by_servers.clone(),
            },
        },
        Command::Update { name, expect, .. }
            if get(view, name)?.map_or(Revision(0), |it| it.modified) != *expect =>
        {
            return refuse(Refusal::Outdated);
        }
        Command::Put { name, sealed, key }
        | Command::Update {
            name, sealed, key, ..
        } => {
            check_others(view, name)?;
            if !check_new(view, name, sealed, *key)? {
                return Ok(Accepted::unchanged());
            }
            Event::Put {
                name: name.clone(),
                sealed: sealed.clone(),
            }
        }
        Command::Keep { name, sealed, key } => {
            if !name.starts_with(KEPT) {
                let rule = format!("names of secrets that servers keep begin with `{KEPT}`");
                return Err(named(NameError::Characters {
                    field: "name".to_owned(),
                    value: name.clone(),
                    rule,
                }));
            }
            let is_lost = get(view, name)?.is_none_or(|secret| secret.sealed.is_empty());
            let is_first = is_lost || !of_servers(view)?.kept.contains(name);
            if !is_first || !check_new(view, name, sealed, *key)? {
                return Ok(Accepted::unchanged());
            }
            Event::Kept {
                name: name.clone(),
                sealed: sealed.clone(),
            }
        }
        Command::Name { node, names } => {
            // No secret can have an invalid name.
            let names = names.iter().filter(|name| check_label_key("name", name).is_ok());
            let names: BTreeSet<String> = names.cloned().collect();
            if names.len() > READ_MAX {
                return refuse(Refusal::TooMany { count: names.len() });
            }
            if of_servers(view)?.named.remove(node).unwrap_or_default() == names {
                return Ok(Accepted::unchanged());
            }
            Event::Named { node: *node, names }
        }
        Command::Discard { name } => {
            if !is_discardable(name) || get(view, name)?.is_none() {
                return Ok(Accepted::unchanged());
            }
            Event::Removed { name: name.clone() }
        }
        Command::Remove { name } => {
            check_others(view, name)?;
            if get(view, name)?.is_none() {
                return refuse(Refusal::NotFound { name: name.clone() });
            }
            check_seed(view, name)?;
            if let Some(app) = given_to(view, name)? {
                let name = name.clone();
                return refuse(Refusal::InUse { name, app });
            }
            // There are no pools or channels below feature level 11.
            let mut specs = pools::list(view)?.into_iter().map(|pool| pool.spec);
            if let Some(spec) = specs.find(|spec| spec.credentials_secret.as_ref() == Some(name)) {
                return refuse(Refusal::UsedByPool {
                    name: name.clone(),
                    pool: spec.name,
                });
            }
            let mut specs = alarms::channels(view)?.into_iter().map(|channel| channel.spec);
            if let Some(spec) = specs.find(|spec| spec.secret.as_ref() == Some(name)) {
                return refuse(Refusal::UsedByChannel {
                    name: name.clone(),
                    channel: spec.name,
                });
            }
            // There are no drains below feature level 12.
            let mut specs = crate::log_drains::list(view)?.into_iter().map(|drain| drain.spec);
            if let Some(spec) = specs.find(|spec| spec.secret.as_ref() == Some(name)) {
                return refuse(Refusal::UsedByLogDrain {
                    name: name.clone(),
                    drain: spec.name,
                });
            }
            Event::Removed { name: name.clone() }
        }
        Command::Reveal { name } => {
            check_others(view, name)?;
            if get(view, name)?.is_none() {
                return refuse(Refusal::NotFound { name: name.clone() });
            }
            Event::Read {
                names: vec![name.clone()],
                reader: ctx.actor.to_string(),
            }
        }
        Command::Read { names, reader } => {
            if names.len() > READ_MAX {
                return refuse(Refusal::TooMany { count: names.len() });
            }
            check_length("reader", reader, 255).map_err(named)?;
            for name in names {
                if is_seed(view, name)? && is_kept(view, name)? {
                    return refuse(Refusal::Kept { name: name.clone() });
                }
                if get(view, name)?.is_none() {
                    return refuse(Refusal::NotFound { name: name.clone() });
                }
            }
            Event::Read {
                names: names.clone(),
                reader: reader.clone(),
            }
        }
    };
    Ok(Accepted::event(event))
}

/// Refuses access by others to the secrets that servers keep for themselves.
fn check_others(view: &dyn View, name: &str) -> Result<(), Stop<Refusal>> {
    match is_kept(view, name)? {
        true => refuse(Refusal::Kept {
            name: name.to_owned(),
        }),
        false => Ok(()),
    }
}

/// Checks a new value of a secret, and says whether it differs from the stored one.
fn check_new(view: &dyn View, name: &str, sealed: &[u8], key: Revision) -> Result<bool, Stop<Refusal>> {
    check_label_key("name", name).map_err(named)?;
    match sealing_key(view)? {
        None => return refuse(Refusal::NoKey),
        Some(found) if found.created != key => return refuse(Refusal::Outdated),
        Some(_) => {}
    }
    if get(view, name)?.is_some_and(|secret| secret.sealed == *sealed) {
        return Ok(false);
    }
    check_seed(view, name)?;
    check_size(super::query::bytes_with(view, name, Some(sealed))?)?;
    Ok(true)
}

/// Protects the seed while it is in use: with another seed, zones would be signed by other keys.
fn check_seed(view: &dyn View, name: &str) -> Result<(), Stop<Refusal>> {
    match name == zones::SEED && get(view, name)?.is_some() && zones::is_seed_used(view)? {
        true => refuse(Refusal::KeysOfZones {
            name: name.to_owned(),
        }),
        false => Ok(()),
    }
}

/// An app whose declaration or live release refers to a secret.
fn given_to(view: &dyn View, secret: &str) -> Result<Option<String>, Fault> {
    let users = apps::indexes::users(view, apps::indexes::Use::Secret(secret))?;
    match users.into_iter().next() {
        Some(app) => Ok(Some(app.0)),
        None => Ok(crate::deployments::references::live_user(view, secret)?.map(|app| app.0)),
    }
}
