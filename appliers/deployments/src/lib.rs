//! The server side of app deployment.
//!
//! On the leader, `scheduler` places apps on nodes, `autoscaler` chooses replica counts, `agents` records which agents are lost, and `pushes` deploys new commits. On
//! every server, `link` computes the assignments of nodes and converts their runners' reports into commands. `addons` creates
//! and removes the databases of apps, `kubernetes` hosts the runners of Kubernetes clusters, `pools` manages cloud machines, and `images` fills the registry.
//! [`Deployments`] connects these components and the server's own [`AppHost`].

mod addons;
mod agents;
mod archives;
mod autoscaler;
mod buckets;
mod control_plane;
mod desired;
mod evacuations;
mod groups;
#[cfg(test)]
mod growth;
mod images;
mod kubernetes;
mod link;
mod pools;
mod post_deploy;
mod pushes;
mod scheduler;
mod schedules;
mod snapshot;
mod stand_in;
mod state;
mod teams;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod trash;

pub use addons::store::Store as DatabaseKeys;
pub use addons::store::keys::{Conditions, Key};
pub use addons::{AddonHost, HookInput};
pub use control_plane::{Appliers, ControlPlane};
pub use kubernetes::HostedRunners;
pub use link::assignment::assigned_release;
pub use onward_apphost::{AppHost, Config, FOLDER, close, config, stop_instances};
pub use onward_runner::{GUARD, guard};
pub use pools::check as check_pool;

use addons::{LocalHost, store};
use archives::ArchiveCleanup;
use autoscaler::{Autoscaler, LoadSource};
use images::Publisher;
use kubernetes::KubernetesClusters;

use onward_access::KeyRing;
use onward_apphost::{Credentials, Dependencies};
use onward_node::applier::drive;
use onward_node::{
    Agents, AppCommand, BoxFuture, CallError, Commands, Files, Listener, Live, Logs, Members, NodeContext,
    Reader, RunningCommand, Secrets, Within,
};
use onward_runner::{Link, Runner};
use onward_runner_git::{self as git, GitError, HostedRepositories, Logins, Ssh};
use onward_servers_ingress::Drain;
use onward_servers_ingress::routes::ReplicaRoutes;
use onward_statemachine::deployments::agents::Agent;
use onward_statemachine::{NodeId, access};
use pools::NodePools;
use post_deploy::PostDeploy;
use pushes::Pushes;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The author of the scheduler's commands and of a runner's reports.
const ACTOR: &str = "applier:deployments@{node}";
const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);

/// Why deployments could not be started on this node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data folder cannot be used.
    #[error("cannot use the deployments directory {}: {error}", .folder.display())]
    Folder { folder: PathBuf, error: std::io::Error },
    /// The logins for repositories cannot be used.
    #[error(transparent)]
    Credentials(#[from] GitError),
    #[error(
        "cannot use git.credentials_secret, git.ssh_keys or apps.registries_secret: this server has no \
         sealing key to decrypt secrets; run `onward secure`, or give git its credentials in \
         `git.credentials_file` (HTTPS) or `~/.ssh` (SSH)"
    )]
    NoSecrets,
}

/// Checks what can be checked before the node runs.
pub fn check(config: &Config) -> Result<(), StartError> {
    if let Some(file) = &config.git.credentials_file {
        git::check_credentials(file)?;
    }
    Ok(())
}

/// A server's connections to the other nodes, both servers and agents.
pub struct Network {
    /// Carries app traffic and builds.
    pub peers: Arc<dyn Members>,
    /// Carries the connections of `onward proxy`.
    pub tunnels: Arc<dyn Members>,
    /// `None` on a server without keys.
    pub agents: Option<Arc<dyn Agents>>,
    pub keys: Option<KeyRing>,
    /// Where this server announces the runners that it hosts, so that requests for their nodes reach them.
    pub hosted: HostedRunners,
}

impl Network {
    /// The connections of a server without keys, which has no agents.
    pub fn of_members(members: Arc<dyn Members>) -> Self {
        Network {
            peers: Arc::clone(&members),
            tunnels: members,
            agents: None,
            keys: None,
            hosted: Live::default(),
        }
    }
}

/// Deployments on this server.
pub struct Deployments {
    pub host: AppHost,
    control_plane: ControlPlane,
    peers: Arc<dyn Members>,
    config: Live<Config>,
    keys: Option<KeyRing>,
    hosted: HostedRunners,
    publisher: Publisher,
    pub manifest_applier: pushes::ManifestApplier,
}

