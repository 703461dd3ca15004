//! Who asks, and what they may do.

mod certificate_files;
mod certificates;
mod chain;
mod dns;
mod key_ring;
mod keys;
mod networks;
mod opener;
mod pem;
mod renewal;
mod secret;
mod session;
mod tls;
mod trust;
mod uses;
mod vault;
mod wrong_clock;

pub use certificate_files::{CertificateFiles, CertificateStatus, FilesError};
pub use certificates::CertificateError;
pub use dns::{DnsSeed, ECDSA_P256, ED25519, ZoneKey, ds, tsig_secret};
pub use key_ring::{KeyRing, Step};
pub use keys::{Keys, KeysError};
pub use networks::Networks;
pub use opener::Opener;
pub use pem::{NotInFile, certificates as certificates_in};
pub use renewal::{KeyRetirement, Renewal, RenewalError};
pub use secret::{hash, hash_digits, new_secret};
pub use session::{AuthorizedView, Caller, Denied, Name, Need, NotProposed, ReadResult, Session};
pub use tls::{ApiTls, MemberTls};
pub use vault::{FirstKey, Vault, VaultError};

use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// Whether this server requires access, shared by all that have to know.
#[derive(Debug, Clone, Default)]
pub struct Required(Arc<watch::Sender<bool>>);

impl Required {
    /// As it is at the start of the server with this data directory.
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

/// Has TLS compute with ring in this process. Called before the first HTTP client is made; again is no harm.
pub fn use_ring() {
    // It fails where the process has a provider already, which then is this one.
    let _ = rustls::crypto::ring::default_provider().install_default();
}
