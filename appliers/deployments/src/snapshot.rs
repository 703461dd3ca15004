//! The state of deployments in memory, for the scheduler and the assignments of all nodes. Only apps that have changed are read
//! again, and all other values keep their addresses.

use crate::desired::{Desired, Nodes};
use crate::link::assignment::{assigned_apps, catalog_entry};
use crate::state;
use onward_node::Reader;
use onward_runner::{AssignedApp, Assignment, CatalogEntry, DataLocation};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::changes::{Changes, Cursor};
use onward_statemachine::deployments::data::Data;
use onward_statemachine::{Fault, NodeId, Revision, View};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Default)]
pub(crate) struct Snapshot {
    /// The last change to deployments. Unlike the revision of a replica, it is the same on every server that has this state.
    pub(crate) revision: Revision,
    pub(crate) desired: Desired,
    shares: BTreeMap<NodeId, Arc<BTreeMap<Name, Arc<AssignedApp>>>>,
    catalog: Arc<BTreeMap<Name, CatalogEntry>>,
    data: Arc<BTreeMap<Name, Data>>,
}

impl Snapshot {
    pub(crate) fn update(
        &mut self,
        view: &dyn View,
        cursor: &Cursor,
        changes: &Changes,
    ) -> Result<(), Fault> {
        self.revision = cursor.changed;
        self.desired.feature_level = cursor.position.feature_level;
        if changes.has_nodes {
            self.desired.nodes = Arc::new(Nodes::read(view)?);
        }
        for name in changes.removed(self.desired.apps().keys()) {
            self.set(view, &name, None)?;
        }
        changes
            .apps
            .iter()
            .try_for_each(|(name, row)| self.set(view, name, Some(row)))
    }

    fn set(&mut self, view: &dyn View, name: &Name, row: Option<&apps::App>) -> Result<(), Fault> {
        let app = row
            .map(|row| state::app(view, name, row, self.desired.apps().get(name).map(Arc::as_ref)))
            .transpose()?
            .map(Arc::new);
        let old = self.desired.set(name, app.clone());
        let mut shares = BTreeMap::new();
        let mut entry = None;
        if let (Some(app), Some(row)) = (&app, row) {
            let sample = old
                .iter()
                .flat_map(|old| old.nodes())
                .find_map(|node| self.shares.get(&node)?.get(name));
            shares = assigned_apps(view, name, app, &row.spec, sample.map(Arc::as_ref))?;
            entry = Some(catalog_entry(view, name, app)?);
        }
        for node in old.iter().flat_map(|old| old.nodes()) {
            if !shares.contains_key(&node)
                && let Some(apps) = self.shares.get_mut(&node)
            {
                set_if_changed(apps, name, None);
            }
        }
        for (node, share) in shares {
            set_if_changed(self.shares.entry(node).or_default(), name, Some(Arc::new(share)));
        }
        set_if_changed(&mut self.catalog, name, entry);
        set_if_changed(&mut self.data, name, app.and_then(|app| app.data.clone()));
        Ok(())
    }

    pub(crate) fn assignment(&self, node: NodeId) -> Assignment {
        let own_data = self.data.iter().filter_map(|(name, data)| {
            let location = match data {
                _ if data.node == node => DataLocation::Here(data.clone()),
                _ if data.waiting_since.is_some() => DataLocation::Lost(data.clone()),
                _ => return None,
            };
            Some((name.clone(), location))
        });
        let nodes = &self.desired.nodes;
        Assignment {
            revision: self.revision,
            feature_level: self.desired.feature_level,
            offer: nodes.offer(node),
            capacity: nodes.capacities.get(&node).cloned(),
            never_builds: nodes.agents.get(&node).is_some_and(|agent| !agent.roles.builder),
            is_kubernetes: nodes.kubernetes.contains(&node),
            apps: self.shares.get(&node).cloned().unwrap_or_default(),
            catalog: Arc::clone(&self.catalog),
            own_data: own_data.collect(),
            is_restricted: false,
        }
    }
}

fn set_if_changed<V: Clone + PartialEq>(map: &mut Arc<BTreeMap<Name, V>>, name: &Name, value: Option<V>) {
    if map.get(name) != value.as_ref() {
        match value {
            Some(value) => Arc::make_mut(map).insert(name.clone(), value),
            None => Arc::make_mut(map).remove(name),
        };
    }
}

/// Reads each change once, for the scheduler and all the runners that a server serves.
pub(crate) struct Snapshots {
    reader: Arc<dyn Reader>,
    latest: Mutex<(Arc<Snapshot>, Cursor)>,
}

impl Snapshots {
    pub(crate) fn new(reader: Arc<dyn Reader>) -> Self {
        Snapshots {
            reader,
            latest: Mutex::default(),
        }
    }

    /// The snapshot, and the revision of the replica at which it is still current.
    pub(crate) fn current(&self) -> (Arc<Snapshot>, Revision) {
        // Locked before the view is opened, so that an older snapshot never replaces a newer one.
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let (snapshot, cursor) = &mut *latest;
        self.reader.read(|view| {
            if let Some(changes) = cursor.advance(view)? {
                Arc::make_mut(snapshot).update(view, cursor, &changes)?;
            }
            Ok((Arc::clone(snapshot), cursor.position.applied))
        })
    }
}
