//! Keeps strings as they were written. YAML parses `0.50` as a number, and turns `ref: 1.10` into another branch; where
//! a string is expected, the spelling in the file counts.

use serde_json::Value;

/// Fields whose values are all strings: a map of strings, a list of strings, or a single string.
const TEXTS: [&str; 36] = [
    "body",
    "build",
    "build_env",
    "command",
    "description",
    "directory",
    "entrypoint",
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
    "runtime",
    "selector",
    "serial",
    "service",
    "tags",
    "text",
    "user",
    "value",
];

pub(super) fn is_text(within: bool, key: &str) -> bool {
    // `service` is a name in some kinds, and an object with these flags in an app.
    (within && !["one_off", "optional_port"].contains(&key))
        || TEXTS.contains(&key)
        || key.ends_with("_base64")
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
