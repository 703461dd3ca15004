//! `onward domain`: the routes of apps. Changes are those of `app set`.

use super::declare::{self, Rolling, Set, route};
use super::follow::urls;
use crate::shell::{Cell, Failure, Listed, Result, Session, Table, commands, examples, printable};
use clap::Args;
use onward_api_client::wire::latest::apps::{App, Route};
use serde::Serialize;

commands! {
    /// Commands on domains.
    Command by run {
        /// List the domains and URLs of apps
        #[command(visible_alias = "ls", after_help = examples!["domain list", "domain list shop"])]
        List(List) => list,
        /// Serve an app at a domain, or at a path of a domain
        #[command(after_help = examples!["domain add shop shop.example www.shop.example", "domain add api shop.example/api"])]
        Add(Change) => add,
        /// Stop serving an app at a domain
        #[command(visible_alias = "rm", after_help = examples!["domain remove shop www.shop.example"])]
        Remove(Change) => remove,
    }
}

/// Arguments of `domain list`.
#[derive(Debug, Args)]
pub struct List {
    /// List only this app's domains
    app: Option<String>,
}

/// Arguments of `domain add` and `domain remove`.
#[derive(Debug, Args)]
pub struct Change {
    /// The name of the app
    app: String,
    /// The host names, each with an optional path prefix
    #[arg(required = true, value_name = "HOST[/PATH]")]
    domains: Vec<String>,
    #[command(flatten)]
    rolling: Rolling,
}

#[derive(Serialize)]
struct Domain {
    app: String,
    host: String,
    path: String,
    /// Whether this is the subdomain that an app has without any route.
    default: bool,
    /// Missing while the app does not serve the domain.
    url: Option<String>,
}

async fn domains(session: &Session<'_>, app: &App) -> Result<Vec<Domain>> {
    let mut served = Vec::new();
    if app.serving.active.is_some() {
        served = urls(session.client.app_addresses(&app.name).await?.value);
    }
    let route_of = |url: &str| {
        let url = url::Url::parse(url).ok()?;
        Some(route(&format!("{}{}", url.host_str()?, url.path())))
    };
    let mut routes = app.spec.routes.clone();
    if routes.is_empty() {
        routes.extend(served.iter().filter_map(|url| route_of(url)));
    }
    let domain = |route: Route| Domain {
        app: app.name.clone(),
        default: app.spec.routes.is_empty(),
        url: served
            .iter()
            .find(|url| route_of(url).as_ref() == Some(&route))
            .cloned(),
        host: route.host,
        path: route.path,
    };
    Ok(routes.into_iter().map(domain).collect())
}

async fn list(session: &mut Session<'_>, List { app }: List) -> Result {
    let apps = match app {
        Some(app) => {
            let found = session.client.app_get(&app).await?;
            Listed {
                items: vec![found.value],
                revision: found.revision,
            }
        }
        None => {
            session
                .list(None, async |client, page| client.app_list(page).await)
                .await?
        }
    };
    let items = super::for_each_app(&apps.items, async |app| domains(session, app).await).await?;
    session.output.show(
        &Listed {
            items,
            revision: apps.revision,
        },
        |listed| {
            let mut table = Table::new(&["APP", "DOMAIN", "URL"], &[]);
            for domain in &listed.items {
                table.push(vec![
                    Cell::from(&domain.app),
                    Cell::from(format!("{}{}", domain.host, domain.path.trim_end_matches('/'))),
                    Cell::maybe(domain.url.as_ref()),
                ]);
            }
            table
        },
    )
}

async fn add(
    session: &mut Session<'_>,
    Change {
        app,
        domains,
        rolling,
    }: Change,
) -> Result {
    let hosts = Vec::from_iter(domains.iter().map(|domain| route(domain).host));
    // A trailing `-` would remove the route, and a name without a dot is probably the app.
    if let Some(host) = hosts
        .iter()
        .find(|host| host.ends_with('-') || (!host.contains('.') && *host != "localhost"))
    {
        return Err(Failure::usage(format!(
            "`{}` is not a domain name; the app comes first, as in `onward domain add shop shop.example`",
            printable(host)
        )));
    }
    session.client.app_get(&app).await?;
    let mut set = Set::of(app, rolling);
    set.route = domains;
    declare::set(session, set).await?;
    session.output.message(&format!(
        "next, point the DNS records of {} at the ingress; `onward https list` shows the certificates",
        printable(&hosts.join(", "))
    ));
    Ok(())
}

async fn remove(
    session: &mut Session<'_>,
    Change {
        app,
        domains,
        rolling,
    }: Change,
) -> Result {
    let present = session.client.app_get(&app).await?.value.spec.routes;
    if let Some(missing) = domains.iter().find(|domain| !present.contains(&route(domain))) {
        return Err(Failure::Refused(format!(
            "app `{app}` has no domain `{}` that can be removed; see `onward domain list {app}`",
            printable(missing)
        )));
    }
    let mut set = Set::of(app, rolling);
    set.route = domains.into_iter().map(|domain| domain + "-").collect();
    declare::set(session, set).await
}
