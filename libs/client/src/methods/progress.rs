//! Discovered machines, for clients.

use crate::endpoints::{DISCOVERED_FORGET, DISCOVERED_LIST};
use crate::transport::{Client, Done, List, Paging};
use crate::wire::progress::Discovered;

/// Machines that are not registered.
impl Client {
    /// Lists machines that were seen and are not registered.
    pub async fn discovered_list(&self, page: Paging) -> List<Discovered> {
        self.read(DISCOVERED_LIST.call().page(page)).await
    }

    /// Forgets a machine that was discovered, until it is seen again.
    pub async fn discovered_forget(&self, mac: &str) -> Done {
        self.call(DISCOVERED_FORGET.with(&[&mac])?).await
    }
}
