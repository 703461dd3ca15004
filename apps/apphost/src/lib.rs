//! The parts of a node that run and serve apps: the runner, its drivers and the ingress.
//!
//! Servers and agents use the same [`AppHost`]. They differ in where its [`Dependencies`] come from: a server reads its replica,
//! and an agent asks a server.
//!
//! Sources, builds and instances are stored under `apps` in the node's data directory. App data belongs to the machine rather
//! than to the node.

pub mod config;
mod local_apps;
mod network;
mod remote;
mod request_logs;

pub use config::{Config, FOLDER};
pub use remote::RemoteRunners;

use config::DriverKind;
use local_apps::LocalApps;
use network::{DirectRoutes, Firewall, NameRedirection, PortFilter, TeamNetwork};
use onward_node::{Apps, BoxFuture, Files, Listener, Live, Members, Tasks};
use onward_runner::{Link, LocalIngress, Offline, Runner, Settings, TeamPolicy, instances_directory};
use onward_runner_builds::Images;
use onward_runner_drivers::container::{ContainerDriver, Engine};
use onward_runner_drivers::process::ProcessDriver;
use onward_runner_drivers::site::SiteDriver;
use onward_runner_drivers::{DriverError, InstanceId, Registry};
use onward_runner_git::{self as git, Git, HostedRepositories, Logins, Ssh};
use onward_runner_host::cgroups::Cgroups;
use onward_runner_host::data::Store;
use onward_runner_host::permissions;
use onward_runner_host::team_users::TeamUsers;
use onward_runner_host::user::Users;
use onward_servers_ingress::published::{Permitted, Published};
use onward_servers_ingress::reach::Reach;
use onward_servers_ingress::routes::Routes;
use onward_servers_ingress::{Drain, HEADERS_MAX, Ingress, RelayThreads};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{NodeId, Revision};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// What a server or an agent provides to its [`AppHost`].
pub struct Dependencies {
    pub cluster: Uuid,
    pub node: NodeId,
    pub link: Arc<dyn Link>,
    pub routes: Arc<dyn Routes>,
    pub files: Arc<dyn Files>,
    pub repositories: Arc<dyn HostedRepositories>,
    /// Carries app traffic and builds between nodes.
    pub peers: Arc<dyn Members>,
    /// Carries the connections of `onward proxy`.
    pub tunnels: Arc<dyn Members>,
    pub relay_threads: RelayThreads,
    /// Whether the cluster has access control, under which apps must not run as the node's user.
    pub requires_access: Box<dyn Fn() -> bool + Send + Sync>,
    pub offline: Option<Offline>,
}

/// The logins for repositories and registries.
#[derive(Default)]
pub struct Credentials {
    pub git: Option<Logins>,
    pub ssh: Ssh,
    pub registries: Option<Logins>,
}

pub struct AppHost {
    pub runner: Arc<Runner>,
    pub ingress: Ingress,
    pub git: Arc<Git>,
    pub registry_logins: Live<Option<Logins>>,
    /// The data directories of apps.
    pub store: Store,
    pub remote: RemoteRunners,
    pub team_policy: Live<TeamPolicy>,
    network: Arc<TeamNetwork>,
    port_filter: Arc<PortFilter>,
    cluster: Uuid,
    node: NodeId,
    directory: PathBuf,
    local: Arc<LocalApps>,
    containers: ContainerDriver,
    settings: Live<Settings>,
    permitted: Live<Permitted>,
}

