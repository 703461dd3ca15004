//! The networks of apps: each has one on a node, whose gateway is where it reaches other apps.

use super::{ContainerDriver, EngineError, SCOPE};
use crate::DriverError;
use bollard::models::{Ipam, IpamConfig, NetworkCreateRequest};
use bollard::query_parameters::{InspectNetworkOptions, ListNetworksOptionsBuilder};
use ipnet::Ipv4Net;
use onward_node::Live;
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// The prefix of an app's network: room for 125 containers.
const PREFIX: u8 = 25;
/// The prefix of the smallest networks that Docker chooses by itself, of which it has about 30.
const POOL_PREFIX: u8 = 20;
/// How often a network is tried: others may take its addresses meanwhile.
const TRIES: usize = 20;
/// How long a node's first container waits for the redirection of private names.
const REDIRECTION_TIME: Duration = Duration::from_secs(10);

impl ContainerDriver {
    /// The network of each app on this node, with the address of its gateway.
    pub fn gateways(&self) -> Live<BTreeMap<Name, Ipv4Net>> {
        self.shared.gateways.clone()
    }

    /// The runtime's default network, on which it builds images.
    pub fn build_network(&self) -> Live<Option<Ipv4Net>> {
        self.shared.build_network.clone()
    }

    /// The node sets this to whether it redirects the addresses of private names, once it has tried.
    pub fn redirects_names(&self) -> Live<Option<bool>> {
        self.shared.redirects_names.clone()
    }

    /// If not, all private names of a container resolve to its gateway.
    pub(super) async fn are_names_redirected(&self) -> bool {
        let redirects = &self.shared.redirects_names;
        let _ = tokio::time::timeout(REDIRECTION_TIME, redirects.until(Option::is_some)).await;
        *redirects.get() == Some(true)
    }

    async fn look_at_build_network(&self) -> Result<(), DriverError> {
        let found = self
            .shared
            .engine
            .ask("cannot inspect the default container network", async |docker| {
                docker
                    .inspect_network("bridge", None::<InspectNetworkOptions>)
                    .await
            });
        let ipam = match found.await {
            Ok(network) => network.ipam,
            Err(error) if error.is_missing() => None,
            Err(error) => return Err(error.into()),
        };
        let network = ipam.and_then(|ipam| ipam.config?.iter().find_map(gateway));
        self.shared.build_network.set(network.map(|it| it.trunc()));
        Ok(())
    }

    /// An address in the upper half of a network whose subnet this node chose. The engine assigns addresses from the bottom.
    pub(super) fn fixed_address(&self, app: &Name, index: usize) -> Option<std::net::Ipv4Addr> {
        let network = *self
            .shared
            .gateways
            .get()
            .get(app)
            .filter(|it| it.prefix_len() == PREFIX)?;
        network
            .trunc()
            .subnets(PREFIX + 1)
            .ok()?
            .last()?
            .hosts()
            .nth_back(index)
    }

    /// Asks the engine for the networks of this node, and returns their gateways by name.
    pub(super) async fn look_at_networks(&self) -> Result<BTreeMap<String, Ipv4Net>, DriverError> {
        // An earlier answer must not replace a later one.
        let _alone = self.shared.listing.lock().await;
        self.look_at_build_network().await?;
        let filters = HashMap::from([("label", vec![format!("{SCOPE}={}", self.shared.scope)])]);
        let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
        let listed = self
            .shared
            .engine
            .ask("cannot list container networks", async |docker| {
                docker.list_networks(Some(options)).await
            });
        let found = listed
            .await?
            .into_iter()
            .filter_map(|network| Some((network.name?, network.ipam?.config?.iter().find_map(gateway)?)));
        let found: BTreeMap<_, _> = found.collect();
        let prefix = self.network(&Name(String::new()));
        let by_app = found
            .iter()
            .filter_map(|(name, network)| Some((Name(name.strip_prefix(&prefix)?.to_owned()), *network)));
        self.shared.gateways.set(by_app.collect());
        Ok(found)
    }

