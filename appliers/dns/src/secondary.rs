//! Secondary zones: refreshed as often as their start of authority says, and at once when their primaries report a
//! change. The leader refreshes them; so does a node that receives a NOTIFY.

use domain::base::Rtype;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_servers_dns::client::Conversation;
use onward_servers_dns::tsig::Keys;
use onward_servers_dns::{Notifications, Queries, data_of, name_of, one, ttl_of_signature};
use onward_statemachine::dns::zones::{self, Command, Data, Name, Node, Origin, RrsetKey, Set, Zone, kind};
use onward_statemachine::{Command as AnyCommand, Outcome, Revision};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The shortest time between two refreshes of a zone, whatever its start of authority says, and before there is one.
const REFRESH_MIN: Duration = Duration::from_secs(5);
/// How long the transfer of a whole zone may take.
const PATIENCE: Duration = Duration::from_secs(3600);
/// The most bytes of the data of a zone.
const BYTES_MAX: usize = 1 << 30;
/// The most bytes of data in one command.
const COMMAND_BYTES: usize = 3 << 20;

/// Refreshes the zones that have a primary elsewhere.
pub struct SecondaryZones {
    keys: Keys,
    notifications: Arc<Notifications>,
    /// When each zone is due, and for which servers and key that was decided.
    due: HashMap<Name, (Instant, Origin)>,
}

impl SecondaryZones {
    /// For the DNS server of this node.
    pub fn new(server: &Queries) -> Self {
        SecondaryZones {
            keys: server.keys(),
            notifications: server.notifications(),
            due: HashMap::new(),
        }
    }
}

impl Applier for SecondaryZones {
    const NAME: &'static str = "secondary zones";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(60);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (notified, origins) = (self.notifications.take(), pass.read(zones::origins));
        self.due
            .retain(|zone, _| pass.leads() && origins.iter().any(|(name, _)| name == zone));
        let refresh = Refresh {
            pass,
            keys: &self.keys,
        };
        for (zone, origin) in origins {
            let planned = self
                .due
                .get(&zone)
                .filter(|(_, known)| (&known.servers, &known.key) == (&origin.servers, &origin.key));
            let is_due = planned.is_none_or(|(at, _)| *at <= Instant::now());
            if !(notified.contains(&zone) || pass.leads() && is_due) {
                continue;
            }
            pass.set_state(format!("refreshes zone {zone}"));
            let wait = match refresh.look(&zone, &origin).await {
                Ok(wait) => wait,
                Err(error) => {
                    pass.failed(format_args!("zone {zone} could not be copied: {error}"));
                    refresh.expire(&zone, &origin).await;
                    refresh.times(&zone).1
                }
            };
            self.due
                .insert(zone, (Instant::now() + wait.max(REFRESH_MIN), origin));
        }
        Ok(Next::new("waits until a zone is due"))
    }

    async fn woken(&mut self) {
        self.notifications.wait().await;
    }
}

/// The transfers of one pass.
struct Refresh<'a> {
    pass: &'a Pass,
    keys: &'a Keys,
}

type Record = (RrsetKey, u32, Vec<u8>);

/// The result of a zone transfer.
enum Transfer {
    Nothing,
    /// The start of authority, and all other records.
    Whole(Set, Vec<Record>),
    /// The new start of authority, and the removed and added records, in order.
    Changes(Set, Vec<(bool, Record)>),
}

