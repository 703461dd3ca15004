//! The ports that the settings of the site open, move and close.

use crate::manager::{self, InheritedSockets};
use crate::settings::{InForce, Origin, Port};
use onward_node::Listener;
use onward_servers_dhcp as dhcp;
use onward_servers_dns as dns;
use onward_servers_tftp as tftp;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use tokio::net::{TcpListener, UdpSocket};

/// The names under which a service manager keeps the sockets of the ingress.
const INGRESS: &str = "ingress.listen";
const INGRESS_TLS: &str = "ingress.listen_tls";

/// The listeners of all protocols but the API and the peers.
#[derive(Default)]
pub struct Listeners {
    pub dns: Slot<dns::Sockets>,
    pub dns_tls: Slot<TcpListener>,
    pub dhcp: Slot<dhcp::Socket>,
    pub dhcp_proxy: Slot<dhcp::Socket>,
    pub dhcp6: Slot<UdpSocket>,
    pub tftp: Slot<UdpSocket>,
    pub zeo: Slot<TcpListener>,
    pub etcd: Slot<TcpListener>,
    pub ingress: Slot<TcpListener>,
    pub ingress_tls: Slot<TcpListener>,
    pub inherited: InheritedSockets,
}

/// A port that could not be taken, and who asked for it.
pub struct NotBound {
    pub origin: Origin,
    pub error: anyhow::Error,
}

impl Listeners {
    /// Has each of the `chosen` ports be as the settings say. A listener that cannot move stays where it is.
    pub fn place(&mut self, in_force: &InForce, chosen: impl Fn(&Port) -> bool) -> Vec<NotBound> {
        let port = |listen| Some(in_force.ports[listen]).filter(&chosen);
        let tcp =
            |socket: io::Result<TcpListener>| socket.and_then(|socket| Ok((socket.local_addr()?, socket)));
        let udp = |socket: UdpSocket| Ok((socket.local_addr()?, socket));
        let for_dhcp = |address| Ok((address, dhcp::bind(address)?));
        let mut placed = vec![
            self.dns.place(port("dns.listen"), dns::bind),
            self.dns_tls
                .place(port("dns.listen_tls"), |address| tcp(manager::bind(address))),
            self.dhcp.place(port("dhcp.listen"), for_dhcp),
            self.tftp
                .place(port("tftp.listen"), |address| tftp::bind(address).and_then(udp)),
            self.zeo
                .place(port("zeo.listen"), |address| tcp(manager::bind(address))),
            self.etcd
                .place(port("etcd.listen"), |address| tcp(manager::bind(address))),
            self.ingress.place(port(INGRESS), |address| {
                tcp(self.inherited.listen(INGRESS, address))
            }),
            self.ingress_tls.place(port(INGRESS_TLS), |address| {
                tcp(self.inherited.listen(INGRESS_TLS, address))
            }),
        ];
        let is_open = self.dhcp.listener.address().get().is_some();
        let address = in_force.config.dhcp.proxy_listen().filter(|_| is_open);
        // The site may have chosen the mode, whoever chose the port.
        let proxy = Port {
            address,
            setting: "dhcp.mode",
            origin: Origin::Site,
            is_optional: false,
        };
        placed.push(self.dhcp_proxy.place(Some(proxy), for_dhcp));
        let ipv6 = Port {
            address: in_force.config.dhcp.ipv6_listen(),
            setting: "dhcp.ipv6",
            ..proxy
        };
        placed.push(
            self.dhcp6
                .place(Some(ipv6), |address| dhcp::v6::bind(address).and_then(udp)),
        );
        for setting in [INGRESS, INGRESS_TLS] {
            if port(setting).is_some_and(|port| port.address.is_none()) {
                self.inherited.release(setting);
            }
        }
        placed.into_iter().filter_map(Result::err).collect()
    }
}

/// The listener of one protocol.
pub struct Slot<S> {
    pub listener: Listener<S>,
    /// The address that was asked for, whose port may be 0 for any.
    placed: Option<SocketAddr>,
}

impl<S> Slot<S> {
    fn place(
        &mut self,
        port: Option<Port>,
        bind: impl FnOnce(SocketAddr) -> io::Result<(SocketAddr, S)>,
    ) -> Result<(), NotBound> {
        let Some(port) = port.filter(|port| port.address != self.placed) else {
            return Ok(());
        };
        match port.address.map(|address| (address, bind(address))) {
            None => self.listener.close(),
            Some((_, Ok((address, socket)))) => self.listener.open(address, socket),
            Some((address, Err(error))) if port.is_optional && error.kind() == ErrorKind::AddrInUse => {
                tracing::info!(setting = port.setting, %address, "default port is in use by another process; skipping this listener");
                self.listener.close();
            }
            Some((address, Err(error))) => {
                // Its own socket may be in the way, at another address: then the next try succeeds.
                if self
                    .placed
                    .take_if(|placed| placed.port() == address.port())
                    .is_some()
                {
                    self.listener.close();
                }
                let error = manager::not_bound(port.setting, address, &error);
                return Err(NotBound {
                    origin: port.origin,
                    error,
                });
            }
        }
        self.placed = port.address;
        Ok(())
    }
}

impl<S> Default for Slot<S> {
    fn default() -> Self {
        Slot {
            listener: Listener::default(),
            placed: None,
        }
    }
}
