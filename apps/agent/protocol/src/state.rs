//! Everything that an agent knows about its site, and the updates that keep it current.

use crate::tls::Fingerprint;
use onward_access::visitors::Issuer;
use onward_runner::{AssignedApp, Assignment, CatalogEntry, DataLocation};
use onward_servers_ingress::routes::Routing;
use onward_statemachine::deployments::agents::Roles;
use onward_statemachine::deployments::apps::{Name, access_rules};
use onward_statemachine::deployments::instances::{AppRoutes, Exposure};
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::{NodeId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The other fields are at least as new as its revision.
    pub assignment: Arc<Assignment>,
    pub roles: Roles,
    pub routes: Arc<BTreeMap<Name, Arc<AppRoutes>>>,
    /// All agents that have connected at least once.
    pub peers: Arc<BTreeMap<NodeId, Peer>>,
    pub site: Arc<Site>,
    /// Changes whenever the response to [`Request::UpgradeOrder`](crate::Request::UpgradeOrder) calls for action.
    pub upgrade: Revision,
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

/// How many replicas of each app are sent to agents without an ingress. Sending all would multiply the replicas of the site by
/// its agents.
const PUSHED_REPLICAS_MAX: usize = 4;

/// The part of an app's routes that an agent without an ingress needs, to serve the app's private name.
pub fn private_routes(app: &AppRoutes) -> AppRoutes {
    AppRoutes {
        replicas: app.replicas.iter().take(PUSHED_REPLICAS_MAX).cloned().collect(),
        is_partial: app.replicas.len() > PUSHED_REPLICAS_MAX,
        direct: app.direct.clone(),
        availability: app.availability,
        scale: app.scale,
        auth: app.auth.clone(),
        ingress: access_rules(&app.ingress),
        exposure: Exposure {
            private: app.exposure.private,
            ..Exposure::default()
        },
        ..AppRoutes::default()
    }
}

impl State {
    pub fn revision(&self) -> Revision {
        self.assignment.revision
    }

    pub fn routing(&self) -> Routing {
        Routing {
            revision: self.revision(),
            apps: Arc::clone(&self.routes),
        }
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
            hosts.extend(app.declared.union(&app.released).map(|route| route.host.clone()));
            if app.has_address {
                hosts.insert(format!("{name}.{domain}"));
            }
        }
        hosts
    }
}

/// The entries of a map that were set, or removed (`None`).
type Changes<K, V> = Vec<(K, Option<V>)>;

fn changes<K: Ord + Clone, V: PartialEq + Clone>(
    old: &Arc<BTreeMap<K, V>>,
    new: &Arc<BTreeMap<K, V>>,
) -> Changes<K, V> {
    if Arc::ptr_eq(old, new) {
        return Vec::new();
    }
    let removed = old
        .keys()
        .filter(|key| !new.contains_key(key))
        .map(|key| (key.clone(), None));
    let set = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    removed
        .chain(set.map(|(key, value)| (key.clone(), Some(value.clone()))))
        .collect()
}

fn changed<K: Ord + Clone, V: Clone>(
    old: &Arc<BTreeMap<K, V>>,
    changes: Changes<K, V>,
) -> Arc<BTreeMap<K, V>> {
    let mut new = Arc::clone(old);
    for (key, value) in changes {
        match value {
            Some(value) => Arc::make_mut(&mut new).insert(key, value),
            None => Arc::make_mut(&mut new).remove(&key),
        };
    }
    new
}

/// The small fields of a state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Head {
    feature_level: u32,
    offer: Option<Offer>,
    capacity: Option<Capacity>,
    never_builds: bool,
    own_data: BTreeMap<Name, DataLocation>,
    roles: Roles,
    upgrade: Revision,
}

impl Head {
    fn of(
        State {
            assignment,
            roles,
            upgrade,
            ..
        }: &State,
    ) -> Self {
        Head {
            feature_level: assignment.feature_level,
            offer: assignment.offer,
            capacity: assignment.capacity.clone(),
            never_builds: assignment.never_builds,
            own_data: assignment.own_data.clone(),
            roles: *roles,
            upgrade: *upgrade,
        }
    }
}

/// The difference between two states. The difference from the default state is a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub struct Update {
    revision: Revision,
    head: Option<Head>,
    apps: Changes<Name, Arc<AssignedApp>>,
    catalog: Changes<Name, CatalogEntry>,
    routes: Changes<Name, Arc<AppRoutes>>,
    peers: Changes<NodeId, Peer>,
    site: Option<Arc<Site>>,
}

impl Update {
    pub fn between(old: &State, new: &State) -> Update {
        Update {
            revision: new.assignment.revision,
            head: Some(Head::of(new)).filter(|head| *head != Head::of(old)),
            apps: changes(&old.assignment.apps, &new.assignment.apps),
            catalog: changes(&old.assignment.catalog, &new.assignment.catalog),
            routes: changes(&old.routes, &new.routes),
            peers: changes(&old.peers, &new.peers),
            site: (old.site != new.site).then(|| Arc::clone(&new.site)),
        }
    }

    /// Whether it changes nothing but the revision.
    pub fn is_empty(&self) -> bool {
        self.head.is_none()
            && self.site.is_none()
            && self.apps.len() + self.catalog.len() + self.routes.len() + self.peers.len() == 0
    }

    pub fn apply(self, old: &State) -> State {
        let head = self.head.unwrap_or_else(|| Head::of(old));
        State {
            assignment: Arc::new(Assignment {
                revision: self.revision,
                feature_level: head.feature_level,
                offer: head.offer,
                capacity: head.capacity,
                never_builds: head.never_builds,
                apps: changed(&old.assignment.apps, self.apps),
                catalog: changed(&old.assignment.catalog, self.catalog),
                own_data: head.own_data,
                is_restricted: true,
                is_kubernetes: false,
            }),
            roles: head.roles,
            upgrade: head.upgrade,
            routes: changed(&old.routes, self.routes),
            peers: changed(&old.peers, self.peers),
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
                is_restricted: true,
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
