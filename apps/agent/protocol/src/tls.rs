//! TLS in which both sides present a certificate.
//!
//! The handshake only proves that the peer holds the key of its certificate. Callers must then check the [`Identity`] before
//! they send or trust anything. An agent is known by the fingerprint of its self-signed certificate. A server is known by the
//! CA of the members, which signs nothing that an agent ever receives.

use onward_access::MEMBER;
use onward_formats::tls::provider;
use onward_node::Stream;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::version::TLS13;
use rustls::{ClientConfig, CommonState, DistinguishedName, Error, RootCertStore, ServerConfig};
use sha2::{Digest, Sha256};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

pub const ALPN: &[u8] = b"onward-agent/1";
/// The time limit for a TCP connection and its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The SHA-256 hash of a certificate.
pub type Fingerprint = [u8; 32];

pub fn fingerprint(certificate: &[u8]) -> Fingerprint {
    Sha256::digest(certificate).into()
}

/// The certificate chain that a peer has presented.
pub struct Identity(Vec<CertificateDer<'static>>);

impl Identity {
    pub fn of(connection: &CommonState) -> io::Result<Self> {
        if connection.alpn_protocol() != Some(ALPN) {
            return Err(io::Error::other(
                "this port does not accept the agent protocol; use a server's API port (7400 by default), and the same release on agents and servers",
            ));
        }
        match connection.peer_certificates() {
            Some(chain) if !chain.is_empty() => Ok(Identity(chain.to_vec())),
            _ => Err(io::Error::other("the peer presented no certificate")),
        }
    }

    pub fn fingerprint(&self) -> Fingerprint {
        fingerprint(&self.0[0])
    }

    /// The certificate in the chain that has this fingerprint.
    pub fn find(&self, wanted: &Fingerprint) -> Option<Vec<u8>> {
        let found = self
            .0
            .iter()
            .find(|certificate| fingerprint(certificate) == *wanted);
        found.map(|certificate| certificate.to_vec())
    }

    /// Checks that the peer is a server under one of these CAs.
    pub fn verify_server(&self, cas: &[Vec<u8>]) -> Result<(), Error> {
        let mut roots = RootCertStore::empty();
        for ca in cas {
            roots.add(ca.as_slice().into())?;
        }
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
        let verifier = verifier.map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_server_cert(&self.0[0], &self.0[1..], &server_name(), &[], UnixTime::now())?;
        Ok(())
    }
}

fn server_name() -> ServerName<'static> {
    ServerName::try_from(MEMBER).expect("it is a DNS name")
}

/// Opens connections.
#[derive(Clone)]
pub struct Dialer(TlsConnector);

impl Dialer {
    pub fn new(own: Arc<dyn ResolvesClientCert>) -> Self {
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("ring supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(KeyOnly))
            .with_client_cert_resolver(own);
        // A resumed session presents no certificate.
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![ALPN.to_vec()];
        Dialer(TlsConnector::from(Arc::new(config)))
    }

    /// Connects to `host:port`.
    pub async fn connect(&self, address: &str) -> io::Result<(Stream, Identity)> {
        let connect = async {
            let stream = TcpStream::connect(address).await?;
            onward_servers_ingress::notice_loss(&stream)?;
            self.0.connect(server_name(), stream).await
        };
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, Box::pin(connect)).await;
        let stream = connected.map_err(|_| io::Error::from(ErrorKind::TimedOut))??;
        let identity = Identity::of(stream.get_ref().1)?;
        Ok((Box::new(stream), identity))
    }

    /// Connects to the agent that has this certificate.
    pub async fn connect_to_agent(&self, address: &str, key: &Fingerprint) -> io::Result<Stream> {
        let (stream, identity) = self.connect(address).await?;
        if identity.fingerprint() != *key {
            return Err(io::Error::other(format!(
                "another node is listening at {address}"
            )));
        }
        Ok(stream)
    }
}

/// The configuration for accepting connections.
pub fn server_config(own: Arc<dyn ResolvesServerCert>) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect("ring supports TLS 1.3")
        .with_client_cert_verifier(Arc::new(KeyOnly))
        .with_cert_resolver(own);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![ALPN.to_vec()];
    Arc::new(config)
}

/// Verifies the signature of the handshake, and leaves the certificate to [`Identity`].
#[derive(Debug)]
struct KeyOnly;

impl ServerCertVerifier for KeyOnly {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    onward_access::verifies_signatures!();
}

impl ClientCertVerifier for KeyOnly {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    onward_access::verifies_signatures!();
}
