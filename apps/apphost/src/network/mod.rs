//! Lets only an app's team, and the teams that it is shared with, connect to it.
//!
//! The listeners of private ports check each caller, which requires no privileges. The [`Firewall`] applies the same rule to those
//! ports, and to all ports that apps listen on themselves. A site that only reports connections still protects apps with a sign-in,
//! a password or allowed addresses.

mod datagrams;
mod direct;
mod firewall;
mod names;
mod nft;
mod port_filter;

pub(crate) use direct::DirectRoutes;
pub(crate) use firewall::Firewall;
pub(crate) use names::NameRedirection;
pub(crate) use port_filter::PortFilter;

use firewall::{Network, Rules};
use ipnet::Ipv4Net;
use onward_node::alarms::HostAlarm;
use onward_node::{Live, Task};
use onward_runner::{Assignment, CatalogEntry, Link, TeamPolicy};
use onward_runner_host::sock_diag::socket_owner;
use onward_runner_host::user::{User, Users};
use onward_servers_ingress::published::{Callers, name_addresses_of};
use onward_servers_ingress::routes::{Routes, Routing};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::teams::DEFAULT;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The shortest time between two updates of the firewall.
const INTERVAL: Duration = Duration::from_millis(250);
/// How often the firewall is checked, and its recorded connections are read.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of reported pairs of a team and a target.
const REPORTED_MAX: usize = 100;
/// Other services of the machine run as this user too.
const SHARED_USER: &str = "nobody";

pub(crate) struct TeamNetwork {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) routes: Arc<dyn Routes>,
    pub(crate) policy: Live<TeamPolicy>,
    pub(crate) users: Users,
    pub(crate) uids: RangeInclusive<u32>,
    /// The address of the private ports for processes.
    pub(crate) private: Ipv4Addr,
    /// The network of each app's containers, with the address of its gateway.
    pub(crate) networks: Live<BTreeMap<Name, Ipv4Net>>,
    pub(crate) build_network: Live<Option<Ipv4Net>>,
    /// Whether the operator wants other machines to reach replicas directly.
    pub(crate) exposes_instances: bool,
    pub(crate) firewall: Firewall,
    pub(crate) state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The user of the team `default`, once the site has other teams.
    default_uid: Option<u32>,
    has_firewall: bool,
    /// The connections that enforcement would refuse.
    reported: BTreeSet<Connection>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Connection {
    Private {
        team: String,
        app: Name,
    },
    /// To a port that a process or a container listens on. The calling team is unknown if it is on another machine.
    Direct {
        caller: Option<String>,
        owner: String,
        port: u16,
    },
}

/// Removes the tables of a node that has stopped. A node that cannot run `nft` has none.
pub(crate) async fn remove_tables(directory: &Path) {
    let _ = Firewall::of_node(directory).remove().await;
    let _ = direct::table(directory).remove().await;
    let _ = names::table(directory).remove().await;
    let _ = port_filter::table(directory).remove().await;
}

/// The app of a private port. The further ports of a database are named `APP:PURPOSE`.
fn app_of(port_name: &Name) -> Name {
    Name(port_name.0.split(':').next().unwrap_or_default().to_owned())
}

fn has_access_rules(routing: &Routing, app: &Name) -> bool {
    routing.apps.get(app).is_some_and(|routes| routes.is_protected())
}

impl TeamNetwork {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn uid_of(&self, entry: &CatalogEntry) -> Option<u32> {
        match &entry.isolation {
            Some(team) => self.uids.start().checked_add(team.number),
            None => self.state().default_uid,
        }
    }

