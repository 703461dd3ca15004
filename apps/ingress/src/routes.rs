//! The source of an ingress's routes. A server reads them from its replica, and an agent receives them from a server.

use crate::POLL_INTERVAL;
use onward_node::{
    BoxFuture, CallError, Cluster, Proposal, Proposer, Reader, Secrets, Unsealed, differences,
};
use onward_statemachine::deployments::addons::replication::{self, Port};
use onward_statemachine::deployments::apps::{self, App, Name};
use onward_statemachine::deployments::changes::Cursor;
use onward_statemachine::deployments::instances::{self, Active, AppRoutes, Exposure, Ordinal};
use onward_statemachine::deployments::{self, releases};
use onward_statemachine::{Actor, Command, Fault, NodeId, Revision, View, system, teams};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

const WAKE_DEADLINE_MS: u64 = 5_000;
/// How many replicas a connection to a port may try.
pub const SAMPLE_MAX: usize = 32;

/// The routes and ports of the site's apps, as one node knows them.
pub trait Routes: Send + Sync + 'static {
    /// The last change to deployments that the other methods show. It never decreases.
    fn revision(&self) -> Revision;

    /// Resolves once the revision differs from `seen`.
    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()>;

    fn routing(&self) -> Routing;

    /// The active `web` replicas of an app, or a sample if the app is large.
    fn replicas<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Vec<Active>>;

    /// Where an instance listens, if it is on this node and has not ended.
    fn local_instance(&self, app: &Name, release: releases::Number, ordinal: Ordinal) -> Option<Endpoint>;

    /// Whether other nodes accept connections to their instances. Those of the first release do not.
    fn connects_through_nodes(&self) -> bool;

    /// The servers that may be the leader.
    fn servers(&self) -> Vec<NodeId>;

    /// Asks the cluster to start an app that sleeps.
    fn wake(&self, app: Name, cause: String) -> BoxFuture<'_, Result<(), CallError>>;

    /// The value of a secret that an ingress rule of the app names in `basic_auth`.
    fn passwords<'a>(
        &'a self,
        _app: &'a Name,
        _secret: &'a str,
    ) -> BoxFuture<'a, Result<Unsealed, CallError>> {
        Box::pin(async { Err(CallError::permanent("this node has no access to secrets")) })
    }
}

/// The routes of all apps. The entry of an app that has not changed keeps its address, so that changes are cheap to find.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routing {
    pub revision: Revision,
    pub apps: Arc<BTreeMap<Name, Arc<AppRoutes>>>,
}

impl Routing {
    pub fn exposures(&self) -> BTreeMap<Name, Exposure> {
        self.apps
            .iter()
            .map(|(name, app)| (name.clone(), app.exposure.clone()))
            .collect()
    }

    /// Resolves once an app's exposure differs from that in this routing.
    pub async fn exposures_changed(mut self, routes: &dyn Routes) {
        let mut seen = self.revision;
        loop {
            routes.changed(seen).await;
            seen = routes.revision();
            let now = routes.routing();
            let differs = |(name, app): (&Name, Option<&Arc<AppRoutes>>)| {
                app.map(|app| &app.exposure) != self.apps.get(name).map(|app| &app.exposure)
            };
            if differences(&self.apps, &now.apps).any(differs) {
                return;
            }
            self = now;
        }
    }

    /// At most `count` replicas of an app, which are consecutive from a position that `turn` selects.
    pub fn replicas(&self, app: &Name, turn: usize, count: usize) -> Vec<Active> {
        let all = self.apps.get(app).map_or(&[][..], |app| &app.replicas);
        let first = if all.len() > count { turn % all.len() } else { 0 };
        let (before, after) = all.split_at(first);
        after.iter().chain(before).take(count).cloned().collect()
    }

    fn update(&mut self, view: &dyn View, cursor: &mut Cursor) -> Result<(), Fault> {
        let Some(changes) = cursor.advance(view)? else {
            return Ok(());
        };
        self.revision = cursor.changed;
        let apps = self.apps.keys().filter(|name| !replication::is_port_name(name));
        for name in changes.removed(apps) {
            self.replace(&name, Vec::new());
        }
        // Whether a primary needs a lease depends on the versions of its members' agents.
        let stores = self.apps.keys().filter(|_| changes.has_nodes);
        let databases = Vec::from_iter(stores.filter_map(|name| Port::Store.owner(name)));
        for (name, row) in changes.apps {
            self.read_app(view, &name, &row)?;
        }
        // Another app may have taken a host that a dormant app no longer declares.
        let stale = self
            .apps
            .iter()
            .filter(|(_, app)| app.availability.is_dormant() && !app.released.is_subset(&app.declared));
        for name in Vec::from_iter(stale.map(|(name, _)| name.clone()).chain(databases)) {
            if let Some(row) = apps::get(view, &name)? {
                self.read_app(view, &name, &row)?;
            }
        }
        Ok(())
    }

