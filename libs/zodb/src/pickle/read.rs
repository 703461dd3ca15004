//! The stack machine that reads pickles of plain data.

use super::memo::Memo;
use super::{opcodes, text};
use crate::value::{DecodeError, MAX_DEPTH, Value};
use bytes::Bytes;
use opcodes::*;

pub(crate) fn decode(pickle: &Bytes) -> Result<Value, DecodeError> {
    let mut machine = Machine {
        pickle,
        stack: Vec::with_capacity(8),
        marks: Vec::new(),
        memo: Memo::new(pickle),
    };
    let mut at = 0;
    loop {
        let offset = at;
        let (code, argument) = opcodes::next(pickle, &mut at)?;
        let step = machine.step(code, argument, &pickle[at..]);
        step.map_err(|refusal| match refusal {
            Refusal::Rule(rule) => DecodeError::Malformed { offset, rule },
            Refusal::Opcode => opcodes::unexpected(code, offset),
            Refusal::Deep => DecodeError::Deep(offset),
            Refusal::Global => {
                let name = String::from_utf8_lossy(argument).replace('\n', ".");
                DecodeError::Global { offset, name }
            }
        })?;
        if code == STOP {
            break;
        }
    }
    let rule = "the Python pickle must contain exactly one top-level value";
    let left = machine
        .stack
        .pop()
        .filter(|_| machine.stack.is_empty() && machine.marks.is_empty());
    let Some(Slot {
        item: Item::Value(value),
        ..
    }) = left
    else {
        return Err(DecodeError::Malformed { offset: at - 1, rule });
    };
    match pickle.len() - at {
        0 => Ok(value),
        count => Err(DecodeError::Trailing { offset: at, count }),
    }
}

/// Why an opcode is refused.
enum Refusal {
    Rule(&'static str),
    Opcode,
    Global,
    Deep,
}

impl From<&'static str> for Refusal {
    fn from(rule: &'static str) -> Self {
        Self::Rule(rule)
    }
}

/// An entry of the stack.
#[derive(Clone)]
pub(super) struct Slot {
    item: Item,
    /// How many levels the value has below it.
    depth: u8,
}

#[derive(Clone)]
enum Item {
    Value(Value),
    Builtin(Builtin),
}

/// The built-in types that plain data name because they have no opcode of their own.
#[derive(Clone, Copy)]
enum Builtin {
    Dict,
    Set,
    FrozenSet,
    /// The function with which Python 3 wraps the text of a byte string, for programs of Python 2.
    Encode,
    Bytes,
    Prefix,
}

impl Slot {
    pub(super) fn value(&self) -> Option<&Value> {
        match &self.item {
            Item::Value(value) => Some(value),
            Item::Builtin(_) => None,
        }
    }

    /// Whether more may be put into the value.
    pub(super) fn grows(&self) -> bool {
        matches!(
            self.value(),
            Some(Value::List(_) | Value::Dict(_) | Value::Prefix(_))
        )
    }
}

struct Machine<'a> {
    pickle: &'a Bytes,
    stack: Vec<Slot>,
    marks: Vec<usize>,
    memo: Memo,
}

