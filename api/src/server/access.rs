//! Access control of routes. A request is authenticated and authorized before its body is read.

use crate::server::app::{App, Dependencies};
use crate::server::cut_off;
use crate::server::members::MEMBER;
use crate::server::names::stored_subject;
use crate::server::problem::{
    CERTIFICATE_FOREIGN, NOT_SIGNED_IN, PATH_INVALID, Problem, SESSION_ENDED, TOKEN_UNKNOWN,
};
use crate::server::request::{Peer, Renamed, actor_of};
use crate::server::sessions::{Claim, is_session};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::{HeaderValue, Method, StatusCode, Uri, header};
use onward_access::{Caller, ClientCertificate, Name, Need, Party, Session, hash};
use onward_servers_registry::passwords;
use onward_statemachine::access::{
    Action, DataAccess, INVENTORY_FEATURE_LEVEL, Refusal, is_revoked_since, token_of,
};
pub(crate) use onward_statemachine::access::{Kind, Verb};
use onward_statemachine::deployments::agents::kubernetes;
use onward_statemachine::objects::Oid;
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Actor, system};
use percent_encoding::percent_decode_str;
use std::borrow::Cow;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long a refused sign-in takes, so that guessing is slow.
const REFUSED_SIGN_IN_TIME: Duration = Duration::from_millis(200);

/// The routes for git and for container runtimes, which send a token as the password of `Basic`. No other route accepts that,
/// because a browser would send it automatically.
const GIT: &str = "/git/";
const REGISTRY: &str = "/v2/";

/// The WebSocket subprotocol that a browser offers beside `bearer.TOKEN`, since it can set no header.
pub(crate) const SUBPROTOCOL: &str = "onward";

/// Longer than any valid name.
const AUDITED_NAME_BYTES_MAX: usize = 255;

/// The least time between two log messages about refused sign-ins.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Counts sign-ins with unknown secrets, and logs the first, and then one every ten seconds.
#[derive(Debug, Default)]
pub(crate) struct RefusedSignIns {
    count: AtomicU64,
    logged: Mutex<Option<Instant>>,
}

impl RefusedSignIns {
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// Records a refused sign-in, and delays its answer.
    pub(crate) async fn add(&self, from: Option<&Peer>) {
        let count = 1 + self.count.fetch_add(1, Relaxed);
        let is_due = {
            let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
            let is_due = logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
            if is_due {
                *logged = Some(Instant::now());
            }
            is_due
        };
        if is_due {
            let from = from.map(|peer| peer.actor().as_str());
            tracing::warn!(
                from,
                count,
                "rejected a request with invalid credentials; repeated attempts are counted instead of \
                 logged individually"
            );
        }
        tokio::time::sleep(REFUSED_SIGN_IN_TIME).await;
    }
}

/// The permission that a caller needs before a route's handler runs. The handler itself shows no more than the caller
/// may see, and proposes no more than they may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Allow {
    /// Anybody may ask, signed in or not.
    Anybody,
    /// The verb on anything at all.
    Any(Verb),
    /// The verb on some objects of the kind.
    Some(Verb, Kind),
    /// The verb on the object that the path names.
    Named(Verb, Kind),
    /// The verb on every object of the kind.
    All(Verb, Kind),
    /// The verb on the only object of the kind.
    Only(Verb, Kind),
}

impl Allow {
    /// The required permission, for `x-onward-needs` in the OpenAPI document. Clients may compare these values.
    pub(crate) fn describe(self) -> Option<String> {
        Some(match self {
            Allow::Anybody => return None,
            Allow::Any(verb) => format!("{verb} something"),
            Allow::Some(verb, kind) => format!("{verb} some {kind}"),
            Allow::Named(verb, kind) => format!("{verb} {kind}/NAME"),
            Allow::All(verb, kind) => format!("{verb} {kind}/*"),
            Allow::Only(verb, kind) => format!("{verb} {kind}"),
        })
    }

    /// The permission required for a request to `path`, where the route has `template`.
    fn need(self, template: &str, path: &str) -> Option<Need> {
        let (verb, kind, name) = match self {
            Allow::Anybody => return None,
            Allow::Any(verb) => (verb, None, Name::Some),
            Allow::Some(verb, kind) => (verb, Some(kind), Name::Some),
            Allow::Named(verb, kind) => (verb, Some(kind), Name::One(named(kind, template, path))),
            Allow::All(verb, kind) => (verb, Some(kind), Name::All),
            Allow::Only(verb, kind) => (verb, Some(kind), Name::One(Vec::new())),
        };
        Some(Need { verb, kind, name })
    }
}

