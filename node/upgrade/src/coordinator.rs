//! The applier that drives an upgrade on the leader.

use crate::plan::{Action, Agent, Server, Site};
use crate::{Config, content, version_in};
use onward_api_client::client::Client;
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Files, Member};
use onward_statemachine::deployments::addons::replication::{self, Restart};
use onward_statemachine::deployments::{agents, nodes};
use onward_statemachine::upgrades::{self, Command, HOLDER, Phase, Progress, Step, Upgrade};
use onward_statemachine::{Command as AnyCommand, Fault, Millis, NodeId, Span, View, files};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A server that the leader has not heard from for this long is not ready.
const CONTACT_MS_MAX: u64 = 1_000;
/// How long the content of a release waits for the feature level, which a setting may still hold.
const LEVEL_WAIT_MS: u64 = 10_000;
/// The time between passes while nodes are being ordered.
const BUSY_INTERVAL: Duration = Duration::from_millis(250);

pub struct Coordinator {
    pub config: Config,
    pub files: Arc<dyn Files>,
    /// This server's own API, for applying manifests.
    pub api: Option<Client>,
}

impl Applier for Coordinator {
    const NAME: &'static str = "upgrade";
    const ACTOR: &'static str = "applier:upgrade@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (upgrade, steps) = pass.read(|view| Ok((upgrades::get(view)?, upgrades::steps(view)?)));
        let Some(upgrade) = upgrade else {
            return Ok(Next::new("idle"));
        };
        let site = pass.read(|view| self.site(pass, view, &upgrade, &steps));
        pass.set_alarms(alarms(&site));
        if let Some(command) = self.next_command(pass, &site).await? {
            pass.propose(command).await?;
        }
        let next = Next::new(format!("the upgrade to {} {}", upgrade.version, upgrade.phase));
        Ok(match upgrade.phase {
            Phase::Upgrading | Phase::RollingBack => next.after(BUSY_INTERVAL),
            _ => next,
        })
    }
}

impl Coordinator {
    fn site<'a>(
        &self,
        pass: &Pass,
        view: &dyn View,
        upgrade: &'a Upgrade,
        steps: &'a BTreeMap<NodeId, Step>,
    ) -> Result<Site<'a>, Fault> {
        let last_step = steps
            .values()
            .map(|step| step.modified)
            .fold(upgrade.phase_revision, Ord::max);
        let server = |member: &Member| Server {
            id: member.id,
            is_leader: member.id == pass.status.node,
            is_voter: member.voter,
            is_ready: member.matched >= Some(last_step)
                && member.last_contact_ms.is_some_and(|ms| ms < CONTACT_MS_MAX),
        };
        let now = pass.now();
        Ok(Site {
            upgrade,
            steps,
            servers: pass.status.servers().map(server).collect(),
            agents: read_agents(view, &upgrade.version)?,
            now,
            leader_since: Millis(
                now.0
                    .saturating_sub(pass.led_for.unwrap_or_default().as_millis() as u64),
            ),
            is_window_open: self.config.is_window_open(now),
        })
    }

    async fn next_command(&self, pass: &Pass, site: &Site<'_>) -> Result<Option<AnyCommand>, PassError> {
        let upgrade = site.upgrade;
        let after = upgrade.modified;
        let fail = |node, problem| Command::Report {
            node,
            ordered: site.steps[&node].ordered,
            problem: Some(problem),
        };
        let command = match site.plan() {
            _ if self.is_confirmation_due(site) => Command::Confirm,
            _ if is_content_due(pass, site) => Command::ReportContent {
                upgrade: upgrade.id,
                problem: content::apply(pass, &*self.files, self.api.as_ref()).await?.err(),
            },
            Action::None => return Ok(None),
            Action::Order(nodes) => return Ok(pass.read(|view| order(view, site, nodes))),
            Action::Wait(reason) if upgrade.waiting.as_ref() == Some(&reason) => return Ok(None),
            Action::Wait(reason) => Command::Wait { reason, after },
            Action::TimeOut(node) => fail(
                node,
                format!(
                    "the node did not report within {}; check its log, and that a service manager restarts it",
                    Span(upgrade.options.node_timeout_ms)
                ),
            ),
            Action::Lose(node) => fail(
                node,
                "the agent stopped responding; check its log, or resume to skip it while it is lost"
                    .to_owned(),
            ),
            Action::Finish if upgrade.phase == Phase::RollingBack => {
                let holder = HOLDER.to_owned();
                return Ok(Some(AnyCommand::Batch(vec![
                    AnyCommand::Upgrades(Command::Finish { after }),
                    AnyCommand::Files(files::Command::Release { holder }),
                ])));
            }
            Action::Finish => Command::Finish { after },
        };
        Ok(Some(AnyCommand::Upgrades(command)))
    }

    fn is_confirmation_due(
        &self,
        Site {
            upgrade,
            servers,
            now,
            ..
        }: &Site<'_>,
    ) -> bool {
        let delay_ms = self.config.confirm_after_s.saturating_mul(1000);
        upgrade.phase == Phase::Upgraded
            && upgrade.options.is_automatic
            && delay_ms > 0
            && *now >= upgrade.phase_at.plus(delay_ms)
            && servers.iter().all(|server| server.is_ready)
    }
}

