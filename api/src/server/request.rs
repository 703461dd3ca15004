//! The parts of requests: bodies, the caller, preconditions, freshness. Every refusal here is a problem that names the
//! part of the request and what is accepted instead.

use crate::server::app::App;
use crate::server::params::{Pairs, Query};
use crate::server::problem::{BODY_INVALID, HEADER_INVALID, MEDIA_TYPE_UNSUPPORTED, PATH_INVALID, Problem};
use crate::server::receiving::{Sender, read_body};
use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Request};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, header};
use onward_access::ClientCertificate;
use onward_access::{Caller, Session};
use onward_api_client::decode::Decode;
use onward_node::Freshness;
use onward_statemachine::{Actor, CommandId, Revision};
use serde::de::DeserializeOwned;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use uuid::Uuid;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const ACTOR: HeaderName = HeaderName::from_static("onward-actor");
/// The largest JSON body of a route that requires no token.
const UNAUTHENTICATED_BYTES_MAX: usize = 16 << 10;

/// A whole JSON body.
pub(crate) struct Json<T>(pub T);

/// A whole JSON body that may be large.
pub(crate) struct LargeJson<T>(pub T);

/// A whole JSON body that may as well be empty.
pub(crate) struct MaybeJson<T>(pub T);

impl<T: Decode + Default> FromRequest<App> for MaybeJson<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        if axum::body::HttpBody::is_end_stream(request.body()) {
            return Ok(MaybeJson(T::default()));
        }
        let body = json_body(request, app, app.dependencies.limits.body_bytes).await?;
        parse_json(&body).map(MaybeJson)
    }
}

impl<T: Decode> FromRequest<App> for Json<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let body = json_body(request, app, app.dependencies.limits.body_bytes).await?;
        parse_json(&body).map(Json)
    }
}

impl<T: Decode> FromRequest<App> for LargeJson<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let body = json_body(request, app, app.dependencies.limits.large_body_bytes).await?;
        parse_json(&body).map(LargeJson)
    }
}

async fn json_body(request: Request, app: &App, max: usize) -> Result<Bytes, Problem> {
    let (parts, body) = request.into_parts();
    let kind = content_type(&parts.headers);
    if !is_json(kind) {
        return Err(MEDIA_TYPE_UNSUPPORTED.because(format!(
            "unsupported Content-Type `{kind}`: expected `application/json` (with curl, use `--json BODY` \
             or `-H 'Content-Type: application/json'`)"
        )));
    }
    whole(&parts, body, app, max).await
}

pub(crate) fn parse_json<T: Decode>(bytes: &[u8]) -> Result<T, Problem> {
    T::decode(bytes).map_err(|error| BODY_INVALID.because(format!("invalid request body: {error}")))
}

/// Raw bytes or JSON: the two forms in which a value is put. A body not declared as JSON is bytes: curl, for one,
/// declares bytes as a form.
pub(crate) enum BytesOr<T> {
    Bytes(Bytes),
    Json(T),
}

impl<T: Decode> FromRequest<App> for BytesOr<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        not_wrapped(&parts.headers)?;
        let is_json = is_json(content_type(&parts.headers));
        let bytes = whole(&parts, body, app, app.dependencies.limits.body_bytes).await?;
        if !is_json {
            return Ok(BytesOr::Bytes(bytes));
        }
        let value = parse_json(&bytes).map_err(|Problem(mut problem)| {
            problem.detail +=
                ". To store a JSON document as the value, send it as `application/octet-stream`";
            Problem(problem)
        });
        value.map(BytesOr::Json)
    }
}

/// The bytes of a file, whatever their type.
pub(crate) struct LargeBytes(pub Bytes);

impl FromRequest<App> for LargeBytes {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        not_wrapped(&parts.headers)?;
        let bytes = whole(&parts, body, app, app.dependencies.limits.large_body_bytes);
        bytes.await.map(LargeBytes)
    }
}

/// Text as it is, or JSON that has it: a large file is sent as it is.
pub(crate) enum TextOr<T> {
    Text(String),
    Json(T),
}

/// The largest text that is sent as it is, in bytes.
const TEXT_BYTES_MAX: usize = 128 << 20;

impl<T: Decode> FromRequest<App> for TextOr<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        not_wrapped(&parts.headers)?;
        if is_json(content_type(&parts.headers)) {
            let bytes = whole(&parts, body, app, app.dependencies.limits.large_body_bytes).await?;
            return parse_json(&bytes).map(TextOr::Json);
        }
        let bytes = whole(&parts, body, app, TEXT_BYTES_MAX).await?;
        let text = String::from_utf8(bytes.into());
        text.map(TextOr::Text).map_err(|error| {
            BODY_INVALID.because(format!(
                "the request body is not valid UTF-8: {}",
                error.utf8_error()
            ))
        })
    }
}

