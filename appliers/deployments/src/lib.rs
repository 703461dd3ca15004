//! The server side of app deployment.
//!
//! On the leader, `scheduler` places apps on nodes and `pushes` deploys new commits. On every server, `link`
//! computes the node's assignment for its [`Runner`] and converts the runner's reports into commands. `addons` creates and
//! removes the databases of apps.
//! [`Deployments`] connects these components and the ingress.
//!
//! Sources, builds and instances are stored under `apps` in the node's data directory. App data belongs to the host
//! rather than to the node.

mod addons;
mod archives;
pub mod config;
mod link;
mod local_apps;
mod post_deploy;
mod pushes;
mod request_logs;
mod scheduler;
mod schedules;
mod state;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use config::{Config, FOLDER};
pub use onward_runner::{GUARD, guard};

use addons::{Addons, Operations};
use archives::ArchiveCleanup;
use config::DriverKind;
use link::ReplicaLink;
use local_apps::{LocalApps, LocalCommands};
use onward_node::applier::drive;
use onward_node::{Apps, Commands, Files, Listener, Live, Logs, Members, NodeContext, Secrets};
use onward_runner::{Dependencies, LocalIngress, Runner, Settings, instances_directory};
use onward_runner_builds::Images;
use onward_runner_drivers::container::{ContainerDriver, Engine};
use onward_runner_drivers::process::ProcessDriver;
use onward_runner_drivers::site::SiteDriver;
use onward_runner_drivers::{DriverError, InstanceId, Registry};
use onward_runner_git::{self as git, Git, GitError, HostedRepositories, Logins, Ssh};
use onward_runner_host::data::Store;
use onward_runner_host::permissions;
use onward_runner_host::user::Users;
use onward_servers_ingress::published::{Permitted, Published};
use onward_servers_ingress::reach::Reach;
use onward_servers_ingress::{Drain, HEADERS_MAX, Ingress};
use onward_statemachine::{Revision, access};
use post_deploy::PostDeploy;
use pushes::Pushes;
use scheduler::{LostAfter, Scheduler};
use std::path::{Path, PathBuf};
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

/// Restricts the directories of the node and its apps to the users that need them.
pub fn close(config: &Config) -> std::io::Result<()> {
    permissions::close(
        &config.data_dir,
        &config::folder(&config.data_dir),
        &config.apps_data_dir(),
    )
}

/// Deployments on this node.
pub struct Deployments {
    context: NodeContext,
    directory: PathBuf,
    local: Arc<LocalApps>,
    git: Arc<Git>,
    containers: ContainerDriver,
    registry_logins: Live<Option<Logins>>,
    settings: Live<Settings>,
    lost_after: LostAfter,
    permitted: Live<Permitted>,
    apps_config: Live<config::Apps>,
    files: Arc<dyn Files>,
    store: Store,
}

impl Deployments {
    /// Prepares the directories and drivers. Nothing runs yet.
    pub fn new(
        config: &Config,
        context: NodeContext,
        members: Arc<dyn Members>,
        files: Arc<dyn Files>,
        repositories: Arc<dyn HostedRepositories>,
    ) -> Result<Self, StartError> {
        let directory = config::folder(&config.data_dir);
        let directory = std::path::absolute(&directory).map_err(unusable(&directory))?;
        std::fs::create_dir_all(&directory).map_err(unusable(&directory))?;
        let data = config.apps_data_dir();
        let store = Store::new(std::path::absolute(&data).map_err(unusable(&data))?);
        let status = context.cluster.status();

        let kind = config.apps.driver.unwrap_or_default();
        let engine = match kind {
            DriverKind::Process => Engine::none(),
            DriverKind::Auto | DriverKind::Docker => Engine::new(config.apps.docker_host.clone()),
        };
        let instances = instances_directory(&directory);
        let scope = format!("{}/{}/", status.cluster_id, status.node);
        let listen = config.instance_address();
        let containers =
            ContainerDriver::new(engine.clone(), instances.clone(), store.clone(), scope.clone());
        let processes = ProcessDriver::new(instances.clone(), store.clone(), listen, scope)
            .available(kind != DriverKind::Docker);
        let sites = SiteDriver::new(instances.clone(), listen, HEADERS_MAX);
        let drivers = Registry::new(
            instances,
            vec![Arc::new(processes), Arc::new(containers.clone()), Arc::new(sites)],
        );

        let reader = Arc::clone(&context.reader);
        let users = Users::new(config.apps.user.clone(), directory.clone(), move || {
            reader.read(|view| access::is_required(view))
        });
        let git = Git::new(directory.join(git::DIRECTORY));
        let git = Arc::new(git.read_by(users.clone()).with_hosted(repositories));
        let images = Images::new(engine, status.cluster_id);
        let registry_logins = images.logins.clone();
        let reach = Reach::new(status.node, Arc::clone(&members), Arc::clone(&context.reader));
        let ingress = Ingress::new(config.ingress_settings(), Arc::clone(&context.reader), reach);
        let settings = Live::new(config.runner_settings());
        let runner = Runner::new(
            onward_runner::Config {
                cluster: status.cluster_id,
                node: status.node,
                directory: directory.clone(),
                zone: config.zone.clone(),
                exposes_instances: config.ingress.instance_address.is_some(),
                guard: config.guard.clone(),
            },
            Dependencies {
                link: Arc::new(ReplicaLink::new(status.node, &context)),
                settings: settings.clone(),
                drivers: Arc::new(drivers),
                git: Arc::clone(&git),
                ingress: Arc::new(ServerIngress(ingress.clone())),
                images,
                users,
                store: store.clone(),
                files: Arc::clone(&files),
                members,
            },
        );
        let deployments = Deployments {
            local: Arc::new(LocalApps {
                runner: Arc::new(runner),
                ingress,
                ingress_address: Live::default(),
                published: Live::default(),
                port_errors: Live::default(),
            }),
            lost_after: LostAfter::new(config.lost_after()),
            permitted: Live::new(config.published_ports()),
            apps_config: Live::new(config.apps.clone()),
            files,
            store,
            context,
            directory,
            git,
            containers,
            registry_logins,
            settings,
        };
        deployments.configure(config)?;
        Ok(deployments)
    }

