//! The handler of each method, and what precedes it: authentication and the check for a leader.

use crate::call::Call;
use crate::errors::{Error, NO_LEADER, Result};
use crate::protocol::kv::{Empty, HeaderOnly};
use crate::protocol::methods::*;
use crate::protocol::{Code, Message};
use crate::server::{Peer, Server};
use crate::transport::{Messages, REQUEST_BYTES_MAX, Transport, json_response};
use crate::{VERSION, auth, cluster, kv, leases, locks, watch};
use axum::body::Body;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use onward_access::Caller;
use onward_node::{Freshness, Metric, Reading};
use onward_statemachine::Actor;
use serde_json::json;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The methods that need no credentials. Patroni lists the members before it authenticates.
const PUBLIC: [&str; 2] = [AUTHENTICATE.path, MEMBER_LIST.path];
const PUBLIC_BYTES_MAX: usize = 4096;

type Handler =
    Box<dyn Fn(Call, Transport, Request<Body>) -> BoxFuture<'static, Result<Response<Body>>> + Send + Sync>;

struct Route {
    path: &'static str,
    handler: Handler,
    requests: AtomicU64,
    failures: AtomicU64,
}

#[derive(Default)]
pub(crate) struct Routes {
    routes: Vec<Route>,
    /// The position of a route by its gRPC path and by its gateway paths.
    by_path: HashMap<&'static str, usize>,
}

impl Routes {
    pub(crate) fn all() -> Self {
        const MEMBERS: &str = "change the members with `onward cluster invite` and `onward cluster remove`";
        Routes::default()
            .unary(RANGE, kv::range)
            .unary(PUT, kv::put)
            .unary(DELETE_RANGE, kv::delete_range)
            .unary(TXN, kv::txn)
            .unary(COMPACT, kv::compact)
            .streaming(WATCH, watch::watch)
            .unary(LEASE_GRANT, leases::grant)
            .unary(LEASE_REVOKE, leases::revoke)
            .streaming(LEASE_KEEP_ALIVE, leases::keep_alive)
            .unary(LEASE_TIME_TO_LIVE, leases::time_to_live)
            .unary(LEASE_LEASES, leases::list)
            .unary(MEMBER_LIST, cluster::members)
            .unsupported(MEMBER_ADD, MEMBERS)
            .unsupported(MEMBER_REMOVE, MEMBERS)
            .unsupported(MEMBER_UPDATE, MEMBERS)
            .unsupported(MEMBER_PROMOTE, MEMBERS)
            .unary(ALARM, cluster::alarms)
            .unary(STATUS, cluster::status)
            .unary(DEFRAGMENT, cluster::defragment)
            .unary(HASH, cluster::hash)
            .unary(HASH_KV, cluster::hash)
            .unary(MOVE_LEADER, cluster::move_leader)
            .unsupported(SNAPSHOT, "take a backup with `onward cluster backup`")
            .unsupported(DOWNGRADE, "see the upgrade guide in Onward's manual")
            .unary(AUTH_ENABLE, auth::enable)
            .unsupported(
                AUTH_DISABLE,
                "access control cannot be disabled once the cluster requires it",
            )
            .unary(AUTH_STATUS, auth::status)
            .unary(AUTHENTICATE, auth::authenticate)
            .unary(USER_ADD, auth::users::add)
            .unary(USER_GET, auth::users::get)
            .unary(USER_LIST, auth::users::list)
            .unary(USER_DELETE, auth::users::delete)
            .unary(USER_CHANGE_PASSWORD, auth::users::change_password)
            .unary(USER_GRANT_ROLE, auth::users::grant_role)
            .unary(USER_REVOKE_ROLE, auth::users::revoke_role)
            .unary(ROLE_ADD, auth::roles::add)
            .unary(ROLE_GET, auth::roles::get)
            .unary(ROLE_LIST, auth::roles::list)
            .unary(ROLE_DELETE, auth::roles::delete)
            .unary(ROLE_GRANT_PERMISSION, auth::roles::grant_permission)
            .unary(ROLE_REVOKE_PERMISSION, auth::roles::revoke_permission)
            .unary(LOCK, locks::lock)
            .unary(UNLOCK, locks::unlock)
            .unary(CAMPAIGN, locks::campaign)
            .unary(PROCLAIM, locks::proclaim)
            .unary(LEADER, locks::leader)
            .streaming(OBSERVE, locks::observe)
            .unary(RESIGN, locks::resign)
    }

    fn add<Q, R>(mut self, method: &Method<Q, R>, handler: Handler) -> Self {
        for path in method.gateway_paths.iter().chain([&method.path]) {
            self.by_path.insert(path, self.routes.len());
        }
        self.routes.push(Route {
            path: method.path,
            handler,
            requests: AtomicU64::new(0),
            failures: AtomicU64::new(0),
        });
        self
    }

    fn unary<Q: Message, R: Message, F: Future<Output = Result<R>> + Send>(
        self,
        method: &Method<Q, R>,
        handler: impl Fn(Call, Q) -> F + Copy + Send + Sync + 'static,
    ) -> Self {
        let bytes_max = if PUBLIC.contains(&method.path) {
            PUBLIC_BYTES_MAX
        } else {
            REQUEST_BYTES_MAX
        };
        let handle = move |call, transport: Transport, request| {
            async move {
                let request = transport.request(request, bytes_max).await?;
                Ok(transport.response(handler(call, request).await?))
            }
            .boxed()
        };
        self.add(method, Box::new(handle))
    }

