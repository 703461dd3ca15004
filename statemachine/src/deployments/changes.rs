//! Which apps and nodes have changed since a revision, for components that keep a view of deployments in memory.

use super::addons;
use super::apps::{self, App, Name};
use crate::core::{Fault, Revision, View};
use crate::{Event, log, teams};
use std::collections::{BTreeMap, BTreeSet};

/// The position of a reader of changes. The default has seen nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The last change to deployments. Unlike the applied revision, it is the same on every server that has this state.
    pub changed: Revision,
    pub position: log::Cursor,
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
    /// Whether `apps` has all apps.
    pub fn is_everything(&self) -> bool {
        self.removed.is_none()
    }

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
        let changed = super::changed(view)?;
        let mut affected = Affected::default();
        let is_logged = self
            .position
            .advance(view, Some(changed), |event| affected.add(event))?;
        if std::mem::replace(&mut self.changed, changed) == changed && is_logged {
            return Ok(None);
        }
        affected.is_everything |= !is_logged;
        affected.read(view).map(Some)
    }
}

/// What some events have affected.
#[derive(Debug, Default)]
pub struct Affected {
    apps: BTreeSet<Name>,
    /// The apps whose add-ons have changed. Their service apps, environments and previews depend on those.
    addon_owners: BTreeSet<Name>,
    has_nodes: bool,
    pub is_everything: bool,
}

impl Affected {
    pub fn add(&mut self, event: &Event) {
        match event {
            Event::Nodes(_) | Event::Agents(_) => self.has_nodes = true,
            Event::Teams(teams::Event::Assigned { object, .. }) => {
                if object.kind == teams::Owned::App {
                    self.apps.insert(Name(object.name.clone()));
                }
            }
            Event::Teams(teams::Event::Shared { app, .. }) => drop(self.apps.insert(app.clone())),
            // Quotas and paused work concern many apps, and a removed add-on no longer names its service app.
            Event::Teams(_) | Event::Recovery(_) | Event::Addons(addons::Event::Removed { .. }) => {
                self.is_everything = true;
            }
            Event::Addons(addons::Event::Shared { app, .. }) => drop(self.apps.insert(app.clone())),
            Event::Addons(event) => drop(self.addon_owners.insert(event.app().clone())),
            _ => {
                if let Some(app) = app_of(event).filter(|app| !self.apps.contains(app)) {
                    self.apps.insert(app.clone());
                }
            }
        }
    }

    /// Reads the affected apps.
    pub fn read(mut self, view: &dyn View) -> Result<Changes, Fault> {
        if self.is_everything {
            return Ok(Changes {
                apps: apps::list(view, None, usize::MAX)?.items.into_iter().collect(),
                removed: None,
                has_nodes: true,
            });
        }
        for owner in self.addon_owners {
            let services = addons::of_app(view, &owner)?.into_iter();
            self.apps
                .extend(services.filter_map(|(_, row)| Some(row.service?.app)));
            self.apps
                .extend(apps::children(view, &owner)?.into_iter().map(|(child, _)| child));
            self.apps.insert(owner);
        }
        // The routes and the placement of a member depend on the others.
        for app in self.apps.clone() {
            if let Some(id) = addons::served_by(view, &app)?
                && let Some(row) = addons::replication::get(view, &id)?
            {
                self.apps.extend(row.apps().cloned());
            }
        }
        // The apps of a group wait for each other, and for its data.
        let groups = self.apps.iter().map(|app| apps::data_owner(view, app));
        for group in groups.collect::<Result<BTreeSet<_>, _>>()? {
            self.apps
                .extend(apps::members(view, &group)?.into_iter().map(|(name, _)| name));
            self.apps.insert(group);
        }
        let mut found = BTreeMap::new();
        let mut removed = Vec::new();
        for name in self.apps {
            match apps::get(view, &name)? {
                Some(row) => drop(found.insert(name, row)),
                None => removed.push(name),
            }
        }
        Ok(Changes {
            apps: found,
            removed: Some(removed),
            has_nodes: self.has_nodes,
        })
    }
}

/// A value for some of the apps, which is read again only when its app has changed.
#[derive(Debug)]
pub struct PerApp<T> {
    cursor: Cursor,
    values: BTreeMap<Name, T>,
}

impl<T> Default for PerApp<T> {
    fn default() -> Self {
        PerApp {
            cursor: Cursor::default(),
            values: BTreeMap::new(),
        }
    }
}

impl<T> PerApp<T> {
    /// Calls `read` for each app that has changed. Returns `false` if that concerned only existing apps without a value.
    pub fn refresh(
        &mut self,
        view: &dyn View,
        mut read: impl FnMut(&Name, App) -> Result<Option<T>, Fault>,
    ) -> Result<bool, Fault> {
        let Some(changes) = self.cursor.advance(view)? else {
            return Ok(false);
        };
        let removed = changes.removed(self.values.keys());
        let mut has_changed = changes.is_everything() || !removed.is_empty();
        for name in removed {
            self.values.remove(&name);
        }
        for (name, row) in changes.apps {
            has_changed |= self.values.remove(&name).is_some();
            if let Some(value) = read(&name, row)? {
                self.values.insert(name, value);
                has_changed = true;
            }
        }
        Ok(has_changed)
    }

    pub fn values(&self) -> &BTreeMap<Name, T> {
        &self.values
    }

    /// The last change to deployments that the values include.
    pub fn revision(&self) -> Revision {
        self.cursor.changed
    }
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
