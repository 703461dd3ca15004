//! What the scheduler knows about the rest of an app's group.

use onward_statemachine::deployments::apps::{self, Backup, Name, Spec};
use onward_statemachine::deployments::instances::groups::Member;
use onward_statemachine::deployments::instances::{self, Serving, Step};
use onward_statemachine::deployments::{data, jobs};
use onward_statemachine::{Fault, NodeId, View};

/// The services of a group, taken together.
#[derive(Debug, Clone)]
pub(crate) struct Services {
    /// Whether none has a replica, a job or a rollout.
    pub(crate) are_idle: bool,
    pub(crate) any_serves: bool,
    pub(crate) all_serve: bool,
    /// Why one of them does not start again.
    pub(crate) failure: Option<String>,
    /// Whether the group's last rollout succeeded, or had no chance to run on its present data.
    pub(crate) are_deployed: bool,
}

impl Services {
    pub(crate) fn read(
        view: &dyn View,
        group: &Name,
        spec: &Spec,
        serving: &Serving,
    ) -> Result<Option<Self>, Fault> {
        if !spec.is_group() {
            return Ok(None);
        }
        let members = Member::all(view, group)?;
        let mut are_idle = true;
        for member in &members {
            are_idle &= member.serving.live.is_empty()
                && member.rollout.is_none()
                && jobs::running(view, &member.app)?.is_empty();
        }
        let replaced = data::directories(view, group)?.replaced;
        let is_outdated =
            |it: &instances::Rollout| it.step.is_end() && it.modified < replaced && serving.release.is_some();
        Ok(Some(Services {
            are_idle,
            any_serves: members.iter().any(|member| !member.serving.active.is_empty()),
            all_serve: !members.iter().any(Member::is_down),
            failure: members
                .iter()
                .find_map(|member| member.restart_failure()?.failure()),
            are_deployed: instances::rollout(view, group, serving.last_rollout)?
                .is_some_and(|it| it.step == Step::Done || is_outdated(&it)),
        }))
    }
}

/// The group of a service.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    pub(crate) name: Name,
    /// The node with its data. No service runs anywhere else.
    pub(crate) home: Option<NodeId>,
    pub(crate) holds_services: bool,
    pub(crate) is_restoring: bool,
    pub(crate) is_rolling_out: bool,
    pub(crate) backup: Backup,
}

impl Group {
    pub(crate) fn read(view: &dyn View, spec: &Spec) -> Result<Option<Self>, Fault> {
        let Some(name) = spec.service.as_ref().map(|service| service.group.clone()) else {
            return Ok(None);
        };
        let backups = data::backups(view, &name)?;
        Ok(Some(Group {
            home: data::get(view, &name)?.map(|data| data.node),
            holds_services: backups.holds_app(),
            is_restoring: backups.restoring.is_some(),
            is_rolling_out: instances::serving(view, &name)?.is_some_and(|it| it.rollout.is_some()),
            backup: apps::get(view, &name)?
                .map(|row| row.spec.backup)
                .unwrap_or_default(),
            name,
        }))
    }
}
