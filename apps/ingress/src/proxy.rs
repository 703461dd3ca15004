//! Proxying of one request: find its instance, send it there, and return the answer.

use crate::answer::{Body, Exchange, relay};
use crate::attempt::{Answer, Attempt, Failed, too_large};
use crate::clients::Client;
use crate::compress::{self, Gzip};
use crate::headers::{self, Forwarded, Sender};
use crate::hints::Hints;
use crate::https::CHALLENGES;
use crate::load::{Busy, Gauge};
use crate::respond::{Reader, Refusal, allowed, asleep};
use crate::rules::{Matched, Origin, RequestRules};
use crate::sign_in::{self, Cookies};
use crate::table::{Options, RouteMatch};
use crate::traffic::Visit;
use crate::upload::Upload;
use crate::upstream::{InFlight, Upstream};
use crate::{Ingress, REQUESTS_MAX};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, Version, header};
use hyper::body::{Body as _, Incoming};
use hyper::upgrade::OnUpgrade;
use onward_node::SERVED_FILES;
use onward_statemachine::deployments::apps::Name;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

/// How long an unreachable instance is retried, with a new table lookup each time.
const CONNECT_RETRY: Duration = Duration::from_secs(5);
/// How long a request waits for the next instance of an app that never runs twice.
const HOLD: Duration = Duration::from_secs(30);
/// The time between two such tries, unless the table changes earlier.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);

/// How much of a path is recorded as the cause of waking an app.
const CAUSE_PATH_BYTES_MAX: usize = 80;

/// What became of a request that has a route.
enum Outcome {
    Answered(Answer, InFlight, Option<Busy>, Option<Box<Gzip>>),
    /// The ingress responds itself.
    Local(Response<Body>),
}

/// The app that a request was for.
#[derive(Default)]
struct Routed {
    app: Option<Name>,
    error_page: Option<Bytes>,
}

/// The path by which a request is routed. `OPTIONS *` goes to the app at the host's root.
fn routed_path(uri: &Uri) -> &str {
    Some(uri.path()).filter(|path| *path != "*").unwrap_or("/")
}

/// Applies `serve` and `strip_prefix` to a request. Returns whether it is for a file.
fn rewrite(
    place: &RequestRules<'_>,
    upstream: &Upstream,
    request: &mut Request<Upload>,
) -> Result<bool, Refusal> {
    let served = place.served();
    let (name, value, path) = match (served, place.stripped()) {
        (Some((rule, path)), _) => {
            let value = format!("{} {} {rule}", upstream.app(), upstream.active.release);
            (SERVED_FILES, value, path)
        }
        (None, Some((prefix, path))) => ("x-forwarded-prefix", prefix.to_owned(), path),
        (None, None) => return Ok(false),
    };
    let query = request
        .uri()
        .query()
        .map(|query| format!("?{query}"))
        .unwrap_or_default();
    let uri = format!("{}{query}", if path.is_empty() { "/" } else { path }).parse();
    let (Ok(uri), Ok(value)) = (uri, HeaderValue::try_from(value)) else {
        return Err((StatusCode::BAD_REQUEST, "invalid path".to_owned()));
    };
    *request.uri_mut() = uri;
    request.headers_mut().insert(name, value);
    Ok(served.is_some())
}

