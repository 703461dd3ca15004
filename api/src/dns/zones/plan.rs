//! Plans a change of records: what would be stored, and what it would replace.

use super::master;
use super::routes::missing;
use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::manifest::tried;
use crate::server::problem::{self, Problem};
use crate::wire::zones::{AmbiguousTarget, Change, Records, RecordsChange, RecordsPlan};
use onward_statemachine::dns::zones::{self, Command, Name, Node, RrsetKey, Sets};
use onward_statemachine::{Command as AnyCommand, Fault, Outcome, View};
use std::collections::BTreeSet;

/// Tries the change on throw-away state. Returns the problem with which the write would fail, if it would.
pub(super) fn plan(
    view: &dyn View,
    zone: &Name,
    mut records: Vec<Records>,
) -> Result<Result<RecordsPlan, Problem>, Fault> {
    let Some(found) = zones::get(view, zone)? else {
        return Ok(Err(missing(zone)));
    };
    let notes = qualify_targets(view, zone, &mut records)?;
    let change = Change {
        zone: zone.to_string(),
        records: records.clone(),
    };
    let command = match Command::try_convert_from(change) {
        Ok(command) => command,
        Err(invalid) => return Ok(Err(invalid.into())),
    };
    let mut keys = BTreeSet::new();
    if let Command::Change { sets, .. } = &command {
        keys.extend(sets.iter().map(|(key, _)| key.clone()));
    }
    let (then, outcome) = tried(view, AnyCommand::Zones(command))?;
    if let Outcome::Refused { revision, refusal } = outcome {
        return Ok(Err(problem::refused(revision, &refusal)));
    }
    let mut changes = Vec::new();
    for key in keys {
        let before = stored(view, zone, &key)?;
        let after = stored(&then, zone, &key)?;
        if before != after {
            changes.push(RecordsChange { before, after });
        }
    }
    Ok(Ok(RecordsPlan {
        changes,
        records,
        notes,
        modified: found.modified.0,
    }))
}

/// Adds the trailing dot to targets outside the zone, and returns a note for each.
fn qualify_targets(view: &dyn View, zone: &Name, records: &mut [Records]) -> Result<Vec<String>, Fault> {
    let origin = master::origin(zone);
    let mut notes = Vec::new();
    for set in records {
        for data in &mut set.data {
            let Some(target) = AmbiguousTarget::of(&set.kind, data, &origin.to_string()) else {
                continue;
            };
            let is_in_zone = match target.in_zone.parse::<Name>() {
                Ok(name) => !sets_at(view, &origin, &name)?.is_empty(),
                Err(_) => false,
            };
            if !is_in_zone {
                notes.push(target.qualify(data));
            }
        }
    }
    Ok(notes)
}

fn stored(view: &dyn View, zone: &Name, key: &RrsetKey) -> Result<Option<Records>, Fault> {
    let (name, kind) = key;
    let set = sets_at(view, zone, name)?.remove(kind);
    Ok(set.map(|set| Records::convert_from((key.clone(), set))))
}

fn sets_at(view: &dyn View, zone: &Name, name: &Name) -> Result<Sets, Fault> {
    let Some(found) = zones::get(view, zone)? else {
        return Ok(Sets::new());
    };
    Ok(match zones::node(view, &found.content(zone), name)? {
        Node::Sets(sets) => sets,
        Node::None | Node::Empty => Sets::new(),
    })
}
