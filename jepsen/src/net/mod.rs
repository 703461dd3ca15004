//! The network of the cluster under test, and all that can be done to it.
//!
//! With root, each node has a network namespace on one bridge, with an address of its own: packets are dropped by rules
//! at the entrance of a node ([`firewall`]). Without, all nodes share loopback. In both cases streams between peers can
//! pass through the harness ([`proxy`]), which delays, holds and breaks them; on loopback that is also how links are
//! cut. Packets cannot be lost on loopback, and nothing pretends that they are.
//!
//! Clients of the harness reach every node whatever is done between nodes.

mod bridge;
mod firewall;
mod namespace;
mod owner;
mod proxy;

pub use namespace::Namespace;
pub use proxy::{Passage, Shape};

use anyhow::{Context, ensure};
use bridge::Bridge;
use firewall::{Firewall, Rule};
use onward_ports::Reservation;
use owner::{Processes, Senders};
use proxy::Links;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::sync::Mutex;

/// How nodes are kept apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Each in its own network namespace.
    Namespaces,
    /// All on loopback.
    Loopback,
}

impl Isolation {
    /// The best isolation that this machine allows, with the reason if a better one is unavailable.
    pub fn best() -> (Isolation, Option<String>) {
        let missing = ["ip", "nft"].into_iter().find(|program| {
            let asked = std::process::Command::new(program).arg("-V").output();
            !asked.is_ok_and(|output| output.status.success())
        });
        let obstacle = match missing {
            Some(program) => Some(format!(
                "the program `{program}` is missing: see scripts/install-deps"
            )),
            None => Namespace::apart("jepsen-probe")
                .err()
                .map(|error| format!("{error:#}")),
        };
        match obstacle {
            None => (Isolation::Namespaces, None),
            Some(obstacle) => (Isolation::Loopback, Some(obstacle)),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Addresses {
    pub http: SocketAddr,
    /// Where it listens for peers.
    pub peer: SocketAddr,
    /// Where its peers find it.
    pub front: SocketAddr,
    pub dns: SocketAddr,
    pub ingress: SocketAddr,
    pub etcd: SocketAddr,
}

/// The network of one cluster. It is gone once this is dropped, and also when the harness is killed.
pub struct Network {
    isolation: Isolation,
    seats: BTreeMap<u64, Seat>,
    links: Links,
    proxied: bool,
    processes: Processes,
    /// The loopback ports of the nodes, which stay reserved while a node is down.
    ports: Vec<Reservation>,
    /// Last, so that nodes leave before the bridge does.
    bridge: Option<Bridge>,
}

struct Seat {
    place: Namespace,
    addresses: Addresses,
    firewall: Mutex<Firewall>,
}

impl Network {
    /// Lays the network of `nodes` nodes, numbered from 1. `proxied`: peers reach each other through proxies, which
    /// streams can be shaped by; without, packets go straight.
    ///
    /// # Errors
    /// Where the machine does not allow it.
    pub async fn new(isolation: Isolation, nodes: u64, proxied: bool) -> anyhow::Result<Network> {
        ensure!(
            (1..=10).contains(&nodes),
            "a cluster has 1 to 10 servers and agents"
        );
        let bridge = match isolation {
            Isolation::Namespaces => Some(Bridge::new(&Namespace::here("jepsen-harness")?).await?),
            Isolation::Loopback => None,
        };
        let mut network = Network {
            isolation,
            seats: BTreeMap::new(),
            links: proxy::links(nodes),
            proxied: proxied || isolation == Isolation::Loopback,
            processes: Processes::new()?,
            ports: Vec::new(),
            bridge,
        };
        for node in 1..=nodes {
            let seat = network.seat(node).await?;
            network.seats.insert(node, seat);
        }
        network.open_fronts().await?;
        Ok(network)
    }

    async fn seat(&mut self, node: u64) -> anyhow::Result<Seat> {
        let name = format!("jepsen-node{node}");
        let (place, addresses) = match &self.bridge {
            Some(bridge) => {
                let place = Namespace::apart(&name)?;
                bridge.connect(node, &place).await?;
                let at = |port| SocketAddr::from((bridge.address(node), port));
                let front = at(if self.proxied { 7402 } else { 7401 });
                let addresses = Addresses {
                    http: at(7400),
                    peer: at(7401),
                    front,
                    dns: at(7453),
                    ingress: at(7480),
                    etcd: at(7479),
                };
                (place, addresses)
            }
            None => {
                let mut free =
                    || Reservation::loopback().map(|reserved| self.ports.push_mut(reserved).address());
                let addresses = Addresses {
                    http: free()?,
                    peer: free()?,
                    // Chosen as the front opens.
                    front: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
                    dns: free()?,
                    ingress: free()?,
                    etcd: free()?,
                };
                (Namespace::here(&name)?, addresses)
            }
        };
        Ok(Seat {
            place,
            addresses,
            firewall: Mutex::default(),
        })
    }

    async fn open_fronts(&mut self) -> anyhow::Result<()> {
        if !self.proxied {
            return Ok(());
        }
        let senders = match self.isolation {
            Isolation::Namespaces => {
                let by_address = |(node, seat): (&u64, &Seat)| (seat.addresses.peer.ip(), *node);
                Senders::Addresses(Arc::new(self.seats.iter().map(by_address).collect()))
            }
            Isolation::Loopback => Senders::Processes(self.processes.clone()),
        };
        for (&node, seat) in &mut self.seats {
            let Addresses { front, peer, .. } = seat.addresses;
            let bound = seat.place.runtime().spawn(tokio::net::TcpListener::bind(front));
            let listener = bound.await?.with_context(|| format!("no front of node {node}"))?;
            seat.addresses.front = listener.local_addr()?;
            let front = proxy::front(listener, node, peer, self.links.clone(), senders.clone());
            seat.place.runtime().spawn(front);
        }
        Ok(())
    }

    /// How nodes are kept apart.
    pub fn isolation(&self) -> Isolation {
        self.isolation
    }

    pub fn addresses(&self, node: u64) -> Addresses {
        self.seats[&node].addresses
    }

    /// The address at which nodes reach the harness.
    pub fn harness_address(&self) -> IpAddr {
        let on_bridge = |bridge: &Bridge| bridge.address(bridge::HARNESS.into());
        self.bridge.as_ref().map_or(Ipv4Addr::LOCALHOST, on_bridge).into()
    }

    /// The namespace of a node's process.
    pub fn place(&self, node: u64) -> &Namespace {
        &self.seats[&node].place
    }

    /// `node` runs as `pid` from now on, or not at all.
    pub fn set_process(&self, node: u64, pid: Option<u32>) {
        self.processes.set(node, pid);
    }

    /// Nothing that `from` sends reaches `to` any more. The other direction stays as it is. A link that is cut twice
    /// has to be mended twice.
    ///
    /// # Errors
    /// Where the rules could not be set.
    pub async fn cut(&self, from: u64, to: u64) -> anyhow::Result<()> {
        self.set_cut(from, to, true).await
    }

    /// Undoes one [`Network::cut`].
    ///
    /// # Errors
    /// Where the rules could not be taken back.
    pub async fn mend(&self, from: u64, to: u64) -> anyhow::Result<()> {
        self.set_cut(from, to, false).await
    }

    async fn set_cut(&self, from: u64, to: u64, cut: bool) -> anyhow::Result<()> {
        match self.isolation {
            Isolation::Namespaces => {
                let change = |rule: &mut Rule| rule.cuts = proxy::counted(rule.cuts, cut);
                self.set_rule(from, to, change).await
            }
            Isolation::Loopback => {
                self.links[&(from, to)].cut(cut);
                Ok(())
            }
        }
    }

    /// `percent` of the packets that `from` sends to `to` are lost; 0 takes it back.
    ///
    /// # Errors
    /// On loopback, where no packet can be lost; where the rules could not be set.
    pub async fn lose(&self, from: u64, to: u64, percent: u8) -> anyhow::Result<()> {
        ensure!(
            self.isolation == Isolation::Namespaces,
            "packets can be lost in network namespaces only"
        );
        self.set_rule(from, to, |rule| rule.loss = percent.min(100)).await
    }

    async fn set_rule(&self, from: u64, to: u64, change: impl FnOnce(&mut Rule)) -> anyhow::Result<()> {
        let seat = &self.seats[&to];
        let mut firewall = seat.firewall.lock().await;
        firewall.set(&seat.place, &self.ips(), from, change).await
    }

    fn ips(&self) -> BTreeMap<u64, Ipv4Addr> {
        let ip = |(node, seat): (&u64, &Seat)| match seat.addresses.peer.ip() {
            IpAddr::V4(ip) => Some((*node, ip)),
            IpAddr::V6(_) => None,
        };
        self.seats.iter().filter_map(ip).collect()
    }

    /// Gives the stream from `from` to `to` this shape.
    ///
    /// # Errors
    /// Where peers do not go through proxies.
    pub fn shape(&self, from: u64, to: u64, shape: Shape) -> anyhow::Result<()> {
        ensure!(self.proxied, "the network was laid without proxies");
        self.links[&(from, to)].set(shape);
        Ok(())
    }

    /// How much of what `from` sent to `to` was dropped or held up so far: packets, and pieces of streams.
    ///
    /// # Errors
    /// Where the counters cannot be read.
    pub async fn touched(&self, from: u64, to: u64) -> anyhow::Result<u64> {
        let shaped = self.links[&(from, to)].touched();
        if self.isolation == Isolation::Loopback {
            return Ok(shaped);
        }
        let seat = &self.seats[&to];
        let dropped = seat.firewall.lock().await.dropped(&seat.place, from).await?;
        Ok(shaped + dropped)
    }

    /// Takes everything back.
    ///
    /// # Errors
    /// Where rules could not be taken back.
    pub async fn heal(&self) -> anyhow::Result<()> {
        for link in self.links.values() {
            link.heal();
        }
        if self.isolation == Isolation::Namespaces {
            for seat in self.seats.values() {
                seat.firewall.lock().await.clear(&seat.place).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
