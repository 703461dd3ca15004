//! Tells other servers that a zone has changed (RFC 1996), so that they ask for it at once. The leader does.

use domain::base::iana::{Opcode, Rcode, Rtype};
use domain::base::message_builder::MessageBuilder;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_servers_dns::{Server, domain};
use onward_statemachine::dns::zones::{self, Name};
use onward_statemachine::machines::registry;
use onward_statemachine::services::catalog;
use onward_statemachine::{Fault, Revision, View, every};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// The minimum interval between notifications for a zone that keeps changing.
const PAUSE: Duration = Duration::from_millis(200);
/// The delays after which a change is announced again. A secondary may have queried a server that had not applied the change yet,
/// and NSD drops a NOTIFY that arrives during a transfer. Either would leave it stale until the zone's refresh interval.
const REPEATS: [Duration; 3] = [
    Duration::from_secs(2),
    Duration::from_secs(8),
    Duration::from_secs(30),
];
/// The first timeout for a server's acknowledgement; it doubles with each retry.
const ANSWER: Duration = Duration::from_secs(1);
const TRIES: u32 = 5;
/// The most messages under way.
const AT_ONCE: usize = 100;
/// The minimum interval between notifications for the names of services, which change often: their TTL.
const SERVICES_PAUSE: Duration = Duration::from_secs(onward_servers_dns::TTL_SECONDS as u64);
/// How many rows are read at once.
const PAGE: usize = 10_000;

/// Why a secondary did not take the last NOTIFY of a zone.
type Failures = Arc<Mutex<BTreeMap<(SocketAddr, Name), String>>>;

/// Sends NOTIFY for each zone whose serial has changed.
pub struct Notifier {
    secondaries: Vec<Server>,
    /// The zone of services and machines.
    own: Name,
    slots: Arc<Semaphore>,
    failures: Failures,
    /// The serials last notified to the secondaries, and the revision at which they were read.
    serials: HashMap<Name, u32>,
    revision: Option<Revision>,
    /// The last [`fingerprint`], with its time and revision.
    services: Option<(u32, Instant, Revision)>,
    /// For the zones that changed recently: when to send the next NOTIFY, and the delays of the ones after it.
    pending: HashMap<Name, (Instant, &'static [Duration])>,
}

impl Notifier {
    pub fn new(secondaries: Vec<Server>, own: Name) -> Self {
        Notifier {
            secondaries,
            own,
            slots: Arc::new(Semaphore::new(AT_ONCE)),
            failures: Failures::default(),
            serials: HashMap::new(),
            revision: None,
            services: None,
            pending: HashMap::new(),
        }
    }

    /// Schedules a NOTIFY for each zone whose serial has changed.
    fn find_changes(&mut self, pass: &Pass) {
        let applied = pass.status.applied;
        let is_current = |&(_, at, revision): &(u32, Instant, Revision)| {
            revision == applied || at.elapsed() < SERVICES_PAUSE
        };
        let services = match self.services.filter(is_current) {
            Some(_) if self.revision == Some(applied) => return,
            Some(services) => services,
            None => (pass.read(fingerprint), Instant::now(), applied),
        };
        let mut serials = pass.read(serials);
        serials.insert(self.own.clone(), services.0);
        self.pending.retain(|zone, _| serials.contains_key(zone));
        for (zone, serial) in &serials {
            if self.serials.get(zone) != Some(serial) {
                self.pending.insert(zone.clone(), (Instant::now(), &REPEATS));
            }
        }
        (self.serials, self.revision, self.services) = (serials, Some(applied), Some(services));
    }

    /// Returns the zones whose NOTIFY is due, and schedules their repetition.
    fn take_due(&mut self, now: Instant) -> Vec<Name> {
        let mut due = Vec::new();
        self.pending.retain(|zone, (at, delays)| {
            if *at > now {
                return true;
            }
            due.push(zone.clone());
            let Some((delay, later)) = delays.split_first() else {
                return false;
            };
            (*at, *delays) = (now + *delay, later);
            true
        });
        due
    }

    /// An alarm for each secondary that took the NOTIFY of no zone lately. One that has only some zones refuses the others.
    fn alarms(&self) -> Vec<SiteAlarm> {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.retain(|(_, zone), _| self.serials.contains_key(zone));
        let alarm = |Server(secondary): &Server| {
            let mut own = failures.iter().filter(|((to, _), _)| to == secondary);
            let (_, why) = own.next().filter(|_| own.count() + 1 == self.serials.len())?;
            Some(SiteAlarm::NotifyRefused {
                server: *secondary,
                error: why.clone(),
            })
        };
        self.secondaries.iter().filter_map(alarm).collect()
    }
}

impl Applier for Notifier {
    const NAME: &'static str = "zone notifications";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        pass.set_alarms(self.alarms());
        self.find_changes(pass);
        for zone in self.take_due(Instant::now()) {
            for secondary in &self.secondaries {
                let slots = Arc::clone(&self.slots);
                let failures = Arc::clone(&self.failures);
                let sending = tell(zone.clone(), secondary.0, pass.clone(), failures);
                tokio::spawn(async move {
                    let _slot = slots.acquire().await;
                    sending.await;
                });
            }
        }
        Ok(Next::new("waiting for changes").or_after_change(PAUSE))
    }

