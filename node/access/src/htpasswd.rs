//! Password files in the format of Apache's `htpasswd`: one `USER:HASH` per line.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use sha1::Sha1;
use std::collections::BTreeMap;

/// About 60 ms for each check.
const COST: u32 = 10;
/// About a second. Each step doubles the time for which a wrong password keeps other visitors waiting.
const COST_MAX: u32 = 14;
/// bcrypt ignores the rest of a longer password.
pub const PASSWORD_BYTES_MAX: usize = 72;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Htpasswd {
    /// By user.
    pub hashes: BTreeMap<String, String>,
    /// The numbers of the lines that have no user with a supported hash.
    pub invalid_lines: Vec<usize>,
}

impl Htpasswd {
    pub fn parse(bytes: &[u8]) -> Self {
        let mut file = Htpasswd::default();
        let text = onward_formats::text::decode(bytes, None);
        let text = text.unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            // A third field is a comment.
            let mut fields = line.split(':');
            match (fields.next(), fields.next()) {
                (Some(user), Some(hash)) if !user.is_empty() && is_supported(hash) => {
                    // As in Apache and nginx, the first entry of a user counts.
                    file.hashes.entry(user.to_owned()).or_insert(hash.to_owned());
                }
                _ => file.invalid_lines.push(number),
            }
        }
        file
    }

    /// The valid entries, in the same format.
    pub fn to_text(&self) -> String {
        let parts = self
            .hashes
            .iter()
            .flat_map(|(user, hash)| [user, ":", hash, "\n"]);
        parts.collect()
    }
}

fn is_supported(hash: &str) -> bool {
    if let Some(digest) = hash.strip_prefix("{SHA}") {
        return STANDARD.decode(digest).is_ok_and(|it| it.len() == 20);
    }
    match Vec::from_iter(hash.split('$'))[..] {
        ["", "apr1", salt, digest] => salt.len() <= 8 && digest.len() == 22,
        ["", "2a" | "2b" | "2y", cost, rest] => {
            cost.parse().is_ok_and(|cost| (4..=COST_MAX).contains(&cost)) && rest.len() == 53
        }
        _ => false,
    }
}

/// The bcrypt hash of a password of at most [`PASSWORD_BYTES_MAX`] bytes. It blocks.
pub fn hash(password: &str) -> String {
    let parts = bcrypt::hash_with_salt(password, COST, rand::random()).expect("the cost is valid");
    parts.format_for_version(bcrypt::Version::TwoY)
}

/// Whether a password matches one of the hashes of a [`Htpasswd`]. It blocks.
pub fn verify(password: &[u8], hash: &str) -> bool {
    // Comparing digests reveals nothing about the stored hash through timing.
    let is_same = |computed: &str, stored: &str| crate::hash(computed) == crate::hash(stored);
    if let Some(digest) = hash.strip_prefix("{SHA}") {
        return is_same(&STANDARD.encode(Sha1::digest(password)), digest);
    }
    match hash.strip_prefix("$apr1$").and_then(|it| it.split_once('$')) {
        Some((salt, digest)) => is_same(&apr1(password, salt.as_bytes()), digest),
        None => bcrypt::verify(password, hash).unwrap_or(false),
    }
}

/// Apache's variant of MD5-crypt, which `htpasswd` writes by default.
fn apr1(password: &[u8], salt: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let alternate = Md5::digest([password, salt, password].concat());
    let mut input = [password, b"$apr1$", salt].concat();
    input.extend(alternate.iter().cycle().take(password.len()));
    let length_bits = std::iter::successors(Some(password.len()), |rest| Some(rest >> 1));
    input.extend(
        length_bits
            .take_while(|rest| *rest > 0)
            .map(|rest| if rest & 1 == 1 { 0 } else { password[0] }),
    );
    let mut digest = Md5::digest(input);
    for round in 0..1000 {
        let (first, last) = match round % 2 {
            1 => (password, &digest[..]),
            _ => (&digest[..], password),
        };
        let salt = if round % 3 == 0 { &[] } else { salt };
        let again = if round % 7 == 0 { &[] } else { password };
        digest = Md5::digest([first, salt, again, last].concat());
    }
    let groups: [&[usize]; 6] = [
        &[0, 6, 12],
        &[1, 7, 13],
        &[2, 8, 14],
        &[3, 9, 15],
        &[4, 10, 5],
        &[11],
    ];
    let mut text = String::new();
    for group in groups {
        let bits = group
            .iter()
            .fold(0, |bits, &at| (bits << 8) | usize::from(digest[at]));
        text.extend((0..=group.len()).map(|digit| char::from(DIGITS[(bits >> (6 * digit)) & 63])));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of "Password Formats" in the manual of the Apache HTTP Server.
    const APACHE: &str = "\u{feff}# staging\r\n\
        bcrypt:$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC\r\n\
        md5:$apr1$r31.....$HqJZimcKQFAMYayBlzkrA/:comment\r\n\
        \r\n\
        sha:{SHA}VBPuJHI7uixaa6LQGWx4s+5GKNE=\r\n\
        crypt:rqXexS6ZhobKA\r\n\
        slow:$2y$31$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC";

    #[test]
    fn the_hashes_of_htpasswd_are_verified() {
        let mut file = Htpasswd::parse(APACHE.as_bytes());
        assert_eq!(Vec::from_iter(file.hashes.keys()), ["bcrypt", "md5", "sha"]);
        assert_eq!(file.invalid_lines, [6, 7]);
        file.hashes.insert("new".to_owned(), hash("myPassword"));
        let file = Htpasswd::parse(file.to_text().as_bytes());
        assert_eq!(file.hashes.len(), 4);
        for (user, hash) in &file.hashes {
            assert!(verify(b"myPassword", hash), "{user}");
            for wrong in ["", "mypassword", hash] {
                assert!(!verify(wrong.as_bytes(), hash), "{user}");
            }
        }
    }
}
