//! While the service app of a replicated database does not run, the primary takes its backups.

use onward_statemachine::deployments::addons::replication::{self, Group};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{data, instances};
use onward_statemachine::{Fault, Revision, View, system};

#[derive(Debug, Clone)]
pub(crate) struct StandIn {
    pub(crate) member: Name,
    /// The service app's declaration, and its request.
    pub(crate) backup: apps::Backup,
    pub(crate) asked: Option<Revision>,
}

impl StandIn {
    pub(crate) fn read(view: &dyn View, group: &Group) -> Result<Option<Self>, Fault> {
        let service = group.service();
        let runs = |app| {
            let is_reachable = data::get(view, app)?.is_some_and(|it| it.waiting_since.is_none());
            Ok::<_, Fault>(
                is_reachable && instances::serving(view, app)?.is_some_and(|it| !it.active.is_empty()),
            )
        };
        let Some(primary) = group.leader().filter(|_| group.is_led()) else {
            return Ok(None);
        };
        // A move saves the service app's own directory, and an import runs there unless the service app is absent.
        let row = data::directories(view, service)?;
        let is_loading_elsewhere = row.load().is_some() && replication::is_absent(view, service)?;
        if runs(service)?
            || !runs(primary)?
            || data::get(view, service)?.is_none()
            || (row.operation.is_some() && !is_loading_elsewhere)
            || system::gate(view)?.feature_level < data::SAFEGUARDS_FEATURE_LEVEL
        {
            return Ok(None);
        }
        let asked = data::backups(view, service)?.asked;
        let declared = apps::get(view, service)?.filter(|row| !row.deleting && row.spec.backup.run.is_some());
        Ok(declared.map(|row| StandIn {
            member: primary.clone(),
            backup: row.spec.backup,
            asked,
        }))
    }
}

/// The app whose request a member's report about a backup answers.
pub(crate) fn requester(view: &dyn View, member: &Name, requested: Revision) -> Result<Name, Fault> {
    if let Some((_, group)) = replication::group_of(view, member)?
        && data::backups(view, group.service())?.asked == Some(requested)
    {
        return Ok(group.service().clone());
    }
    Ok(member.clone())
}
