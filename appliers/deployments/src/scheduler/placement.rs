//! Chooses the nodes for replicas and job runs, and explains why there are none.

use super::plan::Observed;
use crate::desired::{Desired, Nodes, Usage};
use crate::state::{App, Demand};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Reserve;
use onward_statemachine::deployments::instances::{Instance, State};
use onward_statemachine::deployments::nodes::Runtime;
use onward_statemachine::deployments::nodes::{Exclusion, Exclusions};
use onward_statemachine::machines::registry::Selector;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

/// The label that agents inherit from their machines.
const RACK: &str = "rack";

#[derive(Debug, Default)]
pub(super) struct Choice {
    pub(super) nodes: Vec<NodeId>,
    /// Why there are no more, if there are fewer than were requested.
    pub(super) excluded: Exclusions,
}

/// The rank of a node within its rack. The lowest is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_full: bool,
    is_takeover: bool,
    /// Whether the memory limits of its replicas would add up to more than it has.
    is_overcommitted: bool,
    replicas: usize,
    instances: usize,
    is_remote: bool,
    node: NodeId,
}

/// The candidates that have the same values of the app's spread label and of the rack label.
#[derive(Default)]
struct Group {
    spread: usize,
    rack: usize,
    nodes: BinaryHeap<Reverse<Rank>>,
}

/// The replicas of a process for each value of one label.
#[derive(Default)]
struct Domains<'a> {
    indexes: BTreeMap<Option<&'a String>, usize>,
    replicas: Vec<usize>,
}

impl<'a> Domains<'a> {
    fn index(&mut self, value: Option<&'a String>) -> usize {
        *self.indexes.entry(value).or_insert_with(|| {
            self.replicas.push(0);
            self.replicas.len() - 1
        })
    }
}

/// Makes the choices of one pass, each of which sees the earlier ones.
pub(super) struct Placer<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) observed: &'a Observed,
    totals: &'a BTreeMap<NodeId, Usage>,
    planned: BTreeMap<NodeId, Usage>,
}

impl<'a> Placer<'a> {
    pub(super) fn new(desired: &'a Desired, observed: &'a Observed) -> Self {
        Placer {
            nodes: &desired.nodes,
            observed,
            totals: desired.usage(),
            planned: BTreeMap::new(),
        }
    }

    pub(super) fn usage(&self, node: NodeId) -> Usage {
        let mut usage = self.totals.get(&node).copied().unwrap_or_default();
        usage.add(self.planned.get(&node).copied().unwrap_or_default());
        usage
    }

    pub(super) fn add(&mut self, node: NodeId, usage: Usage) {
        self.planned.entry(node).or_default().add(usage);
    }

    /// Whether a node may be given new work. An agent must first have reported what it can run.
    pub(super) fn takes_work(&self, node: NodeId) -> Result<(), Exclusion> {
        let is_known = self.nodes.offer(node).is_some() || !self.nodes.agents.contains_key(&node);
        if !self.observed.in_contact(node) || self.observed.unresponsive.contains(&node) || !is_known {
            Err(Exclusion::Unreachable)
        } else if self.nodes.drained.contains(&node) || self.observed.observers.contains(&node) {
            Err(Exclusion::Drained)
        } else {
            Ok(())
        }
    }

    /// Whether a node is a server that is to run no apps.
    pub(super) fn is_spared(&self, node: NodeId) -> bool {
        self.observed.spares_servers && !self.nodes.agents.contains_key(&node)
    }

    fn suits(&self, app: &App, selector: &Selector, node: NodeId) -> Result<(), Exclusion> {
        self.takes_work(node)?;
        if self.is_spared(node) {
            return Err(Exclusion::Server);
        }
        if app
            .member
            .as_ref()
            .is_some_and(|it| it.taken.contains(&node) || it.must_wait)
        {
            return Err(Exclusion::Member);
        }
        self.nodes.fit(node, app.requirements, selector)
    }

    /// The nodes on which an app may run, regardless of their resources: only `home` if there is one, else those that match
    /// `selector`.
    pub(super) fn candidates(&self, app: &App, selector: &Selector, home: Option<NodeId>) -> Choice {
        let lost = self
            .nodes
            .agents
            .keys()
            .filter(|node| !self.observed.contacts.contains_key(node));
        let mut choice = Choice::default();
        for &node in self.observed.contacts.keys().chain(lost) {
            let verdict = match home {
                _ if self.observed.observers.contains(&node) && home != Some(node) => continue,
                Some(home) if home != node => Err(Exclusion::Data),
                _ if self.nodes.is_outdated_for(node, app) => Err(Exclusion::Outdated),
                None => self.suits(app, selector, node),
                Some(_) if self.observed.in_contact(node) => Ok(()),
                Some(_) => Err(Exclusion::Unreachable),
            };
            match verdict {
                Ok(()) => choice.nodes.push(node),
                Err(why) => choice.excluded.add(why),
            }
        }
        choice
    }

