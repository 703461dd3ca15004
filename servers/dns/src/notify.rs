//! Tells other servers that a zone has changed (RFC 1996), so that they ask for it at once. The leader does.

use crate::answer::domain;
use crate::config::Server;
use domain::base::iana::{Opcode, Rtype};
use domain::base::message_builder::MessageBuilder;
use onward_node::{NodeContext, Role, Task};
use onward_statemachine::dns::zones::{self, Name};
use onward_statemachine::machines::registry;
use onward_statemachine::services::catalog;
use onward_statemachine::{Fault, View, every};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// Zones that change again and again are told of once in this time.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a server may take to say that it has heard, at first; twice as long each further time.
const ANSWER: Duration = Duration::from_secs(1);
const TRIES: u32 = 5;
/// The most messages under way.
const AT_ONCE: usize = 100;
/// Names of services change again and again: others are told of them once in this time, which is their TTL.
const SERVICES_PAUSE: Duration = Duration::from_secs(super::TTL_SECONDS as u64);
/// How many rows are read at once.
const PAGE: usize = 10_000;

/// Tells `targets` of changes, as long as this node leads.
pub(crate) async fn run(targets: Vec<Server>, own: Name, context: NodeContext, task: Arc<Task>) {
    if targets.is_empty() {
        return std::future::pending().await;
    }
    let slots = Arc::new(Semaphore::new(AT_ONCE));
    let mut told: Option<HashMap<Name, u32>> = None;
    // Names of services and machines, which are compared less often.
    let mut services = (Instant::now(), 0);
    loop {
        let stamp = context.reader.stamp().applied;
        if context.cluster.status().role == Role::Leader {
            let mut now = context.reader.read(serials);
            if services.1 == 0 || services.0.elapsed() >= SERVICES_PAUSE {
                services = (Instant::now(), context.reader.read(fingerprint));
            }
            now.insert(own.clone(), services.1);
            // A new leader tells of all: the one before may have died over it.
            let before = told.replace(now.clone()).unwrap_or_default();
            for (zone, serial) in now {
                if before.get(&zone) != Some(&serial) {
                    for target in &targets {
                        let (zone, target, task) = (zone.clone(), target.0, Arc::clone(&task));
                        let slots = Arc::clone(&slots);
                        tokio::spawn(async move {
                            let _slot = slots.acquire().await;
                            tell(zone, target, task).await;
                        });
                    }
                }
            }
        } else {
            told = None;
        }
        context.reader.changed(stamp).await;
        sleep(PAUSE).await;
    }
}

fn serials(view: &dyn View) -> Result<HashMap<Name, u32>, Fault> {
    every(|after| zones::list(view, after, PAGE))
        .map(|zone| zone.map(|(name, zone)| (name, zone.serial())))
        .collect()
}

/// Something else whenever a name of a service or a machine leads elsewhere.
fn fingerprint(view: &dyn View) -> Result<u32, Fault> {
    let mut hasher = DefaultHasher::new();
    for service in every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE)) {
        let (name, service) = service?;
        (name, service.modified).hash(&mut hasher);
    }
    let machines = registry::Selector::default();
    for machine in every(|after| registry::list(view, &machines, after, PAGE)) {
        let machine = machine?;
        machine.serial.0.hash(&mut hasher);
        machine.addresses.iter().for_each(|own| own.ip.hash(&mut hasher));
    }
    Ok((hasher.finish() as u32).max(1))
}

async fn tell(zone: Name, target: SocketAddr, task: Arc<Task>) {
    let mut wait = ANSWER;
    let mut why = String::new();
    for _ in 0..TRIES {
        match timeout(wait, ask(&zone, target)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => {
                why = error.to_string();
                sleep(wait).await;
            }
            Err(_) => "it does not answer".clone_into(&mut why),
        }
        wait *= 2;
    }
    task.failed(format_args!(
        "telling {target} that zone {zone} has changed: {why}"
    ));
}

async fn ask(zone: &Name, target: SocketAddr) -> io::Result<()> {
    let any: SocketAddr = match target {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(target).await?;
    let mut message = MessageBuilder::new_vec();
    let header = message.header_mut();
    header.set_random_id();
    header.set_opcode(Opcode::NOTIFY);
    header.set_aa(true);
    let id = header.id();
    let mut message = message.question();
    message
        .push((&domain(zone), Rtype::SOA))
        .map_err(io::Error::other)?;
    socket.send(&message.finish()).await?;
    let mut answer = [0; 512];
    loop {
        let length = socket.recv(&mut answer).await?;
        if length >= 2 && answer[..2] == id.to_be_bytes() {
            return Ok(());
        }
    }
}
