//! The tokens that identify a visitor to an app: JWTs signed with ES256 (RFC 7519, RFC 7518).
//!
//! Only servers can sign. The key is derived from the sealing key, the identity provider's name and the time at which a
//! person was last revoked, so a change of any of them signs out all visitors. An ingress and an app need only the public key.

use crate::secret::hash_digits;
use crate::vault::{Vault, derive};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_statemachine::{Fault, View, access, secrets, settings};
use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{Signature, SigningKey};
use ring::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The path on an app's host that receives a token.
pub const CALLBACK_PATH: &str = "/.onward/callback";
/// Browsers drop a cookie whose name and value exceed 4096 bytes.
pub const TOKEN_BYTES_MAX: usize = 4000;

/// The claims of a token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visitor {
    pub iss: String,
    /// `https://HOST`, without a port.
    pub aud: String,
    pub sub: String,
    pub iat: u64,
    pub exp: u64,
    pub name: String,
    /// Only if the provider has verified it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Whether this is a personal Google account, to which `domain:` does not apply.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_personal: bool,
    pub groups: Vec<String>,
    /// Whether a key of `sso.roles` applies to the visitor.
    pub is_member: bool,
    /// The hash of a cookie that apps never see. Without that cookie, the ingress does not accept the token.
    pub browser: String,
}

/// The `aud` claim for a host.
pub fn audience(host: &str) -> String {
    format!("https://{host}")
}

/// The entries of `sso.roles` and `allow` that apply to a person.
pub fn attributes(verified_email: Option<&str>, is_personal: bool, groups: &[String]) -> Vec<String> {
    let mut attributes = Vec::from_iter(groups.iter().map(|group| format!("group:{group}")));
    if let Some(email) = verified_email.map(str::to_ascii_lowercase)
        && let Some((_, domain)) = email.rsplit_once('@')
    {
        attributes.push(format!("email:{email}"));
        if !is_personal {
            attributes.push(format!("domain:{domain}"));
        }
    }
    attributes
}

/// The setting `sso.url` without the console's path.
pub fn site_url(setting: &str) -> &str {
    let url = setting.trim_end_matches('/');
    url.strip_suffix("/ui").unwrap_or(url)
}

impl Visitor {
    /// An empty list allows all members.
    pub fn is_allowed_by(&self, allow: &BTreeSet<String>) -> bool {
        if allow.is_empty() {
            return self.is_member;
        }
        attributes(self.email.as_deref(), self.is_personal, &self.groups)
            .iter()
            .any(|it| allow.contains(it))
    }
}

/// What is needed to send visitors to the sign-in, and to verify their tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuer {
    /// The `iss` claim.
    pub url: String,
    /// An uncompressed P-256 point.
    key: Vec<u8>,
}

impl Issuer {
    /// The claims of a token that this issuer has signed. The caller checks the audience and the expiry.
    pub fn verify(&self, token: &str) -> Option<Visitor> {
        let (message, signature) = token.rsplit_once('.')?;
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.key);
        key.verify(message.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?)
            .ok()?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(message.split_once('.')?.1).ok()?).ok()
    }

    fn key_id(&self) -> String {
        hash_digits(&URL_SAFE_NO_PAD.encode(&self.key))[..16].to_owned()
    }

    /// The JSON Web Key Set (RFC 7517).
    pub fn jwks(&self) -> Value {
        let coordinate = |range| URL_SAFE_NO_PAD.encode(self.key.get(range).unwrap_or_default());
        json!({"keys": [{
            "kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig",
            "kid": self.key_id(), "x": coordinate(1..33), "y": coordinate(33..65),
        }]})
    }
}

pub struct Signer {
    pub issuer: Issuer,
    key: SigningKey,
}

impl Signer {
    /// `None` if single sign-on is disabled, or if this server cannot open the sealing key.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn read(view: &dyn View, vault: &Vault) -> Result<Option<Signer>, Fault> {
        let values = settings::site(view)?.values;
        let text = |name: &str| serde_json::from_str::<String>(values.get(name)?).ok();
        let (Some(provider), Some(url)) = (text("sso.issuer"), text("sso.url")) else {
            return Ok(None);
        };
        let sealing_key = secrets::sealing_key(view)?.and_then(|stored| vault.open_key(&stored).ok());
        let scope = match access::visitors_signed_out(view)? {
            Some(at) => format!("{provider} {}", at.0),
            None => provider,
        };
        Ok(sealing_key.map(|key| Signer::derive(&key, &scope, site_url(&url))))
    }

    pub fn derive(secret: &[u8], scope: &str, url: &str) -> Signer {
        // One value in 2^32 is not a valid key.
        let mut candidates =
            (0..=u8::MAX).map(|turn| derive(secret, &format!("onward visitors {turn} {scope}")));
        let key = candidates.find_map(|bytes| SigningKey::from_slice(&bytes[..32]).ok());
        let key = key.expect("one of 256 random values is a valid key");
        let issuer = Issuer {
            url: url.to_owned(),
            key: key.verifying_key().to_sec1_point(false).as_bytes().to_vec(),
        };
        Signer { issuer, key }
    }

    pub fn sign(&self, visitor: &Visitor) -> String {
        let header = json!({"alg": "ES256", "typ": "JWT", "kid": self.issuer.key_id()});
        let message = [header, json!(visitor)]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature: Signature = self.key.sign(message.as_bytes());
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature.to_bytes()))
    }
}