    /// The node for the next replica of a rollout that one node works on. It may take over the resources of a replica that it
    /// replaces.
    pub(super) fn one(&self, app: &App, process: &Demand, home: Option<NodeId>) -> Choice {
        let mut choice = self.candidates(app, &app.selector, home);
        // The source may have a Dockerfile. An app that already runs outside of containers stays where its runtime is.
        let has_containers = |node: &NodeId| self.nodes.offer(*node).is_some_and(|offer| offer.containers);
        if app.requirements.runtime == Runtime::Undetected
            && app.serving.active.is_empty()
            && choice.nodes.iter().any(has_containers)
        {
            choice.nodes.retain(has_containers);
        }
        self.choose(app, process, 1, choice, &reusable(app, process))
    }

    /// The node to which an app's data should move. Onward cannot copy data to Kubernetes.
    pub(super) fn for_data(&self, app: &App, process: &Demand) -> Option<NodeId> {
        let mut choice = self.candidates(app, &app.selector, None);
        choice.nodes.retain(|node| {
            Some(*node) != app.home()
                && !self.nodes.kubernetes.contains(node)
                && self.nodes.profiles.contains_key(node)
        });
        self.choose(app, process, 1, choice, &BTreeMap::new()).nodes.pop()
    }

    /// The nodes for up to `count` launched replicas.
    pub(super) fn many(&self, app: &App, process: &Demand, count: usize) -> Choice {
        let candidates = self.candidates(app, &app.selector, app.home());
        self.choose(app, process, count, candidates, &BTreeMap::new())
    }

    /// The rank of a node that has `replicas` of the process, of which `added` were only just chosen.
    fn rank(
        &self,
        app: &App,
        process: &Demand,
        node: NodeId,
        (replicas, added): (usize, usize),
        reusable: Reserve,
    ) -> Result<Rank, Exclusion> {
        let mut usage = self.usage(node);
        usage.add(process.usage(added));
        let mut is_takeover = false;
        if !process.reserve.is_empty() {
            let promised = app.promised().filter(|(holder, _)| *holder == node);
            let used = usage
                .reserved
                .minus(promised.map(|(_, reserve)| reserve).unwrap_or_default());
            let capacity = self
                .nodes
                .capacities
                .get(&node)
                .map(|it| it.amount())
                .unwrap_or_default();
            is_takeover = capacity.minus(used).lacks(process.reserve).is_some();
            if let Some(resource) = capacity.minus(used.minus(reusable)).lacks(process.reserve) {
                return Err(Exclusion::Lacks(resource));
            }
        }
        let limits_mib = usage.limits_mib + u64::from(process.memory_mib);
        let is_limited = process.memory_mib > 0 && !process.every_node;
        Ok(Rank {
            is_full: self.nodes.full.contains(&node),
            is_takeover,
            is_overcommitted: is_limited
                && self
                    .nodes
                    .offer(node)
                    .is_some_and(|offer| limits_mib > offer.memory_mib.into()),
            replicas,
            instances: usage.instances,
            is_remote: node != self.observed.node,
            node,
        })
    }

