//! DHCPv4 (RFC 2131): addresses for machines, and boot loaders for firmware.
//!
//! A registered machine has its address by the plan, on whichever of its interfaces it asks. Every node answers it alike, from its
//! own replica, with or without a leader. Others get leases out of pools. A lease is acknowledged once it is in the log, so
//! that no two clients are ever given one address, whichever nodes they ask and whoever leads.
//!
//! Relays are answered at their own address, and may select the subnet (RFC 3527, RFC 3011) and override the server
//! identifier (RFC 5107). Clients without an address are answered by broadcast. Beside another server
//! ([`Mode::Proxy`]), only firmware is answered, with a boot file and no address.
//!
//! Limit: [`REQUESTS_MAX`] in flight; more are dropped, and their clients retry.

mod answer;
mod boot;
mod link;
mod offers;
mod pools;
mod request;
mod socket;

use answer::{Answer, Assignment, Terms, answer};
use boot::Firmware;
pub use boot::Loaders;
use dhcproto::Encodable;
use dhcproto::v4::relay::RelayCode;
use dhcproto::v4::{DhcpOption, Flags, Message, MessageType, Opcode, OptionCode};
use link::{Interfaces, Link};
use offers::Offers;
use onward_node::{Listener, NodeContext, Proposal, Task};
use onward_servers_boot::allowance::{Allowance, Bucket};
use onward_servers_boot::progress::{Observation, note};
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::apply::rehearse;
use onward_statemachine::machines::leases::{self, Command};
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::{Actor, Outcome, Stop};
use pools::Pool;
use request::Request;
use serde::{Deserialize, Serialize};
use socket::PacketInfo;
pub use socket::Socket;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The most requests under way.
const REQUESTS_MAX: usize = 4096;
/// The longest request, in bytes.
const REQUEST_BYTES_MAX: usize = 4096;
/// The deadline for committing a DHCP lease: clients retry after 4 s.
const PROPOSE_MS: u64 = 3_000;
/// How long a declined address is quarantined.
const DECLINED_MS: u64 = 24 * 3_600_000;
/// The ports of clients and relays.
const CLIENT_PORT: u16 = 68;
const RELAY_PORT: u16 = 67;
/// The sub-option of option 82 by which a relay asks for replies at its source port.
const SOURCE_PORT: u8 = 19;
/// The port at which firmware repeats its request to a proxy.
const PROXY_PORT: u16 = 4011;

/// The settings of the DHCP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address and port that the DHCP server listens on; `0.0.0.0:67` serves clients on all interfaces.
    pub listen: SocketAddr,
    /// The names of the network interfaces to serve; all by default.
    pub interfaces: Vec<String>,
    /// Whether addresses are given, or only what to load.
    pub mode: Mode,
    /// The address ranges leased to unregistered machines, such as `10.0.0.100-10.0.0.200`. Append `/24 via 10.0.0.1`
    /// if the address plan does not give the subnet and router.
    pub pools: Vec<String>,
    /// The duration of a DHCP lease, in seconds.
    pub lease_s: u32,
    /// The addresses of the DNS servers that are announced to clients.
    pub dns: Vec<Ipv4Addr>,
}

/// The role of the DHCP server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Hands out addresses and boot files.
    #[default]
    Server,
    /// Hands out only boot files, beside another server that assigns the addresses.
    Proxy,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 7467)),
            interfaces: Vec::new(),
            mode: Mode::default(),
            pools: Vec::new(),
            lease_s: 3600,
            dns: Vec::new(),
        }
    }
}

/// Why DHCP is not served.
#[derive(Debug, thiserror::Error)]
pub enum DhcpError {
    #[error("dhcp.pools: {0}")]
    Pool(String),
    #[error("dhcp.lease_s: takes 60 to 2592000")]
    Lease,
    #[error("dhcp.listen: takes an IPv4 address and a port, such as 0.0.0.0:67")]
    Family,
}

