//! Token secrets. The client generates a secret and sends only its hash to create the token.

use crate::digest::Digest;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

/// The prefix of all secrets, so that a leaked one can be found.
const PREFIX: &str = "onward_";

const RANDOM_BYTES: usize = 32;

/// A new secret.
pub fn new_secret() -> String {
    let random: [u8; RANDOM_BYTES] = rand::random();
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(random))
}

/// The stored hash of a secret. A secret has 256 random bits, so a plain hash reveals nothing about it.
pub fn hash(secret: &str) -> [u8; 32] {
    Sha256::digest(secret.as_bytes()).into()
}

/// The hash in hexadecimal digits, as the API takes it.
pub fn hash_digits(secret: &str) -> String {
    Digest(hash(secret)).to_string()
}
