//! Keeps a foreign web page from having a browser write, run commands, or read as if it were a page of this node. Two
//! rules, which affect no other program:
//!
//! - **`Origin`** is the site that is asked, for whatever writes and for WebSockets. Browsers ask nobody before they send a `POST`
//!   without a body, and they name the page that had them do it.
//! - **`Host`** is a name of this node. A page can have its own name lead to this node after it was loaded (DNS rebinding); to the
//!   browser it is then a page of this node, and may read everything.
//!
//! Both are needed where access is not required, since there anyone who reaches the node may do everything. Where it is
//! required, a page has no token, and there are no cookies that a browser would add by itself; but it does add a
//! certificate, so the first rule holds. The node's certificate enforces the second: without a match, a browser sends
//! nothing over TLS, whatever name leads here. Without TLS only boot documents are served: to machines under any name,
//! and to browsers under known names.

use crate::server::problem::{HOST_UNKNOWN, ORIGIN_FOREIGN, Problem};
use http::{HeaderMap, HeaderName, Method, Request, Uri, header};
use onward_access::Required;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::Ipv6Addr;

/// The paths served under any host name: they report the node's health, to monitors that often know it by another name.
const UNDER_ANY_NAME: [&str; 3] = ["/metrics", "/healthz", "/readyz"];

/// Headers that browsers send with each request, whatever a page wants, and firmware does not. Browsers omit the second
/// for plain HTTP beyond loopback.
const BROWSERS_SEND: [HeaderName; 2] = [header::ACCEPT_LANGUAGE, HeaderName::from_static("sec-fetch-site")];

/// Whether a request comes from a browser.
pub fn is_browser(headers: &HeaderMap) -> bool {
    BROWSERS_SEND.iter().any(|name| headers.contains_key(name))
}

/// The names by which this node may be asked.
pub struct Hosts {
    names: BTreeSet<String>,
    required: Required,
    /// The URLs of the members, which may have further names.
    urls: Urls,
}

type Urls = Box<dyn Fn() -> Vec<String> + Send + Sync>;

impl Hosts {
    /// Beside these names, every IP address, `localhost` and the hosts in the URLs of the members are good.
    pub fn new(names: &[String], required: Required, urls: Urls) -> Self {
        Hosts {
            names: names.iter().map(|name| spelt(name).into_owned()).collect(),
            required,
            urls,
        }
    }

    /// Refuses a request from the network, with TLS or without, if it must come from a foreign page.
    ///
    /// # Errors
    /// If so, with what to set where it is none.
    pub fn check<B>(&self, request: &Request<B>, is_encrypted: bool) -> Result<(), Problem> {
        let headers = request.headers();
        let asked = authority(request.uri(), headers);
        if let Some(asked) = &asked
            && !is_encrypted
            && !is_grpc(request)
            && self.needs_name(request.uri().path(), headers)
            && !self.knows(host_and_port(asked).0)
        {
            return Err(HOST_UNKNOWN.because(format!(
                "unknown host name `{asked}` (rejected to prevent DNS rebinding); connect by IP address, \
                 or add the name to this node's `http.names` setting"
            )));
        }
        let writes = !matches!(*request.method(), Method::GET | Method::HEAD);
        if !writes && !headers.contains_key(header::UPGRADE) {
            return Ok(());
        }
        // A page that has a token to show may use it.
        if self.required.get() && headers.contains_key(header::AUTHORIZATION) {
            return Ok(());
        }
        let Some(origin) = headers.get(header::ORIGIN) else {
            return Ok(());
        };
        let (origin, asked) = (origin.to_str().unwrap_or_default(), asked.unwrap_or_default());
        match is_own(origin, &asked, is_encrypted) {
            true => Ok(()),
            false => Err(ORIGIN_FOREIGN.because(format!(
                "cross-origin writes and commands are not allowed: origin `{origin}` does not match host \
                 `{asked}`. If you use a proxy, configure it to forward the `Host` header unchanged"
            ))),
        }
    }

    /// Whether the path is served only under one of the node's own names.
    fn needs_name(&self, path: &str, headers: &HeaderMap) -> bool {
        match path {
            path if UNDER_ANY_NAME.contains(&path) => false,
            path if path.starts_with("/boot/") || path == "/dns-query" => is_browser(headers),
            // Where access is required, a request without TLS only gets the answer that it needs TLS.
            _ => !self.required.get(),
        }
    }

    fn knows(&self, host: &str) -> bool {
        let host = spelt(host);
        if is_address(&host) || host == "localhost" || self.names.contains(host.as_ref()) {
            return true;
        }
        let mut urls = (self.urls)()
            .into_iter()
            .filter_map(|url| url.parse::<Uri>().ok());
        urls.any(|url| url.host().is_some_and(|name| spelt(name) == host))
    }
}

