//! How servers are reached: over TCP, TLS or a Unix socket; and whose certificates are accepted.

use super::authority::pem;
use super::clock;
use super::error::Error;
use super::send::innermost;
use super::tls::use_ring;
use reqwest::{Certificate, Url};
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The certificates that a client accepts from `https://` servers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Trust {
    /// Certificates of the authorities that the system trusts.
    #[default]
    System,
    /// Only certificates of this authority, given as its certificate in PEM.
    Authority(String),
}

impl Trust {
    /// Trust in the authorities whose certificates are in a file, however that was saved.
    pub fn in_file(file: &[u8]) -> Result<Trust, Error> {
        let found = onward_formats::pem::certificates(file).map_err(|why| Error::Usage(why.to_string()))?;
        Ok(Trust::Authority(found.iter().map(pem).collect()))
    }
}

/// The kind of connection that servers need. Server lists with equal options share an HTTP client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ConnectionOptions {
    Plain,
    /// At least one server speaks TLS.
    Encrypted,
    #[cfg_attr(not(unix), expect(dead_code))]
    Socket(PathBuf),
}

impl ConnectionOptions {
    /// The options that reach all of these servers.
    pub(super) fn to(servers: &[Url]) -> Result<ConnectionOptions, Error> {
        let mut way = ConnectionOptions::Plain;
        for server in servers {
            match server.scheme() {
                "http" => {}
                "https" => way = ConnectionOptions::Encrypted,
                "unix" if servers.len() > 1 => {
                    return Err(Error::Usage(format!(
                        "Unix socket `{server}` cannot be combined with other servers"
                    )));
                }
                #[cfg(unix)]
                "unix" if server.path().starts_with('/') && server.host_str().is_none_or(str::is_empty) => {
                    use std::os::unix::ffi::OsStringExt;
                    let path = percent_encoding::percent_decode_str(server.path()).collect();
                    way = ConnectionOptions::Socket(std::ffi::OsString::from_vec(path).into());
                }
                _ => {
                    return Err(Error::Usage(format!(
                        "server `{server}` is not an `http://`, `https://` or `unix:/PATH` URL"
                    )));
                }
            }
        }
        Ok(way)
    }

    /// An HTTP client with these options. It follows no redirect where there may be a token, which a redirect could
    /// leak.
    pub(super) fn client(&self, trust: &Trust) -> Result<reqwest::Client, Error> {
        use_ring();
        let mut client = reqwest::Client::builder()
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .http1_only()
            .redirect(match self {
                ConnectionOptions::Plain => reqwest::redirect::Policy::default(),
                ConnectionOptions::Encrypted | ConnectionOptions::Socket(_) => {
                    reqwest::redirect::Policy::none()
                }
            })
            .no_proxy();
        client = match (self, trust) {
            (ConnectionOptions::Encrypted, Trust::System) => client,
            (ConnectionOptions::Encrypted, Trust::Authority(pem)) => {
                client.tls_certs_only(certificates(pem)?)
            }
            // Without this it would read the certificates of the system, and fail where there are none.
            (ConnectionOptions::Plain | ConnectionOptions::Socket(_), _) => client.tls_certs_only([]),
        };
        #[cfg(unix)]
        if let ConnectionOptions::Socket(path) = self {
            client = client.unix_socket(path.as_path());
        }
        client.build().map_err(|error| {
            let why = innermost(&error);
            Error::Usage(format!("cannot initialize the HTTP client: {why}"))
        })
    }
}

fn certificates(pem: &str) -> Result<Vec<Certificate>, Error> {
    match Certificate::from_pem_bundle(pem.as_bytes()) {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(Error::Usage(
            "invalid CA certificate: expected PEM format, starting with `-----BEGIN CERTIFICATE-----`"
                .to_owned(),
        )),
    }
}

/// Whether traffic to this server can be read on a network.
pub(super) fn is_exposed(server: &Url) -> bool {
    let host = server.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_here = host == "localhost" || address.is_ok_and(|address| address.is_loopback());
    server.scheme() == "http" && !is_here
}

/// The reason why a server is not trusted, which no retry changes, and the remedy.
pub(super) async fn distrusted(server: &Url, error: &reqwest::Error) -> Option<String> {
    use rustls::{CertificateError, InvalidMessage};
    let error = tls_error(error)?;
    if let Some(reason) = clock::explain(server, error).await {
        return Some(reason);
    }
    match error {
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => Some(
            "the server's certificate was issued by a CA that is not trusted; specify the cluster CA with \
             `--ca FILE` or ONWARD_CA, or save it with `onward login --ca-fingerprint SHA256`"
                .to_owned(),
        ),
        // The search for a path gives up if the trusted CA is from too many rotations ago.
        rustls::Error::InvalidCertificate(CertificateError::Other(why)) => Some(format!(
            "invalid server certificate: {why}; if the cluster's keys were rotated, save its new CA with \
             `onward login --ca-fingerprint SHA256`"
        )),
        rustls::Error::InvalidCertificate(why) => Some(format!("invalid server certificate: {why}")),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            Some("the server does not use TLS; connect with `http://` instead".to_owned())
        }
        _ => None,
    }
}

/// The TLS error behind `error`, if any.
pub(super) fn tls_error(error: &reqwest::Error) -> Option<&rustls::Error> {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = next {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        // An I/O error does not report the error that it wraps as its source.
        next = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => error.source(),
        };
    }
    None
}
