use super::query::{get, issuers};
use super::types::*;
use crate::access::INVENTORY_FEATURE_LEVEL;
use crate::core::{Context, Fault, Millis, Txn};
use crate::log::system;
use serde::{Deserialize, Serialize};

/// Events of certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Put {
        name: String,
        issued: Issued,
        pair: Pair,
    },
    Removed {
        name: String,
    },
    /// A new certificate was asked for.
    Due {
        name: String,
    },
    Challenged {
        name: String,
        challenge: Challenge,
    },
    Failed {
        name: String,
        reason: String,
        retry_at: Millis,
    },
    AccountSet {
        account: Account,
    },
    AuthoritySet {
        certificate: String,
    },
    OrderSet {
        name: String,
        order: Option<PendingOrder>,
    },
    RenewalScheduled {
        name: String,
        at: Millis,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event.clone() {
        Event::Put { name, issued, pair } => {
            let is_new = PAIRS.get(txn, &name)?.is_none_or(|old| old.chain != pair.chain);
            if is_new && system::gate(txn)?.feature_level >= INVENTORY_FEATURE_LEVEL {
                KEYS.put(txn, &name, &ctx.revision);
            }
            remove(txn, ctx, &name)?;
            for host in &issued.hosts {
                HOSTS.put(txn, &(host.clone(), name.clone()), &());
            }
            PAIRS.put(txn, &name, &pair);
            change(txn, ctx, &name, |row| row.issued = Some(issued))
        }
        Event::Removed { name } => {
            if KEYS.contains(txn, &name)? {
                KEYS.delete(txn, &name);
            }
            remove(txn, ctx, &name)
        }
        Event::Due { name } => change(txn, ctx, &name, |row| {
            row.is_due = true;
            row.failure
                .iter_mut()
                .for_each(|failure| failure.retry_at = ctx.now);
        }),
        Event::Challenged { name, challenge } => {
            change(txn, ctx, &name, |row| row.challenge = Some(challenge))
        }
        Event::Failed {
            name,
            reason,
            retry_at,
        } => change(txn, ctx, &name, |row| {
            let count = row
                .failure
                .as_ref()
                .map_or(1, |last| last.count.saturating_add(1));
            (row.challenge, row.failure) = (
                None,
                Some(Failure {
                    count,
                    reason,
                    retry_at,
                }),
            );
        }),
        Event::AccountSet { account } => {
            if system::gate(txn)?.feature_level >= INVENTORY_FEATURE_LEVEL {
                ACCOUNT_KEY.put(txn, &(), &ctx.revision);
            }
            change_issuers(txn, |row| row.account = Some(account))
        }
        Event::AuthoritySet { certificate } => change_issuers(txn, |row| {
            (row.authority, row.changed) = (Some(certificate), ctx.revision);
        }),
        Event::OrderSet { name, order } => {
            match &order {
                Some(order) => ORDERS.put(txn, &name, order),
                None => ORDERS.delete(txn, &name),
            }
            change(txn, ctx, &name, |row| {
                if order.is_none() {
                    row.challenge = None;
                }
            })
        }
        Event::RenewalScheduled { name, at } => {
            RENEWALS.put(txn, &name, &at);
            Ok(())
        }
    }
}

fn remove(txn: &mut Txn<'_>, ctx: &Context, name: &String) -> Result<(), Fault> {
    let issued = get(txn, name)?.and_then(|row| row.issued);
    for host in issued.into_iter().flat_map(|issued| issued.hosts) {
        HOSTS.delete(txn, &(host, name.clone()));
    }
    // Deleting an absent row counts as a change, which members of an older release would not make.
    if ORDERS.contains(txn, name)? {
        ORDERS.delete(txn, name);
    }
    if RENEWALS.contains(txn, name)? {
        RENEWALS.delete(txn, name);
    }
    PAIRS.delete(txn, name);
    CERTIFICATES.delete(txn, name);
    change_issuers(txn, |row| row.changed = ctx.revision)
}

fn change(
    txn: &mut Txn<'_>,
    ctx: &Context,
    name: &String,
    with: impl FnOnce(&mut Certificate),
) -> Result<(), Fault> {
    let mut row = get(txn, name)?.unwrap_or_default();
    with(&mut row);
    row.modified = ctx.revision;
    CERTIFICATES.put(txn, name, &row);
    Ok(())
}

fn change_issuers(txn: &mut Txn<'_>, with: impl FnOnce(&mut Issuers)) -> Result<(), Fault> {
    let mut row = issuers(txn)?;
    with(&mut row);
    ISSUERS.put(txn, &(), &row);
    Ok(())
}
