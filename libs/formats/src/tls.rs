//! The cryptography of all TLS connections.

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};
use std::sync::Arc;

#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but the alternative is a second crypto library"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Makes it the provider of libraries that configure TLS themselves, unless the process already has one.
pub fn install_provider() {
    let _ = Arc::unwrap_or_clone(provider()).install_default();
}

pub fn client() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder
        .with_safe_default_protocol_versions()
        .expect("ring supports them")
}

pub fn server() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider());
    builder
        .with_safe_default_protocol_versions()
        .expect("ring supports them")
}