/// Refuses a multipart form, which wraps the value.
fn not_wrapped(headers: &HeaderMap) -> Result<(), Problem> {
    match content_type(headers).eq_ignore_ascii_case("multipart/form-data") {
        false => Ok(()),
        true => Err(MEDIA_TYPE_UNSUPPORTED.because(
            "unsupported Content-Type `multipart/form-data`; send the raw value as \
             `application/octet-stream` (with curl, use `--data-binary @FILE` instead of `-F`)",
        )),
    }
}

/// Refuses a body that is wrapped or encoded.
pub(crate) fn sent_as_it_is(headers: &HeaderMap) -> Result<(), Problem> {
    not_wrapped(headers)?;
    not_encoded(headers)
}

pub(super) fn not_encoded(headers: &HeaderMap) -> Result<(), Problem> {
    match text(headers, &header::CONTENT_ENCODING)? {
        Some(coding) if !coding.trim().eq_ignore_ascii_case("identity") => {
            let rule = format!("unsupported Content-Encoding `{coding}`; send the body uncompressed");
            Err(MEDIA_TYPE_UNSUPPORTED.because(rule))
        }
        _ => Ok(()),
    }
}

/// The media type without its parameters.
pub(crate) fn content_type(headers: &HeaderMap) -> &str {
    let value = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let value = value.unwrap_or_default();
    value.split(';').next().unwrap_or_default().trim()
}

fn is_json(kind: &str) -> bool {
    kind.eq_ignore_ascii_case("application/json")
}

/// Whether the caller wants bytes as they are.
pub(crate) fn wants_bytes(headers: &HeaderMap) -> bool {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    accept.is_some_and(|accept| accept.contains("application/octet-stream"))
}

/// Reads the whole body of a request.
async fn whole(parts: &Parts, body: Body, app: &App, max: usize) -> Result<Bytes, Problem> {
    let sender = Sender::of(parts.extensions.get());
    // Before a client has authenticated, it sends no more than a secret.
    let max = if sender == Sender::Unauthenticated {
        max.min(UNAUTHENTICATED_BYTES_MAX)
    } else {
        max
    };
    read_body(&parts.headers, body, app, &sender, max).await
}

/// The peer of a connection: an extension of its requests, which names callers who do not name themselves.
#[derive(Debug, Clone)]
pub struct Peer {
    actor: Actor,
    address: Option<IpAddr>,
    is_local: bool,
    certificate: Option<Result<ClientCertificate, ForeignCertificate>>,
    /// Shared by all requests of the connection.
    has_signed_in: Arc<AtomicBool>,
}

/// A certificate of an authority that is not the cluster's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForeignCertificate;

impl Peer {
    /// The peer at this address.
    pub fn at(address: IpAddr) -> Self {
        Peer {
            actor: Actor::new(&format!("http:{address}")),
            address: Some(address),
            is_local: false,
            certificate: None,
            has_signed_in: Arc::default(),
        }
    }

    /// A user of the server's own machine who could open its socket.
    pub fn local(uid: u32) -> Self {
        Peer {
            actor: Actor::new(&format!("local:{uid}")),
            address: None,
            is_local: true,
            certificate: None,
            has_signed_in: Arc::default(),
        }
    }

    /// The peer with a certificate; `None` for a certificate of another CA.
    #[must_use]
    pub fn with_certificate(mut self, certificate: Option<ClientCertificate>) -> Self {
        self.certificate = Some(certificate.ok_or(ForeignCertificate));
        self
    }

    /// Records that a request of this connection authenticated.
    pub fn signs_in(&self) {
        self.has_signed_in.store(true, Relaxed);
    }

    /// Whether a request of this connection authenticated.
    pub fn has_signed_in(&self) -> bool {
        self.has_signed_in.load(Relaxed)
    }

    /// The journal's name for a peer that does not name itself.
    pub(crate) fn actor(&self) -> &Actor {
        &self.actor
    }

    /// The peer's network address.
    pub fn address(&self) -> Option<IpAddr> {
        self.address
    }

    pub fn is_local(&self) -> bool {
        self.is_local
    }

