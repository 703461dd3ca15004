use super::refusal::{Refusal, refuse};
use super::transaction::{self, Transaction};
use super::types::*;
use super::{Event, basic_txn, leases, query, retention, versions};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Revision, Stop, View};
use crate::log::system::{self, FEATURE_LEVEL_OLDEST};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Put one key.
    Put {
        key: Key,
        #[serde(with = "crate::core::bytes_field")]
        value: Vec<u8>,
        /// Only if the key's modified revision is this; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Delete keys.
    Delete {
        keys: Selection,
        /// Only if the modified revision of the one key is this.
        expect: Option<Revision>,
    },
    /// Compare, then do one thing or the other.
    Txn {
        /// All of these must hold for `then`.
        compares: Vec<Compare>,
        /// Done when they hold.
        then: Vec<Op>,
        /// Done when they do not.
        otherwise: Vec<Op>,
    },
    /// Put a key that is deleted when the lease ends.
    PutLeased {
        key: Key,
        #[serde(with = "crate::core::bytes_field")]
        value: Vec<u8>,
        lease: LeaseId,
        expect: Option<Revision>,
    },
    /// Run a transaction with etcd's semantics.
    Transact(Transaction),
    /// Create a lease. Without an ID, one is chosen.
    GrantLease { id: Option<LeaseId>, ttl_s: u64 },
    /// Restart the TTL of each of these leases that still exists.
    RenewLeases { ids: Vec<LeaseId> },
    /// End a lease and delete its keys.
    RevokeLease { id: LeaseId },
    /// End the leases among these whose deadline has passed. The leader proposes it.
    ExpireLeases { ids: Vec<LeaseId> },
    /// Record recent versions from now on.
    RecordVersions,
    /// Give up the versions before this etcd revision.
    Compact { revision: u64 },
    /// Delete some compacted versions. The leader proposes it.
    Prune,
    /// Continue at this etcd revision, unless the store has reached it. Earlier revisions count as compacted.
    Advance { revision: u64 },
    /// Keep the changes of the keys with this prefix out of the event log.
    ShortenRetention { prefix: Key },
    /// Undo [`Command::ShortenRetention`].
    RestoreRetention { prefix: Key },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Put { .. }
            | Command::PutLeased { .. }
            | Command::GrantLease { .. }
            | Command::RestoreRetention { .. } => DiskEffect::Grows,
            Command::Transact(transaction) if transaction.has_puts() => DiskEffect::Grows,
            Command::RenewLeases { .. }
            | Command::RecordVersions
            | Command::Advance { .. }
            | Command::ShortenRetention { .. } => DiskEffect::Keeps,
            Command::Delete { .. }
            | Command::Transact(_)
            | Command::RevokeLease { .. }
            | Command::ExpireLeases { .. }
            | Command::Compact { .. }
            | Command::Prune => DiskEffect::Frees,
            Command::Txn { then, otherwise, .. } => {
                let puts = |op: &Op| matches!(op, Op::Put { .. });
                if then.iter().chain(otherwise).any(puts) {
                    DiskEffect::Grows
                } else {
                    DiskEffect::Frees
                }
            }
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Put { .. } | Command::Delete { .. } | Command::Txn { .. } => FEATURE_LEVEL_OLDEST,
            _ => FEATURE_LEVEL,
        }
    }

    fn is_blind(&self) -> bool {
        match self {
            Command::Put { expect, .. } => expect.is_none(),
            Command::Transact(transaction) => transaction.is_blind(),
            Command::Txn { compares, then, .. } => {
                compares.is_empty() && then.iter().all(|op| matches!(op, Op::Put { .. }))
            }
            _ => false,
        }
    }

    /// Of a transaction, the keys that it reads if its conditions hold.
    fn prefetch(&self) -> impl Iterator<Item = Vec<u8>> {
        let (key, ops): (Option<&Key>, &[Op]) = match self {
            Command::Put { key, .. } | Command::PutLeased { key, .. } => (Some(key), &[]),
            Command::Delete { keys, .. } => (keys.key(), &[]),
            Command::Txn { then, .. } => (None, then),
            _ => (None, &[]),
        };
        let operations = match self {
            Command::Transact(transaction) => transaction.then.as_slice(),
            _ => &[],
        };
        let renewed = match self {
            Command::RenewLeases { ids } => ids.as_slice(),
            _ => &[],
        };
        let of_operations = operations.iter().filter_map(transaction::Operation::key);
        let of_ops = ops.iter().filter_map(|op| match op {
            Op::Get(key) | Op::Put { key, .. } => Some(key),
            Op::Delete(keys) => keys.key(),
        });
        key.into_iter()
            .chain(of_ops)
            .chain(of_operations)
            .map(|key| PAIRS.key(&key.0))
            .chain(renewed.iter().map(|id| leases::LEASES.key(&id.0)))
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        let selected = |keys: &Selection, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)| match keys {
            Selection::Key(key) => need(Verb::Write, Kind::Kv, Objects::One(&key.0)),
            Selection::Prefix(prefix) => need(Verb::Write, Kind::Kv, Objects::Prefix(prefix)),
        };
        match self {
            Command::Put { key, .. } | Command::PutLeased { key, .. } => {
                need(Verb::Write, Kind::Kv, Objects::One(&key.0));
            }
            Command::Transact(transaction) => transaction.needs(need),
            // `decide` checks the keys of a revoked lease.
            Command::GrantLease { .. } | Command::RenewLeases { .. } | Command::RevokeLease { .. } => {
                need(Verb::Write, Kind::Kv, Objects::Some);
            }
            Command::Compact { .. } | Command::Advance { .. } => {
                need(Verb::Write, Kind::Kv, Objects::Prefix(b""));
            }
            Command::ShortenRetention { prefix } | Command::RestoreRetention { prefix } => {
                need(Verb::Write, Kind::Settings, Objects::ONLY);
                need(Verb::Write, Kind::Kv, Objects::Prefix(&prefix.0));
            }
            Command::ExpireLeases { .. } | Command::RecordVersions | Command::Prune => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
            Command::Delete { keys, .. } => selected(keys, need),
            Command::Txn {
                compares,
                then,
                otherwise,
            } => {
                for compare in compares {
                    need(Verb::Read, Kind::Kv, Objects::One(&compare.key.0));
                }
                for op in then.iter().chain(otherwise) {
                    match op {
                        Op::Get(key) => need(Verb::Read, Kind::Kv, Objects::One(&key.0)),
                        Op::Put { key, .. } => need(Verb::Write, Kind::Kv, Objects::One(&key.0)),
                        Op::Delete(keys) => selected(keys, need),
                    }
                }
                // An empty transaction does nothing, but still needs a permission.
                if compares.is_empty() && then.is_empty() && otherwise.is_empty() {
                    need(Verb::Write, Kind::Kv, Objects::Some);
                }
            }
        }
    }
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Put { key, value, expect } => put(view, key, value, None, *expect),
        Command::PutLeased {
            key,
            value,
            lease,
            expect,
        } => put(view, key, value, Some(*lease), *expect),
        Command::Delete { keys, expect } => {
            match (keys, expect) {
                (Selection::Key(key), expect) => check_expected(view, key, *expect)?,
                (Selection::Prefix(_), Some(_)) => return refuse(Refusal::ExpectWithPrefix),
                (Selection::Prefix(_), None) => {}
            }
            basic_txn::delete(view, keys)
        }
        Command::Txn {
            compares,
            then,
            otherwise,
        } => basic_txn::decide(view, compares, then, otherwise),
        Command::Transact(transaction) => transaction::decide(view, ctx, transaction),
        Command::GrantLease { id, ttl_s } => leases::grant(view, ctx, *id, *ttl_s),
        Command::RenewLeases { ids } => leases::renew(view, ids),
        Command::RevokeLease { id } => leases::revoke(view, ctx, *id),
        Command::ExpireLeases { ids } => leases::expire(view, ctx, ids),
        Command::RecordVersions => Ok(Accepted::events(versions::start(view)?)),
        Command::Compact { revision } => versions::compact(view, *revision),
        Command::Prune => versions::prune(view),
        Command::Advance { revision } => versions::advance(view, *revision),
        Command::ShortenRetention { prefix } => retention::shorten(view, prefix),
        Command::RestoreRetention { prefix } => retention::restore(view, prefix),
    }
}

