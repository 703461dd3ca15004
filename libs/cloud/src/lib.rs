//! A client for Amazon EC2, and the scripts that install Onward on cloud machines.
//!
//! Node pools and `onward cloud` share this crate. It knows nothing about the cluster's state.

mod credentials;
pub mod ec2;
pub mod install;
mod metadata;
#[cfg(test)]
mod tests;

pub use credentials::Credentials;
pub use metadata::instance_role;

/// A client that never follows a redirect, which would send a signed request elsewhere.
fn http_client() -> reqwest::ClientBuilder {
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder().redirect(reqwest::redirect::Policy::none())
}

/// reqwest's own message names only the URL.
fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
