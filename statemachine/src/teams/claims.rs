//! Tells the data of a name's present owner from that of its earlier owners.
//!
//! A name is not free while the state knows of data under it. But a restore forgets directories, and a node that returns from a
//! snapshot brings deleted ones back. Nodes therefore mark each directory with the claim under which it was written.

use super::query::has_safeguards;
use super::types::{DEFAULT, Object, Owned};
use crate::core::{Context, Fault, Revision, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, data};
use crate::keys;

pub(super) const CLAIMS: Table<Name, Revision> = Table::new(keys::NAME_CLAIMS, "name claims");

/// The revision at which a team got this name without any data. `None` if the name belongs to the team `default`, or if an
/// operator has moved it with its app or its data. Its owner may then use any directory.
pub fn claim(view: &dyn View, app: &Name) -> Result<Option<Revision>, Fault> {
    CLAIMS.get(view, app)
}

/// Follows the assignment of a name to a team.
pub(super) fn record(txn: &mut Txn<'_>, ctx: &Context, object: &Object, team: &str) -> Result<(), Fault> {
    if object.kind != Owned::App || !has_safeguards(txn)? {
        return Ok(());
    }
    let app = Name(object.name.clone());
    let is_new = apps::get(txn, &app)?.is_none_or(|row| row.created == ctx.revision)
        && addons::served_by(txn, &app)?.is_none()
        && data::get(txn, &app)?.is_none()
        && data::directories(txn, &app)?.copies.is_empty();
    if is_new && team != DEFAULT {
        CLAIMS.put(txn, &app, &ctx.revision);
        return Ok(());
    }
    forget_claim(txn, &app)
}

/// A database's service apps have no claims: their names are random, and an operator may copy a directory from one member to
/// another.
pub(crate) fn forget_claim(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    if CLAIMS.contains(txn, app)? {
        CLAIMS.delete(txn, app);
    }
    Ok(())
}
