//! The documents in a text, in YAML or JSON.
//!
//! Never guesses: a duplicate key, a tag or a non-string key is an error that names its location.

use super::{Document, Location, name};
use crate::shell::{Failure, Result, text};
use onward_api_client::yaml;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;

/// Splits `text` into its documents; a list stands for its items.
pub(crate) fn parse(file: &Path, text: &str) -> Result<Vec<Document>> {
    let is_json = file.extension().is_some_and(|end| end == "json");
    let values = yaml::values(text, is_json).map_err(|error| invalid(file, text, &error))?;
    let whole: Arc<str> = text.into();
    let beginnings = beginnings(text);
    let mut documents = Vec::new();
    for (index, value) in values.into_iter().enumerate() {
        let place = Location {
            file: file.to_owned(),
            document: index + 1,
        };
        match value {
            // An empty document, between separators or after the last one.
            Value::Null => {}
            Value::Array(items) => {
                documents.extend(items.into_iter().map(|value| Document {
                    place: place.clone(),
                    value,
                    line: None,
                    text: whole.clone(),
                }));
            }
            value => documents.push(Document {
                place,
                value,
                line: beginnings.get(index).copied(),
                text: whole.clone(),
            }),
        }
    }
    Ok(documents)
}

/// The first line of each document: each separator starts a document, and so does content before the first separator.
fn beginnings(text: &str) -> Vec<usize> {
    let mut beginnings = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let separator = line.split_whitespace().next() == Some("---") && line.starts_with("---");
        let content = !line.trim().is_empty() && !line.starts_with(['#', '%']);
        if separator || (beginnings.is_empty() && content) {
            beginnings.push(index + 1);
        }
    }
    beginnings
}