    fn read_app(&mut self, view: &dyn View, name: &Name, row: &App) -> Result<(), Fault> {
        let own = instances::app_routes(view, name, row)?;
        self.replace(name, replication::routes(view, name, own)?);
        Ok(())
    }

    /// Replaces the routes of an app and of its further ports.
    fn replace(&mut self, app: &Name, new: Vec<(Name, AppRoutes)>) {
        for name in Port::ALL.map(|port| port.of(app)).iter().chain([app]) {
            if self.apps.contains_key(name) && new.iter().all(|(kept, _)| kept != name) {
                Arc::make_mut(&mut self.apps).remove(name);
            }
        }
        for (name, routes) in new {
            if self.apps.get(&name).is_none_or(|old| **old != routes) {
                Arc::make_mut(&mut self.apps).insert(name, Arc::new(routes));
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub address: String,
    pub port: u16,
    /// Whether the other ports at this address belong to the instance rather than to the machine.
    pub is_contained: bool,
}

/// The routes in a server's replica.
pub struct ReplicaRoutes {
    node: NodeId,
    reader: Arc<dyn Reader>,
    proposer: Arc<dyn Proposer>,
    cluster: Arc<dyn Cluster>,
    secrets: Option<Arc<dyn Secrets>>,
    latest: Mutex<(Routing, Cursor)>,
    turn: AtomicUsize,
}

impl ReplicaRoutes {
    pub fn new(cluster: Arc<dyn Cluster>, reader: Arc<dyn Reader>, proposer: Arc<dyn Proposer>) -> Self {
        ReplicaRoutes {
            node: cluster.status().node,
            cluster,
            reader,
            proposer,
            secrets: None,
            latest: Mutex::default(),
            turn: 0.into(),
        }
    }

    #[must_use]
    pub fn with_secrets(self, secrets: Option<Arc<dyn Secrets>>) -> Self {
        ReplicaRoutes { secrets, ..self }
    }
}

impl Routes for ReplicaRoutes {
    fn revision(&self) -> Revision {
        self.reader.read(deployments::changed)
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let applied = self.reader.stamp().applied;
            if self.revision() == seen {
                deployments_changed(&*self.reader, applied, Some(seen)).await;
            }
        })
    }

    fn routing(&self) -> Routing {
        // Locked before the view is opened, so that an older state never replaces a newer one.
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let (routing, cursor) = &mut *latest;
        self.reader.read(|view| routing.update(view, cursor));
        routing.clone()
    }

    fn replicas<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Vec<Active>> {
        // A prime step spreads consecutive samples over a large app.
        let turn = self.turn.fetch_add(31, Relaxed);
        Box::pin(async move { self.routing().replicas(app, turn, SAMPLE_MAX) })
    }

    fn local_instance(&self, app: &Name, release: releases::Number, ordinal: Ordinal) -> Option<Endpoint> {
        self.reader.read(|view| {
            let row = instances::instance(view, app, release, ordinal)?;
            let here = row.filter(|row| row.node == self.node && !row.state.is_end());
            let Some(process) = here.and_then(|row| row.process) else {
                return Ok(None);
            };
            Ok(Some(Endpoint {
                address: process.address,
                port: process.port,
                is_contained: releases::get(view, app, release)?.is_some_and(|it| it.spec.is_contained()),
            }))
        })
    }

    fn connects_through_nodes(&self) -> bool {
        self.reader.read(system::gate).feature_level >= deployments::FEATURE_LEVEL
    }

    fn servers(&self) -> Vec<NodeId> {
        Vec::from_iter(self.cluster.status().leader)
    }

    fn wake(&self, app: Name, cause: String) -> BoxFuture<'_, Result<(), CallError>> {
        let actor = Actor::new(&format!("node:ingress@{}", self.node));
        let command = Command::Instances(instances::Command::Wake { app, cause });
        Box::pin(async move {
            self.proposer
                .propose(Proposal::new(actor, command), WAKE_DEADLINE_MS)
                .await?;
            Ok(())
        })
    }

    fn passwords<'a>(&'a self, app: &'a Name, secret: &'a str) -> BoxFuture<'a, Result<Unsealed, CallError>> {
        Box::pin(async move {
            let routing = self.routing();
            let mut rules = routing
                .apps
                .get(app)
                .into_iter()
                .flat_map(|it| it.ingress.values());
            if !rules.any(|rule| rule.password_secret() == Some(secret)) {
                return Err(CallError::permanent("the app no longer uses this secret"));
            }
            if let Some(team) = self.reader.read(|view| teams::withholder(view, app, secret)) {
                return Err(CallError::permanent(format!(
                    "secret `{secret}` belongs to team `{team}`"
                )));
            }
            let secrets = self.secrets.as_ref();
            secrets
                .ok_or_else(|| CallError::permanent("this server has no sealing key"))?
                .own(secret)
        })
    }
}

/// Resolves when the deployments in the log change.
pub async fn deployments_changed(reader: &dyn Reader, mut after: Revision, seen: Option<Revision>) {
    loop {
        after = reader.changed(after).await;
        if Some(reader.read(deployments::changed)) != seen {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
