//! The authorities of a cluster, and the certificates that they sign.

use crate::leaf::Leaf;
use crate::trust::Trust;
pub(crate) use onward_formats::tls::provider;
use onward_node::Live;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, SignatureScheme};
use sha2::{Digest, Sha256};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::parse_x509_certificate;

/// How long clients that trust an authority accept its successor.
pub const VOUCHED_FOR: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// rustls follows no more intermediate certificates.
const VOUCHERS_MAX: usize = 6;
/// How long the certificate of a server is valid. It is renewed when two thirds of that are over.
pub(crate) const LIFE: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// Why a certificate cannot be made or used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error(transparent)]
    Make(#[from] rcgen::Error),
    #[error(transparent)]
    Use(#[from] rustls::Error),
    #[error("expected a certificate (`BEGIN CERTIFICATE`) followed by its private key (`BEGIN PRIVATE KEY`)")]
    Incomplete,
    #[error("the private key does not match the certificate")]
    Mismatch,
    #[error("invalid certificate name `{0}`: expected a DNS name (letters, digits, `-` and `.`)")]
    Name(String),
}

/// The role that a certificate proves for its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A server, to its clients.
    Server,
    /// A client, to its server.
    Client,
    /// Both, as members are to each other.
    Member,
}

impl Purpose {
    fn usages(self) -> Vec<ExtendedKeyUsagePurpose> {
        match self {
            Purpose::Server => vec![ExtendedKeyUsagePurpose::ServerAuth],
            Purpose::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
            Purpose::Member => vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ],
        }
    }
}

/// An authority with its private key.
pub(crate) struct Authority {
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    name: String,
    issuer: Issuer<'static, KeyPair>,
    /// Its cross-certificates from earlier authorities, as PEM: clients that trust one of those accept it for a while.
    vouchers: String,
}

const KEY_BEGINS: &str = "-----BEGIN PRIVATE KEY-----";
const CERTIFICATE_BEGINS: &str = "-----BEGIN CERTIFICATE-----";
const CERTIFICATE_ENDS: &str = "-----END CERTIFICATE-----\n";

/// Limits a certificate to `life` before and after a time, since the clocks of two machines may differ.
fn limit(params: &mut CertificateParams, now: SystemTime, life: Duration) {
    let epoch = date_time_ymd(1970, 1, 1);
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    params.not_before = epoch + now.saturating_sub(life);
    params.not_after = epoch + now + life;
}

/// The name includes part of the key, so that a program that trusts several clusters can tell them apart.
fn name_for(role: &str, key: &KeyPair) -> String {
    let digest = hex(&Sha256::digest(key.public_key_raw()));
    format!("Onward {role} {}", &digest[..16])
}

fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let name = parsed.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}

fn has_expired(certificate: &[u8], now: SystemTime) -> bool {
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    parse_x509_certificate(certificate)
        .is_ok_and(|(_, it)| it.validity().not_after.timestamp() < now.cast_signed())
}

/// The certificate parameters of a CA.
fn description(name: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::<String>::new())?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

