use super::routes::port_names;
use super::types::*;
use crate::core::{Context, Fault, Revision, Txn};
use crate::deployments::addons::Id;
use crate::deployments::addons::types::SERVICES;
use crate::deployments::apps::Name;
use crate::deployments::instances::private;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Formed {
        members: Vec<Name>,
        version: String,
    },
    Dissolved {
        /// Whether the service app had every commit.
        is_redundant: bool,
        /// Whether the service app already runs alone, on other data.
        is_superseded: bool,
    },
    Written {
        key: String,
        value: Option<Value>,
    },
    Expired {
        key: String,
    },
    Reset,
    Forgotten {
        member: Name,
    },
    Promoted {
        member: Name,
    },
    FellBehind {
        member: Name,
    },
}

pub(in crate::deployments::addons) fn evolve(
    txn: &mut Txn<'_>,
    ctx: &Context,
    id: &Id,
    event: &Event,
) -> Result<(), Fault> {
    let mut row = REPLICATION.get(txn, &id.key())?.unwrap_or_default();
    match event {
        Event::Formed { members, version } => {
            for (index, member) in members.iter().enumerate() {
                SERVICES.put(txn, member, id);
                crate::teams::forget_claim(txn, member)?;
                for name in port_names(member, index == 0) {
                    private::give(txn, &name)?;
                }
            }
            row.group = Some(Group {
                members: members.clone(),
                formed: ctx.revision,
                version: version.clone(),
                keys: BTreeMap::new(),
                primary: members.first().cloned(),
                is_strict: false,
                is_unverified: false,
                changed_at: ctx.now,
                failed_over_at: None,
            });
        }
        &Event::Dissolved {
            is_redundant,
            is_superseded,
        } => {
            let members = row.group.take().map(|group| group.members).unwrap_or_default();
            row.retired.extend(members.into_iter().skip(1).map(|app| Retired {
                app,
                after: if is_superseded { Revision(0) } else { ctx.revision },
                is_redundant,
            }));
        }
        Event::Forgotten { member } => {
            row.retired.retain(|it| it.app != *member);
            forget_member(txn, member)?;
        }
        Event::Written { .. }
        | Event::Expired { .. }
        | Event::Reset
        | Event::Promoted { .. }
        | Event::FellBehind { .. } => {
            if let Some(group) = &mut row.group {
                change_keys(group, ctx, event);
            }
        }
    }
    REPLICATION.put(txn, &id.key(), &row);
    Ok(())
}

fn change_keys(group: &mut Group, ctx: &Context, event: &Event) {
    let meanings = |group: &Group| {
        let all = group.keys.values().map(|entry| entry.value.meaning.clone());
        Vec::from_iter(all.filter(|it| !matches!(it, Meaning::Other | Meaning::SwitchoverRequested)))
    };
    let before = meanings(group);
    match event {
        Event::Written { key, value } => write(group, ctx, key, value.clone()),
        Event::Expired { key } => drop(group.keys.remove(key)),
        Event::Promoted { member } => promote(group, ctx, member),
        Event::FellBehind { member } => fall_behind(group, ctx, member),
        _ => {
            group.keys.retain(|key, _| key == INITIALIZE);
            group.primary = None;
            group.is_unverified = true;
        }
    }
    if meanings(group) != before {
        group.changed_at = ctx.now;
    }
}

/// Patroni elects only the members that its `sync` key names, and that its `failsafe` key lists if that exists.
fn promote(group: &mut Group, ctx: &Context, member: &Name) {
    let void = [FAILSAFE, SWITCHOVER, &behind_key(member)];
    group.keys.retain(|key, _| !void.contains(&key.as_str()));
    let in_sync = Value {
        text: format!(r#"{{"leader":"{member}","sync_standby":null}}"#),
        meaning: Meaning::InSync([member.clone()].into()),
    };
    write(group, ctx, SYNC, Some(in_sync));
    let promoted = Value {
        text: member.0.clone(),
        meaning: Meaning::PromotedAt(ctx.now),
    };
    write(group, ctx, PROMOTED, Some(promoted));
}

/// The member's keys may have outlasted its former process. With the leader key, it would continue as the primary.
fn fall_behind(group: &mut Group, ctx: &Context, member: &Name) {
    group.keys.retain(|_, entry| {
        !matches!(&entry.value.meaning, Meaning::Leader(name) | Meaning::Member(name, _) if name == member)
    });
    group.primary.take_if(|it| it == member);
    let value = Value {
        text: member.0.clone(),
        meaning: Meaning::Other,
    };
    write(group, ctx, &behind_key(member), Some(value));
}

fn write(group: &mut Group, ctx: &Context, key: &str, value: Option<Value>) {
    let ends_primary = match (value.as_ref().map(|it| &it.meaning), &group.primary) {
        (Some(Meaning::Leader(member)), Some(primary)) if member != primary => {
            group.failed_over_at = Some(ctx.now);
            true
        }
        (Some(Meaning::Member(member, state)), Some(primary)) => {
            member == primary && *state != MemberState::Primary
        }
        (None, _) => key == LEADER,
        _ => false,
    };
    group.primary.take_if(|_| ends_primary);
    match value {
        Some(value) => {
            if let Meaning::InSync(members) = &value.meaning {
                group.is_strict |= members.len() > 1;
                group.is_unverified &= members.is_empty();
            }
            if let Meaning::Member(member, MemberState::Streaming | MemberState::Primary) = &value.meaning {
                group.keys.remove(&behind_key(member));
            }
            let modified = ctx.revision;
            group.keys.insert(key.to_owned(), Entry { value, modified });
        }
        None => drop(group.keys.remove(key)),
    }
    // A standby has the leader key a moment before it accepts writes.
    let promoted = group
        .leader()
        .filter(|member| group.state(member) == Some(MemberState::Primary));
    if let Some(member) = promoted {
        group.primary = Some(member.clone());
    }
}

fn forget_member(txn: &mut Txn<'_>, member: &Name) -> Result<(), Fault> {
    SERVICES.delete(txn, member);
    port_names(member, true).try_for_each(|name| private::write(txn, &name, None))
}

/// Records the former members of an add-on that returns from the trash.
pub(in crate::deployments::addons) fn restore(txn: &mut Txn<'_>, id: &Id, retired: &[Retired]) {
    if retired.is_empty() {
        return;
    }
    for member in retired {
        SERVICES.put(txn, &member.app, id);
    }
    let row = Replication {
        group: None,
        retired: retired.to_vec(),
    };
    REPLICATION.put(txn, &id.key(), &row);
}

/// Deletes the row of an add-on that is removed, if it has one.
pub(in crate::deployments::addons) fn forget(
    txn: &mut Txn<'_>,
    id: &Id,
    service: &Name,
) -> Result<(), Fault> {
    let Some(row) = REPLICATION.get(txn, &id.key())? else {
        return Ok(());
    };
    REPLICATION.delete(txn, &id.key());
    row.apps()
        .chain([service])
        .try_for_each(|member| forget_member(txn, member))
}
