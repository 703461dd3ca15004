//! Builds, for clients.

use crate::endpoints::{BUILD_GET, BUILD_LIST};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::rollouts::Build;

/// Builds.
impl Client {
    /// Lists the builds of an app, newest first.
    pub async fn build_list(&self, app: &str, page: Paging) -> List<Build> {
        self.read(BUILD_LIST.with(&[&app])?.page(page)).await
    }

    /// Reads a build.
    pub async fn build_get(&self, app: &str, build: u64) -> Answer<Build> {
        self.read(BUILD_GET.with(&[&app, &build])?).await
    }
}
