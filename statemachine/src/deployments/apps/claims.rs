//! The published ports and build variables that an app may not newly declare. What is already stored stays, with an alarm, so
//! that the app can still be changed in every other way.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::Refusal;
use super::command::refuse;
use super::{Name, Spec, container};
use crate::core::{Stop, View};
use crate::deployments::instances::{self, PRIVATE_PORTS};
use std::collections::{BTreeMap, BTreeSet};

/// Build arguments with this prefix configure the builder itself, such as which cache it uses.
const BUILDKIT: &str = "BUILDKIT_";

/// The reserved build variables of an app, its environments and its previews.
pub(super) fn reserved_build_variables(spec: &Spec) -> BTreeSet<&String> {
    let environments = spec.delivery.environments.values().map(|it| &it.build_env);
    let previews = spec.delivery.previews.iter().map(|it| &it.build_env);
    let all = environments.chain(previews).chain([&spec.build_env]);
    all.flat_map(BTreeMap::keys)
        .filter(|name| name.starts_with(BUILDKIT))
        .collect()
}

pub(super) fn check_build_variables(stored: Option<&Spec>, spec: &Spec) -> Result<(), Stop<Refusal>> {
    let known = stored.map(reserved_build_variables).unwrap_or_default();
    let Some(name) = reserved_build_variables(spec)
        .into_iter()
        .find(|name| !known.contains(name))
    else {
        return Ok(());
    };
    let rule = format!(
        "`{name}` is not allowed: names that start with {BUILDKIT} configure the builder, which all apps share"
    );
    container::refuse("build_env", &rule).map_err(Stop::Refuse)
}

pub(super) fn check_ports(
    view: &dyn View,
    app: &Name,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    for &port in spec.ports.keys() {
        if stored.is_some_and(|it| it.ports.contains_key(&port)) {
            continue;
        }
        if PRIVATE_PORTS.contains(&port) {
            let rule = format!(
                "cannot publish port {port}: ports from {} up are reserved for connections between apps; choose a lower port",
                PRIVATE_PORTS.start()
            );
            return container::refuse("ports", &rule).map_err(Stop::Refuse);
        }
        if let Some(owner) = instances::private_owner(view, app, port)? {
            return refuse(Refusal::PortTaken { port, owner });
        }
    }
    Ok(())
}
