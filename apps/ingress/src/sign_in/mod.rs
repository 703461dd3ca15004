//! Sign-in in front of apps.
//!
//! 1. The ingress gives the browser a random cookie, and redirects it to the console with that cookie's hash.
//! 2. After the identity provider has confirmed the person, a server signs a token for this host and this hash.
//! 3. The console passes the token to [`CALLBACK_PATH`] in the URL's fragment, which no server or proxy logs.
//! 4. The ingress stores the token in a second cookie.
//!
//! An ingress thus needs only a public key and no state, so a session works on every node, even without a server.

mod credentials;
mod rules;

pub(crate) use credentials::{Cookies, take as take_credentials};
pub(crate) use rules::Rules;

use crate::answer::Body;
use crate::respond::Refusal;
use crate::{Ingress, headers};
use credentials::{BROWSER, TOKEN, is_cross_origin, set_cookie};
use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use onward_access::visitors::{CALLBACK_PATH, Issuer, Visitor, audience};
use onward_access::{hash_digits, new_secret};
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::{AuthMode, Name};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

/// The prefix of the paths that the ingress serves itself.
pub(crate) const PATHS: &str = "/.onward/";
const SIGN_IN_PATH: &str = "/.onward/sign-in";
const SIGN_OUT_PATH: &str = "/.onward/sign-out";
const KEYS_PATH: &str = "/.onward/jwks.json";
/// The most verified sessions that are cached.
const SESSIONS_MAX: usize = 10_000;

/// A visitor whose token has a valid signature.
struct Session {
    visitor: Visitor,

    headers: Vec<(HeaderName, HeaderValue)>,
}

/// Verifies the tokens of one issuer.
pub(crate) struct Verifier {
    issuer: Issuer,
    /// The visitors whose sign-ins from before a time have ended, by `email:ADDRESS` or `subject:ID`.
    signed_out: BTreeMap<String, Millis>,
    /// By token. Verifying a signature costs more than proxying a request.
    sessions: Mutex<HashMap<String, Arc<Session>>>,
}

impl Verifier {
    fn is_signed_out(&self, visitor: &Visitor) -> bool {
        let email = visitor
            .email
            .as_ref()
            .map(|it| format!("email:{}", it.to_ascii_lowercase()));
        let mut names = email.into_iter().chain([format!("subject:{}", visitor.sub)]);
        names.any(|name| {
            self.signed_out
                .get(&name)
                .is_some_and(|at| visitor.iat <= at.0 / 1000)
        })
    }

    fn session(&self, host: &str, token: &str, browser: &str) -> Option<Arc<Session>> {
        let sessions = || self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = sessions().get(token).cloned();
        let session = cached.or_else(|| {
            let visitor = self.issuer.verify(token).filter(|it| !self.is_signed_out(it))?;
            let session = Arc::new(Session {
                headers: credentials::identity(&visitor, token),
                visitor,
            });
            let mut sessions = sessions();
            if sessions.len() >= SESSIONS_MAX {
                sessions.clear();
            }
            sessions.insert(token.to_owned(), Arc::clone(&session));
            Some(session)
        })?;
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_secs();
        let Visitor {
            aud,
            exp,
            browser: hash,
            ..
        } = &session.visitor;
        (*aud == audience(host) && now_s < *exp && *hash == hash_digits(browser)).then_some(session)
    }

    /// The session of a prepared request.
    fn session_of(&self, host: &str, headers: &HeaderMap, cookies: &Cookies) -> Option<Arc<Session>> {
        if !headers::is_https(headers) || is_cross_origin(headers) {
            return None;
        }
        self.session(host, cookies.token.as_ref()?, cookies.browser.as_ref()?)
    }

    /// Sends the browser to the console, from where it returns to `path`.
    fn redirect(&self, headers: &HeaderMap, cookies: &Cookies, path: &str) -> Response<Body> {
        let authority = headers.get(header::HOST).and_then(|value| value.to_str().ok());
        let url = format!("https://{}{path}", authority.unwrap_or_default());
        // Tabs that sign in at the same time share the cookie.
        let browser = cookies
            .browser
            .clone()
            .filter(|it| !it.is_empty())
            .unwrap_or_else(new_secret);
        let location = format!(
            "{}/ui/#app={}&browser={}",
            self.issuer.url,
            utf8_percent_encode(&url, NON_ALPHANUMERIC),
            hash_digits(&browser)
        );
        let mut response = respond(StatusCode::FOUND, "text/plain", String::new());
        response
            .headers_mut()
            .extend(location.try_into().ok().map(|value| (header::LOCATION, value)));
        set_cookie(response.headers_mut(), BROWSER, &browser);
        response
    }

    fn finish(&self, host: &str, headers: &HeaderMap, cookies: &Cookies) -> Result<Response<Body>, Refusal> {
        let token = headers
            .get("onward-token")
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        if self
            .session(host, token, cookies.browser.as_deref().unwrap_or_default())
            .is_none()
        {
            let detail = "the sign-in has expired or was started in another browser; allow cookies, and open the app again";
            return Err((StatusCode::FORBIDDEN, detail.to_owned()));
        }
        let mut response = respond(StatusCode::OK, "text/plain", String::new());
        set_cookie(response.headers_mut(), TOKEN, token);
        Ok(response)
    }
}