impl Authority {
    /// A new authority for `role`.
    pub(crate) fn new(role: &str) -> Result<Self, CertificateError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Authority::with_name(name_for(role, &key), key)
    }

    fn with_name(name: String, key: KeyPair) -> Result<Self, CertificateError> {
        let params = description(&name)?;
        let certificate = params.self_signed(&key)?;
        Ok(Authority {
            certificate: certificate.der().clone(),
            certificate_pem: certificate.pem(),
            name,
            issuer: Issuer::new(params, key),
            vouchers: String::new(),
        })
    }

    /// A new authority that takes the place of this one.
    ///
    /// It should keep the name, because GnuTLS, which Git uses on Debian, looks for a trusted CA only under the names in the
    /// oldest cross-certificate. But releases before 0.4.0 derive the name from the key.
    pub(crate) fn successor(&self, role: &str, keeps_name: bool) -> Result<Self, CertificateError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let name = if keeps_name {
            self.name.clone()
        } else {
            name_for(role, &key)
        };
        let next = Authority::with_name(name, key)?;
        let mut params = description(&next.name)?;
        limit(&mut params, SystemTime::now(), VOUCHED_FOR);
        params.use_authority_key_identifier_extension = true;
        let mut vouchers = params.signed_by(next.issuer.key(), &self.issuer)?.pem();
        vouchers.extend(
            self.vouchers
                .split_inclusive(CERTIFICATE_ENDS)
                .take(VOUCHERS_MAX - 1),
        );
        Ok(Authority { vouchers, ..next })
    }

    /// Parses the CA that [`Authority::to_pem`] or [`Authority::to_pem_with_key_last`] wrote.
    pub(crate) fn from_pem(role: &str, text: &str) -> Result<Self, CertificateError> {
        let key_at = text.find(KEY_BEGINS).ok_or(CertificateError::Incomplete)?;
        let (certificates, key) = text.split_at(key_at);
        let second = certificates.match_indices(CERTIFICATE_BEGINS).nth(1);
        let (certificate_pem, before_key) = certificates.split_at(second.map_or(key_at, |(at, _)| at));
        let after_key = key.find(CERTIFICATE_BEGINS).map_or("", |at| &key[at..]);
        let certificate = CertificateDer::from_pem_slice(certificate_pem.as_bytes())
            .map_err(|_| CertificateError::Incomplete)?;
        let key =
            PrivatePkcs8KeyDer::from_pem_slice(key.as_bytes()).map_err(|_| CertificateError::Incomplete)?;
        let key = KeyPair::try_from(&key)?;
        let name = common_name(&certificate)
            .filter(|name| name.starts_with(&format!("Onward {role} ")))
            .ok_or(CertificateError::Mismatch)?;
        let authority = Authority {
            certificate,
            certificate_pem: certificate_pem.to_owned(),
            issuer: Issuer::new(description(&name)?, key),
            name,
            vouchers: before_key.to_owned() + after_key,
        };
        authority.trusts_itself()?;
        Ok(authority)
    }

    /// Its certificate, behind it the private key, and its certificates by former authorities.
    pub(crate) fn to_pem(&self) -> String {
        self.certificate_pem.clone() + &self.issuer.key().serialize_pem() + &self.vouchers
    }

    /// The same blocks as [`Authority::to_pem`], with the private key at the end.
    pub(crate) fn to_pem_with_key_last(&self) -> String {
        self.certificate_pem.clone() + &self.vouchers + &self.issuer.key().serialize_pem()
    }

    /// The private key.
    pub(crate) fn key_der(&self) -> Vec<u8> {
        self.issuer.key().serialize_der()
    }

    pub(crate) fn certificate(&self) -> CertificateDer<'static> {
        self.certificate.clone()
    }

    /// Its certificate alone.
    pub(crate) fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The SHA-256 hash of its certificate, in hexadecimal digits.
    pub(crate) fn fingerprint(&self) -> String {
        hex(&Sha256::digest(&self.certificate))
    }

    /// A root store with only this authority.
    pub(crate) fn roots(&self) -> Result<Arc<RootCertStore>, rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone())?;
        Ok(Arc::new(roots))
    }

    /// Checks that a client that trusts the certificate accepts the key's signatures.
    fn trusts_itself(&self) -> Result<(), CertificateError> {
        let now = SystemTime::now();
        let (issued, _) = self.issue(&["test".to_owned()], Purpose::Client, now, LIFE)?;
        let since_epoch = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        client_verifier(self.roots()?)?
            .verify_client_cert(issued.der(), &[], UnixTime::since_unix_epoch(since_epoch))
            .map_err(|_| CertificateError::Mismatch)?;
        Ok(())
    }

    /// Signs a certificate for a new key, which is valid around `now`.
    pub(crate) fn issue(
        &self,
        names: &[String],
        purpose: Purpose,
        now: SystemTime,
        life: Duration,
    ) -> Result<(Certificate, KeyPair), CertificateError> {
        let mut params = CertificateParams::new(names)?;
        limit(&mut params, now, life);
        params.distinguished_name = DistinguishedName::new();
        if let Some(name) = names.first() {
            params.distinguished_name.push(DnType::CommonName, name.as_str());
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = purpose.usages();
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok((params.signed_by(&key, &self.issuer)?, key))
    }

    /// As [`Authority::issue`], ready to be presented.
    pub(crate) fn certify(
        &self,
        names: &[String],
        purpose: Purpose,
        now: SystemTime,
        life: Duration,
    ) -> Result<CertifiedKey, CertificateError> {
        self.leaf(names, purpose, now, life)?.certified()
    }

    /// As [`Authority::issue`], with the whole chain.
    pub(crate) fn leaf(
        &self,
        names: &[String],
        purpose: Purpose,
        now: SystemTime,
        life: Duration,
    ) -> Result<Leaf, CertificateError> {
        let (certificate, key) = self.issue(names, purpose, now, life)?;
        let mut chain: Vec<CertificateDer<'static>> = vec![certificate.into()];
        let vouchers = CertificateDer::pem_slice_iter(self.vouchers.as_bytes()).flatten();
        chain.extend(vouchers.take_while(|it| !has_expired(it, now)));
        // A joining server compares the CA's own certificate with a fingerprint. It comes last because OpenSSL follows
        // the first issuer that it finds, and a client with the previous CA needs the cross-certificate.
        chain.push(self.certificate.clone());
        Ok(Leaf {
            chain: chain.iter().map(|certificate| certificate.to_vec()).collect(),
            key: key.serialize_der(),
        })
    }
}