    /// A new leader sends NOTIFY for all zones: the previous one may have died before it did.
    fn step_down(&mut self) {
        self.serials.clear();
        self.pending.clear();
        self.services = None;
    }
}

fn serials(view: &dyn View) -> Result<HashMap<Name, u32>, Fault> {
    every(|after| zones::list(view, after, PAGE))
        .filter(|zone| !zone.as_ref().is_ok_and(|(name, _)| name.out_of_view().is_some()))
        .map(|zone| zone.map(|(name, zone)| (name, zone.serial())))
        .collect()
}

/// A hash that changes whenever a name of a service or a machine resolves differently.
fn fingerprint(view: &dyn View) -> Result<u32, Fault> {
    let mut hasher = DefaultHasher::new();
    for service in every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE)) {
        let (name, service) = service?;
        (name, service.modified).hash(&mut hasher);
    }
    let machines = registry::Selector::default();
    for machine in every(|after| registry::list(view, &machines, after, PAGE)) {
        let machine = machine?;
        (&machine.serial.0, registry::host_name(view, &machine.serial)?).hash(&mut hasher);
        registry::ips(view, &machine)?.hash(&mut hasher);
    }
    Ok(hasher.finish() as u32)
}

async fn tell(zone: Name, target: SocketAddr, pass: Pass, failures: Failures) {
    let failures = || failures.lock().unwrap_or_else(PoisonError::into_inner);
    let mut wait = ANSWER;
    let mut why = String::new();
    for _ in 0..TRIES {
        match timeout(wait, ask(&zone, target)).await {
            Ok(Ok(Rcode::NOERROR)) => return drop(failures().remove(&(target, zone))),
            Ok(Ok(code)) => {
                why = format!("response code {code}");
                break;
            }
            Ok(Err(error)) => {
                why = error.to_string();
                sleep(wait).await;
            }
            Err(_) => "no response".clone_into(&mut why),
        }
        wait *= 2;
    }
    pass.failed(format_args!(
        "cannot send NOTIFY for zone {zone} to {target}: {why}"
    ));
    failures().insert((target, zone), why);
}

async fn ask(zone: &Name, target: SocketAddr) -> io::Result<Rcode> {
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
        if length >= 4 && answer[..2] == id.to_be_bytes() {
            return Ok(Rcode::masked_from_int(answer[3]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_node::testing::services::{instance, propose};

    #[tokio::test]
    async fn a_change_within_the_pause_is_told_after_it_though_the_log_stands_still() {
        let node = SingleNode::newest();
        let secondary = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let address = secondary.local_addr().expect("it is bound");
        let mut notifier = Notifier::new(vec![Server(address)], "own".parse().expect("a name"));
        node.run_once(&mut notifier).await.expect("a pass");
        let mut message = [0; 512];
        let length = secondary.recv(&mut message).await.expect("a message");
        assert_eq!(
            (message[2] >> 3, &message[12..length]),
            (4, &b"\x03own\0\0\x06\0\x01"[..])
        );

        let before = notifier.serials.clone();
        let registrations = vec![instance("web", "a")];
        propose(&node, catalog::Command::Register { registrations });
        node.run_once(&mut notifier).await.expect("a pass");
        notifier.services.as_mut().expect("they were read").1 -= SERVICES_PAUSE;
        node.run_once(&mut notifier).await.expect("a pass");
        assert_ne!(notifier.serials, before);
    }

    #[tokio::test]
    async fn a_change_is_announced_again_a_limited_number_of_times() {
        let node = SingleNode::newest();
        let zone: Name = "own".parse().expect("a name");
        let mut notifier = Notifier::new(Vec::new(), zone.clone());
        node.run_once(&mut notifier).await.expect("a pass");
        let mut now = notifier.pending[&zone].0 - REPEATS[0];
        for delay in REPEATS {
            assert_eq!(notifier.take_due(now + delay / 2), []);
            now += delay;
            assert_eq!(notifier.take_due(now), std::slice::from_ref(&zone));
        }
        assert!(notifier.pending.is_empty());
    }
}
