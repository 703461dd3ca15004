//! TLS configuration: between members, and between the API and its clients.

use crate::certificate_files::{CertificateFiles, FilesOrOwn};
use crate::certificates::{CertificateError, Purpose, Renewed, provider};
use crate::chain::Validity;
use crate::trust::Trust;
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, DnsName, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::version::TLS13;
use rustls::{ClientConfig, DistinguishedName, Error, ServerConfig};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use webpki::EndEntityCert;

/// The name in the certificates of all members: each may take the place of any other.
pub const MEMBER: &str = "member.onward";

/// TLS between members. Both sides present a certificate, so that a stranger does not get past the handshake.
pub struct MemberTls {
    pub client: Arc<ClientConfig>,
    pub server: Arc<ServerConfig>,
    /// The name that the certificate of every member has.
    pub name: ServerName<'static>,
}

/// A valid client certificate of the cluster CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The name of its token.
    pub name: String,
    /// When it was issued, in seconds since 1970; 0 if unknown.
    pub issued_s: u64,
}

/// TLS between the API and its clients.
#[derive(Clone)]
pub struct ApiTls {
    pub server: Arc<ServerConfig>,
    clients: Arc<Trust>,
    /// Changes when certificates that were accepted before are void.
    pub ended: watch::Receiver<u64>,
    /// Names that the server's own certificate covers from the next connection on.
    pub further_names: onward_node::Live<Vec<String>>,
}

impl MemberTls {
    /// # Errors
    /// If no certificate can be issued.
    pub(crate) fn new(trust: &Arc<Trust>) -> Result<Self, CertificateError> {
        let name = DnsName::try_from(MEMBER).expect("is a DNS name");
        let own = Renewed::new(trust.clone(), vec![MEMBER.to_owned()], Purpose::Member)?;
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(trust.clone())
            .with_client_cert_resolver(own.clone());
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(trust.clone())
            .with_cert_resolver(own);
        // A resumed session presents no certificate, and the original one may have been retired since.
        client.resumption = Resumption::disabled();
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(MemberTls {
            client: Arc::new(client),
            server: Arc::new(server),
            name: ServerName::DnsName(name),
        })
    }
}

impl ApiTls {
    /// # Errors
    /// If one of the names is neither a DNS name nor an IP address.
    pub(crate) fn new(
        trust: &Arc<Trust>,
        ended: watch::Receiver<u64>,
        names: Vec<String>,
        files: Option<Arc<CertificateFiles>>,
    ) -> Result<Self, CertificateError> {
        let addresses = names.iter().filter_map(|name| name.parse().ok());
        let addresses = addresses.map(|address: IpAddr| address.into()).collect();
        let own = Renewed::new(trust.clone(), names, Purpose::Server)?;
        let further_names = own.further_names.clone();
        let shown: Arc<dyn ResolvesServerCert> = match files {
            Some(files) => Arc::new(FilesOrOwn {
                files,
                own,
                addresses,
            }),
            None => own,
        };
        let any_client = AnyClient {
            hints: trust.signs().roots()?.subjects(),
        };
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(any_client))
            .with_cert_resolver(shown);
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(ApiTls {
            server: Arc::new(server),
            clients: trust.clone(),
            ended,
            further_names,
        })
    }
}

impl ApiTls {
    /// The name in the certificate that a client showed; `None` if it is not a valid one of this cluster.
    pub fn client_of(&self, chain: &[CertificateDer<'_>]) -> Option<ClientCertificate> {
        let (certificate, between) = chain.split_first()?;
        let verified = self
            .clients
            .verify_client_cert(certificate, between, UnixTime::now());
        if let Err(error) = verified {
            tracing::debug!(%error, "rejected a client certificate");
            return None;
        }
        let Validity { begins, ends } = Validity::of(certificate)?;
        let certificate = EndEntityCert::try_from(certificate).ok()?;
        Some(ClientCertificate {
            name: certificate.valid_dns_names().next()?.to_owned(),
            // It is backdated by its lifetime, but not to before 1970.
            issued_s: match begins.as_secs() {
                0 => 0,
                begins => begins.midpoint(ends.as_secs()),
            },
        })
    }
}

/// Admits clients with any certificate or none, so that the API can tell them what is wrong with it, which a handshake
/// cannot. [`ApiTls::client_of`] verifies it.
#[derive(Debug)]
struct AnyClient {
    /// The authority at the start of the server. Browsers that have no certificate of it do not ask their users for one.
    hints: Vec<DistinguishedName>,
}

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    crate::verifies_signatures!();
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use std::io;
    use tokio_rustls::{TlsAcceptor, TlsConnector, server};

    type Connected = server::TlsStream<tokio::io::DuplexStream>;

    /// Runs a handshake between two ends; returns the server's side of it.
    pub(crate) async fn connect(
        client: Arc<ClientConfig>,
        name: ServerName<'static>,
        server: Arc<ServerConfig>,
    ) -> io::Result<Connected> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let connecting = TlsConnector::from(client).connect(name, near);
        let (connected, accepted) = tokio::join!(connecting, TlsAcceptor::from(server).accept(far));
        connected.and(accepted)
    }
}

