//! The part of a server that decides where apps and their data run. It has no I/O of its own, so the app simulator runs it too.

use crate::addons::{AddonHost, Addons, HealthChecks, Operations, store};
use crate::agents::AgentLiveness;
use crate::buckets::BucketMaintenance;
use crate::config::Apps;
use crate::evacuations::Evacuations;
use crate::link::LocalApps;
use crate::link::{ReplicaLink, batches};
use crate::scheduler::{LostAfter, Scheduler};
use crate::snapshot::Snapshots;
use crate::teams::TeamLifeCycle;
use crate::trash::TrashCleanup;
use onward_node::applier::drive;
use onward_node::{Agents, Commands, Files, Live, Members, NodeContext};
use onward_runner::Link;
use onward_statemachine::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub struct ControlPlane {
    pub(crate) context: NodeContext,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) batches: batches::Reports,
    pub(crate) agents: Option<Arc<dyn Agents>>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) lost_after: LostAfter,
    pub(crate) config: Live<Apps>,
    pub(crate) local_apps: LocalApps,
    /// The keys through which the members of databases elect their primaries.
    pub databases: Arc<store::Store>,
}

/// The loops of [`ControlPlane`].
pub struct Appliers {
    pub(crate) scheduler: Scheduler,
    pub(crate) liveness: AgentLiveness,
    addons: Addons,
    health_checks: HealthChecks,
    trash: TrashCleanup,
    expiry: store::Expiry,
    context: NodeContext,
}

impl ControlPlane {
    pub fn new(
        context: NodeContext,
        config: Apps,
        lost_after: Duration,
        peers: Arc<dyn Members>,
        agents: Option<Arc<dyn Agents>>,
        files: Arc<dyn Files>,
    ) -> Self {
        ControlPlane {
            snapshots: Arc::new(Snapshots::new(Arc::clone(&context.reader))),
            batches: batches::start(&context),
            databases: store::Store::new(context.clone(), peers),
            lost_after: LostAfter::new(lost_after),
            config: Live::new(config),
            local_apps: LocalApps::default(),
            agents,
            files,
            context,
        }
    }

    /// The link for the runner of a node. It does not check whether that node may make a call.
    pub fn link(&self, node: NodeId) -> Arc<dyn Link> {
        Arc::new(
            ReplicaLink::new(
                node,
                &self.context,
                Arc::clone(&self.snapshots),
                Arc::clone(&self.batches),
                Arc::clone(&self.files),
            )
            .with_local_apps(self.local_apps.clone()),
        )
    }

    /// `commands` and `host` are those of this server.
    pub fn appliers(
        &self,
        commands: Arc<dyn Commands>,
        host: Arc<dyn AddonHost>,
        unreachable_clusters: Live<BTreeSet<NodeId>>,
    ) -> Appliers {
        let reader = &self.context.reader;
        let liveness = AgentLiveness::new(
            self.agents.clone(),
            unreachable_clusters,
            self.lost_after.clone(),
            self.config.clone(),
        );
        let scheduler = Scheduler::new(
            Arc::clone(reader),
            Arc::clone(&self.snapshots),
            self.lost_after.clone(),
            self.config.clone(),
            liveness.unresponsive(),
        );
        let operations = Arc::new(Operations {
            config: self.config.clone(),
            agents: self.agents.clone(),
            files: Arc::clone(&self.files),
            commands,
            host,
        });
        Appliers {
            scheduler,
            liveness,
            trash: TrashCleanup(Arc::clone(&operations)),
            health_checks: HealthChecks::new(Arc::clone(&operations)),
            addons: Addons::new(operations, Arc::clone(reader)),
            expiry: store::Expiry::new(Arc::clone(&self.databases)),
            context: self.context.clone(),
        }
    }
}

impl Appliers {
    /// Works for as long as it is polled.
    pub async fn run(self) {
        let context = self.context;
        tokio::join!(
            Box::pin(drive(self.scheduler, context.clone())),
            Box::pin(drive(self.liveness, context.clone())),
            Box::pin(drive(self.addons, context.clone())),
            Box::pin(drive(self.health_checks, context.clone())),
            Box::pin(drive(self.expiry, context.clone())),
            Box::pin(drive(self.trash, context.clone())),
            Box::pin(drive(BucketMaintenance::default(), context.clone())),
            Box::pin(drive(Evacuations, context.clone())),
            Box::pin(drive(TeamLifeCycle, context)),
        );
    }
}