impl Deployments {
    /// Prepares the directories and drivers. Nothing runs yet.
    pub fn new(
        config: &Config,
        context: NodeContext,
        network: Network,
        files: Arc<dyn Files>,
        repositories: Arc<dyn HostedRepositories>,
    ) -> Result<Self, StartError> {
        let status = context.cluster.status();
        let reader = Arc::clone(&context.reader);
        let control_plane = ControlPlane::new(
            context.clone(),
            config.apps.clone(),
            config.lost_after(),
            Arc::clone(&network.peers),
            network.agents,
            Arc::clone(&files),
        );
        let dependencies = Dependencies {
            cluster: status.cluster_id,
            node: status.node,
            link: control_plane.link(status.node),
            routes: Arc::new(
                ReplicaRoutes::new(
                    Arc::clone(&context.cluster),
                    Arc::clone(&reader),
                    Arc::clone(&context.proposer),
                )
                .with_secrets(context.secrets.clone()),
            ),
            files: Arc::clone(&files),
            repositories,
            peers: Arc::clone(&network.peers),
            tunnels: network.tunnels,
            relay_threads: onward_servers_ingress::RelayThreads::dedicated(),
            requires_access: Box::new(move || reader.read(|view| access::is_required(view))),
            offline: None,
        };
        let directory = config::folder(&config.data_dir);
        let scratch = directory.join("registry");
        let host = AppHost::new(config, dependencies).map_err(|error| StartError::Folder {
            folder: directory,
            error,
        })?;
        control_plane
            .local_apps
            .get_or_init(|| Arc::downgrade(&host.apps()));
        let deployments = Deployments {
            publisher: Publisher::new(context, files, host.runner.exchange(), scratch),
            host,
            control_plane,
            keys: network.keys,
            hosted: network.hosted,
            config: Live::new(config.clone()),
            peers: network.peers,
            manifest_applier: Arc::default(),
        };
        deployments.configure(config)?;
        Ok(deployments)
    }

    /// Applies the site's settings, or none of them if there is an error.
    pub fn configure(&self, config: &Config) -> Result<(), StartError> {
        let secrets = &self.control_plane.context.secrets;
        let (git, ssh) = git_credentials(config.git.clone(), secrets.clone())?;
        let registries = match config.apps.registries_secret.clone() {
            None => None,
            Some(name) => Some(Logins::Secret {
                setting: "apps.registries_secret",
                name,
                secrets: secrets.clone().ok_or(StartError::NoSecrets)?,
            }),
        };
        self.host.configure(config, Credentials { git, ssh, registries });
        self.control_plane.lost_after.set(config.lost_after());
        self.config.set(config.clone());
        self.control_plane.config.set(config.apps.clone());
        Ok(())
    }

    /// The settings in force.
    pub fn config(&self) -> Live<Config> {
        self.config.clone()
    }

    /// The link for the runner of an agent. It does not check whether the agent may make a call.
    pub fn link(&self, node: NodeId) -> Arc<dyn Link> {
        self.control_plane.link(node)
    }

    /// All agents. The map keeps its address until a node changes.
    pub fn agents(&self) -> Arc<BTreeMap<NodeId, Agent>> {
        Arc::clone(&self.control_plane.snapshots.current().0.desired.nodes.agents)
    }

    /// The output of the instances and builds of this node.
    pub fn logs(&self) -> Arc<dyn Logs> {
        self.host.runner.logs()
    }

    /// Runs commands in the apps of this node.
    pub fn commands(&self) -> Arc<dyn Commands> {
        Arc::new(LocalCommands {
            node: self.control_plane.context.cluster.status().node,
            reader: Arc::clone(&self.control_plane.context.reader),
            runner: Arc::clone(&self.host.runner),
        })
    }

    pub fn databases(&self) -> Arc<dyn onward_node::Databases> {
        self.control_plane.databases.clone()
    }

    pub fn upstreams(&self) -> Arc<dyn onward_node::Upstreams> {
        Arc::new(pushes::Repositories {
            git: Arc::clone(&self.host.git),
            reader: Arc::clone(&self.control_plane.context.reader),
        })
    }

    pub fn images(&self) -> Arc<dyn onward_node::ImagePublisher> {
        Arc::new(self.publisher.clone())
    }

    pub fn kubernetes(&self) -> Arc<dyn onward_node::KubernetesClusters> {
        Arc::new(kubernetes::Logins(self.control_plane.context.clone()))
    }

