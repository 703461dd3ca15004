//! Keys with which other servers and programs sign their requests (TSIG, RFC 8945), and their permissions.

use super::types::*;
use super::{Event, Name, Refusal, refuse};
use crate::core::{Accepted, Context, Decision, Fault, Revision, View};
use crate::secrets::seeds;
use serde::{Deserialize, Serialize};

/// The most zones that a key is for.
pub const GRANTS_MAX: usize = 1000;
/// The secret out of which the servers make all private keys of DNS.
pub const SEED: &str = "onward.dns";

/// How messages are signed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hmac {
    #[default]
    Sha256,
    Sha384,
    Sha512,
}

/// The permissions of a key on a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub zone: Name,
    /// Transfer the whole zone.
    pub transfers: bool,
    /// Change records.
    pub updates: bool,
    /// Only at these names; a leading `*.` matches all names below. Empty for all names.
    pub names: Vec<Name>,
    /// Only of these types; empty for all types.
    pub kinds: Vec<u16>,
}

/// A key of another server or program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    pub hmac: Hmac,
    /// The name of the secret that holds the key; without one, the servers derive the key from its name and `created`.
    pub secret: Option<String>,
    pub grants: Vec<Grant>,
    pub created: Revision,
    pub modified: Revision,
}

impl Key {
    /// The generation of the seed from which the key derives, unless it has a `secret`.
    pub fn generation(&self, view: &dyn View) -> Result<u32, Fault> {
        seeds::DNS.newest_at(view, self.created)
    }

    /// Whether the key may transfer a zone.
    pub fn may_transfer(&self, zone: &Name) -> bool {
        self.grants
            .iter()
            .any(|grant| grant.transfers && grant.zone == *zone)
    }

    /// Whether it may change records of a type at a name.
    pub fn may_update(&self, zone: &Name, (name, kind): &RrsetKey) -> bool {
        let is_at = |of: &Name| {
            let above = of.up_to(of.depth().saturating_sub(1));
            match above.below(b"*").is_some_and(|all| all == *of) {
                true => name.is_within(&above) && *name != above,
                false => of == name,
            }
        };
        self.grants.iter().any(|grant| {
            grant.updates
                && grant.zone == *zone
                && (grant.names.is_empty() || grant.names.iter().any(is_at))
                && (grant.kinds.is_empty() || grant.kinds.contains(kind))
        })
    }
}

pub(super) fn set(
    view: &dyn View,
    ctx: &Context,
    name: &Name,
    hmac: Hmac,
    secret: Option<&String>,
    grants: &[Grant],
) -> Decision<Event, Refusal> {
    if grants.len() > GRANTS_MAX {
        let count = grants.len();
        return refuse(Refusal::Grants {
            key: name.clone(),
            count,
        });
    }
    let before = KEYS.get(view, name)?;
    let key = Key {
        hmac,
        secret: secret.cloned(),
        grants: grants.to_vec(),
        created: before.as_ref().map_or(ctx.revision, |before| before.created),
        modified: before.as_ref().map_or(ctx.revision, |before| before.modified),
    };
    if before.is_some_and(|before| before == key) {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::KeySet {
        name: name.clone(),
        key: Key {
            modified: ctx.revision,
            ..key
        },
    }))
}

pub(super) fn remove(view: &dyn View, name: &Name) -> Decision<Event, Refusal> {
    match KEYS.contains(view, name)? {
        true => Ok(Accepted::event(Event::KeyRemoved { name: name.clone() })),
        false => refuse(Refusal::NoKey { key: name.clone() }),
    }
}
