//! The servers and loops of a node, in one list.
//!
//! A new one is a crate that exports its settings, `bind` and `run`, a section in [`Config`], and a row here: `serve` then
//! takes its ports before anything is written and starts it once the node runs, `dev` gives it ports of its own, and an
//! operator sees how it is.

use crate::access;
use crate::backups::{Destination, Scheduled};
use crate::config::Config;
use crate::http::local::Socket;
use crate::http::tls::{self, Shown};
use crate::http::{self, Https, Served};
use crate::manager::Kept;
use crate::secrets;
use anyhow::Context;
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::IntoResponse;
use onward_access::{Members, Networks, Renewal};
use onward_api::{Hosts, Peer};
use onward_appliers_deployments as deployments;
use onward_appliers_files as files;
use onward_appliers_machines::{self as machines, dhcp, power, reboots, silence, tftp};
use onward_appliers_objects as objects;
use onward_appliers_services::{dns, expiry};
use onward_statemachine::Command;
use onward_statemachine::machines::netboot;
use onward_statemachine::ports::{BoxFuture, FileStore, Ports};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A server, or a loop that listens nowhere.
pub struct Server {
    pub ports: &'static [Port],
    /// Takes its ports, and checks what it can.
    pub bind: fn(&Config, &mut Kept, Option<&Shown>) -> anyhow::Result<Start>,
}

/// Where a server listens.
pub struct Port {
    /// What `onward dev --json` calls it.
    pub name: &'static str,
    /// Its distance from the first port of a node of `onward dev`.
    pub offset: u16,
    pub setting: fn(&mut Config) -> &mut SocketAddr,
}

/// Starts a server that has its ports.
pub type Start = Box<dyn FnOnce(&mut Node) -> anyhow::Result<()> + Send>;

/// A node while its servers start.
pub struct Node {
    pub ports: Ports,
    /// What the API stands on, to which the others add what it shows of them. `api.files` has the files of this node for others,
    /// too, since their server starts first.
    pub api: onward_api::Services,
    pub running: TaskTracker,
    /// Who answers DNS over HTTPS.
    pub queries: Option<dns::Queries>,
    /// The way to the other members.
    pub members: Arc<dyn Members>,
    /// What ends all of them.
    pub stop: CancellationToken,
    /// What is waited for before that: servers that finish the requests they have.
    pub drains: Vec<BoxFuture<'static, ()>>,
}

impl Node {
    /// The files of this node.
    fn files(&self) -> anyhow::Result<Arc<dyn FileStore>> {
        let files = self.api.files.clone();
        files.context("the files of this node are not kept")
    }
}

