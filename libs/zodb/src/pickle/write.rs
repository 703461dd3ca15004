//! Writes pickles of protocol 3, byte by byte as Python does.

use super::opcodes::*;
use crate::value::Value;

/// Appends a message as ZEO writes it: without a memo.
pub(crate) fn encode(value: &Value, out: &mut Vec<u8>) {
    Writer { out, memo: None }.pickle(value);
}

pub(super) fn dumps(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    let memo = Memo {
        next: 0,
        single: [None; SINGLES],
    };
    Writer {
        out: &mut out,
        memo: Some(Box::new(memo)),
    }
    .pickle(value);
    out
}

/// The memo keys that Python assigns to written values, to refer to them later.
struct Memo {
    next: u32,
    /// The memo keys of Python's singleton values, by their index.
    single: [Option<u32>; SINGLES],
}

// Latin-1 characters come first.
const EMPTY_TEXT: usize = 256;
const EMPTY_BYTES: usize = 257;
const SET: usize = 258;
const FROZEN_SET: usize = 259;
const BYTES: usize = 260;
const SINGLES: usize = BYTES + 256;

/// How many elements Python writes between a mark and its end.
const BATCH: usize = 1000;

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    memo: Option<Box<Memo>>,
}

impl Writer<'_> {
    fn pickle(mut self, value: &Value) {
        self.out.extend_from_slice(&[PROTO, 3]);
        self.value(value);
        self.out.push(STOP);
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::None => self.out.push(NONE),
            Value::Bool(true) => self.out.push(NEWTRUE),
            Value::Bool(false) => self.out.push(NEWFALSE),
            Value::Int(number) => self.int(*number),
            Value::Long(bytes) => self.counted(LONG1, LONG4, bytes),
            Value::Float(number) => {
                self.out.push(BINFLOAT);
                self.out.extend_from_slice(&number.to_be_bytes());
            }
            Value::Text(text) => self.text(text),
            Value::Bytes(bytes) => {
                let single = match &bytes[..] {
                    [] => Some(EMPTY_BYTES),
                    [byte] => Some(BYTES + usize::from(*byte)),
                    _ => None,
                };
                self.once(single, |this| this.counted(SHORT_BINBYTES, BINBYTES, bytes));
            }
            Value::List(values) => self.list(values),
            Value::Tuple(values) => self.tuple(values),
            Value::Dict(pairs) => {
                self.out.push(EMPTY_DICT);
                self.remember();
                self.dict_items(pairs);
            }
            Value::Set(values) => self.set(SET, b"builtins\nset\n", values),
            Value::FrozenSet(values) => self.set(FROZEN_SET, b"builtins\nfrozenset\n", values),
            Value::Prefix(parts) => self.prefix(parts),
        }
    }

    fn int(&mut self, number: i64) {
        let bytes = number.to_le_bytes();
        let (code, width) = match number {
            0..=0xff => (BININT1, 1),
            0x100..=0xffff => (BININT2, 2),
            -0x8000_0000..=0x7fff_ffff => (BININT, 4),
            _ => {
                // Without the bytes that only repeat the sign.
                let sign = if number < 0 { !number } else { number };
                let width = 8 - sign.leading_zeros().saturating_sub(1) as usize / 8;
                self.out.extend_from_slice(&[LONG1, width as u8]);
                self.out.extend_from_slice(&bytes[..width]);
                return;
            }
        };
        self.out.push(code);
        self.out.extend_from_slice(&bytes[..width]);
    }

    /// Bytes behind their length, which takes 1 byte if it can.
    fn counted(&mut self, short: u8, long: u8, bytes: &[u8]) {
        match u8::try_from(bytes.len()) {
            Ok(length) => self.out.extend_from_slice(&[short, length]),
            Err(_) => self.long(long, bytes.len()),
        }
        self.out.extend_from_slice(bytes);
    }

    /// An opcode with a length of 4 bytes.
    fn long(&mut self, code: u8, length: usize) {
        let length = u32::try_from(length).expect("the length of a whole message has 32 bits");
        self.out.push(code);
        self.out.extend_from_slice(&length.to_le_bytes());
    }

    fn text(&mut self, text: &str) {
        let mut characters = text.chars();
        let single = match (characters.next(), characters.next()) {
            (None, _) => Some(EMPTY_TEXT),
            (Some(character), None) => u8::try_from(character).ok().map(usize::from),
            _ => None,
        };
        self.once(single, |this| {
            this.long(BINUNICODE, text.len());
            this.out.extend_from_slice(text.as_bytes());
        });
    }

    fn tuple(&mut self, values: &[Value]) {
        let code = match values.len() {
            0 => return self.out.push(EMPTY_TUPLE),
            length @ 1..=3 => TUPLE1 + length as u8 - 1,
            _ => {
                self.out.push(MARK);
                TUPLE
            }
        };
        values.iter().for_each(|value| self.value(value));
        self.out.push(code);
        self.remember();
    }

    fn list(&mut self, values: &[Value]) {
        self.out.push(EMPTY_LIST);
        self.remember();
        if let [value] = values {
            self.value(value);
            return self.out.push(APPEND);
        }
        for batch in values.chunks(BATCH) {
            self.out.push(MARK);
            batch.iter().for_each(|value| self.value(value));
            self.out.push(APPENDS);
        }
    }

    fn dict_items(&mut self, pairs: &[(Value, Value)]) {
        if let [(key, value)] = pairs {
            self.value(key);
            self.value(value);
            return self.out.push(SETITEM);
        }
        for batch in pairs.chunks(BATCH) {
            self.out.push(MARK);
            for (key, value) in batch {
                self.value(key);
                self.value(value);
            }
            self.out.push(SETITEMS);
        }
        // Python sees that a dict is over only after a batch that is not full.
        if !pairs.is_empty() && pairs.len().is_multiple_of(BATCH) {
            self.out.extend_from_slice(&[MARK, SETITEMS]);
        }
    }

    fn set(&mut self, single: usize, name: &[u8], values: &[Value]) {
        self.global(Some(single), name);
        self.list(values);
        self.out.push(TUPLE1);
        self.remember();
        self.out.push(REDUCE);
        self.remember();
    }

    fn prefix(&mut self, parts: &[String]) {
        self.global(None, b"ZopeUndo.Prefix\nPrefix\n");
        self.out.extend_from_slice(&[EMPTY_TUPLE, NEWOBJ]);
        self.remember();
        let path = parts.iter().cloned().map(Value::Text).collect();
        self.value(&Value::Dict(vec![
            (Value::Text("length".to_owned()), Value::Int(parts.len() as i64)),
            (Value::Text("path".to_owned()), Value::List(path)),
        ]));
        self.out.push(BUILD);
    }

    fn global(&mut self, single: Option<usize>, name: &[u8]) {
        self.once(single, |this| {
            this.out.push(GLOBAL);
            this.out.extend_from_slice(name);
        });
    }

    /// Writes a value, or its memo key if it is a singleton that was written before.
    #[inline]
    fn once(&mut self, single: Option<usize>, write: impl FnOnce(&mut Self)) {
        if let Some(memo) = &mut self.memo
            && let Some(single) = single
        {
            if let Some(key) = memo.single[single] {
                return self.memo_code(BINGET, LONG_BINGET, key);
            }
            memo.single[single] = Some(memo.next);
        }
        write(self);
        self.remember();
    }

    /// Assigns a memo key to the value written last.
    #[inline]
    fn remember(&mut self) {
        if let Some(memo) = &mut self.memo {
            let key = memo.next;
            memo.next += 1;
            self.memo_code(BINPUT, LONG_BINPUT, key);
        }
    }

    fn memo_code(&mut self, short: u8, long: u8, key: u32) {
        match u8::try_from(key) {
            Ok(key) => self.out.extend_from_slice(&[short, key]),
            Err(_) => self.long(long, key as usize),
        }
    }
}
