//! Random secrets, and their stored hashes.

use crate::certificates::hex;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_statemachine::access::Hash;
use sha2::{Digest, Sha256};

/// The prefix of all secrets, so that a leaked one can be found.
const PREFIX: &str = "onward_";
const RANDOM_BYTES: usize = 32;

/// A new secret.
pub fn new_secret() -> String {
    let random: [u8; RANDOM_BYTES] = rand::random();
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(random))
}

/// The stored hash of a secret. A secret has 256 random bits, so a plain hash reveals nothing about it.
pub fn hash(secret: &str) -> Hash {
    Sha256::digest(secret.as_bytes()).into()
}

/// The hash in hexadecimal digits, as the API takes it.
pub fn hash_digits(secret: &str) -> String {
    hex(&hash(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_long_and_no_two_alike() {
        let [first, second] = [new_secret(), new_secret()];
        assert_eq!((first.len(), second.len()), (50, 50));
        assert_ne!(first, second);
        assert_ne!(hash(&first), hash(&second));
    }
}
