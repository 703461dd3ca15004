//! Starts the servers and appliers of a node.
//!
//! [`Bound::new`] takes the ports that the server names itself, before anything is written. [`Bound::start`] makes each part
//! with the handles of those that it needs, so a wrong order, or a handle that the API lacks, does not compile. It puts the
//! settings of the log in force before anything answers.

mod alarms;
mod etcd;
mod listeners;
mod log_drains;
mod parts;
mod service_ports;
mod upgrades;

use crate::config::Config;
use crate::http;
use crate::http::tls::{self, ServerCertificates};
use crate::manager::{self, InheritedSockets};
use crate::settings::{self, Follower, Layers, Origin};
use crate::{access, secrets};
use anyhow::Context;
use axum::Router;
use listeners::Listeners;
use onward_access::{
    CertificateFiles, DiskKeys, KeyRetirement, KeyRing, Renewal, Required, SharedAuthority, SiteCertificates,
    SiteKeys,
};
use onward_api::{AppMetrics, Dependencies, Hosts};
use onward_appliers_addresses::{self as addresses, Assigner};
use onward_appliers_backups::{self as backups, Destination};
use onward_appliers_certificates::Orders;
use onward_appliers_deployments::{self as deployments, Deployments};
use onward_appliers_dns::{Catalogs, Maintenance, Notifier, SecondaryZones};
use onward_appliers_files as files;
use onward_appliers_machines::agents::MachineAgents;
use onward_appliers_machines::{netbox, power, reboots, unreachable};
use onward_appliers_notifications as notifications;
use onward_appliers_objects::{LostTransactions, Packs};
use onward_appliers_services::{Checks, Compaction, Expiry, LeaseExpiry};
use onward_listener::local::Socket;
use onward_listener::{Https, Limits, ServerOptions};
use onward_node::applier::{self, Applier};
use onward_node::{Backups, FileStore, Listener, Live, Members, NodeContext};
use onward_servers_agents::{Acceptor, Gateway};
use onward_servers_boot as boot;
use onward_servers_console as console;
use onward_servers_dhcp as dhcp;
use onward_servers_dns as dns;
use onward_servers_git::Repositories;
use onward_servers_ingress::Drain;
use onward_servers_tftp as tftp;
use onward_servers_zeo as zeo;
use onward_statemachine::deployments::pools;
use onward_statemachine::machines::{netboot, networks};
use onward_statemachine::settings::{Values, site};
use onward_statemachine::{Command, recovery};
use parts::Parts;
use rustls::ServerConfig;
use service_ports::ServicePorts;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, UdpSocket};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How often a node checks whether it has become an observer or a voter, or a drill has ended.
const ROLE_INTERVAL: Duration = Duration::from_millis(500);

/// A node whose log runs, and on which servers and appliers are started.
pub struct Node {
    pub layers: Layers,
    /// The settings in force.
    pub config: Live<Config>,
    pub context: NodeContext,
    pub members: Arc<dyn Members>,
    pub backups: Arc<dyn Backups>,
    pub file_store_slot: onward_raft::FileStoreSlot,
    pub keys: Option<KeyRing>,
    pub required: Required,
    pub running: TaskTracker,
    /// Ends all that was started.
    pub stop: CancellationToken,
    /// Requests a restart of the process.
    pub restart: CancellationToken,
}

/// The servers of a node, bound to their ports but not serving yet.
pub struct Bound {
    http: TcpListener,
    https: Option<onward_access::ApiTls>,
    http_certificate: Option<Arc<CertificateFiles>>,
    dns_tls: Arc<ServerConfig>,
    zeo: zeo::Setup,
    zeo_config: Live<zeo::Config>,
    listeners: Listeners,
}

impl Bound {
    /// Takes the ports that flags and file name, and checks the settings as far as that needs no log.
    pub fn new(
        layers: &Layers,
        inherited: InheritedSockets,
        shown: Option<&ServerCertificates>,
    ) -> anyhow::Result<Bound> {
        let config = &layers.own;
        let s3 = config.backup.s3.as_ref();
        if s3.is_none_or(|s3| s3.credentials_secret.is_none()) {
            Destination::of(&config.backup, None)?;
        }
        deployments::check(&config.deployments())?;
        let mut listeners = Listeners {
            inherited,
            ..Listeners::default()
        };
        let (setting, address) = ("http.listen", config.http.listen);
        let http = listeners.inherited.listen(setting, address);
        let http = http.map_err(|error| manager::not_bound(setting, address, &error))?;
        let mut not_bound = listeners.place(&layers.resolve(&Values::new())?, |port| {
            port.origin == Origin::Server
        });
        if let Some(port) = not_bound.pop() {
            return Err(port.error);
        }
        let zeo_config = Live::new(config.zeo.clone());
        Ok(Bound {
            http,
            https: shown.map(|shown| shown.https(config)).transpose()?,
            http_certificate: shown.and_then(|shown| shown.files.clone()),
            dns_tls: tls::for_dns(config, shown)?,
            zeo: zeo::Setup::new(zeo_config.clone())?,
            zeo_config,
            listeners,
        })
    }

