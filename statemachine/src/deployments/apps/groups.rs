//! Groups: apps that share one node, one container network and one data directory (docs/design/apps.md).
//!
//! A group is an app without replicas. It owns the data directory, so its backups, restores and moves cover all its services.

use super::command::refuse as stop;
use super::container::refuse;
use super::indexes::{Use, users};
use super::options::check_name;
use super::{App, Backup, Container, Name, Placement, Refusal, Spec, query};
use crate::core::{Fault, Stop, View, check_label};
use crate::deployments::{data, instances};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const GROUPS_FEATURE_LEVEL: u32 = 12;
/// The maximum number of services in a group.
const SERVICES_MAX: usize = 50;
const COMPOSE_FILES_MAX: usize = 16;
const VOLUME_NAMES_MAX: usize = 256;

/// The place of an app in a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub group: Name,
    /// Its host name in the group.
    pub name: String,
    pub aliases: BTreeSet<String>,
    /// The services that must be healthy, or have completed, before it starts.
    pub depends_on: BTreeSet<String>,
    /// Whether it runs to completion in each deploy, instead of having replicas.
    pub is_one_off: bool,
    /// Stored as a separate field of the declaration.
    #[serde(skip)]
    pub lifecycle: Lifecycle,
}

/// How a service starts and ends. From feature level 13 on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifecycle {
    /// The services that must have started before it does, whether or not they are healthy.
    pub starts_after: BTreeSet<String>,
    /// `None` has the effect of `Always`, and marks a service that keeps the life cycle of 0.3.0.
    pub restart: Option<Restart>,
    /// Whether it may be healthy although nothing listens on its port.
    pub is_port_optional: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restart {
    Always,
    /// The service is complete when it exits with status 0.
    OnFailure,
}

impl Service {
    fn dependencies(&self) -> BTreeSet<String> {
        &self.depends_on | &self.lifecycle.starts_after
    }
}

impl Spec {
    pub fn is_group(&self) -> bool {
        !self.services.is_empty()
    }

    pub fn is_one_off(&self) -> bool {
        self.service.as_ref().is_some_and(|service| service.is_one_off)
    }

    /// Whether its replica is not restarted after it has exited with status 0.
    pub fn may_complete(&self) -> bool {
        let restart = self.service.as_ref().and_then(|it| it.lifecycle.restart);
        restart == Some(Restart::OnFailure) && self.is_single()
    }

    pub fn has_replicas(&self) -> bool {
        !self.is_group() && !self.is_one_off()
    }

    /// The app whose data directory and container network this one uses.
    pub fn data_owner<'a>(&'a self, app: &'a Name) -> &'a Name {
        self.service.as_ref().map_or(app, |service| &service.group)
    }

    /// Whether a group lists the service with this declaration.
    pub fn lists(&self, member: &Spec) -> bool {
        member
            .service
            .as_ref()
            .is_some_and(|service| self.services.contains(&service.name))
    }
}

/// As [`Spec::data_owner`].
pub fn data_owner(view: &dyn View, app: &Name) -> Result<Name, Fault> {
    let service = query::get(view, app)?.and_then(|row| row.spec.service);
    Ok(service.map_or_else(|| app.clone(), |service| service.group))
}

/// The apps of a group's services, including those that it no longer lists or that are being deleted.
pub fn members(view: &dyn View, group: &Name) -> Result<Vec<(Name, App)>, Fault> {
    let mut all = Vec::new();
    if crate::deployments::has_indexes(view)? {
        for name in users(view, Use::Group(group))? {
            all.extend(query::get(view, &name)?.map(|row| (name, row)));
        }
    }
    Ok(all)
}

fn refuse_any(fields: &[(&str, bool)], rule: &str) -> Result<(), Refusal> {
    let set = fields.iter().find(|(_, is_set)| *is_set);
    set.map_or(Ok(()), |(field, _)| refuse(field, rule))
}

