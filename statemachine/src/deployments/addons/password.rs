//! The rotation of an add-on's password. The password itself is in the add-on's secret.

use super::Event;
use super::types::Id;
use crate::core::{Context, Fault, Revision, Table, Txn, View};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// The request that has not been carried out yet.
    pub requested: Option<Revision>,
    /// The last request that has been.
    pub done: Option<Revision>,
}

pub(super) const ROTATIONS: Table<(Name, String), Rotation> =
    Table::new(keys::ADDON_PASSWORDS, "addon passwords");

pub fn rotation(view: &dyn View, id: &Id) -> Result<Rotation, Fault> {
    Ok(ROTATIONS.get(view, &id.key())?.unwrap_or_default())
}

pub(super) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let before = rotation(txn, event.id())?;
    let after = match event {
        Event::RotationRequested { .. } => Rotation {
            requested: Some(ctx.revision),
            ..before
        },
        Event::RotationRefused { .. } => Rotation {
            requested: None,
            ..before
        },
        Event::Ready { .. } => Rotation {
            requested: None,
            done: before.requested.or(before.done),
        },
        Event::Removed { .. } => Rotation::default(),
        _ => before,
    };
    // Below feature level 13, nothing is written.
    if after == Rotation::default() && before != after {
        ROTATIONS.delete(txn, &event.id().key());
    } else if before != after {
        ROTATIONS.put(txn, &event.id().key(), &after);
    }
    Ok(())
}
