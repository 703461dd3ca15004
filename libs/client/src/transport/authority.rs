//! The authority of a cluster, known by its fingerprint: its certificate comes from the server that is asked.

use super::clock;
use super::connect::tls_error;
use super::error::Error;
use super::send::innermost;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use sha2::{Digest, Sha256};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How long a server may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The certificate of the authority that vouches for `server`, in PEM, which has this fingerprint: the SHA-256 of the
/// certificate in hexadecimal, with or without colons. Nothing is sent to a server that no such authority vouches for.
pub async fn authority(server: &Url, fingerprint: &str) -> Result<String, Error> {
    if server.scheme() != "https" {
        return Err(Error::Usage(format!(
            "cannot fetch the CA certificate from `{server}`: not an `https://` URL"
        )));
    }
    let pinned = Arc::new(Pinned {
        fingerprint: parse(fingerprint)?,
        provider: onward_formats::tls::provider(),
        found: OnceLock::new(),
    });
    let tls = ClientConfig::builder_with_provider(Arc::clone(&pinned.provider))
        .with_safe_default_protocol_versions()
        .expect("ring has ciphers for each version")
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(&pinned) as Arc<dyn ServerCertVerifier>)
        .with_no_client_auth();
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .timeout(TIMEOUT)
        .build()
        .map_err(|error| Error::Usage(format!("cannot initialize the HTTP client: {error}")))?;
    let mut probe = server.clone();
    probe.set_path("/healthz");
    let asked = client.get(probe).send().await;
    match (pinned.found.get(), asked) {
        (Some(found), _) => Ok(pem(found)),
        (None, Err(error)) => {
            let why = match tls_error(&error) {
                Some(rustls::Error::General(why)) => Some(why.clone()),
                Some(error) => clock::explain(server, error).await,
                None => None,
            };
            Err(match why {
                Some(why) => Error::Usage(format!("{}: {why}", server.as_str().trim_end_matches('/'))),
                None => Error::no_server(&format!("{server}: {}", innermost(&error))),
            })
        }
        (None, Ok(_)) => Err(Error::Unreachable(format!(
            "{server} did not present a certificate"
        ))),
    }
}

fn parse(fingerprint: &str) -> Result<[u8; 32], Error> {
    let digits: Vec<u32> = fingerprint
        .chars()
        .filter(|c| *c != ':')
        .map_while(|c| c.to_digit(16))
        .collect();
    let bytes: Vec<u8> = digits
        .chunks(2)
        .map(|pair| pair.iter().fold(0, |byte, digit| byte * 16 + *digit as u8))
        .collect();
    let complete = digits.len() == fingerprint.chars().filter(|c| *c != ':').count();
    let bytes = <[u8; 32]>::try_from(bytes).ok().filter(|_| complete);
    bytes.ok_or_else(|| {
        Error::Usage(format!(
            "`{fingerprint}` is not a valid fingerprint: expected a SHA-256 hash (64 hexadecimal digits)"
        ))
    })
}

pub(super) fn pem(certificate: &CertificateDer<'_>) -> String {
    let text = STANDARD.encode(certificate);
    let mut pem = "-----BEGIN CERTIFICATE-----\n".to_owned();
    for line in text.as_bytes().chunks(64) {
        pem.push_str(&String::from_utf8_lossy(line));
        pem.push('\n');
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}

/// Accepts what one authority vouches for, and keeps its certificate.
#[derive(Debug)]
struct Pinned {
    fingerprint: [u8; 32],
    provider: Arc<CryptoProvider>,
    found: OnceLock<CertificateDer<'static>>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_it = |shown: &&CertificateDer<'_>| Sha256::digest(shown)[..] == self.fingerprint;
        let Some(authority) = intermediates.iter().find(is_it) else {
            let wrong = "the server's certificate was not issued by the CA with this fingerprint; if the server \
                 uses a custom certificate (`http.certificate`) for this host name, connect by IP address \
                 instead";
            return Err(rustls::Error::General(wrong.to_owned()));
        };
        let authority = authority.clone().into_owned();
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone())?;
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&self.provider))
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?;
        let verified =
            verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)?;
        self.found.get_or_init(|| authority);
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
