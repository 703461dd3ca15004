//! `/v1/revert`: declares objects as they were at an earlier revision.
//!
//! The way back is a new revision, as any other: a manifest of the earlier declarations, and the removal of what came since.
//! Only what manifests declare comes back, and nothing is removed whose data or hardware the log could not bring back.

use super::{changed, may_read, subject};
use crate::areas::{KINDS, Subject, export};
use crate::endpoint::endpoints;
use crate::journal::Areas;
use crate::manifest::{Manifest, draft, json, shown, tried};
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::params::Many;
use crate::server::problem::{self, FIELD_INVALID, PLAN_STALE, Problem};
use crate::server::request::{Call, Fresh, Json};
use crate::wire::history::{Reversal, Revert};
use crate::wire::manifest::{Action, Declaration, Pair};
use onward_access::AuthorizedView;
use onward_statemachine::dns::zones;
use onward_statemachine::machines::netboot;
use onward_statemachine::services::{catalog, kv};
use onward_statemachine::{Command, Fault, Outcome, Reply, Revision, View};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

endpoints! {
    tag "history";

    /// Shows what it would take to have objects declared as they were at a revision
    REVERT_PLAN = POST "/v1/revert/plan" => plan,
        Any(Read), body<Revert>, answer<Reversal>;

    /// Declares objects as they were at a revision, in one revision or not at all
    REVERT = POST "/v1/revert" => revert,
        Any(Write), writes, body<Revert>, answer<Reversal>;
}

/// The most objects that go back at once: one entry of the log has them all.
const OBJECTS_MAX: usize = 10_000;

/// The way back, with its commands.
#[derive(Default)]
struct Return {
    reversal: Reversal,
    commands: Vec<Command>,
    /// The last revision at which any of the objects that it changes was modified.
    modified: Revision,
}

async fn plan(app: App, Json(revert): Json<Revert>) -> Answer {
    let mut found = prepare(&app, &revert).await?;
    let commands = std::mem::take(&mut found.value.commands);
    if !commands.is_empty() {
        let batch = Command::Batch(commands);
        app.check(&batch)?;
        let outcome = app
            .read(Fresh::default(), |view| Ok(tried(view, batch)?.1))
            .await?;
        if let Outcome::Refused { refusal, .. } = outcome.value {
            found.value.reversal.plan.refused = Some(*problem::refused(outcome.revision, &refusal).0);
        }
    }
    found.map(|found| found.reversal).answer()
}

async fn revert(app: App, call: Call, Json(revert): Json<Revert>) -> Answer {
    let found = prepare(&app, &revert).await?;
    if found.value.commands.is_empty() {
        return found.map(|found| found.reversal).answer();
    }
    let Return {
        reversal,
        commands,
        modified,
    } = found.value;
    if let Some(expected) = revert.expect_revision.filter(|expected| modified.0 > *expected) {
        let detail = format!(
            "objects were modified at revision {modified}, after {expected}, which the plan was made at: plan again"
        );
        return Err(PLAN_STALE.because(detail).at(modified));
    }
    let is_batch = |reply: &Reply| matches!(reply, Reply::Batch(_));
    app.propose_made(call, Command::Batch(commands), is_batch)
        .await?
        .answer_with(&reversal)
}

async fn prepare(app: &App, revert: &Revert) -> Result<ReadResult<Return>, Problem> {
    let to = Revision(revert.to);
    let head = app.read(Fresh::default(), |_| Ok(())).await?.revision;
    if to > head {
        return Err(FIELD_INVALID.because(format!("field `to` is {to}, and the last revision is {head}")));
    }
    let areas = Areas::of(Many(revert.areas.clone()))?;
    let mut subjects = changed(app, &areas, to, head).await?;
    let named = revert.objects.iter().map(|object| subject(object.as_bytes()));
    let named = named.collect::<Result<Vec<_>, _>>()?;
    let at = Fresh {
        local: true,
        at_least: None,
        at: Some(to),
    };
    let earlier = app.read(at, |view| {
        let named = named.into_iter().map(|subject| subject.stored(view));
        let named = named.collect::<Result<BTreeSet<_>, _>>()?;
        subjects.retain(|subject| may_read(view, subject) && (named.is_empty() || named.contains(subject)));
        declarations(view, &subjects)
    });
    let earlier = earlier.await?.value;
    if subjects.iter().filter_map(kind).count() > OBJECTS_MAX {
        return Err(FIELD_INVALID.because(format!(
            "more than {OBJECTS_MAX} objects changed since revision {to}: choose some with `objects` or `areas`"
        )));
    }
    let manifest = Manifest::read(earlier.values().cloned().collect())?;
    let found = app.read(Fresh::default(), |view| {
        let mut draft = match draft(view, &manifest)? {
            Ok(draft) => draft,
            Err(hidden) => return Ok(Err(hidden)),
        };
        let mut found = Return {
            modified: draft.modified,
            ..Return::default()
        };
        for subject in subjects
            .iter()
            .filter(|subject| !earlier.contains_key(&subject.to_string()))
        {
            found.remove(view, subject)?;
        }
        if let Some(Command::Batch(commands)) = draft.command() {
            found.commands.extend(commands);
        }
        draft.plan.steps.retain(|step| step.action != Action::Unchanged);
        found.reversal.plan = draft.plan;
        Ok(Ok(found))
    });
    shown(app, found.await?)
}