    /// Spreads replicas over the values of the app's spread label, then over nodes, then over racks. Among equals, the node with
    /// the fewest instances wins, and then the leader.
    fn choose(
        &self,
        app: &App,
        process: &Demand,
        count: usize,
        candidates: Choice,
        reusable: &BTreeMap<NodeId, Reserve>,
    ) -> Choice {
        let Choice {
            nodes: mut candidates,
            mut excluded,
        } = candidates;
        let staying = staying(app, process);
        let rank = |node: NodeId, added: usize| {
            let replicas = staying.get(&node).unwrap_or(&0) + added;
            self.rank(
                app,
                process,
                node,
                (replicas, added),
                reusable.get(&node).copied().unwrap_or_default(),
            )
        };
        let fits = |node: &NodeId| {
            candidates.contains(node)
                && rank(*node, 0).is_ok_and(|it| !it.is_full && (!it.is_takeover || process.single))
        };
        if let Some(node) = familiar(app, process).find(fits) {
            return Choice {
                nodes: vec![node],
                excluded,
            };
        }
        // A full node must not make a process for every node run twice on another.
        if process.every_node && (count > 1 || !process.reserve.is_empty()) {
            candidates.retain(|node| !staying.contains_key(node));
        }
        let (mut spreads, mut racks) = (Domains::default(), Domains::default());
        let spread_label = app.spread.as_ref().filter(|_| !process.every_node);
        let mut domains = |node: NodeId, replicas: usize| {
            let labels = self.nodes.labels(node);
            let spread = spreads.index(spread_label.and_then(|label| labels.get(label)));
            let rack = racks.index(labels.get(RACK));
            spreads.replicas[spread] += replicas;
            racks.replicas[rack] += replicas;
            (spread, rack)
        };
        for (&node, &replicas) in &staying {
            domains(node, replicas);
        }
        for &node in app.member.iter().flat_map(|it| &it.taken) {
            domains(node, 1);
        }
        let mut groups: BTreeMap<(usize, usize), Group> = BTreeMap::new();
        for node in candidates {
            let (spread, rack) = domains(node, 0);
            match rank(node, 0) {
                Ok(rank) => groups
                    .entry((spread, rack))
                    .or_insert(Group {
                        spread,
                        rack,
                        ..Group::default()
                    })
                    .nodes
                    .push(Reverse(rank)),
                Err(why) => excluded.add(why),
            }
        }
        let mut nodes = Vec::new();
        while nodes.len() < count {
            let ranked = groups.values_mut().filter_map(|group| {
                let Reverse(rank) = *group.nodes.peek()?;
                let (spread, rack) = (spreads.replicas[group.spread], racks.replicas[group.rack]);
                Some((
                    (
                        rank.is_full,
                        rank.is_takeover,
                        rank.is_overcommitted,
                        spread,
                        rank.replicas,
                        rack,
                        rank,
                    ),
                    group,
                ))
            });
            let Some(((.., best), group)) = ranked.min_by_key(|(key, _)| *key) else {
                break;
            };
            group.nodes.pop();
            nodes.push(best.node);
            spreads.replicas[group.spread] += 1;
            racks.replicas[group.rack] += 1;
            match rank(
                best.node,
                best.replicas + 1 - staying.get(&best.node).unwrap_or(&0),
            ) {
                _ if process.every_node => {}
                Ok(rank) => group.nodes.push(Reverse(rank)),
                Err(why) => excluded.add(why),
            }
        }
        Choice { nodes, excluded }
    }
}

/// The nodes that have the files of a process with one replica: where the app runs, was built or last ran.
fn familiar<'a>(app: &'a App, process: &'a Demand) -> impl Iterator<Item = NodeId> + 'a {
    let active = app.serving.copies_of(&process.name).chain(&app.serving.active);
    // A delegated build says nothing about where the app is to run.
    let built_on = app
        .built_on
        .filter(|node| app.delegation.is_none_or(|it| it.builder != *node));
    let nodes = active
        .map(|active| active.node)
        .chain(app.slept_on)
        .chain(built_on);
    nodes.take(if process.replicas <= 1 && !process.every_node {
        usize::MAX
    } else {
        0
    })
}

/// The replicas of a process on each node that are not going to be stopped.
pub(super) fn staying(app: &App, process: &Demand) -> BTreeMap<NodeId, usize> {
    let mut replicas = BTreeMap::new();
    for (id, row) in &app.live {
        if row.process_name == process.name && row.state != State::Draining && !app.is_leaving(id, row) {
            *replicas.entry(row.node).or_default() += 1;
        }
    }
    replicas
}

/// The reservations on each node that the next replica of a process may take over, as the state machine decides it.
fn reusable(app: &App, process: &Demand) -> BTreeMap<NodeId, Reserve> {
    let mut reusable: BTreeMap<NodeId, Reserve> = BTreeMap::new();
    if process.reserve.is_empty() {
        return reusable;
    }
    let has_others = app.serving.copies_of(&process.name).count() > 1;
    let is_own = |row: &Instance| row.process_name == process.name;
    let leaving = app
        .live
        .iter()
        .filter(|(id, row)| has_others && app.is_leaving(id, row));
    let leaving = BTreeSet::from_iter(leaving.map(|(id, _)| id.ordinal));
    let mut replaced = BTreeMap::new();
    for active in app
        .serving
        .copies_of(&process.name)
        .filter(|it| leaving.contains(&it.ordinal))
    {
        replaced.entry(active.node).or_insert(active.ordinal);
    }
    for (id, row) in app.live.iter().filter(|(_, row)| is_own(row)) {
        let is_first_replaced = replaced.get(&row.node) == Some(&id.ordinal);
        if row.state != State::Active || process.single || is_first_replaced {
            let total = reusable.entry(row.node).or_default();
            *total = total.plus(app.reserved_by(id.ordinal));
        }
    }
    reusable
}
