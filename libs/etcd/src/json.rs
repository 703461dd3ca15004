//! The JSON form of messages, as etcd's gateway has it: 64-bit numbers are strings, bytes are base64, enumerations are
//! names, and fields with default values are omitted.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde_json::{Map, Value};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

/// A value in JSON. `names` are the names of an enumeration's values.
pub trait Json: Sized {
    fn to_json(&self, names: &[&str]) -> Value;
    fn from_json(value: Value, names: &[&str]) -> Result<Self, Invalid>;
}

fn expected(what: &str) -> Invalid {
    Invalid(format!("expected {what}"))
}

pub(crate) fn object<const N: usize>(fields: [Option<(&str, Value)>; N]) -> Value {
    Value::from_iter(fields.into_iter().flatten())
}

/// The fields of an object. Unknown ones are ignored.
pub(crate) struct Fields(Map<String, Value>);

impl Fields {
    pub(crate) fn of(value: Value) -> Result<Self, Invalid> {
        match value {
            Value::Object(fields) => Ok(Fields(fields)),
            _ => Err(expected("an object")),
        }
    }

    /// Accepts a name in snake case or in camel case.
    pub(crate) fn take<T: Json + Default>(&mut self, name: &str, names: &[&str]) -> Result<T, Invalid> {
        fn letters(name: &str) -> impl Iterator<Item = u8> {
            name.bytes()
                .filter(|byte| *byte != b'_')
                .map(|byte| byte.to_ascii_lowercase())
        }
        match self.0.iter_mut().find(|(key, _)| letters(key).eq(letters(name))) {
            None | Some((_, Value::Null)) => Ok(T::default()),
            Some((key, value)) => {
                T::from_json(value.take(), names).map_err(|error| Invalid(format!("{key}: {error}")))
            }
        }
    }
}

fn number<T: std::str::FromStr>(value: &Value) -> Result<T, Invalid> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    text.parse().map_err(|_| expected("an integer"))
}

macro_rules! long_integers {
    ($($type:ty),*) => {$(
        impl Json for $type {
            fn to_json(&self, _: &[&str]) -> Value {
                self.to_string().into()
            }

            fn from_json(value: Value, _: &[&str]) -> Result<Self, Invalid> {
                number(&value)
            }
        }
    )*};
}
long_integers!(i64, u64);

impl Json for u32 {
    fn to_json(&self, _: &[&str]) -> Value {
        (*self).into()
    }

    fn from_json(value: Value, _: &[&str]) -> Result<Self, Invalid> {
        number(&value)
    }
}

/// An enumeration.
impl Json for i32 {
    fn to_json(&self, names: &[&str]) -> Value {
        names
            .get(*self as usize)
            .map_or((*self).into(), |name| (*name).into())
    }

    fn from_json(value: Value, names: &[&str]) -> Result<Self, Invalid> {
        match names.iter().position(|name| value == *name) {
            Some(position) => Ok(position as i32),
            None => number(&value).map_err(|_| expected(&format!("one of {}", names.join(", ")))),
        }
    }
}

impl Json for bool {
    fn to_json(&self, _: &[&str]) -> Value {
        (*self).into()
    }

    fn from_json(value: Value, _: &[&str]) -> Result<Self, Invalid> {
        value.as_bool().ok_or_else(|| expected("true or false"))
    }
}

impl Json for String {
    fn to_json(&self, _: &[&str]) -> Value {
        self.as_str().into()
    }

    fn from_json(value: Value, _: &[&str]) -> Result<Self, Invalid> {
        value
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| expected("a string"))
    }
}

impl Json for Vec<u8> {
    fn to_json(&self, _: &[&str]) -> Value {
        STANDARD.encode(self).into()
    }

    /// Also accepts the URL-safe alphabet, missing padding and the line breaks that `base64` writes.
    fn from_json(value: Value, _: &[&str]) -> Result<Self, Invalid> {
        let text = value
            .as_str()
            .map(|text| text.replace('-', "+").replace('_', "/").replace(['\r', '\n'], ""));
        let bytes = text.and_then(|text| STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok());
        bytes.ok_or_else(|| expected("a base64 string"))
    }
}

impl<T: Json> Json for Option<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.as_ref().map_or(Value::Null, |value| value.to_json(names))
    }

    fn from_json(value: Value, names: &[&str]) -> Result<Self, Invalid> {
        T::from_json(value, names).map(Some)
    }
}

impl<T: Json> Json for Vec<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.iter().map(|item| item.to_json(names)).collect()
    }

    fn from_json(value: Value, names: &[&str]) -> Result<Self, Invalid> {
        match value {
            Value::Array(items) => items.into_iter().map(|item| T::from_json(item, names)).collect(),
            _ => Err(expected("an array")),
        }
    }
}
