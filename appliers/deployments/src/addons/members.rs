//! Forms, updates and dissolves the group of a replicated database. Each function returns the commands of its next step, or
//! `None` if there is nothing to do.

use super::hook::AddonHook;
use super::operations::{Operation, new_credentials, propose};
use super::provision::failed_deploy;
use super::service::new_service;
use super::variables::Credentials;
use onward_statemachine::deployments::addons::replication::{self, Group, MEMBERS};
use onward_statemachine::deployments::addons::{self, Configuration, Id, Service, State};
use onward_statemachine::deployments::apps::{self, Backup, Name, Spec};
use onward_statemachine::deployments::data::{self, DirectoryCommand};
use onward_statemachine::deployments::{agents, instances, nodes};
use onward_statemachine::{Command, Fault, NodeId, Revision, View, system};
use std::time::Duration;
use tokio::time::Instant;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const SWITCHOVER_INTERVAL: Duration = Duration::from_secs(5);
/// How long a member that runs may take to receive the primary's WAL, and a new one to find a node.
const PATIENCE: Duration = Duration::from_secs(90);

/// A major upgrade converts the service app alone.
pub(super) fn wants_group(configuration: &Configuration) -> bool {
    configuration.wanted().is_replicated() && configuration.upgrade.is_none()
}

/// Whether a member's node is down, or it has not found one.
fn is_missing(view: &dyn View, member: &Name) -> Result<bool, Fault> {
    let is_pending = data::get(view, member)?.is_none() && instances::pending(view, member)?.is_some();
    Ok(is_pending || replication::is_absent(view, member)?)
}

/// Whether the other members act for a service app. That includes a switchover, during which none of them is the primary.
pub(super) fn continues_without(view: &dyn View, service: &Name) -> Result<bool, Fault> {
    Ok(replication::is_absent(view, service)?
        && replication::working_group(view, service)?.is_some()
        && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL)
}

/// Whether every member that is not missing works and has all commits. On a drained node, it need not have them.
fn is_complete(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    let drained = nodes::drained(view)?;
    for member in &group.members {
        let is_drained = data::get(view, member)?.is_some_and(|data| drained.contains_key(&data.node));
        let works = group.failed().all(|it| it != member) && (group.is_in_sync(member) || is_drained);
        if !works && !is_missing(view, member)? {
            return Ok(false);
        }
    }
    Ok(group.is_strict && group.accepts_writes())
}