/// Browsers never use HTTP/2 without TLS, and gRPC clients may send an authority that is not a host name.
fn is_grpc<B>(request: &Request<B>) -> bool {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    request.version() == http::Version::HTTP_2
        && content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// The site that a request is for: HTTP/2 has it in place of the header `Host`, and so has a request to a proxy
/// (RFC 9113, section 8.3.1; RFC 9112, section 3.2.2). HTTP/1.0 may have neither.
fn authority<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<Cow<'a, str>> {
    let asked = uri.authority().map(|authority| Cow::Borrowed(authority.as_str()));
    let named = || Some(String::from_utf8_lossy(headers.get(header::HOST)?.as_bytes()));
    asked.or_else(named).filter(|asked| !asked.trim().is_empty())
}

/// The host in an authority, and what is said of the port.
pub(super) fn host_and_port(authority: &str) -> (&str, Option<&str>) {
    let authority = authority.trim();
    let site = authority.rsplit_once('@').map_or(authority, |(_, site)| site);
    let in_brackets = site.rfind(']').map_or(0, |end| end + 1);
    match site[in_brackets..].rfind(':') {
        Some(colon) => {
            let (host, port) = site.split_at(in_brackets + colon);
            (host, Some(&port[1..]).filter(|port| !port.is_empty()))
        }
        None => (site, None),
    }
}

/// A host as it is compared: names in lower case and without the dot of the root.
fn spelt(host: &str) -> Cow<'_, str> {
    let host = host.strip_suffix('.').unwrap_or(host);
    match host.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => host.to_ascii_lowercase().into(),
        false => host.into(),
    }
}

/// Whether a host is an IP address, which cannot be rebound. A host whose last part is a number is an IPv4 address, or
/// invalid for browsers (WHATWG URL, section 3.5).
fn is_address(host: &str) -> bool {
    if let Some(inner) = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        let address = inner.split('%').next().unwrap_or_default();
        return address.parse::<Ipv6Addr>().is_ok();
    }
    let last = host.rsplit('.').next().unwrap_or_default();
    !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether `origin` is the site that is asked.
