//! The parts of the agents' state that all sessions share. They are read once per change.

use onward_access::KeyRing;
use onward_access::visitors::Signer;
use onward_agent_protocol::{Peer, Site, private_routes};
use onward_appliers_deployments::Config;
use onward_node::NodeContext;
use onward_node::settings::Setting;

use onward_runner::TeamPolicy;
use onward_statemachine::deployments::agents::Agent;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::AppRoutes;
use onward_statemachine::{Fault, NodeId, Revision, View, access, certificates, settings, teams, upgrades};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The agents and the routes. The parts that have not changed keep their addresses, so that sessions need not compare them.
#[derive(Clone, Default)]
pub(crate) struct Directory {
    pub(crate) agents: Arc<BTreeMap<NodeId, Agent>>,
    pub(crate) peers: Arc<BTreeMap<NodeId, Peer>>,
    pub(crate) routes: Arc<BTreeMap<Name, Arc<AppRoutes>>>,
    /// The routes for agents without an ingress.
    pub(crate) private_routes: Arc<BTreeMap<Name, Arc<AppRoutes>>>,
}

impl Directory {
    pub(crate) fn set_agents(&mut self, agents: Arc<BTreeMap<NodeId, Agent>>) {
        if Arc::ptr_eq(&agents, &self.agents) {
            return;
        }
        let peers = agents.iter().filter_map(|(node, agent)| {
            let address = agent.registration.as_ref()?.address.clone();
            Some((
                *node,
                Peer {
                    address,
                    key: agent.key,
                },
            ))
        });
        replace_if_changed(&mut self.peers, peers.collect());
        self.agents = agents;
    }

    pub(crate) fn set_routes(&mut self, routes: Arc<BTreeMap<Name, Arc<AppRoutes>>>) {
        if Arc::ptr_eq(&routes, &self.routes) {
            return;
        }
        let private = routes.iter().map(|(name, app)| {
            let mut private = self.private_routes.get(name).cloned().unwrap_or_default();
            if self.routes.get(name).is_none_or(|old| !Arc::ptr_eq(old, app)) {
                replace_if_changed(&mut private, private_routes(app));
            }
            (name.clone(), private)
        });
        let private = private.collect();
        replace_if_changed(&mut self.private_routes, private);
        self.routes = routes;
    }
}

/// When the upgrade last changed for each agent. An order to one rack does not wake the others.
#[derive(Default)]
pub(crate) struct UpgradeCues {
    modified: Revision,
    phase: Revision,
    ordered: BTreeMap<NodeId, Revision>,
}

impl UpgradeCues {
    /// `None` if nothing has changed.
    pub(crate) fn refreshed(&self, view: &dyn View) -> Result<Option<Self>, Fault> {
        let Some(upgrade) = upgrades::get(view)?.filter(|upgrade| upgrade.modified != self.modified) else {
            return Ok(None);
        };
        let steps = upgrades::steps(view)?.into_iter();
        Ok(Some(UpgradeCues {
            modified: upgrade.modified,
            phase: upgrade.phase_revision,
            ordered: steps.map(|(node, step)| (node, step.ordered)).collect(),
        }))
    }

    pub(crate) fn of(&self, agent: NodeId) -> Revision {
        self.ordered
            .get(&agent)
            .map_or(self.phase, |ordered| self.phase.max(*ordered))
    }
}

fn replace_if_changed<T: Eq>(shared: &mut Arc<T>, new: T) {
    if **shared != new {
        *shared = Arc::new(new);
    }
}

pub(crate) fn team_policy(view: &dyn View) -> Result<TeamPolicy, Fault> {
    let policy = teams::policy(view)?;
    let terms = teams::all_terms(view)?.into_iter();
    Ok(TeamPolicy {
        isolates_network: policy.isolates_network == Some(true),
        default_disk_mib: policy.disk_mib,
        signed_out: access::signed_out_visitors(view)?,
        credential_teams: teams::credential_teams(view)?,
        disk_mib: terms
            .filter_map(|(team, terms)| Some((team, terms.disk_mib?)))
            .collect(),
    })
}

pub(crate) fn read_site(context: &NodeContext, keys: &KeyRing, config: &Config) -> Site {
    // Agents must find the standby site after it is activated.
    let status = context.cluster.status();
    let servers = status
        .servers()
        .filter_map(|member| Some((member.id, onward_agent_protocol::address_of(&member.http_url)?)));
    context.reader.read(|view| {
        let values = settings::site(view)?.values;
        let port = |name: &str| {
            let value = values
                .get(name)
                .map(String::as_str)
                .or(Setting::of_site(name)?.default)?;
            value.parse().ok().filter(|port| *port > 0)
        };
        Ok(Site {
            servers: servers.collect(),
            cas: keys.member_cas(),
            settings: serde_json::to_string(&config.shared(team_policy(view)?))
                .expect("settings are maps with text keys"),
            ingress_port: port("ingress.port"),
            ingress_port_tls: port("ingress.port_tls"),
            requires_access: access::is_required(view)?,
            certificates: certificates::issuers(view)?.changed,
            visitors: Signer::read(view, &keys.vault())?.map(|signer| signer.issuer),
        })
    })
}