fn put(
    view: &dyn View,
    key: &Key,
    value: &[u8],
    lease: Option<LeaseId>,
    expect: Option<Revision>,
) -> Decision<Event, Refusal, Reply> {
    check_put(view, key, value)?;
    check_expected(view, key, expect)?;
    if let Some(lease) = lease {
        leases::check_attach(view, lease, key)?;
    }
    Ok(Accepted::event(Event::put(key.clone(), value.to_vec(), lease)))
}

pub(super) fn check_key(key: &Key) -> Result<(), Stop<Refusal>> {
    let length = key.0.len();
    if (1..=KEY_BYTES_MAX).contains(&length) {
        Ok(())
    } else {
        refuse(Refusal::KeyLength { length })
    }
}

pub(super) fn check_put(view: &dyn View, key: &Key, value: &[u8]) -> Result<(), Stop<Refusal>> {
    check_key(key)?;
    let is_too_large = value.len() > BASIC_VALUE_BYTES_MAX
        && (value.len() > VALUE_BYTES_MAX || system::gate(view)?.feature_level < FEATURE_LEVEL);
    if is_too_large {
        return refuse(Refusal::ValueLength {
            key: key.clone(),
            length: value.len(),
        });
    }
    Ok(())
}

fn check_expected(view: &dyn View, key: &Key, expect: Option<Revision>) -> Result<(), Stop<Refusal>> {
    let Some(expected) = expect else { return Ok(()) };
    let actual = query::get(view, key)?.map_or(Revision(0), |pair| pair.modified);
    if actual == expected {
        return Ok(());
    }
    refuse(Refusal::RevisionMismatch {
        key: key.clone(),
        expected,
        actual,
    })
}
