//! Ports that lead to apps, whichever protocol they speak: every node listens on them, and hands each connection to an instance.
//!
//! Published ports are beside the ingress, for everybody. Private ones are for other apps: at an address of loopback for plain
//! processes, and at the gateway of each network of containers for those in it.

use crate::notice_loss;
use crate::reach::Reach;
use crate::shares::Shares;
use ipnet::{IpNet, Ipv4Net};
use nix::sys::socket::{setsockopt, sockopt};
use onward_node::alarms::HostAlarm;
use onward_node::name_addresses;
use onward_node::{BoxFuture, Live, Task};
use onward_statemachine::deployments::addons::replication::{Port, is_port_name};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Exposure, PRIVATE_PORTS};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as LocalAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

/// The most connections at once; further ones wait in the kernel's queue.
const CONNECTIONS_MAX: usize = 16_384;
const BACKLOG: u32 = 1024;
/// The firewall's cost is per packet. This much fills one packet on loopback.
const BUFFER_BYTES: usize = 63 << 10;
/// How long until a port that is taken is tried again.
const AGAIN: Duration = Duration::from_secs(5);

/// Where apps may publish ports on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permitted {
    pub address: IpAddr,
    pub ports: Vec<RangeInclusive<u16>>,
}

/// Decides who may connect to private ports.
pub trait Callers: Send + Sync {
    fn admits(&self, app: &Name, local: SocketAddr, client: SocketAddr) -> bool;

    /// Whether the client of a connection may be an app on this machine, on a site that has several teams.
    fn may_be_app(&self, local: SocketAddr, client: SocketAddr) -> bool;
}