#[cfg(test)]
mod tests {
    use super::testing::connect;
    use super::*;
    use crate::certificates::client_verifier;
    use crate::key_ring::KeyRing;
    use crate::keys::Keys;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::pki_types::pem::PemObject;
    use std::collections::BTreeSet;
    use std::time::Duration;

    #[tokio::test]
    async fn members_of_one_cluster_accept_each_other_and_nobody_else() {
        let [ours, theirs] = [(); 2].map(|()| Keys::new().expect("are made"));
        let ring = |keys: &Keys| KeyRing::fixed(keys.clone()).expect("are whole");
        let member = |keys: &Keys| ring(keys).member_tls().expect("is issued");
        let (one, other) = (member(&ours), member(&ours));
        connect(one.client.clone(), one.name.clone(), other.server.clone())
            .await
            .expect("both are members");
        let stranger = member(&theirs);
        let refused = connect(stranger.client, stranger.name, one.server.clone()).await;
        assert!(refused.is_err());
        let refused = connect(one.client, one.name.clone(), stranger.server).await;
        assert!(refused.is_err());
        // A client that trusts the authority, and has no certificate itself.
        let client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("has versions")
            .with_root_certificates(ours.members.roots().expect("has a root"))
            .with_no_client_auth();
        let refused = connect(Arc::new(client), one.name, one.server).await;
        assert!(refused.is_err());
    }

    #[tokio::test]
    async fn the_api_is_told_who_a_client_is() {
        let [ours, theirs] = [(); 2].map(|()| Keys::new().expect("are made"));
        let names = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
        let ring = KeyRing::fixed(ours.clone()).expect("are whole");
        let api = ring.api_tls(names, None).expect("is issued");
        for (keys, expected) in [(&ours, Some("ann")), (&theirs, None)] {
            for host in ["127.0.0.1", "localhost"] {
                let before = UnixTime::now().as_secs();
                let pair = keys
                    .client_certificate("ann", Duration::from_secs(3600))
                    .expect("is issued");
                let certificate = CertificateDer::from_pem_slice(pair.as_bytes()).expect("is one");
                let key = PrivateKeyDer::from_pem_slice(pair.as_bytes()).expect("is one");
                let client = ClientConfig::builder_with_provider(provider())
                    .with_safe_default_protocol_versions()
                    .expect("has versions")
                    .with_root_certificates(ours.api.roots().expect("has a root"))
                    .with_client_auth_cert(vec![certificate], key)
                    .expect("belong together");
                let host = ServerName::try_from(host).expect("is a name");
                let connected = connect(Arc::new(client), host, api.server.clone())
                    .await
                    .expect("anybody may connect");
                let chain = connected.get_ref().1.peer_certificates().expect("shows one");
                let client = api.client_of(chain);
                assert_eq!(client.as_ref().map(|it| it.name.as_str()), expected);
                let issued = before..=UnixTime::now().as_secs();
                assert!(client.is_none_or(|it| issued.contains(&it.issued_s)));
            }
        }
    }

    #[tokio::test]
    async fn clients_of_a_former_authority_accept_the_ones_after_it() {
        let first = Keys::new().expect("are made");
        let last = first.successor(12).and_then(|second| second.successor(13));
        let last = Keys::from_text(&last.expect("are made").to_text()).expect("are whole");
        let ring = KeyRing::fixed(last).expect("are whole");
        let api = ring
            .api_tls(vec!["localhost".to_owned()], None)
            .expect("is issued");
        for (keys, expected) in [(first, true), (Keys::new().expect("are made"), false)] {
            let client = ClientConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()
                .expect("has versions")
                .with_root_certificates(keys.api.roots().expect("has a root"))
                .with_no_client_auth();
            let host = ServerName::try_from("localhost").expect("is a name");
            let connected = connect(Arc::new(client), host, api.server.clone()).await;
            assert_eq!(connected.is_ok(), expected);
        }
    }

    /// Certificates are valid for whole seconds.
    #[tokio::test]
    async fn no_connection_fails_while_certificates_are_renewed() {
        let keys = Keys::new().expect("are made");
        let life = Duration::from_secs(3);
        let trust = Arc::new(Trust::new(&keys.members).expect("is an authority"));
        let own = Renewed::with_life(trust, vec![MEMBER.to_owned()], Purpose::Member, life);
        let (own, roots) = (own.expect("is issued"), keys.members.roots().expect("has a root"));
        let client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("is known")
            .with_root_certificates(roots.clone())
            .with_client_cert_resolver(own.clone());
        let server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("is known")
            .with_client_cert_verifier(client_verifier(roots).expect("has a root"))
            .with_cert_resolver(own);
        let (client, server) = (Arc::new(client), Arc::new(server));
        let mut shown = BTreeSet::new();
        while shown.len() < 3 {
            let name = ServerName::try_from(MEMBER).expect("is a name");
            let connected = connect(client.clone(), name, server.clone()).await;
            let connected = connected.expect("both are members");
            let chain = connected.get_ref().1.peer_certificates().expect("shows one");
            shown.insert(chain[0].to_vec());
        }
    }
}
