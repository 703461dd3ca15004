//! The private ports of a replicated database.
//!
//! The routes that nodes receive have a released encoding, with one private port for each name. A further port therefore has a
//! name of its own, `APP:PORT`, and a replica of another app than the route's has that app in its address.

use super::query;
use crate::core::{Fault, View};
use crate::deployments::addons;
use crate::deployments::apps::{Name, Protocol};
use crate::deployments::instances::{self, Active, AppRoutes};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    /// This member's PostgreSQL, whatever its role.
    Postgres,
    /// This member's REST API.
    Patroni,
    /// Of the service app: any standby, or else the primary.
    Standbys,
    /// Of the service app: the group's keys, on the leader. It lists the members if the primary [needs a lease](query::needs_lease).
    Store,
}

impl Port {
    pub const ALL: [Port; 4] = [Port::Postgres, Port::Patroni, Port::Standbys, Port::Store];

    fn suffix(self) -> &'static str {
        match self {
            Port::Postgres => ":postgres",
            Port::Patroni => ":patroni",
            Port::Standbys => ":standbys",
            Port::Store => ":store",
        }
    }

    pub fn of(self, app: &Name) -> Name {
        Name(format!("{app}{}", self.suffix()))
    }

    pub fn has_name(self, name: &Name) -> bool {
        name.0.ends_with(self.suffix())
    }

    /// The app whose port has this name.
    pub fn owner(self, name: &Name) -> Option<Name> {
        Some(Name(name.0.strip_suffix(self.suffix())?.to_owned()))
    }
}

pub fn is_port_name(name: &Name) -> bool {
    Port::ALL.iter().any(|port| port.has_name(name))
}

pub(super) fn port_names(member: &Name, is_service: bool) -> impl Iterator<Item = Name> {
    let count = if is_service { 4 } else { 2 };
    Port::ALL[..count].iter().map(|port| port.of(member))
}

/// The numbers of the ports that an app has.
pub fn ports_of(view: &dyn View, app: &Name) -> Result<BTreeMap<Port, u16>, Fault> {
    let mut ports = BTreeMap::new();
    for port in Port::ALL {
        ports.extend(instances::private_ports_of(view, &port.of(app))?.map(|it| (port, it.port)));
    }
    Ok(ports)
}

/// The member whose replica a route lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Via(pub Name);

impl Via {
    /// No host name or IP address begins with this.
    const PREFIX: &str = "member:";

    pub fn of(active: &Active) -> Option<Via> {
        let member = active.address.strip_prefix(Via::PREFIX)?;
        Some(Via(Name(member.to_owned())))
    }
}

fn replicas<'a>(view: &dyn View, members: impl IntoIterator<Item = &'a Name>) -> Result<Vec<Active>, Fault> {
    let mut all = Vec::new();
    for member in members {
        for active in instances::serving(view, member)?.unwrap_or_default().active {
            let address = format!("{}{member}", Via::PREFIX);
            all.push(Active { address, ..active });
        }
    }
    Ok(all)
}

/// A member's replica, even while it starts or stops: the others must get its last WAL, and check on it while it is cloned.
fn live_replicas(view: &dyn View, member: &Name) -> Result<Vec<Active>, Fault> {
    let mut all = Vec::new();
    for (release, ordinal) in instances::serving(view, member)?.unwrap_or_default().live {
        if let Some(row) = instances::instance(view, member, release, ordinal)?
            && let Some(process) = row.process
        {
            all.push(Active {
                process_name: row.process_name,
                release,
                ordinal,
                node: row.node,
                address: format!("{}{member}", Via::PREFIX),
                port: process.port,
                protocol: Protocol::Tcp,
                routes: Vec::new(),
                since: row.created,
            });
        }
    }
    Ok(all)
}

/// The routes of an app and of its further ports, given those that it has as an ordinary app. The private port of a group's
/// service app leads to the primary.
pub fn routes(view: &dyn View, app: &Name, mut own: AppRoutes) -> Result<Vec<(Name, AppRoutes)>, Fault> {
    let mut all = Vec::new();
    if addons::served_by(view, app)?.is_some() {
        let group = query::working_group(view, app)?.map(|(_, group)| group);
        let is_member = query::group_of(view, app)?.is_some();
        if let Some(group) = group.as_ref().filter(|group| group.service() == app) {
            own.replicas = replicas(view, &group.primary)?;
        }
        for port in Port::ALL {
            let mut routes = AppRoutes::default();
            routes.exposure.private = instances::private_ports_of(view, &port.of(app))?;
            routes.replicas = match (port, &group) {
                _ if routes.exposure.private.is_none() => continue,
                (Port::Standbys, Some(group)) if group.standbys().next().is_some() => {
                    replicas(view, group.standbys())?
                }
                (Port::Standbys, Some(group)) => replicas(view, &group.primary)?,
                (Port::Standbys, None) => replicas(view, [app])?,
                _ if !is_member => continue,
                (Port::Postgres | Port::Patroni, _) => live_replicas(view, app)?,
                (Port::Store, Some(group)) if query::needs_lease(view, group)? => {
                    let members = group.members.iter().map(|member| live_replicas(view, member));
                    members.collect::<Result<Vec<_>, _>>()?.concat()
                }
                (Port::Store, _) => Vec::new(),
            };
            all.push((port.of(app), routes));
        }
    }
    all.push((app.clone(), own));
    Ok(all)
}
