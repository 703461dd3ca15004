//! Everything that an agent knows about its site, and the updates that keep it current.

use crate::tls::Fingerprint;
use onward_access::visitors::Issuer;
use onward_runner::{AssignedApp, Assignment, CatalogEntry};
use onward_servers_ingress::routes::Exposure;
use onward_statemachine::deployments::agents::Roles;
use onward_statemachine::deployments::apps::{Auth, Name, Route, RouteOptions};
use onward_statemachine::deployments::instances::{Active, Routing, Target};
use onward_statemachine::deployments::nodes::Offer;
use onward_statemachine::{NodeId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The other fields are at least as new as its revision.
    pub assignment: Arc<Assignment>,
    pub roles: Roles,
    pub routes: Arc<BTreeMap<Name, AppRoutes>>,
    /// All agents that have connected at least once.
    pub peers: Arc<BTreeMap<NodeId, Peer>>,
    pub site: Arc<Site>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub address: String,
    pub key: Fingerprint,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The API address of each server, as `host:port`.
    pub servers: BTreeMap<NodeId, String>,
    /// The certificates of the servers' CAs.
    pub cas: Vec<Vec<u8>>,
    /// The server's `SharedSettings` as JSON, because they omit unset fields.
    pub settings: String,
    pub ingress_port: Option<u16>,
    pub ingress_port_tls: Option<u16>,
    pub requires_access: bool,
    /// The last change to HTTPS certificates.
    pub certificates: Revision,
    /// `None` if the site has no single sign-on.
    pub visitors: Option<Issuer>,
}

/// One app's part of a [`Routing`], with its ports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRoutes {
    pub replicas: Vec<Active>,
    pub exposure: Exposure,
    routes: BTreeMap<Route, Target>,
    options: BTreeMap<Route, RouteOptions>,
    auth: BTreeMap<Route, Auth>,
    is_replaced: bool,
    is_unavailable: bool,
}

impl AppRoutes {
    pub fn split(routing: Routing, exposures: BTreeMap<Name, Exposure>) -> BTreeMap<Name, AppRoutes> {
        let mut all: BTreeMap<Name, AppRoutes> = BTreeMap::new();
        for (app, exposure) in exposures {
            all.entry(app).or_default().exposure = exposure;
        }
        for (route, target) in routing.routes {
            all.entry(target.app.clone())
                .or_default()
                .routes
                .insert(route, target);
        }
        for (app, replicas) in routing.active {
            all.entry(app).or_default().replicas = replicas;
        }
        for (app, options) in routing.options {
            all.entry(app).or_default().options = options;
        }
        for (app, rules) in routing.auth {
            all.entry(app).or_default().auth = rules;
        }
        for app in routing.replaced {
            all.entry(app).or_default().is_replaced = true;
        }
        for app in routing.unavailable {
            all.entry(app).or_default().is_unavailable = true;
        }
        all
    }

    /// The part that an agent without an ingress needs, to serve the app's private name.
    pub fn private(&self) -> AppRoutes {
        let without_routes = |active: &Active| Active {
            routes: Vec::new(),
            ..active.clone()
        };
        AppRoutes {
            replicas: self.replicas.iter().map(without_routes).collect(),
            exposure: Exposure {
                private: self.exposure.private,
                ..Exposure::default()
            },
            ..AppRoutes::default()
        }
    }
}

impl State {
    pub fn revision(&self) -> Revision {
        self.assignment.revision
    }

    pub fn routing(&self) -> Routing {
        let mut routing = Routing {
            revision: self.revision(),
            ..Routing::default()
        };
        for (name, app) in self.routes.iter() {
            routing.routes.extend(app.routes.clone());
            if !app.replicas.is_empty() {
                routing.active.insert(name.clone(), app.replicas.clone());
            }
            if !app.options.is_empty() {
                routing.options.insert(name.clone(), app.options.clone());
            }
            if !app.auth.is_empty() {
                routing.auth.insert(name.clone(), app.auth.clone());
            }
            if app.is_replaced {
                routing.replaced.insert(name.clone());
            }
            if app.is_unavailable {
                routing.unavailable.insert(name.clone());
            }
        }
        routing
    }

    /// Whether [`State::hosts`] includes this host.
    pub fn serves(&self, host: &str, domain: &str) -> bool {
        self.hosts(domain).contains(host)
    }

