//! An externally issued certificate with its chain and its private key.

use crate::certificates::provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use std::time::Duration;
use webpki::EndEntityCert;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

/// Why certificates and a key cannot be used together.
#[derive(Debug, thiserror::Error)]
pub enum NoPair {
    #[error("unsupported private key; use RSA (2048 bits or more), ECDSA (P-256 or P-384) or Ed25519")]
    Key,
    #[error("cannot parse certificate: {0}")]
    Certificate(webpki::Error),
    #[error("X.509 version 1 certificates are not supported; request a certificate with a `subjectAltName`")]
    Nameless,
    #[error(
        "no certificate in the file matches the private key; use a certificate and key from the same \
         renewal"
    )]
    Mismatch,
}

/// The key's certificate first and then its issuers, as TLS requires, whatever their order in the file.
pub(crate) fn pair(
    certificates: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, NoPair> {
    let key = provider().key_provider.load_private_key(key);
    let key = key.map_err(|_| NoPair::Key)?;
    let public = key.public_key();
    let mut found = None;
    let mut unreadable = None;
    for (place, certificate) in certificates.iter().enumerate() {
        match EndEntityCert::try_from(certificate) {
            Ok(certificate) if Some(certificate.subject_public_key_info()) == public => {
                found.get_or_insert(place);
            }
            Ok(_) => {}
            Err(error) => drop(unreadable.get_or_insert(error)),
        }
    }
    let Some(place) = found else {
        return Err(match unreadable {
            Some(webpki::Error::UnsupportedCertVersion) => NoPair::Nameless,
            Some(error) => NoPair::Certificate(error),
            None => NoPair::Mismatch,
        });
    };
    Ok(CertifiedKey::new(in_order(certificates, place), key))
}

/// The certificates from `first` on, each followed by its issuer, and then the remaining ones.
fn in_order(mut left: Vec<CertificateDer<'static>>, first: usize) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![left.remove(first)];
    while let Some(next) = chain.last().and_then(|last| {
        let issuer = issuer(last)?;
        left.iter()
            .position(|other| subject(other).as_ref() == Some(&issuer))
    }) {
        chain.push(left.remove(next));
    }
    chain.append(&mut left);
    chain
}

fn issuer(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    Some(EndEntityCert::try_from(certificate).ok()?.issuer().to_vec())
}

fn subject(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    Some(EndEntityCert::try_from(certificate).ok()?.subject().to_vec())
}

/// The issuer of a server's certificate, if clients may not know it: it is neither in the chain nor an authority that
/// this system trusts.
pub(crate) fn missing_issuer(chain: &[CertificateDer<'_>]) -> Option<String> {
    let [own] = chain else { return None };
    let issuer = issuer(own)?;
    let trusted = rustls_native_certs::load_native_certs().certs;
    let is_known = subject(own).as_ref() == Some(&issuer)
        || trusted.iter().any(|root| {
            let root = webpki::anchor_from_trusted_cert(root);
            root.is_ok_and(|root| root.subject.as_ref() == issuer)
        });
    if is_known {
        return None;
    }
    let (_, parsed) = parse_x509_certificate(own).ok()?;
    let name = parsed
        .issuer()
        .iter_common_name()
        .find_map(|name| name.as_str().ok());
    Some(name.unwrap_or("another CA").to_owned())
}

/// The validity period of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(crate) begins: UnixTime,
    pub(crate) ends: UnixTime,
}

impl Validity {
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = parse_x509_certificate(certificate).ok()?;
        let unix_time = |time: ASN1Time| {
            let seconds = time.timestamp().try_into().unwrap_or(0);
            UnixTime::since_unix_epoch(Duration::from_secs(seconds))
        };
        Some(Validity {
            begins: unix_time(parsed.validity().not_before),
            ends: unix_time(parsed.validity().not_after),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    fn params(name: &str) -> CertificateParams {
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    }

    fn secret(key: &KeyPair) -> PrivateKeyDer<'static> {
        PrivateKeyDer::try_from(key.serialize_der()).expect("is a key")
    }

    #[test]
    fn a_chain_is_shown_in_its_order_however_it_is_in_the_file() {
        let keys = [(); 4].map(|()| KeyPair::generate().expect("is made"));
        let [root, upper, lower, site] = ["root", "upper", "lower", "site"].map(params);
        let signed = |params: &CertificateParams, key: usize, issuer: &CertificateParams| -> Certificate {
            let issuer = Issuer::from_params(issuer, &keys[key - 1]);
            params.signed_by(&keys[key], &issuer).expect("is signed")
        };
        let chain = [
            signed(&site, 3, &lower),
            signed(&lower, 2, &upper),
            signed(&upper, 1, &root),
        ];
        let chain = chain.map(|certificate| certificate.der().clone());
        let other = root.self_signed(&keys[3]).expect("is signed").der().clone();
        let [one, two, three] = chain.clone();
        for order in [
            vec![one.clone(), two.clone(), three.clone()],
            vec![three.clone(), two.clone(), one.clone()],
            vec![two.clone(), one.clone(), three.clone()],
        ] {
            let certified = pair(order, secret(&keys[3])).expect("are a pair");
            assert_eq!(certified.cert, chain);
        }
        assert!(matches!(
            pair(vec![two, three], secret(&keys[3])),
            Err(NoPair::Mismatch)
        ));
        assert_eq!(missing_issuer(&chain), None, "it is behind");
        assert_eq!(missing_issuer(&[one]).as_deref(), Some("lower"));
        assert_eq!(missing_issuer(&[other]), None, "it has issued itself");
    }
}
