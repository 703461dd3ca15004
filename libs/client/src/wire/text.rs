//! Maps of texts as people write them: a number or a boolean stands for its text, where that is known.

use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A value where text is wanted.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Scalar {
    Text(String),
    Flag(bool),
    Natural(u64),
    Integer(i64),
    Other(serde_json::Value),
}

impl Scalar {
    fn text(self) -> Result<String, String> {
        Ok(match self {
            Scalar::Text(text) => text,
            Scalar::Flag(flag) => flag.to_string(),
            Scalar::Natural(number) => number.to_string(),
            Scalar::Integer(number) => number.to_string(),
            // 0.50 and 5e-1 arrive as the same number.
            Scalar::Other(serde_json::Value::Number(number)) => {
                return Err(format!(
                    "expected a string, found the number {number}; quote the value to preserve its exact \
                     format"
                ));
            }
            Scalar::Other(serde_json::Value::Null) => {
                return Err("missing value; use \"\" for an empty string".to_owned());
            }
            Scalar::Other(_) => return Err("expected a string, found a list or a map".to_owned()),
        })
    }
}

struct Texts;

impl<'de> Visitor<'de> for Texts {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of strings")
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut texts = BTreeMap::new();
        while let Some((key, value)) = map.next_entry::<String, Scalar>()? {
            let text = value
                .text()
                .map_err(|wrong| A::Error::custom(format_args!("`{key}`: {wrong}")))?;
            texts.insert(key, text);
        }
        Ok(texts)
    }
}

/// Reads a map of texts.
pub(crate) fn map<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, String>, D::Error> {
    deserializer.deserialize_map(Texts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Result<BTreeMap<String, String>, String> {
        map(&mut serde_json::Deserializer::from_str(json)).map_err(|error| error.to_string())
    }

    #[test]
    fn numbers_and_booleans_stand_for_their_text() {
        let texts = read(r#"{"A": 3, "B": true, "C": -7, "D": "0.50", "E": 18446744073709551615}"#).unwrap();
        let texts: Vec<&str> = texts.values().map(String::as_str).collect();
        assert_eq!(texts, ["3", "true", "-7", "0.50", "18446744073709551615"]);
    }

    #[test]
    fn what_has_no_certain_text_is_refused_by_name() {
        for (json, rule) in [
            (
                r#"{"RATE": 0.50}"#,
                "`RATE`: expected a string, found the number 0.5",
            ),
            (r#"{"NONE": null}"#, "`NONE`: missing value"),
            (r#"{"LIST": [1]}"#, "`LIST`: expected a string, found a list"),
        ] {
            let wrong = read(json).unwrap_err();
            assert!(wrong.contains(rule), "{wrong}");
        }
    }
}
