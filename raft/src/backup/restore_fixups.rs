//! The commands by which a restore adapts the state: they allocate the member's id and end what only the old cluster
//! ran.

use super::applied_of;
use super::restore::{Fit, Restore, RestoreError, Restored, unwritable};
use crate::state::database::{Batch, StateDisk};
use crate::types::{LeaderId, LogId, Membership, PeerNode, StoredMembership, Vote};
use onward_statemachine::backup::{Header, Summary};
use onward_statemachine::deployments::instances::{self, Ending};
use onward_statemachine::deployments::{agents, apps, pools, releases};
use onward_statemachine::services::catalog;
use onward_statemachine::services::kv::{self, versions};
use onward_statemachine::{
    Actor, Changes, Command, CommandId, Envelope, Fault, Millis, NodeId, Outcome, Reply, Revision, Txn,
    apply, system,
};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The most commands in one entry.
const COMMANDS_MAX: usize = 1000;
/// The rows that are read at once.
const PAGE_ROWS: usize = 1000;

/// Entries after the last one of the backup, in a term of their own.
pub(super) struct Settling<'a> {
    options: &'a Restore,
    disk: &'a dyn StateDisk,
    actor: Actor,
    now: Millis,
    /// One term above that of the backup, so that no entry of the new cluster equals one of the old.
    term: u64,
    /// The new member, once its id was given out.
    node: NodeId,
    pub(super) last: LogId,
}

impl<'a> Settling<'a> {
    pub(super) fn new(
        options: &'a Restore,
        disk: &'a dyn StateDisk,
        now: Millis,
        header: &Header,
    ) -> Result<Self, RestoreError> {
        let clock = disk.read(system::clock)?;
        let mut settling = Settling {
            options,
            disk,
            actor: Actor::new(&format!("restore:{}@{}", header.cluster_name, header.revision)),
            now: now.max(clock.now),
            term: header.term + 1,
            node: NodeId(header.node_max),
            last: applied_of(header),
        };
        let above = NodeId(header.node_max);
        let reply = settling.land(Command::System(system::Command::AllocateNodeId { above }))?;
        let Reply::System(system::Reply::NodeId(node)) = reply else {
            return Err(Fault::invariant("no node ID was assigned to the restored server").into());
        };
        settling.node = node;
        Ok(settling)
    }

    pub(super) fn vote(&self) -> Vote {
        Vote::new(self.term, self.node.0)
    }

    pub(super) fn run(&mut self, fit: Fit<'_>, backup: Summary) -> Result<Restored, RestoreError> {
        let commands = self
            .disk
            .read(|view| Ok(fit(view)))?
            .map_err(RestoreError::Unfit)?;
        for command in commands {
            self.land(command)?;
        }
        let services_renewed = self.renew_services()?;
        let instances_ended = self.end_instances()?;
        self.lose_agents()?;
        self.pause_pools()?;
        self.advance_etcd_revision()?;
        let apps_stopped = match self.options.stop_apps {
            true => self.stop_apps()?,
            false => 0,
        };
        self.become_member()?;
        let options = self.options;
        Ok(Restored {
            cluster_id: Uuid::new_v4(),
            cluster_name: options
                .cluster_name
                .clone()
                .unwrap_or_else(|| backup.header.cluster_name.clone()),
            backup,
            node: self.node,
            revision: Revision(self.last.index),
            instances_ended,
            services_renewed,
            apps_stopped,
        })
    }

    fn next(&self) -> LogId {
        let (term, node_id) = (self.term, self.node.0);
        LogId::new(LeaderId { term, node_id }, self.last.index + 1)
    }

    /// Applies one command as the next entry.
    fn land(&mut self, command: Command) -> Result<Reply, RestoreError> {
        let log_id = self.next();
        let random = Uuid::new_v4().into_bytes();
        let random = random.first_chunk().expect("a UUID has 16 bytes");
        let envelope = Envelope {
            // Stamped with log time, which may be ahead of this machine's clock.
            command_id: CommandId(uuid::Builder::from_unix_timestamp_millis(self.now.0, random).into_uuid()),
            actor: self.actor.clone(),
            proposed_at: self.now,
            command,
        };
        let (outcome, changes) = self.disk.read(|view| {
            let mut txn = Txn::new(view);
            let outcome = apply::apply_envelope(&mut txn, Revision(log_id.index), envelope)?;
            Ok((outcome, txn.into_changes()))
        })?;
        match outcome {
            Outcome::Accepted { reply, .. } => {
                self.write(changes, log_id, None)?;
                Ok(reply)
            }
            Outcome::Refused { refusal, .. } => Err(RestoreError::Refused(Box::new(refusal))),
        }
    }

    fn land_all(&mut self, commands: &[Command]) -> Result<usize, RestoreError> {
        for some in commands.chunks(COMMANDS_MAX) {
            self.land(Command::Batch(some.to_vec()))?;
        }
        Ok(commands.len())
    }