impl Config {
    /// The rule that a setting breaks, if one does.
    pub fn check(&self) -> Result<(), DhcpError> {
        for pool in &self.pools {
            pool.parse::<Pool>().map_err(DhcpError::Pool)?;
        }
        if !(60..=2_592_000).contains(&self.lease_s) {
            return Err(DhcpError::Lease);
        }
        self.listen.is_ipv4().then_some(()).ok_or(DhcpError::Family)
    }

    /// Where firmware asks a proxy again; `None` for a server.
    pub fn proxy_listen(&self) -> Option<SocketAddr> {
        (self.mode == Mode::Proxy).then(|| SocketAddr::new(self.listen.ip(), PROXY_PORT))
    }
}

/// Takes a port. To be called within a tokio runtime.
pub fn bind(listen: SocketAddr) -> io::Result<Socket> {
    match listen {
        SocketAddr::V4(listen) => Socket::bind(listen),
        SocketAddr::V6(_) => Err(io::Error::other(DhcpError::Family)),
    }
}

/// Answers by settings that were checked, for as long as it is polled. `http_port` is where this node serves what firmware
/// loads over HTTP.
pub async fn serve(
    listeners: [Listener<Socket>; 2],
    (config, loaders): (Config, Loaders),
    http_port: u16,
    context: NodeContext,
) {
    let task = context
        .tasks
        .add_server("dhcp", listeners.iter().map(Listener::address).collect());
    task.set("answers");
    let server = Arc::new(Server {
        actor: Actor::new("applier:dhcp"),
        pools: config.pools.iter().filter_map(|pool| pool.parse().ok()).collect(),
        config,
        context,
        http_port,
        loaders,
        interfaces: Interfaces::default(),
        offers: Offers::default(),
        uuids: Uuids::default(),
        slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
        allowance: Allowance::default(),
        task,
    });
    let serve = |socket| Arc::clone(&server).serve(socket);
    futures::future::join_all(listeners.iter().map(|listener| listener.with(serve))).await;
}

struct Server {
    actor: Actor,
    config: Config,
    pools: Vec<Pool>,
    context: NodeContext,
    http_port: u16,
    loaders: Loaders,
    interfaces: Interfaces,
    offers: Offers,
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
                    self.task.failed(format_args!("receiving: {error}"));
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let Some(request) = Request::read(&mut bytes[..length]) else {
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
        let Some(link) = Link::of(&request.message, &interface.addresses, packet_info.to) else {
            tracing::warn!(%client, interface = interface.name, "DHCP: the interface has no IPv4 address to answer from");
            return;
        };
        let reply = match self.config.mode {
            Mode::Server => self.reply(request, &link).await,
            Mode::Proxy => self.proxy(request, &link),
        };
        let reply = match reply {
            Ok(reply) => reply,
            Err(why) => {
                tracing::debug!(%client, ?kind, place = %link.place, why, "DHCP: no answer");
                return;
            }
        };
        // Behind a relay that overrides the server identifier, the client gets the relay's address.
        let is_own = |address: &Ipv4Addr| interface.addresses.iter().any(|(own, _)| own == address);
        let own = [link.server, packet_info.to].into_iter().find(is_own);
        let from = own.unwrap_or(interface.addresses[0].0);
        let (to, through) = destination(&reply, &packet_info);
        let answer = reply.opts().msg_type();
        let sent = match reply.to_vec() {
            Ok(bytes) => socket.send(&bytes, to, from, through).await,
            Err(error) => Err(io::Error::other(error)),
        };
        match sent {
            Ok(()) => {
                tracing::info!(%client, ?kind, ?answer, address = %reply.yiaddr(), %to, "DHCP");
                self.note(request, &reply);
            }
            Err(error) => self
                .task
                .failed(format_args!("answering {client} at {to}: {error}")),
        }
    }

    /// Decides a request from the replica's state.
    fn decide(&self, request: &Request, link: &Link) -> Answer {
        let own = self.interfaces.all();
        let own = own.values().flat_map(|interface| &interface.addresses);
        let own: Vec<Ipv4Addr> = own.map(|(address, _)| *address).collect();
        let terms = Terms {
            pools: &self.pools,
            own: &own,
            offered: &|address, client| self.offers.has_other(address, client),
            now: self.context.proposer.now(),
            uuids: &self.uuids,
        };
        self.context
            .reader
            .read(|view| answer(view, &terms, request, link))
    }