    /// The peer's certificate, if it showed one.
    pub fn certificate(&self) -> Option<Result<&ClientCertificate, ForeignCertificate>> {
        let certificate = self.certificate.as_ref()?;
        Some(certificate.as_ref().map_err(|foreign| *foreign))
    }
}

/// The actor and the command id of a write. Refuses headers that must not be ignored: conditions, and a part of a
/// value.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub command_id: Option<CommandId>,
    pub actor: Actor,
}

/// A call that may be conditional on the revision at which the object was last modified (0: it does not exist).
#[derive(Debug, Clone)]
pub(crate) struct Conditional {
    pub call: Call,
    pub expect: Option<Revision>,
}

impl FromRequestParts<App> for Call {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _app: &App) -> Result<Self, Problem> {
        for (header, name) in [
            (header::IF_MATCH, "If-Match"),
            (header::IF_NONE_MATCH, "If-None-Match"),
        ] {
            if parts.headers.contains_key(header) {
                return Err(HEADER_INVALID.because(format!(
                    "this endpoint does not support conditional requests; remove the `{name}` header"
                )));
            }
        }
        Call::of(parts)
    }
}

impl FromRequestParts<App> for Conditional {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _app: &App) -> Result<Self, Problem> {
        let is_at = text(&parts.headers, &header::IF_MATCH)?;
        let is_none = text(&parts.headers, &header::IF_NONE_MATCH)?;
        let expect = match (is_at, is_none) {
            (None, None) => None,
            (Some(value), None) => Some(unquoted(value).parse().map(Revision).map_err(|_| {
                HEADER_INVALID.because(format!(
                    "invalid header `If-Match: {value}`: expected the object's `modified` revision, or 0 \
                     if the object must not exist"
                ))
            })?),
            // RFC 9110, section 13.1.2: only if the object does not exist.
            (None, Some(value)) if value.trim() == "*" => Some(Revision(0)),
            (None, Some(value)) => {
                return Err(HEADER_INVALID.because(format!(
                    "invalid header `If-None-Match: {value}`: only `*` (the object must not exist) is \
                     supported; to check the object's `modified` revision, use `If-Match: REVISION`"
                )));
            }
            (Some(_), Some(_)) => {
                return Err(HEADER_INVALID.because("`If-Match` and `If-None-Match` cannot be combined"));
            }
        };
        Ok(Conditional {
            expect,
            call: Call::of(parts)?,
        })
    }
}

/// Headers that change what a write means, which no route takes. `If-Modified-Since` and `If-Range` are for reads alone, and a
/// write has to ignore them (RFC 9110, sections 13.1.3 and 13.1.5).
const NOT_TAKEN: [(HeaderName, &str); 2] = [
    (
        header::IF_UNMODIFIED_SINCE,
        "`If-Unmodified-Since` is not supported; use `If-Match` with the object's `modified` revision",
    ),
    (
        header::CONTENT_RANGE,
        "`Content-Range` is not supported; send the entire value",
    ),
];

impl Call {
    fn of(parts: &Parts) -> Result<Self, Problem> {
        let refused = NOT_TAKEN
            .iter()
            .find(|(name, _)| parts.headers.contains_key(name));
        if let Some((_, rule)) = refused {
            return Err(HEADER_INVALID.because(*rule));
        }
        let command_id = text(&parts.headers, &IDEMPOTENCY_KEY)?
            .map(command_id)
            .transpose()?;
        let claimed = text(&parts.headers, &ACTOR)?.map(str::trim);
        let claimed = claimed.filter(|claimed| !claimed.is_empty());
        let caller = parts.extensions.get::<Session>().map(Session::caller);
        let peer = parts.extensions.get::<Peer>().map(Peer::actor);
        Ok(Call {
            command_id,
            actor: author(caller, peer, claimed),
        })
    }
}

/// The actor of a request that has not reached its handler.
pub(super) fn actor_of(request: &Request, session: &Session) -> Actor {
    let claimed = text(request.headers(), &ACTOR).unwrap_or_default().map(str::trim);
    let peer = request.extensions().get::<Peer>().map(Peer::actor);
    author(Some(session.caller()), peer, claimed.filter(|it| !it.is_empty()))
}

/// The prefixes of actor names that servers assign, including their own.
const GIVEN: [&str; 9] = [
    "token:", "http:", "local:", "node:", "applier:", "raft:", "dns:", "zeo:", "restore:",
];