fn is_own(origin: &str, asked: &str, is_encrypted: bool) -> bool {
    let Some((scheme, site)) = origin.split_once("://") else {
        // `null`: the browser does not tell.
        return false;
    };
    let (usual, is_open) = match scheme {
        "http" => ("80", true),
        _ => ("443", false),
    };
    let [page, asked] = [site, asked].map(|site| {
        let (host, port) = host_and_port(site);
        (spelt(host), port.unwrap_or(usual))
    });
    // Anyone on the network path can forge a page that came without TLS.
    page == asked && !(is_open && is_encrypted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts() -> Hosts {
        let names = vec!["Onward.Example".to_owned(), "rack-1".to_owned()];
        let urls = || vec!["http://rack-2.example:7400".to_owned()];
        Hosts::new(&names, Required::default(), Box::new(urls))
    }

    fn request(method: &str, uri: &str, headers: &[(&str, &str)]) -> Request<()> {
        let request = Request::builder().method(method).uri(uri);
        let request = headers
            .iter()
            .fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(()).expect("a request")
    }

    fn code(result: Result<(), Problem>) -> Option<(u16, String)> {
        result
            .err()
            .map(|Problem(problem)| (problem.status, problem.code))
    }

    #[test]
    fn a_node_is_asked_by_its_names_and_addresses_alone() {
        let hosts = hosts();
        let ask = |host: &str| code(hosts.check(&request("GET", "/v1/kv", &[("host", host)]), false));
        for good in [
            "127.0.0.1:7400",
            "10.0.0.1",
            "127.1:7400",
            "[::1]:7400",
            "[2001:DB8::1]",
            "[fe80::1%eth0]:7400",
            "localhost:7400",
            "LOCALHOST.",
            "onward.example:7400",
            "ONWARD.example.",
            "rack-1:80",
            "rack-1:",
            "rack-2.example:7400",
            "",
        ] {
            assert_eq!(ask(good), None, "{good}");
        }
        for bad in [
            "elsewhere.example:7400",
            "elsewhere.example.",
            "onward.example.elsewhere.example",
            "127.0.0.1.elsewhere.example",
            "127.0.0.1@elsewhere.example",
            "localhost.elsewhere.example",
            "rack-1.example",
            "[::1].elsewhere.example",
            "[x]",
            ":7400",
            ".",
        ] {
            assert_eq!(ask(bad), Some((421, "host_unknown".to_owned())), "{bad}");
        }
        assert_eq!(
            code(hosts.check(&request("GET", "/v1/kv", &[]), false)),
            None,
            "HTTP/1.0"
        );
        // The authority in the request line takes precedence over the header.
        let two = request("GET", "http://elsewhere.example/v1/kv", &[("host", "localhost")]);
        assert!(hosts.check(&two, false).is_err());
        let two = request("GET", "http://localhost/v1/kv", &[("host", "elsewhere.example")]);
        assert!(hosts.check(&two, false).is_ok());
        let Err(Problem(problem)) = hosts.check(&request("GET", "/", &[("host", "a.example")]), false) else {
            panic!("the name is not known");
        };
        assert!(problem.detail.contains("a.example") && problem.detail.contains("`http.names`"));
    }

    #[test]
    fn some_answer_under_any_name_and_machines_load_by_any() {
        let hosts = hosts();
        let ask = |path: &str, more: &[(&str, &str)]| {
            let headers = [&[("host", "elsewhere.example")], more].concat();
            hosts.check(&request("GET", path, &headers), false).is_ok()
        };
        for path in [
            "/metrics",
            "/healthz",
            "/readyz",
            "/boot/v1/ipxe",
            "/dns-query?dns=AAAB",
        ] {
            assert!(ask(path, &[]), "{path}");
        }
        let browser = [("accept-language", "en")];
        assert!(ask("/healthz", &browser));
        assert!(!ask("/boot/v1/ignition/sn-1", &browser));
        assert!(!ask("/bootstrap", &[]));
    }

    /// The exact headers that Chromium and Firefox send: for a form or `fetch` of another site, the same after DNS
    /// rebinding, and a page of this node.
    #[test]
    fn a_foreign_page_neither_writes_nor_opens_a_socket() {
        let hosts = hosts();
        let ask = |method: &str, host: &str, origin: &str, more: &[(&str, &str)]| {
            let headers = [&[("host", host), ("origin", origin)], more].concat();
            code(hosts.check(&request(method, "/v1/apps/shop/stop", &headers), false))
        };
        let socket = [("connection", "Upgrade"), ("upgrade", "websocket")];
        let foreign = Some((403, "origin_foreign".to_owned()));
        for origin in [
            "https://elsewhere.example",
            "http://127.0.0.1:7480",
            "http://127.0.0.1",
            "http://localhost:7400",
            "null",
            "",
        ] {
            assert_eq!(ask("POST", "127.0.0.1:7400", origin, &[]), foreign, "{origin}");
            assert_eq!(ask("GET", "127.0.0.1:7400", origin, &socket), foreign, "{origin}");
            assert_eq!(ask("GET", "127.0.0.1:7400", origin, &[]), None, "{origin}");
        }
        let rebound = "elsewhere.example:7400";
        for (method, more) in [("POST", &[][..]), ("GET", &socket), ("GET", &[])] {
            let refused = ask(method, rebound, "http://elsewhere.example:7400", more);
            assert_eq!(refused, Some((421, "host_unknown".to_owned())));
        }
        for (host, origin) in [
            ("127.0.0.1:7400", "http://127.0.0.1:7400"),
            ("[::1]:7400", "http://[::1]:7400"),
            ("onward.example", "http://onward.example"),
            ("Onward.Example:80", "http://onward.example"),
            ("onward.example:443", "https://onward.example"),
        ] {
            assert_eq!(ask("POST", host, origin, &[]), None, "{origin}");
            assert_eq!(ask("GET", host, origin, &socket), None, "{origin}");
        }
    }

    #[test]
    fn with_access_a_token_is_what_counts_and_a_certificate_is_no_proof_of_a_page() {
        let hosts = hosts();
        hosts.required.set(true);
        let ask = |headers: &[(&str, &str)], is_encrypted| {
            code(hosts.check(&request("POST", "/v1/apps/shop/stop", headers), is_encrypted))
        };
        let own = ("host", "onward.site:7400");
        assert_eq!(ask(&[own], true), None);
        assert_eq!(ask(&[own, ("origin", "https://onward.site:7400")], true), None);
        let other = [own, ("origin", "https://elsewhere.example")];
        assert_eq!(ask(&other, true), Some((403, "origin_foreign".to_owned())));
        let injected = [own, ("origin", "http://onward.site:7400")];
        assert_eq!(ask(&injected, true), Some((403, "origin_foreign".to_owned())));
        let token = [&other[..], &[("authorization", "Bearer onward_x")]].concat();
        assert_eq!(ask(&token, true), None);
        assert_eq!(ask(&[own], false), None, "it is told to use TLS");
    }
}
