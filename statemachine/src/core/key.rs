//! The order-preserving encoding of keys.

use super::Fault;
use std::net::IpAddr;

/// A key whose encoded bytes sort as the value does, and which can stand before other keys in a tuple.
pub trait Key: Sized {
    /// Appends the encoding to `out`.
    fn encode(&self, out: &mut Vec<u8>);
    /// Takes one value off the front of `bytes`.
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault>;
    /// The key as text for people, the parts of a tuple separated by `/`.
    fn text(&self) -> String;
}

fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Result<&'a [u8], Fault> {
    match bytes.split_at_checked(count) {
        Some((head, tail)) => {
            *bytes = tail;
            Ok(head)
        }
        None => Err(Fault::corrupt("a database key is truncated")),
    }
}

/// As many bytes off the front as the array has.
pub(crate) fn take_array<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], Fault> {
    let head = take(bytes, N)?;
    Ok(head.try_into().expect("take returned the size asked for"))
}

macro_rules! integer_keys {
    ($($type:ty),*) => {$(
        impl Key for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }
            fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
                Ok(<$type>::from_be_bytes(take_array(bytes)?))
            }
            fn text(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
integer_keys!(u8, u16, u32, u64, u128);

impl Key for () {
    fn encode(&self, _out: &mut Vec<u8>) {}
    fn decode(_bytes: &mut &[u8]) -> Result<Self, Fault> {
        Ok(())
    }
    fn text(&self) -> String {
        String::new()
    }
}

/// The family before the bytes: IPv4 addresses sort before IPv6 ones, and each as numbers do.
impl Key for IpAddr {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            IpAddr::V4(address) => {
                out.push(4);
                out.extend_from_slice(&address.octets());
            }
            IpAddr::V6(address) => {
                out.push(6);
                out.extend_from_slice(&address.octets());
            }
        }
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        match take_array(bytes)? {
            [4] => Ok(take_array::<4>(bytes)?.into()),
            [6] => Ok(take_array::<16>(bytes)?.into()),
            [family] => Err(Fault::corrupt(format!(
                "a database key contains an IP address that is neither IPv4 nor IPv6 (address family \
                 {family})"
            ))),
        }
    }
    fn text(&self) -> String {
        self.to_string()
    }
}

/// Bytes are terminated by `00 00`, and a zero inside is written `00 ff`, so that a prefix sorts first.
impl Key for Vec<u8> {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_bytes(self, out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        let mut value = Vec::new();
        loop {
            match take(bytes, 1)?[0] {
                0 => match take(bytes, 1)?[0] {
                    0 => return Ok(value),
                    0xff => value.push(0),
                    _ => {
                        return Err(Fault::corrupt(
                            "a database key contains an invalid escape sequence",
                        ));
                    }
                },
                byte => value.push(byte),
            }
        }
    }
    fn text(&self) -> String {
        self.escape_ascii().to_string()
    }
}

impl Key for String {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_bytes(self.as_bytes(), out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        String::from_utf8(Vec::<u8>::decode(bytes)?)
            .map_err(|_| Fault::corrupt("a database key contains text that is not valid UTF-8"))
    }
    fn text(&self) -> String {
        self.escape_debug().to_string()
    }
}

/// Appends the key of a byte string.
pub fn encode_bytes(value: &[u8], out: &mut Vec<u8>) {
    encode_bytes_prefix(value, out);
    out.extend_from_slice(&[0, 0]);
}

/// The encoding of `value` without its terminator: a bound that every byte string beginning with it shares.
pub fn encode_bytes_prefix(value: &[u8], out: &mut Vec<u8>) {
    if !value.contains(&0) {
        return out.extend_from_slice(value);
    }
    out.reserve(2 * value.len());
    for &byte in value {
        out.push(byte);
        if byte == 0 {
            out.push(0xff);
        }
    }
}

impl<A: Key, B: Key> Key for (A, B) {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        Ok((A::decode(bytes)?, B::decode(bytes)?))
    }
    fn text(&self) -> String {
        format!("{}/{}", self.0.text(), self.1.text())
    }
}

impl<A: Key, B: Key, C: Key> Key for (A, B, C) {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
        self.2.encode(out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        Ok((A::decode(bytes)?, B::decode(bytes)?, C::decode(bytes)?))
    }
    fn text(&self) -> String {
        format!("{}/{}/{}", self.0.text(), self.1.text(), self.2.text())
    }
}

/// The smallest byte string greater than every string that begins with `prefix`; empty where there is none.
pub fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut bound = prefix.to_vec();
    while let Some(last) = bound.pop() {
        if last < u8::MAX {
            bound.push(last + 1);
            return bound;
        }
    }
    bound
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn bytes_of<K: Key>(key: &K) -> Vec<u8> {
        let mut out = Vec::new();
        key.encode(&mut out);
        out
    }

    proptest! {
        #[test]
        fn order_is_preserved_and_keys_return(
            a in any::<(Vec<u8>, u32)>(), b in any::<(Vec<u8>, u32)>(), text in any::<String>(),
        ) {
            prop_assert_eq!(bytes_of(&a).cmp(&bytes_of(&b)), a.cmp(&b));
            let encoded = bytes_of(&(text.clone(), a.clone()));
            let mut rest = &encoded[..];
            prop_assert_eq!(<(String, (Vec<u8>, u32))>::decode(&mut rest).expect("decodes"), (text, a));
            prop_assert!(rest.is_empty());
        }
    }

    #[test]
    fn prefix_bound_skips_full_bytes() {
        assert_eq!(after_prefix(&[1, 0xff]), [2]);
        assert_eq!(after_prefix(&[0xff]), [] as [u8; 0]);
    }
}