/// The ports of this node.
pub struct Published {
    pub permitted: Live<Permitted>,
    /// The node's own loopback address, at which processes reach all private ports.
    pub private: Ipv4Addr,
    /// The network of each app's containers, with the address of its gateway.
    pub gateways: Live<BTreeMap<Name, Ipv4Net>>,
    pub callers: Arc<dyn Callers>,
    /// Where the published ports of each app listen.
    pub listening: Live<BTreeMap<Name, Vec<SocketAddr>>>,
    /// Why ports do not listen, by app and port.
    pub errors: Live<BTreeMap<(Name, u16), String>>,
    /// The id of the cluster.
    pub cluster: String,
    /// The connection limit of the ingress, which follows from the limit of open files.
    pub connections_max: usize,
    pub reach: Reach,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Target {
    app: Name,
    /// A port of its container, or else the one that it serves on.
    port: Option<u16>,
    /// Who may connect to a private port.
    clients: Option<Ipv4Net>,
    /// Who may connect to a published port; `None` for everybody.
    allow_from: Option<Vec<IpNet>>,
    /// Of a port that is published on all addresses: another app's private port with the same number, by local address. It cannot
    /// have a socket of its own.
    private: BTreeMap<IpAddr, Target>,
}

impl Target {
    /// The target of a connection between these addresses; `None` if the client may not connect.
    fn of_connection(&self, local: IpAddr, client: IpAddr) -> Option<&Target> {
        let target = self.private.get(&local.to_canonical()).unwrap_or(self);
        // Neighbours of the machine can route to a gateway, too.
        let is_allowed = target
            .clients
            .is_none_or(|clients| IpNet::from(clients).contains(&client.to_canonical()));
        let mut networks = target.allow_from.iter().flatten();
        let is_listed = target.allow_from.is_none() || networks.any(|it| it.contains(&client.to_canonical()));
        (is_allowed && is_listed).then_some(target)
    }
}

#[derive(Clone)]
struct Capacity {
    places: Arc<Semaphore>,
    /// By the app that is connected to.
    shares: Shares<Name>,
}

struct Open {
    target: Target,
    _accepts: AbortOnDropHandle<()>,
    _claim: Option<UnixDatagram>,
}

impl Published {
    /// Listens on the ports of apps, for as long as it is polled.
    pub fn run(self, task: Task) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(self.follow(task), self.reach.watch_databases());
        })
    }

    async fn follow(&self, task: Task) {
        let capacity = Capacity {
            places: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            shares: Shares::of(CONNECTIONS_MAX.min(self.connections_max)),
        };
        let routes = self.reach.routes();
        let mut open: BTreeMap<SocketAddr, Open> = BTreeMap::new();
        loop {
            let routing = routes.routing();
            let declared = routing.exposures();
            let (permitted, gateways) = (self.permitted.get(), self.gateways.get());
            let mut alarms = BTreeMap::new();
            let mut wanted = published(&declared, &permitted, &mut alarms);
            let networks = Vec::from_iter(
                gateways
                    .values()
                    .copied()
                    .chain([Ipv4Net::new_assert(self.private, 8)]),
            );
            add_private(&declared, &networks, self.private, &mut wanted);
            let count = open.len();
            open.retain(|address, open| wanted.get(address) == Some(&open.target));
            if open.len() < count {
                // A port that changes hands is closed by the task that had it.
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            wanted.retain(|address, _| !open.contains_key(address));
            let mut is_whole = true;
            for (address, target) in wanted {
                match self.listen(address, &target, &capacity) {
                    Ok(Some(listening)) => drop(open.insert(address, listening)),
                    Ok(None) => is_whole = false,
                    Err(error) => {
                        is_whole = false;
                        alarms.insert(
                            (target.app.clone(), address.port()),
                            taken(address, &target, &error),
                        );
                    }
                }
            }
            self.errors.set(
                alarms
                    .iter()
                    .map(|(key, alarm)| (key.clone(), alarm.to_string()))
                    .collect(),
            );
            task.set_alarms(alarms.into_values());
            task.set(match self.show(&open) {
                0 => "no app ports to serve".to_owned(),
                1 => "serving 1 port".to_owned(),
                count => format!("serving {count} ports"),
            });
            tokio::select! {
                () = routing.exposures_changed(&*routes) => {}
                () = tokio::time::sleep(AGAIN), if !is_whole => {}
                () = self.permitted.until(|now| *now != *permitted) => {}
                () = self.gateways.until(|now| *now != *gateways) => {}
            }
        }
    }

    /// Tells where published ports listen, and returns how many do.
    fn show(&self, open: &BTreeMap<SocketAddr, Open>) -> usize {
        let mut listening: BTreeMap<Name, Vec<SocketAddr>> = BTreeMap::new();
        for (address, open) in open.iter().filter(|(_, open)| open.target.clients.is_none()) {
            listening
                .entry(open.target.app.clone())
                .or_default()
                .push(*address);
        }
        let count = listening.values().map(Vec::len).sum();
        self.listening.set(listening);
        count
    }

    /// Opens a port; `None` where another node of the cluster on this machine has it, as in `onward dev`.
    fn listen(&self, address: SocketAddr, target: &Target, capacity: &Capacity) -> io::Result<Option<Open>> {
        let mut claim = None;
        if target.clients.is_none() {
            let name = LocalAddr::from_abstract_name(format!("onward/{}/{address}", self.cluster))?;
            claim = match UnixDatagram::bind_addr(&name) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(None),
                bound => bound.ok(),
            };
        }
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        socket.set_reuseaddr(true)?;
        if target.clients.is_some() {
            // Podman makes the bridge of a network with its first container.
            setsockopt(&socket, sockopt::IpFreebind, &true)?;
        }
        socket.bind(address)?;
        let accepts = accept(
            socket.listen(BACKLOG)?,
            target.clone(),
            self.reach.clone(),
            Arc::clone(&self.callers),
            capacity.clone(),
        );
        Ok(Some(Open {
            target: target.clone(),
            _accepts: AbortOnDropHandle::new(tokio::spawn(accepts)),
            _claim: claim,
        }))
    }
}

