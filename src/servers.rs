//! Starts the servers and appliers of a node.
//!
//! [`Bound::new`] takes all ports before anything is written. [`Bound::start`] starts each part with the handles of those that it
//! needs, so a wrong order, or a handle that the API lacks, does not compile.

use crate::config::Config;
use crate::http::local::Socket;
use crate::http::tls::{self, ServerCertificates};
use crate::http::{self, Https, ServerOptions};
use crate::manager::InheritedSockets;
use crate::{access, secrets};
use anyhow::Context;
use axum::Router;
use onward_access::{CertificateFiles, KeyRetirement, KeyRing, Renewal, Required};
use onward_api::{Dependencies, Hosts};
use onward_appliers_backups::{Destination, Scheduled, Scheduler};
use onward_appliers_deployments as deployments;
use onward_appliers_dns::{Maintenance, Notifier, SecondaryZones};
use onward_appliers_files as files;
use onward_appliers_machines::{power, reboots, unreachable};
use onward_appliers_objects::{LostTransactions, Packs};
use onward_appliers_services::Expiry;
use onward_node::applier::{self, Applier};
use onward_node::{Backups, FileStore, Members, Names, NodeContext, Schedule};
use onward_servers_boot as boot;
use onward_servers_dhcp as dhcp;
use onward_servers_dns as dns;
use onward_servers_ingress::Drain;
use onward_servers_tftp as tftp;
use onward_servers_zeo as zeo;
use onward_statemachine::Command;
use onward_statemachine::machines::netboot;
use rustls::ServerConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A node whose log runs, and on which servers and appliers are started.
pub struct Node {
    pub config: Config,
    pub context: NodeContext,
    pub members: Arc<dyn Members>,
    pub backups: Arc<dyn Backups>,
    pub keys: Option<KeyRing>,
    pub required: Required,
    pub running: TaskTracker,
    /// Ends all that was started.
    pub stop: CancellationToken,
}

/// The servers of a node, bound to their ports but not serving yet.
pub struct Bound {
    http: TcpListener,
    https: Option<onward_access::ApiTls>,
    http_certificate: Option<Arc<CertificateFiles>>,
    dns: dns::Bound,
    dns_tls: Arc<ServerConfig>,
    dhcp: Option<dhcp::Bound>,
    tftp: Option<tftp::Bound>,
    zeo: zeo::Bound,
    deployments: deployments::Bound,
}

impl Bound {
    /// Takes the ports, and checks the settings as far as that needs no log.
    pub fn new(
        config: &Config,
        inherited: &mut InheritedSockets,
        shown: Option<&ServerCertificates>,
    ) -> anyhow::Result<Bound> {
        let s3 = config.backup.s3.as_ref();
        if s3.is_none_or(|s3| s3.credentials_secret.is_none()) {
            Destination::of(&config.backup, None)?;
        }
        Ok(Bound {
            http: inherited.listen("http.listen", config.http.listen)?,
            https: shown.map(|shown| shown.https(config)).transpose()?,
            http_certificate: shown.and_then(|shown| shown.files.clone()),
            dns: dns::bind(&config.dns).context("dns.listen")?,
            dns_tls: tls::for_dns(config, shown)?,
            dhcp: dhcp::bind(&config.dhcp)?,
            tftp: tftp::bind(&config.tftp).context("tftp.listen")?,
            zeo: zeo::bind(&config.zeo)?,
            deployments: deployments::bind(
                config.deployments(),
                inherited.listen("ingress.listen", config.ingress.listen)?,
            )?,
        })
    }

