//! Chooses the next nodes of an upgrade or a rollback. Pure.

use onward_statemachine::upgrades::{Goal, Phase, Progress, Step, Upgrade};
use onward_statemachine::{Millis, NodeId};
use std::collections::BTreeMap;

/// How long a restarted server may take to catch up before the wait is worth reporting.
const SETTLE_MS: u64 = 3_000;

pub(crate) struct Server {
    pub(crate) id: NodeId,
    pub(crate) is_leader: bool,
    pub(crate) is_voter: bool,
    /// Whether it responds and has caught up.
    pub(crate) is_ready: bool,
}

pub(crate) struct Agent {
    pub(crate) id: NodeId,
    pub(crate) rack: Option<String>,
    pub(crate) is_ready: bool,
    /// Whether it reports an older version than the release.
    pub(crate) is_outdated: bool,
}

pub(crate) struct Site<'a> {
    pub(crate) upgrade: &'a Upgrade,
    pub(crate) steps: &'a BTreeMap<NodeId, Step>,
    pub(crate) servers: Vec<Server>,
    pub(crate) agents: Vec<Agent>,
    pub(crate) now: Millis,
    /// Nodes could not report before this time, because there may have been no leader.
    pub(crate) leader_since: Millis,
    pub(crate) is_window_open: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    None,
    Order(Vec<NodeId>),
    Wait(String),
    TimeOut(NodeId),
    /// The release may have broken the agent, so it is not skipped.
    Lose(NodeId),
    Finish,
}

