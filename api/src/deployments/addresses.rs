//! `/v1/apps/{app}/addresses`: where people and other apps reach an app.

use super::missing;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{Problem, ZONE_RESERVED};
use crate::server::request::{Params, Path};
use crate::wire::app_figures::Addresses;
use onward_statemachine::deployments::apps::{self, Name, Protocol, Route};
use onward_statemachine::deployments::instances;
use onward_statemachine::{Command, Fault, View, certificates};
use std::net::SocketAddr;

endpoints! {
    tag "deployments";

    /// Get the addresses of an app
    APP_ADDRESSES => get,
        Named(Read, App), query<Read>, answer<Addresses>;
}

async fn get(app: App, Path(name): Path<String>, Params(query): Params<Read>) -> Answer {
    let name = Name(name);
    let found = app.read(query.fresh, |view| {
        apps::get(view, &name)?
            .map(|_| read(&app, view, &name))
            .transpose()
    });
    found.await?.or_else(|| missing(&name))?.answer()
}

pub(super) fn read(app: &App, view: &dyn View, name: &Name) -> Result<Addresses, Fault> {
    let serving = instances::serving(view, name)?.unwrap_or_default();
    let mut addresses = Addresses::default();
    let Some(active) = serving.web().next_back() else {
        return Ok(addresses);
    };
    let ports = instances::private_ports_of(view, name)?.into_iter();
    let ports = ports.flat_map(|ports| ports.own.into_iter().chain([ports.port]));
    addresses.private = ports.map(|port| format!("{name}.internal:{port}")).collect();
    let Some(node) = app
        .dependencies
        .apps
        .as_ref()
        .filter(|_| active.protocol == Protocol::Http)
    else {
        return Ok(addresses);
    };
    let own = node.ingress().1.map(|domain| Route {
        host: format!("{name}.{domain}"),
        path: "/".to_owned(),
    });
    let declared = apps::get(view, name)?.map(|row| row.spec);
    let is_redirected = |route: &&Route| declared.as_ref().is_some_and(|spec| spec.redirects(route));
    let (redirected, mut routes): (Vec<_>, Vec<_>) = active.routes.iter().partition(is_redirected);
    if routes.is_empty() {
        routes.extend(&own);
    }
    for Route { host, path } in routes.into_iter().chain(redirected) {
        let (best, https) = urls(app, view, host, path)?;
        addresses.urls.extend(best);
        addresses.https.extend(https);
    }
    Ok(addresses)
}

/// The URL to show for a route, and the one with HTTPS.
fn urls(
    app: &App,
    view: &dyn View,
    host: &str,
    path: &str,
) -> Result<(Option<String>, Option<String>), Fault> {
    let Some(node) = &app.dependencies.apps else {
        return Ok((None, None));
    };
    let plain = node.ingress().0;
    // Until the site opens it, HTTPS is on loopback alone.
    let secure = node
        .ingress_tls()
        .filter(|it| !it.ip().is_loopback() || plain.is_none_or(|plain| plain.ip().is_loopback()));
    let url = |scheme: &str, usual: u16, listens: Option<SocketAddr>| match listens?.port() {
        port if port == usual => Some(format!("{scheme}://{host}{path}")),
        port => Some(format!("{scheme}://{host}:{port}{path}")),
    };
    let (http, https) = (url("http", 80, plain), url("https", 443, secure));
    let is_certified = certificates::best_for(view, host, app.dependencies.proposer.now())?.is_some();
    Ok((
        https.clone().filter(|_| is_certified || http.is_none()).or(http),
        https,
    ))
}

/// The URL and the host name that an app will have. `declared` is its first host in a manifest.
pub(crate) fn planned(app: &App, name: &str, declared: Option<&str>) -> [String; 2] {
    let name = app.stored_app_or_addon(name);
    let domain = app.dependencies.apps.as_ref().and_then(|node| node.ingress().1);
    app.dependencies.reader.read(|view| {
        let stored = apps::get(view, &name)?.and_then(|row| {
            Some(
                row.spec
                    .routes
                    .iter()
                    .find(|it| !row.spec.redirects(it))?
                    .host
                    .clone(),
            )
        });
        let host = declared
            .map(str::to_owned)
            .or(stored)
            .or(domain.map(|domain| format!("{name}.{domain}")))
            .unwrap_or(name.0);
        Ok([
            urls(app, view, &host, "")?
                .0
                .unwrap_or_else(|| format!("https://{host}")),
            host,
        ])
    })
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
                "the app's internal host name `{name}.internal` would conflict with the site's DNS zone \
                 (dns.zone); choose another app name"
            )));
        }
    }
    Ok(())
}
