//! Rolls deployments forward onto processes: git, builds, the process driver, the ingress, and the loop of plan, act
//! and report that ties them together.
//!
//! [`Deployments`] has all of it on one node. It never decides what should run: it reads that from the log,
//! works towards it and reports. Everything on disk is below `apps` in the node's directory: git caches, built trees, and a
//! folder for each instance with its handle and log; but for the data of apps, which belong to the machine.

mod archive;
mod build;
mod commands;
pub mod config;
mod data;
mod diagnosis;
pub mod driver;
mod elsewhere;
mod environment;
mod exchange;
mod git;
mod health;
mod launch;
mod lease;
mod limits;
mod logs;
mod passage;
mod private;
mod procfile;
mod pushes;
mod report;
mod rollout;
mod snapshot;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod user;
mod vitals;

use config::DriverKind;
pub use config::{Config, FOLDER};
use driver::container::{ContainerDriver, Engine, Images};
use driver::process::ProcessDriver;
use driver::site::SiteDriver;
use driver::{Driver, DriverError, Drivers};
use exchange::Exchange;
use git::{GitError, Logins, Ssh};
pub use lease::{COMMAND as GUARD, guard};
use onward_node::applier::drive;
use onward_node::{Apps, Commands, Files, Listener, Live, Logs, Members, NodeContext, Repositories, Secrets};
use onward_servers_ingress::published::{Permitted, Published};
use onward_servers_ingress::reach::Reach;
use onward_servers_ingress::{Drain, Ingress};
use onward_statemachine::Actor;
pub use passage::close;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Why deployments could not be started on this node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data folder cannot be used.
    #[error("the folder of deployments {} cannot be used: {error}", .folder.display())]
    Folder { folder: PathBuf, error: std::io::Error },
    /// The logins for repositories cannot be used.
    #[error(transparent)]
    Credentials(#[from] GitError),
    #[error(
        "git.credentials_secret, git.ssh_keys and apps.registries_secret name secrets, which this server has no keys to open: \
         `onward secure` makes them. Without keys, git takes `git.credentials_file`, and for ssh the keys in `~/.ssh`"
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

/// Deployments on this node.
pub struct Deployments {
    context: NodeContext,
    worker: Arc<rollout::Worker>,
    containers: ContainerDriver,
    permitted: Live<Permitted>,
    report: report::Report,
}

impl Deployments {
    /// Prepares the folders and drivers. Nothing runs yet.
    pub fn new(
        config: &Config,
        context: NodeContext,
        members: Arc<dyn Members>,
        files: Arc<dyn Files>,
    ) -> Result<Self, StartError> {
        let (worker, containers) = worker(config, &context, members, files)?;
        let permitted = Live::new(config.published_ports());
        let deployments = Deployments {
            report: report::Report::new(Arc::clone(&worker)),
            context,
            worker,
            containers,
            permitted,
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
        self.worker.git.log_in_with(logins, ssh);
        self.worker.images.logins.set(registries);
        self.worker.builds_kept.set(config.builds_kept());
        self.worker.limits.set(config.app_limits());
        self.worker.leases.set_lost_after(config.lost_after());
        self.worker.ingress.configure(config.ingress_settings());
        self.permitted.set(config.published_ports());
        Ok(())
    }

    /// The output of the instances and builds of this node.
    pub fn logs(&self) -> Arc<dyn Logs> {
        Arc::new(logs::LocalLogs {
            driver: Arc::clone(&self.worker.driver),
            builds: builds(&self.worker.folder, &self.context),
            folder: self.worker.folder.clone(),
        })
    }

    /// Runs commands in the apps of this node.
    pub fn commands(&self) -> Arc<dyn Commands> {
        Arc::new(commands::Starter(Arc::clone(&self.worker)))
    }

    /// What this node knows of apps beyond the log.
    pub fn apps(&self) -> Arc<dyn Apps> {
        Arc::new(self.report.clone())
    }

    /// The repositories that the cluster keeps.
    pub fn repositories(&self) -> Arc<dyn Repositories> {
        self.worker.clone()
    }

    /// The ingress of this node.
    pub fn ingress(&self) -> &Ingress {
        &self.worker.ingress
    }

    /// Starts the ingress and the loops, which end at `stop`; instances go on running. The ingress is to be drained before.
    pub fn start(
        &self,
        ingress: Listener<TcpListener>,
        drain: Drain,
        stop: CancellationToken,
    ) -> [JoinHandle<()>; 2] {
        let (context, worker, containers) = (
            self.context.clone(),
            Arc::clone(&self.worker),
            self.containers.clone(),
        );
        let published = Published {
            permitted: self.permitted.clone(),
            private: worker.names.address,
            gateways: containers.gateways(),
            listening: self.report.published.clone(),
            errors: self.report.port_errors.clone(),
            cluster: context.cluster.status().cluster_id.to_string(),
            reader: Arc::clone(&context.reader),
            reach: worker.ingress.reach(),
        };
        self.report.ingress.set(Some(ingress.address()));
        let vitals = vitals::Vitals::new(Arc::clone(&worker), self.report.usage.clone());
        let serves = context.tasks.add_server(
            "ingress",
            [ingress.address()]
                .into_iter()
                .chain(worker.ingress.tls_listens())
                .collect(),
        );
        let publishes = context.tasks.add("published ports", Vec::new());
        [
            tokio::spawn(worker.ingress.clone().serve(ingress, drain, serves, stop.clone())),
            tokio::spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = drive(rollout::Rollouts::new(Arc::clone(&worker)), context.clone()) => {}
                    () = worker.leases.keep(&worker) => {}
                    () = containers.watch() => {}
                    () = drive(vitals, context.clone()) => {}
                    () = Box::pin(drive(pushes::Pushes::new(Arc::clone(&worker)), context.clone())) => {}
                    () = logs::keep_time(&worker) => {}
                    () = published.run(publishes) => {}
                    () = drive(rollout::Cleanup::new(Arc::clone(&worker)), context) => {}
                }
            }),
        ]
    }
}

