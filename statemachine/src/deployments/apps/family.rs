//! The apps that one declaration makes: decided together, so that all of them change or none.

use super::Refusal;
use super::command::{check_declaration, check_shape, refuse};
use super::hosts::Hosts;
use super::{App, Event, Name, Spec, enforces_isolation, environment_name, preview_name, query};
use crate::access::Grants;
use crate::core::{Fault, Stop, View};
use crate::deployments::data;
use crate::log::system;
use std::collections::BTreeMap;

/// The events that make the environments and previews of an app follow its new declaration.
pub(super) fn follow(
    view: &dyn View,
    hosts: &Hosts<'_>,
    grants: &Grants,
    app: &Name,
    spec: &Spec,
) -> Result<Vec<Event>, Stop<Refusal>> {
    let level = system::gate(view)?.feature_level;
    let environments = spec.delivery.environments.iter();
    let mut declared: BTreeMap<Name, Spec> = environments
        .map(|(name, it)| (environment_name(app, name), spec.environment(app, it, level)))
        .collect();
    let mut events = Vec::new();
    for (name, row) in query::children(view, app)? {
        let preview = branch_of(&row).filter(|branch| spec.previews(branch));
        match preview.and_then(|branch| spec.preview(app, branch, level)) {
            _ if declared.contains_key(&name) => {}
            Some(preview) => drop(declared.insert(name, preview)),
            None => events.push(release(name, row)),
        }
    }
    // A declaration that no preview could have is refused now, and not when a branch comes.
    if let Some(example) = spec.preview(app, "branch", level) {
        let name = preview_name(app, "branch");
        check_shape(view, &name, &example).map_err(within(&name))?;
    }
    let mut routes = BTreeMap::from_iter(spec.routes.iter().map(|route| (route, app)));
    for (name, member) in &declared {
        for route in &member.routes {
            if let Some(owner) = routes.insert(route, name) {
                return refuse(Refusal::RouteTaken {
                    route: route.clone(),
                    owner: owner.clone(),
                });
            }
        }
        events.extend(declare(view, hosts, grants, name, member.clone())?);
    }
    Ok(events)
}

/// The event that makes the preview of a branch.
pub(super) fn preview(
    view: &dyn View,
    app: &Name,
    parent: &Spec,
    branch: &str,
) -> Result<Option<Event>, Stop<Refusal>> {
    let level = system::gate(view)?.feature_level;
    match parent
        .preview(app, branch, level)
        .filter(|_| parent.previews(branch))
    {
        Some(spec) => {
            let nobody = Grants::rules(Vec::new());
            declare(
                view,
                &Hosts::read(view)?,
                &nobody,
                &preview_name(app, branch),
                spec,
            )
        }
        None => refuse(Refusal::NoPreview {
            app: app.clone(),
            branch: branch.to_owned(),
        }),
    }
}

/// The declaration of an environment or a preview by today's rules; `None` for other apps. Its stored declaration differs if it
/// was derived at an earlier feature level.
pub(crate) fn rederived(view: &dyn View, name: &Name, stored: &Spec) -> Result<Option<Spec>, Fault> {
    let Some(parent) = &stored.delivery.parent else {
        return Ok(None);
    };
    let Some(App { spec, .. }) = query::get(view, &parent.app)? else {
        return Ok(None);
    };
    let level = system::gate(view)?.feature_level;
    let derived = match &parent.branch {
        Some(branch) => spec.preview(&parent.app, branch, level),
        None => {
            let mut environments = spec.delivery.environments.iter();
            let own = environments.find(|(it, _)| environment_name(&parent.app, it) == *name);
            own.map(|(_, it)| spec.environment(&parent.app, it, level))
        }
    };
    Ok(derived.map(|derived| Spec {
        paused: stored.paused,
        approved_hosts: stored.approved_hosts.clone(),
        ..derived
    }))
}

/// The events for the environments and previews of an app that is deleted.
pub(super) fn release_all(view: &dyn View, app: &Name) -> Result<Vec<Event>, Fault> {
    let children = query::children(view, app)?.into_iter();
    Ok(children.map(|(name, row)| release(name, row)).collect())
}

/// A preview is deleted. An environment goes on as an app of its own, since its data may be worth keeping.
fn release(name: Name, mut row: App) -> Event {
    if branch_of(&row).is_some() {
        return Event::Deleted { name };
    }
    row.spec.delivery.parent = None;
    Event::Set {
        name,
        spec: Box::new(row.spec),
    }
}

fn branch_of(row: &App) -> Option<&str> {
    row.spec.delivery.parent.as_ref()?.branch.as_deref()
}