    /// Starts everything, the API last. The ingress is to be drained before the node stops.
    pub fn start(mut self, node: &Node) -> anyhow::Result<Drain> {
        let (own, context) = (&node.layers.own, || node.context.clone());
        let site = node.context.reader.read(site);
        node.open_ports(&mut self.listeners, &site.values)?;
        let files_config = Live::new(own.files.clone());
        let file_store = node.start_files(&files_config)?;
        let files: Arc<dyn FileStore> = file_store.clone();
        node.file_store_slot.get_or_init(|| Arc::downgrade(&files));
        let queries = dns::Queries::new(&own.dns, node.context.for_clients())?;
        onward_access::use_ring();
        let controllers = Arc::new(power::Controllers::new(own.bmc.clone(), context()));
        let apps_config = own.deployments();
        let apps_directory = apps_config.data_dir.join(deployments::FOLDER);
        let repositories = Arc::new(Repositories::new(
            &apps_directory,
            context().reader,
            files.clone(),
        )?);
        let gateway = node
            .keys
            .as_ref()
            .map(|keys| Gateway::new(keys, node.members.clone(), context()));
        let gateway = gateway.transpose()?;
        let network = match &gateway {
            Some(gateway) => gateway.network(),
            None => deployments::Network::of_members(node.members.clone()),
        };
        let agents = network.agents.clone();
        let apps = Arc::new(Deployments::new(
            &apps_config,
            context(),
            network,
            files.clone(),
            repositories.clone(),
        )?);
        let schedule = Arc::new(backups::Service::new(
            context(),
            node.backups.clone(),
            files.clone(),
        ));
        schedule.configure(&own.backup)?;

        let (https, api_names) = (node.site_certificates(), Live::new(own.acme.api_names.clone()));
        https.ca_domains().set(own.acme.cluster_ca_domains.clone());
        apps.host
            .ingress
            .enable_tls(self.listeners.ingress_tls.listener.clone(), https.clone())?;
        let dns_config = https.before(&self.dns_tls, api_names.clone());
        if let Some(tls) = &mut self.https {
            tls.server = https.before(&tls.server, api_names.clone());
        }

        let http = Listener::of(self.http.local_addr()?, self.http);
        let certificate_names = self.https.as_ref().map(|tls| tls.further_names.clone());
        let service_ports = ServicePorts::new(&self.listeners, &http, certificate_names);
        let netbox = netbox::Source {
            config: Live::new(own.netbox.clone()),
            context: context(),
        };
        let dhcp6 = self.listeners.dhcp6.listener.clone();
        let etcd = self.listeners.etcd.listener.clone();
        let Listeners {
            dns,
            dns_tls,
            dhcp,
            dhcp_proxy,
            tftp,
            zeo,
            ingress,
            ..
        } = &self.listeners;
        let names = queries
            .clone()
            .serve(dns.listener.clone(), dns_tls.listener.clone(), dns_config);
        let (dhcp, tftp) = (
            [dhcp.listener.clone(), dhcp_proxy.listener.clone()],
            tftp.listener.clone(),
        );
        let (zeo, ingress) = (zeo.listener.clone(), ingress.listener.clone());
        let mut parts = Parts {
            listeners: self.listeners,
            config: node.config.clone(),
            dns: queries.clone(),
            zeo: self.zeo_config,
            files: files_config,
            file_store: file_store.clone(),
            api_names,
            ca_domains: https.ca_domains(),
            controllers: controllers.clone(),
            netbox: netbox.config.clone(),
            deployments: apps.clone(),
            backups: schedule.clone(),
        };
        let configure = Box::new(move |in_force: &_| parts.configure(in_force));
        node.drive(Follower::new(
            node.layers.clone(),
            configure,
            &site,
            node.context.proposer.now(),
        ));

        let renewal = node.start_access();
        node.start_certificates(&https);
        node.spawn(schedule.clone().run());
        node.start_machines(&controllers, netbox.clone());
        node.start_boot(dhcp, dhcp6, tftp, files.clone());
        node.drive(Expiry::default());
        node.drive(Checks::default());
        node.drive(LeaseExpiry);
        node.follow(
            |config| Some(config.etcd.retention_s),
            |retention_s, context| applier::drive(Compaction { retention_s }, context),
        );
        let etcd = node.start_etcd(etcd, self.https.clone());
        node.drive(files::offload::Offloader::new(file_store.clone()));
        node.drive(files::offload::LocalCopies::new(file_store));
        node.drive(Packs::new(files.clone()));
        node.drive(LostTransactions);
        node.start_buckets(&apps, files.clone());
        let drain = Drain::default();
        for task in apps.start(ingress, drain.clone(), node.stop.clone()) {
            node.running.spawn(task);
        }
        let mut certificates = Vec::from_iter(self.zeo.certificate().map(|files| ("zeo.certificate", files)));
        if let Some(files) = self.http_certificate {
            certificates.push(("http.certificate", files.clone()));
            node.spawn(files.follow());
        }
        let (zeo, programs) = self
            .zeo
            .start(zeo, context(), files.clone(), node.required.clone());
        node.spawn(zeo);
        node.spawn(names);
        node.start_zones(&queries);

        let acceptor = gateway.zip(node.keys.clone()).map(|(gateway, keys)| {
            Acceptor::new(onward_servers_agents::Dependencies {
                context: context(),
                keys,
                gateway,
                deployments: apps.clone(),
                files: files.clone(),
                certificates: https.clone(),
                api_names: tls::names(own),
                stop: node.stop.clone(),
            })
        });
        let acceptor = acceptor.transpose()?;
        if let Some(acceptor) = acceptor.clone() {
            node.spawn(acceptor.run());
        }

        let app_metrics = Arc::new(AppMetrics::open(
            &own.data_dir,
            context(),
            apps.host.apps(),
            agents.clone(),
        ));
        node.spawn(app_metrics.clone().run());

        let auditor = Arc::new(onward_api::Auditor::new(context().proposer, &own.data_dir));
        node.spawn(auditor.clone().run());

        let api = Dependencies {
            proposer: node.context.for_clients().proposer,
            reader: context().reader,
            cluster: context().cluster,
            tasks: Some(context().tasks),
            backups: node.backups.clone(),
            schedule: Some(schedule),
            logs: Some(apps.logs()),
            commands: Some(apps.commands()),
            apps: Some(apps.host.apps()),
            app_metrics: Some(app_metrics),
            channel_tester: Some(node.channel_tester()),
            log_drains: Some(node.start_log_drains(&apps, agents.clone())),
            alarms_seen: onward_node::FirstSeen::default(),
            census: onward_api::SharedCensus::default(),
            auditor: Some(auditor),
            databases: Some(apps.databases()),
            images: Some(apps.images()),
            kubernetes: Some(apps.kubernetes()),
            agents,
            repositories: Some(repositories),
            upstreams: Some(apps.upstreams()),
            https: Some(https),
            controllers: Some(controllers),
            disk_keys: Some(DiskKeys(context())),
            netbox: Some(Arc::new(netbox)),
            names: Some(Arc::new(queries.clone())),
            programs: Some(programs),
            etcd_metrics: Some(Arc::new(move || etcd.metrics())),
            files: Some(files.clone()),
            certificates,
            required: node.required.clone(),
            cluster_name: own.cluster.clone(),
            host_names: http::names::names(own),
            keys: node.keys.clone(),
            secrets: context().secrets,
            renewal,
            releases: node.start_upgrades(files)?,
            check: check_content,
            check_settings: settings::check,
            try_boot_template: boot::try_template,
            boot_document: boot::document,
            read_inventory: onward_cli::read_inventory,
            limits: onward_api::Limits::default(),
            shutdown: node.stop.clone(),
        };
        node.start_alarms(api.clone());
        apps.manifest_applier
            .get_or_init(|| onward_api::manifest_applier(api.clone()));
        let open = http::open::router(&node.context.for_clients(), &api, node.config.clone(), queries);
        let https = self.https.map(|tls| Https {
            tls,
            agents: acceptor,
            required: node.required.clone(),
            open: open
                .clone()
                .merge(console::to_https())
                .fallback(onward_api::problem::https_required),
        });
        node.start_http(
            http,
            onward_api::router(api).merge(open).merge(console::router()),
            https,
        );
        // Last, so that clients reach only a server that serves.
        node.running
            .spawn(addresses::keep(service_ports, context(), node.stop.clone()));
        node.drive(Assigner::new(own.peer.heartbeat_ms));
        Ok(drain)
    }
}

