//! Authentication and authorization.

mod certificate_files;
mod certificates;
mod chain;
mod chain_check;
mod dns;
mod grants;
pub mod htpasswd;
mod key_ring;
mod keys;
mod leaf;
mod networks;
mod opener;
mod passwords;
mod renewal;
mod sealed_ca;
mod secret;
mod session;
mod site_certificates;
mod site_keys;
mod tang;
mod tls;
mod trust;
mod uses;
mod vault;
pub mod visitors;
mod wrong_clock;

pub use certificate_files::{CertificateFiles, CertificateStatus, FilesError};
pub use certificates::{CertificateError, VOUCHED_FOR};
pub use dns::{DnsSeed, ECDSA_P256, ED25519, ZoneKey, ds, tsig_secret};
pub use key_ring::{KeyRing, Step};
pub use keys::{Keys, KeysError};
pub use leaf::Leaf;
pub use networks::Networks;
pub use onward_formats::pem::{NotInFile, certificates as certificates_in};
pub use onward_formats::verifies_signatures;
pub use opener::Opener;
pub use passwords::{hash_password, is_password};
pub use renewal::{KeyRetirement, Renewal, RenewalError};
pub use secret::{hash, hash_digits, new_secret};
pub use session::{AuthorizedView, Caller, Denied, Name, Need, NotProposed, Party, ReadResult, Session};
pub use site_certificates::{
    ACME_TLS, NotACertificate, SealedCertificate, SiteCertificates, challenge_certificate, presenting,
};
pub use site_keys::{SharedAuthority, SiteKeys, Unsealed};
pub use tang::{Binding, DiskKeys, TangKeys};
pub use tls::{ApiTls, ClientCertificate, MEMBER, MemberTls};
pub use vault::{FirstKey, Vault, VaultError};

use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// A shared flag: whether this server requires access.
#[derive(Debug, Clone, Default)]
pub struct Required(Arc<watch::Sender<bool>>);

impl Required {
    /// The flag's value at the start of the server with this data directory.
    ///
    /// # Errors
    /// As [`Keys::are_required`].
    pub fn at_start(data_dir: &Path) -> Result<Self, KeysError> {
        let required = Keys::are_required(data_dir)?;
        Ok(Required(Arc::new(watch::Sender::new(required))))
    }

    pub fn get(&self) -> bool {
        *self.0.borrow()
    }

    pub fn set(&self, required: bool) {
        self.0.send_replace(required);
    }

    /// Returns once access is required.
    pub async fn wait(&self) {
        let mut required = self.0.subscribe();
        // The sender is in `self`, and so is not dropped meanwhile.
        drop(required.wait_for(|required| *required).await);
    }
}

/// Installs ring as the TLS crypto provider of this process. Call it before making the first HTTP client; repeating it
/// is harmless.
pub fn use_ring() {
    onward_formats::tls::install_provider();
}
