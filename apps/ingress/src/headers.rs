//! The headers of a request on its way to an instance, and those of an answer on its way back (RFC 9110 section 7.6).
//!
//! Apps read the client's address and protocol in headers that any client can write. The ingress keeps them if they come
//! from a trusted proxy, and otherwise writes what it sees itself.

use http::header::{self, HeaderName};
use http::uri::{Authority, PathAndQuery};
use http::{HeaderMap, HeaderValue, Method, Request, Uri, Version};
use onward_access::Networks;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Ordinal;
use std::net::{IpAddr, SocketAddr};

/// The name of an ingress in `Via`.
const PSEUDONYM: &str = "onward";
/// How many ingresses a request may pass before it counts as one that goes in circles.
pub(crate) const PASSES_MAX: usize = 10;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Headers that are about one connection and not about the message (RFC 9110 section 7.6.1).
static HOP_BY_HOP: [HeaderName; 8] = [
    header::CONNECTION,
    HeaderName::from_static("http2-settings"),
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::PROXY_AUTHENTICATE,
    header::TE,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender {
    pub(crate) address: IpAddr,
    /// Whether it is a trusted proxy, which knows its clients.
    pub(crate) trusted: bool,
    pub(crate) is_encrypted: bool,
}

/// The host that a request is for, as its client wrote it, or what is wrong with it (RFC 9112 section 3.2).
pub(crate) fn authority<B>(request: &Request<B>) -> Result<Authority, &'static str> {
    let mut lines = request.headers().get_all(header::HOST).iter();
    let line = lines.next();
    if lines.next().is_some() {
        return Err("the request has more than one `Host` header");
    }
    let authority = match (request.uri().authority(), line) {
        (Some(authority), _) => authority.clone(),
        (None, Some(line)) if !line.is_empty() => {
            Authority::try_from(line.as_bytes()).map_err(|_| "invalid `Host` header")?
        }
        (None, _) => return Err("missing `Host` header"),
    };
    if authority.as_str().contains('@') {
        return Err("the request's host must not include a user name");
    }
    Ok(authority)
}

/// The host as routes have it: lower case, without port and final dot.
pub(crate) fn host(authority: &Authority) -> String {
    authority.host().trim_end_matches('.').to_ascii_lowercase()
}

/// Whether the client asks for another protocol than HTTP on its connection. With `h2c` an instance would take requests
/// that never passed the ingress, whatever they say about their client.
pub(crate) fn wants_upgrade<B>(request: &Request<B>) -> bool {
    let headers = request.headers();
    let protocols = headers.get(header::UPGRADE).and_then(|line| line.to_str().ok());
    let is_http = |protocol: &str| {
        let name = protocol.split('/').next().unwrap_or_default().trim();
        name.eq_ignore_ascii_case("h2c") || name.eq_ignore_ascii_case("http")
    };
    request.version() == Version::HTTP_11
        && protocols.is_some_and(|protocols| !protocols.split(',').any(is_http))
        && connection_options(headers).any(|option| option.eq_ignore_ascii_case("upgrade"))
}

/// Whether the body has a transfer coding besides `chunked`. The instance would get it without the header that names
/// it.
pub(crate) fn is_coded(headers: &HeaderMap) -> bool {
    list(headers, &header::TRANSFER_ENCODING).any(|coding| !coding.eq_ignore_ascii_case("chunked"))
}

/// The values of a header that is a list, whatever number of lines it has.
pub(crate) fn list<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'a str> + use<'a> {
    let lines = headers.get_all(name).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}

fn connection_options(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    list(headers, &header::CONNECTION)
}

/// Removes the headers about one connection, but for an upgrade that both sides agree on.
pub(crate) fn strip_hop_by_hop(headers: &mut HeaderMap, upgrade: bool) {
    let kept = headers.get(header::UPGRADE).filter(|_| upgrade).cloned();
    // Chunks say how long a body is; a length beside them may be another one (RFC 9112 section 6.3).
    if headers.contains_key(header::TRANSFER_ENCODING) {
        headers.remove(header::CONTENT_LENGTH);
    }
    let named = connection_options(headers).filter_map(|option| option.parse().ok());
    let known = headers.keys().filter(|name| HOP_BY_HOP.contains(name)).cloned();
    for name in named.chain(known).collect::<Vec<HeaderName>>() {
        headers.remove(name);
    }
    if let Some(protocol) = kept {
        headers.insert(header::UPGRADE, protocol);
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    }
}

