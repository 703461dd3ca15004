//! Minisign signatures.

use crate::{Error, MANIFEST_FILE};
use minisign_verify::{Error as Failure, PublicKey, Signature};

const SECRET_KEY_CHARS_MIN: usize = 200;

/// Accepts the key alone, or a whole `.pub` file with its comment.
fn key(text: &str) -> Result<PublicKey, Error> {
    let line = text.trim().lines().last().unwrap_or_default();
    // The text is not shown, because it could be a secret key that was pasted by mistake.
    PublicKey::from_base64(line.trim()).map_err(|_| {
        let found = if line.len() >= SECRET_KEY_CHARS_MIN {
            "this looks like a secret key"
        } else {
            "invalid minisign public key"
        };
        Error(format!(
            "upgrade.keys: {found}; use the second line of the `.pub` file, which has 56 characters"
        ))
    })
}

pub fn check_key(text: &str) -> Result<(), Error> {
    key(text).map(drop)
}

/// Checks that one of the keys has signed the manifest.
pub fn verify(keys: &[String], manifest: &str, signature: &str) -> Result<(), Error> {
    if keys.is_empty() {
        return Err(Error(
            "this server trusts no release keys; add the minisign public key to `upgrade.keys` in the \
             configuration file of every server, and restart them"
                .to_owned(),
        ));
    }
    let signature = Signature::decode(signature).map_err(|_| {
        Error(format!(
            "{MANIFEST_FILE}.minisig is not a valid minisign signature"
        ))
    })?;
    let mut problem =
        "the release was signed with a key that is not in this server's `upgrade.keys`".to_owned();
    for text in keys {
        match key(text)?.verify(manifest.as_bytes(), &signature, true) {
            Ok(()) => return Ok(()),
            Err(Failure::UnexpectedKeyId) => {}
            Err(_) => {
                problem = format!("invalid signature: {MANIFEST_FILE} was modified after it was signed");
            }
        }
    }
    Err(Error(problem))
}
