//! The arguments of opcodes that are lines of text, which protocol 0 has.

use crate::value::Value;
use bytes::Bytes;

/// The rule that a line breaks.
type Rule = &'static str;

fn ascii(line: &[u8]) -> &str {
    std::str::from_utf8(line).unwrap_or_default()
}

/// A decimal integer of at most 127 bits, which Python 2 ends with `L` if it is a long one.
pub(super) fn integer(line: &[u8]) -> Result<Value, Rule> {
    match line {
        b"00" => return Ok(Value::Bool(false)),
        b"01" => return Ok(Value::Bool(true)),
        _ => {}
    }
    let number: Result<i128, _> = ascii(line.strip_suffix(b"L").unwrap_or(line)).parse();
    let bytes = number
        .map_err(|_| "invalid integer: expected a decimal number below 2^127")?
        .to_le_bytes();
    Ok(Value::integer(Bytes::copy_from_slice(&bytes)))
}

pub(super) fn float(line: &[u8]) -> Result<Value, Rule> {
    let number = ascii(line).parse().map_err(|_| "invalid floating-point number")?;
    Ok(Value::Float(number))
}

/// A byte string as Python 2 writes its literals, with quotes.
pub(crate) fn string(line: &[u8]) -> Result<Vec<u8>, Rule> {
    let inner = match line {
        [b'\'', inner @ .., b'\''] | [b'"', inner @ .., b'"'] => inner,
        _ => return Err("a string in the Python pickle is not quoted"),
    };
    let mut bytes = Vec::with_capacity(inner.len());
    let mut rest = inner.iter().copied();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'\\' => match rest.next() {
                Some(byte @ (b'\\' | b'\'' | b'"')) => byte,
                Some(b'n') => b'\n',
                Some(b'r') => b'\r',
                Some(b't') => b'\t',
                Some(b'x') => hexadecimal(&mut rest, 2)? as u8,
                _ => return Err("invalid escape sequence in string"),
            },
            byte => byte,
        });
    }
    Ok(bytes)
}

/// Latin-1 with `\u` and `\U` before the hexadecimal digits of all other characters.
pub(super) fn unicode(line: &[u8]) -> Result<Value, Rule> {
    let mut text = String::with_capacity(line.len());
    let mut rest = line.iter().copied();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            text.push(char::from(byte));
            continue;
        }
        let code = match rest.next() {
            Some(b'u') => hexadecimal(&mut rest, 4)?,
            Some(b'U') => hexadecimal(&mut rest, 8)?,
            next => {
                text.push('\\');
                text.extend(next.map(char::from));
                continue;
            }
        };
        text.push(
            char::from_u32(code)
                .ok_or("a string in the Python pickle contains invalid Unicode (an unpaired surrogate)")?,
        );
    }
    Ok(Value::Text(text))
}

fn hexadecimal(rest: &mut impl Iterator<Item = u8>, digits: usize) -> Result<u32, Rule> {
    (0..digits).try_fold(0, |number, _| {
        let digit = rest.next().and_then(|byte| char::from(byte).to_digit(16));
        Ok(number << 4 | digit.ok_or("incomplete hexadecimal escape sequence")?)
    })
}