/// The builds of this node, below the folder of deployments.
fn builds(folder: &Path, context: &NodeContext) -> build::Builds {
    let status = context.cluster.status();
    build::Builds::new(
        folder.join("builds"),
        format!("{}/{}", status.cluster_id, status.node),
    )
}

fn unusable(folder: &Path) -> impl FnOnce(std::io::Error) -> StartError + use<> {
    let folder = folder.to_owned();
    move |error| StartError::Folder { folder, error }
}

/// Puts together what carries out the actions of this node, and its driver of containers.
fn worker(
    config: &Config,
    context: &NodeContext,
    members: Arc<dyn Members>,
    files: Arc<dyn Files>,
) -> Result<(Arc<rollout::Worker>, ContainerDriver), StartError> {
    let folder = config::folder(&config.data_dir);
    let folder = std::path::absolute(&folder).map_err(unusable(&folder))?;
    std::fs::create_dir_all(&folder).map_err(unusable(&folder))?;
    let data = config.apps_data_dir();
    let data = data::Store::new(std::path::absolute(&data).map_err(unusable(&data))?);
    let status = context.cluster.status();
    let (cluster_id, node) = (status.cluster_id, status.node);
    let runs = config.apps.driver.unwrap_or_default();
    let engine = match runs {
        DriverKind::Process => Engine::none(),
        DriverKind::Auto | DriverKind::Docker => Engine::new(config.apps.docker_host.clone()),
    };
    let (instances, scope) = (instances_folder(&folder), format!("{cluster_id}/{node}/"));
    let containers = ContainerDriver::new(engine.clone(), instances.clone(), data.clone(), scope);
    let listen = config.instance_address();
    let driver: Arc<dyn Driver> = Arc::new(Drivers {
        processes: ProcessDriver::new(instances, data.clone(), listen, cluster_id, node),
        containers: containers.clone(),
        sites: SiteDriver::new(instances_folder(&folder), listen),
    });
    let images = Images::new(engine, cluster_id);
    let exchange = Exchange::new(Arc::clone(&members), builds(&folder, context), images.clone());
    let reach = Reach::new(node, members, Arc::clone(&context.reader));
    let router = Ingress::new(config.ingress_settings(), Arc::clone(&context.reader), reach);
    let users = user::Users::new(
        config.apps.user.clone(),
        folder.clone(),
        Arc::clone(&context.reader),
    );
    let worker = rollout::Worker {
        node,
        actor: Actor::new(&format!("applier:deployments@{node}")),
        git: git::Git::new(folder.join("git"))
            .read_by(users.clone())
            .mirroring(git::Mirrors {
                folder: folder.join(git::MIRRORS),
                reader: context.reader.clone(),
                files: files.clone(),
            }),
        builds: builds(&folder, context),
        images,
        exchange,
        driver,
        data,
        shown: config.ingress.instance_address.is_some(),
        runs,
        leases: lease::Leases::new(folder.clone(), config.lost_after(), config.guard.clone()),
        users,
        names: private::Names::new(
            &instances_folder(&folder),
            &format!("{cluster_id}/{node}"),
            &config.zone,
        ),
        frozen: Default::default(),
        builds_kept: Live::new(config.builds_kept()),
        limits: Live::new(config.app_limits()),
        folder,
        ingress: router,
        proposer: context.proposer.clone(),
        reader: context.reader.clone(),
        cluster: context.cluster.clone(),
        files,
        secrets: context.secrets.clone(),
    };
    Ok((Arc::new(worker), containers))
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

fn instances_folder(folder: &Path) -> PathBuf {
    folder.join("instances")
}

/// Ends every instance that a node which has stopped left running on this machine: for clusters whose end is the end
/// of all that they ran. `data_dir` is the node's directory.
pub async fn stop_instances(data_dir: &Path, grace: Duration) -> Result<(), DriverError> {
    driver::process::stop_all(&instances_folder(&config::folder(data_dir)), grace).await
}
