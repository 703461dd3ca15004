//! Leases: keys that are deleted unless a client keeps renewing them.
//!
//! A lease lasts until the leader expires it, which is never before its deadline in log time. A renewal after the deadline
//! still counts, so that clients can renew after a period without a leader.

use super::refusal::{Refusal, refuse};
use super::types::*;
use super::{Event, Unlogged};
use crate::access::{Kind, Objects, Verb, grants_of_actor};
use crate::core::{Accepted, Context, Decision, Fault, Millis, Order, Page, Range, Stop, Table, Txn, View};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The longest TTL, as in etcd.
pub const TTL_S_MAX: u64 = 9_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub ttl_s: u64,
    pub deadline: Millis,
    /// How many keys are attached.
    pub keys: usize,
}

pub(super) const LEASES: Table<u64, Lease> = Table::new(keys::KV_LEASES, "kv leases");
pub(super) const LEASE_KEYS: Table<(u64, Vec<u8>), ()> = Table::new(keys::KV_LEASE_KEYS, "kv lease keys");

pub fn get(view: &dyn View, id: LeaseId) -> Result<Option<Lease>, Fault> {
    LEASES.get(view, &id.0)
}

pub fn list(
    view: &dyn View,
    after: Option<&LeaseId>,
    limit: usize,
) -> Result<Page<(LeaseId, Lease), LeaseId>, Fault> {
    let page = LEASES.page(view, Range::all(), Order::Ascending, after.map(|id| &id.0), limit)?;
    Ok(page.map(|(id, lease)| (LeaseId(id), lease), LeaseId))
}

pub fn keys(view: &dyn View, id: LeaseId) -> Result<Vec<Key>, Fault> {
    let rows = LEASE_KEYS.list(view, &Range::within(&id.0), usize::MAX)?;
    Ok(rows.into_iter().map(|((_, key), ())| Key(key)).collect())
}

pub(super) fn existing(view: &dyn View, id: LeaseId) -> Result<Lease, Stop<Refusal>> {
    get(view, id)?.ok_or(Stop::Refuse(Refusal::LeaseNotFound { id }))
}

/// The keys of a lease are deleted by one command, which limits their number.
pub(super) fn check_attach(view: &dyn View, id: LeaseId, key: &Key) -> Result<(), Stop<Refusal>> {
    if existing(view, id)?.keys >= DELETE_KEYS_MAX && !LEASE_KEYS.contains(view, &(id.0, key.0.clone()))? {
        return refuse(Refusal::LeaseFull { id });
    }
    Ok(())
}

pub(super) fn grant(
    view: &dyn View,
    ctx: &Context,
    id: Option<LeaseId>,
    ttl_s: u64,
) -> Decision<Event, Refusal, Reply> {
    if !(1..=TTL_S_MAX).contains(&ttl_s) {
        return refuse(Refusal::LeaseTtl { ttl_s });
    }
    let id = match id {
        Some(id) if get(view, id)?.is_some() => return refuse(Refusal::LeaseExists { id }),
        Some(id) => id,
        None => free_id(view, ctx)?,
    };
    Ok(Accepted {
        events: vec![Event::Unlogged(Unlogged::LeaseGranted { id, ttl_s })],
        reply: Some(Reply::LeaseGranted(id)),
    })
}

/// The time is part of the ID, so that a restored cluster does not reuse the IDs that clients still have.
fn free_id(view: &dyn View, ctx: &Context) -> Result<LeaseId, Fault> {
    let mut id = (ctx.now.0 << 20) + ctx.revision.0 % (1 << 20);
    while LEASES.contains(view, &id)? {
        id += 1;
    }
    Ok(LeaseId(id))
}

pub(super) fn renew(view: &dyn View, ids: &[LeaseId]) -> Decision<Event, Refusal, Reply> {
    let mut events = Vec::new();
    let mut ttls = Vec::new();
    for &id in ids {
        let lease = get(view, id)?;
        events.extend(lease.map(|_| Event::Unlogged(Unlogged::LeaseRenewed { id })));
        ttls.push(lease.map_or(0, |lease| lease.ttl_s));
    }
    Ok(Accepted {
        events,
        reply: Some(Reply::LeasesRenewed(ttls)),
    })
}

fn ending(id: LeaseId, keys: Vec<Key>) -> impl Iterator<Item = Event> {
    let deletions = keys.into_iter().map(|key| Event::Deleted { key });
    deletions.chain([Event::Unlogged(Unlogged::LeaseEnded { id })])
}

pub(super) fn revoke(view: &dyn View, ctx: &Context, id: LeaseId) -> Decision<Event, Refusal, Reply> {
    existing(view, id)?;
    let keys = keys(view, id)?;
    let grants = grants_of_actor(view, ctx)?;
    if !keys
        .iter()
        .all(|key| grants.allow(Verb::Write, Kind::Kv, Objects::One(&key.0)))
    {
        return refuse(Refusal::LeaseForbidden { id });
    }
    Ok(Accepted::events(ending(id, keys).collect()))
}

/// Leaves the leases that do not fit into this command for the next one.
pub(super) fn expire(view: &dyn View, ctx: &Context, ids: &[LeaseId]) -> Decision<Event, Refusal, Reply> {
    let mut events = Vec::new();
    for &id in BTreeSet::from_iter(ids) {
        let Some(lease) = get(view, id)?.filter(|lease| lease.deadline <= ctx.now) else {
            continue;
        };
        if !events.is_empty() && events.len() + lease.keys > DELETE_KEYS_MAX {
            break;
        }
        events.extend(ending(id, keys(view, id)?));
    }
    Ok(Accepted::events(events))
}

pub(super) fn granted(txn: &mut Txn<'_>, ctx: &Context, id: LeaseId, ttl_s: u64) {
    let deadline = ctx.now.plus(ttl_s * 1000);
    LEASES.put(
        txn,
        &id.0,
        &Lease {
            ttl_s,
            deadline,
            keys: 0,
        },
    );
}

pub(super) fn renewed(txn: &mut Txn<'_>, ctx: &Context, id: LeaseId) -> Result<(), Fault> {
    let mut lease = LEASES.expect(txn, &id.0)?;
    lease.deadline = ctx.now.plus(lease.ttl_s * 1000);
    LEASES.put(txn, &id.0, &lease);
    Ok(())
}

/// Moves a key from one lease to another. In a past state, the leases may be missing or outdated.
pub(super) fn move_key(
    txn: &mut Txn<'_>,
    key: &Key,
    from: Option<LeaseId>,
    to: Option<LeaseId>,
) -> Result<(), Fault> {
    if from == to {
        return Ok(());
    }
    if let Some(id) = from
        && let Some(mut lease) = get(txn, id)?
    {
        lease.keys = lease.keys.saturating_sub(1);
        LEASES.put(txn, &id.0, &lease);
        LEASE_KEYS.delete(txn, &(id.0, key.0.clone()));
    }
    if let Some(id) = to
        && let Some(mut lease) = get(txn, id)?
    {
        lease.keys += 1;
        LEASES.put(txn, &id.0, &lease);
        LEASE_KEYS.put(txn, &(id.0, key.0.clone()), &());
    }
    Ok(())
}
