//! Trust in one authority of the cluster, which may get a successor while the server runs.

use crate::certificates::{Authority, CertificateError, provider};
use crate::wrong_clock::naming_the_clock;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DistinguishedName, Error, RootCertStore};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

/// Verifies peer certificates against the currently trusted authorities, and signs this server's own.
pub(crate) struct Trust(RwLock<Now>);

#[derive(Clone)]
struct Now {
    signs: Arc<Authority>,
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<dyn ServerCertVerifier>,
}

impl Now {
    fn new(signs: Arc<Authority>, trusted: &[Arc<Authority>]) -> Result<Self, CertificateError> {
        let mut roots = RootCertStore::empty();
        for authority in trusted {
            roots.add(authority.certificate())?;
        }
        let roots = Arc::new(roots);
        let failed = |error: &dyn fmt::Display| Error::General(error.to_string());
        Ok(Now {
            signs,
            clients: WebPkiClientVerifier::builder_with_provider(roots.clone(), provider())
                .build()
                .map_err(|error| failed(&error))?,
            servers: WebPkiServerVerifier::builder_with_provider(roots, provider())
                .build()
                .map_err(|error| failed(&error))?,
        })
    }
}

impl Trust {
    /// Trust in this authority alone.
    pub(crate) fn new(authority: &Arc<Authority>) -> Result<Self, CertificateError> {
        let now = Now::new(authority.clone(), std::slice::from_ref(authority))?;
        Ok(Trust(RwLock::new(now)))
    }

    /// From now on, `signs` signs the certificates of this server, and those of `trusted` are accepted.
    pub(crate) fn set(
        &self,
        signs: Arc<Authority>,
        trusted: &[Arc<Authority>],
    ) -> Result<(), CertificateError> {
        let now = Now::new(signs, trusted)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = now;
        Ok(())
    }

    /// The authority that signs the certificates of this server.
    pub(crate) fn signs(&self) -> Arc<Authority> {
        self.now().signs
    }

    fn now(&self) -> Now {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Trust").field(&self.signs().fingerprint()).finish()
    }
}

impl ClientCertVerifier for Trust {
    /// No hints: they would make browsers ask for a certificate of an authority that may be retired by then.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.now().clients.verify_client_cert(certificate, between, now)
    }

    crate::verifies_signatures!();
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.now()
            .servers
            .verify_server_cert(certificate, between, name, ocsp, now)
            .map_err(naming_the_clock)
    }

    crate::verifies_signatures!();
}
