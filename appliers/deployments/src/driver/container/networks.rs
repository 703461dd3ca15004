//! The networks of apps: each has one on a node, whose gateway is where it reaches other apps.

use super::{ContainerDriver, SCOPE};
use crate::driver::DriverError;
use bollard::models::{IpamConfig, NetworkCreateRequest};
use bollard::query_parameters::{InspectNetworkOptions, ListNetworksOptionsBuilder};
use ipnet::Ipv4Net;
use onward_node::Live;
use std::collections::{BTreeMap, HashMap};

impl ContainerDriver {
    /// The networks of this node, each with the address of its gateway.
    pub(crate) fn gateways(&self) -> Live<Vec<Ipv4Net>> {
        self.shared.gateways.clone()
    }

    /// Asks the engine for the networks of this node, and returns their gateways by name.
    pub(super) async fn look_at_networks(&self) -> Result<BTreeMap<String, Ipv4Net>, DriverError> {
        // An earlier answer must not replace a later one.
        let _alone = self.shared.listing.lock().await;
        let filters = HashMap::from([("label", vec![format!("{SCOPE}={}", self.shared.scope)])]);
        let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
        let listed = self.shared.engine.ask("listing networks", async |docker| {
            docker.list_networks(Some(options)).await
        });
        let found = listed
            .await?
            .into_iter()
            .filter_map(|network| Some((network.name?, network.ipam?.config?.iter().find_map(gateway)?)));
        let found: BTreeMap<_, _> = found.collect();
        self.shared.gateways.set(found.values().copied().collect());
        Ok(found)
    }

    pub(super) async fn make_network(&self, network: &str) -> Result<(), DriverError> {
        let engine = &self.shared.engine;
        let found = engine.ask("looking for a network", async |docker| {
            docker
                .inspect_network(network, None::<InspectNetworkOptions>)
                .await
        });
        match found.await {
            Ok(_) => return Ok(()),
            Err(error) if !error.is_missing() => return Err(error.into()),
            Err(_) => {}
        }
        let request = NetworkCreateRequest {
            name: network.to_owned(),
            driver: Some("bridge".to_owned()),
            labels: Some(HashMap::from([(SCOPE.to_owned(), self.shared.scope.clone())])),
            ..NetworkCreateRequest::default()
        };
        let made = engine.ask("making the network of the app", async |docker| {
            docker.create_network(request).await
        });
        match made.await {
            Err(error) if !error.is_conflict() => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// Engines that name no gateway take the first address.
fn gateway(config: &IpamConfig) -> Option<Ipv4Net> {
    let subnet: Ipv4Net = config.subnet.as_ref()?.parse().ok()?;
    let named = config.gateway.as_ref().and_then(|gateway| gateway.parse().ok());
    Ipv4Net::new(named.or(subnet.hosts().next())?, subnet.prefix_len()).ok()
}
