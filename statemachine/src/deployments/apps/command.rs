use super::hosts::Hosts;
use super::types::*;
use super::validate::check_spec;
use super::{
    Event, Parent, Refusal, auth, claims, enforces_isolation, environment_name, family, groups, ingress,
    query, resolve_previews,
};
use crate::access::{self, Kind, Needs, Objects, Verb};
use crate::compat::app_spec;
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, Properties, Revision, Stop, View, check_label,
};
use crate::deployments::{addons, agents, builds, data, instances, pushes, releases};
use crate::log::system::{self, FEATURE_LEVEL_OLDEST};
use crate::secrets;
use serde::{Deserialize, Serialize};

/// `expect` is the revision at which the caller saw the app last modified, 0 for "does not exist".
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create or replace the declaration of an app; an identical declaration changes nothing.
    Set {
        name: Name,
        /// The whole declaration.
        spec: Box<Spec>,
        /// The app's expected modified revision.
        expect: Option<Revision>,
    },
    /// Delete an app: its instances are stopped, and then nothing of it is kept.
    Delete {
        name: Name,
        /// The app's expected modified revision.
        expect: Option<Revision>,
    },
    /// Let an app run: its last release is started again.
    Start {
        name: Name,
        /// The app's expected modified revision.
        expect: Option<Revision>,
    },
    /// Stop all instances of an app.
    Stop {
        name: Name,
        /// The app's expected modified revision.
        expect: Option<Revision>,
    },
    /// Remove the row of a deleted app of which nothing is left: the last of the batch by which the applier forgets
    /// it (`builds`, `releases` and `instances` have their `Forget`).
    Remove { name: Name },
    /// Declare the preview of a branch of an app. From feature level 10 on.
    Preview { name: Name, branch: String },
    /// Like `Delete`, even if the app's backups are the only copy of its data. From feature level 12 on.
    DeleteLastCopy {
        name: Name,
        /// The app's expected modified revision.
        expect: Option<Revision>,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Set { .. } | Command::Preview { .. } => DiskEffect::Grows,
            Command::Start { .. } => DiskEffect::Keeps,
            Command::Stop { .. }
            | Command::Delete { .. }
            | Command::DeleteLastCopy { .. }
            | Command::Remove { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Set { spec, .. } => app_spec::feature_level(spec),
            Command::Preview { .. } => pushes::FEATURE_LEVEL,
            Command::DeleteLastCopy { .. } => data::DIRECTORIES_FEATURE_LEVEL,
            Command::Delete { .. }
            | Command::Start { .. }
            | Command::Stop { .. }
            | Command::Remove { .. } => FEATURE_LEVEL_OLDEST,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        if let Command::Set { name, spec, .. } = self {
            for environment in spec.delivery.environments.keys() {
                need(
                    Verb::Write,
                    Kind::App,
                    Objects::named(&environment_name(name, environment).0),
                );
            }
            if spec.delivery.previews.is_some() {
                need(
                    Verb::Write,
                    Kind::App,
                    Objects::Prefix(environment_name(name, "").0.as_bytes()),
                );
            }
            if let Some(other) = spec.source.pushed_to().filter(|other| other != name) {
                need(Verb::Read, Kind::App, Objects::named(&other.0));
            }
            for (_, secret) in spec.all_secrets() {
                need(Verb::Read, Kind::Secret, Objects::named(secret));
            }
            // A service can mount any volume of its group.
            if let Some(service) = &spec.service {
                need(Verb::Write, Kind::App, Objects::named(&service.group.0));
            }
            for file in spec.archives() {
                need(Verb::Read, Kind::File, Objects::named(file));
            }
        }
        match self {
            Command::Set { name, .. }
            | Command::Delete { name, .. }
            | Command::DeleteLastCopy { name, .. }
            | Command::Start { name, .. }
            | Command::Stop { name, .. } => need(Verb::Write, Kind::App, Objects::named(&name.0)),
            Command::Remove { .. } | Command::Preview { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match command {
        Command::Set { name, spec, expect } => decide_set(view, ctx, name, spec, *expect),
        Command::Delete { name, expect } | Command::DeleteLastCopy { name, expect } => {
            let app = expected(view, name, *expect)?;
            if app.deleting {
                return Ok(Accepted::unchanged());
            }
            if let Some(Parent {
                app: parent,
                branch: None,
            }) = app.spec.delivery.parent
            {
                return refuse(Refusal::Derived {
                    app: name.clone(),
                    parent,
                });
            }
            addons::check_deletable(view, name)?;
            if matches!(command, Command::Delete { .. })
                && deletion_keeps_data(view, name, &app)?
                && data::exists_only_in_backups(view, name)?
            {
                return refuse(Refusal::LastCopy { app: name.clone() });
            }
            let mut events = vec![Event::Deleted { name: name.clone() }];
            events.extend(family::release_all(view, name)?);
            Ok(Accepted::events(events))
        }
        Command::Preview { name, branch } => {
            let app = expected(view, name, None)?;
            if app.deleting {
                return refuse(Refusal::Deleting { app: name.clone() });
            }
            Ok(Accepted::events(Vec::from_iter(family::preview(
                view, name, &app.spec, branch,
            )?)))
        }
        Command::Start { name, expect } => decide_run(view, name, *expect, true),
        Command::Stop { name, expect } => decide_run(view, name, *expect, false),
        Command::Remove { name } => decide_remove(view, name),
    }
}

/// A preview's data goes with it, and the removal of an add-on has already named its data.
pub fn deletion_keeps_data(view: &dyn View, name: &Name, app: &App) -> Result<bool, Fault> {
    Ok(app.spec.delivery.parent.is_none() && addons::served_by(view, name)?.is_none())
}

fn decide_set(
    view: &dyn View,
    ctx: &Context,
    name: &Name,
    spec: &Spec,
    expect: Option<Revision>,
) -> Decision<Event, Refusal> {
    check_shape(view, name, spec)?;
    let before = query::get(view, name)?;
    check_expected(name, before.as_ref(), expect)?;
    let mut spec = Box::new(spec.clone());
    spec.delivery.parent = before.as_ref().and_then(|app| app.spec.delivery.parent.clone());
    let stored = before.as_ref().map(|app| &app.spec);
    spec.web_only = stored.is_some_and(|it| it.web_only);
    spec.approved_hosts = stored.map(|it| it.approved_hosts.clone()).unwrap_or_default();
    if spec.repository_manifest.is_none() {
        spec.repository_manifest = stored.and_then(|it| it.repository_manifest.clone());
    }
    // Only an app that could not take the rules so far has left them retained.
    if before.as_ref().is_none_or(|app| !app.deleting)
        && spec.auth.is_empty()
        && spec.protocol != Protocol::Tcp
        && spec.has_replicas()
        && let Some(rules) = auth::retained(view, name, &spec)?
    {
        spec.auth = rules;
    }
    if before.as_ref().is_none_or(|app| !app.deleting) && spec.has_replicas() {
        let retained = ingress::retained(view, name, &spec)?;
        spec.inherit_access(&retained);
        ingress::check(&spec).map_err(Stop::Refuse)?;
    }
    check_port_filter(view, stored, &spec)?;
    let hosts = Hosts::read(view)?;
    if spec.delivery.parent.is_none() {
        ingress::scope::check(view, &hosts, name, stored, &spec)?;
    }
    let grants = access::grants_of_actor(view, ctx)?;
    let is_deleting = before.as_ref().is_some_and(|app| app.deleting);
    if enforces_isolation(view)? && spec.delivery.parent.is_none() && !is_deleting {
        resolve_previews(view, name, &mut spec)?;
        claims::check_build_variables(stored, &spec)?;
        claims::check_ports(view, name, stored, &spec)?;
        hosts.claim(&grants, name, stored, &mut spec)?;
        if stored == Some(&*spec) {
            // Environments and previews may have been derived at an earlier feature level.
            return Ok(Accepted::events(family::follow(
                view, &hosts, &grants, name, &spec,
            )?));
        }
    }
    match (&before, &spec.delivery.parent) {
        (Some(app), _) if app.deleting => return refuse(Refusal::Deleting { app: name.clone() }),
        (Some(app), _) if app.spec == *spec => return Ok(Accepted::unchanged()),
        // Its deploys may pause, as those of any app.
        (Some(app), Some(parent))
            if (Spec {
                paused: spec.paused,
                ..app.spec.clone()
            }) != *spec =>
        {
            return refuse(Refusal::Derived {
                app: name.clone(),
                parent: parent.app.clone(),
            });
        }
        _ => {}
    }
    groups::check_membership(view, name, stored, &spec)?;
    check_claims(view, name, &spec)?;
    let others = family::follow(view, &hosts, &grants, name, &spec)?;
    Ok(Accepted::events(
        [
            vec![Event::Set {
                name: name.clone(),
                spec,
            }],
            others,
        ]
        .concat(),
    ))
}

/// An agent of 0.3.0 would leave the ports of a running replica open. The scheduler places no new replica there.
fn check_port_filter(view: &dyn View, stored: Option<&Spec>, spec: &Spec) -> Result<(), Stop<Refusal>> {
    if !spec.needs_port_filter() || stored.is_none_or(Spec::needs_port_filter) {
        return Ok(());
    }
    match agents::list(view)?.iter().find(|(_, it)| it.predates_level_13()) {
        Some((node, _)) => refuse(Refusal::Container {
            field: "ingress".to_owned(),
            rule: format!(
                "agent {node} cannot apply `allow_from` to the app's ports; upgrade the agents first"
            ),
        }),
        None => Ok(()),
    }
}

/// Checks a declaration by itself, and beside those of other apps.
pub(super) fn check_declaration(view: &dyn View, name: &Name, spec: &Spec) -> Result<(), Stop<Refusal>> {
    check_shape(view, name, spec)?;
    check_claims(view, name, spec)
}

pub(super) fn check_shape(view: &dyn View, name: &Name, spec: &Spec) -> Result<(), Stop<Refusal>> {
    check_label("app", &name.0).map_err(|error| Stop::Refuse(error.into()))?;
    check_spec(name, spec, system::gate(view)?.feature_level).map_err(Stop::Refuse)
}

/// Checks that an app can have its secrets, routes and ports.
fn check_claims(view: &dyn View, name: &Name, spec: &Spec) -> Result<(), Stop<Refusal>> {
    for (variable, secret) in spec.all_secrets() {
        if secrets::is_kept(view, secret)? {
            return refuse(Refusal::SecretKept {
                variable: variable.to_owned(),
                secret: secret.to_owned(),
            });
        }
        if secrets::get(view, secret)?.is_none() {
            return refuse(Refusal::SecretNotFound {
                variable: variable.to_owned(),
                secret: secret.to_owned(),
            });
        }
    }
    for route in &spec.routes {
        if let Some(owner) = query::route_owner(view, route)?.filter(|owner| owner != name) {
            let route = route.clone();
            return refuse(Refusal::RouteTaken { route, owner });
        }
    }
    match port_taken(view, name, spec)? {
        Some((port, owner)) => refuse(Refusal::PortTaken { port, owner }),
        None => Ok(()),
    }
}

/// A port of the app that another app has, and that app.
fn port_taken(view: &dyn View, name: &Name, spec: &Spec) -> Result<Option<(u16, Name)>, Fault> {
    let mut taken = Vec::new();
    for &port in spec.ports.keys() {
        taken.extend(super::indexes::other_publisher(view, name, port)?.map(|owner| (owner, port)));
    }
    for &port in spec.container.options.udp_ports.keys() {
        let owners = super::indexes::users(view, super::indexes::Use::UdpPort(port))?.into_iter();
        taken.extend(owners.filter(|owner| owner != name).map(|owner| (owner, port)));
    }
    Ok(taken.into_iter().min().map(|(owner, port)| (port, owner)))
}

fn decide_run(
    view: &dyn View,
    name: &Name,
    expect: Option<Revision>,
    running: bool,
) -> Decision<Event, Refusal> {
    let app = expected(view, name, expect)?;
    if app.deleting {
        return refuse(Refusal::Deleting { app: name.clone() });
    }
    if app.running == running {
        return Ok(Accepted::unchanged());
    }
    if running {
        groups::check_may_start(view, &app.spec)?;
    }
    let name = name.clone();
    Ok(Accepted::event(match running {
        true => Event::Started { name },
        false => Event::Stopped { name },
    }))
}

fn decide_remove(view: &dyn View, name: &Name) -> Decision<Event, Refusal> {
    let app = expected(view, name, None)?;
    let left = if !app.deleting {
        Some("it was not deleted")
    } else if instances::serving(view, name)?.is_some() {
        Some("its instances and rollouts are not forgotten")
    } else if releases::newest(view, name)?.is_some() {
        Some("its releases are not forgotten")
    } else if builds::newest(view, name)?.is_some() {
        Some("its builds are not forgotten")
    } else {
        None
    };
    match left {
        Some(left) => refuse(Refusal::NotEmpty {
            app: name.clone(),
            left: left.to_owned(),
        }),
        None => Ok(Accepted::event(Event::Removed { name: name.clone() })),
    }
}

fn expected(view: &dyn View, name: &Name, expect: Option<Revision>) -> Result<App, Stop<Refusal>> {
    let app = query::get(view, name)?;
    check_expected(name, app.as_ref(), expect)?;
    match app {
        Some(app) => Ok(app),
        None => refuse(Refusal::NotFound { app: name.clone() }),
    }
}

fn check_expected(name: &Name, app: Option<&App>, expect: Option<Revision>) -> Result<(), Stop<Refusal>> {
    let actual = app.map_or(Revision(0), |app| app.modified);
    match expect {
        Some(expected) if expected != actual => refuse(Refusal::RevisionMismatch {
            app: name.clone(),
            expected,
            actual,
        }),
        _ => Ok(()),
    }
}
