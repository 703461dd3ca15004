use super::Command;
use super::types::*;
use crate::core::{Fault, Millis, NodeId, Range, View};
use crate::deployments::addons::{self, Id};
use crate::deployments::apps::Name;
use crate::deployments::data::{self, Operation, Problem, Purpose};
use crate::deployments::{agents, nodes};
use crate::log::system;

/// How long a reboot or an upgrade waits for a database. One that stays broken must not hold up the site.
const PATIENCE_MS: u64 = 600_000;

pub fn get(view: &dyn View, id: &Id) -> Result<Option<Replication>, Fault> {
    REPLICATION.get(view, &id.key())
}

/// The group of which an app is a member.
pub fn group_of(view: &dyn View, app: &Name) -> Result<Option<(Id, Group)>, Fault> {
    let Some(id) = addons::served_by(view, app)? else {
        return Ok(None);
    };
    let group = get(view, &id)?.and_then(|row| row.group);
    Ok(group.filter(|it| it.members.contains(app)).map(|it| (id, it)))
}

/// As [`group_of`], unless the group is frozen.
pub fn working_group(view: &dyn View, app: &Name) -> Result<Option<(Id, Group)>, Fault> {
    Ok(match group_of(view, app)? {
        Some((_, group)) if is_frozen(view, &group)? => None,
        found => found,
    })
}

/// Whether the service app has other data than when the group was formed.
pub fn is_superseded(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    Ok(data::directories(view, group.service())?.replaced > group.formed)
}

/// Whether a directory of the service app has every commit of the group.
pub fn is_redundant(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    let service = group.service();
    Ok(group.is_in_sync(service) && (!is_superseded(view, group)? || has_former_data(view, service)?))
}

/// Whether a directory of the service app still has every commit of a retired member. It may have lost its data since they parted.
pub fn is_still_redundant(view: &dyn View, service: &Name, member: &Retired) -> Result<bool, Fault> {
    let is_replaced = data::directories(view, service)?.replaced > member.after;
    Ok(member.is_redundant && (!is_replaced || has_former_data(view, service)?))
}

/// Whether the directory that a restore has replaced is known to exist. It is not if its node or its disk was lost.
fn has_former_data(view: &dyn View, service: &Name) -> Result<bool, Fault> {
    let home = data::get(view, service)?.map(|data| data.node);
    let row = data::directories(view, service)?;
    Ok(row.undo_copy().is_some_and(|copy| copy.is_known_to_exist(home)))
}

/// Whether the service app has left the group for other data, or is trying to. It returns if that fails.
pub fn is_frozen(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    let row = data::directories(view, group.service())?;
    let is_replacing = match row.operation {
        Some(
            Operation::Unpack { purpose }
            | Operation::Switch { purpose, .. }
            | Operation::Trial { purpose, .. },
        ) => purpose != Purpose::Move,
        Some(Operation::SaveCopy(_) | Operation::Revert { .. }) => true,
        Some(Operation::Load(_)) | None => false,
    };
    Ok(is_replacing || row.replaced > group.formed)
}

/// Whether a member must not be elected, because it may have been reverted to a snapshot. A user accepts its data by closing
/// the archive's chain.
pub fn is_behind_archive(view: &dyn View, group: &Group, member: &Name) -> Result<bool, Fault> {
    let Some(report) = group.keys.get(&behind_key(member)) else {
        return Ok(false);
    };
    let row = data::directories(view, group.service())?;
    Ok(row.growing_chain().is_some_and(|it| it.first < report.modified))
}

/// Whether the primary's node relays its responses only under a lease, which allows a quick failover. Until a commit requires a
/// standby, only Patroni's timer keeps two primaries apart.
pub fn needs_lease(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    for member in &group.members {
        if let Some(data) = data::get(view, member)?
            && agents::get(view, data.node)?.is_some_and(|it| it.predates_level_13())
        {
            return Ok(false);
        }
    }
    Ok(group.is_strict && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL)
}

/// The members' own password is fixed when their group forms. If a theft has exposed it, a rotation forms a new group.
pub fn has_exposed_password(view: &dyn View, id: &Id) -> Result<bool, Fault> {
    let Some(group) = get(view, id)?.and_then(|row| row.group) else {
        return Ok(false);
    };
    Ok(crate::access::last_key_renewal(view)?.is_some_and(|it| it.revision > group.formed))
}