impl Machine<'_> {
    /// Executes one opcode. `rest` is the remainder of the pickle.
    #[inline]
    fn step(&mut self, code: u8, argument: &[u8], rest: &[u8]) -> Result<(), Refusal> {
        let value = match code {
            PROTO | STOP => return Ok(()),
            MARK => {
                self.marks.push(self.stack.len());
                return Ok(());
            }
            NONE => Value::None,
            NEWTRUE => Value::Bool(true),
            NEWFALSE => Value::Bool(false),
            BININT1 | BININT2 => Value::Int(number(argument) as i64),
            BININT => Value::Int(i64::from(number(argument) as u32 as i32)),
            LONG1 | LONG4 => Value::integer(self.pickle.slice_ref(argument)),
            BINFLOAT => Value::Float(f64::from_bits(number(argument).swap_bytes())),
            BINBYTES | SHORT_BINBYTES => Value::Bytes(self.pickle.slice_ref(argument)),
            BINUNICODE => {
                let text = std::str::from_utf8(argument).map_err(|_| "string is not valid UTF-8")?;
                Value::Text(text.to_owned())
            }
            INT | LONG => text::integer(argument)?,
            FLOAT => text::float(argument)?,
            UNICODE => text::unicode(argument)?,
            STRING => old_string(text::string(argument)?.into()),
            BINSTRING | SHORT_BINSTRING => old_string(self.pickle.slice_ref(argument)),
            EMPTY_TUPLE => Value::Tuple(Vec::new()),
            EMPTY_LIST => Value::List(Vec::new()),
            EMPTY_DICT => Value::Dict(Vec::new()),
            TUPLE1 | TUPLE2 | TUPLE3 => {
                let from = self.below(usize::from(code - TUPLE1) + 1)?;
                return self.collect(from, |values| Ok(Value::Tuple(values)));
            }
            TUPLE | LIST | DICT => {
                let from = self.mark()?;
                return self.collect(from, |values| match code {
                    TUPLE => Ok(Value::Tuple(values)),
                    LIST => Ok(Value::List(values)),
                    _ => pairs(values).map(Value::Dict),
                });
            }
            APPEND | SETITEM => {
                let from = self.below(if code == APPEND { 1 } else { 2 })?;
                return self.extend(from, code == SETITEM);
            }
            APPENDS | SETITEMS => {
                let from = self.mark()?;
                return self.extend(from, code == SETITEMS);
            }
            PUT | BINPUT | LONG_BINPUT => {
                let key = memo_key(code, argument, 0).map_err(|_| NO_KEY)?;
                return Ok(self.memo.put(key, &self.stack, rest)?);
            }
            GET | BINGET | LONG_BINGET => {
                let key = memo_key(code, argument, 0).map_err(|_| NO_KEY)?;
                let slot = self.memo.get(key, &self.stack)?;
                self.stack.push(slot);
                return Ok(());
            }
            GLOBAL => {
                let item = Item::Builtin(builtin(argument).ok_or(Refusal::Global)?);
                self.stack.push(Slot { item, depth: 0 });
                return Ok(());
            }
            REDUCE | NEWOBJ => {
                let from = self.below(1)?;
                let (mut arguments, depth) = self.take(from)?;
                let Some(Slot {
                    item: Item::Builtin(builtin),
                    ..
                }) = self.stack.pop()
                else {
                    return Err("the Python pickle may construct only built-in types".into());
                };
                let Some(Value::Tuple(arguments)) = arguments.pop() else {
                    return Err("constructor arguments in a Python pickle must be a tuple".into());
                };
                let item = Item::Value(call(builtin, arguments, code == NEWOBJ)?);
                self.stack.push(Slot { item, depth });
                return Ok(());
            }
            BUILD => {
                let from = self.below(1)?;
                let (state, _) = self.take(from)?;
                let Some(Slot {
                    item: Item::Value(Value::Prefix(parts)),
                    ..
                }) = self.stack.last_mut()
                else {
                    return Err(Refusal::Opcode);
                };
                *parts = path(state)
                    .ok_or("the `path` attribute of a pickled `Prefix` object must be a list of strings")?;
                return Ok(());
            }
            _ => return Err(Refusal::Opcode),
        };
        self.stack.push(Slot {
            item: Item::Value(value),
            depth: 0,
        });
        Ok(())
    }

    /// The place where the last `count` values begin.
    #[inline]
    fn below(&self, count: usize) -> Result<usize, Refusal> {
        Ok(self.stack.len().checked_sub(count).ok_or(TOO_FEW)?)
    }

    /// The place where the values since the last mark begin.
    #[inline]
    fn mark(&mut self) -> Result<usize, Refusal> {
        let mark = self.marks.pop().filter(|mark| *mark <= self.stack.len());
        Ok(mark.ok_or(TOO_FEW)?)
    }

    /// Takes the values from a place on off the stack, and says how deep the deepest is.
    #[inline]
    fn take(&mut self, from: usize) -> Result<(Vec<Value>, u8), Refusal> {
        self.memo.leave(from, &self.stack)?;
        let mut depth = 0;
        let slots = self.stack.drain(from..);
        let mut values = Vec::with_capacity(slots.len());
        for slot in slots {
            let Item::Value(value) = slot.item else {
                return Err("the Python pickle contains a class where a value is expected".into());
            };
            depth = depth.max(slot.depth);
            values.push(value);
        }
        Ok((values, depth))
    }

    /// Replaces the values from a place on by one that contains them.
    #[inline]
    fn collect(
        &mut self,
        from: usize,
        collection: impl FnOnce(Vec<Value>) -> Result<Value, Refusal>,
    ) -> Result<(), Refusal> {
        let (values, depth) = self.take(from)?;
        let item = Item::Value(collection(values)?);
        self.stack.push(Slot {
            item,
            depth: deeper(depth)?,
        });
        Ok(())
    }

    /// Puts the values from a place on into the list or dict before them.
    fn extend(&mut self, from: usize, dict: bool) -> Result<(), Refusal> {
        let (mut values, depth) = self.take(from)?;
        let place = self.below(1)?;
        self.memo.grow(place)?;
        let target = &mut self.stack[place];
        match &mut target.item {
            Item::Value(Value::List(list)) if !dict => list.append(&mut values),
            Item::Value(Value::Dict(known)) if dict => known.append(&mut pairs(values)?),
            _ => return Err("the Python pickle adds items to a value that is not a list or dict".into()),
        }
        target.depth = target.depth.max(deeper(depth)?);
        Ok(())
    }
}

