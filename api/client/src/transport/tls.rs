//! The crypto provider, and CA certificates in files. The client accepts the same encodings as the server: PEM or DER,
//! with Windows line endings, in UTF-16, or indented.

use encoding_rs::UTF_8;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Installs ring as the crypto provider of this process, unless it already has one.
pub(super) fn use_ring() {
    let _ = default_provider().install_default();
}

/// Why there is no certificate in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotInFile {
    #[error("the file is empty")]
    Nothing,
    #[error("there is no certificate in it, which begins with `-----BEGIN CERTIFICATE-----`")]
    Certificate,
    #[error(
        "part of it is missing or was changed: what is between its lines `-----BEGIN` and `-----END` does not decode"
    )]
    Damaged,
    #[error(
        "it is a request for a certificate, not a certificate: name the file that the authority answered with"
    )]
    Request,
    #[error("it has a private key and no certificate: are the two files in each other's place?")]
    KeyAlone,
    #[error(
        "it is in a form that wraps certificates (PKCS #7 or #12): `openssl pkcs7 -print_certs -in FILE -out NEW`, or \
         `openssl pkcs12 -nodes -in FILE -out NEW`, takes them out"
    )]
    Wrapped,
}

/// The file as plain PEM: unindented, and with each `-----BEGIN` and `-----END` marker on its own line.
///
/// Files that lack a final newline and are joined by `cat` have two markers on one line, possibly with a byte order mark
/// between them. Some programs store a whole file in one line, with spaces or a literal `\n` for each newline.
fn plain(file: &[u8]) -> String {
    let (text, _, _) = UTF_8.decode(file);
    let text = text.replace("\\n", "\n");
    let mut lines = Vec::new();
    let mut is_in_block = false;
    for mut rest in text.split(['\n', '\r', '\u{feff}']).map(str::trim) {
        while !rest.is_empty() {
            let length = if rest.starts_with("-----BEGIN ") || rest.starts_with("-----END ") {
                is_in_block = rest.starts_with("-----BEGIN ");
                rest[5..].find("-----").map(|at| at + 10)
            } else if is_in_block {
                rest.find("-----END ")
            } else {
                // A marker within other text is prose, or is commented out.
                None
            };
            let (line, tail) = rest.split_at(length.unwrap_or(rest.len()));
            lines.push(line.trim_end());
            rest = tail.trim_start();
        }
    }
    lines.join("\n")
}

/// The labels of the PEM blocks in a text.
fn labels(text: &str) -> impl Iterator<Item = &str> {
    let begins = text.lines().filter_map(|line| line.strip_prefix("-----BEGIN "));
    begins.map(|label| label.trim_end_matches('-'))
}

/// Whether the file starts like all DER that is relevant here: with a sequence of some length.
fn is_der(file: &[u8]) -> bool {
    matches!(file, [0x30, 0x81..=0x84, ..])
}

/// The private key in a DER file, if it is one. PKCS #12 files start like a key.
fn key_in_der(file: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let key = PrivateKeyDer::try_from(file).ok()?.clone_key();
    let loaded = default_provider().key_provider.load_private_key(key.clone_key());
    loaded.is_ok().then_some(key)
}

/// All certificates in a file, in its order.
///
/// # Errors
/// Where there is none, with what is there instead.
pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, NotInFile> {
    if is_der(file) {
        let certificate = CertificateDer::from(file.to_vec());
        return match webpki::EndEntityCert::try_from(&certificate) {
            Ok(_) => Ok(vec![certificate]),
            Err(_) if key_in_der(file).is_some() => Err(NotInFile::KeyAlone),
            Err(_) => Err(NotInFile::Wrapped),
        };
    }
    let text = plain(file);
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|_| NotInFile::Damaged)?;
    if !found.is_empty() {
        return Ok(found);
    }
    let is = |part: &str| labels(&text).any(|label| label.contains(part));
    Err(if text.trim().is_empty() {
        NotInFile::Nothing
    } else if is("CERTIFICATE REQUEST") {
        NotInFile::Request
    } else if is("PRIVATE KEY") {
        NotInFile::KeyAlone
    } else if is("PKCS7") {
        NotInFile::Wrapped
    } else {
        NotInFile::Certificate
    })
}
