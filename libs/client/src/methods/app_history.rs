//! The deploys and recent metrics of apps, for clients.

use crate::endpoints::{APP_DEPLOYS, APP_ENV_FILE, APP_MANIFEST, APP_METRICS};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::app_history::{AppliedManifest, Deploy, EnvFile, EnvVariables, Metrics, SourceManifest};

impl Client {
    /// Lists an app's deploys and rollbacks, newest first.
    pub async fn app_deploys(&self, app: &str, page: Paging) -> List<Deploy> {
        self.read(APP_DEPLOYS.with(&[&app])?.page(page)).await
    }

    /// Returns an app's metrics over the last 24 hours.
    pub async fn app_metrics(&self, app: &str) -> Answer<Metrics> {
        self.call(APP_METRICS.with(&[&app])?).await
    }

    /// Applies the `onward.yaml` of an app's source, without deploying the app.
    pub async fn app_manifest_apply(&self, app: &str, source: &SourceManifest) -> Answer<AppliedManifest> {
        self.call(APP_MANIFEST.with(&[&app])?.json(source).long()).await
    }

    /// Parses a `.env` file for an app, and changes nothing.
    pub async fn app_env_file(&self, app: &str, file: &EnvFile) -> Answer<EnvVariables> {
        self.call(APP_ENV_FILE.with(&[&app])?.json(file).read_only())
            .await
    }
}