/// Ports are taken from the first to the last, and servers started from the last to the first: the API finds the others
/// there.
pub const SERVERS: &[Server] = &[
    Server {
        ports: &[Port {
            name: "http",
            offset: 0,
            setting: |config| &mut config.http.listen,
        }],
        bind: api,
    },
    Server {
        ports: &[
            Port {
                name: "dns",
                offset: 53,
                setting: |config| &mut config.dns.listen,
            },
            Port {
                name: "dns_tls",
                offset: 54,
                setting: |config| &mut config.dns.listen_tls,
            },
        ],
        bind: |config, _, shown| {
            let dns = dns::bind(&config.dns).context("dns.listen")?;
            let tls = tls::for_dns(config, shown)?;
            Ok(Box::new(move |node| {
                let (running, queries) = dns.start(node.ports.clone(), tls, node.stop.clone());
                node.api.names = Some(Arc::new(queries.clone()));
                node.queries = Some(queries);
                node.running.spawn(running);
                Ok(())
            }))
        },
    },
    Server {
        ports: &[Port {
            name: "dhcp",
            offset: 67,
            setting: |config| &mut config.dhcp.listen,
        }],
        bind: |config, _, _| {
            let (dhcp, http) = (dhcp::bind(&config.dhcp)?, config.http.listen);
            let loaders = config.boot.loaders.clone();
            Ok(Box::new(move |node| {
                if let Some(dhcp) = dhcp {
                    let (ports, stop) = (node.ports.clone(), node.stop.clone());
                    node.running.spawn(dhcp.run(ports, http.port(), loaders, stop));
                }
                Ok(())
            }))
        },
    },
    Server {
        ports: &[Port {
            name: "tftp",
            offset: 69,
            setting: |config| &mut config.tftp.listen,
        }],
        bind: |config, _, _| {
            let tftp = tftp::bind(&config.tftp).context("tftp.listen")?;
            let networks = config.boot.networks.clone();
            Ok(Box::new(move |node| {
                let files = node.files()?;
                if let Some(tftp) = tftp {
                    let (ports, stop) = (node.ports.clone(), node.stop.clone());
                    node.running.spawn(tftp.run(ports, files, networks, stop));
                }
                Ok(())
            }))
        },
    },
    Server {
        ports: &[Port {
            name: "zeo",
            offset: 90,
            setting: |config| &mut config.zeo.listen,
        }],
        bind: |config, _, _| {
            let zeo = objects::bind(&config.zeo)?;
            Ok(Box::new(move |node| {
                let certificate = zeo.certificate().map(|files| ("zeo.certificate", files));
                node.api.certificates.extend(certificate);
                let (files, required) = (node.files()?, node.api.required.clone());
                let (running, programs) = zeo.start(node.ports.clone(), files, required, node.stop.clone());
                node.api.programs = Some(programs);
                node.running.spawn(running);
                Ok(())
            }))
        },
    },
    Server {
        ports: &[Port {
            name: "ingress",
            offset: 80,
            setting: |config| &mut config.ingress.listen,
        }],
        bind: |config, kept, _| {
            let ingress = kept.listen("ingress.listen", config.ingress.listen)?;
            let deployments = deployments::bind(config.deployments(), ingress)?;
            Ok(Box::new(move |node| {
                let files = node.files()?;
                let (ports, members) = (node.ports.clone(), node.members.clone());
                let deployments = deployments.run(ports, members, files, node.stop.clone())?;
                node.api.logs = Some(deployments.logs());
                node.api.commands = Some(deployments.commands());
                let drain = deployments.drain();
                node.drains.push(Box::pin(async move { drain.finished().await }));
                node.running.spawn(deployments.ended());
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: |_, _, _| {
            Ok(Box::new(|node| {
                node.running
                    .spawn(expiry::run(node.ports.clone(), node.stop.clone()));
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: |config, _, _| {
            let config = config.bmc.clone();
            Ok(Box::new(move |node| {
                onward_access::use_ring();
                let (ports, stop) = (node.ports.clone(), node.stop.clone());
                let controllers = Arc::new(power::Controllers::new(config, ports.clone()));
                node.api.controllers = Some(controllers.clone());
                node.running.spawn(reboots::run(ports, stop.clone()));
                node.running.spawn(power::run(controllers, stop));
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: |config, _, _| {
            let after = Duration::from_secs(config.boot.silent_after_s);
            Ok(Box::new(move |node| {
                let (ports, stop) = (node.ports.clone(), node.stop.clone());
                node.running.spawn(silence::run(after, ports, stop));
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: backups,
    },
    Server {
        ports: &[],
        bind: |config, _, _| {
            let data_dir = config.data_dir.clone();
            Ok(Box::new(move |node| {
                if let Some(keys) = node.api.keys.clone() {
                    let renewal = Renewal::serve(keys, node.members.clone(), node.ports.clone());
                    node.api.renewal = Some(renewal.clone());
                    let follow = node.stop.clone().run_until_cancelled_owned(renewal.follow());
                    node.running.spawn(follow);
                }
                let follow = access::run(node.ports.clone(), node.api.required.clone(), data_dir);
                node.running
                    .spawn(node.stop.clone().run_until_cancelled_owned(follow));
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: |config, _, _| {
            let names = secrets::named(config).context("the settings")?;
            Ok(Box::new(move |node| {
                // Without keys there are no secrets.
                if node.ports.secrets.is_some() {
                    let tell = secrets::run(node.ports.clone(), names);
                    node.running
                        .spawn(node.stop.clone().run_until_cancelled_owned(tell));
                }
                Ok(())
            }))
        },
    },
    Server {
        ports: &[],
        bind: |config, _, _| {
            let (config, data_dir) = (config.files.clone(), config.data_dir.clone());
            Ok(Box::new(move |node| {
                let (members, stop) = (node.members.clone(), node.stop.clone());
                let (store, keeping) = files::run(&config, &data_dir, &node.ports, members, stop)
                    .with_context(|| format!("the folder of files in {}", data_dir.display()))?;
                node.api.files = Some(store);
                node.running.spawn(keeping);
                Ok(())
            }))
        },
    },
];

/// The port that other members connect to, which the node itself serves.
pub const PEER: Port = Port {
    name: "peer",
    offset: 1,
    setting: |config| &mut config.peer.listen,
};

/// Every port of a node.
pub fn ports() -> impl Iterator<Item = &'static Port> {
    SERVERS.iter().flat_map(|server| server.ports).chain([&PEER])
}

fn api(config: &Config, kept: &mut Kept, shown: Option<&Shown>) -> anyhow::Result<Start> {
    let listener = kept.listen("http.listen", config.http.listen)?;
    let tls = shown.map(|shown| shown.https(config)).transpose()?;
    let files = shown.and_then(|shown| shown.files.clone());
    let (networks, data_dir) = (config.boot.networks.clone(), config.data_dir.clone());
    let names = http::names::names(config);
    Ok(Box::new(move |node| {
        if let Some(files) = files {
            node.api.certificates.push(("http.certificate", files.clone()));
            let follow = node.stop.clone().run_until_cancelled_owned(files.follow());
            node.running.spawn(follow);
        }
        let mut api = node.api.clone();
        api.shutdown = node.stop.clone();
        api.check = check_content;
        api.try_boot_template = machines::try_template;
        api.boot_document = machines::document;
        // Machines boot without TLS.
        let documents = onward_api::guard_past_documents(api.clone(), machines::router(node.ports.clone()));
        let documents = documents.merge(onward_api::boot_files(api.clone()));
        let machines = open_to(networks, documents);
        // Who is asked by DNS tells clients apart by their addresses.
        let open = match node.queries.clone() {
            Some(queries) => machines.merge(http::doh::router(queries)),
            None => machines,
        };
        let router = onward_api::router(api).merge(open.clone());
        serve_locally(&data_dir, router.clone(), node);
        let https = tls.map(|tls| Https {
            tls,
            required: node.api.required.clone(),
            open: open.fallback(onward_api::problem::https_required),
        });
        let task = node.ports.tasks.add("http", vec![listener.local_addr()?]);
        let cluster = node.ports.cluster.clone();
        let urls = move || {
            let members = cluster.status().members.into_iter();
            members.map(|member| member.http_url).collect()
        };
        let served = Served {
            router,
            https,
            hosts: Hosts::new(&names, node.api.required.clone(), Box::new(urls)),
            limits: http::Limits::default(),
        };
        node.running
            .spawn(http::serve(listener, served, task, node.stop.clone()));
        Ok(())
    }))
}

/// What takes no credentials, for those who ask from `networks`; they are told apart by where they are.
fn open_to(networks: Networks, router: Router) -> Router {
    let check = move |mut request: Request, next: Next| {
        let address = request.extensions().get::<Peer>().and_then(Peer::address);
        let is_allowed = address.is_none_or(|address| networks.allow(address));
        if let Some(address) = address {
            request.extensions_mut().insert(machines::Client(address));
        }
        if onward_api::is_browser(request.headers()) {
            request.extensions_mut().insert(machines::Looks);
        }
        async move {
            match is_allowed {
                true => next.run(request).await,
                false => (StatusCode::FORBIDDEN, "boot.networks: not for this address\n").into_response(),
            }
        }
    };
    router.layer(middleware::from_fn(check))
}

/// Serves the API on the Unix socket as well. A node without that socket serves everybody else.
fn serve_locally(data_dir: &Path, router: Router, node: &Node) {
    match Socket::open(data_dir) {
        Ok(socket) => drop(node.running.spawn(socket.serve(router, node.stop.clone()))),
        Err(error) => {
            tracing::warn!(data_dir = %data_dir.display(), %error, "no Unix socket for the API in the data directory");
        }
    }
}

/// What the state machine cannot decide, because it takes more than state.
fn check_content(command: &Command) -> Result<(), String> {
    match command {
        Command::Netboot(netboot::Command::SetTemplate { name, kind, body, .. }) => {
            let source = machines::Source {
                name,
                kind: *kind,
                body,
            };
            machines::check_template(source).map_err(|error| error.to_string())
        }
        _ => Ok(()),
    }
}

fn backups(config: &Config, _: &mut Kept, _: Option<&Shown>) -> anyhow::Result<Start> {
    let config = config.backup.clone();
    let is_sealed = config
        .s3
        .as_ref()
        .is_some_and(|s3| s3.credentials_secret.is_some());
    // What can be wrong with it is said before the node starts.
    let early = (!is_sealed).then(|| Destination::of(&config, None)).transpose()?;
    Ok(Box::new(move |node| {
        let destination = match early {
            Some(destination) => destination,
            None => Destination::of(&config, node.ports.secrets.clone())?,
        };
        if let Some(destination) = destination {
            let files = node.files()?;
            let taken = (node.api.backups.clone(), files);
            let scheduled = Scheduled::new(&config, destination, node.ports.clone(), taken);
            node.api.schedule = Some(scheduled.clone());
            node.running.spawn(scheduled.run(node.stop.clone()));
        }
        Ok(())
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// A section with an address and without a row fails here.
    #[test]
    fn every_address_of_the_settings_is_in_the_list() {
        let settings = toml::Table::try_from(Config::default()).expect("settings are TOML");
        let listens = |section: &toml::Value| -> Vec<String> {
            let fields = section.as_table().into_iter().flatten();
            let fields = fields.filter(|(name, _)| name.starts_with("listen"));
            fields
                .filter_map(|(_, address)| Some(address.as_str()?.to_owned()))
                .collect()
        };
        let named: BTreeSet<String> = settings.values().flat_map(listens).collect();
        let mut config = Config::default();
        let listed: BTreeSet<String> = ports()
            .map(|port| (port.setting)(&mut config).to_string())
            .collect();
        assert_eq!(listed, named);
        let offsets: BTreeSet<u16> = ports().map(|port| port.offset).collect();
        assert_eq!(offsets.len(), ports().count(), "two have the same place");
    }
}
