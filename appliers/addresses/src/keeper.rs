//! Holds the service addresses of one server.

use crate::announce::announce;
use crate::kernel::{Interface, Kernel};
use crate::role::{Role, role};
use crate::{CONFIRM_MAX, IDLE_INTERVAL, INTERVAL};
use onward_node::applier::{self, Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Freshness, NodeContext, Proposal};
use onward_statemachine::services::addresses::{self, Command, Holder, Mode, ServiceAddress, Spec};
use onward_statemachine::{Actor, Command as AnyCommand, NodeId, Revision};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// The part of [`CONFIRM_MAX`] that the read may take.
const READ_MAX: Duration = Duration::from_millis(750);
/// How long a server counts as unable to serve an address after the kernel has refused it.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);
/// Announcements are repeated at growing intervals up to this one, because they can be lost.
const ANNOUNCE_INTERVAL_MAX: Duration = Duration::from_secs(16);
const HANDOVER_MS: u64 = 1_000;

/// The sockets of a server on service addresses.
pub trait AddressSockets: Send + 'static {
    /// Listens on exactly these addresses, whether or not the host has them now. Returns why some cannot be served.
    fn open(&mut self, specs: &[&Spec]) -> BTreeMap<IpAddr, String>;
}

/// Holds addresses until `stop`, and then hands them over.
pub async fn keep(ports: impl AddressSockets, context: NodeContext, stop: CancellationToken) {
    let keeper = Arc::new(Mutex::new(Keeper {
        node: context.cluster.status().node,
        ports: Box::new(ports),
        kernel: Kernel::default(),
        addresses: BTreeMap::new(),
        proposing: None,
    }));
    stop.run_until_cancelled(applier::drive(Shared(keeper.clone()), context.clone()))
        .await;
    keeper.lock().await.hand_over(&context).await;
}

struct Shared(Arc<Mutex<Keeper>>);

impl Applier for Shared {
    const NAME: &'static str = "service addresses";
    const ACTOR: &'static str = "applier:addresses@{node}";
    const SCOPE: Scope = Scope::ActiveSite;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = INTERVAL;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        Ok(self.0.lock().await.run_once(pass).await)
    }
}

struct Keeper {
    node: NodeId,
    ports: Box<dyn AddressSockets>,
    kernel: Kernel,
    addresses: BTreeMap<IpAddr, Local>,
    /// Proposals run in the background, because routed addresses must be renewed without a leader.
    proposing: Option<JoinHandle<()>>,
}

/// This server's state for one address.
struct Local {
    /// Identifies this process as a holder. It changes with each release, whose outcome may remain unknown.
    run: u64,
    /// The revision of the last change of the holder, and when this process first saw it.
    holder_seen: (Revision, Instant),
    held: Option<Holding>,
    failure: Option<(Instant, String)>,
}

struct Holding {
    interface: u32,
    announce_at: Instant,
    announce_interval: Duration,
}

fn new_run() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().1 | 1
}

impl Keeper {
    async fn run_once(&mut self, pass: &Pass) -> Next {
        let rows = pass.read(addresses::all);
        let deleted = self
            .addresses
            .keys()
            .filter(|address| rows.iter().all(|row| row.spec.address != **address));
        for address in Vec::from_iter(deleted.copied()) {
            self.remove_if_held(address).await;
            self.addresses.remove(&address);
        }
        let specs = rows.iter().map(|row| &row.spec);
        let selected = Vec::from_iter(
            specs.filter(|spec| pass.read(|view| addresses::is_selected(view, spec, self.node))),
        );
        let mut closed = self.ports.open(&selected);
        let (mut commands, mut floating) = (Vec::new(), Vec::new());
        for row in &rows {
            let address = row.spec.address;
            self.observe(row);
            let mut interface = None;
            if selected.contains(&&row.spec) {
                let probed = self.probe(&row.spec, closed.remove(&address)).await;
                commands.extend(self.report(row, probed.as_ref().err().cloned()));
                interface = probed.ok();
            }
            match (row.spec.mode, interface) {
                (Mode::Routed, Some(interface)) => self.renew(address, &interface).await,
                (Mode::Routed, None) => self.remove_if_held(address).await,
                (Mode::Floating, Some(interface)) if self.role(row, true) == Role::Hold => {
                    floating.push((address, interface));
                }
                (Mode::Floating, interface) => {
                    commands.extend(self.change_role(row, interface.is_some()).await);
                }
            }
        }
        self.renew_floating(pass, floating).await;
        self.propose(pass, commands);
        if rows.is_empty() {
            return Next::new("no service addresses").after(IDLE_INTERVAL);
        }
        let held = self
            .addresses
            .values()
            .filter(|local| local.held.is_some())
            .count();
        Next::new(format!("holding {held} of {} service addresses", rows.len()))
    }

    fn observe(&mut self, row: &ServiceAddress) {
        let holder_seen = (row.holder_changed, Instant::now());
        let local = self.addresses.entry(row.spec.address).or_insert_with(|| Local {
            run: new_run(),
            holder_seen,
            held: None,
            failure: None,
        });
        if local.holder_seen.0 != row.holder_changed {
            local.holder_seen = holder_seen;
        }
    }

    fn local(&mut self, address: IpAddr) -> &mut Local {
        self.addresses
            .get_mut(&address)
            .expect("the address was observed")
    }

    /// The interface for an address, or why this server cannot serve it.
    async fn probe(&mut self, spec: &Spec, closed_port: Option<String>) -> Result<Interface, String> {
        let failure = self.local(spec.address).failure.clone();
        let failure = failure
            .filter(|(at, _)| at.elapsed() < FAILURE_PAUSE)
            .map(|(_, text)| text);
        match closed_port.or(failure) {
            Some(problem) => Err(problem),
            None => self.kernel.probe(spec).await,
        }
    }

