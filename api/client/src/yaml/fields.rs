//! Deserializes a document, with errors that name the field.

use serde::de::DeserializeOwned;
use serde_json::Value;

/// A field that is unknown, missing or invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// The path of the field, outermost name first, up to the first list.
    pub names: Vec<String>,
    /// What is wrong. It starts with the field's path, unless the field is unknown.
    pub message: String,
    is_unknown: bool,
}

/// Deserializes a document. The error names the field and, for an unknown field, lists the valid ones.
pub fn read<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    deserialize(value).map_err(|error| {
        if error.is_unknown && error.names.len() > 1 {
            format!("field `{}`: {}", error.names.join("."), error.message)
        } else {
            error.message
        }
    })
}

/// As [`read`], for callers that look up the field's line.
pub fn deserialize<T: DeserializeOwned>(value: &Value) -> Result<T, FieldError> {
    serde_path_to_error::deserialize(value).map_err(|error| field_error(&error))
}

fn field_error(error: &serde_path_to_error::Error<serde_json::Error>) -> FieldError {
    let path = error.path().to_string();
    let mut names = Vec::new();
    for name in path.split('.').filter(|name| !matches!(*name, "" | "?")) {
        let (name, item) = name
            .split_once('[')
            .map_or((name, false), |(name, _)| (name, true));
        names.push(name.to_owned());
        // The line of an item in a list is not known.
        if item {
            break;
        }
    }
    let mut message = error.inner().to_string();
    let unknown = message
        .strip_prefix("unknown field `")
        .and_then(|rest| rest.split_once('`'));
    let is_unknown = unknown.is_some();
    if let Some((name, _)) = unknown {
        if names.last().is_none_or(|last| last != name) {
            names.push(name.to_owned());
        }
    } else if !names.is_empty() {
        message = format!("field `{path}`: {message}");
    }
    FieldError {
        names,
        message,
        is_unknown,
    }
}