    /// The hosts that the agent's ingress serves, given `ingress.domain`.
    pub fn hosts(&self, domain: &str) -> BTreeSet<String> {
        let mut hosts = BTreeSet::new();
        if !self.roles.ingress {
            return hosts;
        }
        let domain = domain.trim_matches('.').to_ascii_lowercase();
        for (name, app) in self.routes.iter() {
            hosts.extend(app.routes.keys().map(|route| route.host.clone()));
            if !app.replicas.is_empty() || app.is_replaced || app.is_unavailable {
                hosts.insert(format!("{name}.{domain}"));
            }
        }
        hosts
    }
}

/// The entries of a map that were set, or removed (`None`).
type Changes<K, V> = Vec<(K, Option<V>)>;

fn changes<K: Ord + Clone, V: PartialEq + Clone>(
    old: &BTreeMap<K, V>,
    new: &BTreeMap<K, V>,
) -> Changes<K, V> {
    let removed = old
        .keys()
        .filter(|key| !new.contains_key(key))
        .map(|key| (key.clone(), None));
    let set = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    removed
        .chain(set.map(|(key, value)| (key.clone(), Some(value.clone()))))
        .collect()
}

fn changed<K: Ord + Clone, V: Clone>(old: &BTreeMap<K, V>, changes: Changes<K, V>) -> BTreeMap<K, V> {
    let mut new = old.clone();
    for (key, value) in changes {
        match value {
            Some(value) => new.insert(key, value),
            None => new.remove(&key),
        };
    }
    new
}

/// The difference between two states. The difference from the default state is a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub struct Update {
    revision: Revision,
    feature_level: u32,
    offer: Option<Offer>,
    never_builds: bool,
    roles: Roles,
    apps: Changes<Name, AssignedApp>,
    catalog: Changes<Name, CatalogEntry>,
    routes: Changes<Name, AppRoutes>,
    peers: Changes<NodeId, Peer>,
    site: Option<Arc<Site>>,
}

impl Update {
    pub fn between(old: &State, new: &State) -> Update {
        Update {
            revision: new.assignment.revision,
            feature_level: new.assignment.feature_level,
            offer: new.assignment.offer,
            never_builds: new.assignment.never_builds,
            roles: new.roles,
            apps: changes(&old.assignment.apps, &new.assignment.apps),
            catalog: changes(&old.assignment.catalog, &new.assignment.catalog),
            routes: changes(&old.routes, &new.routes),
            peers: changes(&old.peers, &new.peers),
            site: (old.site != new.site).then(|| Arc::clone(&new.site)),
        }
    }

    pub fn apply(self, old: &State) -> State {
        State {
            assignment: Arc::new(Assignment {
                revision: self.revision,
                feature_level: self.feature_level,
                offer: self.offer,
                never_builds: self.never_builds,
                apps: changed(&old.assignment.apps, self.apps),
                catalog: changed(&old.assignment.catalog, self.catalog),
            }),
            roles: self.roles,
            routes: Arc::new(changed(&old.routes, self.routes)),
            peers: Arc::new(changed(&old.peers, self.peers)),
            site: self.site.unwrap_or_else(|| Arc::clone(&old.site)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::codec;

    fn state(revision: u64, peers: &[(u64, u8)]) -> State {
        let peer = |&(id, key): &(u64, u8)| {
            (
                NodeId(id),
                Peer {
                    address: format!("10.0.0.{key}:7402"),
                    key: [key; 32],
                },
            )
        };
        State {
            assignment: Arc::new(Assignment {
                revision: Revision(revision),
                ..Assignment::default()
            }),
            peers: Arc::new(peers.iter().map(peer).collect()),
            ..State::default()
        }
    }

    #[test]
    fn an_update_carries_only_the_changes() {
        let old = state(5, &[(1, 1), (2, 2), (3, 3)]);
        let new = state(9, &[(1, 1), (3, 4), (4, 5)]);
        let update: Update = codec::decode(&codec::encode(&Update::between(&old, &new))).unwrap();
        assert_eq!(
            Vec::from_iter(update.peers.iter().map(|(node, _)| node.0)),
            [2, 3, 4]
        );
        assert!(update.site.is_none());
        assert_eq!(update.apply(&old), new);
        assert_eq!(
            Update::between(&State::default(), &new).apply(&State::default()),
            new
        );
    }
}