    /// Puts the settings of the site in force; with an error, none of them. Folders, users and drivers stay as they are.
    pub fn configure(&self, config: &Config) -> Result<(), StartError> {
        let secrets = &self.context.secrets;
        let (logins, ssh) = git_credentials(config.git.clone(), secrets.clone())?;
        let registries = match config.apps.registries_secret.clone() {
            None => None,
            Some(name) => Some(Logins::Secret {
                setting: "apps.registries_secret",
                name,
                secrets: secrets.clone().ok_or(StartError::NoSecrets)?,
            }),
        };
        self.git.log_in_with(logins, ssh);
        self.registry_logins.set(registries);
        self.lost_after.set(config.lost_after());
        self.settings.set(config.runner_settings());
        self.local.ingress.configure(config.ingress_settings());
        self.permitted.set(config.published_ports());
        self.apps_config.set(config.apps.clone());
        Ok(())
    }

    /// The output of the instances and builds of this node.
    pub fn logs(&self) -> Arc<dyn Logs> {
        self.local.runner.logs()
    }

    /// Runs commands in the apps of this node.
    pub fn commands(&self) -> Arc<dyn Commands> {
        Arc::new(LocalCommands {
            node: self.context.cluster.status().node,
            reader: Arc::clone(&self.context.reader),
            runner: Arc::clone(&self.local.runner),
        })
    }

    /// What this node knows of apps beyond the log.
    pub fn apps(&self) -> Arc<dyn Apps> {
        self.local.clone()
    }

    /// The ingress of this node.
    pub fn ingress(&self) -> &Ingress {
        &self.local.ingress
    }

    /// Starts the ingress and the loops, which end at `stop`; instances go on running. The ingress is to be drained before.
    pub fn start(
        &self,
        ingress: Listener<TcpListener>,
        drain: Drain,
        stop: CancellationToken,
    ) -> [JoinHandle<()>; 2] {
        let context = self.context.clone();
        let local = Arc::clone(&self.local);
        let directory = self.directory.clone();
        let published = Published {
            permitted: self.permitted.clone(),
            private: local.runner.private_address(),
            gateways: self.containers.gateways(),
            listening: local.published.clone(),
            errors: local.port_errors.clone(),
            cluster: context.cluster.status().cluster_id.to_string(),
            reader: Arc::clone(&context.reader),
            reach: local.ingress.reach(),
        };
        local.ingress_address.set(Some(ingress.address()));
        let scheduler = Scheduler::new(Arc::clone(&context.reader), self.lost_after.clone());
        let pushes = Pushes::new(
            Arc::clone(&self.git),
            Arc::clone(&context.reader),
            Arc::clone(&context.proposer),
        );
        let addons = Addons::new(
            Operations {
                config: self.apps_config.clone(),
                runner: Arc::clone(&local.runner),
                files: Arc::clone(&self.files),
                store: self.store.clone(),
            },
            Arc::clone(&context.reader),
        );
        let post_deploy = PostDeploy::new(self.apps_config.clone());
        let serves = context.tasks.add_server(
            "ingress",
            [ingress.address()]
                .into_iter()
                .chain(local.ingress.tls_listens())
                .collect(),
        );
        let publishes = context.tasks.add("published ports", Vec::new());
        [
            tokio::spawn(local.ingress.clone().serve(ingress, drain, serves, stop.clone())),
            tokio::spawn(async move {
                local
                    .runner
                    .adopt_build_logs(&context.reader.read(state::build_inputs));
                tokio::select! {
                    // The runner comes first: it removes unfinished git fetches before `pushes` starts new ones.
                    biased;
                    () = stop.cancelled() => {}
                    () = local.runner.run(&context.tasks) => {}
                    () = drive(scheduler, context.clone()) => {}
                    () = Box::pin(drive(pushes, context.clone())) => {}
                    () = drive(ArchiveCleanup::new(), context.clone()) => {}
                    () = Box::pin(drive(addons, context.clone())) => {}
                    () = Box::pin(drive(post_deploy, context.clone())) => {}
                    () = request_logs::write(&*context.reader, &local.ingress, &directory) => {}
                    () = published.run(publishes) => {}
                }
            }),
        ]
    }
}

struct ServerIngress(Ingress);

impl LocalIngress for ServerIngress {
    fn domain(&self) -> Option<String> {
        self.0.domain()
    }

    fn has_drained(&self, id: &InstanceId, revision: Revision) -> bool {
        self.0.revision() >= revision && self.0.in_flight(&id.app, id.ordinal) == 0
    }
}

fn unusable(folder: &Path) -> impl FnOnce(std::io::Error) -> StartError + use<> {
    let folder = folder.to_owned();
    move |error| StartError::Folder { folder, error }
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

/// Ends every instance that a node which has stopped left running on this machine: for clusters whose end is the end
/// of all that they ran. `data_dir` is the node's directory.
pub async fn stop_instances(data_dir: &Path, grace: Duration) -> Result<(), DriverError> {
    onward_runner_drivers::stop_all(&instances_directory(&config::folder(data_dir)), grace).await
}
