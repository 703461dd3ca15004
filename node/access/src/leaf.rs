//! A certificate with its private key, in a form that can be stored or sent.

use crate::certificates::{CertificateError, provider};
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};

/// Both parts are in DER. There is no `Debug`, so that the key cannot reach a log.
#[derive(Clone, Serialize, Deserialize)]
pub struct Leaf {
    /// The certificate, followed by its issuers.
    pub chain: Vec<Vec<u8>>,
    pub key: Vec<u8>,
}

impl Leaf {
    /// A new key with a certificate that does not expire.
    pub fn self_signed(name: &str) -> Result<Self, CertificateError> {
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new([name.to_owned()])?.self_signed(&key)?;
        Ok(Leaf {
            chain: vec![certificate.der().to_vec()],
            key: key.serialize_der(),
        })
    }

    /// The form that TLS presents.
    pub fn certified(&self) -> Result<CertifiedKey, CertificateError> {
        let key = PrivateKeyDer::try_from(self.key.clone()).map_err(|_| CertificateError::Incomplete)?;
        let chain = self.chain.iter().cloned().map(Into::into).collect();
        Ok(CertifiedKey::new(
            chain,
            provider().key_provider.load_private_key(key)?,
        ))
    }
}