/// The actor for the journal. The name that a client claims is a note after its real identity. Only while no sign-in is
/// required does it replace that identity, unless it is a name that servers assign.
fn author(caller: Option<&Caller>, peer: Option<&Actor>, claimed: Option<&str>) -> Actor {
    let seen = match (caller, peer) {
        (Some(Caller::Token(token)), _) => return Actor::signed_in(token, claimed),
        (_, Some(peer)) => peer.as_str(),
        (_, None) => "http",
    };
    let Some(claimed) = claimed else {
        return Actor::new(seen);
    };
    let is_given = GIVEN.iter().any(|name| {
        let beginning = claimed.get(..name.len());
        beginning.is_some_and(|beginning| beginning.eq_ignore_ascii_case(name))
    });
    match caller.is_none() && !is_given {
        true => Actor::new(claimed),
        false => Actor::new(&format!("{seen} ({claimed})")),
    }
}

/// A value that may stand in quotes, as entity tags and structured strings do.
fn unquoted(value: &str) -> &str {
    let value = value.trim();
    let inner = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.unwrap_or(value)
}

fn command_id(value: &str) -> Result<CommandId, Problem> {
    let id = Uuid::from_str(unquoted(value)).ok().map(CommandId);
    id.filter(|id| id.time().is_some()).ok_or_else(|| {
        HEADER_INVALID.because(format!(
            "invalid header `Idempotency-Key: {value}`: expected a UUID version 7; generate one for each \
             request and reuse it for retries, or omit the header"
        ))
    })
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Problem> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    if values.next().is_some() {
        return Err(HEADER_INVALID.because(format!("duplicate header `{name}`")));
    }
    let text = value.to_str();
    text.map(Some).map_err(|_| {
        HEADER_INVALID.because(format!(
            "header `{name}` must contain only printable ASCII characters"
        ))
    })
}

/// How fresh a read must be: `consistency`, `at_least` and `at`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Fresh {
    pub(crate) local: bool,
    pub(crate) at_least: Option<Revision>,
    /// As of when, if not now.
    pub(crate) at: Option<Revision>,
}

/// The freshness of a read of data without history: as [`Fresh`], without `at`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Present(pub Fresh);

impl Fresh {
    pub(crate) fn freshness(self) -> Freshness {
        match (self.at_least, self.local) {
            (Some(revision), _) => Freshness::AtLeast(revision),
            (None, true) => Freshness::Local,
            (None, false) => Freshness::Linearizable,
        }
    }
}

impl<Q: Query> FromRequestParts<App> for Params<Q> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _app: &App) -> Result<Self, Problem> {
        let mut pairs = Pairs::parse(parts.uri.query().unwrap_or_default())?;
        let query = Q::take(&mut pairs)?;
        pairs.finish::<Q>()?;
        Ok(Params(query))
    }
}

/// The query parameters of a route, all of them known.
pub(crate) struct Params<Q>(pub Q);

/// As [`Params`], for a route whose earlier releases ignored all parameters.
pub(crate) struct OptionalParams<Q>(pub Q);

impl<Q: Query> FromRequestParts<App> for OptionalParams<Q> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _app: &App) -> Result<Self, Problem> {
        Q::take(&mut Pairs::parse(parts.uri.query().unwrap_or_default())?).map(OptionalParams)
    }
}

/// The parts of the path that the route names, in order.
pub(crate) struct Path<T>(pub T);

impl<T> FromRequestParts<App> for Path<T>
where
    T: PathParts + DeserializeOwned + Send,
{
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let path = axum::extract::Path::<T>::from_request_parts(parts, app).await;
        let mut value = path
            .map_err(|rejection| PATH_INVALID.because(rejection.body_text()))?
            .0;
        if let Some((name, Renamed { given, stored })) = value.name().zip(parts.extensions.get()) {
            *name = name.replacen(given, stored, 1);
        }
        Ok(Path(value))
    }
}

/// The name in the request's path, if the object is stored under another one.
#[derive(Clone)]
pub(crate) struct Renamed {
    pub given: String,
    pub stored: String,
}

pub(crate) trait PathParts {
    /// The first part, if it is text.
    fn name(&mut self) -> Option<&mut String>;
}

impl PathParts for u64 {
    fn name(&mut self) -> Option<&mut String> {
        None
    }
}

impl PathParts for String {
    fn name(&mut self) -> Option<&mut String> {
        Some(self)
    }
}

impl PathParts for (String, String) {
    fn name(&mut self) -> Option<&mut String> {
        Some(&mut self.0)
    }
}

impl PathParts for (String, String, String) {
    fn name(&mut self) -> Option<&mut String> {
        Some(&mut self.0)
    }
}
