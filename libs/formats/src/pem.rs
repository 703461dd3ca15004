//! Certificates and private keys in files, as people save them: in PEM or DER, with Windows line ends, in UTF-16,
//! indented. Errors name other content by its kind, and never print it.

use encoding_rs::UTF_8;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Why there is no certificate, or no private key, in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotInFile {
    #[error("the file is empty")]
    Nothing,
    #[error("no certificate found; expected a `-----BEGIN CERTIFICATE-----` block")]
    Certificate,
    #[error("no private key found; expected a `-----BEGIN PRIVATE KEY-----` block")]
    Key,
    #[error("invalid PEM: the data between `-----BEGIN` and `-----END` is truncated or corrupt")]
    Damaged,
    #[error(
        "expected a certificate, found a certificate signing request (CSR); use the certificate that the \
         CA issued"
    )]
    Request,
    #[error("expected a certificate, found a private key; are the certificate and key files swapped?")]
    KeyAlone,
    #[error("expected a private key, found a certificate; are the certificate and key files swapped?")]
    CertificateAlone,
    #[error("expected a private key, found a public key")]
    PublicKey,
    #[error(
        "encrypted private keys are not supported; remove the passphrase with `openssl pkey -in FILE -out \
         NEW`"
    )]
    Passphrase,
    #[error("expected a TLS private key, found an OpenSSH key")]
    OpenSsh,
    #[error(
        "PKCS #7 and PKCS #12 files are not supported; convert the file to PEM with `openssl pkcs7 \
         -print_certs -in FILE -out NEW` or `openssl pkcs12 -nodes -in FILE -out NEW`"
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
    let loaded = crate::tls::provider()
        .key_provider
        .load_private_key(key.clone_key());
    loaded.is_ok().then_some(key)
}

/// All certificates in a file, in its order.
///
/// # Errors
/// Where there is none, with what is there instead.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, NotInFile> {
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

/// The first private key in a file.
pub fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, NotInFile> {
    if is_der(file) {
        return key_in_der(file).ok_or_else(|| match certificates(file) {
            Ok(_) => NotInFile::CertificateAlone,
            Err(_) => NotInFile::Wrapped,
        });
    }
    let text = plain(file);
    let is = |part: &str| labels(&text).any(|label| label.contains(part));
    // The older format marks encryption in a header line.
    if is("ENCRYPTED PRIVATE KEY") || text.contains("\nProc-Type: 4,ENCRYPTED") {
        return Err(NotInFile::Passphrase);
    }
    if is("OPENSSH PRIVATE KEY") {
        return Err(NotInFile::OpenSsh);
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
        if text.trim().is_empty() {
            NotInFile::Nothing
        } else if is("PRIVATE KEY") {
            NotInFile::Damaged
        } else if is("PUBLIC KEY") {
            NotInFile::PublicKey
        } else if is("CERTIFICATE") {
            NotInFile::CertificateAlone
        } else {
            NotInFile::Key
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};

    /// A certificate and its key.
    fn pair() -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().expect("is made");
        let params = CertificateParams::new(vec!["onward.example".to_owned()]).expect("a name");
        (params.self_signed(&key).expect("is signed"), key)
    }

    /// A text as programs and people save it.
    fn saved(text: &str) -> Vec<Vec<u8>> {
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        vec![
            text.into(),
            text.replace('\n', "\r\n").into(),
            text.replace('\n', "\r").into(),
            text.replace('\n', "\\n").into(),
            text.replace('\n', "\n    ").into(),
            text.replace('\n', " \n").into(),
            text.replace('\n', " ").into(),
            text.trim_end().into(),
            format!("\u{feff}{text}").into(),
            [b"\xff\xfe".to_vec(), utf16(&text.replace('\n', "\r\n"))].concat(),
            format!("Bag Attributes\n    friendlyName: onward\nsubject=CN = onward\n{text}").into(),
        ]
    }

    #[test]
    fn files_are_read_however_they_were_saved() {
        let (certificate, key) = pair();
        let (pem, secret) = (certificate.pem(), key.serialize_pem());
        let ders = [certificate.der().to_vec()];
        for file in saved(&pem).iter().chain(&ders) {
            let found = certificates(file);
            assert_eq!(
                found,
                Ok(vec![certificate.der().clone()]),
                "{}",
                file.escape_ascii()
            );
        }
        let ders = [key.serialize_der()];
        for file in saved(&secret).iter().chain(&ders) {
            let found = private_key(file).expect("is found");
            assert_eq!(found.secret_der(), key.serialize_der());
        }
        let both = secret + &pem;
        assert!(private_key(both.as_bytes()).is_ok() && certificates(both.as_bytes()).is_ok());
    }

    #[test]
    fn joined_files_lose_no_certificate() {
        let ((first, key), (second, _)) = (pair(), pair());
        let both = Ok(vec![first.der().clone(), second.der().clone()]);
        let prose = "\nCopy from -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----.\n";
        for joint in [
            "",
            " ",
            "\r\n",
            "\u{feff}",
            "\n\u{feff}",
            "subject=CN = CA\n",
            prose,
        ] {
            let parts = [first.pem(), second.pem(), key.serialize_pem()];
            let file = parts.each_ref().map(|part| part.trim_end()).join(joint);
            assert_eq!(certificates(file.as_bytes()), both, "{joint:?}");
            assert!(private_key(file.as_bytes()).is_ok(), "{joint:?}");
        }
        let commented_out = format!("{}#{}", first.pem(), second.pem());
        assert_eq!(
            certificates(commented_out.as_bytes()),
            Ok(vec![first.der().clone()])
        );
    }

    #[test]
    fn what_is_something_else_is_named() {
        let (certificate, key) = pair();
        let (pem, secret) = (certificate.pem(), key.serialize_pem());
        let block = |label: &str, first: &str| {
            format!("-----BEGIN {label}-----\n{first}MIIB\n-----END {label}-----\n").into_bytes()
        };
        let bytes = |text: &str| text.as_bytes().to_vec();
        for (file, found) in [
            (Vec::new(), NotInFile::Nothing),
            (bytes("not a certificate"), NotInFile::Certificate),
            (bytes(&pem[..pem.len() / 2]), NotInFile::Damaged),
            (bytes(&pem.replacen('M', "?", 1)), NotInFile::Damaged),
            (block("CERTIFICATE REQUEST", ""), NotInFile::Request),
            (block("NEW CERTIFICATE REQUEST", ""), NotInFile::Request),
            (block("PKCS7", ""), NotInFile::Wrapped),
            (bytes(&secret), NotInFile::KeyAlone),
            (key.serialize_der(), NotInFile::KeyAlone),
            (
                b"\x30\x82\x01\x00\x02\x01\x03\x30 as PKCS #12 begins".to_vec(),
                NotInFile::Wrapped,
            ),
        ] {
            assert_eq!(certificates(&file), Err(found));
        }
        for (file, found) in [
            (Vec::new(), NotInFile::Nothing),
            (bytes("not a key"), NotInFile::Key),
            (bytes(&secret[..secret.len() / 2]), NotInFile::Damaged),
            (block("ENCRYPTED PRIVATE KEY", ""), NotInFile::Passphrase),
            (
                block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\n\n"),
                NotInFile::Passphrase,
            ),
            (block("OPENSSH PRIVATE KEY", ""), NotInFile::OpenSsh),
            (block("PUBLIC KEY", ""), NotInFile::PublicKey),
            (bytes(&pem), NotInFile::CertificateAlone),
            (certificate.der().to_vec(), NotInFile::CertificateAlone),
        ] {
            assert_eq!(private_key(&file).err(), Some(found));
        }
    }
}
