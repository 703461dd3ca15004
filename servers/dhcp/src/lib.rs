//! A DHCPv4 server (RFC 2131) that assigns addresses to machines and points firmware to a boot loader.
//!
//! [`v6`] is the DHCPv6 server.
//!
//! A registered machine gets its fixed address, from its interfaces or the address plan. Every node gives the
//! same response from its local replica, with or without a leader. Other clients get leases from pools. A lease is
//! acknowledged only after it is committed to the log, so two clients never get the same address, even from different
//! nodes or across a leader change.
//!
//! Responses to relayed requests go to the relay's address. A relay may select the subnet (RFC 3527, RFC 3011) and
//! override the server identifier (RFC 5107). Responses to clients without an address are broadcast. Alongside
//! another DHCP server ([`Mode::Proxy`]), Onward responds only to firmware, with a boot file and no address.
//!
//! A single client cannot exhaust a pool: it can hold one lease and one offer per subnet, and one declined address.
//!
//! Limit: [`REQUESTS_MAX`] requests in flight. Further requests are dropped, and the clients retry.

mod answer;
mod boot;
mod config;
mod declines;
mod link;
mod offers;
mod options;
mod pools;
mod probes;
mod registered;
mod reply;
mod request;
mod socket;
pub mod v6;

use answer::{Answer, Assignment, Terms, answer, identify};
use boot::Firmware;
pub use boot::Loaders;
pub use config::{Config, DhcpError, Mode};
use declines::Declines;
use dhcproto::v4::MessageType;
use link::{Interfaces, Link};
use offers::Offers;
use onward_node::{BoxFuture, Listener, Member, NodeContext, Proposal, Task};
use onward_servers_boot::allowance::{Allowance, Bucket};
use onward_servers_boot::progress::{Observation, note};
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::apply::rehearse;
use onward_statemachine::machines::leases::{self, Command};
use onward_statemachine::machines::networks;
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::machines::registry;
use onward_statemachine::{Actor, Outcome, Stop, recovery, system};
use options::Rules;
use pools::{Pool, Subnet};
use probes::Probes;
use registered::Registered;
use reply::Reply;
use request::{Request, code};
use socket::PacketInfo;
pub use socket::Socket;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The most requests under way.
const REQUESTS_MAX: usize = 4096;
/// The longest request, in bytes.
const REQUEST_BYTES_MAX: usize = 4096;
/// The deadline for committing a DHCP lease: clients retry after 4 s.
const PROPOSE_MS: u64 = 3_000;

/// Takes a port. To be called within a tokio runtime.
pub fn bind(listen: SocketAddr) -> io::Result<Socket> {
    match listen {
        SocketAddr::V4(listen) => Socket::bind(listen),
        SocketAddr::V6(_) => Err(io::Error::other(DhcpError::Family)),
    }
}

/// Checks the DHCP options of a network.
pub fn check_options(network: &networks::Spec) -> Result<(), String> {
    let checked = if network.cidr.network().is_ipv4() {
        Rules::of_network(network).map(drop)
    } else {
        v6::options::of_network(network).map(drop)
    };
    checked.map_err(|why| format!("network `{}`: {why}", network.name))
}

/// Answers by settings that were checked, for as long as it is polled. `http_port` is where this node serves what firmware
/// loads over HTTP.
pub fn serve(
    listeners: [Listener<Socket>; 2],
    (config, loaders): (Config, Loaders),
    http_port: u16,
    context: NodeContext,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let task = context
            .tasks
            .add_server("dhcp", listeners.iter().map(Listener::address).collect());
        task.set("answers");
        let server = Arc::new(Server {
            actor: Actor::new("applier:dhcp"),
            pools: config.pools.iter().filter_map(|pool| pool.parse().ok()).collect(),
            rules: config.rules().unwrap_or_default(),
            config,
            context,
            http_port,
            loaders,
            interfaces: Interfaces::default(),
            offers: Offers::default(),
            declines: Declines::default(),
            probes: Probes::default(),
            uuids: Uuids::default(),
            slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
            allowance: Allowance::default(),
            task,
        });
        let serve = |socket| Arc::clone(&server).serve(socket);
        futures::future::join_all(listeners.iter().map(|listener| listener.with(serve))).await;
    })
}

/// How many addresses are pinged for one request.
const PROBES_MAX: usize = 16;

