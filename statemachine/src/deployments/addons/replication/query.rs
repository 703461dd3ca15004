use super::Command;
use super::types::*;
use crate::core::{Fault, Millis, NodeId, Range, View};
use crate::deployments::addons::{self, Id};
use crate::deployments::apps::Name;
use crate::deployments::data::{self, Operation, Purpose};
use crate::deployments::nodes;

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

/// Whether the directory that a restore has replaced is known to exist. It is not if its node or its disk was lost.
fn has_former_data(view: &dyn View, service: &Name) -> Result<bool, Fault> {
    let home = data::get(view, service)?.map(|data| data.node);
    let row = data::directories(view, service)?;
    Ok(row.undo_copy().is_some_and(|copy| {
        !copy.observed.is_empty && (copy.observed.kind == data::Kind::SetAside || Some(copy.node) == home)
    }))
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
        Some(Operation::Revert { .. }) => true,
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
