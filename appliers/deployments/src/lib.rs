//! Rolls deployments forward onto processes: git, builds, the process driver, the ingress, and the loop of plan, act
//! and report that ties them together.
//!
//! [`bind`] and [`Bound::run`] have all of it on one node. It never decides what should run: it reads that from the log,
//! works towards it and reports. Everything on disk is below `apps` in the node's directory: git caches, built trees, and a
//! folder for each instance with its handle and log; but for the data of apps, which belong to the machine.

mod archive;
mod build;
mod commands;
pub mod config;
mod data;
pub mod driver;
mod elsewhere;
mod environment;
mod exchange;
mod git;
mod health;
mod lease;
mod logs;
mod passage;
mod rollout;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod user;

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
use onward_node::{Commands, Files, Logs, Members, NodeContext, Secrets};
use onward_servers_ingress::reach::Reach;
use onward_servers_ingress::{Drain, Ingress, published};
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
        "`credentials_secret` and `ssh_keys` in [git], and `registries_secret` in [apps], name secrets, which this server has no \
         keys to open; git takes `credentials_file`, and for ssh the keys in `~/.ssh`"
    )]
    NoSecrets,
}

/// Deployments of a node whose ingress has its port.
pub struct Bound {
    config: Config,
    ingress: TcpListener,
}

/// Checks what can be checked before the node runs. `ingress` is the socket of `ingress.listen`, which a service manager
/// may have kept.
pub fn bind(config: Config, ingress: TcpListener) -> Result<Bound, StartError> {
    if let Some(file) = &config.git.credentials_file {
        git::check_credentials(file)?;
    }
    Ok(Bound { config, ingress })
}

/// Deployments as they run on this node.
pub struct Handle {
    tasks: Vec<JoinHandle<()>>,
    drain: Drain,
    logs: Arc<dyn Logs>,
    commands: Arc<dyn Commands>,
}

impl Handle {
    /// Drains the ingress, before all of it is stopped.
    pub fn drain(&self) -> Drain {
        self.drain.clone()
    }

    /// The output of this node's instances and builds.
    pub fn logs(&self) -> Arc<dyn Logs> {
        Arc::clone(&self.logs)
    }

    /// Runs commands in the apps of this node.
    pub fn commands(&self) -> Arc<dyn Commands> {
        Arc::clone(&self.commands)
    }

    /// Waits until all of it has ended, after the token was cancelled. Instances go on running.
    pub async fn ended(self) {
        for task in self.tasks {
            // A task that panicked was logged where it happened.
            let _ = task.await;
        }
    }
}

impl Bound {
    /// Starts the ingress and the loops, which end at `stop`.
    pub fn run(
        self,
        context: NodeContext,
        members: Arc<dyn Members>,
        files: Arc<dyn Files>,
        stop: CancellationToken,
    ) -> Result<Handle, StartError> {
        let Bound { config, ingress } = self;
        let address = ingress.local_addr().map_err(unusable(&config.data_dir))?;
        let (worker, containers) = worker(&config, &context, members, files)?;
        let router = worker.ingress.clone();
        let published = published::Published {
            address: address.ip(),
            allowed: config.published_ports(),
            reader: Arc::clone(&context.reader),
            reach: router.reach(),
        };
        let logs = Arc::new(logs::LocalLogs {
            driver: Arc::clone(&worker.driver),
            builds: builds(&worker.folder, &context),
            folder: worker.folder.clone(),
        });
        let commands = Arc::new(commands::Starter(Arc::clone(&worker)));
        let drain = Drain::default();
        let serves = context.tasks.add("ingress", vec![address]);
        let publishes = context.tasks.add("published ports", Vec::new());
        let tasks = vec![
            tokio::spawn(router.serve(ingress, drain.clone(), serves, stop.clone())),
            tokio::spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = drive(rollout::Rollouts::new(Arc::clone(&worker)), context.clone()) => {}
                    () = worker.leases.keep(&worker) => {}
                    () = containers.watch() => {}
                    () = published.run(publishes) => {}
                    () = drive(rollout::Cleanup::new(Arc::clone(&worker)), context) => {}
                }
            }),
        ];
        Ok(Handle {
            tasks,
            drain,
            logs,
            commands,
        })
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
    let (logins, ssh) = git_credentials(config.git.clone(), context.secrets.clone())?;
    let registries = match config.apps.registries_secret.clone() {
        None => None,
        Some(name) => Some(Logins::Secret {
            setting: "apps.registries_secret",
            name,
            secrets: context.secrets.clone().ok_or(StartError::NoSecrets)?,
        }),
    };
    let images = Images::new(engine, cluster_id, registries);
    let exchange = Exchange::new(Arc::clone(&members), builds(&folder, context), images.clone());
    let reach = Reach::new(node, members, Arc::clone(&context.reader));
    let router = Ingress::new(config.ingress_settings(), Arc::clone(&context.reader), reach);
    let lost_after_s = config.apps.lost_after_s.unwrap_or(config::LOST_AFTER_S);
    let users = user::Users::new(
        config.apps.user.clone(),
        folder.clone(),
        Arc::clone(&context.reader),
    );
    let worker = rollout::Worker {
        node,
        actor: Actor::new(&format!("applier:deployments@{node}")),
        domain: Some(config.domain()),
        git: git::Git::new(folder.join("git"), logins, ssh).read_by(users.clone()),
        builds: builds(&folder, context),
        images,
        exchange,
        driver,
        data,
        shown: config.ingress.instance_address.is_some(),
        lost_after_ms: lost_after_s * 1000,
        runs,
        leases: lease::Leases::new(
            folder.clone(),
            Duration::from_secs(lost_after_s),
            config.guard.clone(),
        ),
        users,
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