/// Orders the nodes once no replicated database needs them. A rollback does not wait.
fn order(view: &dyn View, site: &Site<'_>, mut nodes: Vec<NodeId>) -> Result<Option<AnyCommand>, Fault> {
    let Site { upgrade, now, .. } = *site;
    let after = upgrade.modified;
    let since = site
        .steps
        .values()
        .map(|step| step.at)
        .fold(upgrade.phase_at, Ord::max);
    let since = since.plus(upgrade.options.canary_ms).min(now);
    let mut needed = replication::before_restart(view, &nodes, since, now)?;
    // A rack may have several members of one database.
    if matches!(needed, Some(Restart::Wait(_))) && nodes.len() > 1 {
        nodes.truncate(1);
        needed = replication::before_restart(view, &nodes, since, now)?;
    }
    Ok(match needed {
        Some(Restart::SwitchOver(id, to)) => Some(replication::Command::SwitchOver { to: Some(to) }.on(&id)),
        Some(Restart::Wait(id)) if upgrade.phase != Phase::RollingBack => {
            let reason = format!("{id} still needs its member on node {}", nodes[0]);
            (upgrade.waiting.as_ref() != Some(&reason))
                .then_some(AnyCommand::Upgrades(Command::Wait { reason, after }))
        }
        _ => Some(AnyCommand::Upgrades(Command::Order { nodes, after })),
    })
}

/// The manifest may need the release's feature level.
fn is_content_due(pass: &Pass, Site { upgrade, now, .. }: &Site<'_>) -> bool {
    let has_level = pass.status.feature_level == pass.status.feature_level_max;
    upgrade.phase == Phase::Confirmed
        && upgrade.content == Progress::Pending
        && (has_level || *now >= upgrade.phase_at.plus(LEVEL_WAIT_MS))
}

/// Kubernetes clusters are listed as agents, but run no binary of Onward.
fn read_agents(view: &dyn View, release: &str) -> Result<Vec<Agent>, Fault> {
    let clusters = agents::kubernetes::list(view)?;
    let mut profiles = nodes::places(view)?;
    let release = version_in(release);
    let mut found = Vec::new();
    for (id, agent) in agents::list(view)? {
        if !clusters.contains_key(&id) {
            found.push(Agent {
                id,
                rack: profiles
                    .get_mut(&id)
                    .and_then(|profile| profile.labels.remove("rack")),
                is_ready: agent.is_ready(),
                is_outdated: agent.registration.and_then(|it| version_in(&it.version)) < release,
            });
        }
    }
    Ok(found)
}

fn alarms(site: &Site<'_>) -> Vec<ServerAlarm> {
    let Upgrade {
        version,
        phase,
        content,
        ..
    } = site.upgrade;
    if !matches!(phase, Phase::Failed | Phase::Confirmed) {
        return Vec::new();
    }
    let failure = |node, problem: Option<&String>| ServerAlarm::UpgradeFailed {
        version: version.to_string(),
        node,
        problem: problem.cloned(),
        is_confirmed: *phase == Phase::Confirmed,
    };
    let nodes = site
        .servers
        .iter()
        .map(|server| server.id)
        .chain(site.agents.iter().map(|agent| agent.id));
    let mut failures = Vec::new();
    for node in nodes {
        if let Some(Step {
            progress: Progress::Failed(problem),
            ..
        }) = site.steps.get(&node)
        {
            failures.push(failure(Some(node), Some(problem)));
        }
    }
    if let Progress::Failed(problem) = content {
        failures.push(failure(None, Some(problem)));
    }
    if failures.is_empty() && *phase == Phase::Failed {
        failures.push(failure(None, None));
    }
    failures
}
