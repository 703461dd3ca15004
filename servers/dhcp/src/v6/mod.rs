//! A stateful DHCPv6 server (RFC 8415) for registered machines.
//!
//! A machine gets the addresses of its interfaces, so nothing is written to the log and no leader is needed. All servers of a
//! cluster use one DUID, so any of them can extend a lease.

mod answer;
mod identify;
mod message;
pub(crate) mod options;

use crate::Config;
use crate::link::{Interface, Interfaces};
use answer::{Offer, answer};
use message::{Request, code, kind};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, setsockopt, sockopt};
use onward_node::{Listener, NodeContext, Task};
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::machines::networks;
use onward_statemachine::machines::registry::Assigned;
use onward_statemachine::{Fault, View};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UdpSocket;

pub(crate) const SERVER_PORT: u16 = 547;
/// All_DHCP_Relay_Agents_and_Servers, and All_DHCP_Servers.
const GROUPS: [Ipv6Addr; 2] = [
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 1, 2),
    Ipv6Addr::new(0xff05, 0, 0, 0, 0, 0, 1, 3),
];
/// How soon an interface that appears is served.
const JOIN_INTERVAL: Duration = Duration::from_secs(5);

/// Takes the port. To be called within a tokio runtime.
pub fn bind(listen: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(listen)?;
    socket.set_nonblocking(true)?;
    setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    UdpSocket::from_std(socket)
}

/// Answers requests for as long as it is polled.
pub async fn serve(listener: Listener<UdpSocket>, config: Config, context: NodeContext) {
    let task = context.tasks.add_server("dhcpv6", vec![listener.address()]);
    task.set("answers");
    let server = Server {
        // A DUID-UUID (RFC 6355).
        duid: [&[0, 4][..], context.cluster.status().cluster_id.as_bytes()].concat(),
        config,
        context,
        interfaces: Interfaces::default(),
        uuids: Uuids::default(),
        task,
    };
    listener.with(|socket| server.serve(socket)).await;
}

struct Server {
    duid: Vec<u8>,
    config: Config,
    context: NodeContext,
    interfaces: Interfaces,
    uuids: Uuids,
    task: Task,
}

