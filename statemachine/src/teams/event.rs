use super::claims;
use super::query::owner;
use super::terms::{POLICY, Policy, SUSPENSIONS, Suspension, TERMS, Terms};
use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::deployments::apps::Name;
use crate::recovery;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A restore forgets the teams that were created after its backup, but their users still own files on the nodes. New teams
/// therefore skip this many numbers.
const NUMBERS_PER_RECOVERY: u32 = 500;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A team was created, or its quota was changed.
    Set {
        name: String,
        quota: Quota,
    },
    Deleted {
        name: String,
    },
    DefaultsSet {
        quota: Quota,
    },
    /// A name now belongs to this team, and is no longer shared.
    Assigned {
        object: Object,
        team: String,
    },
    /// An app's private address was shared with another team, or withdrawn.
    Shared {
        app: Name,
        team: String,
        is_shared: bool,
    },
    TermsSet {
        name: String,
        terms: Terms,
    },
    PolicySet {
        policy: Policy,
    },
    Suspended {
        name: String,
        stopped: BTreeSet<Name>,
    },
    Resumed {
        name: String,
    },
    DeletionRequested {
        name: String,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Set { name, quota } => {
            let (number, created) = match TEAMS.get(txn, name)? {
                Some(team) => (team.number, team.created),
                None => {
                    let count = CREATED.get(txn, &())?.unwrap_or(0);
                    CREATED.put(txn, &(), &(count + 1));
                    (count + recovery::count(txn)? * NUMBERS_PER_RECOVERY, ctx.revision)
                }
            };
            let team = Team {
                quota: quota.clone(),
                number,
                created,
                modified: ctx.revision,
            };
            TEAMS.put(txn, name, &team);
        }
        Event::Deleted { name } => {
            TEAMS.delete(txn, name);
            // Below the level of these tables, a deletion would change the hash that replicas compare.
            if TERMS.contains(txn, name)? {
                TERMS.delete(txn, name);
            }
            if SUSPENSIONS.contains(txn, name)? {
                SUSPENSIONS.delete(txn, name);
            }
        }
        Event::TermsSet { name, terms } => TERMS.put(txn, name, terms),
        Event::PolicySet { policy } => POLICY.put(txn, &(), policy),
        Event::Suspended { name, stopped } => {
            let suspension = Suspension {
                changed_at: ctx.now,
                stopped: stopped.clone(),
                deletion: None,
            };
            SUSPENSIONS.put(txn, name, &suspension);
        }
        Event::DeletionRequested { name } => {
            let suspension = Suspension {
                changed_at: ctx.now,
                deletion: Some(ctx.revision),
                ..SUSPENSIONS.expect(txn, name)?
            };
            SUSPENSIONS.put(txn, name, &suspension);
        }
        Event::Resumed { name } => SUSPENSIONS.delete(txn, name),
        Event::DefaultsSet { quota } => DEFAULTS.put(txn, &(), quota),
        Event::Assigned { object, team } => {
            let owner = Owner {
                team: team.clone(),
                since: ctx.revision,
                ..Owner::default()
            };
            put_owner(txn, ctx, object, &owner);
            claims::record(txn, ctx, object, team)?;
        }
        Event::Shared { app, team, is_shared } => {
            let object = Object::new(Owned::App, &app.0);
            let mut owner = owner(txn, &object)?;
            if *is_shared {
                owner.shared_with.insert(team.clone());
            } else {
                owner.shared_with.remove(team);
            }
            put_owner(txn, ctx, &object, &owner);
        }
    }
    // Nodes need the team of each app, and that team's limits.
    crate::deployments::touch(txn, ctx);
    Ok(())
}

fn put_owner(txn: &mut Txn<'_>, ctx: &Context, object: &Object, owner: &Owner) {
    OWNERS.put(txn, &object.to_string(), owner);
    CHANGED.put(txn, &(), &ctx.revision);
}
