//! Releases, for clients.

use super::routes::{RELEASE_GET, RELEASE_LIST};
use super::wire::Release;
use crate::client::{Answer, Client, List, Paging};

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
