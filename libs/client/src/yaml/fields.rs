//! Deserializes a document, and rewrites serde's errors for the author of the document.

use serde::de::DeserializeOwned;
use serde_json::Value;

/// The most valid names that an error lists.
const LISTED_MAX: usize = 12;
/// The lowest Jaro-Winkler similarity at which a name is suggested.
const SIMILARITY_MIN: f64 = 0.8;

/// A field that is unknown, missing or invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// The path of the field, outermost name first, up to the first list.
    pub names: Vec<String>,
    /// What is wrong, with the field's path.
    pub message: String,
}

/// Deserializes a document. The error names the field and, for an unknown field, suggests the closest valid one.
pub fn read<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    deserialize(value).map_err(|error| error.message)
}

/// As [`read`], for callers that look up the field's line.
pub fn deserialize<T: DeserializeOwned>(value: &Value) -> Result<T, FieldError> {
    serde_path_to_error::deserialize(value).map_err(|error| field_error(&error))
}

/// The hint for a name that is not one of `valid`: the closest name, or else the valid names if they are few.
pub fn suggestion(name: &str, valid: &[&str]) -> String {
    let name = name.to_lowercase();
    let scored = valid
        .iter()
        .map(|valid| (strsim::jaro_winkler(&name, valid), valid));
    match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((similarity, closest)) if similarity >= SIMILARITY_MIN => format!("did you mean `{closest}`?"),
        _ if (1..=LISTED_MAX).contains(&valid.len()) => format!("expected one of {}", valid.join(", ")),
        _ => "see the manifest reference (docs/reference/manifests.md)".to_owned(),
    }
}

fn field_error(error: &serde_path_to_error::Error<serde_json::Error>) -> FieldError {
    let mut path = error.path().to_string();
    if error.path().iter().next().is_none() {
        path.clear();
    }
    let cause = error.inner().to_string();
    let message = if let Some((name, hint)) = unknown(&cause, "field") {
        if path.is_empty() {
            path = name.to_owned();
        } else if path != name && !path.ends_with(&format!(".{name}")) {
            path = format!("{path}.{name}");
        }
        format!("unknown field `{path}`; {hint}")
    } else {
        let reason = match unknown(&cause, "variant") {
            Some((name, hint)) => format!("unknown value `{name}`; {hint}"),
            None => mismatch(&cause).unwrap_or(cause),
        };
        if path.is_empty() {
            reason
        } else {
            format!("field `{path}`: {reason}")
        }
    };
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
    FieldError { names, message }
}

/// The name and a hint, from serde's "unknown field `a`, expected one of `b`, `c`".
fn unknown<'a>(cause: &'a str, what: &str) -> Option<(&'a str, String)> {
    let (name, rest) = cause
        .strip_prefix(&format!("unknown {what} `"))?
        .split_once('`')?;
    let valid: Vec<&str> = rest.split('`').skip(1).step_by(2).collect();
    Some((name, suggestion(name, &valid)))
}

/// Rewrites serde's "invalid type: FOUND, expected TYPE" without the names of Rust types.
fn mismatch(cause: &str) -> Option<String> {
    let (found, expected) = cause.strip_prefix("invalid ")?.rsplit_once(", expected ")?;
    let expected = match expected {
        "u8" => "an integer from 0 to 255",
        "u16" => "an integer from 0 to 65535",
        "u32" => "an integer from 0 to 4294967295",
        "u64" | "usize" => "a non-negative integer",
        "i32" | "i64" => "an integer",
        "f32" | "f64" => "a number",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" => "a mapping",
        "a map of strings" => "a mapping of strings",
        "string or map" => "a string",
        _ if expected.starts_with("struct ") || expected.starts_with("internally tagged enum ") => {
            "a mapping"
        }
        _ => expected,
    };
    let found = match found.split_once(": ") {
        Some(("type" | "value", "sequence")) => "a list",
        Some(("type" | "value", "map")) => "a mapping",
        Some(("type" | "value", "null" | "unit value")) => "no value",
        Some(("type" | "value", found)) => found.trim_start_matches("floating point "),
        // Serde tries to read a list as the fields of a struct, in order.
        None if expected == "a mapping" => "a list",
        _ => return None,
    };
    Some(format!("expected {expected}, found {found}"))
}
