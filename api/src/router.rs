//! Puts the routes of all areas together.

use crate::server::access::{Allow, Gate, Kind, Verb};
use crate::server::app::Rules;
use crate::server::app::{App, Dependencies};
use crate::server::metrics::Metrics;
use crate::server::problem::{METHOD_NOT_ALLOWED, Problem, ROUTE_NOT_FOUND};
use crate::server::routes::Routes;
use crate::{
    access, batch, certificates, cluster, deployments, dns, files, history, journal, machines, manifest,
    objects, search, secrets, services, settings, summary, system,
};
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::routing::get;
use http::{Method, Uri};
use onward_statemachine::alarms::Alarm;
use onward_statemachine::{Actor, Command};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The API of one node. To learn the peer's address for the journal, serve it with
/// `into_make_service_with_connect_info::<SocketAddr>()`.
pub fn router(dependencies: Dependencies) -> Router {
    let routes = routes();
    let metrics = Metrics {
        routes: routes.stats.clone(),
        ..Metrics::default()
    };
    let app = App::new(dependencies, metrics, RULES);
    routes
        .into_router(&app)
        .fallback(no_route)
        .method_not_allowed_fallback(no_method)
        .with_state(app)
}

const RULES: Rules = Rules {
    local: local_rules,
    remote: |app, commands| Box::pin(deployments::apps::last_copy::check(app, commands)),
};

fn local_rules(app: &App, commands: &[Command]) -> Result<(), Problem> {
    settings::check::check(app, commands)?;
    deployments::apps::server_names::check(app, commands)?;
    deployments::kubernetes::check(app, commands)?;
    machines::server_addresses::check(app, commands)?;
    services::addresses::check(app, commands)?;
    deployments::addresses::check_names(app, commands)
}

/// A function that finds the site's current alarms, for the applier that records them.
pub fn alarm_survey(dependencies: Dependencies) -> impl Fn() -> onward_node::BoxFuture<'static, Vec<Alarm>> {
    crate::alarms::survey::surveyor(App::new(dependencies, Metrics::default(), RULES))
}

/// For the applier that deploys the new commits of repositories on other servers.
pub fn manifest_applier(dependencies: Dependencies) -> Arc<onward_node::ApplyManifest> {
    use deployments::apps::repository_manifest::apply_upstream;
    let app = App::new(dependencies, Metrics::default(), RULES);
    Arc::new(move |name, commit| {
        let app = app.clone();
        Box::pin(async move {
            let (actor, mut applied) = (
                Actor::new("applier:pushes"),
                onward_servers_git::Applied::default(),
            );
            let result = apply_upstream(&app, &actor, &name, Some(commit.as_str()), &mut applied).await;
            for message in applied.messages {
                tracing::info!(app = %name, %commit, "{message}");
            }
            result.map(drop).map_err(|problem| problem.0.detail)
        })
    })
}

/// The files below `boot/`, which machines load without credentials: `GET /boot/v1/files/NAME`, whole or in part.
pub fn boot_files(dependencies: Dependencies) -> Router {
    let app = App::new(dependencies, Metrics::default(), RULES);
    Router::new()
        .route("/boot/v1/files/{*name}", get(crate::files::get::for_machines))
        .with_state(app)
}

/// Restricts earlier boot documents (`?at=`) to callers who may read boot templates. A password that was taken out of a
/// template is still in them, and an earlier state costs the node disk and time.
pub fn guard_past_documents(dependencies: Dependencies, documents: Router) -> Router {
    let app = App::new(dependencies, Metrics::default(), RULES);
    let gate = Gate::new(app, "", Allow::All(Verb::Read, Kind::BootTemplate));
    let guard = async |State(gate): State<Gate>, mut request: Request, next: Next| {
        let query = request.uri().query().unwrap_or_default();
        if query.split('&').any(|pair| pair.starts_with("at=")) && !gate.opens(&mut request) {
            gate.admit(&mut request).await?;
        }
        Ok::<_, Problem>(next.run(request).await)
    };
    documents.route_layer(middleware::from_fn_with_state(gate, guard))
}