/// The kind by which manifests declare an object.
fn kind(subject: &Subject) -> Option<&'static str> {
    if let Subject::ServiceInstance(_) = subject {
        return Some("service_instance");
    }
    let name = subject.to_string();
    KINDS
        .into_iter()
        .find(|kind| name.split('/').next() == Some(kind))
}

/// The declarations of those of `subjects` that have one, by their names.
fn declarations(
    view: &AuthorizedView<'_>,
    subjects: &BTreeSet<Subject>,
) -> Result<BTreeMap<String, Value>, Fault> {
    let mut found = BTreeMap::new();
    let mut kinds = BTreeSet::new();
    for subject in subjects {
        // There may be millions of keys, so these are looked up.
        let Subject::Kv(key) = subject else {
            kinds.extend(kind(subject));
            continue;
        };
        if let Some(row) = kv::get(view, key)? {
            found.insert(
                subject.to_string(),
                json(&Declaration::Kv(Pair::new(key.clone(), row.value))),
            );
        }
    }
    let names: BTreeSet<String> = subjects.iter().map(Subject::to_string).collect();
    for object in export(view, &kinds, b"")?.unwrap_or_default() {
        let id = serde_json::from_value::<Declaration>(object.clone())
            .ok()
            .and_then(|object| object.id().ok());
        let name = match id {
            Some(("service_instance", name)) => format!("service/{name}"),
            Some((kind, name)) if name.is_empty() => kind.to_owned(),
            Some((kind, name)) => format!("{kind}/{name}"),
            None => continue,
        };
        if names.contains(&name) {
            found.insert(name, object);
        }
    }
    Ok(found)
}

impl Return {
    /// Deals with an object that had no declaration then.
    fn remove(&mut self, view: &dyn View, subject: &Subject) -> Result<(), Fault> {
        let stays = |why: &str| format!("{subject} {why}");
        let life = subject.lifetime(view)?;
        let expect = life.and_then(|(_, modified)| modified);
        let command = match subject {
            Subject::Role(_)
            | Subject::Token(_)
            | Subject::Secret(_)
            | Subject::File(_)
            | Subject::Asset(_) => {
                self.reversal.stays.push(stays("is not declared by manifests"));
                return Ok(());
            }
            _ if life.is_none() => return Ok(()),
            Subject::Machine(_) | Subject::App(_) | Subject::AddressPlan(_) => {
                self.reversal.stays.push(stays(
                    "was not declared then, and only a command of its own removes it",
                ));
                return Ok(());
            }
            Subject::Kv(key) => Command::Kv(kv::Command::Delete {
                keys: kv::Selection::Key(key.clone()),
                expect,
            }),
            Subject::BootTemplate(name) => Command::Netboot(netboot::Command::DeleteTemplate {
                name: name.0.clone(),
                expect,
            }),
            Subject::ServiceInstance(id) => Command::Catalog(catalog::Command::Deregister {
                id: id.clone(),
                expect: None,
            }),
            Subject::Zone(zone) => Command::Zones(zones::Command::Remove {
                zone: zone.0.clone(),
                expect,
            }),
            _ => return Ok(()),
        };
        let modified = expect.or(life.map(|(created, _)| created));
        self.modified = self.modified.max(modified.unwrap_or_default());
        self.commands.push(command);
        self.reversal.remove.push(subject.to_string());
        Ok(())
    }
}