/// How many ingresses a request came through.
pub(crate) fn passes(headers: &HeaderMap) -> usize {
    let names = list(headers, &header::VIA).filter_map(|hop| hop.split_whitespace().nth(1));
    names.filter(|name| *name == PSEUDONYM).count()
}

/// How many more times a `TRACE` or `OPTIONS` may be passed on, if its client set a limit (RFC 9110 section 7.6.2).
pub(crate) fn forwards_left(method: &Method, headers: &HeaderMap) -> Option<u64> {
    if !matches!(*method, Method::TRACE | Method::OPTIONS) {
        return None;
    }
    headers.get(header::MAX_FORWARDS)?.to_str().ok()?.parse().ok()
}

/// Rewrites a client's request for an instance: in origin form, with its host, and with headers about its client.
pub(crate) fn prepare(
    parts: &mut http::request::Parts,
    sender: Sender,
    authority: &Authority,
    upgrade: bool,
) {
    let left = forwards_left(&parts.method, &parts.headers);
    let target = parts.uri.path_and_query().cloned();
    parts.uri = Uri::from(target.unwrap_or(PathAndQuery::from_static("/")));
    let came_by = std::mem::replace(&mut parts.version, Version::HTTP_11);
    let headers = &mut parts.headers;
    strip_hop_by_hop(headers, upgrade);
    // CGI would hand it to the app as HTTP_PROXY, the proxy that its own requests go through.
    headers.remove("proxy");
    // A client over HTTP/2 may split its cookies; HTTP/1.1 has them in one line (RFC 9113 section 8.2.3).
    let cookies: Vec<&[u8]> = headers
        .get_all(header::COOKIE)
        .iter()
        .map(HeaderValue::as_bytes)
        .collect();
    if cookies.len() > 1
        && let Ok(joined) = HeaderValue::from_bytes(&cookies.join(&b"; "[..]))
    {
        headers.insert(header::COOKIE, joined);
    }
    if let Some(left) = left {
        headers.insert(header::MAX_FORWARDS, left.saturating_sub(1).into());
    }
    let via = match came_by {
        Version::HTTP_10 => "1.0 onward",
        Version::HTTP_2 => "2.0 onward",
        _ => "1.1 onward",
    };
    headers.append(header::VIA, HeaderValue::from_static(via));
    if let Ok(host) = HeaderValue::from_str(authority.as_str()) {
        set_forwarded(headers, sender, &host);
        headers.insert(header::HOST, host);
    }
}

/// Turns a prepared request into one for HTTP/2 (RFC 9113 section 8.3.1).
pub(crate) fn for_http2<B>(request: &mut Request<B>) {
    let headers = request.headers_mut();
    headers.remove(header::TRANSFER_ENCODING);
    // Servers of gRPC insist on it.
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    let Some(host) = headers.remove(header::HOST) else {
        return;
    };
    let mut parts = request.uri().clone().into_parts();
    (parts.scheme, parts.authority) = (Some(http::uri::Scheme::HTTP), host.as_bytes().try_into().ok());
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
    }
}

/// Whether a request is a call of gRPC, and not of gRPC-Web, which HTTP/1.1 carries.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    let rest = kind.and_then(|kind| kind.strip_prefix(b"application/grpc"));
    rest.is_some_and(|rest| !rest.starts_with(b"-"))
}

/// Whether a request has come through a proxy.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.contains_key(FORWARDED_FOR) || headers.contains_key(header::FORWARDED)
}

/// What trusted proxies say about the client of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Forwarded {
    No,
    For(IpAddr),
    Unreadable,
}

