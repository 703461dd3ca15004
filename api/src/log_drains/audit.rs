//! Events as lines of the audit log: who did what to which objects. Values are left out, because they may be confidential.

use crate::areas::{affected_objects, area_of};
use crate::convert::ConvertFrom;
use crate::subjects::Subject;
use crate::wire;
use onward_node::log_drains::AuditLine;
use onward_statemachine::journal::Record;
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Event, Fault, Revision, View, log_drains};
use serde_json::json;
use std::collections::BTreeSet;

const OBJECTS_MAX: usize = 20;

/// The app, secret or file that a subject is, or is a part of.
fn owned(subject: &Subject) -> Option<Object> {
    let (kind, name) = subject.access_key();
    Some(Object::new(Owned::of(kind)?, str::from_utf8(&name).ok()?))
}

/// The value that all of an event's objects have in common.
fn common(mut values: BTreeSet<Option<String>>) -> Option<String> {
    if values.len() == 1 {
        values.pop_first()?
    } else {
        None
    }
}

fn line(view: &dyn View, revision: Revision, record: &Record, event: &Event) -> Result<AuditLine, Fault> {
    let mut subjects = BTreeSet::new();
    affected_objects(event, &mut subjects);
    let mut teams = BTreeSet::new();
    let mut apps = BTreeSet::new();
    for object in subjects.iter().map(owned) {
        let owner = object
            .as_ref()
            .map(|object| teams::owner(view, object))
            .transpose()?;
        teams.insert(
            owner
                .filter(|owner| owner.since <= revision)
                .map(|owner| owner.team),
        );
        apps.insert(
            object
                .filter(|object| object.kind == Owned::App)
                .map(|object| object.name),
        );
    }
    let shown = json!(wire::Event::convert_from(event.clone()));
    let mut text = json!({
        "revision": revision.0,
        "actor": record.actor.as_str(),
        "area": area_of(event),
        "event": shown["event"],
        "objects": Vec::from_iter(subjects.iter().take(OBJECTS_MAX).map(ToString::to_string)),
    });
    // Some kinds of event and of object are named only by these fields.
    for field in ["action", "granted_at", "change", "name", "id", "node"] {
        if shown[field].is_string() || shown[field].is_number() {
            text[field] = shown[field].clone();
        }
    }
    if subjects.len() > OBJECTS_MAX {
        text["more_objects"] = json!(subjects.len() - OBJECTS_MAX);
    }
    Ok(AuditLine {
        team: common(teams),
        app: common(apps),
        text: text.to_string(),
    })
}

/// The lines for one revision. The senders' own checkpoints have none, or each would cause another.
pub fn audit_lines(view: &dyn View, revision: Revision, record: &Record) -> Result<Vec<AuditLine>, Fault> {
    let events = record
        .events
        .iter()
        .filter(|event| !matches!(event, Event::LogDrains(log_drains::Event::Audited { .. })));
    events.map(|event| line(view, revision, record, event)).collect()
}