impl Server {
    async fn serve(&self, socket: Arc<UdpSocket>) {
        let mut bytes = [0; crate::REQUEST_BYTES_MAX];
        let mut joins = tokio::time::interval(JOIN_INTERVAL);
        loop {
            let received = tokio::select! {
                received = receive(&socket, &mut bytes) => received,
                _ = joins.tick() => {
                    self.join_groups(&socket);
                    continue;
                }
            };
            let (length, source, interface) = match received {
                Ok(received) => received,
                Err(error) => {
                    self.task.failed(format_args!("cannot receive requests: {error}"));
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            if let Some((reply, to)) = self.handle(&bytes[..length], source, interface)
                && let Err(error) = socket.send_to(&reply, to).await
            {
                self.task.failed(format_args!("cannot reply to {to}: {error}"));
            }
        }
    }

    fn is_served(&self, interface: &Interface) -> bool {
        self.config.interfaces.is_empty() || self.config.interfaces.contains(&interface.name)
    }

    fn join_groups(&self, socket: &UdpSocket) {
        let interfaces = self.interfaces.all();
        let served = interfaces
            .iter()
            .filter(|(_, it)| self.is_served(it) && it.ipv6.iter().any(|ip| !ip.is_loopback()));
        for (index, interface) in served {
            for group in &GROUPS {
                match socket.join_multicast_v6(group, *index) {
                    Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                        self.task.failed(format_args!(
                            "cannot receive multicasts on {}: {error}",
                            interface.name
                        ));
                    }
                    _ => {}
                }
            }
        }
    }

    /// The reply to a packet, and its destination.
    fn handle(
        &self,
        bytes: &[u8],
        mut source: SocketAddrV6,
        interface: u32,
    ) -> Option<(Vec<u8>, SocketAddrV6)> {
        let interfaces = self.interfaces.all();
        let interface = interfaces
            .get(&interface)
            .filter(|interface| self.is_served(interface))?;
        let request = Request::parse(bytes)?;
        let link = match request.relays.last() {
            Some(last) => {
                if last.options.get(code::RELAY_SOURCE_PORT).is_none() {
                    source.set_port(SERVER_PORT);
                }
                vec![request.relays.iter().find_map(message::Relay::link)?]
            }
            None if source.ip().is_unicast_link_local() => interface.ipv6.clone(),
            None => return None,
        };
        let offer = self
            .context
            .reader
            .read(|view| self.offer(view, &request, *source.ip(), &link));
        let answered = offer
            .as_ref()
            .ok_or("no network is declared for the link")
            .and_then(|offer| answer(&request, &self.duid, offer));
        let (reply, options) = answered
            .inspect_err(
                |why| tracing::debug!(%source, kind = request.kind, ?link, why, "DHCPv6: no reply sent"),
            )
            .ok()?;
        let addresses = offer.map(|offer| offer.addresses);
        if request.kind == kind::DECLINE {
            self.task.failed(format_args!(
                "a machine declined {addresses:?}, because another host uses the address"
            ));
        }
        tracing::info!(%source, kind = request.kind, ?addresses, "DHCPv6");
        Some((request.reply(reply, &options), source))
    }

    /// What a client gets on the link with these addresses; `None` if the link has no network.
    fn offer(
        &self,
        view: &dyn View,
        request: &Request,
        source: Ipv6Addr,
        link: &[Ipv6Addr],
    ) -> Result<Option<Offer>, Fault> {
        let mut networks = Vec::new();
        for address in link {
            networks.extend(networks::on_link(view, (*address).into())?);
        }
        let mut addresses = Vec::new();
        if let Some((known, card)) = identify::identify(view, &self.uuids, request, source)? {
            let is_on_link = |own: &Assigned| {
                own.ip.is_ipv6() && networks.iter().any(|network| network.cidr.contains(&own.ip))
            };
            for own in known.addresses_on(is_on_link, card) {
                if let IpAddr::V6(address) = own.ip {
                    addresses.push(address);
                }
            }
        }
        let is_own = |network: &&networks::Spec| {
            addresses
                .first()
                .is_none_or(|own| network.cidr.contains(&IpAddr::V6(*own)))
        };
        let Some(network) = networks.iter().find(is_own) else {
            return Ok(None);
        };
        // The API has validated the network's options.
        let mut options = options::of_network(network).unwrap_or_default();
        if let Some(search) = options::domains(&self.config.search.clone().into()) {
            options.entry(code::DOMAIN_SEARCH).or_insert(search);
        }
        let lease_s = network.lease_s.unwrap_or(self.config.lease_s);
        Ok(Some(Offer {
            addresses,
            lease_s,
            options,
        }))
    }
}

/// Waits for a packet, and returns its length, its sender and the index of the interface that received it.
async fn receive(socket: &UdpSocket, bytes: &mut [u8]) -> io::Result<(usize, SocketAddrV6, u32)> {
    let mut control = nix::cmsg_space!(nix::libc::in6_pktinfo);
    let receive = || {
        let mut parts = [IoSliceMut::new(bytes)];
        let packet = recvmsg::<SockaddrIn6>(
            socket.as_raw_fd(),
            &mut parts,
            Some(&mut control),
            MsgFlags::empty(),
        )?;
        let interface = packet.cmsgs()?.find_map(|message| match message {
            ControlMessageOwned::Ipv6PacketInfo(info) => Some(info.ipi6_ifindex),
            _ => None,
        });
        let source = packet.address.ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok((packet.bytes, source.into(), interface.unwrap_or_default()))
    };
    socket.async_io(Interest::READABLE, receive).await
}
