//! Reads manifests in YAML or JSON. The CLI and the server share this code, so that a push reads `onward.yaml` exactly
//! as `onward apply` does.

mod fields;
mod json;
mod tree;
mod written;

pub use fields::{FieldError, deserialize, read, suggestion};

use serde_json::Value;
use std::fmt;

/// Invalid YAML or JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The number of the YAML document, from 1; `None` for JSON.
    pub document: Option<usize>,
    /// What is wrong, with the line or the field.
    pub message: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(document @ 2..) = self.document {
            write!(f, "document {document}: ")?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// The documents of a manifest. Empty documents are skipped, and each item of a top-level list is a document.
pub fn documents(text: &str) -> Result<Vec<Value>, Error> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut documents = Vec::new();
    for value in values(&text, false)? {
        match value {
            Value::Null => {}
            Value::Array(items) => documents.extend(items),
            value => documents.push(value),
        }
    }
    Ok(documents)
}

/// One value for each document of `text`; `null` for an empty one. With `is_json`, invalid JSON is not retried as YAML.
pub fn values(text: &str, is_json: bool) -> Result<Vec<Value>, Error> {
    if !text.trim_start().starts_with(['{', '[']) {
        return tree::documents(text);
    }
    // Valid JSON is parsed as JSON: YAML is not quite a superset (escaped surrogate pairs).
    match json::documents(text) {
        // The JSON parser loses how a number was written; the YAML parser can recover it.
        Ok(values) if values.iter().any(written::lacks_text) => Ok(tree::documents(text).unwrap_or(values)),
        Ok(values) => Ok(values),
        Err(error) if is_json || error.is_data() => Err(Error {
            document: None,
            message: error.to_string(),
        }),
        Err(_) => tree::documents(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::manifest::App;
    use serde_json::json;

    #[test]
    fn a_manifest_saved_on_windows_is_split_into_documents() {
        let text = "\u{feff}env: {A: 1.10}\r\n---\r\n---\r\n- a: 1\r\n- b: 2\r\n";
        let expected = [json!({"env": {"A": "1.10"}}), json!({"a": 1}), json!({"b": 2})];
        assert_eq!(documents(text).unwrap(), expected);
    }

    #[test]
    fn errors_name_the_field_and_what_to_write() {
        for (spec, expected) in [
            (
                json!({"neds": []}),
                "unknown field `spec.neds`; did you mean `needs`?",
            ),
            (
                json!({"xyz": 1}),
                "unknown field `spec.xyz`; see the manifest reference (docs/reference/manifests.md)",
            ),
            (
                json!({"routes": [{"url": "a"}]}),
                "unknown field `spec.routes[0].url`; expected one of host, path",
            ),
            (
                json!({"protocol": "htp"}),
                "field `spec.protocol`: unknown value `htp`; did you mean `http`?",
            ),
            (
                json!({"source": "x"}),
                "field `spec.source`: expected a mapping, found string \"x\"",
            ),
            (
                json!({"routes": {}}),
                "field `spec.routes`: expected a list, found a mapping",
            ),
            (
                json!({"port": 99999}),
                "field `spec.port`: expected an integer from 0 to 65535, found integer `99999`",
            ),
        ] {
            let error = read::<App>(&json!({"name": "a", "spec": spec})).unwrap_err();
            assert_eq!(error, expected);
        }
    }
}
