//! The crypto provider.

use rustls::crypto::ring::default_provider;

/// Installs ring as the crypto provider of this process, unless it already has one.
pub(super) fn use_ring() {
    let _ = default_provider().install_default();
}
