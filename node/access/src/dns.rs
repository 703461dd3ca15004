//! Private keys of DNS: the keys that sign zones, and the TSIG keys with which clients sign requests.
//!
//! All are derived from one secret that the cluster keeps, so that a new key is only a number in the log.

use crate::certificates::hex;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hkdf::Hkdf;
use p256::ecdsa::signature::Signer;
use ring::signature::{Ed25519KeyPair, KeyPair};
use sha2::{Digest, Sha256};

/// ECDSA with P-256 and SHA-256 (RFC 6605).
pub const ECDSA_P256: u8 = 13;
/// Ed25519 (RFC 8080).
pub const ED25519: u8 = 15;

/// The seed that private keys are derived from.
pub struct DnsSeed(Vec<u8>);

impl DnsSeed {
    pub fn new(secret: Vec<u8>) -> Self {
        DnsSeed(secret)
    }

    /// A new random seed.
    pub fn random() -> Vec<u8> {
        rand::random::<[u8; 32]>().to_vec()
    }

    fn derive(&self, purpose: &[&[u8]], length: usize) -> Vec<u8> {
        let mut key = vec![0; length];
        let derived = Hkdf::<Sha256>::new(None, &self.0).expand_multi_info(purpose, &mut key);
        derived.expect("no key is longer than 8160 bytes");
        key
    }

    /// The zone's key with this number; `None` for an unsupported algorithm.
    pub fn zone_key(&self, zone: &str, algorithm: u8, number: u32) -> Option<ZoneKey> {
        let of = |turn: u8| {
            let purpose = [
                &b"zone "[..],
                &[algorithm, turn],
                &number.to_be_bytes(),
                zone.as_bytes(),
            ];
            self.derive(&purpose, 32)
        };
        match algorithm {
            // One value in 2^32 is not a valid key; then the next is tried.
            ECDSA_P256 => (0..=u8::MAX)
                .find_map(|turn| p256::ecdsa::SigningKey::from_slice(&of(turn)).ok())
                .map(ZoneKey::P256),
            ED25519 => Ed25519KeyPair::from_seed_unchecked(&of(0))
                .ok()
                .map(ZoneKey::Ed25519),
            _ => None,
        }
    }

    /// The shared secret of the TSIG key with this name; `created` distinguishes it from earlier keys of that name.
    pub fn shared(&self, name: &str, created: u64, length: usize) -> Vec<u8> {
        self.derive(&[b"shared ", &created.to_be_bytes(), name.as_bytes()], length)
    }
}

/// The data of a key's `DS` record, for the parent zone (RFC 4509).
pub fn ds(zone: &[u8], dnskey: &[u8], tag: u16, algorithm: u8) -> String {
    const SHA256: u8 = 2;
    let digest = Sha256::new().chain_update(zone).chain_update(dnskey).finalize();
    format!("{tag} {algorithm} {SHA256} {}", hex(&digest))
}

/// The secret of a shared key as people keep it: in Base64, alone or after `secret` in a file of BIND.
pub fn tsig_secret(text: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(text).ok()?;
    let after = text.split_once("secret").map_or(text, |(_, after)| after);
    let mut word = after.split(|letter: char| letter.is_whitespace() || "\";".contains(letter));
    let word = word.find(|word| !word.is_empty())?;
    STANDARD.decode(word).ok()
}

/// A key that signs a zone. Signatures are deterministic, and so equal on every server.
pub enum ZoneKey {
    P256(p256::ecdsa::SigningKey),
    Ed25519(Ed25519KeyPair),
}

impl ZoneKey {
    /// The public key, in the form of `DNSKEY`.
    pub fn public(&self) -> Vec<u8> {
        match self {
            // Without the byte that says that both coordinates follow.
            ZoneKey::P256(key) => key.verifying_key().to_sec1_point(false).as_bytes()[1..].to_vec(),
            ZoneKey::Ed25519(key) => key.public_key().as_ref().to_vec(),
        }
    }

    /// The signature of a message, in the form of `RRSIG`.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        match self {
            ZoneKey::P256(key) => {
                let signature: p256::ecdsa::Signature = key.sign(message);
                signature.to_bytes().to_vec()
            }
            ZoneKey::Ed25519(key) => key.sign(message).as_ref().to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::signature::{ECDSA_P256_SHA256_FIXED, ED25519 as ED25519_SIGNATURES, UnparsedPublicKey};

    #[test]
    fn servers_with_one_seed_make_the_same_signatures() {
        let [one, other] = [DnsSeed::new(b"a".to_vec()), DnsSeed::new(b"a".to_vec())];
        for algorithm in [ECDSA_P256, ED25519] {
            let [a, b] = [&one, &other].map(|seed| seed.zone_key("example.org", algorithm, 1).unwrap());
            assert_eq!((a.public(), a.sign(b"x")), (b.public(), b.sign(b"x")));
            let next = one.zone_key("example.org", algorithm, 2).unwrap();
            assert_ne!(a.public(), next.public());
            // Verified by a different library than the one that signed.
            let signature = a.sign(b"x");
            let verified = match algorithm {
                ED25519 => UnparsedPublicKey::new(&ED25519_SIGNATURES, a.public()).verify(b"x", &signature),
                _ => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, [&[4][..], &a.public()].concat())
                    .verify(b"x", &signature),
            };
            assert!(verified.is_ok(), "{algorithm}");
        }
        assert_eq!(
            tsig_secret(b"key \"a\" {\n\talgorithm hmac-sha256;\n\tsecret \"YWJj\";\n};").unwrap(),
            b"abc"
        );
        assert_eq!(tsig_secret(b"YWJj\n").unwrap(), b"abc");
        assert!(one.zone_key("example.org", 8, 1).is_none());
        assert_ne!(one.shared("kea", 1, 32), one.shared("kea", 2, 32));
    }
}
