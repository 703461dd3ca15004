//! Lets the kernel connect processes to the databases on their node, without the relay (docs/design/app-data.md).
//!
//! Only the user that the database's team runs as gets a route. The relay admits that user in any case, and still decides about
//! all others. It also serves whenever a route is missing, so a failure here costs only speed and the open connections.

mod table;

pub(super) use table::table;

use super::TeamNetwork;
use onward_node::name_addresses;
use onward_runner_host::sock_diag;
use onward_runner_host::user::User;
use onward_servers_ingress::databases::lease::{HOLD, Leases};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::addons::replication::{Via, is_port_name};
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddrV4;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use table::{DirectTable, Responses, Route};
use tokio::time::{Instant, sleep, timeout_at};

/// The shortest time between two looks at the routes.
const INTERVAL: Duration = Duration::from_millis(100);
const LEASE_INTERVAL: Duration = Duration::from_millis(500);
/// How often routes without a lease are renewed, and a failed table is tried again.
const RENEW_INTERVAL: Duration = Duration::from_secs(10);
/// How long such routes outlast the node's process. Another program may get the port of a server that has exited.
const LIFETIME: Duration = Duration::from_secs(30);

/// A database whose server is a process on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Database {
    server: SocketAddrV4,
    /// `None` for the team `default`.
    team_uid: Option<u32>,
    /// The member, if it is replicated.
    primary: Option<Name>,
}

impl Database {
    fn route(&self, port: u16, default_user: &User) -> Route {
        let user = match self.team_uid {
            // A node that does not switch users runs the apps of all teams as its own.
            Some(uid) if !default_user.is_own() => uid,
            _ => default_user.uid(),
        };
        let server = self.server;
        Route { port, server, user }
    }
}

/// By private port.
type Databases = BTreeMap<u16, Database>;

pub(crate) struct DirectRoutes {
    pub(crate) node: NodeId,
    pub(crate) network: Arc<TeamNetwork>,
    pub(crate) leases: Arc<Leases>,
}

impl DirectRoutes {
    /// Keeps the routes up to date, for as long as it is polled.
    pub(crate) async fn run(&self, directory: &Path) {
        if let Err(error) = sock_diag::check_abort() {
            tracing::debug!(%error, "local databases are reached through the relay, because this node cannot reset connections");
            return;
        }
        let private = self.network.private;
        let mut table = DirectTable::new(
            directory,
            [private, name_addresses::addons_for_processes(private)],
        );
        let mut has_warned = false;
        loop {
            // After a restart or a failure, connections may be without a fence, or their clients may wait in vain.
            table.end_connections(|_| true).await;
            if has_warned {
                sleep(RENEW_INTERVAL).await;
            }
            let Err(error) = self.follow(&mut table).await;
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(
                    error,
                    "cannot route to local databases in the kernel; using the relay"
                );
            }
        }
    }

    async fn follow(&self, table: &mut DirectTable) -> Result<Infallible, String> {
        let mut before = Databases::new();
        // When each primary last had a lease, by private port.
        let mut leased_at = BTreeMap::new();
        loop {
            let databases = self.databases();
            let mut ended = Vec::from_iter(
                before
                    .keys()
                    .copied()
                    .filter(|it| databases.get(it) != before.get(it)),
            );
            leased_at.retain(|port, _| !ended.contains(port));
            if databases.is_empty() {
                if !ended.is_empty() {
                    table.update(&[], LIFETIME).await?;
                    table.end_connections(|_| true).await;
                    table.remove().await;
                }
                self.changed(&databases).await;
                before = databases;
                continue;
            }
            let default_user = self.network.users.ready().await.map_err(|it| it.to_string())?;
            let (interval, lifetime) = if databases.values().any(|it| it.primary.is_some()) {
                (LEASE_INTERVAL, HOLD)
            } else {
                (RENEW_INTERVAL, LIFETIME)
            };
            before = databases.clone();
            let mut changed = pin!(self.changed(&databases));
            loop {
                let (now, mut routes) = (Instant::now(), Vec::new());
                for (&port, database) in &databases {
                    let responses = self.responses(table, database);
                    if database.primary.is_some() {
                        let since = leased_at.entry(port).or_insert(now);
                        let has_timed_out = now - *since >= HOLD;
                        if has_timed_out {
                            ended.push(port);
                        }
                        if has_timed_out || responses == Responses::Leased {
                            *since = now;
                        }
                    }
                    routes.push((database.route(port, &default_user), responses));
                }
                table.update(&routes, lifetime).await?;
                if !ended.is_empty() {
                    table.end_connections(|port| ended.contains(&port)).await;
                    ended.clear();
                }
                if timeout_at(now + interval, &mut changed).await.is_ok() {
                    break;
                }
            }
        }
    }

    fn responses(&self, table: &DirectTable, database: &Database) -> Responses {
        match (&database.primary, table.lease_timer_end()) {
            (None, _) => Responses::Always,
            (Some(member), Some(end)) if self.leases.delegate(member, end) => Responses::Leased,
            (Some(_), _) => Responses::Held,
        }
    }

    fn databases(&self) -> Databases {
        let (routes, assignment) = (&self.network.routes, self.network.link.assignment());
        let routing = routes.routing();
        let database = |name: &Name| {
            let (app, entry) = (routing.apps.get(name)?, assignment.catalog.get(name)?);
            let [replica] = &app.replicas[..] else { return None };
            // Only the relay counts connections as load.
            if replica.node != self.node || app.scale.is_some() || is_port_name(name) {
                return None;
            }
            let primary = Via::of(replica).map(|Via(member)| member);
            let endpoint =
                routes.local_instance(primary.as_ref().unwrap_or(name), replica.release, replica.ordinal)?;
            // The kernel does not route between loopback and the network of a container.
            let address = endpoint.address.parse().ok().filter(|_| !endpoint.is_contained)?;
            let team = entry.isolation.as_ref();
            let database = Database {
                server: SocketAddrV4::new(address, endpoint.port),
                team_uid: team.map(|team| self.network.uids.start().saturating_add(team.number)),
                primary,
            };
            Some((app.exposure.private?.port, database))
        };
        let services = assignment.catalog.iter().filter(|(_, entry)| entry.serves_addon);
        services.filter_map(|(name, _)| database(name)).collect()
    }

    /// Resolves once the databases differ from `known`.
    async fn changed(&self, known: &Databases) {
        let TeamNetwork { routes, link, .. } = &*self.network;
        loop {
            let (routed, assigned) = (routes.revision(), link.assignment().revision);
            if self.databases() != *known {
                return;
            }
            tokio::select! {
                () = routes.changed(routed) => {}
                () = link.changed(assigned) => {}
                // An agent without a server restarts a database without a new revision.
                () = sleep(RENEW_INTERVAL), if !known.is_empty() => {}
            }
            sleep(INTERVAL).await;
        }
    }
}
