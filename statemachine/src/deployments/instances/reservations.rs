//! The memory, CPU and GPUs that replicas hold on their nodes, from their placement until they have ended.

use super::Event;
use super::types::*;
use crate::core::{Fault, NodeId, Range, Table, View, Violation};
use crate::deployments::apps::{Name, Reserve};
use crate::deployments::nodes::{self, Capacity};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub memory_mib: u32,
    pub cpu_milli: u32,
    /// The UUIDs of its GPUs.
    pub gpus: Vec<String>,
    /// Whether it takes over from draining replicas of its process on the node, and so must not start before they have ended.
    pub is_takeover: bool,
}

impl Reservation {
    pub fn amount(&self) -> Reserve {
        Reserve {
            memory_mib: self.memory_mib,
            cpu_milli: self.cpu_milli,
            gpus: self.gpus.len() as u32,
        }
    }
}

pub(super) const RESERVATIONS: Table<(u64, Name, Ordinal), Reservation> =
    Table::new(keys::RESERVATIONS, "reservations");

pub fn reservation(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    ordinal: Ordinal,
) -> Result<Option<Reservation>, Fault> {
    RESERVATIONS.get(view, &(node.0, app.clone(), ordinal))
}

/// The total that the replicas of the apps that pass `counts` hold on each node.
pub fn reserved(view: &dyn View, counts: impl Fn(&Name) -> bool) -> Result<BTreeMap<NodeId, Reserve>, Fault> {
    let mut totals: BTreeMap<NodeId, Reserve> = BTreeMap::new();
    for ((node, app, _), row) in RESERVATIONS.list(view, &Range::all(), usize::MAX)? {
        if counts(&app) {
            let total = totals.entry(NodeId(node)).or_default();
            *total = total.plus(row.amount());
        }
    }
    Ok(totals)
}

/// The unreserved resources of one node.
pub(super) struct Vacancy {
    node: NodeId,
    free: Capacity,
}

impl Vacancy {
    /// Counts the reservations of the replicas `leaving` of `app` as free.
    pub(super) fn of(view: &dyn View, node: NodeId, app: &Name, leaving: &[Ordinal]) -> Result<Self, Fault> {
        let free = nodes::capacity(view, node)?.unwrap_or_default();
        let mut vacancy = Vacancy { node, free };
        for ((_, owner, ordinal), row) in RESERVATIONS.list(view, &Range::within(&node.0), usize::MAX)? {
            if owner != *app || !leaving.contains(&ordinal) {
                vacancy.subtract(&row);
            }
        }
        Ok(vacancy)
    }

    fn subtract(&mut self, taken: &Reservation) {
        self.free.memory_mib = self.free.memory_mib.saturating_sub(taken.memory_mib);
        self.free.cpu_milli = self.free.cpu_milli.saturating_sub(taken.cpu_milli);
        self.free.gpus.retain(|gpu| !taken.gpus.contains(gpu));
    }

    /// Reserves `need` for a new replica, if it fits.
    pub(super) fn take(
        &mut self,
        app: &Name,
        ordinal: Ordinal,
        need: Reserve,
        is_takeover: bool,
    ) -> Option<Event> {
        if self.free.amount().lacks(need).is_some() {
            return None;
        }
        let reservation = Reservation {
            memory_mib: need.memory_mib,
            cpu_milli: need.cpu_milli,
            gpus: self.free.gpus.iter().take(need.gpus as usize).cloned().collect(),
            is_takeover,
        };
        self.subtract(&reservation);
        Some(Event::Reserved {
            app: app.clone(),
            ordinal,
            node: self.node,
            reservation,
        })
    }
}

/// Only live replicas have reservations.
pub(super) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut live = BTreeMap::new();
    for ((app, _, ordinal), row) in INSTANCES.list(view, &Range::all(), usize::MAX)? {
        if !row.state.is_end() {
            live.insert((app, ordinal), row.node.0);
        }
    }
    for ((node, app, ordinal), _) in RESERVATIONS.list(view, &Range::all(), usize::MAX)? {
        if live.get(&(app.clone(), ordinal)) != Some(&node) {
            let what = format!(
                "instance {ordinal} of app `{app}` has a reservation on node {node}, but does not run there"
            );
            violations.push(Violation::new("instances", what));
        }
    }
    Ok(())
}