impl Ingress {
    /// Answers one request.
    pub(crate) async fn handle(&self, client: &Client, mut request: Request<Incoming>) -> Response<Body> {
        let host = request.headers().get(header::HOST).cloned();
        let reader = Reader::of(request.headers(), client.address);
        let client_upgrade = headers::wants_upgrade(&request).then(|| hyper::upgrade::on(&mut request));
        let asks_first = request.headers().contains_key(header::EXPECT);
        // Many proxies take a hint for the answer.
        let hints = (request.version() == Version::HTTP_11 && !headers::is_forwarded(request.headers()))
            .then_some(&client.hints);
        // An upload reads its body to the end, whether an instance or the ingress answers.
        let mut request = request.map(|body| Upload::new(body, asks_first));
        // Room for the headers about the client, so that the map grows once.
        request.headers_mut().reserve(4);
        let (version, method, target) = (request.version(), request.method().clone(), request.uri().clone());
        let (began, mut routed) = (Instant::now(), Routed::default());
        let mut response = match self
            .pass_on((client, reader, hints), request, client_upgrade, &mut routed)
            .await
        {
            Ok(response) => response,
            Err((status, detail)) => {
                let page = routed
                    .error_page
                    .or_else(|| self.shared.settings.get().error_page.clone());
                reader.problem(
                    status,
                    &detail,
                    page.filter(|_| matches!(status.as_u16(), 502..=504)),
                )
            }
        };
        // Over HTTP/2, hyper would send the body, which is a protocol error.
        if method == Method::HEAD
            && let Body::Left(body) = response.body_mut()
            && !body.is_end_stream()
        {
            let length = std::mem::take(body).size_hint().lower();
            response
                .headers_mut()
                .insert(header::CONTENT_LENGTH, length.into());
        }
        if let Some(app) = routed.app {
            let host = host.as_ref().and_then(|host| host.to_str().ok());
            let served = Visit {
                client: client.address,
                method: &method,
                host: target.host().or(host).unwrap_or_default(),
                target: &target,
                status: response.status(),
                took: began.elapsed(),
            };
            self.shared.traffic.count(app, &served);
        }
        // HTTP/2 announces the end of a connection by a frame of its own.
        let switches = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if self.shared.draining.is_cancelled() && version <= Version::HTTP_11 && !switches {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response
    }

    /// Sends a request on, and brings back the answer.
    async fn pass_on(
        &self,
        (client, reader, hints): (&Client, Reader, Option<&Hints>),
        request: Request<Upload>,
        client_upgrade: Option<OnUpgrade>,
        routed: &mut Routed,
    ) -> Result<Response<Body>, Refusal> {
        let slot = Arc::clone(&self.shared.slots).try_acquire_owned().map_err(|_| {
            let detail = format!("too many concurrent requests on this ingress (maximum {REQUESTS_MAX})");
            (StatusCode::SERVICE_UNAVAILABLE, detail)
        })?;
        let authority =
            headers::authority(&request).map_err(|why| (StatusCode::BAD_REQUEST, why.to_owned()))?;
        if headers::is_coded(request.headers()) {
            let detail = "unsupported transfer encoding; only `chunked` is supported";
            return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
        }
        let last = headers::forwards_left(request.method(), request.headers()) == Some(0);
        match *request.method() {
            Method::OPTIONS if last => return Ok(allowed()),
            Method::TRACE if last => {
                let detail = "`Max-Forwards` is 0, and the ingress itself does not support TRACE";
                return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
            }
            Method::CONNECT => {
                let detail = "CONNECT is not supported: the ingress is not a forward proxy";
                return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
            }
            _ => {}
        }
        let host = headers::host(&authority);
        let passes = headers::passes(request.headers());
        if passes >= headers::PASSES_MAX {
            let detail = format!(
                "routing loop detected: the request for `{host}` has passed through an ingress {passes} \
                 times"
            );
            return Err((StatusCode::LOOP_DETECTED, detail));
        }
        if let Some(token) = request.uri().path().strip_prefix(CHALLENGES)
            && let Some(answer) = Box::pin(self.answer_challenge(&host, token)).await
        {
            return Ok(answer);
        }
        let settings = self.shared.settings.get();
        let sender = Sender {
            address: client.address,
            trusted: settings.trusted_proxies.contain(client.address),
            is_encrypted: client.is_encrypted,
        };
        let origin = Origin {
            client,
            reader,
            forwarded: if sender.trusted {
                headers::forwarded_for(request.headers(), &settings.trusted_proxies)
            } else {
                Forwarded::No
            },
        };
        let (mut parts, body) = request.into_parts();
        headers::prepare(&mut parts, sender, &authority, client_upgrade.is_some());
        if !body.is_end_stream() && body.size_hint().exact().is_none() {
            // Without this header hyper sends no body with a GET.
            let chunked = HeaderValue::from_static("chunked");
            parts.headers.insert(header::TRANSFER_ENCODING, chunked);
        }
        let cookies = sign_in::take_credentials(&mut parts.headers);
        let request = Request::from_parts(parts, body);
        if request.uri().path().starts_with(sign_in::PATHS)
            && self.shared.table.borrow().has_host(&host)
            && let Some(response) = self.serve_sign_in(&host, &request, &cookies)?
        {
            return Ok(response);
        }
        match self
            .send((&host, &origin), request, &cookies, hints, routed)
            .await?
        {
            Outcome::Local(response) => Ok(response),
            Outcome::Answered((response, link), counted, busy, gzip) => relay(
                response,
                client_upgrade,
                Exchange {
                    link,
                    counted,
                    _slot: slot,
                    _busy: busy,
                },
                gzip,
            ),
        }
    }

    /// The route of a request from the table; if that has no instance, from the replica, which may be a moment ahead.
    fn find(&self, host: &str, request: &Request<Upload>) -> (RouteMatch, Option<Matched>) {
        let path = routed_path(request.uri());
        let find = || {
            let table = self.shared.table.borrow();
            let found = table.find(host, path, request.headers());
            let rules = found.app().and_then(|app| table.rules(app, host, path));
            (found, rules)
        };
        match find() {
            found @ (RouteMatch::Upstream(..), _) => found,
            _ => {
                self.refresh();
                find()
            }
        }
    }

    /// Holds a request to the limits of its route.
    fn admit(&self, app: &Name, options: &Options, request: &mut Request<Upload>) -> Result<(), Refusal> {
        if let Some(rate) = options.rate
            && let Some(client) = headers::client(request.headers())
            && !self.shared.rates.admit(app, rate, client)
        {
            let detail = format!(
                "app `{app}`: rate limit exceeded (maximum {} requests per second per client on this route)",
                rate.per_s
            );
            return Err((StatusCode::TOO_MANY_REQUESTS, detail));
        }
        match options
            .body_mib
            .is_none_or(|mib| request.body_mut().limit(u64::from(mib) << 20))
        {
            true => Ok(()),
            false => Err(too_large(app)),
        }
    }

    /// Waits a moment, or until the table changes.
    async fn pause(&self) {
        let _ = tokio::time::timeout(CONNECT_PAUSE, self.shared.table.subscribe().changed()).await;
    }

    async fn wake(
        &self,
        app: &Name,
        gauge: &Gauge,
        host: &str,
        path: &str,
        client: Option<IpAddr>,
    ) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
        let from = client.map(|client| format!(" from {client}")).unwrap_or_default();
        let cause = format!(
            "a request{from} for {host}{}",
            &path[..path.floor_char_boundary(CAUSE_PATH_BYTES_MAX)]
        );
        let woken = gauge.until_awake(&*self.shared.routes, app, &cause).await;
        woken.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, format!("app `{app}`: {error}")))
    }

    /// Sends a request to the instance that the table has for it.
    async fn send(
        &self,
        (host, origin): (&str, &Origin<'_>),
        mut request: Request<Upload>,
        cookies: &Cookies,
        hints: Option<&Hints>,
        routed: &mut Routed,
    ) -> Result<Outcome, Refusal> {
        let mut began = Instant::now();
        let upload = request.body().progress();
        let mut is_admitted = false;
        let mut is_retry = false;
        let mut busy = None;
        let mut _released = None;
        // The head of the request before ingress rules changed it. Each attempt is routed and checked again.
        let mut original: Option<(Uri, HeaderMap)> = None;
        loop {
            if let Some(head) = original.take() {
                (*request.uri_mut(), *request.headers_mut()) = head;
            }
            let (found, matched) = self.find(host, &request);
            original = matched
                .as_ref()
                .map(|_| (request.uri().clone(), request.headers().clone()));
            let place = matched.as_ref().zip(original.as_ref());
            let place = place.map(|(matched, (uri, _))| matched.at(host, routed_path(uri)));
            routed.app = found.app().cloned();
            routed.error_page = place.as_ref().and_then(RequestRules::error_page);
            // These hold even while the app is stopped.
            if let Some(place) = &place {
                self.check_address(place, origin)?;
                if let Some(response) = place.redirect(request.uri(), request.headers()) {
                    return Ok(Outcome::Local(response));
                }
                if let Some(response) = self.maintenance(place, origin)? {
                    return Ok(Outcome::Local(response));
                }
            }
            let (name, upstream, options) = match &found {
                RouteMatch::Upstream(upstream, options) => (upstream.app(), Some(upstream), options),
                RouteMatch::Dormant(app, options) => (app, None, options),
                RouteMatch::Awaited(_) if began.elapsed() < HOLD => {
                    self.pause().await;
                    continue;
                }
                RouteMatch::Awaited(app) => {
                    let detail = format!("app `{app}`: timed out waiting for the new replica to start");
                    return Err((StatusCode::SERVICE_UNAVAILABLE, detail));
                }
                RouteMatch::Unavailable { app, why } => {
                    return Err((StatusCode::SERVICE_UNAVAILABLE, format!("app `{app}`: {why}")));
                }
                RouteMatch::Nothing => {
                    let path = request.uri().path();
                    let detail = format!("no app has a route for host `{host}` and path `{path}`");
                    return Err((StatusCode::NOT_FOUND, detail));
                }
            };
            let is_https = || headers::is_https(request.headers());
            let hsts_s = options.https.hsts_s.filter(|_| is_https());
            // An app that orders certificates itself has to get its challenges.
            if options.https.redirect == Some(true)
                && !is_https()
                && !request.uri().path().starts_with(CHALLENGES)
                && let Some(response) = self.redirect(&request)
            {
                return Ok(Outcome::Local(response));
            }
            if !std::mem::replace(&mut is_admitted, true) {
                self.admit(name, options, &mut request)?;
            }
            if let Some(place) = &place
                && let Some(response) =
                    Box::pin(self.check_password((name, place), origin, request.headers_mut())).await?
            {
                return Ok(Outcome::Local(response));
            }
            // A retry may find another app at this route, so every attempt is checked.
            if let Some(rules) = &options.auth
                && let Some(response) = self.authenticate((name, rules), host, &mut request, cookies)?
            {
                return Ok(Outcome::Local(response));
            }
            // Only requests that have passed sign-in count as load, or wake the app.
            if busy.is_none() {
                busy = options.gauge.as_ref().map(Gauge::enter);
            }
            let Some(upstream) = upstream else {
                let Some(gauge) = &options.gauge else {
                    return Ok(Outcome::Local(asleep()));
                };
                _released = Box::pin(self.wake(
                    name,
                    gauge,
                    host,
                    request.uri().path(),
                    headers::client(request.headers()),
                ))
                .await?;
                began = Instant::now();
                continue;
            };
            let is_file = place
                .as_ref()
                .map_or(Ok(false), |place| rewrite(place, upstream, &mut request))?;
            let upstream = if is_file { upstream.files() } else { upstream };
            let compresses = place.as_ref().is_some_and(RequestRules::compresses);
            let accepts_gzip = compresses && compress::is_accepted(request.method(), request.headers());
            let (counted, (_, copy, _)) = (upstream.enter(), upstream.key());
            let is_new = options.is_sticky && headers::earlier_copy(request.headers(), name) != Some(*copy);
            let add_route_headers = |headers: &mut HeaderMap| {
                // Simple clients keep only the cookies of the last answer that had some.
                if is_new || (options.is_sticky && headers.contains_key(header::SET_COOKIE)) {
                    headers::stick(headers, name, *copy);
                }
                if let Some(Ok(value)) =
                    hsts_s.map(|seconds| HeaderValue::try_from(format!("max-age={seconds}")))
                {
                    headers.entry(header::STRICT_TRANSPORT_SECURITY).or_insert(value);
                }
                if let Some(place) = &place {
                    place.change_headers(headers);
                }
            };
            if let Some(mut response) = self.shared.reach.site_response(name, &upstream.active, &request) {
                headers::strip_hop_by_hop(response.headers_mut(), false);
                add_route_headers(response.headers_mut());
                return Ok(Outcome::Local(response.map(|body| Body::Left(body.into()))));
            }
            // Retries wait for the connection, so that an app whose replicas are all slow still gets the request.
            let may_switch = !std::mem::replace(&mut is_retry, true) && !options.is_sticky;
            let has_alternative = || {
                self.shared
                    .table
                    .borrow()
                    .upstreams(name)
                    .iter()
                    .any(|other| !other.is_avoided())
            };
            let attempt = Attempt {
                gives_up: &|| may_switch && has_alternative(),
                upstream,
                reach: &self.shared.reach,
                upload: &upload,
                hints,
                timeout: self.shared.settings.get().timeout,
            };
            let is_http2 = options
                .http2
                .unwrap_or_else(|| headers::is_grpc(request.headers()));
            let answer = match is_http2 && !is_file && !request.headers().contains_key(header::UPGRADE) {
                true => Box::pin(attempt.by_http2(request)).await,
                false => attempt.by_http1(request).await,
            };
            match answer {
                Ok(mut answer) => {
                    add_route_headers(answer.0.headers_mut());
                    let gzip = compresses
                        .then(|| Gzip::start(&mut answer.0, accepts_gzip))
                        .flatten();
                    return Ok(Outcome::Answered(answer, counted, busy, gzip));
                }
                Err(Failed::Answered(refusal)) => return Err(refusal),
                Err(Failed::NotConnected(unsent, error)) => {
                    if began.elapsed() >= CONNECT_RETRY && !upstream.is_retired() {
                        let detail =
                            format!("app `{}`: cannot connect to the replica: {error}", upstream.app());
                        return Err((StatusCode::BAD_GATEWAY, detail));
                    }
                    request = *unsent;
                }
            }
            drop(counted);
            self.pause().await;
        }
    }
}
