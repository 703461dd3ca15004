//! Assets, for clients.

use crate::endpoints::{ASSET_GET, ASSET_LIST, ASSET_PUT, ASSET_RELEASE, ASSET_REMOVE, ASSET_ROLL_BACK};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::assets::{Asset, Files, Release};

/// Assets.
impl Client {
    /// Reads an asset with its versions.
    pub async fn asset_get(&self, name: &str) -> Answer<Asset> {
        self.read(ASSET_GET.with(&[&name])?).await
    }

    /// Lists assets.
    pub async fn asset_list(&self, page: Paging) -> List<Asset> {
        self.read(ASSET_LIST.call().page(page)).await
    }

    /// Creates a version from uploaded files.
    pub async fn asset_put(&self, name: &str, version: &str, files: &Files) -> Done {
        let call = ASSET_PUT.with(&[&name, &version])?;
        self.call(call.json(files)).await
    }

    /// Removes a version with its files.
    pub async fn asset_remove(&self, name: &str, version: &str) -> Done {
        self.call(ASSET_REMOVE.with(&[&name, &version])?).await
    }

    /// Releases a version to machines.
    pub async fn asset_release(&self, name: &str, release: &Release) -> Done {
        let call = ASSET_RELEASE.with(&[&name])?;
        self.call(call.json(release)).await
    }

    /// Ends the trial of an asset's version, or returns to the previous version.
    pub async fn asset_roll_back(&self, name: &str) -> Done {
        self.call(ASSET_ROLL_BACK.with(&[&name])?).await
    }
}
