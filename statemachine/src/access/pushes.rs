//! The permissions that pushes need beyond `write` on the app that owns the repository. They depend on the state.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::authorize::reading;
use super::grants::{Grants, Objects};
use super::rules::{Kind, Verb};
use crate::areas::Command;
use crate::core::{Fault, View};
use crate::deployments::apps::{self, Name, Spec};
use crate::deployments::pushes;
use crate::teams::{Object, Owned};

/// The feature level from which the log enforces these rules. Servers check them at every level before they propose.
pub(super) const FEATURE_LEVEL: u32 = 11;

/// The permission that `command` needs because of pushes and that `grants` lack.
pub(super) fn missing(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    match command {
        Command::Pushes(pushes::Command::Move { app, reference, .. }) => {
            to_push(view, grants, app, reference)
        }
        Command::Apps(apps::Command::Set { name, spec, .. }) => to_follow(view, grants, name, spec),
        Command::Batch(parts) => {
            for part in parts {
                if let Some(missing) = missing(view, grants, part)? {
                    return Ok(Some(missing));
                }
            }
            Ok(None)
        }
        _ => Ok(None),
    }
}

/// A push requires the permission to deploy every app that follows the ref.
fn to_push(
    view: &dyn View,
    grants: &Grants,
    repository: &Name,
    reference: &str,
) -> Result<Option<String>, Fault> {
    let may_write = |app: &Name| grants.allow(Verb::Write, Kind::App, Objects::named(&app.0));
    for pushes::Follower {
        app,
        preview_of,
        preview_secrets,
    } in pushes::followers(view, repository, reference)?
    {
        // A team gets the name of a preview only when the preview is created.
        let name = Object::new(Owned::App, &app.0);
        let is_new_preview = match preview_of.filter(may_write) {
            Some(parent) if grants.is_token_for(&parent.0) => apps::get(view, &app)?.is_none(),
            Some(_) => grants.may_claim(view, &name)?,
            None => false,
        };
        if !is_new_preview && !may_write(&app) {
            return Ok(Some(format!("write app/{app}")));
        }
        let withheld = grants.withheld(view, app.0.as_bytes())?;
        if let Some(secret) = withheld.or_else(|| grants.first_withheld(preview_secrets)) {
            return Ok(Some(reading(&secret)));
        }
    }
    Ok(None)
}

/// A follower blocks the pushes of everyone who may not deploy it. So only those who may write to a repository's app
/// can add one: a reader could otherwise lock its owner out.
fn to_follow(view: &dyn View, grants: &Grants, app: &Name, spec: &Spec) -> Result<Option<String>, Fault> {
    let Some(repository) = pushes::followed_repository(app, spec) else {
        return Ok(None);
    };
    if grants.allow(Verb::Write, Kind::App, Objects::named(&repository.0)) {
        return Ok(None);
    }
    let follows_the_same =
        |before: apps::App| before.spec.source == spec.source && before.spec.delivery == spec.delivery;
    if apps::get(view, app)?.is_some_and(follows_the_same) {
        return Ok(None);
    }
    Ok(Some(format!("write app/{repository}")))
}