/// The last address in `X-Forwarded-For` that is not a trusted proxy. Each proxy appends its client, so whatever comes before that
/// address may be forged. It reads bytes, because a client could make a proxy's line invalid as text.
pub(crate) fn forwarded_for(headers: &HeaderMap, proxies: &Networks) -> Forwarded {
    let lines = headers.get_all(FORWARDED_FOR).into_iter().rev();
    let mut client = Forwarded::No;
    for hop in lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')) {
        let hop = str::from_utf8(hop).unwrap_or_default().trim();
        let Ok(address) = hop.parse().or_else(|_| hop.parse().map(|it: SocketAddr| it.ip())) else {
            return Forwarded::Unreadable;
        };
        client = Forwarded::For(IpAddr::to_canonical(&address));
        if !proxies.contain(address) {
            break;
        }
    }
    client
}

/// The client of a prepared request: the one that a trusted proxy has seen, or the one that this ingress sees.
pub(crate) fn client(headers: &HeaderMap) -> Option<IpAddr> {
    let hops: Vec<&str> = list(headers, &FORWARDED_FOR).collect();
    hops[hops.len().saturating_sub(2)..]
        .iter()
        .find_map(|hop| hop.parse().ok())
}

/// Whether the client of a prepared request uses TLS: to this ingress, or to a trusted proxy.
pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    let first = list(headers, &FORWARDED_PROTO).next();
    first.is_some_and(|scheme| ["https", "wss"].iter().any(|it| scheme.eq_ignore_ascii_case(it)))
}

/// The copy of an app that a client's cookie names.
pub(crate) fn earlier_copy(headers: &HeaderMap, app: &Name) -> Option<Ordinal> {
    let lines = headers.get_all(header::COOKIE).iter();
    let mut cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    cookies.find_map(|cookie| {
        let rest = str::from_utf8(cookie).ok()?.trim().strip_prefix("onward-")?;
        rest.strip_prefix(app.0.as_str())?
            .strip_prefix('=')?
            .parse()
            .ok()
            .map(Ordinal)
    })
}

/// Has a client name this copy from now on.
pub(crate) fn stick(headers: &mut HeaderMap, app: &Name, copy: Ordinal) {
    if let Ok(cookie) = format!("onward-{app}={copy}; Path=/; HttpOnly; SameSite=Lax").try_into() {
        headers.append(header::SET_COOKIE, cookie);
    }
}

/// Sets the headers about the client: those of a trusted proxy, or what the ingress sees itself.
fn set_forwarded(headers: &mut HeaderMap, sender: Sender, host: &HeaderValue) {
    let foreign: Vec<HeaderName> = headers
        .keys()
        .filter(|name| match about_client(name.as_str()) {
            Some(Spelling::Usual) => !sender.trusted,
            // Proxies pass it on from any client, and many apps cannot tell it from the usual spelling.
            Some(Spelling::Underscores) => true,
            None => false,
        })
        .cloned()
        .collect();
    for name in &foreign {
        headers.remove(name);
    }
    let address = sender.address;
    let earlier = list(headers, &FORWARDED_FOR).filter(|hop| !hop.is_empty());
    let earlier: String = earlier.flat_map(|hop| [hop, ", "]).collect();
    if let Ok(chain) = HeaderValue::try_from(format!("{earlier}{address}")) {
        headers.insert(FORWARDED_FOR, chain);
    }
    let kept = |name: &HeaderName| headers.get(name).is_some_and(|value| !value.is_empty());
    let standard = |parameter| HeaderValue::from_str(&first_forwarded(headers, parameter)?).ok();
    let proto = (!kept(&FORWARDED_PROTO)).then(|| {
        standard("proto")
            .unwrap_or_else(|| HeaderValue::from_static(if sender.is_encrypted { "https" } else { "http" }))
    });
    let host = (!kept(&FORWARDED_HOST)).then(|| standard("host").unwrap_or_else(|| host.clone()));
    for (name, value) in [(FORWARDED_PROTO, proto), (FORWARDED_HOST, host)] {
        if let Some(value) = value {
            headers.insert(name, value);
        }
    }
    // Apps count the hops in this header from its end, so none may be missing (RFC 7239 section 4).
    if headers.contains_key(header::FORWARDED) {
        let hop = match address {
            IpAddr::V4(address) => format!("for={address}"),
            IpAddr::V6(address) => format!("for=\"[{address}]\""),
        };
        if let Ok(hop) = HeaderValue::from_str(&hop) {
            headers.append(header::FORWARDED, hop);
        }
    }
}