    /// The user of each team that has apps.
    fn teams<'a>(&self, assignment: &'a Assignment) -> BTreeMap<&'a str, u32> {
        let entries = assignment.catalog.values();
        entries
            .filter_map(|entry| Some((entry.team.as_str(), self.uid_of(entry)?)))
            .collect()
    }

    /// The team whose apps run as a user; `None` for the machine's other users.
    fn team_of_user(&self, assignment: &Assignment, uid: u32) -> Option<String> {
        if self.state().default_uid == Some(uid) {
            return Some(DEFAULT.to_owned());
        }
        self.uids.contains(&uid).then(|| {
            let mut entries = assignment.catalog.values();
            let found = entries.find(|entry| self.uid_of(entry) == Some(uid));
            found.map_or_else(|| format!("(user {uid})"), |entry| entry.team.clone())
        })
    }

    fn report(&self, connection: Connection) {
        let reported = &mut self.state().reported;
        if reported.len() < REPORTED_MAX {
            reported.insert(connection);
        }
    }

    /// Keeps the firewall up to date, for as long as it is polled.
    pub(crate) async fn run(&self, task: Task) {
        let (mut applied, mut error): (Option<Rules>, _) = (None, None);
        let (mut default_user, mut checked_at) = (None, Instant::now());
        let mut udp = datagrams::Watcher::default();
        loop {
            let (assignment, policy, networks) =
                (self.link.assignment(), self.policy.get(), self.networks.get());
            let build_network = *self.build_network.get();
            let has_teams = assignment.catalog.values().any(|entry| entry.isolation.is_some());
            if has_teams && default_user.is_none() {
                default_user = self.users.ready().await.ok();
                self.state().default_uid = default_user.as_ref().filter(|it| !it.is_own()).map(User::uid);
            }
            let wanted = default_user.as_ref().filter(|user| has_teams && !user.is_own());
            let mut wanted = wanted.map(|user| Rules {
                build_network,
                ..self.rules(&assignment, &networks, user, policy.isolates_network)
            });
            let mut udp_users = BTreeSet::new();
            if let Some(rules) = wanted.as_mut().filter(|it| it.is_enforced) {
                rules.udp_listeners.clone_from(&udp.lasting);
                udp_users.clone_from(&rules.owners);
            }
            if let Some(rules) = applied
                .as_ref()
                .filter(|_| applied != wanted || checked_at.elapsed() >= CHECK_INTERVAL)
            {
                checked_at = Instant::now();
                if error.is_some() || self.collect(&assignment, rules).await.is_err() {
                    applied = None;
                }
            }
            if applied != wanted {
                error = match &wanted {
                    Some(rules) => self.firewall.apply(rules).await.err(),
                    None => self.firewall.remove().await.err().filter(|_| error.is_none()),
                };
                applied = wanted;
            }
            self.state().has_firewall = applied.is_some() && error.is_none();
            if has_teams && default_user.as_ref().is_some_and(User::is_own) {
                task.set("all apps run as one user, so teams are not isolated");
            } else {
                task.set(if has_teams {
                    "isolating teams"
                } else {
                    "idle: no team has apps"
                });
            }
            let failure = error
                .clone()
                .filter(|_| applied.is_some())
                .map(|error| HostAlarm::NetworkNotIsolated { error });
            task.set_alarms(self.alarms(&assignment, &policy).into_iter().chain(failure));
            sleep(INTERVAL).await;
            tokio::select! {
                biased;
                () = udp.changed(&udp_users), if !udp_users.is_empty() => {}
                () = self.build_network.until(|now| *now != build_network) => {}
                () = self.link.changed(assignment.revision) => {}
                () = self.policy.until(|now| *now != *policy) => {}
                () = self.networks.until(|now| *now != *networks) => {}
                () = sleep(CHECK_INTERVAL), if has_teams => {}
            }
        }
    }

    async fn collect(&self, assignment: &Assignment, rules: &Rules) -> Result<(), String> {
        for crossing in self.firewall.crossings(rules).await? {
            let [caller, owner] =
                [crossing.caller, crossing.owner].map(|uid| self.team_of_user(assignment, uid));
            if let Some(owner) = owner {
                self.report(Connection::Direct {
                    caller,
                    owner,
                    port: crossing.port,
                });
            }
        }
        Ok(())
    }

    fn alarms(&self, assignment: &Assignment, policy: &TeamPolicy) -> Vec<HostAlarm> {
        let reported = &mut self.state().reported;
        reported.retain(|connection| match connection {
            _ if policy.isolates_network => false,
            Connection::Private { team, app } => {
                assignment.catalog.get(app).is_some_and(|it| !it.is_open_to(team))
            }
            Connection::Direct { .. } => true,
        });
        let alarm = |connection| match connection {
            Connection::Private { team, app } => HostAlarm::UnsharedConnection { team, app },
            Connection::Direct {
                caller: Some(team),
                owner,
                port,
            } => HostAlarm::DirectConnection { team, owner, port },
            Connection::Direct {
                caller: None,
                owner,
                port,
            } => HostAlarm::RemoteConnection { owner, port },
        };
        reported.iter().cloned().map(alarm).collect()
    }

    fn rules(
        &self,
        assignment: &Assignment,
        networks: &BTreeMap<Name, Ipv4Net>,
        default: &User,
        is_enforced: bool,
    ) -> Rules {
        let (routing, teams) = (self.routes.routing(), self.teams(assignment));
        let is_protected = |app: &Name| is_enforced || has_access_rules(&routing, app);
        let mut rules = Rules {
            is_enforced,
            users: teams.values().copied().chain([default.uid()]).collect(),
            listeners: networks
                .values()
                .map(Ipv4Net::addr)
                .chain([self.private])
                .collect(),
            ..Rules::default()
        };
        if !self.exposes_instances {
            rules.hidden = &rules.users - &BTreeSet::from([default.uid()]);
        }
        rules.owners.clone_from(&rules.users);
        if default.name() == SHARED_USER {
            rules.owners.remove(&default.uid());
        }
        for (name, routes) in routing.apps.iter() {
            let app = app_of(name);
            let Some(entry) = assignment.catalog.get(&app).filter(|_| is_protected(&app)) else {
                continue;
            };
            let callers = entry.shared_with.iter().chain([&entry.team]);
            let callers = BTreeSet::from_iter(callers.filter_map(|team| teams.get(team.as_str()).copied()));
            for replica in &routes.replicas {
                if let Some(address) = replica
                    .address
                    .parse()
                    .ok()
                    .filter(|it: &Ipv4Addr| !it.is_loopback())
                {
                    let address = SocketAddrV4::new(address, replica.port);
                    rules.exposed.entry(address).or_default().extend(&callers);
                }
            }
            if let Some(ports) = routes.exposure.private {
                let all = ports.own.into_iter().chain([ports.port]);
                rules
                    .listeners
                    .extend(name_addresses_of(self.private, name, ports.port));
                let unpublished = all.filter(|port| !routes.exposure.published.contains_key(port));
                rules
                    .private_ports
                    .extend(unpublished.map(|port| (port, callers.clone())));
            }
        }
        for (name, app) in assignment.apps.iter().filter(|(name, _)| is_protected(name)) {
            let Some(owner) = teams.get(assignment.team_name(name)) else {
                continue;
            };
            // The node itself serves static sites.
            if !(is_enforced && rules.owners.contains(owner) && app.declared.site.is_none()) {
                let processes = app.instances.values().filter_map(|it| it.process.as_ref());
                let is_local = |address: Ipv4Addr| !networks.values().any(|it| it.contains(&address));
                let local = processes.filter(|it| it.address.parse().map_or(true, is_local));
                rules
                    .replica_ports
                    .extend(local.map(|it| (it.port, [*owner].into())));
            }
        }
        for (app, network) in networks {
            if let Some(&owner) = teams.get(assignment.team_name(app)) {
                let is_enforced =
                    is_protected(app) || assignment.users_of(app).any(|(service, _)| is_protected(service));
                rules
                    .networks
                    .insert(network.trunc(), Network { owner, is_enforced });
            }
        }
        rules
    }
}

