//! The source of an ingress's routes. A server reads them from its replica, and an agent receives them from a server.

use crate::POLL_INTERVAL;
use ipnet::IpNet;
use onward_node::{BoxFuture, Reader};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Active, Ordinal, PrivatePorts, Routing};
use onward_statemachine::deployments::{self, releases};
use onward_statemachine::{Fault, NodeId, Revision, View, system};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The routes and ports of the site's apps, as one node knows them.
pub trait Routes: Send + Sync + 'static {
    /// The last change to deployments that the other methods show. It never decreases.
    fn revision(&self) -> Revision;

    /// Resolves once the revision differs from `seen`.
    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()>;

    fn routing(&self) -> Routing;

    fn exposures(&self) -> BTreeMap<Name, Exposure>;

    /// The active `web` replicas of an app.
    fn replicas(&self, app: &Name) -> Vec<Active>;

    /// Where an instance listens, if it is on this node and has not ended.
    fn local_instance(&self, app: &Name, release: releases::Number, ordinal: Ordinal) -> Option<Endpoint>;

    /// Whether other nodes accept connections to their instances. Those of the first release do not.
    fn connects_through_nodes(&self) -> bool;
}

/// How an app is reached apart from its routes. A stopped app has no ports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    pub published: BTreeMap<u16, Option<u16>>,
    pub publish_at: Option<IpNet>,
    pub private: Option<PrivatePorts>,
    pub log_requests: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub address: String,
    pub port: u16,
    /// Whether the other ports at this address belong to the instance rather than to the machine.
    pub is_contained: bool,
}

pub fn read_exposures(view: &dyn View) -> Result<BTreeMap<Name, Exposure>, Fault> {
    let private = instances::private_ports(view)?;
    let mut exposures = BTreeMap::new();
    for (app, row) in apps::list(view, None, usize::MAX)?.items {
        let mut exposure = Exposure {
            log_requests: row.spec.log_requests,
            ..Exposure::default()
        };
        if row.running && !row.deleting {
            exposure.private = private.get(&app).copied();
            exposure.published = row.spec.ports;
            exposure.publish_at = row.spec.publish_at;
        }
        exposures.insert(app, exposure);
    }
    Ok(exposures)
}

/// The routes in a server's replica.
pub struct ReplicaRoutes {
    node: NodeId,
    reader: Arc<dyn Reader>,
}

impl ReplicaRoutes {
    pub fn new(node: NodeId, reader: Arc<dyn Reader>) -> Self {
        ReplicaRoutes { node, reader }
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
        self.reader.read(instances::routing)
    }

    fn exposures(&self) -> BTreeMap<Name, Exposure> {
        self.reader.read(read_exposures)
    }

    fn replicas(&self, app: &Name) -> Vec<Active> {
        let serving = self.reader.read(|view| instances::serving(view, app));
        serving.unwrap_or_default().web().cloned().collect()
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
