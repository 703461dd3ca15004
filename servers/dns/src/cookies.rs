//! Cookies (RFC 7873, RFC 9018): a client that returns one proves its source address.

use siphasher::sip::SipHasher24;
use std::hash::Hasher;
use std::net::IpAddr;

/// The number of the option.
pub(crate) const OPTION: u16 = 10;
const CLIENT_BYTES: usize = 8;
const SERVER_BYTES: usize = 16;
/// The size of a cookie in an answer, in bytes.
pub(crate) const ANSWER_BYTES: usize = 4 + CLIENT_BYTES + SERVER_BYTES;
/// How long a cookie is valid, and how far its time may be ahead, in seconds (RFC 9018, 4.3).
const AGE_MAX: u32 = 3600;
const AHEAD_MAX: u32 = 300;
/// The version, and three reserved bytes.
const HEAD: [u8; 4] = [1, 0, 0, 0];

/// Makes cookies that every server with the same secret recognizes.
pub(crate) struct Cookies([u8; 16]);

/// The cookie that a client sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cookie<'a> {
    client: &'a [u8],
    server: &'a [u8],
}

/// Whether this is a valid length for a cookie (RFC 7873, 4).
pub(crate) fn is_sound(length: usize) -> bool {
    matches!(length, CLIENT_BYTES | 16..=40)
}

/// The cookie among the EDNS options; an error if it is malformed (RFC 7873, 5.2.2).
pub(crate) fn read(mut options: &[u8]) -> Result<Option<Cookie<'_>>, ()> {
    while let Some((head, rest)) = options.split_first_chunk::<4>() {
        let length = usize::from(u16::from_be_bytes([head[2], head[3]]));
        let (data, rest) = rest.split_at_checked(length).ok_or(())?;
        if u16::from_be_bytes([head[0], head[1]]) == OPTION {
            return match is_sound(length) {
                true => Ok(Some(Cookie {
                    client: &data[..CLIENT_BYTES],
                    server: &data[CLIENT_BYTES..],
                })),
                false => Err(()),
            };
        }
        options = rest;
    }
    match options.is_empty() {
        true => Ok(None),
        false => Err(()),
    }
}

impl Cookies {
    pub(crate) fn new(secret: [u8; 16]) -> Self {
        Cookies(secret)
    }

    fn make(&self, client: &[u8], address: IpAddr, time: u32) -> [u8; SERVER_BYTES] {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        hasher.write(client);
        hasher.write(&HEAD);
        hasher.write(&time.to_be_bytes());
        match address {
            IpAddr::V4(address) => hasher.write(&address.octets()),
            IpAddr::V6(address) => hasher.write(&address.octets()),
        }
        let mut cookie = [0; SERVER_BYTES];
        cookie[..4].copy_from_slice(&HEAD);
        cookie[4..8].copy_from_slice(&time.to_be_bytes());
        cookie[8..].copy_from_slice(&hasher.finish().to_le_bytes());
        cookie
    }

    /// Whether a client's cookie was issued here.
    pub(crate) fn is_known(&self, cookie: Cookie<'_>, address: IpAddr, now: u32) -> bool {
        let Some(time) = cookie.server.get(4..8) else {
            return false;
        };
        let time = u32::from_be_bytes(time.try_into().expect("four bytes"));
        let age = now.wrapping_sub(time);
        (age <= AGE_MAX || time.wrapping_sub(now) <= AHEAD_MAX)
            && cookie.server == self.make(cookie.client, address, time)
    }

    /// Adds a cookie to an answer that ends with an OPT record without options.
    pub(crate) fn add(&self, answer: &mut Vec<u8>, cookie: Cookie<'_>, address: IpAddr, now: u32) {
        let Some(at) = answer.len().checked_sub(2).filter(|at| answer[*at..] == [0, 0]) else {
            return;
        };
        answer.truncate(at);
        answer.extend_from_slice(&(ANSWER_BYTES as u16).to_be_bytes());
        answer.extend_from_slice(&OPTION.to_be_bytes());
        answer.extend_from_slice(&((CLIENT_BYTES + SERVER_BYTES) as u16).to_be_bytes());
        answer.extend_from_slice(cookie.client);
        answer.extend_from_slice(&self.make(cookie.client, address, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_are_those_of_rfc_9018() {
        // The example of the RFC's appendix A.1.
        let secret = 0xe5e9_73e5_a6b2_a43f_48e7_dc84_9e37_bfcf_u128.to_be_bytes();
        let cookies = Cookies::new(secret);
        let client = 0x2464_c4ab_cf10_c957_u64.to_be_bytes();
        let address = "198.51.100.100".parse().expect("an address");
        let made = cookies.make(&client, address, 1_559_731_985);
        assert_eq!(
            u128::from_be_bytes(made),
            0x0100_0000_5cf7_9f11_1f81_30c3_eee2_9480
        );
        let sent = Cookie {
            client: &client,
            server: &made,
        };
        assert!(cookies.is_known(sent, address, 1_559_731_985 + 3600));
        assert!(!cookies.is_known(sent, address, 1_559_731_985 + 3601));
        assert!(!cookies.is_known(sent, [198, 51, 100, 101].into(), 1_559_731_985));
    }

    #[test]
    fn a_cookie_has_the_length_of_one() {
        let option = |length: usize| [&[0, 10, 0, length as u8][..], &vec![7; length]].concat();
        for length in [8, 16, 24, 40] {
            assert!(
                read(&option(length)).is_ok_and(|cookie| cookie.is_some()),
                "{length}"
            );
        }
        for length in [0, 7, 9, 15, 41] {
            assert!(read(&option(length)).is_err(), "{length}");
        }
        assert_eq!(read(&[0, 3, 0, 1, 9]), Ok(None));
        assert!(read(&[0, 3, 0, 2, 9]).is_err());
    }
}
