//! The rules for the directories of a replicated database, of which each member has one.

use super::draft::{Draft, Verdict};
use super::{DirectoryEvent, Event, Identity, Refusal, Undo, backups, directories, get, needed_nodes};
use crate::core::{Fault, NodeId, View};
use crate::deployments::addons::replication::{self, Group};
use crate::deployments::apps::Name;
use crate::deployments::{addons, instances};
use crate::log::system;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The nodes that a member must avoid.
pub fn nodes_of_other_members(view: &dyn View, group: &Group, app: &Name) -> Result<BTreeSet<NodeId>, Fault> {
    let mut nodes = BTreeSet::new();
    for other in group.members.iter().filter(|member| *member != app) {
        let data = get(view, other)?;
        nodes.extend(needed_nodes(
            data.as_ref(),
            &directories(view, other)?,
            &backups(view, other)?,
        ));
        // A member that has only just been placed has not reported its directory yet.
        if let Some(number) = instances::serving(view, other)?.and_then(|serving| serving.rollout) {
            nodes.extend(instances::rollout(view, other, number)?.and_then(|rollout| rollout.node));
        }
    }
    Ok(nodes)
}

/// A former member that may have commits which none of a service app's directories has.
pub fn member_ahead(view: &dyn View, app: &Name) -> Result<Option<Name>, Fault> {
    let Some(id) = addons::served_by(view, app)? else {
        return Ok(None);
    };
    let row = replication::get(view, &id)?.unwrap_or_default();
    if let Some(group) = &row.group
        && replication::is_superseded(view, group)?
        && !replication::is_redundant(view, group)?
    {
        // The members are about to be retired.
        return Ok(group.members[1..]
            .iter()
            .max_by_key(|it| group.is_in_sync(it))
            .cloned());
    }
    Ok(row
        .retired
        .into_iter()
        .find(|it| !it.is_redundant)
        .map(|it| it.app))
}

impl Draft<'_> {
    fn group(&self) -> Result<Option<Group>, Fault> {
        Ok(replication::working_group(self.view, &self.app)?.map(|(_, group)| group))
    }

    /// An undo returns to the service app's directory, so a restore waits until that has every commit. It does not wait if the
    /// database is down anyway, or if the primary acts for the service app.
    pub(super) fn check_may_leave_group(&self) -> Verdict {
        match self.group()? {
            Some(group) if *group.service() != self.app => self.refuse(|app| Refusal::IsMember { app }),
            Some(group)
                if group.is_led() && !group.is_in_sync(&self.app) && self.acting_member()? == self.app =>
            {
                self.refuse(|app| Refusal::MemberBehind { app })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn acting_member(&self) -> Result<Name, Fault> {
        replication::acting_member(self.view, &self.app)
    }

    /// Whether a replica can run the add-on's hook.
    pub(super) fn runs_hooks(&self) -> Result<bool, Fault> {
        let serving = instances::serving(self.view, &self.acting_member()?)?;
        Ok(serving.is_some_and(|it| !it.active.is_empty()))
    }

    /// How a database with members, present or retired, can return to every commit from before a restore. The service app's
    /// `previous` directory may lack some. It is also `replaced`, unless it was chosen again.
    pub(super) fn undo_with_all_commits(
        &self,
        previous: Option<Identity>,
        replaced: Option<Identity>,
    ) -> Result<Option<Undo>, Fault> {
        let home = self.data.as_ref().map(|data| data.node);
        let own = previous.and_then(|it| self.row.copy(it.id));
        if let Some((_, group)) = replication::group_of(self.view, &self.app)?
            && !replication::is_superseded(self.view, &group)?
            && !(group.is_in_sync(&self.app) && own.is_some_and(|it| it.is_known_to_exist(home)))
        {
            return Ok(self.synchronous_copy(&group)?.map(Undo::Member));
        }
        if member_ahead(self.view, &self.app)?.is_none() {
            return Ok(None);
        }
        Ok(replaced.map(|it| Undo::AfterRetirement(it.id)))
    }

    /// The directory of an available member other than the service app that has every commit.
    fn synchronous_copy(&self, group: &Group) -> Result<Option<Uuid>, Fault> {
        for member in group.members[1..].iter().filter(|it| group.is_in_sync(it)) {
            let row = directories(self.view, member)?;
            if !replication::is_absent(self.view, member)?
                && let Some(current) = row.current.filter(|_| row.problem().is_none())
            {
                return Ok(Some(current.id));
            }
        }
        Ok(None)
    }

    pub(super) fn check_is_free_of_members(&self, node: NodeId) -> Verdict {
        match self.group()? {
            Some(group) if nodes_of_other_members(self.view, &group, &self.app)?.contains(&node) => {
                self.refuse(|app| Refusal::MemberOnNode { app, node })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn can_rebuild(&self) -> Result<bool, Fault> {
        let feature_level = system::gate(self.view)?.feature_level;
        Ok(self
            .group()?
            .is_some_and(|group| group.can_rebuild(&self.app, feature_level)))
    }

    /// Without a primary, a member may have the only copy of the latest commits. An empty service app would replace the database.
    pub(super) fn check_has_primary(&self) -> Verdict {
        match self.group()? {
            Some(group) if *group.service() == self.app && !group.is_strict => Ok(()),
            Some(group) if *group.service() == self.app || !group.is_led() => {
                self.refuse(|app| Refusal::NoPrimary { app })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn rebuild(&mut self) -> Verdict {
        if self.data.is_none() || !self.can_rebuild()? {
            return self.refuse(|app| Refusal::NotRebuildable { app });
        }
        self.make_way_for_move()?;
        self.restart_without_directory();
        Ok(())
    }

    /// Unlike [`Draft::drop_data`], this keeps the generation's backups current.
    pub(super) fn drop_for_rebuild(&mut self) {
        self.record(DirectoryEvent::Rebuilding);
        self.events.push(Event::GivenUp {
            app: self.app.clone(),
        });
        self.record(DirectoryEvent::Switched {
            to: None,
            is_installing: false,
        });
    }
}