/// The verifier of client certificates; a client may have none.
pub(crate) fn client_verifier(
    roots: Arc<RootCertStore>,
) -> Result<Arc<dyn ClientCertVerifier>, rustls::Error> {
    WebPkiClientVerifier::builder_with_provider(roots, provider())
        .build()
        .map_err(|error| rustls::Error::General(error.to_string()))
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The certificate of this server. Each new connection checks whether renewal is due, which also corrects for a clock
/// that was wrong at startup, and whether the signing authority has changed.
pub(crate) struct Renewed {
    trust: Arc<Trust>,
    names: Vec<String>,
    /// Names that change while the server runs.
    pub(crate) further_names: Live<Vec<String>>,
    purpose: Purpose,
    /// The lifetime of each certificate.
    life: Duration,
    current: Mutex<Current>,
}

struct Current {
    /// The authority that signed it.
    authority: Arc<Authority>,
    issued: SystemTime,
    certificate: Arc<CertifiedKey>,
    further_names: Arc<Vec<String>>,
}

impl Current {
    fn issue(
        authority: Arc<Authority>,
        (names, further_names): (&[String], Arc<Vec<String>>),
        purpose: Purpose,
        now: SystemTime,
        life: Duration,
    ) -> Result<Self, CertificateError> {
        let certificate = authority.certify(&[names, &further_names].concat(), purpose, now, life)?;
        Ok(Current {
            further_names,
            authority,
            issued: now,
            certificate: Arc::new(certificate),
        })
    }
}

impl Renewed {
    pub(crate) fn new(
        trust: Arc<Trust>,
        names: Vec<String>,
        purpose: Purpose,
    ) -> Result<Arc<Self>, CertificateError> {
        Renewed::with_life(trust, names, purpose, LIFE)
    }

    pub(crate) fn with_life(
        trust: Arc<Trust>,
        names: Vec<String>,
        purpose: Purpose,
        life: Duration,
    ) -> Result<Arc<Self>, CertificateError> {
        let current = Current::issue(
            trust.signs(),
            (&names, Arc::default()),
            purpose,
            SystemTime::now(),
            life,
        )?;
        Ok(Arc::new(Renewed {
            trust,
            names,
            purpose,
            life,
            further_names: Live::default(),
            current: Mutex::new(current),
        }))
    }

    /// The certificate to show at `now`.
    fn at(&self, now: SystemTime) -> Arc<CertifiedKey> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let age = match now.duration_since(current.issued) {
            Ok(age) => age,
            Err(issued_later) => issued_later.duration(),
        };
        let authority = self.trust.signs();
        let further_names = self.further_names.get();
        if age >= self.life * 2 / 3
            || !Arc::ptr_eq(&authority, &current.authority)
            || further_names != current.further_names
        {
            match Current::issue(
                authority,
                (&self.names, further_names),
                self.purpose,
                now,
                self.life,
            ) {
                Ok(next) => *current = next,
                Err(error) => tracing::error!(%error, "cannot renew this server's certificate"),
            }
        }
        current.certificate.clone()
    }
}

