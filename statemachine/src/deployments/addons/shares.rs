//! The other apps that get the variables of an add-on.
//!
//! A share ends with the add-on. It lapses if the other app is deleted or is in another team: the app gets no variables, and the
//! leader revokes the share as soon as the password can change.

use super::types::{Addon, Id};
use super::{Event, Refusal, query};
use crate::core::{Fault, Range, Stop, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::{keys, teams};
use serde::{Deserialize, Serialize};

/// Marks the variables of an add-on's read-only user.
const READ_ONLY: &str = "_READ_ONLY";
/// The variables that are the same for every user.
const ADDRESS: [&str; 3] = ["PGHOST", "PGPORT", "PGDATABASE"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    ReadWrite,
    ReadOnly,
}

impl Access {
    /// The name under which an app gets this variable of the add-on, if it does.
    pub fn rename(self, variable: &str) -> Option<String> {
        match self {
            Access::ReadWrite => Some(variable.to_owned()),
            Access::ReadOnly if ADDRESS.contains(&variable) => Some(variable.to_owned()),
            Access::ReadOnly => variable
                .split_once(READ_ONLY)
                .map(|(start, end)| [start, end].concat()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Share {
    pub(super) owner: Name,
    access: Access,
    /// A later app of the same name must not get what was shared with a deleted one.
    is_app_deleted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ShareError {
    #[error("it is not ready")]
    NotReady,
    #[error("that app owns it")]
    Owner,
    #[error("that app is in another team")]
    OtherTeam,
    #[error("that app is a preview, a Compose project or the server of an add-on")]
    NotAnApp,
    #[error("that app has or needs such an add-on of its own")]
    HasOwn,
    #[error("that app already uses such an add-on of app `{owner}`; revoke that first")]
    UsesAnother { owner: Name },
    #[error(
        "it has no read-only user; only a managed server of PostgreSQL 14 or later has one, and an existing server gets it with `onward addon add`"
    )]
    NoReadOnlyUser,
}

/// By the app that uses the add-on, and the add-on's kind.
pub(super) const SHARES: Table<(Name, String), Share> = Table::new(keys::ADDON_SHARES, "addon shares");

/// The apps with which an add-on is shared.
pub fn shares_of(view: &dyn View, id: &Id) -> Result<Vec<(Name, Access)>, Fault> {
    let all = SHARES.list(view, &Range::all(), usize::MAX)?.into_iter();
    let own = all.filter(|((_, kind), share)| share.owner == id.app && *kind == id.kind);
    Ok(own.map(|((app, _), share)| (app, share.access)).collect())
}

/// The add-ons that are shared with an app, whether or not that has an effect.
pub fn shared_with(view: &dyn View, app: &Name) -> Result<Vec<(Id, Access)>, Fault> {
    let rows = SHARES.list(view, &Range::within(app), usize::MAX)?.into_iter();
    Ok(rows
        .map(|((_, kind), Share { owner, access, .. })| (Id { app: owner, kind }, access))
        .collect())
}

/// The add-ons whose variables an app gets. An add-on that comes later overrides the variables of an earlier one: those of other
/// apps are first, and the app's own oldest is last.
pub fn used_by(view: &dyn View, app: &Name) -> Result<Vec<(Id, Addon, Access)>, Fault> {
    let mut used = Vec::new();
    for (id, access) in shared_with(view, app)? {
        if !has_lapsed(view, &id, app)? {
            used.extend(query::get(view, &id)?.map(|row| (id, row, access)));
        }
    }
    let mut own = query::of_app(view, app)?;
    own.sort_by_key(|(_, row)| std::cmp::Reverse(row.created));
    used.extend(own.into_iter().map(|(id, row)| (id, row, Access::ReadWrite)));
    used.retain(|(_, row, _)| !row.is_removing() && row.has_been_ready());
    Ok(used)
}

/// An app whose share has lapsed, if that can be revoked now.
pub fn lapsed_share(view: &dyn View, id: &Id) -> Result<Option<Name>, Fault> {
    for (app, _) in shares_of(view, id)? {
        if has_lapsed(view, id, &app)? {
            return Ok(super::command::can_rotate(view, id)?.then_some(app));
        }
    }
    Ok(None)
}

fn has_lapsed(view: &dyn View, id: &Id, app: &Name) -> Result<bool, Fault> {
    let share = SHARES.expect(view, &(app.clone(), id.kind.clone()))?;
    Ok(share.is_app_deleted || obstacle(view, id, app)?.is_some())
}

/// Why an app must not get the variables of another's add-on.
fn obstacle(view: &dyn View, id: &Id, app: &Name) -> Result<Option<ShareError>, Fault> {
    if teams::team_of(view, app)? != teams::team_of(view, &id.app)? {
        return Ok(Some(ShareError::OtherTeam));
    }
    let parent = apps::get(view, app)?.and_then(|row| row.spec.delivery.parent);
    let is_preview = parent.is_some_and(|it| it.branch.is_some());
    let is_group = !apps::members(view, app)?.is_empty();
    Ok((is_preview || is_group || query::served_by(view, app)?.is_some()).then_some(ShareError::NotAnApp))
}

/// `None` revokes the access.
pub(super) fn decide(
    view: &dyn View,
    id: &Id,
    app: &Name,
    access: Option<Access>,
) -> Result<Vec<Event>, Stop<Refusal>> {
    let Some(addon) = query::get(view, id)? else {
        return Err(Stop::Refuse(Refusal::NotFound { id: id.clone() }));
    };
    let present = SHARES.get(view, &(app.clone(), id.kind.clone()))?;
    let (id, app) = (id.clone(), app.clone());
    let Some(granted) = access else {
        let is_shared = present.is_some_and(|it| it.owner == id.app);
        return Ok(Vec::from_iter(is_shared.then_some(Event::Shared {
            id,
            app,
            access,
        })));
    };
    let Some(row) = apps::get(view, &app)?.filter(|row| !row.deleting) else {
        return Err(Stop::Refuse(Refusal::AppNotFound { app }));
    };
    let mut own = query::of_app(view, &app)?.into_iter();
    let error = if app == id.app {
        ShareError::Owner
    } else if let Some(error) = obstacle(view, &id, &app)? {
        error
    } else if !addon.has_been_ready() || addon.is_removing() {
        ShareError::NotReady
    } else if own.any(|(it, _)| it.kind == id.kind) || query::required(view, &row.spec)?.contains(&id.kind) {
        ShareError::HasOwn
    } else if let Some(Share { owner, .. }) = present.filter(|it| it.owner != id.app) {
        ShareError::UsesAnother { owner }
    } else if granted == Access::ReadOnly && !addon.variables.iter().any(|it| it.contains(READ_ONLY)) {
        ShareError::NoReadOnlyUser
    } else {
        return Ok(vec![Event::Shared { id, app, access }]);
    };
    Err(Stop::Refuse(Refusal::Share { id, app, error }))
}

pub(super) fn record(txn: &mut Txn<'_>, id: &Id, app: &Name, access: Option<Access>) {
    let (key, owner) = ((app.clone(), id.kind.clone()), id.app.clone());
    match access {
        Some(access) => SHARES.put(
            txn,
            &key,
            &Share {
                owner,
                access,
                is_app_deleted: false,
            },
        ),
        None => SHARES.delete(txn, &key),
    }
}

/// Whether an app with the add-on's variables is to get less than it has.
pub(super) fn is_reduction(
    view: &dyn View,
    id: &Id,
    app: &Name,
    access: Option<Access>,
) -> Result<bool, Fault> {
    let present = SHARES.get(view, &(app.clone(), id.kind.clone()))?;
    let is_less =
        |it: Share| it.is_app_deleted || (access != Some(it.access) && access != Some(Access::ReadWrite));
    Ok(present.filter(|it| it.owner == id.app).is_some_and(is_less))
}

pub(crate) fn lapse_shares(txn: &mut Txn<'_>, deleted: &Name) -> Result<(), Fault> {
    for (key, mut share) in SHARES.list(txn, &Range::within(deleted), usize::MAX)? {
        share.is_app_deleted = true;
        SHARES.put(txn, &key, &share);
    }
    Ok(())
}

/// Ends all shares of an add-on.
pub(super) fn forget(txn: &mut Txn<'_>, id: &Id) -> Result<(), Fault> {
    for (app, _) in shares_of(txn, id)? {
        record(txn, id, &app, None);
    }
    Ok(())
}