    fn write(
        &mut self,
        changes: Changes,
        applied: LogId,
        membership: Option<StoredMembership>,
    ) -> Result<(), RestoreError> {
        let batch = Batch {
            changes: changes.into_iter().collect(),
            applied,
            membership,
            kept: None,
        };
        let written = self.disk.write(batch);
        written.map_err(unwritable(&self.options.data_dir))?;
        self.last = applied;
        Ok(())
    }

    fn renew_services(&mut self) -> Result<usize, RestoreError> {
        let mut commands = Vec::new();
        let mut after = None;
        loop {
            let page = self
                .disk
                .read(|view| catalog::all(view, after.as_ref(), PAGE_ROWS))?;
            let alive = page.items.into_iter().filter(|(_, instance)| {
                instance.deadline.is_some() && instance.health == catalog::Health::Passing
            });
            commands.extend(alive.map(|(id, _)| Command::Catalog(catalog::Command::Renew { id })));
            after = page.next;
            if after.is_none() {
                return self.land_all(&commands);
            }
        }
    }

    fn end_instances(&mut self) -> Result<usize, RestoreError> {
        let mut commands = Vec::new();
        let mut after = None;
        loop {
            let (some, next) = self.disk.read(|view| {
                let page = instances::serving_page(view, after.as_ref(), PAGE_ROWS)?;
                let mut some = Vec::new();
                for (app, serving) in page.items {
                    for (release, ordinal) in serving.live {
                        if let Some(instance) = instances::instance(view, &app, release, ordinal)? {
                            let app = app.clone();
                            some.push(ended(app, release, ordinal, &instance, &self.actor));
                        }
                    }
                }
                Ok((some, page.next))
            })?;
            commands.extend(some);
            after = next;
            if after.is_none() {
                return self.land_all(&commands);
            }
        }
    }

    /// Agents must join the new cluster. Until then they would look like an outage, during which no app is replaced.
    fn lose_agents(&mut self) -> Result<usize, RestoreError> {
        let ready = self
            .disk
            .read(agents::list)?
            .into_iter()
            .filter(|(_, agent)| agent.is_ready());
        let lose = |(node, _)| Command::Agents(agents::Command::SetLost { node, is_lost: true });
        self.land_all(&Vec::from_iter(ready.map(lose)))
    }

    /// A trial restore must not terminate the machines of the original site.
    fn pause_pools(&mut self) -> Result<usize, RestoreError> {
        let pause = |pool: pools::Pool| Command::Pools(pools::Command::Pause { name: pool.spec.name });
        let commands = Vec::from_iter(self.disk.read(pools::list)?.into_iter().map(pause));
        self.land_all(&commands)
    }

    /// etcd clients may have seen later revisions than the backup has, even from an earlier restore of the same backup. No
    /// cluster makes a revision per microsecond, so the time is later than all of them.
    fn advance_etcd_revision(&mut self) -> Result<(), RestoreError> {
        if self.disk.read(system::gate)?.feature_level >= kv::FEATURE_LEVEL {
            let last = self.disk.read(versions::timeline)?.revision();
            let revision = (last + versions::REVISION_MARGIN)
                .max(self.now.0 * 1000)
                .min(versions::REVISION_MAX);
            self.land(Command::Kv(kv::Command::Advance { revision }))?;
        }
        Ok(())
    }

    fn stop_apps(&mut self) -> Result<usize, RestoreError> {
        let mut commands = Vec::new();
        let mut after = None;
        loop {
            let page = self
                .disk
                .read(|view| apps::list(view, after.as_ref(), PAGE_ROWS))?;
            let running = page
                .items
                .into_iter()
                .filter(|(_, app)| app.running && !app.deleting);
            commands
                .extend(running.map(|(name, _)| Command::Apps(apps::Command::Stop { name, expect: None })));
            after = page.next;
            if after.is_none() {
                return self.land_all(&commands);
            }
        }
    }

    /// The new member, alone.
    fn become_member(&mut self) -> Result<(), RestoreError> {
        let log_id = self.next();
        let options = self.options;
        let node = PeerNode {
            peer: options.peer_address.clone(),
            http: options.http_url.clone(),
        };
        let voters = vec![BTreeSet::from([self.node.0])];
        let membership = Membership::new(voters, BTreeMap::from([(self.node.0, node)]))
            .map_err(|error| Fault::invariant(error.to_string()))?;
        let stored = StoredMembership::new(Some(log_id), membership);
        self.write(Changes::new(), log_id, Some(stored))
    }
}

/// No node of the new cluster runs what the old one ran.
fn ended(
    app: apps::Name,
    release: releases::Number,
    ordinal: instances::Ordinal,
    instance: &instances::Instance,
    actor: &Actor,
) -> Command {
    Command::Instances(instances::Command::ReportEnded {
        app,
        release,
        ordinal,
        node: instance.node,
        // A serving instance cannot be reported as lost before it is replaced, and `Exited` would count as a crash.
        ending: match instance.state {
            instances::State::Active => Ending::Stopped,
            _ => Ending::Lost,
        },
        reason: format!("the cluster was restored from a backup ({actor})"),
    })
}
