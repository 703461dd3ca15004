//! The keys with which clients sign their requests (TSIG, RFC 8945).

use crate::signer::Signer;
use domain::base::name::ToName;
use domain::rdata::tsig::Time48;
use domain::tsig::{Algorithm, Key, KeyStore};
use onward_node::{Reader, Secrets};
use onward_statemachine::dns::zones::{self, Hmac, Name};
use std::sync::Arc;

/// The keys that the log knows.
#[derive(Clone)]
pub struct Keys {
    reader: Arc<dyn Reader>,
    secrets: Option<Arc<dyn Secrets>>,
    signer: Arc<Signer>,
}

/// A key that this server can sign with.
#[derive(Debug, Clone)]
pub struct TsigKey {
    pub(crate) name: Name,
    pub(crate) row: zones::Key,
    key: Key,
}

impl AsRef<Key> for TsigKey {
    fn as_ref(&self) -> &Key {
        &self.key
    }
}

impl Keys {
    pub(crate) fn new(
        reader: Arc<dyn Reader>,
        secrets: Option<Arc<dyn Secrets>>,
        signer: Arc<Signer>,
    ) -> Self {
        Keys {
            reader,
            secrets,
            signer,
        }
    }

    /// The key of this name, if there is one and this server has its secret.
    pub fn find(&self, name: &Name) -> Option<TsigKey> {
        let row = self.reader.read(|view| zones::key(view, name))?;
        let (algorithm, length) = match row.hmac {
            Hmac::Sha256 => (Algorithm::Sha256, 32),
            Hmac::Sha384 => (Algorithm::Sha384, 48),
            Hmac::Sha512 => (Algorithm::Sha512, 64),
        };
        let secret = match &row.secret {
            Some(secret) => onward_access::tsig_secret(&self.secrets.as_ref()?.own(secret).ok()?.0)?,
            None => {
                self.signer.load_seeds();
                let seed = self.signer.seed(self.reader.read(|view| row.generation(view)))?;
                seed.shared(&name.to_string(), row.created.0, length)
            }
        };
        let domain = super::answer::domain(name).try_to_name().ok()?;
        let key = Key::new(algorithm, &secret, domain, None, None).ok()?;
        Some(TsigKey {
            name: name.clone(),
            row,
            key,
        })
    }
}

impl KeyStore for Keys {
    type Key = TsigKey;

    fn get_key<N: ToName>(&self, name: &N, algorithm: Algorithm) -> Option<TsigKey> {
        let labels = name.iter_labels().map(|label| label.as_slice());
        let name = Name::from_labels(labels.filter(|label| !label.is_empty()))?;
        self.find(&name)
            .filter(|known| known.key.algorithm() == algorithm)
    }
}

/// The current time, as TSIG signatures have it.
pub(crate) fn now() -> Time48 {
    Time48::now()
}