fn check_names(field: &str, names: &BTreeSet<String>) -> Result<(), Refusal> {
    if names.len() > SERVICES_MAX {
        return refuse(
            field,
            &format!("too many names: {} (maximum {SERVICES_MAX})", names.len()),
        );
    }
    names.iter().try_for_each(|name| check_name(field, name))
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    if !spec.compose.is_empty() && spec.source.pushed_to().is_none() {
        return refuse(
            "compose",
            "only `git push` to the cluster reads it; otherwise use `onward compose up`",
        );
    }
    if spec.compose.len() > COMPOSE_FILES_MAX
        || !spec
            .compose
            .iter()
            .all(|it| super::container::is_relative_path(it))
    {
        return refuse(
            "compose",
            "must be a list of at most 16 relative paths, such as `[compose.yaml]`",
        );
    }
    if spec.volume_names.len() > VOLUME_NAMES_MAX {
        return refuse(
            "volume_names",
            &format!("too many names (maximum {VOLUME_NAMES_MAX})"),
        );
    }
    for (name, volume) in &spec.volume_names {
        check_name("volume_names", name)?;
        check_label("name of a volume", volume)?;
    }
    if !spec.is_group() && spec.service.is_none() {
        return Ok(());
    }
    let unsupported = [
        ("static", spec.site.is_some()),
        ("processes", !spec.workers.is_empty()),
        ("scale", spec.scale.is_some()),
        ("every_node", spec.every_node),
        ("environments", !spec.delivery.environments.is_empty()),
        ("previews", spec.delivery.previews.is_some()),
        ("backup.run", spec.backup.run.is_some()),
    ];
    refuse_any(&unsupported, "is not supported in a group")?;
    let of_replicas = [
        ("routes", !spec.routes.is_empty()),
        ("auth", !spec.auth.is_empty()),
        ("ingress", !spec.ingress.is_empty()),
        ("ports", !spec.ports.is_empty()),
        ("jobs", !spec.jobs.is_empty()),
        ("before", spec.before.is_some()),
        ("replicas", spec.replicas != 1),
        ("reserve", !spec.reserve.is_empty()),
        ("paused", spec.paused),
    ];
    if !spec.has_replicas() {
        refuse_any(
            &of_replicas,
            "this app has no replicas; set the field on a service that has",
        )?;
    }
    let Some(service) = &spec.service else {
        let of_services = [
            ("image", spec.source.image().is_some()),
            ("build", spec.build.is_some()),
            ("run", !spec.run.is_empty()),
            ("needs", !spec.needs.is_empty()),
            ("container settings", spec.container != Container::default()),
        ];
        refuse_any(
            &of_services,
            "a group runs nothing itself; set this on one of its services",
        )?;
        return check_names("services", &spec.services);
    };
    let of_group = [
        ("services", spec.is_group()),
        ("placement", spec.placement != Placement::default()),
        ("backup", spec.backup != Backup::default()),
    ];
    check_label("service.group", &service.group.0)?;
    refuse_any(
        &of_group,
        &format!("applies to the whole group; set it on app `{}`", service.group),
    )?;
    if spec.source.image().is_none() && spec.container.dockerfile.is_none() {
        return refuse("service", "requires `image` or `dockerfile`");
    }
    check_name("service.name", &service.name)?;
    check_names("service.aliases", &service.aliases)?;
    check_names("service.starts_after", &service.lifecycle.starts_after)?;
    check_names("service.depends_on", &service.depends_on)
}

/// Checks a declaration against the stored one, and against the rest of its group.
pub(super) fn check_membership(
    view: &dyn View,
    name: &Name,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    if let Some(stored) = stored {
        let serving = || instances::serving(view, name).map(Option::unwrap_or_default);
        let changes_kind = stored.is_group() != spec.is_group()
            && (serving()?.release.is_some()
                || !serving()?.live.is_empty()
                || !members(view, name)?.is_empty());
        if changes_kind || stored.data_owner(name) != spec.data_owner(name) {
            return stop(Refusal::Regrouped { app: name.clone() });
        }
    }
    let Some(service) = &spec.service else {
        return Ok(());
    };
    if data::get(view, name)?.is_some() {
        return stop(Refusal::Regrouped { app: name.clone() });
    }
    let group = query::get(view, &service.group)?;
    if service.group == *name || group.is_none_or(|row| !row.spec.is_group() || row.deleting) {
        let rule = format!("app `{}` does not exist, or has no `services`", service.group);
        return refuse("service.group", &rule).map_err(Stop::Refuse);
    }
    let others = members(view, &service.group)?
        .into_iter()
        .filter(|(other, row)| other != name && !row.deleting);
    let mut edges = BTreeMap::from_iter(
        others
            .filter_map(|(_, row)| row.spec.service)
            .map(|it| (it.name.clone(), it.dependencies())),
    );
    if edges.contains_key(&service.name) {
        return refuse("service.name", "another app in the group has this name").map_err(Stop::Refuse);
    }
    let mut reached = service.dependencies();
    while let Some(next) = reached.pop_first() {
        if next == service.name {
            return refuse("service.depends_on", "the dependencies form a cycle").map_err(Stop::Refuse);
        }
        reached.extend(edges.remove(&next).unwrap_or_default());
    }
    Ok(())
}

/// A service that was renamed must not open its volumes under both names.
pub(super) fn check_may_start(view: &dyn View, spec: &Spec) -> Result<(), Stop<Refusal>> {
    if let Some(Service { group, name, .. }) = spec.service.as_deref()
        && query::get(view, group)?.is_none_or(|row| !row.spec.lists(spec))
    {
        return refuse(
            "service",
            &format!("`{name}` is not in the `services` of group `{group}`"),
        )
        .map_err(Stop::Refuse);
    }
    Ok(())
}
