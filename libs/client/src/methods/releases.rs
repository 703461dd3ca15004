//! Releases, for clients.

use crate::endpoints::{RELEASE_GET, RELEASE_LIST, RELEASE_PUBLISH};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::kubernetes::Image;
use crate::wire::rollouts::Release;

/// Releases.
impl Client {
    /// Lists the releases of an app, newest first.
    pub async fn release_list(&self, app: &str, page: Paging) -> List<Release> {
        self.read(RELEASE_LIST.with(&[&app])?.page(page)).await
    }

    /// Copies the image of a release into the registry unless it is there. A large image takes minutes.
    pub async fn release_publish(&self, app: &str, release: u64) -> Answer<Image> {
        self.call(RELEASE_PUBLISH.with(&[&app, &release])?).await
    }

    /// Reads a release.
    pub async fn release_get(&self, app: &str, release: u64) -> Answer<Release> {
        self.read(RELEASE_GET.with(&[&app, &release])?).await
    }
}