impl AppHost {
    /// Prepares the directories and drivers. Nothing runs yet.
    pub fn new(config: &Config, dependencies: Dependencies) -> io::Result<Self> {
        let Dependencies { cluster, node, .. } = dependencies;
        let directory = std::path::absolute(config::folder(&config.data_dir))?;
        std::fs::create_dir_all(&directory)?;
        let store = Store::new(std::path::absolute(config.apps_data_dir())?);

        let kind = config.apps.driver.unwrap_or_default();
        let engine = match kind {
            DriverKind::Process => Engine::none(),
            DriverKind::Auto | DriverKind::Docker => Engine::new(config.apps.docker_host.clone()),
        };
        let instances = instances_directory(&directory);
        let scope = format!("{cluster}/{node}/");
        let listen = config.instance_address();
        let containers =
            ContainerDriver::new(engine.clone(), instances.clone(), store.clone(), scope.clone());
        let processes = ProcessDriver::new(instances.clone(), store.clone(), listen, scope)
            .available(kind != DriverKind::Docker);
        let sites = SiteDriver::new(instances.clone(), listen, HEADERS_MAX);
        let site_responses = sites.responses();
        let drivers = Arc::new(Registry::new(
            instances,
            vec![Arc::new(processes), Arc::new(containers.clone()), Arc::new(sites)],
        ));
        let permitted = Live::new(config.published_ports());
        let link = Arc::clone(&dependencies.link);
        let port_filter = Arc::new(PortFilter::new(
            link,
            Arc::clone(&drivers),
            permitted.clone(),
            &directory,
        ));

        let users = Users::new(
            config.apps.user.clone(),
            directory.clone(),
            dependencies.requires_access,
        );
        let git = Git::new(directory.join(git::DIRECTORY));
        let git = Arc::new(git.read_by(users.clone()).with_hosted(dependencies.repositories));
        let images = Images::new(engine, cluster);
        let registry_logins = images.logins.clone();
        let peers = Arc::clone(&dependencies.peers);
        let reach = Reach::on_threads(node, peers, dependencies.routes, dependencies.relay_threads)
            .with_sites(site_responses);
        let proxy = reach.through(dependencies.tunnels);
        let ingress = Ingress::new(config.ingress_settings(), reach);
        let settings = Live::new(config.runner_settings());
        let (team_policy, uids) = (
            Live::default(),
            config.apps.team_uids().map_err(io::Error::other)?,
        );
        let runner = Arc::new(Runner::new(
            onward_runner::Config {
                cluster,
                node,
                directory: directory.clone(),
                zone: config.zone.clone(),
                exposes_instances: config.ingress.instance_address.is_some(),
                guard: config.guard.clone(),
                capacity: config.apps.capacity(),
            },
            onward_runner::Dependencies {
                link: Arc::clone(&dependencies.link),
                settings: settings.clone(),
                drivers,
                git: Arc::clone(&git),
                ingress: Arc::new(HostIngress(ingress.clone(), Arc::clone(&port_filter))),
                images,
                users: users.clone(),
                team_policy: team_policy.clone(),
                teams: TeamUsers::new(
                    uids.clone(),
                    directory.clone(),
                    store.directory().to_owned(),
                    Cgroups::new(cluster),
                ),
                store: store.clone(),
                files: Arc::clone(&dependencies.files),
                members: Arc::clone(&dependencies.peers),
                offline: dependencies.offline,
                kubernetes: None,
            },
        ));
        ingress.reach().serve_files(runner.served_files());
        let data_usage = onward_runner::DataUsage::new(
            Arc::clone(&dependencies.peers),
            node,
            store.clone(),
            runner.disks(),
        );
        Ok(AppHost {
            network: Arc::new(TeamNetwork {
                link: dependencies.link,
                routes: ingress.reach().routes(),
                policy: team_policy.clone(),
                users,
                uids,
                private: runner.private_address(),
                networks: containers.gateways(),
                build_network: containers.build_network(),
                exposes_instances: config.ingress.instance_address.is_some(),
                firewall: Firewall::of_node(&directory),
                state: Default::default(),
            }),
            team_policy,
            remote: RemoteRunners {
                exchange: runner.exchange(),
                cluster,
                directory: directory.join(onward_runner::HOSTED_RUNNERS),
                settings: settings.clone(),
                ingress: Arc::new(HostIngress(ingress.clone(), Arc::clone(&port_filter))),
                files: dependencies.files,
                members: dependencies.peers,
            },
            local: Arc::new(LocalApps {
                runner: Arc::clone(&runner),
                ingress: ingress.clone(),
                proxy,
                data_usage,
                ingress_address: Live::default(),
                published: Live::default(),
                port_errors: Live::default(),
            }),
            permitted,
            port_filter,
            runner,
            ingress,
            git,
            registry_logins,
            store,
            cluster,
            node,
            directory,
            containers,
            settings,
        })
    }

