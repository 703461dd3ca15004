//! MessagePack as Python's `msgpack` writes it for ZEO: text as `str`, byte strings as `bin`.

use crate::value::{DecodeError, MAX_DEPTH, Value};
use bytes::Bytes;

pub(crate) fn decode(message: &Bytes) -> Result<Value, DecodeError> {
    let mut reader = Reader { message, at: 0 };
    let value = reader.value(MAX_DEPTH)?;
    match message.len() - reader.at {
        0 => Ok(value),
        count => Err(DecodeError::Trailing {
            offset: reader.at,
            count,
        }),
    }
}

struct Reader<'a> {
    message: &'a Bytes,
    at: usize,
}

impl Reader<'_> {
    fn take(&mut self, count: usize) -> Result<&[u8], DecodeError> {
        let rest = &self.message[self.at..];
        let taken = rest.get(..count).ok_or(DecodeError::Ends(self.message.len()))?;
        self.at += count;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let taken = self.take(N)?;
        Ok(taken.try_into().expect("take returned the size asked for"))
    }

    /// An unsigned number of `width` bytes: 1, 2, 4 or 8.
    fn number(&mut self, width: usize) -> Result<u64, DecodeError> {
        let taken = self.take(width)?;
        Ok(taken
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn length(&mut self, width: usize) -> Result<usize, DecodeError> {
        self.number(width).map(|length| length as usize)
    }

    /// A value that nests at most `depth` levels.
    fn value(&mut self, depth: u8) -> Result<Value, DecodeError> {
        let offset = self.at;
        let [code] = self.array()?;
        Ok(match code {
            0x00..=0x7f => Value::Int(i64::from(code)),
            0xe0..=0xff => Value::Int(i64::from(code as i8)),
            0xa0..=0xbf => self.text(usize::from(code & 0x1f))?,
            0x90..=0x9f => self.tuple(usize::from(code & 0x0f), depth)?,
            0x80..=0x8f => self.dict(usize::from(code & 0x0f), depth)?,
            0xc0 => Value::None,
            0xc2 => Value::Bool(false),
            0xc3 => Value::Bool(true),
            0xc4..=0xc6 => {
                let length = self.length(1 << (code - 0xc4))?;
                let from = self.at;
                self.take(length)?;
                Value::Bytes(self.message.slice(from..self.at))
            }
            0xca => Value::Float(f64::from(f32::from_be_bytes(self.array()?))),
            0xcb => Value::Float(f64::from_be_bytes(self.array()?)),
            0xcc..=0xcf => {
                let number = self.number(1 << (code - 0xcc))?;
                i64::try_from(number).map_or_else(|_| large(number), Value::Int)
            }
            0xd0 => Value::Int(i64::from(i8::from_be_bytes(self.array()?))),
            0xd1 => Value::Int(i64::from(i16::from_be_bytes(self.array()?))),
            0xd2 => Value::Int(i64::from(i32::from_be_bytes(self.array()?))),
            0xd3 => Value::Int(i64::from_be_bytes(self.array()?)),
            0xd9..=0xdb => {
                let length = self.length(1 << (code - 0xd9))?;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let length = self.length(2 << (code - 0xdc))?;
                self.tuple(length, depth)?
            }
            0xde | 0xdf => {
                let length = self.length(2 << (code - 0xde))?;
                self.dict(length, depth)?
            }
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                let name = "extension type";
                return Err(DecodeError::Opcode { offset, name, code });
            }
        })
    }

    fn text(&mut self, length: usize) -> Result<Value, DecodeError> {
        let offset = self.at;
        let text = std::str::from_utf8(self.take(length)?);
        let rule = "string is not valid UTF-8";
        text.map(|text| Value::Text(text.to_owned()))
            .map_err(|_| DecodeError::Malformed { offset, rule })
    }

    fn tuple(&mut self, length: usize, depth: u8) -> Result<Value, DecodeError> {
        let depth = depth.checked_sub(1).ok_or(DecodeError::Deep(self.at))?;
        let mut values = Vec::with_capacity(length.min(TRUSTED));
        for _ in 0..length {
            values.push(self.value(depth)?);
        }
        Ok(Value::Tuple(values))
    }

    fn dict(&mut self, length: usize, depth: u8) -> Result<Value, DecodeError> {
        let depth = depth.checked_sub(1).ok_or(DecodeError::Deep(self.at))?;
        let mut pairs = Vec::with_capacity(length.min(TRUSTED));
        for _ in 0..length {
            pairs.push((self.value(depth)?, self.value(depth)?));
        }
        Ok(Value::Dict(pairs))
    }
}

