//! TLS as ZEO's clients have it: it begins with the first byte, and a client may have to show a certificate.

use onward_access::{CertificateFiles, FilesError, certificates_in};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;

/// Why TLS is not served.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{}: {error}", path.display())]
    Read { path: PathBuf, error: io::Error },
    #[error("{}: no PEM certificate found", path.display())]
    Empty { path: PathBuf },
    #[error(transparent)]
    Own(#[from] FilesError),
}

/// The server's TLS configuration.
pub struct Tls {
    pub acceptor: TlsAcceptor,
    /// Its own certificate, which may be renewed while it runs.
    pub files: Arc<CertificateFiles>,
}

/// TLS with this certificate and key, for clients that `clients` knows; without it, for any.
pub fn server(certificate: &Path, key: &Path, clients: Option<&Path>) -> Result<Tls, TlsError> {
    let files = CertificateFiles::open(certificate.to_owned(), key.to_owned())?;
    let builder = onward_formats::tls::server();
    let builder = match clients {
        Some(clients) => {
            builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(certificates(clients)?)))
        }
        None => builder.with_no_client_auth(),
    };
    let server = builder.with_cert_resolver(Arc::clone(&files) as _);
    Ok(Tls {
        acceptor: Arc::new(server).into(),
        files,
    })
}

/// The certificates in a file, or in all files of a folder, as OpenSSL takes them.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = |error| TlsError::Read {
        path: path.to_owned(),
        error,
    };
    let files = match path.is_dir() {
        true => {
            let entries = std::fs::read_dir(path).map_err(read)?;
            let files: io::Result<Vec<_>> = entries.map(|entry| Ok(entry?.path())).collect();
            files.map_err(read)?
        }
        false => vec![path.to_owned()],
    };
    let mut found = Vec::new();
    for file in files.iter().filter(|file| !file.is_dir()) {
        let text = std::fs::read(file).map_err(read)?;
        found.extend(certificates_in(&text).into_iter().flatten());
    }
    match found.is_empty() {
        true => Err(TlsError::Empty {
            path: path.to_owned(),
        }),
        false => Ok(found),
    }
}

/// Accepts a client that shows one of these certificates, or one issued by an authority among them. The former are
/// often self-signed, which the usual rules refuse.
#[derive(Debug)]
struct ClientVerifier {
    certificates: Vec<CertificateDer<'static>>,
    issued: Option<Arc<dyn ClientCertVerifier>>,
}

impl ClientVerifier {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        ClientVerifier {
            issued: WebPkiClientVerifier::builder_with_provider(
                roots.into(),
                onward_formats::tls::provider(),
            )
            .build()
            .ok(),
            certificates,
        }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.certificates.iter().any(|known| known == certificate) {
            return Ok(ClientCertVerified::assertion());
        }
        match &self.issued {
            Some(issued) => issued.verify_client_cert(certificate, between, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    onward_access::verifies_signatures!();
}