/// Whether all members work, and one of them is declared with another hook or other options than the service app.
pub(super) fn has_outdated_member(view: &dyn View, group: &Group) -> Result<bool, Fault> {
    let Some(model) = apps::get(view, group.service())?.filter(|_| group.is_whole()) else {
        return Ok(false);
    };
    for member in &group.members[1..] {
        if apps::get(view, member)?
            .is_some_and(|it| it.spec.source != model.spec.source || it.spec.env != model.spec.env)
            && !is_missing(view, member)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn outdated_agent_of(view: &dyn View, app: &Name) -> Result<Option<NodeId>, Fault> {
    for active in instances::serving(view, app)?.unwrap_or_default().active {
        if agents::get(view, active.node)?.is_some_and(|agent| agent.is_outdated()) {
            return Ok(Some(active.node));
        }
    }
    Ok(None)
}

enum Step {
    Done,
    Deploy(Name, Box<Spec>, Revision),
    /// A member is starting, which may include a clone of any size.
    Busy,
    /// With the reason to report if this lasts.
    Stalled(String),
    Failed(String),
}

impl Operation<'_> {
    fn group(&self) -> Option<Group> {
        self.pass
            .read(|view| replication::get(view, &self.task.id))?
            .group
    }

    /// A member that should work again before a requested restart. One whose node is down would hold that up for too long.
    pub(super) fn failed_member(&self) -> Option<Name> {
        let group = self.group().filter(|_| self.configuration.requested.is_some())?;
        let mut failed = group.failed();
        failed
            .find(|it| !self.pass.read(|view| is_missing(view, it)))
            .cloned()
    }

    pub(super) fn check_replicas(&self, hook: &AddonHook, is_external: bool) -> Result<(), String> {
        if self.options().is_replicated() && (is_external || !hook.supports("replicas")) {
            return Err("only a managed PostgreSQL server has replicas".to_owned());
        }
        Ok(())
    }

    pub(super) fn check_nodes(&self) -> Result<(), String> {
        let app = &self.task.id.app;
        if let Some(node) = self.pass.read(|view| outdated_agent_of(view, app)) {
            return Err(format!(
                "app `{app}` runs on agent {node}, which could not reach the database after a failover; upgrade the agent first"
            ));
        }
        let count = self.pass.read(|view| nodes::places(view)).len();
        if count < MEMBERS as usize {
            return Err(format!(
                "{MEMBERS} replicas require {MEMBERS} servers or agents, and the site has {count}; add one with `onward node invite`"
            ));
        }
        Ok(())
    }

    /// Lets a standby take over before a member restarts, and waits until the group is complete again.
    pub(super) async fn hand_over(&self, member: &Name) {
        let Some(group) = self.group().filter(|group| group.leader() == Some(member)) else {
            return;
        };
        let request = || {
            propose(
                self.pass,
                replication::Command::SwitchOver { to: None }.on(&self.task.id),
            )
        };
        // If this fails, Patroni hands over when it stops, which only takes longer.
        if !group.is_switching() && request().await.is_err() {
            return;
        }
        let started = Instant::now();
        let mut requested_at = started;
        while let Some(group) = self.group().filter(|_| started.elapsed() < PATIENCE) {
            if group.leader() != Some(member) {
                if self.pass.read(|view| is_complete(view, &group)) {
                    return;
                }
            } else if !group.is_switching() && requested_at.elapsed() > SWITCHOVER_INTERVAL {
                // Patroni drops a request for a standby whose node has just failed. A refusal is retried too.
                let _ = request().await;
                requested_at = Instant::now();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn restart(&self, service: &Service, reason: &str) -> Command {
        let serving = self.pass.read(|view| instances::serving(view, &service.app));
        Command::Instances(instances::Command::Restart {
            app: service.app.clone(),
            replaces: serving.and_then(|it| Some(it.active.first()?.ordinal)),
            reason: reason.to_owned(),
        })
    }

    fn replaces_group_password(&self) -> bool {
        self.pass.read(|view| {
            let is_exposed = replication::has_exposed_password(view, &self.task.id)?;
            Ok(is_exposed && addons::rotation(view, &self.task.id)?.requested.is_some())
        })
    }

    pub(super) async fn dissolve(&self, service: &Service) -> Result<Option<Vec<Command>>, String> {
        let started = Instant::now();
        while let Some(group) = self.group() {
            let dissolve = replication::Command::Dissolve.on(&self.task.id);
            let close_chain = DirectoryCommand::CloseChain.on(&service.app);
            if self.pass.read(|view| replication::is_superseded(view, &group)) {
                return Ok(Some(vec![dissolve]));
            } else if wants_group(&self.configuration) && !self.replaces_group_password() {
                break;
            } else if group.is_orphaned() && !group.is_in_sync(&service.app) {
                let Id { app, kind } = &self.task.id;
                return Err(format!(
                    "the members have not elected a primary since the restore of the cluster; let their nodes join again, or \
                     choose the data with `onward addon copies {app} {kind}`"
                ));
            } else if group.is_in_sync(&service.app) {
                // The former primary may have archived commits that it never acknowledged.
                let restart = self.restart(service, "the database continues with one server");
                return Ok(Some(vec![dissolve, close_chain, restart]));
            } else if started.elapsed() > PATIENCE || self.pass.read(|view| is_missing(view, &service.app)) {
                let member = service.app.clone();
                return Err(replication::Refusal::Behind { member }.to_string());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    /// The service app must have its database, and run alone.
    pub(super) async fn form(
        &self,
        service: &Service,
        credentials: &Credentials,
    ) -> Result<Option<Vec<Command>>, String> {
        if !wants_group(&self.configuration) || self.group().is_some() {
            return Ok(None);
        }
        self.check_nodes()?;
        self.run_in_instance(service, &["./hook", "check-replicas"], None)
            .await?;
        let version = self
            .run_in_instance(service, &["./hook", "version"], None)
            .await?;
        let form = replication::Command::Form {
            standbys: Vec::from_iter(
                (1..MEMBERS).map(|_| new_service(&self.task.id, self.node.host.random_id(), None).app),
            ),
            version: version.trim().to_owned(),
        };
        let credentials = Credentials {
            group_password: new_credentials().password,
            ..credentials.clone()
        };
        let mut commands = self.store_secret(service, &credentials)?;
        commands.push(form.on(&self.task.id));
        commands.push(self.restart(service, "the database gets replicas"));
        Ok(Some(commands))
    }

    /// Gives the members the service app's declaration, one at a time, and waits until they work.
    pub(super) async fn deploy_members(&self, service: &Service) -> Result<Option<Vec<Command>>, String> {
        let mut progressed_at = Instant::now();
        while let Some(group) = self.group() {
            match self.pass.read(|view| self.next_step(view, &group)) {
                Step::Done => break,
                Step::Deploy(app, spec, expect) => {
                    self.hand_over(&app).await;
                    let member = Service {
                        app,
                        ..service.clone()
                    };
                    return self.deploy_with_hook(&member, *spec, expect).await.map(Some);
                }
                Step::Busy => progressed_at = Instant::now(),
                Step::Stalled(_) if progressed_at.elapsed() < PATIENCE => {}
                Step::Stalled(reason) | Step::Failed(reason) => return Err(reason),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    fn next_step(&self, view: &dyn View, group: &Group) -> Result<Step, Fault> {
        let Some(model) = apps::get(view, group.service())? else {
            return Ok(Step::Done);
        };
        let unready = match group.failed().next() {
            Some(member) => {
                format!("member `{member}` does not receive the primary's log; see `onward logs {member}`")
            }
            None => "the database has no synchronous standby; see `onward addon members`".to_owned(),
        };
        // Otherwise, a rollout is a restart or a rebuild, which is up to the scheduler.
        let is_requested = self.row.state == State::Creating;
        // An existing group continues without a missing member, which gets its declaration when it returns.
        let can_spare = group.is_strict && self.configuration.applied.is_replicated();
        let mut has_missing = is_missing(view, group.service())?;
        let mut members = Vec::new();
        for member in &group.members[1..] {
            if can_spare && is_missing(view, member)? {
                has_missing = true;
                continue;
            }
            members.push((member, instances::serving(view, member)?.unwrap_or_default()));
        }
        // New members come first, because the others restart only in a complete group. The primary comes last, because a standby
        // cannot follow one that has higher limits.
        members.sort_by_key(|(member, serving)| (serving.release.is_some(), group.leader() == Some(member)));
        for (member, serving) in members {
            let stored = apps::get(view, member)?;
            let has_served = serving.release.is_some();
            let mut spec = Spec {
                backup: Backup {
                    scheduled: false,
                    ..Backup::default()
                },
                ..model.spec.clone()
            };
            if let Some(stored) = stored.as_ref().filter(|_| has_served) {
                spec.placement = stored.spec.placement.clone();
            }
            if serving.rollout.is_some() && (is_requested || !has_served) {
                return Ok(match instances::pending(view, member)? {
                    Some(reason) => Step::Stalled(format!("cannot place member `{member}`: {reason}")),
                    None => Step::Busy,
                });
            }
            let is_current = stored.as_ref().is_some_and(|it| it.spec == spec);
            let since = self.task.requested.max(group.formed);
            if let Some(reason) = failed_deploy(view, member, since)?.filter(|_| is_current) {
                return Ok(Step::Failed(format!(
                    "member `{member}` does not start: {reason}"
                )));
            }
            // Without the third member, a restart pauses all writes. Only a request is worth that.
            if has_served && (is_current || (has_missing && !is_requested)) {
                continue;
            }
            // A restart must leave a standby for the primary, and a new member must avoid the nodes of the earlier ones.
            let mut is_due = group.is_led() && (!has_served || is_complete(view, group)?);
            for earlier in group.members.iter().take_while(|it| *it != member) {
                is_due &= data::get(view, earlier)?.is_some();
            }
            if !is_due {
                return Ok(Step::Stalled(unready));
            }
            let expect = stored.map_or(Revision(0), |it| it.modified);
            return Ok(Step::Deploy(member.clone(), Box::new(spec), expect));
        }
        let is_done =
            is_complete(view, group)? || (group.is_strict && self.configuration.requested.is_none());
        Ok(if is_done {
            Step::Done
        } else {
            Step::Stalled(unready)
        })
    }
}
