//! DHCP leases, for clients.

use crate::endpoints::{LEASE_FREE, LEASE_LIST};
use crate::transport::{Client, Done, List, Paging};
use crate::wire::leases::Lease;
use std::net::IpAddr;

/// Leases.
impl Client {
    /// Lists the addresses that DHCP gave to machines which are not registered.
    pub async fn lease_list(&self, page: Paging) -> List<Lease> {
        self.read(LEASE_LIST.call().page(page)).await
    }

    /// Returns an address that a client declined to its pool.
    pub async fn lease_free(&self, address: IpAddr) -> Done {
        self.call(LEASE_FREE.with(&[&address.to_string()])?).await
    }
}