/// Every route of the API.
pub(crate) fn routes() -> Routes {
    let modules = [
        system::routes,
        services::kv::routes,
        services::catalog::routes,
        services::catalog::checks::routes,
        crate::prometheus::routes,
        machines::registry::routes,
        machines::ipam::routes,
        machines::networks::routes,
        machines::disk_keys::routes,
        machines::netbox::routes,
        services::addresses::routes,
        cluster::lagging::routes,
        machines::netboot::routes,
        objects::routes,
        deployments::apps::routes,
        deployments::builds::routes,
        deployments::releases::routes,
        deployments::instances::routes,
        access::routes,
        secrets::routes,
        crate::teams::routes,
        machines::boots::routes,
        files::routes,
        machines::leases::routes,
        machines::progress::routes,
        machines::power::routes,
        machines::provisioning::routes,
        crate::log_drains::routes,
        deployments::data::plan::routes,
        crate::operations::routes,
        deployments::trash::routes,
        machines::reboots::routes,
        machines::assets::routes,
        dns::zones::routes,
        settings::routes,
        certificates::routes,
        deployments::pushes::routes,
        cluster::backups::routes,
        cluster::members::routes,
        cluster::standby::routes,
        cluster::recovery::routes,
        files::offload::routes,
        cluster::status::routes,
        cluster::upgrades::routes,
        document::routes,
        deployments::addon_copies::routes,
        deployments::addon_members::routes,
        deployments::addon_shares::routes,
        deployments::buckets::routes,
        deployments::addons::routes,
        deployments::addresses::routes,
        deployments::backups::routes,
        deployments::commands::routes,
        deployments::data::routes,
        deployments::data::copies::routes,
        deployments::data::stranded::routes,
        deployments::deploys::routes,
        deployments::env_file::routes,
        deployments::apps::repository_manifest::routes,
        deployments::figures::routes,
        deployments::metrics::routes,
        deployments::jobs::routes,
        deployments::jobs::tasks::routes,
        deployments::logs::routes,
        deployments::nodes::routes,
        deployments::agents::routes,
        deployments::kubernetes::routes,
        deployments::pools::routes,
        deployments::registry::routes,
        batch::routes,
        history::routes,
        journal::routes,
        machines::inventory::routes,
        manifest::routes,
        search::routes,
        summary::routes,
        crate::alarms::routes,
    ];
    modules.iter().fold(Routes::new(), |routes, add| add(routes))
}

async fn no_route(State(app): State<App>, uri: Uri) -> Problem {
    app.metrics.unrouted.fetch_add(1, Relaxed);
    let path = uri.path();
    ROUTE_NOT_FOUND.because(format!(
        "no endpoint at `{path}`; see /v1/openapi.json for all endpoints"
    ))
}

async fn no_method(State(app): State<App>, method: Method, uri: Uri) -> Problem {
    app.metrics.unrouted.fetch_add(1, Relaxed);
    let path = uri.path();
    METHOD_NOT_ALLOWED.because(format!(
        "method {method} is not allowed for `{path}`; see the `Allow` header for supported methods"
    ))
}

/// The route of the OpenAPI document, which describes all other routes.
mod document {
    use crate::server::answer::document;
    use crate::server::endpoints::endpoints;
    use axum::response::Response;
    use bytes::Bytes;
    use http::StatusCode;
    use std::sync::LazyLock;

    endpoints! {
        tag "cluster";

        /// Get this OpenAPI document
        OPENAPI => openapi,
            Anybody, document("application/json");
    }

    async fn openapi() -> Response {
        static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| {
            let document = serde_json::to_vec(&super::routes().openapi());
            document.expect("the document is JSON").into()
        });
        document(StatusCode::OK, "application/json", DOCUMENT.clone())
    }
}
