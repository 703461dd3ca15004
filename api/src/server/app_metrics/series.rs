//! Turns the nodes' running totals into counts per interval. Pure.

use onward_node::{AppFigures, BOUNDS_US};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const STEP_MS: u64 = 5 * 60_000;
pub(crate) const RETENTION_MS: u64 = 24 * 3_600_000;

pub(crate) type Totals = BTreeMap<Name, AppFigures>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// The number of responses in each bucket of the time to first byte.
    pub latencies: [u64; BOUNDS_US.len() + 1],
    pub errors: u64,
    pub memory_bytes: u64,
}

impl Counts {
    /// Adds the share of another node.
    pub(crate) fn add(&mut self, other: &Counts) {
        for (own, other) in self.latencies.iter_mut().zip(other.latencies) {
            *own += other;
        }
        self.errors += other.errors;
        self.memory_bytes += other.memory_bytes;
    }

    /// Adds a later sample of the same interval.
    pub(crate) fn extend(&mut self, later: &Counts) {
        let peak = self.memory_bytes.max(later.memory_bytes);
        self.add(later);
        self.memory_bytes = peak;
    }

    fn between(before: &AppFigures, now: &AppFigures) -> Counts {
        let restarted = AppFigures::default();
        let before = if now.requests.number() < before.requests.number() {
            &restarted
        } else {
            before
        };
        Counts {
            latencies: std::array::from_fn(|bucket| {
                now.requests.buckets[bucket].saturating_sub(before.requests.buckets[bucket])
            }),
            errors: now.errors.saturating_sub(before.errors),
            memory_bytes: now.memory_bytes,
        }
    }
}

/// The totals of each node at the last sample.
pub(crate) struct Baselines(BTreeMap<NodeId, Totals>);

impl Baselines {
    /// The totals of this server start with its process.
    pub(crate) fn new(own: NodeId) -> Self {
        Baselines([(own, Totals::new())].into())
    }

    /// What each app has done since the last sample. `None` stands for a node that did not respond. An agent's first totals
    /// only set its baseline, because another server may have counted them.
    pub(crate) fn advance(&mut self, nodes: Vec<(NodeId, Option<Totals>)>) -> BTreeMap<Name, Counts> {
        let mut baselines = std::mem::take(&mut self.0);
        let mut sample = BTreeMap::<Name, Counts>::new();
        let idle = AppFigures::default();
        for (node, totals) in nodes {
            let baseline = baselines.remove(&node);
            for (app, now) in totals.iter().flatten() {
                let before = baseline
                    .as_ref()
                    .map_or(now, |totals| totals.get(app).unwrap_or(&idle));
                sample
                    .entry(app.clone())
                    .or_default()
                    .add(&Counts::between(before, now));
            }
            self.0.extend(totals.or(baseline).map(|totals| (node, totals)));
        }
        sample.retain(|_, counts| *counts != Counts::default());
        sample
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_once() {
        let mut baselines = Baselines::new(NodeId(1));
        let mut requests = |nodes: &[(u64, Option<u64>)]| {
            let totals = |count| {
                let mut figures = AppFigures::default();
                figures.requests.buckets[0] = count;
                Totals::from([(Name("web".to_owned()), figures)])
            };
            let sample = baselines.advance(
                nodes
                    .iter()
                    .map(|(node, count)| (NodeId(*node), count.map(totals)))
                    .collect(),
            );
            sample.values().map(|counts| counts.latencies[0]).sum::<u64>()
        };
        assert_eq!(requests(&[(1, Some(5)), (7, Some(100))]), 5, "an agent connects");
        assert_eq!(requests(&[(1, Some(6)), (7, None)]), 1, "it does not respond");
        assert_eq!(requests(&[(1, Some(6)), (7, Some(110))]), 10);
        assert_eq!(requests(&[(1, Some(6)), (7, Some(3))]), 3, "it has restarted");
        assert_eq!(requests(&[(1, Some(6))]), 0, "it has moved to another server");
        assert_eq!(requests(&[(1, Some(6)), (7, Some(500))]), 0, "it is back");
    }
}