impl Callers for TeamNetwork {
    fn may_be_app(&self, local: SocketAddr, client: SocketAddr) -> bool {
        let assignment = self.link.assignment();
        if assignment.catalog.values().all(|entry| entry.isolation.is_none()) {
            return false;
        }
        let address = client.ip().to_canonical();
        let is_container = |network: &Ipv4Net| matches!(address, IpAddr::V4(it) if network.contains(&it));
        match socket_owner(client, local) {
            Some(uid) => self.team_of_user(&assignment, uid).is_some(),
            // A local client may have closed its socket right after its request.
            None => {
                address.is_loopback()
                    || address == local.ip().to_canonical()
                    || self.networks.get().values().any(is_container)
            }
        }
    }

    fn admits(&self, port_name: &Name, local: SocketAddr, client: SocketAddr) -> bool {
        let (assignment, app) = (self.link.assignment(), app_of(port_name));
        let Some(target) = assignment.catalog.get(&app) else {
            return false;
        };
        if target.isolation.is_none() && self.state().default_uid.is_none() {
            // The site has no other teams.
            return true;
        }
        let is_enforced =
            || self.policy.get().isolates_network || has_access_rules(&self.routes.routing(), &app);
        let networks = self.networks.get();
        let is_container = |(_, network): &(&Name, &Ipv4Net)| matches!(client.ip().to_canonical(), IpAddr::V4(address) if network.contains(&address) && address != network.addr());
        let team = match networks.iter().find(is_container) {
            Some((caller, _)) => assignment.team_name(caller).to_owned(),
            None => match socket_owner(client, local) {
                Some(uid) if self.uid_of(target) == Some(uid) => return true,
                Some(uid) => match self.team_of_user(&assignment, uid) {
                    Some(team) => team,
                    None => return true,
                },
                // The client has already closed its socket. Only the firewall has seen its user.
                None => return self.state().has_firewall || !is_enforced(),
            },
        };
        if target.is_open_to(&team) {
            return true;
        }
        if is_enforced() {
            tracing::debug!(team, %app, "refused a connection from another team");
            return false;
        }
        self.report(Connection::Private { team, app });
        true
    }
}