/// How many values memory is reserved for before they are seen.
const TRUSTED: usize = 8;

fn large(number: u64) -> Value {
    let mut bytes = number.to_le_bytes().to_vec();
    bytes.push(0);
    Value::integer(bytes.into())
}

pub(crate) fn encode(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::None => out.push(0xc0),
        Value::Bool(false) => out.push(0xc2),
        Value::Bool(true) => out.push(0xc3),
        Value::Int(number) => encode_int(*number, out),
        Value::Long(bytes) => encode_long(bytes, out),
        Value::Float(number) => {
            out.push(0xcb);
            out.extend_from_slice(&number.to_be_bytes());
        }
        Value::Text(text) => encode_text(text, out),
        Value::Prefix(parts) => encode_text(&parts.join("/"), out),
        Value::Bytes(bytes) => {
            head(bytes.len(), [0xc4, 0xc5, 0xc6], out);
            out.extend_from_slice(bytes);
        }
        Value::List(values) | Value::Tuple(values) | Value::Set(values) | Value::FrozenSet(values) => {
            match values.len() {
                length @ 0..=15 => out.push(0x90 | length as u8),
                length => head(length, [0xdc, 0xdc, 0xdd], out),
            }
            values.iter().for_each(|value| encode(value, out));
        }
        Value::Dict(pairs) => {
            match pairs.len() {
                length @ 0..=15 => out.push(0x80 | length as u8),
                length => head(length, [0xde, 0xde, 0xdf], out),
            }
            for (key, value) in pairs {
                encode(key, out);
                encode(value, out);
            }
        }
    }
}

fn encode_text(text: &str, out: &mut Vec<u8>) {
    match text.len() {
        length @ 0..=31 => out.push(0xa0 | length as u8),
        length => head(length, [0xd9, 0xda, 0xdb], out),
    }
    out.extend_from_slice(text.as_bytes());
}

/// A length behind the code for its width of 1, 2 or 4 bytes. The first two codes are the same if there is none for 1
/// byte.
fn head(length: usize, codes: [u8; 3], out: &mut Vec<u8>) {
    match length {
        0..=0xff if codes[0] != codes[1] => out.extend_from_slice(&[codes[0], length as u8]),
        0..=0xffff => {
            out.push(codes[1]);
            out.extend_from_slice(&(length as u16).to_be_bytes());
        }
        _ => {
            let length = u32::try_from(length).expect("the length of a whole message has 32 bits");
            out.push(codes[2]);
            out.extend_from_slice(&length.to_be_bytes());
        }
    }
}

/// The shortest form, as Python's encoder chooses it.
fn encode_int(number: i64, out: &mut Vec<u8>) {
    let (code, width) = match number {
        -0x20..=0x7f => return out.push(number as u8),
        0x80..=0xff => (0xcc, 1),
        0x100..=0xffff => (0xcd, 2),
        0x1_0000..=0xffff_ffff => (0xce, 4),
        0x1_0000_0000.. => (0xcf, 8),
        -0x80.. => (0xd0, 1),
        -0x8000.. => (0xd1, 2),
        -0x8000_0000.. => (0xd2, 4),
        _ => (0xd3, 8),
    };
    out.push(code);
    out.extend_from_slice(&number.to_be_bytes()[8 - width..]);
}

