//! HTTPS: handshakes, the answers to an authority's challenges, and what keeps clients to TLS.

use crate::Ingress;
use crate::answer::Body;
use http::uri::Authority;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use onward_access::{ACME_TLS, SiteCertificates, challenge_certificate, presenting};
use onward_node::{Address, BoxFuture, Listener};
use onward_statemachine::certificates::Challenge;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::server::{Acceptor, ResolvesServerCertUsingSni};
use rustls::sign::CertifiedKey;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// Where an authority asks for the answer to HTTP-01 (RFC 8555, section 8.3).
pub(crate) const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// The certificates that an ingress presents.
pub trait Certificates: Send + Sync + 'static {
    /// `is_served` tells whether an app has the host.
    fn for_host<'a>(
        &'a self,
        host: &'a str,
        is_served: &'a (dyn Fn() -> bool + Sync),
    ) -> BoxFuture<'a, Option<Arc<CertifiedKey>>>;

    /// The pending ACME challenge for a host.
    fn challenge<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Option<Challenge>>;
}

impl Certificates for SiteCertificates {
    fn for_host<'a>(
        &'a self,
        host: &'a str,
        is_served: &'a (dyn Fn() -> bool + Sync),
    ) -> BoxFuture<'a, Option<Arc<CertifiedKey>>> {
        Box::pin(SiteCertificates::for_host(self, host, is_served))
    }

    fn challenge<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Option<Challenge>> {
        Box::pin(SiteCertificates::challenge(self, host))
    }
}

pub(crate) struct Https {
    pub(crate) listener: Listener<TcpListener>,
    certificates: Arc<dyn Certificates>,
    /// Without a certificate, which each handshake adds.
    config: ServerConfig,
}

impl Ingress {
    /// Has [`Ingress::serve`] take clients of this listener too, with TLS.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn enable_tls(
        &self,
        listener: Listener<TcpListener>,
        certificates: Arc<dyn Certificates>,
    ) -> Result<(), rustls::Error> {
        let mut config = ServerConfig::builder_with_provider(onward_formats::tls::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        config.ticketer = ring::Ticketer::new()?;
        self.shared.https.get_or_init(|| Https {
            listener,
            certificates,
            config,
        });
        Ok(())
    }

    /// Where it listens for TLS, now and later.
    pub fn tls_listens(&self) -> Option<Address> {
        Some(self.shared.https.get()?.listener.address())
    }

    /// Where it listens for TLS now.
    pub fn tls_address(&self) -> Option<SocketAddr> {
        *self.tls_listens()?.get()
    }

    /// The connection of a client; `None` for that of an authority, which ends with its handshake.
    pub(crate) async fn accept_tls(
        &self,
        https: &Https,
        stream: TcpStream,
    ) -> io::Result<Option<TlsStream<TcpStream>>> {
        let begun = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let hello = begun.client_hello();
        let host = hello
            .server_name()
            .unwrap_or_default()
            .trim_end_matches('.')
            .to_owned();
        let is_challenge = hello.alpn().is_some_and(|offered| offered.eq([ACME_TLS]));
        let certificate = if is_challenge {
            let challenge = https.certificates.challenge(&host).await;
            challenge.and_then(|challenge| challenge_certificate(&host, &challenge))
        } else {
            https.certificates.for_host(&host, &|| self.serves(&host)).await
        };
        let mut config = presenting(&https.config, certificate.ok_or(io::ErrorKind::NotFound)?);
        if !is_challenge {
            return begun.into_stream(Arc::new(config)).await.map(Some);
        }
        config.alpn_protocols = vec![ACME_TLS.to_vec()];
        begun
            .into_stream(Arc::new(config))
            .await?
            .shutdown()
            .await
            .map(|()| None)
    }

    /// Whether an app has a host.
    fn serves(&self, host: &str) -> bool {
        let is_known = || self.shared.table.borrow().has_host(host);
        is_known() || {
            self.refresh();
            is_known()
        }
    }

    /// The answer to a challenge of the site's; any other is the app's, which may order certificates itself.
    pub(crate) async fn answer_challenge(&self, host: &str, token: &str) -> Option<Response<Body>> {
        let challenge = self.shared.https.get()?.certificates.challenge(host).await?;
        (challenge.token == token).then(|| Response::new(Body::Left(Full::from(challenge.answer))))
    }

    /// Sends the client of a prepared request to the same place with TLS. 308 keeps method and body.
    pub(crate) fn redirect<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let asked = Authority::try_from(request.headers().get(header::HOST)?.as_bytes()).ok()?;
        // A client that names no port has come by 80, and so finds HTTPS at 443.
        let port = asked.port().and(self.tls_address()).map(|address| address.port());
        let port = port
            .filter(|port| *port != 443)
            .map_or(String::new(), |port| format!(":{port}"));
        let location =
            HeaderValue::try_from(format!("https://{}{port}{}", asked.host(), request.uri())).ok()?;
        let mut response = Response::new(Body::Left(Full::default()));
        *response.status_mut() = StatusCode::PERMANENT_REDIRECT;
        response.headers_mut().insert(header::LOCATION, location);
        Some(response)
    }
}