/// How the name of a header about the client is written.
enum Spelling {
    Usual,
    /// CGI, WSGI and Rack give it to the app under the same name as the usual spelling.
    Underscores,
}

/// Whether apps read a client's address or protocol in this header.
fn about_client(name: &str) -> Option<Spelling> {
    let has_underscores = name.contains('_');
    let usual = if has_underscores {
        &name.replace('_', "-")
    } else {
        name
    };
    let known = usual.starts_with("x-forwarded-")
        || matches!(
            usual,
            "forwarded"
                | "x-real-ip"
                | "x-client-ip"
                | "client-ip"
                | "true-client-ip"
                | "x-url-scheme"
                | "front-end-https"
        );
    known.then_some(match has_underscores {
        false => Spelling::Usual,
        true => Spelling::Underscores,
    })
}

/// A parameter of `Forwarded`, of the hop nearest to the client that has it (RFC 7239 section 4).
fn first_forwarded(headers: &HeaderMap, parameter: &str) -> Option<String> {
    let mut pairs = list(headers, &header::FORWARDED).flat_map(|hop| hop.split(';'));
    pairs.find_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        let value = value.trim().trim_matches('"');
        (name.trim().eq_ignore_ascii_case(parameter) && !value.is_empty()).then(|| value.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The headers that an instance gets for a request with these.
    fn prepared(trusted: bool, headers: &[(&'static str, &str)]) -> HeaderMap {
        let mut request = Request::builder().uri("http://h:80/p?q");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (mut parts, ()) = request.body(()).expect("builds").into_parts();
        let address = "192.0.2.1".parse().expect("parses");
        let sender = Sender {
            address,
            trusted,
            is_encrypted: false,
        };
        prepare(&mut parts, sender, &Authority::from_static("h:80"), false);
        assert_eq!(parts.uri, "/p?q");
        parts.headers
    }

    fn all<'a>(headers: &'a HeaderMap, name: &str) -> Vec<&'a str> {
        let values = headers.get_all(name).iter();
        values.map(|value| value.to_str().expect("text")).collect()
    }

    #[test]
    fn hosts() {
        let of = |lines: &[&str]| {
            let mut request = Request::builder().uri("/");
            for line in lines {
                request = request.header("host", *line);
            }
            let authority = authority(&request.body(()).expect("builds"));
            authority.map(|authority| host(&authority))
        };
        assert_eq!(of(&["A.Example:8080"]).as_deref(), Ok("a.example"));
        assert_eq!(of(&["a.example."]).as_deref(), Ok("a.example"));
        assert_eq!(of(&["my_app.example"]).as_deref(), Ok("my_app.example"));
        assert_eq!(of(&["[::1]:80"]).as_deref(), Ok("[::1]"));
        for wrong in [
            &[][..],
            &[""],
            &["a", "b"],
            &["a", "a"],
            &["a b"],
            &["a/b"],
            &["u@a"],
        ] {
            assert!(of(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn connection_headers_stay_here() {
        let headers = prepared(
            false,
            &[
                ("connection", "close, x-private"),
                ("x-private", "1"),
                ("upgrade", "h2c"),
                ("proxy", "http://192.0.2.1"),
            ],
        );
        for name in ["connection", "x-private", "upgrade", "proxy"] {
            assert!(!headers.contains_key(name), "{name}");
        }
    }

    #[test]
    fn no_upgrade_leads_past_the_ingress() {
        let wants = |protocol: &str| {
            let request = Request::builder().header("connection", "keep-alive, Upgrade");
            wants_upgrade(&request.header("upgrade", protocol).body(()).expect("builds"))
        };
        assert!(wants("websocket"));
        for protocol in ["h2c", "websocket, H2C", "HTTP/2.0"] {
            assert!(!wants(protocol), "{protocol}");
        }
    }

    #[test]
    fn headers_of_a_trusted_proxy_are_kept() {
        let headers = prepared(
            true,
            &[
                ("x-forwarded-for", "10.0.0.1"),
                ("x-forwarded-for", "10.0.0.2"),
                ("x-forwarded-proto", "https"),
                ("x-forwarded-host", "shop.example"),
                ("x-forwarded-port", "443"),
                ("x-real-ip", "10.0.0.1"),
            ],
        );
        assert_eq!(
            all(&headers, "x-forwarded-for"),
            ["10.0.0.1, 10.0.0.2, 192.0.2.1"]
        );
        assert_eq!(all(&headers, "x-forwarded-proto"), ["https"]);
        assert_eq!(all(&headers, "x-forwarded-host"), ["shop.example"]);
        assert_eq!(all(&headers, "x-forwarded-port"), ["443"]);
        assert_eq!(all(&headers, "x-real-ip"), ["10.0.0.1"]);
        assert_eq!(all(&headers, "host"), ["h:80"]);
    }

    #[test]
    fn the_standard_header_of_a_trusted_proxy_counts_too() {
        let said = "for=\"[2001:db8::7]\";Proto=https;host=\"shop.example:443\"";
        let headers = prepared(true, &[("forwarded", said)]);
        assert_eq!(all(&headers, "forwarded"), [said, "for=192.0.2.1"]);
        assert_eq!(all(&headers, "x-forwarded-proto"), ["https"]);
        assert_eq!(all(&headers, "x-forwarded-host"), ["shop.example:443"]);
    }

    #[test]
    fn clients_cannot_forge_their_address() {
        let claims = [
            ("x-forwarded-for", "10.0.0.1"),
            ("x-forwarded-proto", "https"),
            ("x-forwarded-host", "shop.example"),
            ("x-forwarded-port", "443"),
            ("x-forwarded-ssl", "on"),
            ("forwarded", "for=10.0.0.1;proto=https"),
            ("x-real-ip", "10.0.0.1"),
        ];
        let headers = prepared(false, &claims);
        assert_eq!(all(&headers, "x-forwarded-for"), ["192.0.2.1"]);
        assert_eq!(all(&headers, "x-forwarded-proto"), ["http"]);
        assert_eq!(all(&headers, "x-forwarded-host"), ["h:80"]);
        for name in ["x-forwarded-port", "x-forwarded-ssl", "forwarded", "x-real-ip"] {
            assert!(!headers.contains_key(name), "{name}");
        }
        // A trusted proxy passes on headers that it does not know.
        let headers = prepared(true, &[("x_forwarded_proto", "https"), ("x_other", "1")]);
        assert_eq!(all(&headers, "x-forwarded-proto"), ["http"]);
        assert!(!headers.contains_key("x_forwarded_proto"));
        assert!(headers.contains_key("x_other"));
    }

    #[test]
    fn ingresses_on_the_way_are_counted() {
        let headers = prepared(
            false,
            &[("via", "1.1 edge (onward), 2.0 onward"), ("via", "1.1 cache")],
        );
        assert_eq!(
            all(&headers, "via"),
            ["1.1 edge (onward), 2.0 onward", "1.1 cache", "1.1 onward"]
        );
        assert_eq!(passes(&headers), 2);
    }

    #[test]
    fn forwards_are_counted_where_the_method_has_them() {
        let headers = |value: &'static str| {
            let value = HeaderValue::from_static(value);
            HeaderMap::from_iter([(header::MAX_FORWARDS, value)])
        };
        assert_eq!(forwards_left(&Method::OPTIONS, &headers("0")), Some(0));
        assert_eq!(forwards_left(&Method::TRACE, &headers("3")), Some(3));
        assert_eq!(forwards_left(&Method::GET, &headers("0")), None);
        assert_eq!(forwards_left(&Method::OPTIONS, &headers("few")), None);
        let (mut parts, ()) = Request::options("/")
            .header("max-forwards", "3")
            .body(())
            .expect("builds")
            .into_parts();
        let address = "192.0.2.1".parse().expect("parses");
        let sender = Sender {
            address,
            trusted: false,
            is_encrypted: false,
        };
        prepare(&mut parts, sender, &Authority::from_static("h"), false);
        assert_eq!(all(&parts.headers, "max-forwards"), ["2"]);
    }
}
