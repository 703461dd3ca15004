//! How the ingress treats the requests of an app, by host and path.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::container::refuse;
use super::validate::check_route;
use super::{Protocol, ROUTES_MAX, Refusal, Spec};
use serde::{Deserialize, Serialize};

/// What one leaves out is as the next wider one has it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteOptions {
    /// Whether a cookie leads each client to the copy that it had before.
    pub sticky: Option<bool>,
    /// Whether copies are asked by HTTP/2.
    pub http2: Option<bool>,
    /// The largest body of a request; 0 for any.
    pub body_mib: Option<u32>,
    /// The most requests of one client through one node; 0 for any number.
    pub requests_per_s: Option<u32>,
    pub https: HttpsOptions,
}

/// How clients are kept to HTTPS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpsOptions {
    /// Whether requests without TLS are redirected.
    pub redirect: Option<bool>,
    /// For how long browsers are to use nothing else (RFC 6797), in s; 0 makes them forget.
    pub hsts_s: Option<u32>,
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    if spec.route_options.len() > ROUTES_MAX {
        return refuse("route_options", "an app has at most 64");
    }
    if spec.protocol == Protocol::Tcp && !spec.route_options.is_empty() {
        return refuse("route_options", "they are about HTTP, and the app speaks `tcp`");
    }
    spec.route_options
        .keys()
        .try_for_each(|route| check_route(route, route.host.is_empty()))
}
