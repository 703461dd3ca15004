//! `/v1/apps/{app}/addresses`: where people and other apps reach an app.

use super::missing;
use crate::client::{Answer as Answered, Client};
use crate::endpoint::endpoints;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::Read;
use crate::server::problem::{Problem, ZONE_RESERVED};
use crate::server::request::{Params, Path};
use onward_statemachine::Command;
use onward_statemachine::deployments::apps::{self, Name, Protocol};
use onward_statemachine::deployments::instances::{self, Active};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where an app is reached; nowhere while nothing of it listens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[schema(as = AppAddresses)]
pub struct Addresses {
    /// By the ingress of the node that answers: the routes of the app, or its name below `ingress.domain` if it has none.
    pub urls: Vec<String>,
    /// By other apps: `NAME.internal:PORT`.
    pub private: Vec<String>,
}

endpoints! {
    tag "deployments";

    /// Tells where an app is reached
    APP_ADDRESSES = GET "/v1/apps/{app}/addresses" => get,
        Named(Read, App), query<Read>, answer<Addresses>;
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let found = app.read(read.fresh, |view| {
        let serving = instances::serving(view, &name)?.unwrap_or_default();
        let mut addresses = Addresses::default();
        if let Some(active) = serving.web().next_back() {
            let ports = instances::private_ports(view)?.remove(&name).into_iter();
            let ports = ports.flat_map(|ports| ports.own.into_iter().chain([ports.port]));
            addresses.private = ports.map(|port| format!("{name}.internal:{port}")).collect();
            addresses.urls = urls(&app, &name, active);
        }
        Ok(apps::get(view, &name)?.map(|_| addresses))
    });
    found.await?.or_else(|| missing(&name))?.answer()
}

fn urls(app: &App, name: &Name, active: &Active) -> Vec<String> {
    let ingress = app.dependencies.apps.as_ref().map(|apps| apps.ingress());
    let Some((Some(listens), domain)) = ingress.filter(|_| active.protocol == Protocol::Http) else {
        return Vec::new();
    };
    let port = if listens.port() == 80 {
        String::new()
    } else {
        format!(":{}", listens.port())
    };
    match &active.routes[..] {
        [] => Vec::from_iter(domain.map(|domain| format!("http://{name}.{domain}{port}/"))),
        routes => routes
            .iter()
            .map(|route| format!("http://{}{port}{}", route.host, route.path))
            .collect(),
    }
}

/// Refuses a new app whose private name would be that of the site's zone.
pub(crate) fn check_names(app: &App, commands: &[Command]) -> Result<(), Problem> {
    for command in commands {
        if let (Command::Apps(apps::Command::Set { name, .. }), Some(names)) =
            (command, &app.dependencies.names)
            && let zone = names.own_zone().to_string()
            && zone.trim_end_matches('.') == format!("{name}.internal")
            && app
                .dependencies
                .reader
                .read(|view| apps::get(view, name))
                .is_none()
        {
            return Err(ZONE_RESERVED.because(format!(
                "other apps would reach this one as `{name}.internal`, which is the zone of the site (dns.zone): give it another name"
            )));
        }
    }
    Ok(())
}

impl Client {
    /// Tells where an app is reached.
    pub async fn app_addresses(&self, app: &str) -> Answered<Addresses> {
        self.read(APP_ADDRESSES.with(&[&app])?).await
    }
}