struct Server {
    actor: Actor,
    config: Config,
    pools: Vec<Pool>,
    context: NodeContext,
    http_port: u16,
    loaders: Loaders,
    interfaces: Interfaces,
    offers: Offers,
    declines: Declines,
    probes: Probes,
    rules: Rules,
    uuids: Uuids,
    slots: Arc<Semaphore>,
    allowance: Allowance,
    task: Task,
}

impl Server {
    async fn serve(self: Arc<Self>, socket: Arc<Socket>) {
        let mut bytes = [0; REQUEST_BYTES_MAX];
        loop {
            let (length, packet_info) = match socket.receive(&mut bytes).await {
                Ok(received) => received,
                Err(error) => {
                    self.task.failed(format_args!("cannot receive requests: {error}"));
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let Some(request) = Request::read(&bytes[..length]) else {
                continue;
            };
            let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
                continue;
            };
            let (server, socket) = (Arc::clone(&self), Arc::clone(&socket));
            tokio::spawn(async move {
                server.handle(&socket, &request, packet_info).await;
                drop(slot);
            });
        }
    }

    async fn handle(&self, socket: &Socket, request: &Request, packet_info: PacketInfo) {
        let interfaces = self.interfaces.all();
        let Some(interface) = interfaces.get(&packet_info.interface) else {
            return;
        };
        let served = &self.config.interfaces;
        if !served.is_empty() && !served.contains(&interface.name) {
            return;
        }
        let (client, kind) = (request.client, request.kind);
        let Some(link) = Link::of(request, &interface.addresses, packet_info.to) else {
            tracing::warn!(%client, interface = interface.name, "DHCP: cannot reply because the interface has no IPv4 address");
            return;
        };
        let known = self
            .context
            .reader
            .read(|view| identify(view, &self.uuids, request));
        let known = known.as_ref();
        let reply = match self.config.mode {
            Mode::Server => self.reply(request, &link, known).await,
            Mode::Proxy => self.proxy(request, &link),
        };
        let reply = match reply {
            Ok(reply) => reply,
            Err(why) => {
                tracing::debug!(%client, ?kind, place = %link.place, why, "DHCP: no reply sent");
                return;
            }
        };
        let (to, through) = reply.destination(request, &packet_info);
        let sent = match reply.encode(request) {
            Ok(bytes) => socket.send(&bytes, to, link.server, through).await,
            Err(error) => Err(error),
        };
        match sent {
            Ok(()) => {
                tracing::info!(%client, ?kind, answer = ?reply.kind, address = %reply.message.yiaddr(), %to, "DHCP");
                self.note(request, known, &reply);
            }
            Err(error) => self
                .task
                .failed(format_args!("cannot reply to {client} at {to}: {error}")),
        }
    }

    /// The IPv4 addresses of the cluster's members.
    fn members(&self) -> Vec<Ipv4Addr> {
        let members = self.context.cluster.status().members;
        let ipv4 = |address| match address {
            IpAddr::V4(address) => Some(address),
            IpAddr::V6(_) => None,
        };
        members
            .iter()
            .flat_map(Member::addresses)
            .filter_map(ipv4)
            .collect()
    }

    /// The addresses that are in use without a lease, as far as this server knows.
    fn reserved(&self, request: &Request, link: &Link) -> Vec<Ipv4Addr> {
        let interfaces = self.interfaces.all();
        let own = interfaces.values().flat_map(|interface| &interface.addresses);
        own.map(|(address, _)| *address)
            .chain(self.members())
            .chain([request.message.giaddr(), link.identifier])
            .chain(self.config.dns.iter().chain(&self.config.ntp).copied())
            .collect()
    }

    /// Decides a request from the replica's state.
    fn decide(&self, request: &Request, link: &Link, known: Option<&Registered>) -> Answer {
        let terms = Terms {
            pools: &self.pools,
            reserved: &|| self.reserved(request, link),
            is_of_server: &|address| address == link.server || self.members().contains(&address),
            withheld: &|address, client| {
                self.offers.has_other(address, client)
                    || self.declines.has(address, client)
                    || self.probes.has(address)
            },
            now: self.context.proposer.now(),
        };

        self.context
            .reader
            .read(|view| answer(view, &terms, request, link, known))
    }

    /// As [`Server::decide`], but skips the addresses whose leases were lost in a restore.
    async fn decide_and_probe(&self, request: &Request, link: &Link, known: Option<&Registered>) -> Answer {
        for _ in 0..PROBES_MAX {
            let answer = self.decide(request, link, known);
            let address = match &answer {
                Answer::Offer(given) if self.may_have_lost_lease(given.address, request) => {
                    // Other clients must not choose the address in the meantime.
                    self.offers.add(given.address, request.client, given.subnet.net);
                    given.address
                }
                _ => return answer,
            };
            match self.probes.probe(address).await {
                Ok(true) => {
                    tracing::warn!(%address, "DHCP: not offering an address that is in use without a lease");
                }
                Ok(false) => return answer,
                Err(error) => {
                    self.task
                        .failed(format_args!("cannot ping {address} before offering it: {error}"));
                    return answer;
                }
            }
        }
        Answer::Silence("the addresses that were tried are in use; the client's next request tries others")
    }

    /// Whether the former cluster of a recovery may have leased an address to another client.
    fn may_have_lost_lease(&self, address: Ipv4Addr, request: &Request) -> bool {
        let reader = &self.context.reader;
        let Some(last) = reader.read(recovery::last) else {
            return false;
        };
        self.context.proposer.now().since(last.in_service) < u64::from(self.lease_s(address)) * 1000
            && reader.read(|view| {
                let is_own = leases::get(view, address.into())?.is_some_and(|lease| {
                    lease.client == Some(request.client) && lease.modified > last.revision
                });
                Ok(!is_own && registry::by_address(view, address.into())?.is_none())
            })
    }

    /// The answer to a request; `Err` says why there is none.
    async fn reply(
        &self,
        request: &Request,
        link: &Link,
        known: Option<&Registered>,
    ) -> Result<Reply, String> {
        let client = request.client;
        let give = |kind, given: &Assignment| {
            let mut reply = Reply::new(request, link, kind);
            reply.message.set_yiaddr(given.address);
            reply.set(code::LEASE_TIME, self.lease_s(given.address).to_be_bytes());
            Ok(self.configured(reply, (request, link, known), given.address, Some(given.subnet)))
        };
        match self.decide_and_probe(request, link, known).await {
            Answer::Silence(why) => Err(why.to_owned()),
            Answer::Nothing(why) => {
                self.task.failed(format_args!(
                    "cannot assign an address to {client} in the subnet that contains {}: {why}",
                    link.place
                ));
                Err(why.to_owned())
            }
            Answer::Offer(given) => {
                self.offers.add(given.address, client, given.subnet.net);
                give(MessageType::Offer, &given)
            }
            Answer::Acknowledge(given) if request.is_bootp => {
                let mut reply = give(MessageType::Ack, &given)?.into_bootp();
                reply.message.set_siaddr(link.server);
                Ok(reply)
            }
            Answer::Acknowledge(given) => give(MessageType::Ack, &given),
            Answer::Lease(given) => match self.propose(self.take(request, &given)).await? {
                Ok(()) => give(MessageType::Ack, &given),
                Err(refusal) => Ok(Reply::refusal(request, link, &refusal)),
            },
            Answer::Refuse(why) => Ok(Reply::refusal(request, link, why)),
            Answer::Inform(subnet) => {
                let reply = Reply::new(request, link, MessageType::Ack);
                Ok(self.configured(reply, (request, link, known), request.message.ciaddr(), subnet))
            }
            Answer::Release(address) => {
                let address = address.into();
                let _ = self.propose(Command::Release { address, client }).await?;
                Err("the client released its address".to_owned())
            }
            Answer::Decline(address) => {
                tracing::warn!(%client, %address, "DHCP: the client declined an address that is already in use");
                let _ = self.propose(self.declines.add(address, client)).await?;
                Err("the client declined its address".to_owned())
            }
        }
    }

    fn network(&self, address: Ipv4Addr) -> Option<networks::Spec> {
        self.context
            .reader
            .read(|view| networks::containing(view, address.into()))
    }

    fn lease_s(&self, address: Ipv4Addr) -> u32 {
        self.network(address)
            .and_then(|network| network.lease_s)
            .unwrap_or(self.config.lease_s)
    }

    /// The command that leases an address to the client.
    fn take(&self, request: &Request, given: &Assignment) -> Command {
        let (address, client, host) = (given.address.into(), request.client, request.host());
        // Longer than the duration that the client gets, so that the two clocks need not agree.
        let duration_ms = u64::from(self.lease_s(given.address)) * 1000 + 60_000;
        match self.context.reader.read(system::gate).feature_level >= leases::HOSTS_FEATURE_LEVEL {
            true => Command::Exchange {
                address,
                client,
                host,
                duration_ms,
                cidr: given.subnet.net.into(),
            },
            false => Command::Take {
                address,
                client,
                host,
                duration_ms,
            },
        }
    }

    /// A proxy reply: a boot file and no address.
    fn proxy(&self, request: &Request, link: &Link) -> Result<Reply, String> {
        let kind =
            match request.kind {
                MessageType::Discover => MessageType::Offer,
                MessageType::Request if request.server().is_none_or(|server| server == link.identifier) => {
                    MessageType::Ack
                }
                _ => return Err(
                    "request ignored: it is for the main DHCP server, and this server is in proxy DHCP mode"
                        .to_owned(),
                ),
            };
        let firmware = Firmware::of(request)
            .ok_or("request ignored: in proxy DHCP mode, this server answers only network boot requests")?;
        let mut reply = Reply::new(request, link, kind);
        reply.message.set_ciaddr(request.message.ciaddr());
        // Boot server discovery is off (RFC 4578 and PXE 2.1, 2.4.4): the firmware needs only the file name.
        reply.set(code::VENDOR_OPTIONS, [6, 1, 8, 255]);
        reply.set(code::VENDOR_CLASS, "PXEClient");
        firmware.lead(&mut reply, link.server, self.http_port, &self.loaders);
        Ok(reply)
    }

    /// Adds what the client needs besides its address; the most important first, since not all may fit.
    fn configured(
        &self,
        mut reply: Reply,
        (request, link, known): (&Request, &Link, Option<&Registered>),
        address: Ipv4Addr,
        subnet: Option<Subnet>,
    ) -> Reply {
        if reply.kind == MessageType::Ack {
            reply.message.set_ciaddr(request.message.ciaddr());
        }
        if let Some(subnet) = subnet {
            reply.set(code::NETMASK, subnet.net.netmask().octets());
        }
        if let Some(router) = subnet.and_then(|subnet| subnet.router) {
            reply.set(code::ROUTER, router.octets());
        }
        if !self.config.dns.is_empty() {
            reply.set(
                code::DNS,
                Vec::from_iter(self.config.dns.iter().flat_map(Ipv4Addr::octets)),
            );
        }
        let firmware = Firmware::of(request);
        if let Some(firmware) = firmware {
            firmware.lead(&mut reply, link.server, self.http_port, &self.loaders);
        }
        if let Some(name) = known.and_then(|known| known.name.as_deref()) {
            reply.set(code::HOST_NAME, name);
        }
        for (code, value) in self.rules.of(address, known, self.network(address).as_ref()) {
            // Firmware boots what the cluster says.
            let is_for_booting = [
                code::VENDOR_OPTIONS,
                code::VENDOR_CLASS,
                code::TFTP_SERVER,
                code::BOOT_FILE,
            ]
            .contains(&code);
            if request.asks_for(code) && !(is_for_booting && firmware.is_some()) {
                reply.set(code, value);
            }
        }
        reply
    }

    /// Records in the log that a machine boots.
    fn note(&self, request: &Request, known: Option<&Registered>, reply: &Reply) {
        if reply.kind == MessageType::Ack && Firmware::of(request).is_some() {
            let seen = Observation {
                serial: known.map(|known| known.machine.serial.0.clone()),
                mac: Some(request.client),
                text: request.host().unwrap_or_default(),
                address: Some(reply.message.yiaddr().into()),
            };
            note(&self.context, &self.allowance, Stage::Address, seen);
        }
    }

    /// Proposes a command; the inner error is its refusal. A command that would change nothing is not proposed.
    async fn propose(&self, command: leases::Command) -> Result<Result<(), String>, String> {
        let address = command.address();
        let command = onward_statemachine::Command::Leases(command);
        let now = self.context.proposer.now();
        let outcome = self
            .context
            .reader
            .read(|view| Ok(rehearse(view, now, &self.actor, &command)));
        match outcome {
            Ok(events) if events.is_empty() => return Ok(Ok(())),
            Err(Stop::Refuse(refusal)) => return Ok(Err(refusal.to_string())),
            _ => {}
        }
        if !self.allowance.take(Bucket::Lease(address), now) {
            return Err(format!(
                "rate limit exceeded: {address} was leased and released too often"
            ));
        }
        let proposal = Proposal::new(self.actor.clone(), command);
        match self.context.proposer.propose(proposal, PROPOSE_MS).await {
            Ok(Outcome::Accepted { .. }) => Ok(Ok(())),
            Ok(Outcome::Refused { refusal, .. }) => Ok(Err(refusal.to_string())),
            Err(error) => {
                self.task.failed(format_args!("cannot record a lease: {error}"));
                Err(error.to_string())
            }
        }
    }
}