impl fmt::Debug for Renewed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Renewed")
            .field("names", &self.names)
            .finish_non_exhaustive()
    }
}

impl ResolvesServerCert for Renewed {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.at(SystemTime::now()))
    }
}

impl ResolvesClientCert for Renewed {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.at(SystemTime::now()))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn is_accepted(by: &Authority, certificate: &CertificateDer<'_>, at: SystemTime) -> bool {
        let verifier = client_verifier(by.roots().expect("is an authority")).expect("has a root");
        let at = UnixTime::since_unix_epoch(at.duration_since(UNIX_EPOCH).expect("a time of today"));
        verifier.verify_client_cert(certificate, &[], at).is_ok()
    }

    #[test]
    fn a_certificate_is_accepted_in_its_time_by_those_who_trust_its_authority() {
        let (ours, other) = (
            Authority::new("test").expect("is made"),
            Authority::new("test").expect("is made"),
        );
        let now = SystemTime::now();
        let issue = |purpose| {
            ours.issue(&["ann".to_owned()], purpose, now, LIFE)
                .expect("is issued")
                .0
        };
        let certificate = issue(Purpose::Client);
        assert!(is_accepted(&ours, certificate.der(), now));
        assert!(is_accepted(&ours, certificate.der(), now + LIFE - DAY));
        assert!(is_accepted(&ours, certificate.der(), now - LIFE + DAY));
        assert!(!is_accepted(&ours, certificate.der(), now + LIFE + DAY));
        assert!(!is_accepted(&other, certificate.der(), now));
        assert!(!is_accepted(&ours, issue(Purpose::Server).der(), now));
        assert!(is_accepted(&ours, issue(Purpose::Member).der(), now));
    }

    #[test]
    fn a_server_renews_its_certificate_before_it_expires_however_long_it_was_off() {
        let authority = Arc::new(Authority::new("test").expect("is made"));
        let trust = Arc::new(Trust::new(&authority).expect("is an authority"));
        let server = Renewed::new(trust, vec!["here".to_owned()], Purpose::Member).expect("is issued");
        let shown = |at| server.at(at).cert[0].clone();
        let now = SystemTime::now();
        let first = shown(now);
        assert_eq!(shown(now + 59 * DAY), first);
        // Clocks also go back.
        for at in [now + 61 * DAY, now + 461 * DAY, now] {
            let next = shown(at);
            assert_ne!(next, first);
            assert!(is_accepted(&authority, &next, at));
        }
    }

    #[test]
    fn a_chain_has_only_the_cross_certificates_that_a_client_can_use() {
        let mut authority = Authority::new("test").expect("is made");
        for _ in 0..10 {
            authority = authority.successor("test", true).expect("is made");
        }
        let authority = Authority::from_pem("test", &authority.to_pem()).expect("is whole");
        let length = |at| {
            authority
                .leaf(&[], Purpose::Server, at, LIFE)
                .expect("is issued")
                .chain
                .len()
        };
        assert_eq!(length(SystemTime::now()), VOUCHERS_MAX + 2);
        assert_eq!(length(SystemTime::now() + VOUCHED_FOR + DAY), 2);
    }

    #[test]
    fn an_authority_returns_from_its_file_and_only_with_its_own_key() {
        let [one, other] = [(); 2].map(|()| Authority::new("test").expect("is made"));
        let again = Authority::from_pem("test", &one.to_pem()).expect("is whole");
        assert_eq!(again.fingerprint(), one.fingerprint());
        assert_eq!(again.to_pem(), one.to_pem());
        let mixed = one.certificate_pem().to_owned() + &other.issuer.key().serialize_pem();
        assert!(matches!(
            Authority::from_pem("test", &mixed),
            Err(CertificateError::Mismatch)
        ));
        assert!(matches!(
            Authority::from_pem("test", one.certificate_pem()),
            Err(CertificateError::Incomplete)
        ));
    }
}
