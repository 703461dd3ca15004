//! The lease under which a node relays the responses of a database's primary (docs/design/app-data.md).
//!
//! The leader renews it, or else the nodes of both standbys together. A grantor lets no other member serve until its last grant
//! has expired. A standby can therefore take over long before Patroni has stopped a primary that is cut off.

use super::connect_to_first;
use crate::routes::{Routes, Routing};
use onward_node::{BoxFuture, Members, Stream};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::addons::replication::{MEMBERS, Port, Via};
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The service of the standbys' nodes.
pub const STANDBY_SERVICE: &str = "database-lease";
/// The service of the leader, which accepts a connection with one byte.
pub const LEADER_SERVICE: &str = "database-leader-lease";
/// How long the holder uses a grant, from when it has sent its request.
const VALIDITY: Duration = Duration::from_millis(2500);
/// How long a grantor honors a grant. The difference allows for clocks that run at different rates.
pub const SILENCE: Duration = Duration::from_secs(3);
/// How long responses are held without a lease before their connection is closed. It outlasts an election among the servers.
pub const HOLD: Duration = Duration::from_secs(8);
/// How far ahead the kernel may pass responses without this process. The rest of [`VALIDITY`] allows for late renewals.
pub const DELEGATION_MAX: Duration = Duration::from_millis(1500);
const RENEW_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const TICK: Duration = Duration::from_millis(200);
/// Silence is counted in ticks, so that a grantor does not blame the primary for its own pause.
const SILENT_TICKS: u128 = SILENCE.as_millis() / TICK.as_millis();
const LINE_BYTES_MAX: u64 = 128;

/// One line about a primary. The response is one byte, for yes or no.
pub enum Request {
    Renew(Name),
    /// Whether its node has stopped renewing the lease.
    IsSilent(Name),
}

impl Request {
    pub async fn send(&self, stream: &mut Stream) -> io::Result<bool> {
        let line = match self {
            Request::Renew(member) => format!("renew {member}\n"),
            Request::IsSilent(member) => format!("silent {member}\n"),
        };
        stream.write_all(line.as_bytes()).await?;
        stream.flush().await?;
        Ok(stream.read_u8().await? == 1)
    }

