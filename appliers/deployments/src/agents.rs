//! Records which agents are lost. Heartbeats stay in the leader's memory, and only changes of status are logged.

use crate::config::Apps;
use crate::scheduler::LostAfter;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Agents, Freshness, Live};
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use onward_statemachine::deployments::{self, nodes};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::{Command, Fault, NodeId, Revision, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Fewer unreachable agents than this are always replaced, so that a small site still fails over.
const OUTAGE_MIN: usize = 3;
/// The maximum number of changes in one log entry.
const BATCH_MAX: usize = 100;

pub(crate) struct AgentLiveness {
    /// `None` on a server without keys, which has no agents.
    connections: Option<Arc<dyn Agents>>,
    /// Kubernetes clusters send no heartbeats.
    unreachable_clusters: Live<BTreeSet<NodeId>>,
    lost_after: LostAfter,
    config: Live<Apps>,
    unresponsive: Live<BTreeSet<NodeId>>,
    rows: Option<Rows>,
    timers: Timers,
    /// When an outage was last observed.
    outage_at: Option<Instant>,
}

struct Rows {
    revision: Revision,
    agents: BTreeMap<NodeId, Agent>,
    drained: BTreeSet<NodeId>,
}

/// How long each agent has been silent, as far as this leader could have heard it.
#[derive(Default)]
struct Timers {
    /// The last heartbeat of each agent. A new leader starts the timers of the agents that are not lost.
    heard: BTreeMap<NodeId, Instant>,
    /// When this leader first and last polled the heartbeats.
    polled: Option<(Instant, Instant)>,
    /// The part of the last interval that does not count.
    paused: Duration,
}

impl Timers {
    fn record(&mut self, node: NodeId, at: Instant) {
        let heard = self.heard.entry(node).or_insert(at);
        *heard = at.max(*heard);
    }

    /// Servers without a quorum admit no agents, and a suspended leader hears none, so an interval counts only if this server was a
    /// healthy leader throughout. The timers pause instead of restarting, because both also happen to a busy leader for a moment.
    fn advance(&mut self, now: Instant, attentive_for: Duration) {
        let (began, last) = self.polled.unwrap_or((now, now));
        self.polled = Some((began, now));
        self.paused = if attentive_for < now - last {
            now - last
        } else {
            Duration::ZERO
        };
    }

    /// Call this once for each agent after `advance`.
    fn silence(&mut self, node: NodeId, is_lost: bool) -> Duration {
        let Some((began, now)) = self.polled else {
            return Duration::ZERO;
        };
        if is_lost {
            return self.heard.get(&node).map_or(Duration::MAX, |at| now - *at);
        }
        let heard = self.heard.entry(node).or_insert(now);
        *heard = now.min(*heard + self.paused);
        now - began.max(*heard)
    }
}

fn with_heartbeats(view: &dyn View) -> Result<BTreeMap<NodeId, Agent>, Fault> {
    let clusters = agents::kubernetes::list(view)?;
    let mut agents = agents::list(view)?;
    agents.retain(|node, _| !clusters.contains_key(node));
    Ok(agents)
}

/// One agent that has connected at least once.
#[derive(Debug, Clone, Copy)]
struct Contact {
    node: NodeId,
    is_lost: bool,
    is_drained: bool,
    is_unreachable: bool,
    silence: Duration,
    /// The age of its last heartbeat. Unlike `silence`, this does not begin again with a new leader.
    heartbeat_age: Option<Duration>,
}

/// The number of agents that have become unreachable together, and of all that were in service, if they are too many.
///
/// They are counted at half the timeout, because their last heartbeats differ and the first must not be lost before the last is
/// noticed. Drained agents do not count, since they are expected to go down.
fn outage(contacts: &[Contact], lost_after: Duration, max_percent: u32) -> Option<(usize, usize)> {
    let in_service = contacts.iter().filter(|it| !it.is_lost && !it.is_drained);
    let total = in_service.clone().count();
    let silent = in_service.filter(|it| it.silence > lost_after / 2).count();
    (silent >= OUTAGE_MIN && silent * 100 / total > max_percent as usize).then_some((silent, total))
}

fn changes(contacts: &[Contact], lost_after: Duration, is_held: bool) -> Vec<agents::Command> {
    let is_due = |it: &&Contact| {
        if it.is_lost {
            it.silence < lost_after / 3 && !mutant::on(Mutant::AgentStaysLost)
        } else {
            it.silence > lost_after && !is_held
        }
    };
    let command = |it: &Contact| agents::Command::SetLost {
        node: it.node,
        is_lost: !it.is_lost,
    };
    contacts.iter().filter(is_due).map(command).collect()
}

/// The agents that only an outage keeps from being lost are listed as unreachable, until they are heard again.
fn reachability(contacts: &[Contact], lost_after: Duration, is_held: bool) -> Vec<agents::Command> {
    let is_due = |it: &&Contact| {
        if it.is_unreachable {
            it.heartbeat_age.is_some_and(|age| age < lost_after / 3)
        } else {
            is_held && !it.is_lost && it.silence > lost_after
        }
    };
    let command = |it: &Contact| agents::Command::SetUnreachable {
        node: it.node,
        is_unreachable: !it.is_unreachable,
    };
    contacts.iter().filter(is_due).map(command).collect()
}

impl AgentLiveness {
    pub(crate) fn new(
        connections: Option<Arc<dyn Agents>>,
        unreachable_clusters: Live<BTreeSet<NodeId>>,
        lost_after: LostAfter,
        config: Live<Apps>,
    ) -> Self {
        AgentLiveness {
            connections,
            unreachable_clusters,
            lost_after,
            config,
            unresponsive: Live::default(),
            rows: None,
            timers: Timers::default(),
            outage_at: None,
        }
    }

    /// The agents that have missed several heartbeats, while this server is the leader.
    pub(crate) fn unresponsive(&self) -> Live<BTreeSet<NodeId>> {
        self.unresponsive.clone()
    }

    async fn observe(&mut self, pass: &Pass) -> Vec<Contact> {
        let rows = pass.read(|view| {
            let revision = deployments::changed(view)?;
            Ok(match self.rows.take() {
                Some(rows) if rows.revision == revision => rows,
                _ => Rows {
                    revision,
                    agents: with_heartbeats(view)?,
                    drained: nodes::drained(view)?.into_keys().collect(),
                },
            })
        });
        let rows = self.rows.insert(rows);
        self.timers.heard.retain(|node, _| rows.agents.contains_key(node));
        let Some(connections) = self.connections.as_ref().filter(|_| !rows.agents.is_empty()) else {
            return Vec::new();
        };
        // Taken before the poll, so that a pause of this server does not count against the agents.
        let now = Instant::now();
        let heartbeats = connections.poll_heartbeats().await;
        for (&node, &silence) in &heartbeats {
            self.timers.record(node, now.checked_sub(silence).unwrap_or(now));
        }
        let attentive_for = pass.led_for.filter(|_| pass.status.healthy).unwrap_or_default();
        self.timers.advance(now, attentive_for);
        let registered = rows
            .agents
            .iter()
            .filter(|(_, agent)| agent.registration.is_some());
        let contacts = registered.map(|(&node, agent)| {
            let is_lost = agent.lost_since.is_some();
            Contact {
                node,
                is_lost,
                is_drained: rows.drained.contains(&node),
                is_unreachable: agent.is_unreachable,
                silence: self.timers.silence(node, is_lost),
                heartbeat_age: heartbeats.get(&node).copied(),
            }
        });
        contacts.collect()
    }
}

impl Applier for AgentLiveness {
    const NAME: &'static str = "agent heartbeats";
    const ACTOR: &'static str = "applier:agents@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_millis(500);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let mut contacts = self.observe(pass).await;
        let lost_after = self.lost_after.get();
        if contacts.iter().any(|it| !it.is_lost && it.silence > lost_after) {
            // An isolated leader hears no heartbeats, and its proposal would be forwarded to its successor.
            pass.context.reader.barrier(Freshness::Linearizable).await?;
            let status = pass.context.cluster.status();
            if status.term != pass.status.term || status.leader != Some(status.node) {
                return Ok(Next::new("no longer the leader"));
            }
            contacts = self.observe(pass).await;
        }
        let max_percent = self.config.get().lost_agents_max_percent();
        let unresponsive = contacts
            .iter()
            .filter(|it| !it.is_lost && it.silence > lost_after / 3);
        let clusters = self.unreachable_clusters.get();
        self.unresponsive.set(
            unresponsive
                .map(|it| it.node)
                .chain(clusters.iter().copied())
                .collect(),
        );

        let outage = outage(&contacts, lost_after, max_percent);
        if outage.is_some() {
            self.outage_at = Some(Instant::now());
        }
        let alarm = outage.map(|(silent, total)| SiteAlarm::AgentOutage {
            silent,
            total,
            max_percent: max_percent.into(),
        });
        pass.set_alarms(alarm);

        // Agents reconnect one after another when an outage ends, so the last ones get the full timeout.
        let is_held = self.outage_at.is_some_and(|at| at.elapsed() < lost_after);
        let mut commands = changes(&contacts, lost_after, is_held);
        // A leader of an earlier release would never list such an agent as ready again.
        if pass.status.feature_level >= SAFEGUARDS_FEATURE_LEVEL {
            commands.extend(reachability(&contacts, lost_after, is_held));
        }
        for batch in commands.chunks(BATCH_MAX) {
            tracing::info!(changes = ?batch, "agents were lost or have returned");
            pass.propose(Command::Batch(
                batch.iter().cloned().map(Command::Agents).collect(),
            ))
            .await?;
        }
        Ok(Next::new(match contacts.len() {
            0 => "waiting for agents".to_owned(),
            count => format!("monitoring {count} agents"),
        }))
    }

    fn step_down(&mut self) {
        self.timers = Timers::default();
        self.outage_at = None;
        self.unresponsive.set(BTreeSet::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST_AFTER: Duration = Duration::from_secs(15);

    /// One agent for each letter: responsive, silent for 8 s, silent for 16 s, the same but drained, lost, and back after a loss.
    /// An unreachable agent is back (`r`), or has not been heard by a new leader (`u`).
    fn contacts(letters: &str) -> Vec<Contact> {
        let contact = |(letter, id)| Contact {
            node: NodeId(id),
            is_lost: matches!(letter, 'l' | 'b'),
            is_drained: letter == 'd',
            is_unreachable: matches!(letter, 'r' | 'u'),
            heartbeat_age: matches!(letter, '.' | 'b' | 'r').then_some(Duration::from_secs(1)),
            silence: Duration::from_secs(match letter {
                '.' | 'b' | 'r' | 'u' => 1,
                's' => 8,
                _ => 16,
            }),
        };
        letters.chars().zip(1..).map(contact).collect()
    }

    #[test]
    fn an_outage_is_more_than_a_third_and_at_least_three() {
        for (letters, max_percent, expected) in [
            ("xx", 33, None),
            ("xxx", 33, Some((3, 3))),
            ("xxx......", 33, None),
            ("xss.....", 33, Some((3, 8))),
            ("xxx", 100, None),
            ("lllx.", 33, None),
            ("dddx.", 33, None),
            ("", 0, None),
        ] {
            assert_eq!(
                outage(&contacts(letters), LOST_AFTER, max_percent),
                expected,
                "{letters}"
            );
        }
    }

    #[test]
    fn timers_pause_while_the_leader_cannot_hear_and_do_not_restart() {
        let start = Instant::now();
        let mut timers = Timers::default();
        let mut silence_at = |second, attentive_s| {
            timers.advance(
                start + Duration::from_secs(second),
                Duration::from_secs(attentive_s),
            );
            timers.silence(NodeId(1), false).as_secs()
        };
        assert_eq!(silence_at(0, 60), 0);
        assert_eq!(silence_at(10, 70), 10);
        assert_eq!(silence_at(40, 1), 10);
        assert_eq!(silence_at(42, 3), 12);
    }

    #[test]
    fn only_changes_are_logged_and_an_outage_loses_nobody() {
        let set = |node, is_lost| agents::Command::SetLost {
            node: NodeId(node),
            is_lost,
        };
        assert_eq!(
            changes(&contacts(".sxlb"), LOST_AFTER, false),
            [set(3, true), set(5, false)]
        );
        assert_eq!(changes(&contacts(".sxlb"), LOST_AFTER, true), [set(5, false)]);
    }

    #[test]
    fn an_outage_lists_its_agents_as_unreachable_until_they_are_heard() {
        let set = |node, is_unreachable| agents::Command::SetUnreachable {
            node: NodeId(node),
            is_unreachable,
        };
        let changed = |is_held| reachability(&contacts(".sxlru"), LOST_AFTER, is_held);
        assert_eq!(changed(true), [set(3, true), set(5, false)]);
        assert_eq!(changed(false), [set(5, false)]);
    }
}