    /// Starts everything, the API last. The ingress is to be drained before the node stops.
    pub fn start(self, node: &Node) -> anyhow::Result<Drain> {
        let config = &node.config;
        let (context, stop) = (|| node.context.clone(), || node.stop.clone());
        let files = node.start_files()?;
        let renewal = node.start_access()?;
        let schedule = node.start_backups(files.clone())?;
        let controllers = node.start_machines();
        node.drive(Expiry::default());
        node.drive(Packs::default());
        node.drive(LostTransactions);

        let apps = self
            .deployments
            .run(context(), node.members.clone(), files.clone(), stop())?;
        let (logs, commands, drain) = (apps.logs(), apps.commands(), apps.drain());
        node.running.spawn(apps.ended());

        let mut certificates = Vec::from_iter(self.zeo.certificate().map(|files| ("zeo.certificate", files)));
        if let Some(files) = self.http_certificate {
            certificates.push(("http.certificate", files.clone()));
            node.spawn(files.follow());
        }
        let (zeo, programs) = self
            .zeo
            .start(context(), files.clone(), node.required.clone(), stop());
        node.running.spawn(zeo);
        if let Some(tftp) = self.tftp {
            node.running
                .spawn(tftp.run(context(), files.clone(), config.boot.networks.clone(), stop()));
        }
        if let Some(dhcp) = self.dhcp {
            let (http_port, loaders) = (config.http.listen.port(), config.boot.loaders.clone());
            node.running
                .spawn(dhcp.run(context(), http_port, loaders, stop()));
        }
        let (dns, queries) = self.dns.start(context(), self.dns_tls, stop());
        node.running.spawn(dns);
        node.start_zones(&queries);

        let api = Dependencies {
            proposer: context().proposer,
            reader: context().reader,
            cluster: context().cluster,
            tasks: Some(context().tasks),
            backups: node.backups.clone(),
            schedule,
            logs: Some(logs),
            commands: Some(commands),
            controllers: Some(controllers),
            names: Some(Arc::new(queries.clone())),
            programs: Some(programs),
            files: Some(files),
            certificates,
            required: node.required.clone(),
            cluster_name: config.cluster.clone(),
            keys: node.keys.clone(),
            renewal,
            check: check_content,
            try_boot_template: boot::try_template,
            boot_document: boot::document,
            limits: onward_api::Limits::default(),
            shutdown: stop(),
        };
        let open = http::open::router(&node.context, &api, config.boot.networks.clone(), queries);
        let https = self.https.map(|tls| Https {
            tls,
            required: node.required.clone(),
            open: open.clone().fallback(onward_api::problem::https_required),
        });
        node.start_http(self.http, onward_api::router(api).merge(open), https)?;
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

    fn start_zones(&self, server: &dns::Queries) {
        self.drive(Maintenance);
        self.drive(SecondaryZones::new(server));
        if !self.config.dns.notify.is_empty() {
            self.drive(Notifier::new(self.config.dns.notify.clone(), server.own_zone()));
        }
    }

    fn start_files(&self) -> anyhow::Result<Arc<dyn FileStore>> {
        let Config { files, data_dir, .. } = &self.config;
        let (store, replication) = files::open(files, data_dir, &self.context, self.members.clone())
            .with_context(|| format!("the folder of files in {}", data_dir.display()))?;
        self.drive(replication);
        Ok(store)
    }

    fn start_access(&self) -> anyhow::Result<Option<Arc<Renewal>>> {
        self.drive(access::Enforcement {
            required: self.required.clone(),
            data_dir: self.config.data_dir.clone(),
        });
        // Without keys there are no secrets.
        let Some(keys) = self.keys.clone() else {
            return Ok(None);
        };
        let names = secrets::named(&self.config).context("the settings")?;
        self.drive(secrets::ServerSecrets(names));
        self.drive(KeyRetirement::new(keys.clone()));
        Ok(Some(Renewal::serve(
            keys,
            self.members.clone(),
            self.context.clone(),
        )))
    }

    fn start_backups(&self, files: Arc<dyn FileStore>) -> anyhow::Result<Option<Arc<dyn Schedule>>> {
        let config = &self.config.backup;
        let Some(destination) = Destination::of(config, self.context.secrets.clone())? else {
            return Ok(None);
        };
        let scheduled = Scheduled::new(
            config,
            destination,
            self.context.clone(),
            (self.backups.clone(), files),
        );
        self.drive(Scheduler::new(scheduled.clone()));
        Ok(Some(scheduled))
    }

    fn start_machines(&self) -> Arc<power::Controllers> {
        onward_access::use_ring();
        let Config { bmc, boot, .. } = &self.config;
        let controllers = Arc::new(power::Controllers::new(bmc.clone(), self.context.clone()));
        self.drive(reboots::Reboots);
        self.drive(power::Orders::new(controllers.clone()));
        self.drive(power::Retirement {
            accounts_secret: bmc.accounts_secret.clone(),
        });
        if bmc.silent_after_s > 0 {
            self.drive(power::SilentControllers::new(controllers.clone()));
        }
        if boot.silent_after_s > 0 {
            let after = Duration::from_secs(boot.silent_after_s);
            self.drive(unreachable::SilentMachines { after });
        }
        controllers
    }

    /// Serves the API on its port and on the Unix socket. A node that cannot have the socket serves the port alone.
    fn start_http(&self, listener: TcpListener, router: Router, https: Option<Https>) -> anyhow::Result<()> {
        let data_dir = &self.config.data_dir;
        match Socket::open(data_dir) {
            Ok(socket) => drop(
                self.running
                    .spawn(socket.serve(router.clone(), self.stop.clone())),
            ),
            Err(error) => {
                tracing::warn!(data_dir = %data_dir.display(), %error, "no Unix socket for the API in the data directory");
            }
        }
        let task = self.context.tasks.add("http", vec![listener.local_addr()?]);
        let cluster = self.context.cluster.clone();
        let urls = move || {
            let members = cluster.status().members.into_iter();
            members.map(|member| member.http_url).collect()
        };
        let served = ServerOptions {
            router,
            https,
            hosts: Hosts::new(
                &http::names::names(&self.config),
                self.required.clone(),
                Box::new(urls),
            ),
            limits: http::Limits::default(),
        };
        self.running
            .spawn(http::serve(listener, served, task, self.stop.clone()));
        Ok(())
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
        _ => Ok(()),
    }
}
