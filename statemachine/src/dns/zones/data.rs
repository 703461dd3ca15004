//! The positions of domain names in record data.

use super::kind;
use std::ops::Range;

/// The names in record data whose canonical form is lower case (RFC 4034, 6.2), as far as the data is well-formed for
/// its type.
pub fn names_in(kind: u16, data: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let (from, count) = match kind {
        // Of old mail types, too: MD, MF, MB, MG, MR.
        kind::NS | 3 | 4 | kind::CNAME | 7..=9 | kind::PTR | kind::DNAME => (0, 1),
        // MINFO and RP.
        kind::SOA | 14 | 17 => (0, 2),
        // AFSDB, RT and KX.
        kind::MX | 18 | 21 | 36 => (2, 1),
        // PX.
        26 => (2, 2),
        kind::SRV => (6, 1),
        kind::NAPTR => (after_strings(data, 4, 3), 1),
        kind::RRSIG => (18, 1),
        _ => (0, 0),
    };
    let mut at = from;
    (0..count).map_while(move |_| {
        let begin = at;
        loop {
            let length = usize::from(*data.get(at)?);
            at += 1 + length;
            if length == 0 {
                return Some(begin..at);
            }
        }
    })
}

fn after_strings(data: &[u8], from: usize, count: usize) -> usize {
    (0..count).fold(from, |at, _| {
        at + 1 + usize::from(data.get(at).copied().unwrap_or_default())
    })
}

/// The data in canonical form, as it is compared and signed.
#[must_use]
pub fn canonical(kind: u16, data: &[u8]) -> Vec<u8> {
    let mut bytes = data.to_vec();
    for name in names_in(kind, data) {
        // The lengths of labels are no letters.
        bytes[name].make_ascii_lowercase();
    }
    bytes
}

/// Types as `NSEC` has them (RFC 4034, 4.1.2).
pub fn type_bitmap(mut kinds: Vec<u16>) -> Vec<u8> {
    kinds.sort_unstable();
    kinds.dedup();
    let mut bytes = Vec::new();
    for window in kinds.chunk_by(|one, next| one >> 8 == next >> 8) {
        let mut bits = [0u8; 32];
        let mut length = 0;
        for kind in window {
            let place = usize::from(*kind & 0xff);
            bits[place / 8] |= 0x80 >> (place % 8);
            length = place / 8 + 1;
        }
        bytes.extend_from_slice(&[(window[0] >> 8) as u8, length as u8]);
        bytes.extend_from_slice(&bits[..length]);
    }
    bytes
}

/// The types that [`type_bitmap`] was made of.
pub fn types_of_bitmap(mut bytes: &[u8]) -> Vec<u16> {
    let mut kinds = Vec::new();
    while let [window, length, rest @ ..] = bytes {
        let (bits, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        for place in 0..bits.len() * 8 {
            if bits[place / 8] & (0x80 >> (place % 8)) != 0 {
                kinds.push(u16::from(*window) << 8 | place as u16);
            }
        }
        bytes = rest;
    }
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_return_from_their_bits() {
        // RFC 4034, 4.3.
        let kinds = vec![1, 15, 46, 47, 1234];
        let bits = type_bitmap(kinds.clone());
        assert_eq!(bits[..8], [0, 6, 0x40, 1, 0, 0, 0, 3]);
        assert_eq!(types_of_bitmap(&bits), kinds);
    }

    #[test]
    fn names_count_in_lower_case_and_nothing_else_does() {
        for (kind, data, expected) in [
            (kind::NS, &b"\x02Ns\x00"[..], &b"\x02ns\x00"[..]),
            (kind::MX, b"AA\x02Mx\x01X\x00", b"AA\x02mx\x01x\x00"),
            (kind::SOA, b"\x01A\x00\x01B\x00AAAA", b"\x01a\x00\x01b\x00AAAA"),
            (kind::SRV, b"AABBCC\x01X\x00", b"AABBCC\x01x\x00"),
            (
                kind::NAPTR,
                b"AABB\x01U\x00\x03A!B\x01X\x00",
                b"AABB\x01U\x00\x03A!B\x01x\x00",
            ),
            (kind::TXT, b"\x02Ab", b"\x02Ab"),
            // Cut short.
            (kind::MX, b"AA\x09Mx", b"AA\x09Mx"),
            (kind::NAPTR, b"A", b"A"),
        ] {
            assert_eq!(canonical(kind, data), expected, "{kind}");
        }
    }
}
