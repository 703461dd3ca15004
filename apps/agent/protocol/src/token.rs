//! The text of a join token.

use crate::tls::Fingerprint;
use std::str::FromStr;

/// `SECRET.FINGERPRINT`. The secret is sent only to a server whose CA has that fingerprint.
pub struct JoinToken {
    pub secret: String,
    pub ca: Fingerprint,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "invalid join token: expected the whole token that `onward node invite` printed (`onward_SECRET.FINGERPRINT`)"
)]
pub struct TokenError;

impl FromStr for JoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let text = text
            .trim_start_matches('\u{feff}')
            .trim()
            .trim_matches(['"', '\'']);
        let (secret, digits) = text.split_once('.').ok_or(TokenError)?;
        let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte).collect();
        let ca = bytes.and_then(|bytes| bytes.try_into().ok());
        if !secret.starts_with("onward_") || digits.len() != 64 {
            return Err(TokenError);
        }
        Ok(JoinToken {
            secret: secret.to_owned(),
            ca: ca.ok_or(TokenError)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_an_editor_but_not_truncation() {
        let text = format!("onward_a-b_c.{}", "0f".repeat(32));
        let token: JoinToken = format!("\u{feff}\"{text}\"\r\n").parse().unwrap();
        assert_eq!((token.secret.as_str(), token.ca), ("onward_a-b_c", [15; 32]));
        for wrong in [
            "",
            "onward_abc",
            &text[..text.len() - 1],
            &text[1..],
            "onward_a.é",
        ] {
            assert!(wrong.parse::<JoinToken>().is_err(), "{wrong}");
        }
    }
}