/// Where the first parameter of `template` begins; without any, its last segment.
fn name_offset(template: &str) -> usize {
    let last = || template.rfind('/').map_or(0, |slash| slash + 1);
    template.find('{').unwrap_or_else(last)
}

/// The name in `path`, where the route has `template`.
fn named(kind: Kind, template: &str, path: &str) -> Vec<u8> {
    let rest = path.get(name_offset(template)..).unwrap_or_default();
    let segment = match template.contains("{*") {
        true => rest,
        false => rest.split('/').next().unwrap_or_default(),
    };
    let name: Vec<u8> = percent_decode_str(segment).collect();
    if template.starts_with(GIT) {
        return name.strip_suffix(b".git").unwrap_or(&name).to_vec();
    }
    if kind != Kind::Object {
        return name;
    }
    // An id may be written without its zeros.
    let oid = std::str::from_utf8(&name)
        .ok()
        .and_then(|text| text.parse::<Oid>().ok());
    oid.map_or(name, |oid| oid.to_string().into_bytes())
}

/// The access check of one route.
#[derive(Clone)]
pub(crate) struct Gate {
    app: App,
    template: &'static str,
    allow: Allow,
    is_confidential: bool,
    audited: Option<Action>,
}

/// The credentials of a request.
enum Proof {
    /// The request comes from the server's own machine, over a socket that only its owner can open.
    Local,
    Secret(String),
    Certificate(ClientCertificate),
    /// Another member asks, for a caller that it admitted.
    Member(String),
}

impl Gate {
    pub(crate) fn new(app: App, template: &'static str, allow: Allow) -> Self {
        Gate {
            app,
            template,
            allow,
            is_confidential: cut_off::is_confidential(template, allow),
            audited: None,
        }
    }

    pub(crate) fn auditing(self, audited: Option<Action>) -> Self {
        Gate { audited, ..self }
    }

    fn accepts_basic(&self) -> bool {
        self.template.starts_with(GIT) || self.template.starts_with(REGISTRY)
    }

    /// Whether a Kubernetes cluster pulls an image with the password for its app.
    fn is_pull_password(&self, password: &str, path: &str) -> bool {
        let Dependencies { keys, reader, .. } = &self.app.dependencies;
        let app = path.strip_prefix(REGISTRY).and_then(|rest| rest.split_once('/'));
        let node = app
            .zip(keys.as_ref())
            .and_then(|((app, _), keys)| passwords::verify(&keys.vault(), password, app));
        node.is_some_and(|node| reader.read(|view| kubernetes::get(view, node)).is_some())
    }

    /// Admits a request that needs no authentication; `false` if it needs one.
    pub(crate) fn opens(&self, request: &mut Request) -> bool {
        if self.allow == Allow::Anybody {
            let session = session(&self.app, request.extensions());
            request.extensions_mut().insert(session);
            return true;
        }
        !self.app.dependencies.required.get() && self.resolve_name(&Caller::Trusted, request).is_ok()
    }

    /// Authenticates and authorizes the caller; from then on the request is made in their name.
    pub(crate) async fn admit(&self, request: &mut Request) -> Result<(), Problem> {
        let proof = proof(request, self.accepts_basic())?;
        // The member that relays a request has recorded it.
        let audited = self.audited.filter(|_| !matches!(proof, Proof::Member(_)));
        let caller = match proof {
            Proof::Local => Caller::Trusted,
            Proof::Secret(secret) if self.is_pull_password(&secret, request.uri().path()) => Caller::Trusted,
            Proof::Secret(secret) => {
                let peer = request.extensions().get::<Peer>().cloned();
                Caller::Token(self.signed_in(&secret, peer.as_ref()).await?)
            }
            Proof::Certificate(ClientCertificate { name, issued_s }) => {
                let reader = &self.app.dependencies.reader;
                if reader.read(|view| is_revoked_since(view, &name, issued_s)) {
                    return Err(TOKEN_UNKNOWN.because(format!(
                        "the client certificate belongs to a token `{name}` that was revoked; issue a new certificate"
                    )));
                }
                Caller::Token(name)
            }
            Proof::Member(pass) => {
                let peer = request.extensions().get::<Peer>().cloned();
                self.member(&pass, request.uri().path(), peer.as_ref()).await?;
                Caller::Trusted
            }
        };
        self.resolve_name(&caller, request)?;
        let need = self.allow.need(self.template, request.uri().path());
        let session = self.app.session.of(caller, need);
        session.admit()?;
        if let Some(peer) = request.extensions().get::<Peer>() {
            peer.signs_in();
        }
        if self.is_confidential {
            cut_off::check(&self.app, &session)?;
        }
        if let Some(action) = audited {
            let (actor, access) = (actor_of(request, &session), self.access(action, request.uri()));
            if !self.is_about_nothing(&session, &access).await {
                self.audit(actor, access).await?;
            }
        }
        request.extensions_mut().insert(session);
        Ok(())
    }