fn invalid(file: &Path, text: &str, error: &yaml::Error) -> Failure {
    let Some(document) = error.document else {
        return Failure::usage(format!("{}: {}", name(file), error.message));
    };
    let location = Location {
        file: file.to_owned(),
        document,
    };
    let hint = text::lookalike(text).map_or_else(String::new, |hint| format!("; {hint}"));
    Failure::usage(format!("{location}: {}{hint}", error.message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn values(file: &str, text: &str) -> std::result::Result<Vec<Value>, String> {
        let documents = parse(Path::new(file), text).map_err(|failure| failure.to_string())?;
        Ok(documents.into_iter().map(|document| document.value).collect())
    }

    #[test]
    fn documents_are_split_and_empty_ones_dropped() {
        let text = "---\nkind: app\nname: a\n---\n# nothing\n---\n- kind: kv\n- kind: machine\n";
        let documents = parse(Path::new("site.yaml"), text).unwrap();
        let places: Vec<String> = documents
            .iter()
            .map(|document| document.place.to_string())
            .collect();
        assert_eq!(
            places,
            [
                "site.yaml, document 1",
                "site.yaml, document 3",
                "site.yaml, document 3"
            ],
            "numbers are those of the file"
        );
        assert_eq!(documents[0].value, json!({"kind": "app", "name": "a"}));
    }

    #[test]
    fn json_is_read_as_json() {
        let text = r#"[{"kind": "kv", "value": "\ud83d\ude00"}]"#;
        assert_eq!(values("-", text), Ok(vec![json!({"kind": "kv", "value": "😀"})]));
        assert_eq!(values("a.json", "{} {}"), Ok(vec![json!({}), json!({})]));
        let flow = "{kind: kv, key: [a, b]}";
        assert_eq!(
            values("-", flow),
            Ok(vec![json!({"kind": "kv", "key": ["a", "b"]})])
        );
    }

    #[test]
    fn errors_name_their_place() {
        let wrong = |file, text| values(file, text).unwrap_err();
        assert_eq!(
            wrong("a.yaml", "kind: x\n---\na: 1\na: 2\n").split(':').next(),
            Some("a.yaml, document 2")
        );
        assert!(
            wrong("a.yaml", "a: [1\nb: 2").contains("line 2"),
            "{}",
            wrong("a.yaml", "a: [1\nb: 2")
        );
        assert!(wrong("a.json", "{\n\"a\": 1,\n}").contains("line 3"));
        assert!(wrong("a.json", r#"{"a": 1, "a": 2}"#).contains("duplicate field a"));
        assert!(wrong("-", r#"{"a": 1, "a": 2}"#).starts_with("standard input: duplicate field a"));
        assert_eq!(
            wrong("a.yaml", "spec:\n  labels: !secret x"),
            "a.yaml, document 1: field spec.labels: unknown YAML tag !secret"
        );
        assert_eq!(
            wrong("a.yaml", "a: [.nan]"),
            "a.yaml, document 1: field a[0]: .nan is not supported; numbers must be finite"
        );
        assert_eq!(
            wrong("a.yaml", "1: x\n'1': y"),
            "a.yaml, document 1: duplicate field 1"
        );
    }

    #[test]
    fn texts_stay_as_they_were_written() {
        let text = "common: &common {BIG: 1e3, ID: 0123}
spec:
  source: {ref: 1.10}
  env: {<<: *common, COUNT: 3, DEBUG: true, RATE: 0.50, NAME: no, HEX: 0x1F, EMPTY: '', NONE: }
  drain_ms: 500
---
{spec: {labels: {zone: 007}, port: 80}}
";
        let env = json!({
            "BIG": "1e3", "ID": "0123", "COUNT": "3", "DEBUG": "true", "RATE": "0.50", "NAME": "no", "HEX": "0x1F",
            "EMPTY": "", "NONE": null,
        });
        let read = values("a.yaml", text).unwrap();
        assert_eq!(
            read[0]["spec"],
            json!({"source": {"ref": "1.10"}, "env": env, "drain_ms": 500})
        );
        assert_eq!(read[1], json!({"spec": {"labels": {"zone": "007"}, "port": 80}}));
        let json = r#"{"env": {"RATE": 0.50, "DEBUG": false, "TEXT": "a\"b"}, "port": 0.50}"#;
        assert_eq!(
            values("a.json", json),
            Ok(vec![
                json!({"env": {"RATE": "0.50", "DEBUG": "false", "TEXT": "a\"b"}, "port": 0.5})
            ])
        );
    }

    #[test]
    fn ids_that_look_like_numbers_are_texts() {
        let text = "writes: [{oid: 10, read: 12e4, bytes_base64: 1234}, {oid: 0x1f, text: 1.50}]";
        let writes =
            json!([{"oid": "10", "read": "12e4", "bytes_base64": "1234"}, {"oid": "0x1f", "text": "1.50"}]);
        assert_eq!(values("a.yaml", text), Ok(vec![json!({"writes": writes})]));
    }

    #[test]
    fn anchors_and_merges_are_resolved() {
        let text = "base: &b {a: 1}\nmore:\n  <<: *b\n  c: 2\n";
        assert_eq!(
            values("a.yaml", text),
            Ok(vec![json!({"base": {"a": 1}, "more": {"a": 1, "c": 2}})])
        );
    }

    /// `export` must write what `apply` reads back.
    #[test]
    fn written_strings_are_read_back_unchanged() {
        let parts = [
            "", " ", "\n", "\r", "\t", "a", "0", "1", "0x", "0b", "e", ".", "-", "+", ":", "#", "'", "\"",
            "~", "---", "true", "\0", "\u{85}", "\u{2028}", "\u{feff}",
        ];
        for first in parts {
            for second in parts {
                for third in parts {
                    let text = [first, second, third].concat();
                    let value = json!({"a": [text, {"b": text}], "c": {&text: 1}, "d": text});
                    let written = crate::shell::yaml(&value).unwrap();
                    assert_eq!(values("-", &written), Ok(vec![value]), "{written}");
                }
            }
        }
    }
}
