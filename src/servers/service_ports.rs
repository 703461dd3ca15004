//! The sockets of the ingress, DNS and the API on service addresses.

use super::listeners::Listeners;
use crate::manager;
use onward_appliers_addresses::AddressSockets;
use onward_node::{Listener, Live};
use onward_servers_dns as dns;
use onward_statemachine::services::addresses::{Service, Spec};
use socket2::{Domain, Socket, Type};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpSocket};

pub struct ServicePorts {
    ports: Vec<(Service, Box<dyn Port>)>,
    /// The names that are added to the API's certificate.
    certificate_names: Option<Live<Vec<String>>>,
}

impl ServicePorts {
    pub fn new(
        listeners: &Listeners,
        api: &Listener<TcpListener>,
        certificate_names: Option<Live<Vec<String>>>,
    ) -> Self {
        let ports = vec![
            (Service::Ingress, aliases(&listeners.ingress.listener, bind_tcp)),
            (
                Service::Ingress,
                aliases(&listeners.ingress_tls.listener, bind_tcp),
            ),
            (Service::Dns, aliases(&listeners.dns.listener, bind_dns)),
            (Service::Dns, aliases(&listeners.dns_tls.listener, bind_tcp)),
            (Service::Api, aliases(api, bind_tcp)),
            (Service::Api, aliases(&listeners.etcd.listener, bind_tcp)),
        ];
        ServicePorts {
            ports,
            certificate_names,
        }
    }
}

impl AddressSockets for ServicePorts {
    fn open(&mut self, specs: &[&Spec]) -> BTreeMap<IpAddr, String> {
        let addresses_of = |service| {
            Vec::from_iter(
                specs
                    .iter()
                    .filter(|spec| spec.services.contains(&service))
                    .map(|spec| spec.address),
            )
        };
        let names = Vec::from_iter(addresses_of(Service::Api).iter().map(IpAddr::to_string));
        if let Some(certificate) = self
            .certificate_names
            .as_ref()
            .filter(|present| *present.get() != names)
        {
            certificate.set(names);
        }
        let (mut problems, mut served) = (BTreeMap::new(), Vec::new());
        for (service, port) in &mut self.ports {
            for (address, result) in port.open(&addresses_of(*service)) {
                match result {
                    Ok(()) => served.push((address, *service)),
                    Err(problem) => drop(problems.insert(address, problem)),
                }
            }
        }
        for spec in specs {
            if let Some(service) = spec
                .services
                .iter()
                .find(|service| !served.contains(&(spec.address, **service)))
            {
                let (name, setting) = match service {
                    Service::Ingress => ("the ingress", "ingress.port"),
                    Service::Dns => ("DNS", "dns.port"),
                    Service::Api => ("the API", "http.listen"),
                };
                let problem = format!(
                    "{name} is disabled or listens only on loopback; set `{setting}`, or change the address's `services`"
                );
                problems.entry(spec.address).or_insert(problem);
            }
        }
        problems
    }
}

trait Port: Send {
    /// Listens on exactly these addresses. The result omits the addresses on which the port is not to be reachable.
    fn open(&mut self, addresses: &[IpAddr]) -> Vec<(IpAddr, Result<(), String>)>;
}

struct Aliases<S> {
    listener: Listener<S>,
    bind: fn(SocketAddr) -> io::Result<S>,
    sockets: BTreeMap<SocketAddr, Arc<S>>,
}

fn aliases<S: Send + Sync + 'static>(
    listener: &Listener<S>,
    bind: fn(SocketAddr) -> io::Result<S>,
) -> Box<dyn Port> {
    Box::new(Aliases {
        listener: listener.clone(),
        bind,
        sockets: BTreeMap::new(),
    })
}

impl<S: Send + Sync> Port for Aliases<S> {
    fn open(&mut self, addresses: &[IpAddr]) -> Vec<(IpAddr, Result<(), String>)> {
        let (mut results, mut sockets) = (Vec::new(), BTreeMap::new());
        for (own, &address) in self
            .listener
            .address()
            .get()
            .iter()
            .flat_map(|own| addresses.iter().map(move |it| (own, it)))
        {
            // A service address does not expose a port that is closed to the network.
            if own.ip().is_loopback() && !address.is_loopback() {
                continue;
            }
            if own.ip().is_unspecified() && (own.is_ipv6() || address.is_ipv4()) {
                results.push((address, Ok(())));
                continue;
            }
            let alias = SocketAddr::new(address, own.port());
            let socket = self
                .sockets
                .get(&alias)
                .cloned()
                .map_or_else(|| (self.bind)(alias).map(Arc::new), Ok);
            let opened = socket.map(|socket| drop(sockets.insert(alias, socket)));
            results.push((
                address,
                opened.map_err(|error| format!("cannot listen on {alias}: {error}")),
            ));
        }
        if !sockets.keys().eq(self.sockets.keys()) {
            self.listener.set_aliases(sockets.values().cloned().collect());
            self.sockets = sockets;
        }
        results
    }
}

/// Binds to an address that the host does not have yet, so that a failover only has to add the address.
fn bind_ahead(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    match address {
        SocketAddr::V4(_) => socket.set_freebind_v4(true)?,
        SocketAddr::V6(_) => socket.set_freebind_v6(true)?,
    }
    socket.set_reuse_address(kind == Type::STREAM)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bind_ahead(address, Type::STREAM)?;
    socket.set_nonblocking(true)?;
    TcpSocket::from_std_stream(socket.into()).listen(manager::BACKLOG)
}

fn bind_dns(address: SocketAddr) -> io::Result<dns::Sockets> {
    dns::Sockets::new(bind_ahead(address, Type::DGRAM)?.into(), bind_tcp(address)?)
}