fn declare(
    view: &dyn View,
    hosts: &Hosts<'_>,
    grants: &Grants,
    name: &Name,
    mut spec: Spec,
) -> Result<Option<Event>, Stop<Refusal>> {
    let before = query::get(view, name)?;
    if let Some(before) = &before {
        let (was, is) = (&before.spec.delivery.parent, &spec.delivery.parent);
        let may_take = match (was, is) {
            (Some(was), Some(is)) => was.app == is.app && (is.branch.is_none() || was == is),
            // An environment that was taken out of the declaration can be put back.
            (None, Some(is)) => {
                is.branch.is_none()
                    && before.spec.source.has_commits_of(&spec.source)
                    && before.spec.delivery.environments.is_empty()
                    && before.spec.delivery.previews.is_none()
            }
            _ => false,
        };
        if before.deleting {
            return refuse(Refusal::Deleting { app: name.clone() });
        }
        if !may_take {
            return refuse(Refusal::NameTaken { app: name.clone() });
        }
        if was.is_none()
            && !before.spec.auth.is_empty()
            && spec.auth.is_empty()
            && system::gate(view)?.feature_level >= data::DIRECTORIES_FEATURE_LEVEL
        {
            return refuse(Refusal::Member {
                app: name.clone(),
                reason: format!(
                    "it would lose its sign-in rules as an environment; give its parent rules, or run `onward app set {name} \
                     --unset auth`"
                ),
            });
        }
        if was.is_none() && before.spec.is_restricted() && !spec.is_restricted() {
            return refuse(Refusal::Member {
                app: name.clone(),
                reason: format!(
                    "it would lose its allowed addresses or its password as an environment; restrict its parent, or run \
                     `onward app set {name} --unset ingress`"
                ),
            });
        }
        super::ingress::scope::check_lost_hosts(view, name, &before.spec, &spec).map_err(within(name))?;
        spec.paused = before.spec.paused;
    } else if let Some(rules) = super::auth::retained(view, name, &spec)? {
        // Its rules come from its parent, so it cannot inherit those of the deleted app.
        let is_preview = spec
            .delivery
            .parent
            .as_ref()
            .is_some_and(|parent| parent.branch.is_some());
        let was_restricted = !super::ingress::retained(view, name, &spec)?.is_empty();
        if is_preview
            || (spec.auth.is_empty() && !rules.is_empty())
            || (was_restricted && !spec.is_restricted())
        {
            let detail = if rules.is_empty() {
                ""
            } else {
                " that required sign-in"
            };
            return refuse(Refusal::Member {
                app: name.clone(),
                reason: format!(
                    "a deleted app of this name has left data{detail}; use another name, or delete the data \
                     (see `onward app data list {name}`; if it is missing, run `onward app data acknowledge {name}`)"
                ),
            });
        }
    }
    let stored = before.as_ref().map(|row| &row.spec);
    if enforces_isolation(view)? {
        hosts
            .claim(grants, name, stored, &mut spec)
            .map_err(within(name))?;
    }
    if stored == Some(&spec) {
        return Ok(None);
    }
    check_declaration(view, name, &spec).map_err(within(name))?;
    Ok(Some(Event::Set {
        name: name.clone(),
        spec: Box::new(spec),
    }))
}

/// Names the member of the family that a refusal is about.
fn within(name: &Name) -> impl Fn(Stop<Refusal>) -> Stop<Refusal> {
    move |stop| match stop {
        Stop::Refuse(refusal) => Stop::Refuse(Refusal::Member {
            app: name.clone(),
            reason: refusal.stored_text(),
        }),
        fault => fault,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deployments::apps::{Placement, validate::check_placement};

    #[test]
    fn nested_refusals_store_the_frozen_text_and_display_the_new_wording() {
        let placement = Placement {
            selector: "-a=1".to_owned(),
            spread: None,
        };
        let app = Name("shop-test".to_owned());
        let stored = Refusal::Member {
            app: app.clone(),
            reason: "placement.selector: `-a` is not the name of a label: name `-a` is not allowed: \
                     letters, digits, `-`, `_` and `.`; a letter or digit first and last"
                .to_owned(),
        };
        assert_eq!(
            stored.to_string(),
            "in environment or preview `shop-test`: placement.selector: invalid label `-a`: name `-a` is \
             invalid: use only letters, digits, `-`, `_` and `.`, and start and end with a letter or digit"
        );
        let inner = check_placement(&placement).unwrap_err();
        assert_eq!(within(&app)(Stop::Refuse(inner)), Stop::Refuse(stored));
    }
}
