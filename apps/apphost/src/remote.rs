//! Runners for nodes that have no machine of their own: Kubernetes clusters.

use onward_node::{Files, Live, Members};
use onward_runner::{
    Config, Dependencies, Kubernetes, Link, LocalIngress, Runner, Settings, instances_directory,
};
use onward_runner_builds::{Exchange, Images};
use onward_runner_drivers::container::Engine;
use onward_runner_drivers::{Driver, Registry};
use onward_runner_git::{self as git, Git};
use onward_runner_host::cgroups::Cgroups;
use onward_runner_host::data::Store;
use onward_runner_host::team_users::TeamUsers;
use onward_runner_host::user::Users;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::nodes::Capacity;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use uuid::Uuid;

/// Reservations become requests, and Kubernetes decides whether they fit.
const UNLIMITED: u32 = 1 << 30;

/// The parts that such runners share with their host.
#[derive(Clone)]
pub struct RemoteRunners {
    pub exchange: Exchange,
    pub(crate) cluster: Uuid,
    pub(crate) directory: PathBuf,
    pub(crate) settings: Live<Settings>,
    pub(crate) ingress: Arc<dyn LocalIngress>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) members: Arc<dyn Members>,
}

impl RemoteRunners {
    /// Contains the logs and the source trees of a node.
    pub fn directory(&self, node: NodeId) -> PathBuf {
        self.directory.join(node.to_string())
    }

    /// Creates the directory of a node, and returns the directory for its instances.
    pub fn prepare(&self, node: NodeId) -> io::Result<PathBuf> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.directory(node))?;
        Ok(instances_directory(&self.directory(node)))
    }

    /// The runner neither builds nor starts processes, so its Git client, container runtime and users are idle.
    pub fn build(
        &self,
        node: NodeId,
        link: Arc<dyn Link>,
        driver: Arc<dyn Driver>,
        kubernetes: Kubernetes,
    ) -> Runner {
        let directory = self.directory(node);
        let dependencies = Dependencies {
            link,
            settings: self.settings.clone(),
            drivers: Arc::new(Registry::new(instances_directory(&directory), vec![driver])),
            git: Arc::new(Git::new(directory.join(git::DIRECTORY))),
            images: Images::new(Engine::none(), self.cluster),
            users: Users::new(None, directory.clone(), || false),
            teams: TeamUsers::new(
                1..=1,
                directory.clone(),
                directory.join("data"),
                Cgroups::new(self.cluster),
            ),
            team_policy: Live::default(),
            store: Store::new(directory.join("data")),
            ingress: Arc::clone(&self.ingress),
            files: Arc::clone(&self.files),
            members: Arc::clone(&self.members),
            offline: None,
            kubernetes: Some(kubernetes),
        };
        let config = Config {
            cluster: self.cluster,
            node,
            directory,
            zone: String::new(),
            exposes_instances: false,
            guard: None,
            capacity: Capacity {
                memory_mib: UNLIMITED,
                cpu_milli: UNLIMITED,
                ..Capacity::default()
            },
        };
        Runner::new(config, dependencies)
    }
}
