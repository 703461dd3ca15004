//! The table of routes. One declaration makes the route, its numbers in `/metrics`, and its entry in the OpenAPI
//! document, so that none of them can be forgotten.

use crate::server::access::{Allow, Gate};
use crate::server::app::App;
use crate::server::compression::{compress, is_accepted};
use crate::server::metrics::RouteStats;
use crate::server::params::{Param, Query};
use crate::wire;
use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use http::Method;
use onward_api_client::endpoints::Endpoint;
use onward_statemachine::access::Action;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use tower::{Layer, Service};
use tracing::Instrument;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

type Schemas = Vec<(String, RefOr<Schema>)>;

/// Adds the schema of `T`, and those that it refers to.
fn add_schemas<T: ToSchema>(schemas: &mut Schemas) {
    T::schemas(schemas);
    schemas.push((T::name().into_owned(), <T as PartialSchema>::schema()));
}

/// The OpenAPI description of one route.
pub(crate) struct Operation {
    tag: &'static str,
    id: &'static str,
    about: &'static str,
    allow: Allow,
    audited: Option<Action>,
    params: Vec<Param>,
    headers: Vec<(&'static str, &'static str)>,
    bodies: Vec<(&'static str, Value)>,
    answers: Vec<(&'static str, Value)>,
    /// Made only for the document: they are large, and most nodes are never asked for it.
    schemas: Vec<fn(&mut Schemas)>,
}

const BYTES: &str = "application/octet-stream";

fn bytes_schema() -> Value {
    json!({"type": "string", "format": "binary"})
}

impl Operation {
    /// Describes a route: its stable name, its summary, and the required permission.
    pub(crate) fn new(tag: &'static str, id: &'static str, about: &'static str, allow: Allow) -> Operation {
        Operation {
            tag,
            id,
            about,
            allow,
            audited: None,
            params: Vec::new(),
            headers: Vec::new(),
            bodies: Vec::new(),
            answers: Vec::new(),
            schemas: Vec::new(),
        }
    }

    pub(crate) fn query<Q: Query>(mut self) -> Self {
        self.params = Q::documented();
        self
    }

    /// The route gives access to data, which the event log records first.
    pub(crate) fn audited(mut self, action: Action) -> Self {
        self.audited = Some(action);
        self
    }

    /// The route proposes a command.
    pub(crate) fn writes(mut self) -> Self {
        self.headers.push((
            "Idempotency-Key",
            "A UUID version 7 that identifies the request. Reuse it for retries so that the write is \
             applied only once.",
        ));
        self.headers.push((
            "Onward-Actor",
            "Actor name to record in the event log. Defaults to `http:<peer address>`. If the request has \
             a token, the token is recorded as the actor and this name is added as a note.",
        ));
        self
    }

    /// The route changes the cluster for an actor, for whom its log entry has no room.
    pub(crate) fn logs_who(mut self) -> Self {
        self.headers.push((
            "Onward-Actor",
            "Actor name to record in the log of the node that handles the request. Defaults to `http:<peer \
             address>`.",
        ));
        self
    }

    /// The route proposes a command that may be conditional.
    pub(crate) fn writes_if_match(mut self) -> Self {
        self.headers.push((
            "If-Match",
            "Apply the write only if the object's `modified` revision equals this value. Use 0 if the \
             object must not exist.",
        ));
        self.headers.push((
            "If-None-Match",
            "Set to `*` to apply the write only if the object does not exist.",
        ));
        self.writes()
    }

    pub(crate) fn body<T: ToSchema>(mut self) -> Self {
        let schema = self.reference::<T>();
        self.bodies.push(("application/json", schema));
        self
    }

    pub(crate) fn body_bytes(mut self) -> Self {
        self.bodies.push((BYTES, bytes_schema()));
        self
    }

    /// Answers `T` with the revision beside it.
    pub(crate) fn answer<T: ToSchema>(mut self) -> Self {
        let schema = self.reference::<T>();
        self.answers.push(("application/json", stamped(Some(schema))));
        self
    }

    /// Answers a page of `T`.
    pub(crate) fn list<T: ToSchema>(mut self) -> Self {
        let item = self.reference::<T>();
        self.list_of(&item)
    }

    fn list_of(mut self, item: &Value) -> Self {
        let page = json!({
            "type": "object",
            "required": ["items"],
            "properties": {
                "items": {"type": "array", "items": item},
                "next": {"type": ["string", "null"], "description": "Cursor for the next page; null on the last page."},
            },
        });
        self.answers.push(("application/json", stamped(Some(page))));
        self
    }

    /// Answers nothing but the revision.
    pub(crate) fn done(mut self) -> Self {
        self.answers.push(("application/json", stamped(None)));
        self
    }

    pub(crate) fn answer_bytes(mut self) -> Self {
        self.answers.push((BYTES, bytes_schema()));
        self
    }

    /// Answers a document outside of any revision.
    pub(crate) fn document(mut self, content_type: &'static str) -> Self {
        self.answers.push((content_type, json!({})));
        self
    }

    /// Streams a `T` a line.
    pub(crate) fn lines<T: ToSchema>(mut self) -> Self {
        let schema = self.reference::<T>();
        self.answers.push(("application/x-ndjson", schema));
        self.answers.push(("text/plain", json!({"type": "string"})));
        self
    }

    /// Streams messages of `T` as server-sent events.
    pub(crate) fn stream<T: ToSchema>(mut self) -> Self {
        let message = self.reference::<T>();
        self.headers.push((
            "Last-Event-ID",
            "Resume after the message with this ID. Takes precedence over `after`.",
        ));
        self.answers.push((
            "text/event-stream",
            json!({"type": "string", "x-message": message}),
        ));
        self
    }

    /// Opens a WebSocket, over which text messages are a `To` and a `From`.
    pub(crate) fn websocket<To: ToSchema, From: ToSchema>(mut self) -> Self {
        let (to, from) = (self.reference::<To>(), self.reference::<From>());
        self.answers.push((
            "text/plain",
            json!({"type": "string", "x-websocket": {"client": to, "server": from}}),
        ));
        self
    }

    fn reference<T: ToSchema>(&mut self) -> Value {
        self.refer_to(&T::name(), add_schemas::<T>)
    }

    fn refer_to(&mut self, name: &str, add: fn(&mut Schemas)) -> Value {
        self.schemas.push(add);
        json!({"$ref": format!("#/components/schemas/{name}")})
    }

    fn document_at(&self, path: &str) -> Value {
        let mut parameters: Vec<Value> = path_parameters(path)
            .map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}))
            .collect();
        parameters.extend(self.params.iter().map(|param| {
            json!({
                "name": param.name, "in": "query", "description": param.about, "required": param.required,
                "schema": {"type": param.kind},
            })
        }));
        parameters.extend(self.headers.iter().map(|(name, about)| {
            json!({"name": name, "in": "header", "description": about, "schema": {"type": "string"}})
        }));
        let mut operation = json!({
            "operationId": self.id.to_lowercase(), "summary": self.about, "tags": [self.tag],
            "parameters": parameters,
            "responses": {
                "200": {"description": "Success", "content": content(&self.answers)},
                "default": {
                    "description": "Error (RFC 9457 problem details)",
                    "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}},
                },
            },
        });
        if let Some(needs) = self.allow.describe() {
            operation["x-onward-needs"] = needs.into();
            operation["security"] = json!([{"token": []}]);
        }
        if !self.bodies.is_empty() {
            operation["requestBody"] = json!({"required": true, "content": content(&self.bodies)});
        }
        operation
    }
}