impl Site<'_> {
    pub(crate) fn plan(&self) -> Action {
        let phase = self.upgrade.phase;
        if !matches!(phase, Phase::Upgrading | Phase::RollingBack | Phase::Confirmed) {
            return Action::None;
        }
        if let Some(action) = self.await_reports() {
            return action;
        }
        let (server, agents) = (self.next_server(), self.next_agents());
        // Servers understand older agents, but not necessarily newer ones.
        let is_servers_turn = phase != Phase::RollingBack || agents.is_empty();
        let action = match server {
            Some(server) if is_servers_turn => self.order_server(server),
            _ if !agents.is_empty() => Action::Order(agents),
            _ if phase == Phase::Confirmed => return Action::None,
            _ => Action::Finish,
        };
        if phase != Phase::Upgrading {
            return action;
        }
        if let Some(canary) = self.canary() {
            let seconds = self.upgrade.options.canary_ms / 1000;
            return Action::Wait(format!("node {canary} runs the release alone for {seconds} s"));
        }
        if self.upgrade.options.is_automatic && !self.is_window_open && action != Action::Finish {
            return Action::Wait("the maintenance window is closed".to_owned());
        }
        action
    }

    /// `None` if no node is carrying out an order.
    fn await_reports(&self) -> Option<Action> {
        let goal = self.upgrade.phase.goal();
        let pending = |node: NodeId| {
            let step = self.steps.get(&node)?;
            (step.goal == goal && step.progress == Progress::Pending).then_some((node, step))
        };
        let mut lost = self.agents.iter().filter(|agent| !agent.is_ready);
        if let Some((node, _)) = lost.find_map(|agent| pending(agent.id)) {
            return Some(Action::Lose(node));
        }
        let server = self.servers.iter().find_map(|server| pending(server.id));
        let (node, step) = server.or_else(|| self.agents.iter().find_map(|agent| pending(agent.id)))?;
        let deadline = step
            .at
            .max(self.leader_since)
            .plus(self.upgrade.options.node_timeout_ms);
        Some(if self.now < deadline {
            Action::None
        } else if server.is_some() && goal == Goal::Previous {
            // The end of the rollback releases the feature level, which requires that no server runs the release.
            Action::Wait(format!("node {node} has not restarted with its previous version"))
        } else {
            Action::TimeOut(node)
        })
    }

    fn needs_order(&self, node: NodeId) -> bool {
        let ordered = self.steps.get(&node).map(|step| step.goal);
        match self.upgrade.phase.goal() {
            Goal::Release => ordered.is_none(),
            Goal::Previous => ordered == Some(Goal::Release),
        }
    }

    /// Voting followers come first, and the leader last.
    fn next_server(&self) -> Option<NodeId> {
        let remaining = self.servers.iter().filter(|server| self.needs_order(server.id));
        let next = remaining.min_by_key(|server| (server.is_leader, !server.is_voter, server.id));
        next.map(|server| server.id)
    }

    /// Restarting a voter while another is down could cost the quorum.
    fn order_server(&self, node: NodeId) -> Action {
        let blocks = |server: &&Server| !server.is_ready && (server.is_voter || server.id == node);
        let has_just_restarted = self.steps.values().any(|step| self.now < step.at.plus(SETTLE_MS));
        match self.servers.iter().find(blocks) {
            Some(_) if has_just_restarted => Action::None,
            Some(server) => Action::Wait(format!(
                "node {} is not responding or has not caught up",
                server.id
            )),
            None => Action::Order(vec![node]),
        }
    }

    /// All agents of one rack, or one agent without a rack. Lost agents follow after the confirmation.
    fn next_agents(&self) -> Vec<NodeId> {
        let is_confirmed = self.upgrade.phase == Phase::Confirmed;
        let is_due = |agent: &&Agent| {
            agent.is_ready && self.needs_order(agent.id) && (agent.is_outdated || !is_confirmed)
        };
        let mut remaining = self.agents.iter().filter(is_due);
        let Some(first) = remaining.next() else {
            return Vec::new();
        };
        let neighbors = remaining.filter(|agent| agent.rack.is_some() && agent.rack == first.rack);
        [first]
            .into_iter()
            .chain(neighbors)
            .map(|agent| agent.id)
            .collect()
    }

    /// The first server, while its waiting period lasts.
    fn canary(&self) -> Option<NodeId> {
        let (node, step) = self.steps.first_key_value()?;
        let is_waiting = self.steps.len() == 1 && self.now < step.at.plus(self.upgrade.options.canary_ms);
        is_waiting.then_some(*node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::Revision;
    use onward_statemachine::upgrades::Options;

    /// Server 1 leads, and server 2 does not vote. Agent 14 is lost.
    struct Cluster {
        upgrade: Upgrade,
        steps: BTreeMap<NodeId, Step>,
        now: u64,
        down: Option<u64>,
        is_window_open: bool,
    }

    impl Cluster {
        fn new() -> Self {
            let options = Options {
                canary_ms: 60_000,
                node_timeout_ms: 600_000,
                is_automatic: true,
            };
            Cluster {
                upgrade: Upgrade {
                    id: Revision(1),
                    version: "1.0.0".to_owned(),
                    options,
                    phase: Phase::Upgrading,
                    held_level: 11,
                    waiting: None,
                    content: Progress::Pending,
                    last_confirmed: None,
                    started_at: Millis(0),
                    phase_at: Millis(0),
                    phase_revision: Revision(1),
                    modified: Revision(1),
                },
                steps: BTreeMap::new(),
                now: 0,
                down: Some(14),
                is_window_open: true,
            }
        }

        fn plan(&self) -> Action {
            let server = |id| Server {
                id: NodeId(id),
                is_leader: id == 1,
                is_voter: id != 2,
                is_ready: self.down != Some(id),
            };
            let agent = |(id, rack): (u64, Option<&str>)| Agent {
                id: NodeId(id),
                rack: rack.map(str::to_owned),
                is_ready: self.down != Some(id),
                is_outdated: id != 17,
            };
            let agents = [
                (11, Some("a")),
                (12, Some("b")),
                (13, Some("a")),
                (14, Some("b")),
                (15, None),
                (16, None),
            ];
            let site = Site {
                upgrade: &self.upgrade,
                steps: &self.steps,
                servers: (1..=4).map(server).collect(),
                agents: agents.map(agent).into(),
                now: Millis(self.now),
                leader_since: Millis(0),
                is_window_open: self.is_window_open,
            };
            site.plan()
        }

        fn record(&mut self, node: NodeId, progress: Progress) {
            let goal = self.upgrade.phase.goal();
            let step = Step {
                goal,
                ordered: Revision(2),
                progress,
                at: Millis(self.now),
                modified: Revision(2),
            };
            self.steps.insert(node, step);
        }

        /// Carries out orders until the plan has another action.
        fn run(&mut self) -> (Vec<Vec<u64>>, Action) {
            let mut groups = Vec::new();
            loop {
                match self.plan() {
                    Action::Order(nodes) => {
                        groups.push(nodes.iter().map(|node| node.0).collect());
                        nodes
                            .into_iter()
                            .for_each(|node| self.record(node, Progress::Done));
                    }
                    other => return (groups, other),
                }
            }
        }
    }

    fn wait(reason: &str) -> Action {
        Action::Wait(reason.to_owned())
    }

    #[test]
    fn an_upgrade_goes_from_one_follower_to_the_leader_and_then_rack_by_rack() {
        let mut cluster = Cluster::new();
        assert_eq!(
            cluster.run(),
            (vec![vec![3]], wait("node 3 runs the release alone for 60 s"))
        );
        cluster.now = 60_000;
        cluster.is_window_open = false;
        assert_eq!(cluster.plan(), wait("the maintenance window is closed"));
        cluster.is_window_open = true;
        let groups = vec![
            vec![4],
            vec![2],
            vec![1],
            vec![11, 13],
            vec![12],
            vec![15],
            vec![16],
        ];
        assert_eq!(cluster.run(), (groups, Action::Finish));

        cluster.upgrade.phase = Phase::Confirmed;
        assert_eq!(cluster.plan(), Action::None);
        cluster.down = None;
        assert_eq!(cluster.run(), (vec![vec![14]], Action::None));
    }

    #[test]
    fn a_rollback_starts_with_the_agents_and_skips_untouched_nodes() {
        let mut cluster = Cluster::new();
        for node in [1, 3, 11, 13] {
            cluster.record(NodeId(node), Progress::Done);
        }
        cluster.upgrade.phase = Phase::RollingBack;
        cluster.is_window_open = false;
        assert_eq!(
            cluster.run(),
            (vec![vec![11, 13], vec![3], vec![1]], Action::Finish)
        );
    }

    #[test]
    fn no_server_restarts_while_a_voter_is_down() {
        let mut cluster = Cluster::new();
        cluster.down = Some(4);
        assert_eq!(
            cluster.plan(),
            wait("node 4 is not responding or has not caught up")
        );
        cluster.down = Some(2);
        assert_eq!(cluster.plan(), Action::Order(vec![NodeId(3)]));
    }

    #[test]
    fn an_agent_that_is_lost_during_its_step_fails_at_once() {
        let mut cluster = Cluster::new();
        cluster.record(NodeId(14), Progress::Pending);
        assert_eq!(cluster.plan(), Action::Lose(NodeId(14)));
    }

    #[test]
    fn a_node_that_does_not_report_times_out_but_a_rollback_waits_for_a_server() {
        let mut cluster = Cluster::new();
        cluster.record(NodeId(3), Progress::Pending);
        assert_eq!(cluster.plan(), Action::None);
        cluster.now = 600_000;
        assert_eq!(cluster.plan(), Action::TimeOut(NodeId(3)));
        cluster.upgrade.phase = Phase::RollingBack;
        cluster.record(NodeId(3), Progress::Pending);
        cluster.now *= 2;
        assert_eq!(
            cluster.plan(),
            wait("node 3 has not restarted with its previous version")
        );
    }
}
