//! The plain data that messages and extensions consist of, and the two encodings of messages.

use crate::{messagepack, pickle};
use bytes::Bytes;

/// A value in a message.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    None,
    Bool(bool),
    Int(i64),
    /// An integer beyond 64 bits: two's complement, the lowest byte first, without needless bytes.
    Long(Bytes),
    Float(f64),
    Text(String),
    Bytes(Bytes),
    List(Vec<Value>),
    Tuple(Vec<Value>),
    /// Pairs in the order in which they were written. Python writes no key twice.
    Dict(Vec<(Value, Value)>),
    Set(Vec<Value>),
    FrozenSet(Vec<Value>),
    /// Zope's filter in `undoInfo`: it equals every path, separated by `/`, that begins with these parts.
    Prefix(Vec<String>),
}

/// How deep values may be nested. It keeps recursion over them within any thread's stack.
pub(crate) const MAX_DEPTH: u8 = 100;

impl Value {
    /// The integer of these bytes in two's complement, the lowest byte first.
    pub(crate) fn integer(mut bytes: Bytes) -> Value {
        let negative = bytes.last().is_some_and(|last| *last >= 0x80);
        let fill = if negative { 0xff } else { 0 };
        while let [.., next, last] = &bytes[..]
            && *last == fill
            && (*next >= 0x80) == negative
        {
            bytes.truncate(bytes.len() - 1);
        }
        if bytes.len() > 8 {
            return Value::Long(bytes);
        }
        let mut whole = [fill; 8];
        whole[..bytes.len()].copy_from_slice(&bytes);
        Value::Int(i64::from_le_bytes(whole))
    }
}

/// How the messages of a connection are written. The server announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Pickles of protocol 3, announced as `Z5`.
    Pickle,
    /// MessagePack, announced as `M5`. Lists arrive as tuples.
    MessagePack,
}

impl Encoding {
    /// Reads a whole message. Its byte strings are slices of the message, not copies.
    ///
    /// The value takes at most 3 MiB and about 200 bytes for each byte of the message, so bound the message's length.
    pub fn decode(self, message: &Bytes) -> Result<Value, DecodeError> {
        match self {
            Encoding::Pickle => pickle::decode(message),
            Encoding::MessagePack => messagepack::decode(message),
        }
    }

    /// Appends the message to `out`.
    ///
    /// MessagePack has no sets, which become arrays, and no integers beyond 64 bits, which become floating-point numbers.
    pub fn encode(self, value: &Value, out: &mut Vec<u8>) {
        match self {
            Encoding::Pickle => pickle::encode(value, out),
            Encoding::MessagePack => messagepack::encode(value, out),
        }
    }
}

/// Why data cannot be read. Offsets count bytes from the beginning of the data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("unexpected end of data at byte {0}")]
    Ends(usize),
    #[error("unexpected trailing data at byte {offset} ({count} bytes)")]
    Trailing { offset: usize, count: usize },
    #[error("unsupported opcode 0x{code:02x} ({name}) at byte {offset}")]
    Opcode {
        offset: usize,
        name: &'static str,
        code: u8,
    },
    #[error("type `{name}` at byte {offset} is not allowed; only basic built-in types are supported")]
    Global { offset: usize, name: String },
    #[error("invalid data at byte {offset}: {rule}")]
    Malformed { offset: usize, rule: &'static str },
    #[error("values are nested too deeply at byte {0} (maximum {MAX_DEPTH} levels)")]
    Deep(usize),
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    pub(crate) fn seeded(cases: u32) -> ProptestConfig {
        ProptestConfig {
            cases,
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(1),
            ..ProptestConfig::default()
        }
    }

    /// Values of every kind. `pickled` ones include what MessagePack does not have.
    pub(crate) fn values(pickled: bool) -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::None),
            any::<bool>().prop_map(Value::Bool),
            (any::<i64>(), 0..64).prop_map(|(number, shift)| Value::Int(number >> shift)),
            (u64::MAX / 2 + 1..)
                .prop_map(|number| Value::integer([&number.to_le_bytes()[..], &[0]].concat().into())),
            (-1e300..1e300).prop_map(Value::Float),
            ".{0,40}".prop_map(Value::Text),
            prop::collection::vec(any::<u8>(), 0..300).prop_map(|bytes| Value::Bytes(bytes.into())),
        ];
        leaf.prop_recursive(4, 40, 6, move |inner| {
            let many = prop::collection::vec(inner.clone(), 0..18);
            let dict = prop::collection::vec((inner.clone(), inner), 0..18).prop_map(Value::Dict);
            if pickled {
                let lists = prop_oneof![
                    many.clone().prop_map(Value::List),
                    many.clone().prop_map(Value::Set),
                    many.clone().prop_map(Value::FrozenSet),
                ];
                prop_oneof![many.prop_map(Value::Tuple), dict, lists].boxed()
            } else {
                prop_oneof![many.prop_map(Value::Tuple), dict].boxed()
            }
        })
    }

    #[test]
    fn integers_have_one_form() {
        let integer = |bytes: &'static [u8]| Value::integer(Bytes::from_static(bytes));
        assert_eq!(integer(b""), Value::Int(0));
        assert_eq!(integer(b"\xff\0\0"), Value::Int(255));
        assert_eq!(integer(b"\x80\xff\xff"), Value::Int(-128));
        assert_eq!(integer(b"\0\0\0\0\0\0\0\x80\xff"), Value::Int(i64::MIN));
        let long = Bytes::from_static(b"\0\0\0\0\0\0\0\x80\0");
        assert_eq!(integer(b"\0\0\0\0\0\0\0\x80\0\0"), Value::Long(long));
    }
}
