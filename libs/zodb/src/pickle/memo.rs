//! The memo of a pickle: values that occur again are written once, and then as numbers.

use super::opcodes::{self, BINGET, GET, LONG_BINGET, STOP};
use super::read::Slot;
use crate::value::Value;
use std::collections::{HashMap, HashSet};

/// The memo while a pickle is read. Values are trees here, so a repeated value is copied.
pub(super) struct Memo {
    /// The memo keys that the pickle reads back; most keys that Python writes never are.
    wanted: Option<HashSet<u64>>,
    kept: HashMap<u64, Slot>,
    /// Values that may still grow, and are memoized when they leave the stack. In stack order.
    open: Vec<Open>,
    /// How many more values may be copied, so that a small pickle cannot unfold to a huge value.
    room: usize,
}

struct Open {
    /// The place in the stack.
    place: usize,
    key: u64,
    copied: bool,
}

const UNFOLDS: &str = "the Python pickle exceeds the size limit when its repeated references are expanded";

impl Memo {
    pub(super) fn new(pickle: &[u8]) -> Self {
        Self {
            wanted: None,
            kept: HashMap::new(),
            open: Vec::new(),
            room: (1 << 16) + pickle.len(),
        }
    }

    /// Memoizes the top of the stack. `rest` is the remainder of the pickle.
    pub(super) fn put(&mut self, key: u64, stack: &[Slot], rest: &[u8]) -> Result<(), &'static str> {
        if !self.wanted.get_or_insert_with(|| asked_for(rest)).contains(&key) {
            return Ok(());
        }
        let top = stack
            .last()
            .ok_or("the Python pickle saves a value for reuse before defining it")?;
        if top.grows() {
            self.kept.remove(&key);
            self.open.push(Open {
                place: stack.len() - 1,
                key,
                copied: false,
            });
        } else {
            let slot = self.copy(top)?;
            self.kept.insert(key, slot);
        }
        Ok(())
    }

    /// The value memoized under a key.
    pub(super) fn get(&mut self, key: u64, stack: &[Slot]) -> Result<Slot, &'static str> {
        if let Some(slot) = self.kept.get(&key) {
            take_room(&mut self.room, slot)?;
            return Ok(slot.clone());
        }
        let open = self.open.iter_mut().rev().find(|open| open.key == key);
        let open = open.ok_or("the Python pickle refers to a value that it has not defined")?;
        open.copied = true;
        let place = open.place;
        self.copy(&stack[place])
    }

    /// Must be called before the values from `place` on leave the stack.
    #[inline]
    pub(super) fn leave(&mut self, place: usize, stack: &[Slot]) -> Result<(), &'static str> {
        while let Some(open) = self.open.pop_if(|open| open.place >= place) {
            let slot = self.copy(&stack[open.place])?;
            self.kept.insert(open.key, slot);
        }
        Ok(())
    }

    /// Must be called before the value at `place`, the top of the stack, grows.
    #[inline]
    pub(super) fn grow(&self, place: usize) -> Result<(), &'static str> {
        let mut here = self.open.iter().rev().take_while(|open| open.place == place);
        if here.any(|open| open.copied) {
            return Err("recursive values are not supported");
        }
        Ok(())
    }

    fn copy(&mut self, slot: &Slot) -> Result<Slot, &'static str> {
        take_room(&mut self.room, slot)?;
        Ok(slot.clone())
    }
}

fn take_room(room: &mut usize, slot: &Slot) -> Result<(), &'static str> {
    let weight = slot.value().map_or(1, weight);
    *room = room.checked_sub(weight).ok_or(UNFOLDS)?;
    Ok(())
}

/// The memory of a copy, in units of the size of a value.
fn weight(value: &Value) -> usize {
    1 + match value {
        Value::Text(text) => text.len() / size_of::<Value>(),
        Value::List(values) | Value::Tuple(values) | Value::Set(values) | Value::FrozenSet(values) => {
            values.iter().map(weight).sum()
        }
        Value::Dict(pairs) => pairs.iter().map(|(key, value)| weight(key) + weight(value)).sum(),
        Value::Prefix(parts) => parts.iter().map(|part| 1 + part.len() / size_of::<Value>()).sum(),
        Value::None | Value::Bool(_) | Value::Int(_) | Value::Long(_) | Value::Float(_) | Value::Bytes(_) => {
            0
        }
    }
}

/// The memo keys that the rest of a pickle reads, up to its end or the first invalid data.
fn asked_for(rest: &[u8]) -> HashSet<u64> {
    let (mut keys, mut at) = (HashSet::new(), 0);
    while let Ok((code, argument)) = opcodes::next(rest, &mut at)
        && code != STOP
    {
        if matches!(code, GET | BINGET | LONG_BINGET) {
            keys.extend(opcodes::memo_key(code, argument, 0));
        }
    }
    keys
}
