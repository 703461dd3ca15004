//! The opcodes of pickles of protocols 0 to 5, and where each one's argument ends.

use crate::value::DecodeError;

/// The form of an opcode's argument.
#[derive(Clone, Copy)]
enum Argument {
    /// This many bytes.
    Fixed(u8),
    /// A little-endian length of this many bytes, and then the data.
    Counted(u8),
    /// This many lines.
    Lines(u8),
    /// There is no such opcode.
    Unknown,
}
use Argument::{Counted, Fixed, Lines};

macro_rules! opcodes {
    ($($code:literal $name:ident $argument:expr,)*) => {
        $(
            // Some need no name where they are read.
            #[allow(dead_code)]
            pub(crate) const $name: u8 = $code;
        )*

        const ARGUMENTS: [Argument; 256] = {
            let mut arguments = [Argument::Unknown; 256];
            $(arguments[$code] = $argument;)*
            arguments
        };

        /// The name that Python has for an opcode.
        pub(crate) fn name(code: u8) -> &'static str {
            match code {
                $($code => stringify!($name),)*
                _ => "unknown",
            }
        }
    };
}

opcodes! {
    0x28 MARK Fixed(0),
    0x29 EMPTY_TUPLE Fixed(0),
    0x2e STOP Fixed(0),
    0x30 POP Fixed(0),
    0x31 POP_MARK Fixed(0),
    0x32 DUP Fixed(0),
    0x42 BINBYTES Counted(4),
    0x43 SHORT_BINBYTES Counted(1),
    0x46 FLOAT Lines(1),
    0x47 BINFLOAT Fixed(8),
    0x49 INT Lines(1),
    0x4a BININT Fixed(4),
    0x4b BININT1 Fixed(1),
    0x4c LONG Lines(1),
    0x4d BININT2 Fixed(2),
    0x4e NONE Fixed(0),
    0x50 PERSID Lines(1),
    0x51 BINPERSID Fixed(0),
    0x52 REDUCE Fixed(0),
    0x53 STRING Lines(1),
    0x54 BINSTRING Counted(4),
    0x55 SHORT_BINSTRING Counted(1),
    0x56 UNICODE Lines(1),
    0x58 BINUNICODE Counted(4),
    0x5d EMPTY_LIST Fixed(0),
    0x61 APPEND Fixed(0),
    0x62 BUILD Fixed(0),
    0x63 GLOBAL Lines(2),
    0x64 DICT Fixed(0),
    0x65 APPENDS Fixed(0),
    0x67 GET Lines(1),
    0x68 BINGET Fixed(1),
    0x69 INST Lines(2),
    0x6a LONG_BINGET Fixed(4),
    0x6c LIST Fixed(0),
    0x6f OBJ Fixed(0),
    0x70 PUT Lines(1),
    0x71 BINPUT Fixed(1),
    0x72 LONG_BINPUT Fixed(4),
    0x73 SETITEM Fixed(0),
    0x74 TUPLE Fixed(0),
    0x75 SETITEMS Fixed(0),
    0x7d EMPTY_DICT Fixed(0),
    0x80 PROTO Fixed(1),
    0x81 NEWOBJ Fixed(0),
    0x82 EXT1 Fixed(1),
    0x83 EXT2 Fixed(2),
    0x84 EXT4 Fixed(4),
    0x85 TUPLE1 Fixed(0),
    0x86 TUPLE2 Fixed(0),
    0x87 TUPLE3 Fixed(0),
    0x88 NEWTRUE Fixed(0),
    0x89 NEWFALSE Fixed(0),
    0x8a LONG1 Counted(1),
    0x8b LONG4 Counted(4),
    0x8c SHORT_BINUNICODE Counted(1),
    0x8d BINUNICODE8 Counted(8),
    0x8e BINBYTES8 Counted(8),
    0x8f EMPTY_SET Fixed(0),
    0x90 ADDITEMS Fixed(0),
    0x91 FROZENSET Fixed(0),
    0x92 NEWOBJ_EX Fixed(0),
    0x93 STACK_GLOBAL Fixed(0),
    0x94 MEMOIZE Fixed(0),
    0x95 FRAME Fixed(8),
    0x96 BYTEARRAY8 Counted(8),
    0x97 NEXT_BUFFER Fixed(0),
    0x98 READONLY_BUFFER Fixed(0),
}

/// Takes the opcode at `at` and its argument: without the length before it, without the end of its last line.
#[inline]
pub(crate) fn next<'a>(pickle: &'a [u8], at: &mut usize) -> Result<(u8, &'a [u8]), DecodeError> {
    let ends = || DecodeError::Ends(pickle.len());
    let code = *pickle.get(*at).ok_or_else(ends)?;
    let rest = &pickle[*at + 1..];
    let (from, to, end) = match ARGUMENTS[usize::from(code)] {
        Fixed(count) => (0, usize::from(count), usize::from(count)),
        Counted(width) => {
            let width = usize::from(width);
            let to = width.saturating_add(number(rest.get(..width).ok_or_else(ends)?) as usize);
            (width, to, to)
        }
        Lines(count) => {
            let mut breaks = rest.iter().enumerate().filter(|(_, byte)| **byte == b'\n');
            let (last, _) = breaks.nth(usize::from(count) - 1).ok_or_else(ends)?;
            (0, last, last + 1)
        }
        Argument::Unknown => return Err(unexpected(code, *at)),
    };
    let argument = rest.get(from..to).ok_or_else(ends)?;
    *at += 1 + end;
    Ok((code, argument))
}

/// The error for an opcode that is not allowed here.
#[cold]
pub(crate) fn unexpected(code: u8, offset: usize) -> DecodeError {
    let name = name(code);
    DecodeError::Opcode { offset, name, code }
}

/// A little-endian unsigned number of up to 8 bytes.
#[inline]
pub(crate) fn number(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .rev()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// The number in the memo that an argument of GET, PUT or their binary forms names.
#[inline]
pub(crate) fn memo_key(code: u8, argument: &[u8], offset: usize) -> Result<u64, DecodeError> {
    if !matches!(code, GET | PUT) {
        return Ok(number(argument));
    }
    let rule = "a reference ID in the Python pickle is not a decimal number";
    let text = std::str::from_utf8(argument).ok();
    text.and_then(|text| text.parse().ok())
        .ok_or(DecodeError::Malformed { offset, rule })
}