impl Node {
    /// Runs `work` until the node stops.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.running
            .spawn(self.stop.clone().run_until_cancelled_owned(work));
    }

    fn drive(&self, applier: impl Applier) {
        self.spawn(applier::drive(applier, self.context.clone()));
    }

    /// Does `work` with a part of the settings, anew whenever that changes, and not while there is none.
    fn follow<P, F>(
        &self,
        part: fn(&Config) -> Option<P>,
        work: impl Fn(P, NodeContext) -> F + Send + Sync + 'static,
    ) where
        P: Clone + PartialEq + Send + Sync + 'static,
        F: Future<Output = ()> + Send,
    {
        let (config, context) = (self.config.clone(), self.context.clone());
        self.spawn(async move { config.follow(part, |part| work(part, context.clone())).await });
    }

    /// As [`Node::follow`], but not while this node is an observer or the cluster is a restore drill.
    fn follow_if_serving_site<P, F>(
        &self,
        part: fn(&Config) -> Option<P>,
        work: impl Fn(P, NodeContext) -> F + Send + Sync + 'static,
    ) where
        P: Clone + PartialEq + Send + Sync + 'static,
        F: Future<Output = ()> + Send,
    {
        let (config, context) = (self.config.clone(), self.context.clone());
        self.spawn(async move {
            let is_serving = || !context.cluster.is_observer() && !context.reader.read(recovery::is_drill);
            let until_serving_is = async |wanted: bool| {
                while is_serving() != wanted {
                    tokio::time::sleep(ROLE_INTERVAL).await;
                }
            };
            loop {
                until_serving_is(true).await;
                tokio::select! {
                    () = config.follow(part, |part| work(part, context.clone())) => {}
                    () = until_serving_is(false) => {}
                }
            }
        });
    }

    /// Takes the ports that are left. The server starts without one that the site chose, so that this can be mended.
    fn open_ports(&self, listeners: &mut Listeners, site: &Values) -> anyhow::Result<()> {
        let in_force = self
            .layers
            .resolve(site)
            .or_else(|_| self.layers.resolve(&Values::new()))?;
        let not_bound = listeners.place(&in_force, |_| true);
        match not_bound.into_iter().find(|port| port.origin != Origin::Site) {
            Some(port) => Err(port.error),
            None => listeners.inherited.none_left(),
        }
    }

    fn start_zones(&self, server: &dns::Queries) {
        self.drive(Maintenance);
        self.drive(SecondaryZones::new(server));
        self.follow(|config| Catalogs::new(&config.dns), applier::drive);
        self.follow(
            |Config { dns, .. }| {
                (!dns.notify.is_empty()).then_some((dns.notify.clone(), dns.zone.parse().ok()?))
            },
            |(secondaries, zone), context| applier::drive(Notifier::new(secondaries, zone), context),
        );
    }

    fn start_boot(
        &self,
        dhcp: [Listener<dhcp::Socket>; 2],
        dhcp6: Listener<UdpSocket>,
        tftp: Listener<UdpSocket>,
        files: Arc<dyn FileStore>,
    ) {
        let http_port = self.layers.own.http.listen.port();
        self.follow_if_serving_site(
            |config| Some((config.dhcp.clone(), config.boot.loaders.clone())),
            move |settings, context| dhcp::serve(dhcp.clone(), settings, http_port, context),
        );
        self.follow_if_serving_site(
            |config| config.dhcp.ipv6.then(|| config.dhcp.clone()),
            move |settings, context| dhcp::v6::serve(dhcp6.clone(), settings, context),
        );
        self.follow_if_serving_site(
            |config| Some(config.boot.networks.clone()),
            move |networks, context| tftp::serve(tftp.clone(), networks, files.clone(), context),
        );
    }

    fn start_files(&self, files: &Live<files::Config>) -> anyhow::Result<Arc<files::Content>> {
        let data_dir = &self.layers.own.data_dir;
        let (store, replication) = files::open(files, data_dir, &self.context, self.members.clone())
            .with_context(|| format!("cannot open the file store in {}", data_dir.display()))?;
        store.configure_offload(&self.layers.own.offload)?;
        self.drive(replication);
        Ok(store)
    }

    fn start_buckets(&self, apps: &Deployments, files: Arc<dyn FileStore>) {
        let server = onward_servers_s3::Server::new(self.context.for_clients(), files, apps.host.apps());
        apps.host.ingress.reach().serve_buckets(server.service());
        self.spawn(async move {
            let _server = server;
            std::future::pending::<()>().await;
        });
    }

    fn start_access(&self) -> Option<Arc<Renewal>> {
        self.drive(access::Enforcement {
            required: self.required.clone(),
            data_dir: self.layers.own.data_dir.clone(),
        });
        // Without keys there are no secrets.
        let keys = self.keys.clone()?;
        self.follow(
            |config| Some(secrets::named(config)),
            |names, context| applier::drive(secrets::ServerSecrets(names), context),
        );
        self.drive(KeyRetirement::new(keys.clone()));
        Some(Renewal::serve(keys, self.members.clone(), self.context.clone()))
    }

    fn site_certificates(&self) -> Arc<SiteCertificates> {
        let (members, data_dir) = (self.members.clone(), &self.layers.own.data_dir);
        SiteCertificates::new(SiteKeys::serve(
            self.keys.clone(),
            self.required.clone(),
            data_dir,
            members,
            self.context.clone(),
        ))
    }

    fn start_certificates(&self, certificates: &Arc<SiteCertificates>) {
        self.drive(SharedAuthority(certificates.keys().clone()));
        let certificates = certificates.clone();
        self.follow(
            |config| Some((config.acme.clone(), config.ingress.domain.clone())),
            move |(acme, domain), context| {
                applier::drive(Orders::new(acme, domain, certificates.clone()), context)
            },
        );
    }

    fn start_machines(&self, controllers: &Arc<power::Controllers>, netbox: netbox::Source) {
        fn unless_zero(seconds: u64) -> Option<Duration> {
            (seconds > 0).then_some(Duration::from_secs(seconds))
        }
        self.drive(reboots::Reboots);
        self.drive(MachineAgents);
        self.drive(onward_appliers_machines::tasks::Tasks);
        self.follow(
            |config| (config.netbox.interval_s > 0).then(|| config.netbox.clone()),
            move |_, context| applier::drive(netbox::Schedule(netbox.clone()), context),
        );
        self.drive(power::Orders::new(controllers.clone()));
        self.follow(
            |config| Some(config.bmc.accounts_secret.clone()),
            |accounts_secret, context| applier::drive(power::Retirement::new(accounts_secret), context),
        );
        let controllers = controllers.clone();
        self.follow(
            |config| unless_zero(config.bmc.silent_after_s),
            move |after, context| {
                applier::drive(power::SilentControllers::new(controllers.clone(), after), context)
            },
        );
        self.follow(
            |config| unless_zero(config.boot.silent_after_s),
            |after, context| applier::drive(unreachable::SilentMachines { after }, context),
        );
    }

    fn hosts(&self) -> Hosts {
        let cluster = self.context.cluster.clone();
        let urls = move || {
            let status = cluster.status();
            status.servers().map(|member| member.http_url.clone()).collect()
        };
        Hosts::new(
            &http::names::names(&self.layers.own),
            self.required.clone(),
            Box::new(urls),
        )
    }

    /// Serves the API on its port and on the Unix socket. A node that cannot have the socket serves the port alone.
    fn start_http(&self, listener: Listener<TcpListener>, router: Router, https: Option<Https>) {
        let data_dir = &self.layers.own.data_dir;
        match Socket::open(data_dir) {
            Ok(socket) => drop(
                self.running
                    .spawn(socket.serve(router.clone(), self.stop.clone())),
            ),
            Err(error) => {
                tracing::warn!(data_dir = %data_dir.display(), %error, "cannot create the API's Unix socket in the data directory");
            }
        }
        let task = self
            .context
            .tasks
            .add("http", Vec::from_iter(*listener.address().get()));
        let served = ServerOptions {
            router,
            https,
            hosts: self.hosts(),
            limits: Limits::default(),
        };
        self.running
            .spawn(onward_listener::serve(listener, served, task, self.stop.clone()));
    }
}

/// The checks of a command that the state machine cannot make, because they need more than state.
fn check_content(command: &Command) -> Result<(), String> {
    match command {
        Command::Netboot(netboot::Command::SetTemplate { name, kind, body, .. }) => {
            let source = boot::Source {
                name,
                kind: *kind,
                body,
            };
            boot::check_template(source).map_err(|error| error.to_string())
        }
        Command::Networks(networks::Command::Set { spec, .. }) => dhcp::check_options(spec),
        Command::Alarms(onward_statemachine::alarms::Command::SetChannel { spec, .. }) => {
            notifications::check(spec)
        }
        Command::LogDrains(onward_statemachine::log_drains::Command::Set { spec, .. }) => {
            onward_drains::check(spec)
        }
        Command::Pools(pools::Command::Set { spec, .. }) => deployments::check_pool(spec),
        _ => Ok(()),
    }
}