fn encode_long(bytes: &[u8], out: &mut Vec<u8>) {
    if let [low @ .., 0] = bytes
        && low.len() == 8
    {
        out.push(0xcf);
        out.extend(low.iter().rev());
        return;
    }
    let (top, rest) = bytes.split_last().unwrap_or((&0, &[]));
    let top = f64::from(*top as i8);
    let number = rest
        .iter()
        .rev()
        .fold(top, |sum, byte| sum * 256.0 + f64::from(*byte));
    out.push(0xcb);
    out.extend_from_slice(&number.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::tests::{seeded, values};
    use proptest::prelude::*;

    fn written(value: &Value) -> Vec<u8> {
        let mut out = Vec::new();
        encode(value, &mut out);
        out
    }

    /// Written by ZEO's client.
    #[test]
    fn a_message_of_a_client_is_read_and_written_the_same() {
        let message = b"\x94\x00\xc3\xa9tpc_begin\x96\xcf\x00\x00\x7fTJD\xc0\x00\xc4\x01u\xc4\x01d\x82\xa1a\
            \x92\x01\x91\x02\xa1b\xa1t\xc0\xa1 ";
        let text = |text: &str| Value::Text(text.to_owned());
        let bytes = |bytes| Value::Bytes(Bytes::from_static(bytes));
        let list = Value::Tuple(vec![Value::Int(1), Value::Tuple(vec![Value::Int(2)])]);
        let arguments = vec![
            Value::Int(140_000_000_000_000),
            bytes(b"u"),
            bytes(b"d"),
            Value::Dict(vec![(text("a"), list), (text("b"), text("t"))]),
            Value::None,
            text(" "),
        ];
        let call = vec![
            Value::Int(0),
            Value::Bool(true),
            text("tpc_begin"),
            Value::Tuple(arguments),
        ];
        let value = Value::Tuple(call);
        assert_eq!(decode(&Bytes::from_static(message)).as_ref(), Ok(&value));
        assert_eq!(written(&value), message);
    }

    #[test]
    fn what_it_lacks_becomes_what_is_nearest() {
        let read = |value| decode(&written(&value).into()).expect("it was written");
        let long = |bytes| Value::Long(Bytes::from_static(bytes));
        assert_eq!(read(long(b"\0\0\0\0\0\0\0\0\x01")), Value::Float(2f64.powi(64)));
        assert_eq!(
            read(long(b"\0\0\0\0\0\0\0\0\xff")),
            Value::Float(-(2f64.powi(64)))
        );
        assert_eq!(read(long(b"\0\0\0\0\0\0\0\x80\0")), long(b"\0\0\0\0\0\0\0\x80\0"));
        assert_eq!(
            read(Value::Set(vec![Value::None])),
            Value::Tuple(vec![Value::None])
        );
    }

    #[test]
    fn errors_name_what_was_found_and_where() {
        let deep = [0x91; 1000];
        let cases: [(&'static [u8], &str); 6] = [
            (b"", "unexpected end of data at byte 0"),
            (b"\xdd\xff\xff\xff\xff\x01", "unexpected end of data at byte 6"),
            (b"\xc6\xff\xff\xff\xff\x01", "unexpected end of data at byte 6"),
            (b"\xc0\xc0", "unexpected trailing data at byte 1 (1 bytes)"),
            (
                b"\x91\xd4\x01\x01",
                "unsupported opcode 0xd4 (extension type) at byte 1",
            ),
            (b"\xa1\xff", "invalid data at byte 1: string is not valid UTF-8"),
        ];
        for (message, expected) in cases {
            let error = decode(&Bytes::from_static(message)).expect_err(expected);
            assert_eq!(error.to_string(), expected);
        }
        let error = decode(&Bytes::copy_from_slice(&deep)).expect_err("it is too deep");
        assert_eq!(error, DecodeError::Deep(101));
    }

    proptest! {
        #![proptest_config(seeded(128))]
        #[test]
        fn reads_what_it_writes(value in values(false)) {
            prop_assert_eq!(decode(&written(&value).into()), Ok(value.clone()));
        }

        #[test]
        fn survives_rubbish(value in values(false), at in any::<prop::sample::Index>(), byte: u8, rubbish: Vec<u8>) {
            let _ = decode(&rubbish.into());
            let mut message = written(&value);
            let at = at.index(message.len());
            prop_assert!(decode(&Bytes::copy_from_slice(&message[..at])).is_err());
            message[at] = byte;
            let _ = decode(&message.into());
        }
    }
}