/// Whether a member's node is down, and has been for long enough that nothing should wait for it.
pub fn is_absent(view: &dyn View, member: &Name) -> Result<bool, Fault> {
    Ok(data::get(view, member)?.is_some_and(|it| it.waiting_since.is_some()))
}

/// Whether a member has no data, and no primary from which it could be cloned. Until a group is strict, its service app
/// has the alarms of a single server.
pub fn is_empty(view: &dyn View, group: &Group, member: &Name) -> Result<bool, Fault> {
    if group.is_led() || !group.is_strict {
        return Ok(false);
    }
    let problem = data::directories(view, member)?.shown_problem();
    let is_lost = matches!(problem, Some(Problem::Missing | Problem::Empty));
    Ok(is_lost || group.is_uninitialized(member))
}

/// The app in whose replica the hooks of an app run. While a service app is absent, that is the primary.
pub fn acting_member(view: &dyn View, app: &Name) -> Result<Name, Fault> {
    if is_absent(view, app)?
        && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL
        && let Some((_, group)) = working_group(view, app)?
        && let Some(primary) = group
            .leader()
            .filter(|_| group.service() == app && group.is_led())
    {
        return Ok(primary.clone());
    }
    Ok(app.clone())
}

/// A standby that can take over now, and that `accepts` with its node.
pub fn successor(
    view: &dyn View,
    group: &Group,
    accepts: impl Fn(&Name, NodeId) -> bool,
) -> Result<Option<Name>, Fault> {
    let drained = nodes::drained(view)?;
    for member in group
        .standbys()
        .filter(|it| group.is_led() && group.is_in_sync(it))
    {
        if let Some(data) = data::get(view, member)?
            && data.waiting_since.is_none()
            && !drained.contains_key(&data.node)
            && accepts(member, data.node)
        {
            return Ok(Some(member.clone()));
        }
    }
    Ok(None)
}

fn groups(view: &dyn View) -> Result<Vec<(Id, Group)>, Fault> {
    let rows = REPLICATION.list(view, &Range::all(), usize::MAX)?.into_iter();
    Ok(rows
        .filter_map(|((app, kind), row)| Some((Id { app, kind }, row.group?)))
        .collect())
}

/// The commands for a state that was restored from a backup.
pub fn resets(view: &dyn View) -> Result<Vec<crate::Command>, Fault> {
    let all = groups(view)?.into_iter();
    Ok(all.map(|(id, _)| Command::Reset.on(&id)).collect())
}

/// What must happen before nodes restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restart {
    SwitchOver(Id, Name),
    /// A switchover is in progress, or the database cannot spare these nodes.
    Wait(Id),
}

/// `None` if the nodes can restart together without an outage of a replicated database. The caller began to wait at `since`.
pub fn before_restart(
    view: &dyn View,
    restarting: &[NodeId],
    since: Millis,
    now: Millis,
) -> Result<Option<Restart>, Fault> {
    if now.since(since) > PATIENCE_MS {
        return Ok(None);
    }
    let drained = nodes::drained(view)?;
    for (id, group) in groups(view)? {
        let is_broken = !group.is_whole() && now.since(group.changed_at) > PATIENCE_MS;
        if !group.is_strict || is_frozen(view, &group)? {
            continue;
        }
        let mut affected = Vec::new();
        for member in &group.members {
            if let Some(data) = data::get(view, member)?.filter(|it| restarting.contains(&it.node)) {
                affected.push((member, data.node));
            }
        }
        let is_affected = |member: &Name| affected.iter().any(|(it, _)| *it == member);
        if affected.is_empty() {
            continue;
        }
        if group.leader().is_some_and(is_affected)
            && !group.is_switching()
            && let Some(to) = successor(view, &group, |member, _| !is_affected(member))?
        {
            return Ok(Some(Restart::SwitchOver(id, to)));
        }
        let can_spare = group.is_led()
            && !group.is_switching()
            && !group.leader().is_some_and(is_affected)
            && group.standbys().any(|it| group.is_in_sync(it) && !is_affected(it))
            // A machine that is switched off does not close its connections, so commits would wait for it.
            && !affected.iter().any(|(it, node)| drained.contains_key(node) && group.is_in_sync(it));
        if !can_spare && !is_broken {
            return Ok(Some(Restart::Wait(id)));
        }
    }
    Ok(None)
}
