//! Apps, for clients.

use super::wire::{App, Spec};
use crate::client::{Answer, Call, Client, Done, List, Paging};
use crate::deployments::app_path;
use http::Method;

/// Apps.
impl Client {
    /// Lists apps.
    pub async fn app_list(&self, page: Paging) -> List<App> {
        self.read(Call::get("/v1/apps").page(page)).await
    }

    /// Reads an app.
    pub async fn app_get(&self, app: &str) -> Answer<App> {
        self.read(Call::get(app_path(app, "")?)).await
    }

    /// Declares an app, all of it, by a [`Spec`].
    pub async fn app_set<S>(&self, app: &str, spec: &S, expect: Option<u64>) -> Done
    where
        S: Clone + Into<Spec>,
    {
        let call = Call::write(Method::PUT, app_path(app, "")?);
        self.call(call.json(&spec.clone().into()).if_match(expect)).await
    }

    /// Lets an app go.
    pub async fn app_delete(&self, app: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::DELETE, app_path(app, "")?);
        self.call(call.if_match(expect)).await
    }

    /// Lets an app run.
    pub async fn app_start(&self, app: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, app_path(app, "/start")?);
        self.call(call.if_match(expect)).await
    }

    /// Lets no instance of an app run.
    pub async fn app_stop(&self, app: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, app_path(app, "/stop")?);
        self.call(call.if_match(expect)).await
    }
}
