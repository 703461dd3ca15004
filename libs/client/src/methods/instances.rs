//! Rollouts and instances, for clients.

use crate::endpoints::{
    APP_CANCEL, APP_DEPLOY, APP_FAILURES, APP_INSTANCES, APP_RELEASE, APP_RESTART, APP_ROLLBACK,
    INSTANCE_LIST, ROLLOUT_GET, ROLLOUT_LIST, ROLLOUTS_UNDER_WAY,
};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::rollouts::{Deploy, Failure, Instance, NewRelease, Queued, Restart, Rollback, Rollout};

/// Rollouts, and the instances that they run.
impl Client {
    /// Deploys the current commit of a ref; by default of the app's own ref.
    pub async fn app_deploy(&self, app: &str, reference: Option<&str>) -> Answer<Queued> {
        let reference = reference.map(str::to_owned);
        let call = APP_DEPLOY.with(&[&app])?;
        self.call(call.json(&Deploy { reference })).await
    }

    /// Rolls out an app as it is declared; by default with the code that serves.
    pub async fn app_release(&self, app: &str, new: &NewRelease) -> Answer<Queued> {
        self.call(APP_RELEASE.with(&[&app])?.json(new)).await
    }

    /// Rolls back to an earlier release; by default to the last one that served before.
    pub async fn app_rollback(&self, app: &str, release: Option<u64>) -> Answer<Queued> {
        let call = APP_ROLLBACK.with(&[&app])?;
        self.call(call.json(&Rollback { release })).await
    }

    /// Restarts the current release of an app.
    pub async fn app_restart(&self, app: &str, reason: &str) -> Answer<Queued> {
        let call = APP_RESTART.with(&[&app])?;
        self.call(call.json(&Restart {
            reason: reason.to_owned(),
        }))
        .await
    }

    /// Cancels the running rollout of an app; its active instances go on serving.
    pub async fn app_cancel(&self, app: &str) -> Answer<Queued> {
        let call = APP_CANCEL.with(&[&app])?;
        self.call(call).await
    }

    /// Lists the instances of an app.
    pub async fn app_instances(&self, app: &str, page: Paging) -> List<Instance> {
        self.read(APP_INSTANCES.with(&[&app])?.page(page)).await
    }

    /// Lists the failures of an app, newest first.
    pub async fn app_failures(&self, app: &str, page: Paging) -> List<Failure> {
        self.read(APP_FAILURES.with(&[&app])?.page(page)).await
    }

    /// Lists the instances of all apps.
    pub async fn instance_list(&self, page: Paging) -> List<Instance> {
        self.read(INSTANCE_LIST.call().page(page)).await
    }

    /// Lists the rollouts of an app, newest first.
    pub async fn rollout_list(&self, app: &str, page: Paging) -> List<Rollout> {
        self.read(ROLLOUT_LIST.with(&[&app])?.page(page)).await
    }

    /// Lists the rollouts that are under way, of all apps.
    pub async fn rollouts_under_way(&self, page: Paging) -> List<Rollout> {
        self.read(ROLLOUTS_UNDER_WAY.call().page(page)).await
    }

    /// Reads a rollout.
    pub async fn rollout_get(&self, app: &str, rollout: u64) -> Answer<Rollout> {
        self.read(ROLLOUT_GET.with(&[&app, &rollout])?).await
    }
}
