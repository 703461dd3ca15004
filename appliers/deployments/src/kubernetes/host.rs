//! Assembles the runner of one cluster.

use crate::images::Publisher;
use crate::link::{ReplicaLink, batches};
use crate::snapshot::Snapshots;
use ipnet::IpNet;
use onward_access::KeyRing;
use onward_apphost::RemoteRunners;
use onward_node::{BoxFuture, CallError, Files, KubernetesLogin, Live, NodeContext};
use onward_runner::{Kubernetes, Runner};
use onward_runner_drivers::kubernetes::{Client, Config, KubernetesDriver, PodImage, PodImages};
use onward_servers_registry::passwords;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::agents::kubernetes::KubernetesCluster;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_util::sync::{CancellationToken, DropGuard};

/// What a server contributes to the runners that it hosts.
pub(crate) struct Host {
    pub(crate) context: NodeContext,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) batches: batches::Reports,
    pub(crate) keys: Option<KeyRing>,
    pub(crate) publisher: Publisher,
    pub(crate) runners: RemoteRunners,
}

/// A runner that works until this is dropped.
pub(super) struct Hosted {
    pub(super) runner: Arc<Runner>,
    pub(super) driver: KubernetesDriver,
    cluster: KubernetesCluster,
    login: KubernetesLogin,
    _stop: DropGuard,
}

impl Hosted {
    pub(super) fn has(&self, cluster: &KubernetesCluster, login: &KubernetesLogin) -> bool {
        self.cluster == *cluster && self.login == *login
    }
}

impl Host {
    pub(super) fn start(
        &self,
        node: NodeId,
        cluster: &KubernetesCluster,
        login: KubernetesLogin,
        nodes: Live<BTreeSet<IpNet>>,
    ) -> Result<Hosted, String> {
        let stop = CancellationToken::new();
        let directory = self
            .runners
            .prepare(node)
            .map_err(|error| format!("cannot create its directory: {error}"))?;
        let driver = KubernetesDriver::new(Config {
            client: Client::new(&login, &cluster.namespace).map_err(|error| error.to_string())?,
            cluster: cluster.clone(),
            images: Arc::new(RegistryImages {
                publisher: self.publisher.clone(),
                keys: self.keys.clone().ok_or("this server has no keys")?,
                registry: cluster.registry.clone(),
                node,
            }),
            nodes,
            directory,
            stop: stop.clone(),
        });
        let link = ReplicaLink::new(
            node,
            &self.context,
            Arc::clone(&self.snapshots),
            Arc::clone(&self.batches),
            Arc::clone(&self.files),
        );
        let kubernetes = Kubernetes {
            cluster: cluster.clone(),
            registry: Arc::new(self.publisher.clone()),
            exchange: self.runners.exchange.clone(),
        };
        let runner = Arc::new(
            self.runners
                .build(node, Arc::new(link), Arc::new(driver.clone()), kubernetes),
        );
        let (running, tasks) = (Arc::clone(&runner), Arc::clone(&self.context.tasks));
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(async move { Box::pin(running.run(&tasks)).await }),
        );
        Ok(Hosted {
            runner,
            driver,
            cluster: cluster.clone(),
            login,
            _stop: stop.drop_guard(),
        })
    }

    pub(super) fn remove_files(&self, node: NodeId) {
        let directory = self.runners.directory(node);
        tokio::task::spawn_blocking(move || std::fs::remove_dir_all(directory));
    }
}

/// The images in the registry, as one cluster pulls them.
struct RegistryImages {
    publisher: Publisher,
    keys: KeyRing,
    registry: String,
    node: NodeId,
}

impl PodImages for RegistryImages {
    fn find<'a>(&'a self, app: &'a Name, image: &'a str) -> BoxFuture<'a, Result<PodImage, CallError>> {
        Box::pin(async move {
            Ok(PodImage {
                reference: format!("{}/{app}@sha256:{image}", self.registry),
                config: self
                    .publisher
                    .config(image.parse().map_err(CallError::permanent)?)
                    .await?,
                password: passwords::create(&self.keys.vault(), self.node, &app.0),
            })
        })
    }
}