    fn streaming<Q: Message, R: Message, F: Future<Output = Result<Messages<R>>> + Send>(
        self,
        method: &Method<Q, R>,
        handler: impl Fn(Call, Messages<Q>) -> F + Copy + Send + Sync + 'static,
    ) -> Self {
        let handle = move |call, transport: Transport, request| {
            async move {
                let requests = transport.requests(request, REQUEST_BYTES_MAX).await?;
                Ok(transport.responses(handler(call, requests).await?))
            }
            .boxed()
        };
        self.add(method, Box::new(handle))
    }

    fn unsupported(self, method: &Method<Empty, HeaderOnly>, remedy: &'static str) -> Self {
        self.unary(method, move |_, _| async move {
            Err(Error::new(
                Code::Unimplemented,
                format!("not supported by Onward; {remedy}"),
            ))
        })
    }

    pub(crate) async fn handle(
        &self,
        server: &Arc<Server>,
        request: Request<Body>,
        peer: Peer<'_>,
    ) -> Response<Body> {
        let transport = Transport::of(request.headers());
        let path = request.uri().path();
        let method = match (transport, path) {
            (Transport::Grpc, _) => Some(path),
            (_, "/version") => {
                return json_response(
                    StatusCode::OK,
                    &json!({"etcdserver": VERSION, "etcdcluster": "3.5.0"}),
                );
            }
            (_, "/health") => {
                return health(server, request.uri().query() == Some("serializable=true")).await;
            }
            _ => path
                .strip_prefix("/v3/")
                .or(path.strip_prefix("/v3beta/"))
                .filter(|path| !path.starts_with('/')),
        };
        let Some(route) = method
            .and_then(|path| self.by_path.get(path))
            .map(|position| &self.routes[*position])
        else {
            let code = if transport == Transport::Grpc {
                Code::Unimplemented
            } else {
                Code::NotFound
            };
            return transport.error(Error::new(
                code,
                format!("unknown method {path}; this port serves etcd's v3 API"),
            ));
        };
        // A web page could otherwise send a request without an `Origin` header.
        if request.method() != http::Method::POST {
            return json_response(StatusCode::METHOD_NOT_ALLOWED, &json!({"error": "use POST"}));
        }
        route.requests.fetch_add(1, Relaxed);
        let response = match admit(server, route, &request, &peer) {
            Ok(call) => (route.handler)(call, transport, request).await,
            Err(error) => Err(error),
        };
        response.unwrap_or_else(|error| {
            route.failures.fetch_add(1, Relaxed);
            transport.error(error)
        })
    }

    /// Omits the methods that were never called.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let used = || {
            self.routes
                .iter()
                .filter(|route| route.requests.load(Relaxed) > 0)
        };
        let counter = |name, help, route: &Route, count: &AtomicU64| {
            let method = route.path.rsplit('/').next().unwrap_or_default();
            Metric::new(name, help, Reading::Counter(count.load(Relaxed))).labelled("method", &method)
        };
        let requests = used().map(|route| {
            counter(
                "onward_etcd_requests_total",
                "Number of etcd API calls.",
                route,
                &route.requests,
            )
        });
        let failures = used().map(|route| {
            counter(
                "onward_etcd_failures_total",
                "Number of etcd API calls that returned an error.",
                route,
                &route.failures,
            )
        });
        requests.chain(failures).collect()
    }
}

/// The response to a request without TLS, on a cluster that requires access control.
pub fn tls_required(headers: &http::HeaderMap) -> Response<Body> {
    let message = "this cluster requires TLS; use an https:// endpoint and the cluster's CA certificate";
    Transport::of(headers).error(Error::new(Code::FailedPrecondition, message))
}

fn admit(server: &Arc<Server>, route: &Route, request: &Request<Body>, peer: &Peer<'_>) -> Result<Call> {
    let headers = request.headers();
    let requires_leader = ["hasleader", "grpc-metadata-hasleader"]
        .iter()
        .any(|name| headers.get(*name).is_some_and(|value| value == "true"));
    if requires_leader && *server.is_leaderless.borrow() {
        return Err(NO_LEADER.into());
    }
    if server.required.get() {
        match auth::identify(server, headers, peer.certificate) {
            Ok(token) => {
                (peer.on_sign_in)();
                let actor = Actor::signed_in(&token, Some("etcd"));
                return Ok(Call::new(server, Caller::Token(token), actor, requires_leader));
            }
            Err(error) if !PUBLIC.contains(&route.path) => return Err(error),
            Err(_) => {}
        }
    }
    let actor = peer.address.map_or("http (etcd)".to_owned(), |address| {
        format!("http:{address} (etcd)")
    });
    Ok(Call::new(
        server,
        Caller::Anybody,
        Actor::new(&actor),
        requires_leader,
    ))
}

async fn health(server: &Server, is_local: bool) -> Response<Body> {
    if is_local
        || server
            .context
            .reader
            .barrier(Freshness::Linearizable)
            .await
            .is_ok()
    {
        return json_response(StatusCode::OK, &json!({"health": "true", "reason": ""}));
    }
    json_response(
        StatusCode::SERVICE_UNAVAILABLE,
        &json!({"health": "false", "reason": "RAFT NO LEADER"}),
    )
}
