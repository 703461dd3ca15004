use super::types::*;
use crate::core::{Context, Fault, NodeId, Txn};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Events of secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A new key seals all secrets.
    KeySet {
        #[serde(with = "crate::core::bytes_field")]
        by_servers: Vec<u8>,
        #[serde(with = "crate::core::bytes_field")]
        by_recovery: Vec<u8>,
        /// All secrets, sealed with the new key.
        sealed: BTreeMap<String, Vec<u8>>,
    },
    /// The sealing key was sealed anew for the servers of another cluster.
    KeyHandedOver {
        #[serde(with = "crate::core::bytes_field")]
        by_servers: Vec<u8>,
    },
    Put {
        name: String,
        #[serde(with = "crate::core::bytes_field")]
        sealed: Vec<u8>,
    },
    Removed {
        name: String,
    },
    /// The values of these secrets were read.
    Read {
        names: Vec<String>,
        reader: String,
    },
    /// The servers made a secret for themselves.
    Kept {
        name: String,
        #[serde(with = "crate::core::bytes_field")]
        sealed: Vec<u8>,
    },
    /// The settings of a server name these secrets.
    Named {
        node: NodeId,
        names: BTreeSet<String>,
    },
}

fn put(txn: &mut Txn<'_>, ctx: &Context, name: &String, sealed: &[u8]) -> Result<(), Fault> {
    let before = SECRETS.get(txn, name)?;
    let secret = Secret {
        sealed: sealed.to_vec(),
        created: before.map_or(ctx.revision, |secret| secret.created),
        modified: ctx.revision,
    };
    write(txn, name, Some(&secret))?;
    touch(txn, ctx)
}

/// Stores or removes a secret, and updates the size of all.
fn write(txn: &mut Txn<'_>, name: &String, secret: Option<&Secret>) -> Result<(), Fault> {
    if crate::system::gate(txn)?.feature_level >= BYTES_FEATURE_LEVEL {
        let bytes = super::query::bytes_with(txn, name, secret.map(|secret| &secret.sealed[..]))?;
        BYTES.put(txn, &(), &(bytes as u64));
    }
    match secret {
        Some(secret) => SECRETS.put(txn, name, secret),
        None => SECRETS.delete(txn, name),
    }
    Ok(())
}

fn touch(txn: &mut Txn<'_>, ctx: &Context) -> Result<(), Fault> {
    let key = SEALING_KEY.get(txn, &())?;
    let key = key.ok_or_else(|| Fault::invariant("a secret was changed, but no sealing key exists"))?;
    let changed = ctx.revision;
    SEALING_KEY.put(txn, &(), &SealingKey { changed, ..key });
    Ok(())
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::KeySet {
            by_servers,
            by_recovery,
            sealed,
        } => {
            for (name, sealed) in sealed {
                let secret = SECRETS.get(txn, name)?;
                let secret = secret
                    .ok_or_else(|| Fault::invariant("cannot re-encrypt a secret that does not exist"))?;
                let sealed = sealed.clone();
                write(txn, name, Some(&Secret { sealed, ..secret }))?;
            }
            let key = SealingKey {
                by_servers: by_servers.clone(),
                by_recovery: by_recovery.clone(),
                created: ctx.revision,
                changed: ctx.revision,
            };
            SEALING_KEY.put(txn, &(), &key);
        }
        Event::KeyHandedOver { by_servers } => {
            let key = SEALING_KEY.get(txn, &())?;
            let key =
                key.ok_or_else(|| Fault::invariant("cannot distribute a sealing key that does not exist"))?;
            let by_servers = by_servers.clone();
            SEALING_KEY.put(txn, &(), &SealingKey { by_servers, ..key });
        }
        Event::Put { name, sealed } => put(txn, ctx, name, sealed)?,
        Event::Kept { name, sealed } => {
            put(txn, ctx, name, sealed)?;
            let mut known = OF_SERVERS.get(txn, &())?.unwrap_or_default();
            known.kept.insert(name.clone());
            OF_SERVERS.put(txn, &(), &known);
        }
        Event::Named { node, names } => {
            let mut known = OF_SERVERS.get(txn, &())?.unwrap_or_default();
            match names.is_empty() {
                true => drop(known.named.remove(node)),
                false => drop(known.named.insert(*node, names.clone())),
            }
            OF_SERVERS.put(txn, &(), &known);
        }
        Event::Removed { name } => {
            write(txn, name, None)?;
            if is_discardable(name) {
                let mut known = OF_SERVERS.get(txn, &())?.unwrap_or_default();
                if known.kept.remove(name) {
                    OF_SERVERS.put(txn, &(), &known);
                }
            }
            touch(txn, ctx)?;
        }
        Event::Read { .. } => {}
    }
    Ok(())
}