    fn access(&self, action: Action, uri: &Uri) -> DataAccess {
        let mut name = match self.allow {
            Allow::Named(_, kind) => named(kind, self.template, uri.path()),
            _ => Vec::new(),
        };
        name.truncate(AUDITED_NAME_BYTES_MAX);
        let is_new = uri
            .query()
            .unwrap_or_default()
            .split('&')
            .any(|pair| pair == "new=true");
        DataAccess {
            action: if action == Action::Exec && is_new {
                Action::Run
            } else {
                action
            },
            object: String::from_utf8_lossy(&name).into_owned(),
            granted_at: None,
        }
    }

    /// Whether a member was admitted only because the app's name is free. Readers of the team `default` would see that event.
    async fn is_about_nothing(&self, session: &Session, access: &DataAccess) -> bool {
        let (Party::Team(_), Some(app)) = (session.party(), access.app()) else {
            return false;
        };
        let app = Object::new(Owned::App, app);
        let taken = self.app.look_up(|view| {
            Ok(if teams::is_free(view, &app)? {
                Err(())
            } else {
                Ok(())
            })
        });
        matches!(taken.await, Ok(Err(())))
    }

    async fn audit(&self, actor: Actor, access: DataAccess) -> Result<(), Problem> {
        let Dependencies { auditor, reader, .. } = &self.app.dependencies;
        match auditor {
            Some(auditor) if reader.read(system::gate).feature_level >= INVENTORY_FEATURE_LEVEL => {
                auditor.record(actor, access).await
            }
            _ => Ok(()),
        }
    }

    /// Makes a request that names an add-on, or an object of the caller's team, refer to its stored name.
    fn resolve_name(&self, caller: &Caller, request: &mut Request) -> Result<(), Problem> {
        let Allow::Named(_, kind) = self.allow else {
            return Ok(());
        };
        // A trusted caller has no team, and the name of an add-on has an encoded slash.
        if !matches!(caller, Caller::Token(_)) && !request.uri().path().contains('%') {
            return Ok(());
        }
        let name = String::from_utf8(named(kind, self.template, request.uri().path()));
        let Some((kind, name)) = Owned::of(kind).zip(name.ok()) else {
            return Ok(());
        };
        let stored = stored_subject(&self.app.session.of(caller.clone(), None), kind, &name);
        if stored == name {
            return Ok(());
        }
        let invalid = || PATH_INVALID.because(format!("invalid name `{stored}`"));
        let mut uri = request.uri().clone().into_parts();
        let mut path = uri.path_and_query.ok_or_else(invalid)?.to_string();
        let start = name_offset(self.template);
        if let Some(prefix) = stored.strip_suffix(&name) {
            path.insert_str(start, prefix);
        } else {
            let end = path[start..].find(['/', '?']).map_or(path.len(), |it| start + it);
            path.replace_range(start..end, &stored);
        }
        uri.path_and_query = Some(path.parse().map_err(|_| invalid())?);
        *request.uri_mut() = Uri::from_parts(uri).map_err(|_| invalid())?;
        request.extensions_mut().insert(Renamed { given: name, stored });
        Ok(())
    }

