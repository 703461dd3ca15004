//! Apps, for clients.

use crate::endpoints::{
    APP_ADDRESSES, APP_DELETE, APP_FIGURES, APP_GET, APP_LIST, APP_SET, APP_START, APP_STOP,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::app_figures::{Addresses, AllFigures};
use crate::wire::latest::apps::{App, Spec};
use crate::wire::rollouts::Configured;

/// Apps.
impl Client {
    /// Lists apps.
    pub async fn app_list(&self, page: Paging) -> List<App> {
        self.read(APP_LIST.call().page(page)).await
    }

    /// Reads an app.
    pub async fn app_get(&self, app: &str) -> Answer<App> {
        self.read(APP_GET.with(&[&app])?).await
    }

    /// Declares an app, all of it, by a [`Spec`].
    pub async fn app_set<S>(&self, app: &str, spec: &S, expect: Option<u64>) -> Done
    where
        S: Clone + Into<Spec>,
    {
        let call = APP_SET.with(&[&app])?;
        self.call(call.json(&spec.clone().into()).if_match(expect)).await
    }

    /// As [`Client::app_set`], and tells what the change requires. With `deploy`, a change that requires only a release is rolled
    /// out in the same revision. `fields` are those that the user has set; empty for all.
    pub async fn app_configure(
        &self,
        app: &str,
        spec: &Spec,
        expect: Option<u64>,
        deploy: bool,
        fields: &[String],
    ) -> Answer<Configured> {
        let mut call = APP_SET.with(&[&app])?.query("deploy", deploy.to_string());
        if !fields.is_empty() {
            call = call.query("fields", fields.join(","));
        }
        self.call(call.json(spec).if_match(expect)).await
    }

    /// Deletes an app.
    pub async fn app_delete(&self, app: &str, expect: Option<u64>) -> Done {
        let call = APP_DELETE.with(&[&app])?;
        self.call(call.if_match(expect)).await
    }

    /// Deletes an app even if its backups are the only copy of its data.
    pub async fn app_delete_last_copy(&self, app: &str, expect: Option<u64>) -> Done {
        let call = APP_DELETE.with(&[&app])?.query("last_copy", "true");
        self.call(call.if_match(expect)).await
    }

    /// Starts a stopped app.
    pub async fn app_start(&self, app: &str, expect: Option<u64>) -> Done {
        let call = APP_START.with(&[&app])?;
        self.call(call.if_match(expect)).await
    }

    /// Stops all instances of an app.
    pub async fn app_stop(&self, app: &str, expect: Option<u64>) -> Done {
        let call = APP_STOP.with(&[&app])?;
        self.call(call.if_match(expect)).await
    }

    /// Tells the figures of one app, or of all.
    pub async fn app_figures(&self, app: Option<&str>) -> Answer<AllFigures> {
        self.only_now()?;
        self.call(APP_FIGURES.call().maybe("app", app)).await
    }

    /// Tells where an app is reached.
    pub async fn app_addresses(&self, app: &str) -> Answer<Addresses> {
        self.read(APP_ADDRESSES.with(&[&app])?).await
    }
}
