//! Keeps strings as they were written. YAML parses `0.50` as a number, and turns `ref: 1.10` into another branch; where
//! a string is expected, the spelling in the file counts.

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_norway::Value as Yaml;
use std::fmt;

/// Fields whose values are all strings: a map of strings, a list of strings, or a single string.
const TEXTS: [&str; 32] = [
    "body",
    "build",
    "build_env",
    "description",
    "env",
    "host",
    "http_path",
    "instance",
    "key",
    "kind",
    "labels",
    "macs",
    "makes",
    "metadata",
    "name",
    "notes",
    "oid",
    "path",
    "port_name",
    "prefix",
    "read",
    "ref",
    "repository",
    "role",
    "run",
    "selector",
    "serial",
    "service",
    "tags",
    "text",
    "user",
    "value",
];

fn is_text(within: bool, key: &str) -> bool {
    within || TEXTS.contains(&key) || key.ends_with("_base64")
}

/// Whether a number or a boolean appears where a string is expected.
pub(super) fn lacks_text(value: &Value) -> bool {
    fn look(value: &Value, text: bool) -> bool {
        match value {
            Value::Number(_) | Value::Bool(_) => text,
            Value::Null | Value::String(_) => false,
            Value::Array(items) => items.iter().any(|item| look(item, text)),
            Value::Object(fields) => fields.iter().any(|(key, value)| look(value, is_text(text, key))),
        }
    }
    look(value, false)
}

/// Parses a document again, guided by the first result: the same value, but with strings as they were written.
pub(super) struct AsWritten<'a> {
    read: &'a Yaml,
    text: bool,
}

impl<'a> AsWritten<'a> {
    pub(super) fn new(read: &'a Yaml) -> Self {
        AsWritten { read, text: false }
    }
}

impl<'de> DeserializeSeed<'de> for AsWritten<'_> {
    type Value = Yaml;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Yaml, D::Error> {
        match self.read {
            Yaml::Mapping(_) => deserializer.deserialize_map(self),
            Yaml::Sequence(_) => deserializer.deserialize_seq(self),
            Yaml::Number(_) | Yaml::Bool(_) if self.text => {
                String::deserialize(deserializer).map(Yaml::String)
            }
            _ => Yaml::deserialize(deserializer),
        }
    }
}

impl<'de> Visitor<'de> for AsWritten<'_> {
    type Value = Yaml;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("what was read before")
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Yaml, A::Error> {
        let mut items = Vec::new();
        for read in self.read.as_sequence().into_iter().flatten() {
            let text = self.text;
            items.extend(seq.next_element_seed(AsWritten { read, text })?);
        }
        Ok(Yaml::Sequence(items))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Yaml, A::Error> {
        let mut fields = serde_norway::Mapping::new();
        while let Some(key) = map.next_key::<Yaml>()? {
            let read = self.read.get(&key).unwrap_or(&Yaml::Null);
            let text = is_text(self.text, key.as_str().unwrap_or_default());
            fields.insert(key, map.next_value_seed(AsWritten { read, text })?);
        }
        Ok(Yaml::Mapping(fields))
    }
}