    async fn receive(stream: &mut BufReader<Stream>) -> io::Result<Request> {
        let mut line = String::new();
        stream.take(LINE_BYTES_MAX).read_line(&mut line).await?;
        match line.strip_suffix('\n').and_then(|it| it.split_once(' ')) {
            Some(("renew", member)) => Ok(Request::Renew(Name(member.to_owned()))),
            Some(("silent", member)) => Ok(Request::IsSilent(Name(member.to_owned()))),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// Responds to requests until the connection or `respond` fails.
pub async fn serve<F>(stream: Stream, respond: impl Fn(Request) -> F) -> io::Result<()>
where
    F: Future<Output = io::Result<bool>>,
{
    let mut stream = BufReader::new(stream);
    loop {
        let request = timeout(SILENCE, Request::receive(&mut stream)).await??;
        let response = respond(request).await?;
        stream.write_u8(response.into()).await?;
        stream.flush().await?;
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Grantor {
    Leader,
    Standby(NodeId),
}

/// A database that has a member on this node.
struct Database {
    primary: Option<(Name, NodeId)>,
    /// The nodes of the other members. `None` if the primary needs no lease.
    others: Option<BTreeSet<NodeId>>,
    /// Until when each grant to this node is valid.
    grants: BTreeMap<Grantor, Instant>,
    /// When this node's last grant to another one expires.
    granted_until: Instant,
    /// Until when the kernel may pass the responses of a member on this node.
    delegated_until: Instant,
    /// Since the last request of the primary's node. `None` before the first, because that node may not use a lease.
    quiet_ticks: Option<u128>,
}

impl Database {
    fn has_primary(&self, member: &Name) -> bool {
        self.primary.as_ref().is_some_and(|(name, _)| name == member)
    }

    fn is_local(&self, node: NodeId) -> bool {
        self.primary.as_ref().is_some_and(|(_, home)| *home == node)
    }

    fn has_lease(&self, now: Instant) -> bool {
        let Some(others) = &self.others else {
            return true;
        };
        let is_granted = |grantor| self.grants.get(&grantor).is_some_and(|until| now < *until);
        // A node that grants the lease has stopped serving itself, so no earlier grant matters.
        let is_unanimous = others.len() + 1 >= MEMBERS as usize
            && others.iter().all(|node| is_granted(Grantor::Standby(*node)));
        is_unanimous || (is_granted(Grantor::Leader) && now >= self.granted_until)
    }
}

/// The leases that one node holds and grants.
pub struct Leases {
    node: NodeId,
    members: Arc<dyn Members>,
    /// By service app.
    databases: Mutex<BTreeMap<Name, Database>>,
}

impl Leases {
    /// Also serves the other nodes.
    pub fn new(node: NodeId, members: Arc<dyn Members>) -> Arc<Self> {
        let leases = Arc::new(Leases {
            node,
            members,
            databases: Mutex::default(),
        });
        let served = Arc::downgrade(&leases);
        let accept = move |stream| -> BoxFuture<'static, ()> {
            let leases = served.upgrade();
            Box::pin(async move {
                if let Some(leases) = leases {
                    // The other node notices a failure by itself.
                    let _ = serve(stream, |request| std::future::ready(Ok(leases.respond(&request)))).await;
                }
            })
        };
        leases.members.serve(STANDBY_SERVICE, Arc::new(accept));
        leases
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Name, Database>> {
        self.databases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a member on this node is the only primary that clients get responses from.
    pub fn admits(&self, member: &Name) -> bool {
        let all = self.lock();
        all.values()
            .any(|it| it.has_primary(member) && it.is_local(self.node) && it.has_lease(Instant::now()))
    }

    /// Whether the kernel may pass the responses of a member until `end`. If so, this node grants no lease before then.
    pub fn delegate(&self, member: &Name, end: Instant) -> bool {
        let mut all = self.lock();
        let found = all
            .values_mut()
            .find(|it| it.has_primary(member) && it.is_local(self.node));
        let Some(database) = found.filter(|it| it.has_lease(Instant::now()) && it.has_lease(end)) else {
            return false;
        };
        database.delegated_until = database.delegated_until.max(end);
        true
    }

    /// Whether a member is a primary whose node has stopped renewing its lease with this node.
    pub(crate) fn is_silent(&self, member: &Name) -> bool {
        let all = self.lock();
        all.values()
            .any(|it| it.has_primary(member) && it.quiet_ticks >= Some(SILENT_TICKS))
    }

    fn respond(&self, request: &Request) -> bool {
        let member = match request {
            Request::IsSilent(member) => return self.is_silent(member),
            Request::Renew(member) => member,
        };
        let mut all = self.lock();
        let found = all.values_mut().find(|it| it.has_primary(member));
        let Some(database) = found.filter(|it| it.others.is_some() && !it.is_local(self.node)) else {
            return false;
        };
        database.quiet_ticks = Some(0);
        let now = Instant::now();
        if now < database.delegated_until {
            return false;
        }
        database.granted_until = now + SILENCE;
        true
    }

    /// Follows the routes and renews this node's leases, for as long as it is polled.
    pub async fn run(self: Arc<Self>, routes: Arc<dyn Routes>) {
        let mut renewals = BTreeMap::new();
        let mut known = Routing::default();
        loop {
            let routing = routes.routing();
            if !Arc::ptr_eq(&routing.apps, &known.apps) {
                self.follow(&routing);
            }
            known = routing;
            let wanted = self.tick();
            renewals.retain(|renewal, _| wanted.contains(renewal));
            for (member, grantor) in wanted {
                renewals.entry((member.clone(), grantor)).or_insert_with(|| {
                    let renewal = Arc::clone(&self).renew(member, grantor, Arc::clone(&routes));
                    AbortOnDropHandle::new(tokio::spawn(renewal))
                });
            }
            sleep(TICK).await;
            if self.lock().is_empty() {
                routes.changed(known.revision).await;
            }
        }
    }

    fn follow(&self, routing: &Routing) {
        let mut all = self.lock();
        let mut before = std::mem::take(&mut *all);
        for (name, store) in routing.apps.iter() {
            let Some(service) = Port::Store.owner(name) else {
                continue;
            };
            let primary = routing.apps.get(&service).and_then(|it| it.replicas.first());
            let primary = primary.and_then(|it| Some((Via::of(it)?.0, it.node)));
            let mut nodes = BTreeSet::from_iter(store.replicas.iter().map(|it| it.node));
            let needs_lease = !nodes.is_empty();
            if !nodes.remove(&self.node) && primary.as_ref().is_none_or(|(_, node)| *node != self.node) {
                continue;
            }
            let mut database = before.remove(&service).unwrap_or_else(|| Database {
                primary: None,
                others: None,
                grants: BTreeMap::new(),
                // This node may have forgotten a grant, or a timer in the kernel.
                granted_until: Instant::now() + SILENCE,
                delegated_until: Instant::now() + DELEGATION_MAX,
                quiet_ticks: None,
            });
            if database.primary != primary || !needs_lease {
                database.grants.clear();
                database.quiet_ticks = None;
            }
            database.primary = primary;
            database.others = needs_lease.then_some(nodes);
            all.insert(service, database);
        }
    }

    /// Returns the leases to renew.
    fn tick(&self) -> BTreeSet<(Name, Grantor)> {
        let mut wanted = BTreeSet::new();
        for database in self.lock().values_mut() {
            database.quiet_ticks = database.quiet_ticks.map(|ticks| ticks + 1);
            if let (Some((member, _)), Some(others)) = (&database.primary, &database.others)
                && database.is_local(self.node)
            {
                let grantors = others.iter().map(|node| Grantor::Standby(*node));
                wanted.extend(grantors.chain([Grantor::Leader]).map(|it| (member.clone(), it)));
            }
        }
        wanted
    }

    async fn renew(self: Arc<Self>, member: Name, grantor: Grantor, routes: Arc<dyn Routes>) {
        let request = Request::Renew(member.clone());
        let mut open = None;
        loop {
            let sent = Instant::now();
            let attempt = async {
                let mut stream = match (open.take(), grantor) {
                    (Some(stream), _) => stream,
                    (None, Grantor::Standby(node)) => self.members.connect(node, STANDBY_SERVICE).await?,
                    (None, Grantor::Leader) => {
                        connect_to_first(&self.members, routes.servers(), LEADER_SERVICE).await?
                    }
                };
                let is_granted = request.send(&mut stream).await?;
                open = Some(stream);
                io::Result::Ok(is_granted)
            };
            let is_granted = matches!(timeout(REQUEST_TIMEOUT, attempt).await, Ok(Ok(true)));
            if is_granted && let Some(database) = self.lock().values_mut().find(|it| it.has_primary(&member))
            {
                database.grants.insert(grantor, sent + VALIDITY);
            }
            // A new primary is refused until the others know of it.
            let is_refused = !is_granted && open.is_some();
            sleep_until(sent + if is_refused { TICK } else { RENEW_INTERVAL }).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_requires_the_leader_or_both_standbys() {
        let now = Instant::now();
        let [first, second] = [2, 3].map(|id| Grantor::Standby(NodeId(id)));
        for (others, grantors, has_own_grant, expected) in [
            (&[2, 3][..], &[Grantor::Leader][..], false, true),
            (&[2, 3], &[Grantor::Leader], true, false),
            (&[2, 3], &[first, second], true, true),
            (&[2, 3], &[first], false, false),
            (&[2], &[first], false, false),
        ] {
            let database = Database {
                primary: None,
                others: Some(others.iter().copied().map(NodeId).collect()),
                grants: grantors.iter().map(|it| (*it, now + VALIDITY)).collect(),
                granted_until: if has_own_grant { now + SILENCE } else { now },
                delegated_until: now,
                quiet_ticks: None,
            };
            assert_eq!(database.has_lease(now), expected, "{others:?} {grantors:?}");
            assert!(!database.has_lease(now + VALIDITY));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_lease_is_granted_while_the_kernel_may_pass_responses() {
        let leases = Leases::new(NodeId(1), Arc::new(onward_node::testing::Alone));
        let [service, old, new] = ["service", "old", "new"].map(|it| Name(it.to_owned()));
        let now = Instant::now();
        let database = Database {
            primary: Some((old.clone(), NodeId(1))),
            others: Some([NodeId(2), NodeId(3)].into()),
            grants: [(Grantor::Leader, now + VALIDITY)].into(),
            granted_until: now,
            delegated_until: now,
            quiet_ticks: None,
        };
        leases.lock().insert(service.clone(), database);
        assert!(!leases.delegate(&old, now + VALIDITY));
        assert!(leases.delegate(&old, now + DELEGATION_MAX));

        leases.lock().get_mut(&service).unwrap().primary = Some((new.clone(), NodeId(2)));
        assert!(!leases.delegate(&old, now + DELEGATION_MAX));
        let renewal = Request::Renew(new);
        assert!(!leases.respond(&renewal));
        sleep(DELEGATION_MAX).await;
        assert!(leases.respond(&renewal));
    }
}