fn respond(status: StatusCode, content_type: &'static str, text: String) -> Response<Body> {
    let mut response = Response::new(Body::Left(Full::from(text)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Whether a browser is loading a page. A script cannot follow a redirect to the identity provider.
fn is_page<B>(request: &Request<B>) -> bool {
    let text = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok());
    request.method() == Method::GET
        && match text("sec-fetch-mode") {
            Some(mode) => mode == "navigate",
            None => text("accept").is_some_and(|types| types.contains("text/html")),
        }
}

/// The path in the `next` parameter.
fn next_path<B>(request: &Request<B>) -> String {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    let next = parameters
        .find_map(|pair| pair.strip_prefix("next="))
        .unwrap_or_default();
    let next = percent_decode_str(next).decode_utf8_lossy();
    if next.starts_with('/') {
        next.into_owned()
    } else {
        "/".to_owned()
    }
}

impl Ingress {
    /// Sets the issuer of visitors' tokens, or `None` if the site has no single sign-on, and the visitors who were signed out.
    pub fn trust(&self, issuer: Option<Issuer>, signed_out: &BTreeMap<String, Millis>) {
        let verifier = &self.shared.verifier;
        let present = verifier.get();
        let present = Option::as_ref(&present).map(|it| (&it.issuer, &it.signed_out));
        if present != issuer.as_ref().map(|issuer| (issuer, signed_out)) {
            verifier.set(issuer.map(|issuer| Verifier {
                issuer,
                signed_out: signed_out.clone(),
                sessions: Mutex::default(),
            }));
        }
    }

    /// Serves a prepared request for one of the [`PATHS`]. Returns `None` if the request is for the app.
    pub(crate) fn serve_sign_in<B>(
        &self,
        host: &str,
        request: &Request<B>,
        cookies: &Cookies,
    ) -> Result<Option<Response<Body>>, Refusal> {
        let verifier = self.shared.verifier.get();
        let Some(verifier) = &*verifier else {
            return Ok(None);
        };
        let headers = request.headers();
        Ok(match request.uri().path() {
            KEYS_PATH => Some(respond(
                StatusCode::OK,
                "application/json",
                verifier.issuer.jwks().to_string(),
            )),
            SIGN_IN_PATH | SIGN_OUT_PATH | CALLBACK_PATH if !headers::is_https(headers) => {
                self.redirect(request)
            }
            SIGN_IN_PATH => Some(verifier.redirect(headers, cookies, &next_path(request))),
            CALLBACK_PATH if request.method() == Method::POST => {
                Some(verifier.finish(host, headers, cookies)?)
            }
            CALLBACK_PATH => Some(respond(
                StatusCode::OK,
                "text/html; charset=utf-8",
                include_str!("callback.html").to_owned(),
            )),
            SIGN_OUT_PATH => {
                let mut response = respond(
                    StatusCode::OK,
                    "text/plain",
                    format!("You are signed out of {host}.\n"),
                );
                set_cookie(response.headers_mut(), TOKEN, "");
                set_cookie(response.headers_mut(), BROWSER, "");
                Some(response)
            }
            _ => None,
        })
    }

    /// Applies an app's rules to a prepared request, and adds the visitor's identity. Returns the redirect for a visitor
    /// who has to sign in.
    pub(crate) fn authenticate<B>(
        &self,
        (app, rules): (&Name, &Rules),
        host: &str,
        request: &mut Request<B>,
        cookies: &Cookies,
    ) -> Result<Option<Response<Body>>, Refusal> {
        let refuse = |status, why: &str| Err((status, format!("app `{app}`: {why}")));
        let path = Some(request.uri().path())
            .filter(|path| *path != "*")
            .unwrap_or("/");
        let Some(rules) = rules.find(host, path) else {
            return refuse(
                StatusCode::BAD_REQUEST,
                "the path must not contain `.` or `..` segments",
            );
        };
        if rules.iter().all(|(mode, _)| *mode == AuthMode::Off) {
            return Ok(None);
        }
        let verifier = self.shared.verifier.get();
        let verifier = Option::as_ref(&verifier);
        let session = verifier.and_then(|it| it.session_of(host, request.headers(), cookies));
        let mut guarded = rules.iter().filter(|(mode, _)| *mode != AuthMode::Off);
        if let Some(session) = &session
            && guarded.all(|(_, allow)| session.visitor.is_allowed_by(allow))
        {
            for (name, value) in &session.headers {
                request.headers_mut().insert(name, value.clone());
            }
            return Ok(None);
        }
        if rules.iter().all(|(mode, _)| *mode != AuthMode::Hard) {
            return Ok(None);
        }
        match (verifier, session) {
            (None, _) => refuse(
                StatusCode::SERVICE_UNAVAILABLE,
                "sign-in is required, but the site has no single sign-on",
            ),
            (_, Some(session)) => {
                let name = session.visitor.name.escape_debug();
                let why = format!(
                    "{name} is not allowed to open this page; if your groups have changed, open {SIGN_IN_PATH}"
                );
                refuse(StatusCode::FORBIDDEN, &why)
            }
            _ if is_cross_origin(request.headers()) => refuse(
                StatusCode::FORBIDDEN,
                "cross-origin requests cannot use a sign-in",
            ),
            _ if !is_page(request) => refuse(
                StatusCode::UNAUTHORIZED,
                "sign-in is required; open the app in a browser",
            ),
            (Some(verifier), _) if headers::is_https(request.headers()) => Ok(Some(verifier.redirect(
                request.headers(),
                cookies,
                &request.uri().to_string(),
            ))),
            _ => match self.redirect(request) {
                Some(response) => Ok(Some(response)),
                None => refuse(StatusCode::BAD_REQUEST, "sign-in requires HTTPS"),
            },
        }
    }
}