    /// The answer to a caller who is not admitted.
    pub(crate) fn refuse(&self, problem: Problem) -> Response {
        // Git shows the body of an error only if it is plain text.
        if self.template.starts_with(GIT) && problem.0.code == "outside_team" {
            return (StatusCode::FORBIDDEN, format!("{}\n", problem.0.detail)).into_response();
        }
        let mut response = problem.into_response();
        if self.accepts_basic() && response.status() == StatusCode::UNAUTHORIZED {
            let basic = HeaderValue::from_static("Basic realm=\"Onward: a token is the password\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, basic);
        }
        response
    }

    /// Whether a member of this cluster asks for `path`.
    async fn member(&self, pass: &str, path: &str, peer: Option<&Peer>) -> Result<(), Problem> {
        let keys = self.app.dependencies.keys.as_ref();
        if keys.is_some_and(|keys| keys.vault().is_pass(path, pass)) {
            return Ok(());
        }
        self.app.metrics.refused_sign_ins.add(peer).await;
        Err(TOKEN_UNKNOWN.because("invalid cluster member credentials"))
    }

    /// The token with this secret. One that was made just now at another node is waited for.
    async fn signed_in(&self, secret: &str, peer: Option<&Peer>) -> Result<String, Problem> {
        if is_session(secret) {
            return self.resumed(secret, peer).await;
        }
        let hash = hash(secret);
        if let Some(name) = self.app.session.token_of(&hash) {
            return Ok(name);
        }
        let found = self.app.look_up(|view| Ok(token_of(view, &hash)?.ok_or(())));
        if let Ok(name) = found.await? {
            return Ok(name);
        }
        self.app.metrics.refused_sign_ins.add(peer).await;
        Err(TOKEN_UNKNOWN.because("invalid token: it may have been revoked or mistyped"))
    }

    /// The token that a session stands in for.
    async fn resumed(&self, secret: &str, peer: Option<&Peer>) -> Result<String, Problem> {
        let Dependencies { keys, proposer, .. } = &self.app.dependencies;
        let claim = keys
            .as_ref()
            .and_then(|keys| Claim::verified(secret, &keys.vault()));
        if let Some(claim) = claim.filter(|claim| claim.ends > proposer.now()) {
            let held = self
                .app
                .look_up(|view| Ok(claim.holds(view)?.then_some(()).ok_or(())));
            if held.await?.is_ok() {
                return Ok(claim.token);
            }
        }
        self.app.metrics.refused_sign_ins.add(peer).await;
        Err(SESSION_ENDED.because("the session has expired or its token was revoked; sign in again"))
    }
}

/// The token among the subprotocols of a WebSocket, as `bearer.` and its base64url.
fn subprotocol_token(request: &Request) -> Option<String> {
    let offered = request
        .headers()
        .get(header::SEC_WEBSOCKET_PROTOCOL)?
        .to_str()
        .ok()?;
    let token = offered
        .split(',')
        .find_map(|name| name.trim().strip_prefix("bearer."))?;
    String::from_utf8(URL_SAFE_NO_PAD.decode(token).ok()?).ok()
}

/// The credentials that a request carries.
fn proof(request: &Request, takes_basic: bool) -> Result<Proof, Problem> {
    let peer = request.extensions().get::<Peer>();
    if peer.is_some_and(Peer::is_local) {
        return Ok(Proof::Local);
    }
    if let Some(value) = request.headers().get(header::AUTHORIZATION) {
        let bearer = value.to_str().ok().and_then(|text| text.split_once(' '));
        return match bearer {
            Some((scheme, secret)) if scheme.eq_ignore_ascii_case("bearer") => {
                Ok(Proof::Secret(secret.trim().to_owned()))
            }
            Some((scheme, login)) if takes_basic && scheme.eq_ignore_ascii_case("basic") => {
                let login =
                    String::from_utf8(STANDARD.decode(login.trim()).unwrap_or_default()).unwrap_or_default();
                Ok(Proof::Secret(
                    login.split_once(':').unwrap_or_default().1.trim().to_owned(),
                ))
            }
            Some((MEMBER, pass)) if request.method() == Method::GET => Ok(Proof::Member(pass.to_owned())),
            _ => Err(NOT_SIGNED_IN.because("invalid `Authorization` header: expected `Bearer TOKEN`")),
        };
    }
    if let Some(secret) = subprotocol_token(request) {
        return Ok(Proof::Secret(secret));
    }
    match peer.and_then(Peer::certificate) {
        Some(Ok(certificate)) => Ok(Proof::Certificate(certificate.clone())),
        Some(Err(_)) => Err(CERTIFICATE_FOREIGN.because(
            "the client certificate was not issued by the cluster CA; use a token or a certificate issued \
             by this cluster",
        )),
        None => Err(NOT_SIGNED_IN.because(
            "authentication required: run `onward login`, set ONWARD_TOKEN, or send `Authorization: Bearer \
             TOKEN`",
        )),
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        use crate::server::problem::Coded as _;
        refusal.code().because(refusal.to_string())
    }
}

/// The session of an admitted request.
pub(crate) fn session(app: &App, extensions: &http::Extensions) -> Session {
    match extensions.get::<Session>() {
        Some(session) => session.clone(),
        None => match extensions.get::<Peer>() {
            Some(peer) if !peer.is_local() => app.session.of(Caller::Anybody, None),
            _ => app.session.clone(),
        },
    }
}

/// The problem that the caller may not see an object.
pub(crate) fn forbidden(session: &Session, (kind, name): (Kind, Cow<'_, [u8]>)) -> Problem {
    let token = own_token(session).unwrap_or_default().to_owned();
    let name = String::from_utf8_lossy(&name);
    let missing = format!("read {kind}/{}", name.escape_debug());
    Refusal::Forbidden { token, missing }.into()
}

/// The name of the token that the caller signed in with.
pub(crate) fn own_token(session: &Session) -> Option<&str> {
    match session.caller() {
        Caller::Token(name) => Some(name),
        Caller::Trusted | Caller::Anybody => None,
    }
}