fn content(schemas: &[(&'static str, Value)]) -> Value {
    let content = schemas
        .iter()
        .map(|(kind, schema)| ((*kind).to_owned(), json!({"schema": schema})));
    Value::Object(content.collect())
}

fn stamped(schema: Option<Value>) -> Value {
    let stamp = json!({
        "type": "object",
        "required": ["revision"],
        "properties": {
            "revision": {"type": "integer", "description": "Revision of the write, or of the state that was read."},
            "age_ms": {"type": "integer", "description": "Maximum staleness of a local read, in milliseconds."},
        },
    });
    match schema {
        Some(schema) => json!({"allOf": [schema, stamp]}),
        None => stamp,
    }
}

fn path_parameters(path: &str) -> impl Iterator<Item = &str> {
    let parts = path.split('/');
    parts.filter_map(|part| Some(part.strip_prefix('{')?.strip_suffix('}')?.trim_start_matches('*')))
}

type HandlerFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Gives all handlers one type, so that the services that axum wraps around a handler are compiled once.
#[derive(Clone)]
struct ErasedHandler(Arc<dyn Fn(Request, App) -> HandlerFuture + Send + Sync>);

impl Handler<(), App> for ErasedHandler {
    type Future = HandlerFuture;
    fn call(self, request: Request, app: App) -> HandlerFuture {
        (self.0)(request, app)
    }
}

/// Routes with their descriptions.
pub(crate) struct Routes {
    handlers: Vec<MethodRouter<App>>,
    pub(crate) stats: Vec<Arc<RouteStats>>,
    operations: Vec<(&'static str, &'static str, Operation)>,
}

impl Routes {
    /// No routes yet.
    pub(crate) fn new() -> Self {
        Routes {
            handlers: Vec::new(),
            stats: Vec::new(),
            operations: Vec::new(),
        }
    }

    pub(crate) fn add<A: 'static>(
        &mut self,
        endpoint: Endpoint,
        handler: impl Handler<A, App, Future = HandlerFuture>,
        operation: Operation,
    ) {
        let handler = ErasedHandler(Arc::new(move |request, app| handler.clone().call(request, app)));
        self.add_erased(endpoint, handler, operation);
    }

    fn add_erased(&mut self, endpoint: Endpoint, handler: ErasedHandler, operation: Operation) {
        let Endpoint { method, path } = endpoint;
        let (method, filter) = match method {
            Method::GET => ("get", MethodFilter::GET),
            Method::PUT => ("put", MethodFilter::PUT),
            Method::POST => ("post", MethodFilter::POST),
            Method::DELETE => ("delete", MethodFilter::DELETE),
            other => unreachable!(
                "internal error: endpoint {path} is declared with unsupported HTTP method {other}"
            ),
        };
        let stats = Arc::new(RouteStats::new(method, path));
        self.stats.push(stats);
        self.handlers.push(on(filter, handler));
        self.operations.push((method, path, operation));
    }

    /// The router, with access checks and metrics.
    pub(crate) fn into_router(self, app: &App) -> Router<App> {
        let routes = self.handlers.into_iter().zip(self.stats).zip(self.operations);
        routes.fold(
            Router::new(),
            |router, ((handler, stats), (_, path, operation))| {
                let gate = Gate::new(app.clone(), path, operation.allow).auditing(operation.audited);
                // `route_layer`, so that an answer to another method is not counted as this one's.
                router.route(path, handler.route_layer(Enter { stats, gate }))
            },
        )
    }

    /// The OpenAPI document.
    pub(crate) fn openapi(&self) -> Value {
        let mut paths = serde_json::Map::new();
        let mut schemas = serde_json::Map::new();
        for (name, schema) in self.schemas() {
            schemas.insert(name, serde_json::to_value(schema).expect("a schema is JSON"));
        }
        for (method, path, operation) in &self.operations {
            let document = operation.document_at(path);
            let path = path.replace("{*", "{");
            let entry = paths.entry(path).or_insert_with(|| json!({}));
            entry[*method] = document;
        }
        json!({
            "openapi": "3.1.0",
            "info": {
                "title": "Onward",
                "version": env!("CARGO_PKG_VERSION"),
                "description": "The HTTP API of Onward, a replicated control plane for a data center.",
            },
            "paths": paths,
            "components": {
                "schemas": schemas,
                "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            },
        })
    }

    /// The schemas that the document is made of, some several times.
    pub(crate) fn schemas(&self) -> Schemas {
        let mut schemas = Schemas::new();
        add_schemas::<wire::Problem>(&mut schemas);
        for (_, _, operation) in &self.operations {
            for add in &operation.schemas {
                add(&mut schemas);
            }
        }
        schemas
    }

    /// Method and path of every route.
    #[cfg(test)]
    pub(crate) fn list(&self) -> Vec<(&'static str, &'static str)> {
        let routes = self.operations.iter();
        routes.map(|(method, path, _)| (*method, *path)).collect()
    }
}

/// Admits, counts and times the requests of one route.
#[derive(Clone)]
struct Enter {
    stats: Arc<RouteStats>,
    gate: Gate,
}

impl<S> Layer<S> for Enter {
    type Service = Entered<S>;
    fn layer(&self, inner: S) -> Entered<S> {
        Entered {
            inner,
            enter: self.clone(),
        }
    }
}

#[derive(Clone)]
struct Entered<S> {
    inner: S,
    enter: Enter,
}

impl<S> Service<Request> for Entered<S>
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(task)
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        let began = Instant::now();
        let Enter { stats, gate } = &self.enter;
        let span = stats.span(request.uri().path());
        let stats = Arc::clone(stats);
        let takes_gzip = is_accepted(request.headers());
        let finish = async move |mut response: Response| {
            if takes_gzip {
                response = Box::pin(compress(response)).await;
            }
            stats.count(response.status(), began.elapsed());
            Ok(response)
        };
        if gate.opens(&mut request) {
            let answer = span.in_scope(|| self.inner.call(request)).instrument(span);
            return Box::pin(async move { finish(answer.await?).await });
        }
        // The service that is ready is the one to be called.
        let next = self.inner.clone();
        let (mut inner, gate) = (std::mem::replace(&mut self.inner, next), gate.clone());
        let answer = async move {
            match gate.admit(&mut request).await {
                Ok(()) => inner.call(request).await,
                Err(problem) => Ok(gate.refuse(problem)),
            }
        };
        Box::pin(async move { finish(answer.instrument(span).await?).await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_parameters_are_found() {
        let found: Vec<_> = path_parameters("/v1/apps/{app}/kv/{*key}").collect();
        assert_eq!(found, ["app", "key"]);
    }
}
