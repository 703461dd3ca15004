//! The parts of the agents' state that all sessions share. They are read once per change.

use onward_access::KeyRing;
use onward_access::visitors::Signer;
use onward_agent_protocol::{AppRoutes, Peer, Site};
use onward_appliers_deployments::Config;
use onward_node::NodeContext;
use onward_node::settings::Setting;
use onward_servers_ingress::routes::read_exposures;
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{self, instances};
use onward_statemachine::{Fault, NodeId, Revision, View, access, certificates, settings};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The agents and the routes as of one change to deployments.
#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) revision: Revision,
    pub(crate) agents: BTreeMap<NodeId, Agent>,
    pub(crate) peers: Arc<BTreeMap<NodeId, Peer>>,
    pub(crate) routes: Arc<BTreeMap<Name, AppRoutes>>,
    /// The routes for agents without an ingress.
    pub(crate) private_routes: Arc<BTreeMap<Name, AppRoutes>>,
}

impl Directory {
    pub(crate) fn read(view: &dyn View) -> Result<Self, Fault> {
        let agents = agents::list(view)?;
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
        let routes = AppRoutes::split(instances::routing(view)?, read_exposures(view)?);
        Ok(Directory {
            revision: deployments::changed(view)?,
            peers: Arc::new(peers.collect()),
            private_routes: Arc::new(
                routes
                    .iter()
                    .map(|(name, app)| (name.clone(), app.private()))
                    .collect(),
            ),
            routes: Arc::new(routes),
            agents,
        })
    }
}

pub(crate) fn read_site(context: &NodeContext, keys: &KeyRing, config: &Config) -> Site {
    let members = context.cluster.status().members.into_iter();
    let servers =
        members.filter_map(|member| Some((member.id, onward_agent_protocol::address_of(&member.http_url)?)));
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
            settings: serde_json::to_string(&config.shared()).expect("settings are maps with text keys"),
            ingress_port: port("ingress.port"),
            ingress_port_tls: port("ingress.port_tls"),
            requires_access: access::is_required(view)?,
            certificates: certificates::issuers(view)?.changed,
            visitors: Signer::read(view, &keys.vault())?.map(|signer| signer.issuer),
        })
    })
}