    /// Starts the ingress and the loops, which end at `stop`; instances go on running. The ingress is to be drained before.
    pub fn start(
        &self,
        ingress: Listener<TcpListener>,
        drain: Drain,
        stop: CancellationToken,
    ) -> [JoinHandle<()>; 2] {
        let context = self.control_plane.context.clone();
        let runner = Arc::clone(&self.host.runner);
        let host = kubernetes::Host {
            context: context.clone(),
            snapshots: Arc::clone(&self.control_plane.snapshots),
            batches: Arc::clone(&self.control_plane.batches),
            files: Arc::clone(&self.control_plane.files),
            keys: self.keys.clone(),
            publisher: self.publisher.clone(),
            runners: self.host.remote.clone(),
        };
        let clusters = KubernetesClusters::new(host, self.hosted.clone());
        let addon_host = LocalHost {
            files: Arc::clone(&self.control_plane.files),
            store: self.host.store.clone(),
            scratch: config::folder(&self.config.get().data_dir),
        };
        let appliers =
            self.control_plane
                .appliers(self.commands(), Arc::new(addon_host), clusters.unreachable());
        let source = LoadSource {
            meter: self.host.ingress.reach().meter,
            agents: self.control_plane.agents.clone(),
        };
        let autoscaler = Autoscaler::new(
            source,
            Arc::clone(&self.peers),
            Arc::clone(&self.control_plane.snapshots),
            self.control_plane.lost_after.clone(),
            appliers.liveness.unresponsive(),
        );
        let pools = NodePools::new(pools::Dependencies {
            snapshots: Arc::clone(&self.control_plane.snapshots),
            shortages: appliers.scheduler.shortages(),
            unresponsive: appliers.liveness.unresponsive(),
            config: self.control_plane.config.clone(),
            keys: self.keys.clone(),
        });
        let mut pushes = Pushes::new(
            Arc::clone(&self.host.git),
            Arc::clone(&context.reader),
            Arc::clone(&context.proposer),
        );
        pushes.manifest_applier = Arc::clone(&self.manifest_applier);
        let sizes = store::Sizes {
            store: Arc::clone(&self.control_plane.databases),
            apps: self.host.apps(),
            measured: None,
        };
        let post_deploy = PostDeploy::new(self.control_plane.config.clone());
        let orphans = addons::Orphans(self.control_plane.config.clone());
        [
            tokio::spawn(self.host.serve(ingress, drain, &context.tasks, stop.clone())),
            tokio::spawn(async move {
                runner.adopt_build_logs(&context.reader.read(state::build_inputs));
                tokio::select! {
                    // The runner comes first: it removes unfinished git fetches before `pushes` starts new ones.
                    biased;
                    () = stop.cancelled() => {}
                    () = runner.run(&context.tasks) => {}
                    () = appliers.run() => {}
                    () = Box::pin(drive(autoscaler, context.clone())) => {}
                    () = Box::pin(drive(clusters, context.clone())) => {}
                    () = Box::pin(drive(pools, context.clone())) => {}
                    () = Box::pin(drive(pushes, context.clone())) => {}
                    () = drive(ArchiveCleanup::new(), context.clone()) => {}
                    () = Box::pin(drive(sizes, context.clone())) => {}
                    () = Box::pin(drive(orphans, context.clone())) => {}
                    () = Box::pin(drive(post_deploy, context.clone())) => {}
                }
            }),
        ]
    }
}

struct LocalCommands {
    node: NodeId,
    reader: Arc<dyn Reader>,
    runner: Arc<Runner>,
}

impl Commands for LocalCommands {
    fn start(&self, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        let release = match command.within {
            Within::Release(number) => self
                .reader
                .read(|view| assigned_release(view, self.node, &command.app, number)),
            Within::Instance { .. } => None,
        };
        Box::pin(async move { self.runner.exec(command, release.as_ref()).await })
    }
}

/// Where git finds logins for https, and keys for ssh.
fn git_credentials(
    git: config::Git,
    secrets: Option<Arc<dyn Secrets>>,
) -> Result<(Option<Logins>, Ssh), StartError> {
    if secrets.is_none() && (git.credentials_secret.is_some() || !git.ssh_keys.is_empty()) {
        return Err(StartError::NoSecrets);
    }
    let secret = git.credentials_secret.zip(secrets.clone());
    let logins = match secret {
        Some((name, secrets)) => Some(Logins::Secret {
            setting: "git.credentials_secret",
            name,
            secrets,
        }),
        None => git.credentials_file.map(Logins::File),
    };
    let ssh = Ssh {
        keys: git.ssh_keys,
        secrets,
        known_hosts: git.known_hosts,
    };
    Ok((logins, ssh))
}
