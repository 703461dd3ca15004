//! The cookies that prove who a visitor is, and the headers that tell the app.
//!
//! The `__Host-` prefix keeps a cookie on one host and on HTTPS, and prevents other apps in the same domain from setting it.

use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue};
use onward_access::visitors::Visitor;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

const COOKIE_PREFIX: &str = "__Host-onward-";
/// The signed token.
pub(super) const TOKEN: &str = "token";
/// A random value that identifies the browser.
pub(super) const BROWSER: &str = "browser";

const IDENTITY: [&str; 5] = [
    "x-onward-user",
    "x-onward-user-id",
    "x-onward-email",
    "x-onward-groups",
    "x-onward-token",
];
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%').add(b',');

/// The ingress's own cookies in a request.
#[derive(Debug, Default)]
pub(crate) struct Cookies {
    pub(super) token: Option<String>,
    pub(super) browser: Option<String>,
}

/// Removes the ingress's cookies and any identity headers from a prepared request, whoever has sent it.
pub(crate) fn take(headers: &mut HeaderMap) -> Cookies {
    // CGI, WSGI and Rack do not distinguish `-` from `_`, and some servers not from other punctuation.
    let is_identity = |name: &str| {
        let spelled = name
            .bytes()
            .map(|byte| if byte.is_ascii_alphanumeric() { byte } else { b'-' });
        name.starts_with('x') && IDENTITY.iter().any(|it| spelled.clone().eq(it.bytes()))
    };
    let forged = Vec::from_iter(headers.keys().filter(|name| is_identity(name.as_str())).cloned());
    for name in forged {
        headers.remove(name);
    }
    let mut own = Cookies::default();
    let Some(line) = headers.get(header::COOKIE) else {
        return own;
    };
    let all = line
        .as_bytes()
        .split(|byte| *byte == b';')
        .map(<[u8]>::trim_ascii);
    if !all
        .clone()
        .any(|cookie| cookie.starts_with(COOKIE_PREFIX.as_bytes()))
    {
        return own;
    }
    let mut others = Vec::new();
    for cookie in all {
        let Some(rest) = cookie.strip_prefix(COOKIE_PREFIX.as_bytes()) else {
            others.push(cookie);
            continue;
        };
        match str::from_utf8(rest).ok().and_then(|rest| rest.split_once('=')) {
            Some((TOKEN, value)) => own.token = Some(value.to_owned()),
            Some((BROWSER, value)) => own.browser = Some(value.to_owned()),
            _ => {}
        }
    }
    match HeaderValue::from_bytes(&others.join(&b"; "[..])) {
        Ok(line) if !line.is_empty() => headers.insert(header::COOKIE, line),
        _ => headers.remove(header::COOKIE),
    };
    own
}

/// Sets a cookie until the browser is closed. An empty value deletes the cookie.
pub(super) fn set_cookie(headers: &mut HeaderMap, name: &str, value: &str) {
    let expiry = if value.is_empty() { "; Max-Age=0" } else { "" };
    let cookie = format!("{COOKIE_PREFIX}{name}={value}; Path=/; Secure; HttpOnly; SameSite=Lax{expiry}");
    if let Ok(cookie) = cookie.try_into() {
        headers.append(header::SET_COOKIE, cookie);
    }
}

/// The headers that describe a visitor.
pub(super) fn identity(visitor: &Visitor, token: &str) -> Vec<(HeaderName, HeaderValue)> {
    let escape = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
    let values = [
        escape(&visitor.name),
        escape(&visitor.sub),
        escape(visitor.email.as_deref().unwrap_or_default()),
        Vec::from_iter(visitor.groups.iter().map(|group| escape(group))).join(","),
        token.to_owned(),
    ];
    let headers = IDENTITY
        .into_iter()
        .zip(values)
        .filter(|(_, value)| !value.is_empty());
    headers
        .filter_map(|(name, value)| Some((HeaderName::from_static(name), value.try_into().ok()?)))
        .collect()
}

/// Whether a page of another origin has caused the request. `SameSite` does not cover other apps in the same domain.
pub(super) fn is_cross_origin(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    // A page's own forms send `Origin: null` under some referrer policies.
    text("sec-fetch-site") != Some("same-origin")
        && text("origin").is_some_and(|origin| origin.strip_prefix("https://") != text("host"))
}
