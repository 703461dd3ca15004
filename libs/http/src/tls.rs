//! TLS for services that have a private CA or require a client certificate.

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, Error, RootCertStore};
use std::sync::Arc;

/// As `kubectl` does, this also accepts a server that presents one of the CA certificates itself. webpki alone rejects that.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    webpki: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.trusted.iter().any(|trusted| trusted[..] == certificate[..]) {
            return Ok(ServerCertVerified::assertion());
        }
        self.webpki
            .verify_server_cert(certificate, intermediates, name, ocsp, now)
    }

    onward_formats::verifies_signatures!();
}

fn certificates(what: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    onward_formats::pem::certificates(pem.as_bytes()).map_err(|error| format!("{what}: {error}"))
}

/// `identity` is a client certificate with its private key. Both arguments are in PEM format. Without `ca`, the system's
/// CAs apply.
pub fn config(ca: Option<&str>, identity: Option<&str>) -> Result<ClientConfig, String> {
    let trusted = match ca {
        Some(ca) => certificates("CA", ca)?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let webpki =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), onward_formats::tls::provider()).build();
    let webpki = webpki.map_err(|_| "no valid CA certificate was found")?;
    let builder = onward_formats::tls::client()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { trusted, webpki }));
    let Some(identity) = identity else {
        return Ok(builder.with_no_client_auth());
    };
    let key = PrivateKeyDer::from_pem_slice(identity.as_bytes())
        .map_err(|_| "the client key is not in PEM format")?;
    builder
        .with_client_auth_cert(certificates("client certificate", identity)?, key)
        .map_err(|error| error.to_string())
}