impl Refresh<'_> {
    /// The refresh and retry intervals of a zone.
    fn times(&self, zone: &Name) -> (Duration, Duration) {
        let current = self.pass.read(|view| zones::get(view, zone));
        let times = current.and_then(|current| current.times());
        times.map_or((REFRESH_MIN, REFRESH_MIN), |[refresh, retry, _]| {
            (
                Duration::from_secs(refresh.into()),
                Duration::from_secs(retry.into()),
            )
        })
    }

    /// Transfers any changes, and returns the time until the next refresh.
    async fn look(&self, zone: &Name, origin: &Origin) -> Result<Duration, String> {
        let mut errors = Vec::new();
        for server in &origin.servers {
            match timeout(PATIENCE, self.copy(zone, origin, *server)).await {
                Ok(Ok(())) => return Ok(self.times(zone).0),
                Ok(Err(error)) => errors.push(format!("{server}: {error}")),
                Err(_) => errors.push(format!("{server}: it takes too long")),
            }
        }
        Err(errors.join("; "))
    }

    async fn copy(&self, zone: &Name, origin: &Origin, server: SocketAddr) -> Result<(), String> {
        let key = match &origin.key {
            Some(name) => Some(
                self.keys
                    .find(name)
                    .ok_or_else(|| format!("this server has no key {name}"))?,
            ),
            None => None,
        };
        let current = self.pass.read(|view| zones::get(view, zone));
        let soa = current.as_ref().map(|current| &current.soa);
        let kind = if soa.is_some() { Rtype::IXFR } else { Rtype::AXFR };
        let asked = Conversation::ask(server, zone, kind, soa, key).await;
        let mut asked = asked.map_err(|error| error.to_string())?;
        let news = read(&mut asked, zone, current.as_ref().map(Zone::serial)).await;
        let news = news.map_err(|error| error.to_string())?;
        asked.done().map_err(|error| error.to_string())?;
        match news {
            Transfer::Nothing => self.checked(zone, origin, current.as_ref()).await,
            Transfer::Whole(soa, records) => self.replace(zone, soa, sets(records)).await,
            Transfer::Changes(soa, changes) => {
                let Some(current) = current else {
                    return Err("it sent changes of what is not here".to_owned());
                };
                let sets = self.changed(zone, &current, changes);
                let command = Command::Copy {
                    zone: zone.clone(),
                    soa,
                    base: Some(current.serial()),
                    sets,
                };
                self.propose(command).await.map(drop)
            }
        }
    }

    /// Notes now and then that nothing changed.
    async fn checked(&self, zone: &Name, origin: &Origin, current: Option<&Zone>) -> Result<(), String> {
        let now = self.pass.now();
        match current.is_some_and(|current| zones::is_check_due(current, origin, now)) {
            true => self
                .propose(Command::Checked { zone: zone.clone() })
                .await
                .map(drop),
            false => Ok(()),
        }
    }

    /// Expires a zone that no primary confirms any more, so that it is no longer served.
    async fn expire(&self, zone: &Name, origin: &Origin) {
        let current = self.pass.read(|view| zones::get(view, zone));
        let now = self.pass.now();
        let is_over = |current: Zone| !current.is_expired && zones::is_over(&current, origin, now);
        if current.is_some_and(is_over)
            && let Err(error) = self.propose(Command::Expire { zone: zone.clone() }).await
        {
            tracing::debug!(%zone, %error, "a copied zone is gone by for a little longer");
        }
    }

    /// Applies changes to the sets that are there.
    fn changed(&self, zone: &Name, current: &Zone, changes: Vec<(bool, Record)>) -> Vec<(RrsetKey, Set)> {
        let content = current.content(zone);
        let mut sets: BTreeMap<RrsetKey, (u32, BTreeSet<Vec<u8>>)> = BTreeMap::new();
        for (is_added, (place, ttl, data)) in changes {
            if !sets.contains_key(&place) {
                let there = self.pass.read(|view| zones::node(view, &content, &place.0));
                let there = match there {
                    Node::Sets(sets) => sets.get(&place.1).cloned(),
                    Node::None | Node::Empty => None,
                };
                let records = there
                    .iter()
                    .flat_map(|set| set.data.iter().map(<[u8]>::to_vec))
                    .collect();
                sets.insert(place.clone(), (there.map_or(ttl, |set| set.ttl), records));
            }
            let Some(set) = sets.get_mut(&place) else {
                continue;
            };
            match is_added {
                true => {
                    set.0 = ttl;
                    set.1.insert(data);
                }
                false => drop(set.1.remove(&data)),
            }
        }
        let whole = |(place, (ttl, records)): (RrsetKey, (u32, BTreeSet<Vec<u8>>))| {
            let set = set(place.1, ttl, records.into_iter().collect());
            (place, set)
        };
        sets.into_iter().map(whole).collect()
    }

    /// Writes a whole zone to the log, in parts if it is large.
    async fn replace(&self, zone: &Name, soa: Set, sets: Vec<(RrsetKey, Set)>) -> Result<(), String> {
        let size = |(_, set): &(RrsetKey, Set)| set.data.iter().map(|data| data.len() + 32).sum::<usize>();
        if sets.iter().map(size).sum::<usize>() <= COMMAND_BYTES {
            let command = Command::Copy {
                zone: zone.clone(),
                soa,
                base: None,
                sets,
            };
            return self.propose(command).await.map(drop);
        }
        let mut load = None;
        for part in zones::parts(sets, COMMAND_BYTES) {
            let command = Command::Stage {
                zone: zone.clone(),
                load,
                sets: part,
            };
            let revision = self.propose(command).await?;
            load = load.or(Some(revision));
        }
        let finish = Command::Finish {
            zone: zone.clone(),
            load: load.unwrap_or_default(),
            soa,
            expect: None,
        };
        self.propose(finish).await.map(drop)
    }

    async fn propose(&self, command: Command) -> Result<Revision, String> {
        match self.pass.propose(AnyCommand::Zones(command)).await {
            Ok(Outcome::Accepted { revision, .. }) => Ok(revision),
            Ok(Outcome::Refused { refusal, .. }) => Err(refusal.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// Records of one name and type as sets.
fn sets(records: Vec<Record>) -> Vec<(RrsetKey, Set)> {
    let mut sets: BTreeMap<RrsetKey, (u32, Vec<Vec<u8>>)> = BTreeMap::new();
    for (place, ttl, data) in records {
        let set = sets.entry(place).or_insert((ttl, Vec::new()));
        set.0 = set.0.min(ttl);
        set.1.push(data);
    }
    let whole = |(place, (ttl, records)): (RrsetKey, (u32, Vec<Vec<u8>>))| {
        let set = set(place.1, ttl, records);
        (place, set)
    };
    sets.into_iter().map(whole).collect()
}

/// Signatures have the TTLs of what they cover, and are kept with the shortest of these.
fn set(kind: u16, ttl: u32, records: Vec<Vec<u8>>) -> Set {
    let own = match kind == kind::RRSIG {
        true => records.iter().filter_map(|data| ttl_of_signature(data)).min(),
        false => None,
    };
    Set {
        ttl: own.unwrap_or(ttl),
        data: Data::new(records),
    }
}

/// The part of a transfer that the next records belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Nothing came yet.
    Start,
    /// The start of authority came, which says nothing of the rest.
    Started,
    /// All of the zone.
    Whole,
    Removed,
    /// The records added with this serial.
    Added(u32),
}

/// Reads a transfer to its end (RFC 5936, 2.2; RFC 1995, 4). `ours` is the serial that we have.
async fn read(asked: &mut Conversation, zone: &Name, ours: Option<u32>) -> io::Result<Transfer> {
    let wrong = |what: &str| io::Error::other(what.to_owned());
    let mut newest = one(0, Vec::new());
    let (mut phase, mut records, mut bytes) = (Phase::Start, Vec::new(), 0);
    loop {
        let message = asked.next().await?;
        for record in message.for_slice().answer().map_err(io::Error::other)? {
            let record = record.map_err(io::Error::other)?;
            let name = name_of(&record.owner()).ok_or_else(|| wrong("a name is broken"))?;
            let data = data_of(&record).ok_or_else(|| wrong("a record is broken"))?;
            let (ttl, kind) = (record.ttl().as_secs(), record.rtype().to_int());
            if !name.is_within(zone) {
                return Err(wrong("it sent records of another zone"));
            }
            bytes += data.len();
            if bytes > BYTES_MAX {
                return Err(wrong("the zone has more than 1 GiB"));
            }
            if kind != kind::SOA {
                phase = match phase {
                    Phase::Start => return Err(wrong("it did not begin with the start of authority")),
                    Phase::Started => Phase::Whole,
                    phase => phase,
                };
                records.push((phase != Phase::Removed, ((name, kind), ttl, data)));
                continue;
            }
            let soa = one(ttl, data);
            let (serial, last) = (zones::serial_of(&soa), zones::serial_of(&newest));
            phase = match phase {
                Phase::Start => {
                    if ours.is_some_and(|ours| !zones::is_newer(serial, ours)) {
                        return Ok(Transfer::Nothing);
                    }
                    newest = soa;
                    Phase::Started
                }
                Phase::Started if serial != last => Phase::Removed,
                Phase::Started | Phase::Whole => {
                    let records = records.into_iter().map(|(_, record)| record);
                    return Ok(Transfer::Whole(newest, records.collect()));
                }
                Phase::Removed => Phase::Added(serial),
                Phase::Added(reached) if reached == last => return Ok(Transfer::Changes(newest, records)),
                Phase::Added(_) => Phase::Removed,
            };
        }
    }
}