    pub(super) async fn make_network(&self, network: &str) -> Result<(), DriverError> {
        let (engine, _alone) = (&self.shared.engine, self.shared.making.lock().await);
        let found = engine.ask("cannot inspect the container network", async |docker| {
            docker
                .inspect_network(network, None::<InspectNetworkOptions>)
                .await
        });
        match found.await {
            Ok(_) => return Ok(()),
            Err(error) if !error.is_missing() => return Err(error.into()),
            Err(_) => {}
        }
        let mut subnet = self.free_subnet(None).await?;
        for _ in 0..TRIES {
            match self.create_network(network, subnet).await {
                Err(error) if error.to_string().contains("overlaps") => {
                    subnet = self.free_subnet(None).await?;
                }
                Err(error) if !error.is_conflict() => return Err(error.into()),
                Ok(()) if subnet.is_none() => {
                    // The engine knows which addresses the site does not use. Its choice is parted among many apps.
                    let chosen = self.look_at_networks().await?.remove(network);
                    let Some(pool) = chosen.filter(|chosen| chosen.prefix_len() <= POOL_PREFIX) else {
                        return Ok(());
                    };
                    engine
                        .ask(
                            "cannot remove the container network to recreate it with a smaller subnet",
                            async |docker| docker.remove_network(network).await,
                        )
                        .await?;
                    subnet = self.free_subnet(Some(pool)).await?;
                }
                _ => return Ok(()),
            }
        }
        Ok(self.create_network(network, None).await?)
    }

    /// Addresses that no network has: of `pool`, or beside those of other apps.
    async fn free_subnet(&self, pool: Option<Ipv4Net>) -> Result<Option<Ipv4Net>, DriverError> {
        let listed = self
            .shared
            .engine
            .ask("cannot list container networks", async |docker| {
                docker
                    .list_networks(Some(ListNetworksOptionsBuilder::default().build()))
                    .await
            });
        let (mut taken, mut pools) = (Vec::new(), Vec::from_iter(pool));
        for network in listed.await? {
            let is_ours = network.labels.is_some_and(|labels| labels.contains_key(SCOPE));
            for subnet in network
                .ipam
                .and_then(|ipam| ipam.config)
                .iter()
                .flatten()
                .filter_map(gateway)
            {
                if is_ours && subnet.prefix_len() == PREFIX {
                    pools.push(subnet);
                }
                taken.push(subnet);
            }
        }
        let mut subnets = pools
            .iter()
            .filter_map(|pool| {
                Ipv4Net::new(pool.addr(), POOL_PREFIX)
                    .ok()?
                    .trunc()
                    .subnets(PREFIX)
                    .ok()
            })
            .flatten();
        Ok(subnets.find(|subnet| {
            !taken
                .iter()
                .any(|other| other.contains(&subnet.addr()) || subnet.contains(&other.addr()))
        }))
    }

    async fn create_network(&self, network: &str, subnet: Option<Ipv4Net>) -> Result<(), EngineError> {
        let config = |subnet: Ipv4Net| IpamConfig {
            subnet: Some(subnet.to_string()),
            gateway: subnet.hosts().next().map(|first| first.to_string()),
            ..IpamConfig::default()
        };
        let request = NetworkCreateRequest {
            name: network.to_owned(),
            driver: Some("bridge".to_owned()),
            labels: Some(HashMap::from([(SCOPE.to_owned(), self.shared.scope.clone())])),
            ipam: subnet.map(|subnet| Ipam {
                config: Some(vec![config(subnet)]),
                ..Ipam::default()
            }),
            ..NetworkCreateRequest::default()
        };
        let made = self
            .shared
            .engine
            .ask("cannot create the app's container network", async |docker| {
                docker.create_network(request).await
            });
        made.await.map(drop)
    }
}

/// Engines that name no gateway take the first address.
fn gateway(config: &IpamConfig) -> Option<Ipv4Net> {
    let subnet: Ipv4Net = config.subnet.as_ref()?.parse().ok()?;
    let named = config.gateway.as_ref().and_then(|gateway| gateway.parse().ok());
    Ipv4Net::new(named.or(subnet.hosts().next())?, subnet.prefix_len()).ok()
}
