//! Networks and service addresses, for clients.

use crate::endpoints::{
    NETWORK_DELETE, NETWORK_GET, NETWORK_LIST, NETWORK_SET, SERVICE_ADDRESS_DELETE, SERVICE_ADDRESS_GET,
    SERVICE_ADDRESS_LIST, SERVICE_ADDRESS_SET,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::networks::{Network, ServiceAddress, ServiceAddressSpec, Spec};

/// Networks.
impl Client {
    pub async fn network_list(&self, page: Paging) -> List<Network> {
        self.read(NETWORK_LIST.call().page(page)).await
    }

    pub async fn network_get(&self, name: &str) -> Answer<Network> {
        self.read(NETWORK_GET.with(&[&name])?).await
    }

    /// Creates or replaces a network.
    pub async fn network_set(&self, network: &Spec, expect: Option<u64>) -> Done {
        let call = NETWORK_SET.with(&[&network.name])?;
        self.call(call.json(network).if_match(expect)).await
    }

    pub async fn network_delete(&self, name: &str) -> Done {
        self.call(NETWORK_DELETE.with(&[&name])?).await
    }
}

/// Service addresses.
impl Client {
    pub async fn service_address_list(&self, page: Paging) -> List<ServiceAddress> {
        self.read(SERVICE_ADDRESS_LIST.call().page(page)).await
    }

    pub async fn service_address_get(&self, address: &str) -> Answer<ServiceAddress> {
        self.read(SERVICE_ADDRESS_GET.with(&[&address])?).await
    }

    /// Creates or replaces a service address.
    pub async fn service_address_set(&self, spec: &ServiceAddressSpec, expect: Option<u64>) -> Done {
        let call = SERVICE_ADDRESS_SET.with(&[&spec.address])?;
        self.call(call.json(spec).if_match(expect)).await
    }

    pub async fn service_address_delete(&self, address: &str) -> Done {
        self.call(SERVICE_ADDRESS_DELETE.with(&[&address])?).await
    }
}
