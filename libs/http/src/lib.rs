//! The HTTP client for outside services.
//!
//! It uses the proxy in `https_proxy`, `http_proxy` and `no_proxy`, and tries each address of a host. It never follows a
//! redirect, which would send credentials elsewhere, or turn a POST into a GET that looks like a success.

mod delivery;
pub mod tls;

pub use delivery::{DeliveryError, deliver};

use reqwest::{Client, ClientBuilder, redirect};
use std::error::Error;
use std::time::Duration;

const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(15);

/// For a caller that gives up after `timeout`, which it must enforce itself. The addresses of a host share a shorter connect
/// timeout, so that an unresponsive one leaves time for the others.
pub fn builder(timeout: Duration) -> ClientBuilder {
    onward_formats::tls::install_provider();
    Client::builder()
        .connect_timeout(CONNECT_TIMEOUT_MAX.min(timeout * 4 / 5))
        .redirect(redirect::Policy::none())
        .user_agent("onward")
}

/// The client of [`builder`]. On a machine without CA certificates, it still works for plain HTTP.
pub fn client(timeout: Duration) -> Client {
    let client = builder(timeout).build();
    client
        .or_else(|_| builder(timeout).tls_certs_only([]).build())
        .expect("only loading the system's certificates can fail")
}

/// The innermost error, which names the cause and not the URL.
pub fn cause(error: &dyn Error) -> String {
    if let Some(source) = error.source() {
        return cause(source);
    }
    let cause = error.to_string();
    // This is how rustls describes a plain-text greeting.
    if cause.contains("InvalidContentType") {
        return "the port does not use TLS; check the scheme and the port of the URL".to_owned();
    }
    if cause.contains("UnknownIssuer") {
        return format!("{cause}; its CA is not trusted");
    }
    cause
}