fn taken(address: SocketAddr, Target { app, clients, .. }: &Target, error: &io::Error) -> HostAlarm {
    let (app, error) = (app.clone(), error.to_string());
    match clients {
        None => HostAlarm::PortTaken { app, address, error },
        Some(_) => HostAlarm::PrivatePortTaken {
            app,
            port: address.port(),
            error,
        },
    }
}

/// The published ports that this node is to have; those that it may not have become alarms.
fn published(
    declared: &BTreeMap<Name, Exposure>,
    permitted: &Permitted,
    alarms: &mut BTreeMap<(Name, u16), HostAlarm>,
) -> BTreeMap<SocketAddr, Target> {
    let mut wanted = BTreeMap::new();
    for (
        app,
        Exposure {
            published,
            publish_at,
            allow_from,
            ..
        },
    ) in declared.iter().filter(|(_, it)| !it.published.is_empty())
    {
        let addresses = publish_at.map_or(vec![permitted.address], |network| {
            within(network, permitted.address)
        });
        for (&listen, &port) in published {
            if !permitted.ports.iter().any(|range| range.contains(&listen)) {
                let alarm = HostAlarm::PortNotAllowed {
                    app: app.clone(),
                    port: listen,
                };
                alarms.insert((app.clone(), listen), alarm);
                continue;
            }
            for address in &addresses {
                wanted.insert(
                    (*address, listen).into(),
                    Target {
                        app: app.clone(),
                        port,
                        clients: None,
                        allow_from: allow_from.clone(),
                        private: BTreeMap::new(),
                    },
                );
            }
        }
    }
    wanted
}

/// The loopback addresses of the private names that lead to a port of an app.
pub fn name_addresses_of(node: Ipv4Addr, app: &Name, port: u16) -> Vec<Ipv4Addr> {
    let own = (!is_port_name(app)).then(|| name_addresses::for_processes(node, app));
    let of_addons = PRIVATE_PORTS
        .contains(&port)
        .then(|| name_addresses::addons_for_processes(node));
    own.into_iter().chain(of_addons).collect()
}

/// Adds the private ports, at the address of each network and of their names. They take precedence over the published ports of other apps.
fn add_private(
    declared: &BTreeMap<Name, Exposure>,
    networks: &[Ipv4Net],
    node: Ipv4Addr,
    wanted: &mut BTreeMap<SocketAddr, Target>,
) {
    for (app, Exposure { private, .. }) in declared {
        for port in private
            .iter()
            .flat_map(|ports| ports.own.into_iter().chain([ports.port]))
        {
            let wildcards: [SocketAddr; 2] = [
                (Ipv4Addr::UNSPECIFIED, port).into(),
                (Ipv6Addr::UNSPECIFIED, port).into(),
            ];
            let wildcard = wildcards.into_iter().find(|address| wanted.contains_key(address));
            let of_names = name_addresses_of(node, app, port).into_iter();
            let of_names = of_names.map(|address| Ipv4Net::new_assert(address, 8));
            for network in networks.iter().copied().chain(of_names) {
                let address = SocketAddr::from((network.addr(), port));
                let target = Target {
                    app: app.clone(),
                    port: None,
                    clients: Some(network),
                    allow_from: None,
                    private: BTreeMap::new(),
                };
                match wanted.get_mut(&wildcard.unwrap_or(address)) {
                    Some(published) if published.app == *app && published.allow_from.is_none() => {}
                    Some(published) if wildcard.is_some() || published.app == *app => {
                        drop(published.private.insert(address.ip(), target));
                    }
                    _ => drop(wanted.insert(address, target)),
                }
            }
        }
    }
}

/// The addresses of this machine in a network. No app listens beyond loopback where the ingress does not.
fn within(network: IpNet, ingress: IpAddr) -> Vec<IpAddr> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let addresses = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|address| IpAddr::from(address.ip()));
        v4.or(address.as_sockaddr_in6().map(|address| address.ip().into()))
    });
    addresses
        .filter(|address| network.contains(address) && (address.is_loopback() || !ingress.is_loopback()))
        .collect()
}