const TOO_FEW: &str = "pickle stack underflow";
const NO_KEY: &str = "a reference ID in the Python pickle is not a decimal number";

fn deeper(depth: u8) -> Result<u8, Refusal> {
    if depth < MAX_DEPTH {
        Ok(depth + 1)
    } else {
        Err(Refusal::Deep)
    }
}

fn pairs(values: Vec<Value>) -> Result<Vec<(Value, Value)>, Refusal> {
    let mut pairs = Vec::with_capacity(values.len() / 2);
    let mut values = values.into_iter();
    while let Some(key) = values.next() {
        pairs.push((
            key,
            values
                .next()
                .ok_or("a dict in the Python pickle has a key without a value")?,
        ));
    }
    Ok(pairs)
}

/// A byte string of Python 2, which ZODB takes for text if it can be.
fn old_string(bytes: Bytes) -> Value {
    match std::str::from_utf8(&bytes) {
        Ok(text) if text.is_ascii() => Value::Text(text.to_owned()),
        _ => Value::Bytes(bytes),
    }
}

fn builtin(name: &[u8]) -> Option<Builtin> {
    Some(match name {
        b"builtins\ndict" | b"__builtin__\ndict" => Builtin::Dict,
        b"builtins\nset" | b"__builtin__\nset" => Builtin::Set,
        b"builtins\nfrozenset" | b"__builtin__\nfrozenset" => Builtin::FrozenSet,
        b"builtins\nbytes" | b"__builtin__\nbytes" => Builtin::Bytes,
        b"_codecs\nencode" => Builtin::Encode,
        b"ZopeUndo.Prefix\nPrefix" => Builtin::Prefix,
        _ => return None,
    })
}

/// The value that Python gets when it calls the type, or its `__new__` if it is `new`.
fn call(builtin: Builtin, mut arguments: Vec<Value>, new: bool) -> Result<Value, Refusal> {
    let (first, second) = (arguments.pop(), arguments.pop());
    // The arguments were popped in reverse order.
    let (first, second) = if second.is_some() {
        (second, first)
    } else {
        (first, second)
    };
    Ok(match (builtin, first, second) {
        (Builtin::Prefix, None, None) if new => Value::Prefix(Vec::new()),
        (Builtin::Prefix, ..) => return Err(Refusal::Opcode),
        _ if new => return Err(Refusal::Opcode),
        (Builtin::Dict, None, None) => Value::Dict(Vec::new()),
        (Builtin::Dict, Some(dict @ Value::Dict(_)), None) => dict,
        (Builtin::Dict, Some(Value::Tuple(items) | Value::List(items)), None) => {
            let pair = |item| match item {
                Value::Tuple(pair) => <[Value; 2]>::try_from(pair).ok().map(|[key, value]| (key, value)),
                _ => None,
            };
            let pairs: Option<_> = items.into_iter().map(pair).collect();
            Value::Dict(pairs.ok_or("dict items in a Python pickle must be key-value pairs")?)
        }
        (Builtin::Set, None, None) => Value::Set(Vec::new()),
        (Builtin::Set, Some(Value::Tuple(items) | Value::List(items)), None) => Value::Set(items),
        (Builtin::FrozenSet, None, None) => Value::FrozenSet(Vec::new()),
        (Builtin::FrozenSet, Some(Value::Tuple(items) | Value::List(items)), None) => Value::FrozenSet(items),
        (Builtin::Bytes, None, None) => Value::Bytes(Bytes::new()),
        (Builtin::Encode, Some(Value::Text(text)), Some(Value::Text(encoding))) if encoding == "latin1" => {
            let bytes: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
            Value::Bytes(
                bytes
                    .map_err(|_| "byte string contains characters outside Latin-1")?
                    .into(),
            )
        }
        _ => return Err("the Python pickle constructs a built-in type with unsupported arguments".into()),
    })
}

/// The parts in the state of a prefix.
fn path(mut state: Vec<Value>) -> Option<Vec<String>> {
    let Some(Value::Dict(attributes)) = state.pop() else {
        return None;
    };
    let is_path = |name: &Value| matches!(name, Value::Text(name) if name == "path");
    let Value::List(parts) = attributes.into_iter().find(|(name, _)| is_path(name))?.1 else {
        return None;
    };
    let text = |part| {
        if let Value::Text(text) = part {
            Some(text)
        } else {
            None
        }
    };
    parts.into_iter().map(text).collect()
}