    /// The answer to a request; `Err` says why there is none.
    async fn reply(&self, request: &Request, link: &Link) -> Result<Message, String> {
        let client = request.client;
        match self.decide(request, link) {
            Answer::Silence(why) => Err(why.to_owned()),
            Answer::Nothing(why) => {
                self.task
                    .failed(format_args!("no address for {client} at {}: {why}", link.place));
                Err(why.to_owned())
            }
            Answer::Offer(given) => {
                self.offers.add(given.address, client);
                Ok(self.give(request, link, MessageType::Offer, &given))
            }
            Answer::Acknowledge(given) => Ok(self.give(request, link, MessageType::Ack, &given)),
            Answer::Lease(given) => {
                let take = Command::Take {
                    address: given.address.into(),
                    client,
                    host: request.host(),
                    // Longer than the duration that the client gets, so that the two clocks need not agree.
                    duration_ms: u64::from(self.config.lease_s) * 1000 + 60_000,
                };
                match self.propose(take).await? {
                    Ok(()) => Ok(self.give(request, link, MessageType::Ack, &given)),
                    Err(refusal) => Ok(refused(request, link, &refusal)),
                }
            }
            Answer::Refuse(why) => Ok(refused(request, link, why)),
            Answer::Inform => {
                let mut reply = begun(request, link, MessageType::Ack);
                reply.set_ciaddr(request.message.ciaddr());
                self.tell(request, link, &mut reply);
                Ok(reply)
            }
            Answer::Release(address) => {
                let address = address.into();
                let _ = self.propose(Command::Release { address, client }).await?;
                Err("it gave its address back".to_owned())
            }
            Answer::Decline(address) => {
                tracing::warn!(%client, %address, "DHCP: the client found that somebody else uses its address");
                let decline = Command::Decline {
                    address: address.into(),
                    client,
                    duration_ms: DECLINED_MS,
                };
                let _ = self.propose(decline).await?;
                Err("it declined its address".to_owned())
            }
        }
    }

    /// A proxy reply: a boot file and no address.
    fn proxy(&self, request: &Request, link: &Link) -> Result<Message, String> {
        let kind = match request.kind {
            MessageType::Discover => MessageType::Offer,
            MessageType::Request if request.server().is_none_or(|server| server == link.server) => {
                MessageType::Ack
            }
            _ => return Err("it is for the server that has the addresses".to_owned()),
        };
        let firmware = Firmware::of(request.message.opts()).ok_or("it does not boot")?;
        let mut reply = begun(request, link, kind);
        reply.set_ciaddr(request.message.ciaddr());
        // Boot server discovery is off (RFC 4578 and PXE 2.1, 2.4.4): the firmware needs only the file name.
        let options = reply.opts_mut();
        options.insert(DhcpOption::VendorExtensions(vec![6, 1, 8, 255]));
        options.insert(DhcpOption::ClassIdentifier(b"PXEClient".to_vec()));
        firmware.lead(&mut reply, link.server, self.http_port, &self.loaders);
        Ok(reply)
    }

    fn give(&self, request: &Request, link: &Link, kind: MessageType, given: &Assignment) -> Message {
        let mut reply = begun(request, link, kind);
        reply.set_yiaddr(given.address);
        if kind == MessageType::Ack {
            reply.set_ciaddr(request.message.ciaddr());
        }
        let options = reply.opts_mut();
        options.insert(DhcpOption::SubnetMask(given.subnet.net.netmask()));
        if let Some(router) = given.subnet.router {
            options.insert(DhcpOption::Router(vec![router]));
        }
        options.insert(DhcpOption::AddressLeaseTime(self.config.lease_s));
        self.tell(request, link, &mut reply);
        reply
    }