async fn accept(
    listener: TcpListener,
    target: Target,
    reach: Reach,
    callers: Arc<dyn Callers>,
    Capacity { places, shares }: Capacity,
) {
    loop {
        let (client, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // Most likely the process has no file descriptor left, and the next accept would fail at once.
                tracing::warn!(%error, "cannot accept a connection on an app port");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let Ok(local) = client.local_addr() else { continue };
        let Some(target) = target.of_connection(local.ip(), from.ip()) else {
            continue;
        };
        if target.clients.is_some() && !callers.admits(&target.app, local, from) {
            continue;
        }
        let Some(share) = shares.take(target.app.clone()) else {
            continue;
        };
        let place = Arc::clone(&places).acquire_owned().await;
        let (
            Target {
                app, port, clients, ..
            },
            reach,
        ) = (target.clone(), reach.clone());
        let client = client.into_std();
        reach.threads.clone().spawn(async move {
            let passed = async {
                let mut client = TcpStream::from_std(client?)?;
                notice_loss(&client)?;
                let cause = || match clients {
                    Some(_) => format!("a connection to {app}.internal on node {}", reach.node()),
                    None => format!("a connection from {} to port {}", from.ip(), local.port()),
                };
                if Port::Store.has_name(&app) {
                    let mut store = reach.connect_to_store().await?;
                    return tokio::io::copy_bidirectional(&mut client, &mut store).await;
                }
                let (mut instance, guard) = reach.connect_any(&app, port, cause).await?;
                tokio::select! {
                    copied = tokio::io::copy_bidirectional_with_sizes(&mut client, &mut instance, BUFFER_BYTES, BUFFER_BYTES) => copied,
                    () = guard.withdrawn() => Err(io::Error::other("the database has another primary")),
                }
            };
            if let Err(error) = passed.await {
                tracing::debug!(%app, %error, "connection to an app port closed with an error");
            }
            drop((place, share));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::instances::PrivatePorts;

    const PORT: u16 = 61_008;

    /// The listeners when `bob` publishes the private port of `alice` at this address.
    fn listeners(address: &str) -> BTreeMap<SocketAddr, Target> {
        let alice = Exposure {
            private: Some(PrivatePorts {
                port: PORT,
                own: None,
            }),
            ..Exposure::default()
        };
        let bob = Exposure {
            published: [(PORT, None)].into(),
            ..Exposure::default()
        };
        let declared = [(Name("alice".to_owned()), alice), (Name("bob".to_owned()), bob)].into();
        let permitted = Permitted {
            address: address.parse().unwrap(),
            ports: Vec::from_iter(std::iter::once(PORT..=PORT)),
        };
        let mut wanted = published(&declared, &permitted, &mut BTreeMap::new());
        add_private(
            &declared,
            &["172.18.0.1/16".parse().unwrap()],
            Ipv4Addr::LOCALHOST,
            &mut wanted,
        );
        wanted.retain(|address, _| !address.ip().is_loopback());
        wanted
    }

    #[test]
    fn a_published_port_never_gets_the_connections_of_a_private_port() {
        for address in ["0.0.0.0", "::", "172.18.0.1"] {
            let listeners = Vec::from_iter(listeners(address).into_values());
            assert_eq!(listeners.len(), 1, "{address}");
            let app = |local: &str, client: &str| {
                let target = listeners[0].of_connection(local.parse().unwrap(), client.parse().unwrap());
                target.map(|target| target.app.0.as_str())
            };
            assert_eq!(app("172.18.0.1", "172.18.0.2"), Some("alice"));
            assert_eq!(app("::ffff:172.18.0.1", "::ffff:172.18.0.2"), Some("alice"));
            assert_eq!(app("172.18.0.1", "10.0.0.9"), None);
            if address != "172.18.0.1" {
                assert_eq!(app("10.0.0.1", "10.0.0.9"), Some("bob"));
            }
        }
    }
}