    fn report(&self, row: &ServiceAddress, problem: Option<String>) -> Option<Command> {
        let (address, node) = (row.spec.address, self.node);
        let problem =
            problem.map(|text| text[..text.floor_char_boundary(addresses::PROBLEM_BYTES_MAX)].to_owned());
        (row.reports.get(&node) != Some(&problem)).then_some(Command::Report {
            address,
            node,
            problem,
        })
    }

    fn role(&mut self, row: &ServiceAddress, is_able: bool) -> Role {
        let node = self.node;
        let local = self.local(row.spec.address);
        role(
            row.holder,
            (node, local.run),
            is_able,
            local.holder_seen.1.elapsed(),
        )
    }

    /// Acts on a floating address that this server must not hold now.
    async fn change_role(&mut self, row: &ServiceAddress, is_able: bool) -> Option<Command> {
        let (address, after) = (row.spec.address, row.holder_changed);
        self.remove_if_held(address).await;
        let holder = match self.role(row, is_able) {
            Role::Standby | Role::Hold => return None,
            Role::Activate => Holder::Active {
                node: self.node,
                run: self.local(address).run,
            },
            Role::Release => {
                self.local(address).run = new_run();
                // An earlier process may have added the address.
                self.kernel.remove(address).await.ok()?;
                Holder::Released
            }
        };
        Some(Command::SetHolder {
            address,
            holder,
            after,
        })
    }

    /// Renews the addresses that the leader confirms. The others expire.
    async fn renew_floating(&mut self, pass: &Pass, floating: Vec<(IpAddr, Interface)>) {
        let started = Instant::now();
        if floating.is_empty()
            || !matches!(
                timeout(READ_MAX, pass.context.reader.barrier(Freshness::Linearizable)).await,
                Ok(Ok(_))
            )
        {
            return;
        }
        for (address, interface) in floating {
            let row = pass.read(|view| addresses::get(view, address));
            if row.is_none_or(|row| self.role(&row, true) != Role::Hold) || started.elapsed() > CONFIRM_MAX {
                continue;
            }
            self.renew(address, &interface).await;
            if started.elapsed() > CONFIRM_MAX {
                // The process was paused between the check and the renewal.
                self.remove_if_held(address).await;
            }
            self.announce_if_due(pass, address, &interface);
        }
    }

    fn announce_if_due(&mut self, pass: &Pass, address: IpAddr, interface: &Interface) {
        let Some(held) = self
            .local(address)
            .held
            .as_mut()
            .filter(|held| held.announce_at <= Instant::now())
        else {
            return;
        };
        held.announce_at = Instant::now() + held.announce_interval;
        held.announce_interval = ANNOUNCE_INTERVAL_MAX.min(held.announce_interval * 2);
        if let Err(error) = announce(address, interface) {
            pass.failed(format_args!(
                "cannot announce {address} on {}: {error}",
                interface.name
            ));
        }
    }

    async fn renew(&mut self, address: IpAddr, interface: &Interface) {
        if self
            .local(address)
            .held
            .as_ref()
            .is_some_and(|held| held.interface != interface.index())
        {
            self.remove_if_held(address).await;
        }
        let renewed = self.kernel.renew(address, interface).await;
        let local = self.local(address);
        match renewed {
            Err(error) => local.failure = Some((Instant::now(), error)),
            Ok(()) if local.held.is_none() => {
                tracing::info!(%address, interface = interface.name, "holding a service address");
                local.held = Some(Holding {
                    interface: interface.index(),
                    announce_at: Instant::now(),
                    announce_interval: INTERVAL,
                });
            }
            Ok(()) => {}
        }
    }

    async fn remove_if_held(&mut self, address: IpAddr) {
        if self.local(address).held.take().is_some() {
            match self.kernel.remove(address).await {
                Ok(()) => tracing::info!(%address, "removed a service address"),
                Err(error) => {
                    tracing::warn!(%address, error, "cannot remove a service address; it will expire");
                }
            }
        }
    }

    /// A refusal means that the commands are outdated, and the next pass makes new ones.
    fn propose(&mut self, pass: &Pass, commands: Vec<Command>) {
        if commands.is_empty() || self.proposing.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        let pass = pass.clone();
        self.proposing = Some(tokio::spawn(async move {
            if let Err(error) = pass.propose(batch(commands)).await {
                pass.failed(error);
            }
        }));
    }

    /// Removes all addresses, and lets other servers take over without waiting.
    async fn hand_over(&mut self, context: &NodeContext) {
        self.proposing.iter().for_each(JoinHandle::abort);
        let mut commands = Vec::new();
        for row in context.reader.read(addresses::all) {
            self.observe(&row);
            self.remove_if_held(row.spec.address).await;
            commands.extend(self.report(&row, Some("the server was stopped".to_owned())));
            commands.extend(self.change_role(&row, false).await);
        }
        if commands.is_empty() {
            return;
        }
        let actor = Actor::new(&Shared::ACTOR.replace("{node}", &self.node.to_string()));
        if let Err(error) = context
            .proposer
            .propose(Proposal::new(actor, batch(commands)), HANDOVER_MS)
            .await
        {
            tracing::info!(%error, "cannot hand over the service addresses; other servers take over after a timeout");
        }
    }
}

fn batch(commands: Vec<Command>) -> AnyCommand {
    AnyCommand::Batch(commands.into_iter().map(AnyCommand::ServiceAddresses).collect())
}
