//! A sign-in in progress.
//!
//! A flow is a secret that the servers sign and the browser keeps. The `state`, the nonce and the PKCE verifier are derived from it,
//! so the provider's response is useless in any other browser.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_access::{Vault, hash, hash_digits, new_secret};
use onward_statemachine::Millis;

const PREFIX: &str = "onward_sso.";
const VALID_MS: u64 = 600_000;

pub(super) struct Flow {
    secret: String,
    /// The hash of the secret of the other client that is signing in, if there is one.
    pub(super) client_hash: Option<String>,
}

impl Flow {
    /// `client_hash` must consist of hexadecimal digits.
    pub(super) fn new(vault: &Vault, now: Millis, client_hash: Option<String>) -> Self {
        let (expires, hash) = (now.plus(VALID_MS).0, client_hash.as_deref().unwrap_or_default());
        let text = format!("{PREFIX}{expires}.{hash}.{}", new_secret());
        let secret = format!("{text}.{}", vault.pass(&text));
        Flow { secret, client_hash }
    }

    /// `None` if the flow has expired or is not from this cluster.
    pub(super) fn resume(vault: &Vault, now: Millis, secret: &str) -> Option<Self> {
        let (text, pass) = secret.rsplit_once('.')?;
        let mut parts = text.strip_prefix(PREFIX)?.split('.');
        let expires = Millis(parts.next()?.parse().ok()?);
        let hash = parts.next()?;
        (vault.is_pass(text, pass) && now < expires).then(|| Flow {
            secret: secret.to_owned(),
            client_hash: (!hash.is_empty()).then(|| hash.to_owned()),
        })
    }

    pub(super) fn secret(&self) -> &str {
        &self.secret
    }

    fn derive(&self, purpose: &str) -> String {
        hash_digits(&format!("{purpose} {}", self.secret))
    }

    pub(super) fn state(&self) -> String {
        self.derive("state")
    }

    pub(super) fn nonce(&self) -> String {
        self.derive("nonce")
    }

    pub(super) fn verifier(&self) -> String {
        self.derive("verifier")
    }

    /// The `S256` challenge of RFC 7636.
    pub(super) fn challenge(&self) -> String {
        URL_SAFE_NO_PAD.encode(hash(&self.verifier()))
    }
}
