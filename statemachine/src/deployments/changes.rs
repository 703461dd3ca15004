//! Which apps and nodes have changed since a revision, for components that keep a view of deployments in memory.

use super::apps::{self, App, Name};
use crate::Event;
use crate::core::{Fault, Revision, View};
use crate::log::{journal, system};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Beyond this many revisions, reading all apps again is faster than reading the event log.
const REVISIONS_MAX: u64 = 20_000;

/// The position of a reader of changes. The default has seen nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The last change to deployments. Unlike `applied`, it is the same on every server that has this state.
    pub changed: Revision,
    pub applied: Revision,
    pub feature_level: u32,
}

#[derive(Debug, Default)]
pub struct Changes {
    /// The apps that may have changed.
    pub apps: BTreeMap<Name, App>,
    /// The apps that were removed; `None` if `apps` has all apps.
    removed: Option<Vec<Name>>,
    pub has_nodes: bool,
}

impl Changes {
    /// The apps that a reader who knows `known` has to drop.
    pub fn removed<'a>(&self, known: impl Iterator<Item = &'a Name>) -> Vec<Name> {
        match &self.removed {
            Some(removed) => removed.clone(),
            None => known
                .filter(|name| !self.apps.contains_key(name))
                .cloned()
                .collect(),
        }
    }
}

impl Cursor {
    /// Moves the cursor to the revision of `view`. Returns `None` if no deployment has changed.
    pub fn advance(&mut self, view: &dyn View) -> Result<Option<Changes>, Fault> {
        let gate = system::gate(view)?;
        let now = Cursor {
            changed: super::changed(view)?,
            applied: system::clock(view)?.revision,
            feature_level: gate.feature_level,
        };
        let before = std::mem::replace(self, now);
        if (before.changed, before.feature_level) == (now.changed, now.feature_level) {
            return Ok(None);
        }
        let is_logged = before.feature_level == now.feature_level
            && before.applied.0 + 1 >= gate.journal_floor.0
            && now
                .changed
                .0
                .checked_sub(before.applied.0)
                .is_some_and(|count| count <= REVISIONS_MAX);
        if is_logged && let Some(changes) = logged(view, before.applied, now.changed)? {
            return Ok(Some(changes));
        }
        let all = apps::list(view, None, usize::MAX)?.items.into_iter();
        Ok(Some(Changes {
            apps: all.collect(),
            removed: None,
            has_nodes: true,
        }))
    }
}

/// The changes in the event log; `None` if one of them may concern any app.
fn logged(view: &dyn View, after: Revision, to: Revision) -> Result<Option<Changes>, Fault> {
    let mut changes = Changes::default();
    let mut names = BTreeSet::new();
    let mut concerns_all = false;
    journal::visit(view, after, to, |_, record, _| {
        for event in &record.events {
            match event {
                Event::Nodes(_) | Event::Agents(_) => changes.has_nodes = true,
                Event::Teams(_) | Event::Addons(_) => concerns_all = true,
                _ => names.extend(app_of(event).filter(|app| !names.contains(*app)).cloned()),
            }
        }
        Ok(if concerns_all {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })?;
    if concerns_all {
        return Ok(None);
    }
    let mut removed = Vec::new();
    for name in names {
        match apps::get(view, &name)? {
            Some(row) => drop(changes.apps.insert(name, row)),
            None => removed.push(name),
        }
    }
    changes.removed = Some(removed);
    Ok(Some(changes))
}

/// The app that an event affects, directly or through one of its parts.
pub fn app_of(event: &Event) -> Option<&Name> {
    match event {
        Event::Apps(event) => Some(event.app()),
        Event::Builds(event) => Some(event.app()),
        Event::Releases(event) => Some(event.app()),
        Event::Instances(event) => Some(event.app()),
        Event::AppData(event) => Some(event.app()),
        Event::Jobs(event) => Some(event.app()),
        Event::Pushes(event) => Some(event.app()),
        Event::Addons(event) => Some(event.app()),
        _ => None,
    }
}
