//! The commands that adapt a state to a new cluster, after a restore or a forced activation. They end what only the old
//! cluster ran.

use super::restore::{RestoreError, unwritable};
use crate::state::database::{Batch, StateDisk};
use crate::types::{LeaderId, LogId, Membership, PeerNode, StoredMembership, Vote};

use onward_statemachine::deployments::{agents, data, pools};
use onward_statemachine::recovery::fixups;
use onward_statemachine::services::catalog;
use onward_statemachine::{
    Actor, Changes, Command, CommandId, Envelope, Fault, Millis, NodeId, Outcome, Reply, Revision, Txn,
    access, apply, system,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use uuid::Uuid;

/// The most commands in one entry.
const COMMANDS_MAX: usize = 1000;
/// The rows that are read at once.
const PAGE_ROWS: usize = 1000;

/// Where the state comes from.
pub(super) struct Origin {
    pub(super) actor: Actor,
    /// The reason that is recorded for the instances that end.
    pub(super) reason: &'static str,
    /// The last entry of the old cluster.
    pub(super) last: LogId,
    /// When the state was copied, if that is known.
    pub(super) copied_at: Option<Millis>,
}

/// How many instances of apps were ended, and how many of services were renewed.
pub(super) struct Adapted {
    pub(super) instances_ended: usize,
    pub(super) services_renewed: usize,
}

/// Entries after the last one of the old cluster, in a term of their own.
pub(super) struct Settling<'a> {
    data_dir: &'a Path,
    pub(super) disk: &'a dyn StateDisk,
    actor: Actor,
    pub(super) reason: &'static str,
    /// Log time.
    pub(super) now: Millis,
    pub(super) wall_time: Millis,
    pub(super) copied_at: Millis,
    /// One term above the old cluster's, so that no entry of the new cluster equals one of the old.
    term: u64,
    /// The first member.
    pub(super) node: NodeId,
    pub(super) last: LogId,
}

impl<'a> Settling<'a> {
    pub(super) fn new(
        data_dir: &'a Path,
        disk: &'a dyn StateDisk,
        now: Millis,
        origin: Origin,
        node: NodeId,
    ) -> Result<Self, RestoreError> {
        let log_time = disk.read(system::clock)?.now;
        Ok(Settling {
            data_dir,
            disk,
            actor: origin.actor,
            reason: origin.reason,
            now: now.max(log_time),
            wall_time: now,
            copied_at: origin.copied_at.unwrap_or(log_time),
            term: origin.last.leader_id.term + 1,
            node,
            last: origin.last,
        })
    }

    /// Gives the first member an ID above its present one.
    pub(super) fn allocate_node(&mut self) -> Result<(), RestoreError> {
        let reply = self.land(Command::System(system::Command::AllocateNodeId {
            above: self.node,
        }))?;
        let Reply::System(system::Reply::NodeId(node)) = reply else {
            return Err(Fault::invariant("no node ID was assigned to the restored server").into());
        };
        self.node = node;
        Ok(())
    }

    pub(super) fn vote(&self) -> Vote {
        Vote::new(self.term, self.node.0)
    }

    pub(super) fn adapt(&mut self) -> Result<Adapted, RestoreError> {
        let services_renewed = self.renew_services()?;
        let instances_ended = self.end_instances()?;
        self.land_all(&self.disk.read(fixups::lose_agents)?)?;
        self.pause_pools()?;
        self.interrupt_data()?;
        self.advance_numbers()?;
        Ok(Adapted {
            instances_ended,
            services_renewed,
        })
    }

    fn next(&self) -> LogId {
        let (term, node_id) = (self.term, self.node.0);
        LogId::new(LeaderId { term, node_id }, self.last.index + 1)
    }

    /// Applies one command as the next entry.
    pub(super) fn land(&mut self, command: Command) -> Result<Reply, RestoreError> {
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

    pub(super) fn land_all(&mut self, commands: &[Command]) -> Result<usize, RestoreError> {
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
        written.map_err(unwritable(self.data_dir))?;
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
        let reason = format!("{} ({})", self.reason, self.actor);
        self.land_all(&self.disk.read(|view| fixups::end_instances(view, &reason))?)
    }

    /// A trial restore must not terminate the machines of the original site.
    fn pause_pools(&mut self) -> Result<usize, RestoreError> {
        let pause = |pool: pools::Pool| Command::Pools(pools::Command::Pause { name: pool.spec.name });
        let commands = Vec::from_iter(self.disk.read(pools::list)?.into_iter().map(pause));
        self.land_all(&commands)
    }

    /// The former cluster may have finished the restores and moves of app data that were in progress.
    fn interrupt_data(&mut self) -> Result<usize, RestoreError> {
        if self.disk.read(system::gate)?.feature_level < data::DIRECTORIES_FEATURE_LEVEL {
            return Ok(0);
        }
        self.land_all(&self.disk.read(data::interruptions)?)
    }

    /// The invitations in a backup may have been used or revoked since.
    pub(super) fn end_invitations(&mut self) -> Result<usize, RestoreError> {
        let servers = self.disk.read(|view| access::open_invitations(view, self.now))?;
        let agents = self.disk.read(|view| agents::open_invitations(view, self.now))?;
        let servers = servers
            .iter()
            .map(|it| Command::Access(access::Command::RevokeInvitation { hash: it.hash }));
        let agents = agents
            .iter()
            .map(|it| Command::Agents(agents::Command::Revoke { token: it.hash }));
        self.land_all(&Vec::from_iter(servers.chain(agents)))
    }

    pub(super) fn stop_apps(&mut self) -> Result<usize, RestoreError> {
        self.land_all(&self.disk.read(fixups::stop_apps)?)
    }

    /// The first member is the only voter among these nodes.
    pub(super) fn become_member(&mut self, nodes: BTreeMap<u64, PeerNode>) -> Result<(), RestoreError> {
        let log_id = self.next();
        let voters = vec![BTreeSet::from([self.node.0])];
        let membership =
            Membership::new(voters, nodes).map_err(|error| Fault::invariant(error.to_string()))?;
        let stored = StoredMembership::new(Some(log_id), membership);
        self.write(Changes::new(), log_id, Some(stored))
    }
}
