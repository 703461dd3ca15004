//! `/v1/services`: services and their instances.

use super::checks::read_instance;
use crate::convert::{Convert, ConvertFrom};
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Many, Page, Read, query};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Conditional, Fresh, Json, LargeJson, Params, Path};
use crate::wire::catalog::{Instance, Register, Service, SetHealth, SetMaintenance, Spec};
use onward_statemachine::Command as AnyCommand;
use onward_statemachine::services::catalog::{self, Command, Filter, Id, Registration};

const SERVICES: Cursors = Cursors("services");
const INSTANCES: Cursors = Cursors("service instances");

endpoints! {
    tag "services";

    /// List services
    SERVICE_LIST => services,
        Some(Read, Service), query<List>, list<Service>;

    /// Register service instances atomically
    SERVICE_REGISTER_ALL => register_all,
        Some(Write, Service), writes, body<Register>, done;

    /// Get a service
    SERVICE_SUMMARY => service,
        Named(Read, Service), query<Read>, answer<Service>;

    /// List the instances of a service
    SERVICE_INSTANCES => instances,
        Named(Read, Service), query<Which>, list<Instance>;

    /// Get a service instance
    SERVICE_GET => instance,
        Named(Read, Service), query<Read>, answer<Instance>;

    /// Register or update a service instance
    SERVICE_REGISTER => register,
        Named(Write, Service), writes_if_match, body<Spec>, done;

    /// Deregister a service instance
    SERVICE_DEREGISTER => deregister,
        Named(Write, Service), writes_if_match, done;

    /// Renew the TTL of a service instance
    SERVICE_RENEW => renew,
        Named(Write, Service), writes, done;

    /// Set the health of a service instance
    SERVICE_SET_HEALTH => set_health,
        Named(Write, Service), writes, body<SetHealth>, done;

    /// Enable or disable maintenance mode for a service instance
    SERVICE_SET_MAINTENANCE => set_maintenance,
        Named(Write, Service), writes_if_match, body<SetMaintenance>, done;
}

query! {
    Which {
        /// Only return instances that are eligible to receive traffic.
        serving: Option<bool>,
        /// Only return instances with this tag. Can be repeated; all tags must match.
        tag: Many<String>,
        fresh: Fresh,
        page: Page,
    }
}

async fn services(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = SERVICES.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let read =
                |after: Option<&String>| catalog::services(view, after.map(String::as_str), which.limit);
            visible(view, Kind::Service, after, read, |(name, _)| name.clone())
        })
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|name| SERVICES.cursor(name.as_bytes()));
            page(listing.items, next, Service::convert_from)
        })
        .answer()
}

async fn service(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| catalog::service(view, &name)).await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("service `{name}` has no instances")))?;
    found.map(|row| Service::convert_from((name, row))).answer()
}

async fn instances(app: App, Path(service): Path<String>, Params(which): Params<Which>) -> Answer {
    let after = INSTANCES.text(which.page.cursor.as_deref())?;
    let filter = Filter {
        serving: which.serving.unwrap_or(false),
        tags: which.tag.0,
    };
    let limit = which.page.limit;
    let listing = app
        .read(which.fresh, |view| {
            let listing = catalog::instances(view, &service, &filter, after.as_deref(), limit)?;
            let exists = catalog::service(view, &service)?.is_some();
            let items = listing
                .items
                .into_iter()
                .map(|(id, row)| read_instance(view, id, row));
            let items = items.collect::<Result<Vec<_>, _>>()?;
            Ok(exists.then_some((items, listing.next)))
        })
        .await?;
    let listing = listing.or_else(|| NOT_FOUND.because(format!("service `{service}` has no instances")))?;
    listing
        .map(|(items, next)| {
            page(
                items,
                next.map(|id| INSTANCES.cursor(id.instance.as_bytes())),
                |item| item,
            )
        })
        .answer()
}

async fn instance(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    Params(read): Params<Read>,
) -> Answer {
    let id = Id::new(service, instance);
    let found = app
        .read(read.fresh, |view| {
            catalog::get(view, &id)?
                .map(|row| read_instance(view, id.clone(), row))
                .transpose()
        })
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("service instance `{id}` is not registered")))?;
    found.answer()
}

async fn register_all(app: App, call: Call, LargeJson(register): LargeJson<Register>) -> Answer {
    app.propose(call, AnyCommand::Catalog(register.convert()))
        .await?
        .answer()
}

async fn register(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    let registration = Registration {
        id: Id::new(service, instance),
        spec: spec.convert(),
        expect,
    };
    let registrations = vec![registration];
    app.propose(call, AnyCommand::Catalog(Command::Register { registrations }))
        .await?
        .answer()
}

async fn deregister(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    Conditional { call, expect }: Conditional,
) -> Answer {
    let id = Id::new(service, instance);
    app.propose(call, AnyCommand::Catalog(Command::Deregister { id, expect }))
        .await?
        .answer()
}

async fn renew(app: App, Path((service, instance)): Path<(String, String)>, call: Call) -> Answer {
    let id = Id::new(service, instance);
    app.propose(call, AnyCommand::Catalog(Command::Renew { id }))
        .await?
        .answer()
}

async fn set_health(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    call: Call,
    Json(SetHealth { health }): Json<SetHealth>,
) -> Answer {
    let id = Id::new(service, instance);
    let health = health.convert();
    app.propose(call, AnyCommand::Catalog(Command::SetHealth { id, health }))
        .await?
        .answer()
}

async fn set_maintenance(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    Conditional { call, expect }: Conditional,
    Json(SetMaintenance { on }): Json<SetMaintenance>,
) -> Answer {
    let id = Id::new(service, instance);
    app.propose(
        call,
        AnyCommand::Catalog(Command::SetMaintenance { id, on, expect }),
    )
    .await?
    .answer()
}