    /// Applies the site's settings. Directories, users and drivers stay as they are.
    pub fn configure(&self, config: &Config, credentials: Credentials) {
        self.git.log_in_with(credentials.git, credentials.ssh);
        self.registry_logins.set(credentials.registries);
        self.settings.set(config.runner_settings());
        self.ingress.configure(config.ingress_settings());
        self.permitted.set(config.published_ports());
    }

    /// The traffic, resource usage and ports of the apps on this node.
    pub fn apps(&self) -> Arc<dyn Apps> {
        self.local.clone()
    }

    /// Returns the future that serves HTTP and the ports of apps until `stop`. Drain the ingress before that.
    pub fn serve(
        &self,
        listener: Listener<TcpListener>,
        drain: Drain,
        tasks: &Tasks,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<> {
        let ingress = self.ingress.clone();
        ingress.distrust_apps(self.network.clone());
        let (directory, port_filter) = (self.directory.clone(), Arc::clone(&self.port_filter));
        let published = Published {
            permitted: self.permitted.clone(),
            private: self.runner.private_address(),
            gateways: self.containers.gateways(),
            callers: self.network.clone(),
            listening: self.local.published.clone(),
            errors: self.local.port_errors.clone(),
            cluster: self.cluster.to_string(),
            connections_max: ingress.connections_max(),
            reach: ingress.reach(),
        };
        self.local.ingress_address.set(Some(listener.address()));
        let addresses = [listener.address()].into_iter().chain(ingress.tls_listens());
        let serves = tasks.add_server("ingress", addresses.collect());
        let publishes = tasks.add("published ports", Vec::new());
        let (network, isolates) = (Arc::clone(&self.network), tasks.add("team network", Vec::new()));
        let names = NameRedirection {
            routes: ingress.reach().routes(),
            gateways: self.containers.gateways(),
            is_active: self.containers.redirects_names(),
        };
        let direct = DirectRoutes {
            node: self.node,
            network: Arc::clone(&self.network),
            leases: ingress.reach().leases(),
        };
        async move {
            let background = async {
                tokio::join!(
                    request_logs::write(&ingress, &directory),
                    published.run(publishes),
                    Box::pin(network.run(isolates)),
                    Box::pin(names.run(&directory)),
                    Box::pin(port_filter.run()),
                    Box::pin(direct.run(&directory)),
                )
            };
            tokio::join!(
                ingress.clone().serve(listener, drain, serves, stop.clone()),
                stop.run_until_cancelled(background),
            );
        }
    }
}

struct HostIngress(Ingress, Arc<PortFilter>);

impl LocalIngress for HostIngress {
    fn domain(&self) -> Option<String> {
        self.0.domain()
    }

    fn has_drained(&self, id: &InstanceId, revision: Revision) -> bool {
        self.0.revision() >= revision && self.0.in_flight(&id.app, id.ordinal) == 0
    }

    fn filter_udp<'a>(&'a self, app: &'a Name, ports: Vec<u16>) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.1.add_udp(app, ports))
    }
}

/// Restricts the directories of the node and its apps to the users that need them.
pub fn close(config: &Config) -> io::Result<()> {
    permissions::close(
        &config.data_dir,
        &config::folder(&config.data_dir),
        &config.apps_data_dir(),
    )
}

/// Stops every instance that a stopped node has left running. `data_dir` is the node's directory.
pub async fn stop_instances(data_dir: &Path, grace: Duration) -> Result<(), DriverError> {
    let directory = config::folder(data_dir);
    onward_runner_drivers::stop_all(&instances_directory(&directory), grace).await?;
    if let Ok(directory) = std::path::absolute(directory) {
        network::remove_tables(&directory).await;
    }
    Ok(())
}