    /// Adds the options that do not depend on the address.
    fn tell(&self, request: &Request, link: &Link, reply: &mut Message) {
        if !self.config.dns.is_empty() {
            let servers = DhcpOption::DomainNameServer(self.config.dns.clone());
            reply.opts_mut().insert(servers);
        }
        if let Some(firmware) = Firmware::of(request.message.opts()) {
            firmware.lead(reply, link.server, self.http_port, &self.loaders);
        }
    }

    /// Records in the log that a machine boots.
    fn note(&self, request: &Request, reply: &Message) {
        let boots = Firmware::of(request.message.opts()).is_some();
        if boots && reply.opts().has_msg_type(MessageType::Ack) {
            let seen = Observation {
                mac: Some(request.client),
                text: request.host().unwrap_or_default(),
                address: Some(reply.yiaddr().into()),
                ..Observation::default()
            };
            note(&self.context, &self.allowance, Stage::Address, seen);
        }
    }

    /// Proposes a command; the inner error is its refusal. A command that would change nothing is not proposed.
    async fn propose(&self, command: leases::Command) -> Result<Result<(), String>, String> {
        let (Command::Take { address, .. }
        | Command::Release { address, .. }
        | Command::Decline { address, .. }) = command;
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
            return Err(format!("{address} was taken and given back too often lately"));
        }
        let proposal = Proposal::new(self.actor.clone(), command);
        match self.context.proposer.propose(proposal, PROPOSE_MS).await {
            Ok(Outcome::Accepted { .. }) => Ok(Ok(())),
            Ok(Outcome::Refused { refusal, .. }) => Ok(Err(refusal.to_string())),
            Err(error) => {
                self.task
                    .failed(format_args!("a lease is not in the log: {error}"));
                Err(error.to_string())
            }
        }
    }
}

/// A reply with the fields that all replies share.
fn begun(request: &Request, link: &Link, kind: MessageType) -> Message {
    let (asked, none) = (&request.message, Ipv4Addr::UNSPECIFIED);
    let mut reply = Message::new_with_id(asked.xid(), none, none, none, asked.giaddr(), asked.chaddr());
    reply.set_opcode(Opcode::BootReply).set_flags(asked.flags());
    let options = reply.opts_mut();
    options.insert(DhcpOption::MessageType(kind));
    options.insert(DhcpOption::ServerIdentifier(link.server));
    // RFC 3046, RFC 6842, and PXE 2.1 for the identity of the machine.
    for code in [
        OptionCode::RelayAgentInformation,
        OptionCode::ClientIdentifier,
        OptionCode::ClientMachineIdentifier,
        OptionCode::SubnetSelection,
    ] {
        if let Some(option) = asked.opts().get(code) {
            options.insert(option.clone());
        }
    }
    reply
}

fn refused(request: &Request, link: &Link, why: &str) -> Message {
    let mut reply = begun(request, link, MessageType::Nak);
    reply.opts_mut().insert(DhcpOption::Message(why.to_owned()));
    if !request.message.giaddr().is_unspecified() {
        // The client may have an address that is wrong: the relay has to broadcast (RFC 2131, 4.3.2).
        reply.set_flags(Flags::default().set_broadcast());
    }
    reply
}

/// The destination of a reply, and the interface to use if no route determines it.
fn destination(reply: &Message, packet_info: &PacketInfo) -> (SocketAddrV4, u32) {
    let (refuses, interface) = (reply.opts().has_msg_type(MessageType::Nak), packet_info.interface);
    if !reply.giaddr().is_unspecified() {
        let port = match reply.opts().get(OptionCode::RelayAgentInformation) {
            // RFC 8357: the relay listens on a non-standard port.
            Some(DhcpOption::RelayAgentInformation(relay))
                if relay.get(RelayCode::from(SOURCE_PORT)).is_some() =>
            {
                packet_info.from
            }
            _ => RELAY_PORT,
        };
        return (SocketAddrV4::new(reply.giaddr(), port), 0);
    }
    match !refuses && !reply.ciaddr().is_unspecified() {
        true => (SocketAddrV4::new(reply.ciaddr(), CLIENT_PORT), 0),
        false => (SocketAddrV4::new(Ipv4Addr::BROADCAST, CLIENT_PORT), interface),
    }
}
