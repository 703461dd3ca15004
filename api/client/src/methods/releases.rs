//! Releases, for clients.

use crate::endpoints::{RELEASE_GET, RELEASE_LIST};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::rollouts::Release;

/// Releases.
impl Client {
    /// Lists the releases of an app, newest first.
    pub async fn release_list(&self, app: &str, page: Paging) -> List<Release> {
        self.read(RELEASE_LIST.with(&[&app])?.page(page)).await
    }

    /// Reads a release.
    pub async fn release_get(&self, app: &str, release: u64) -> Answer<Release> {
        self.read(RELEASE_GET.with(&[&app, &release])?).await
    }
}
