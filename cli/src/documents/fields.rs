//! Errors in documents: which field, on which line, and what to write instead.

use super::Document;
use crate::shell::{Failure, Result};
use onward_api_client::yaml;
use serde::de::DeserializeOwned;

/// Reads a document as a `T`.
pub(crate) fn read_as<T: DeserializeOwned>(document: &Document) -> Result<T> {
    yaml::deserialize(&document.value).map_err(|error| {
        let line = line_of(document, &error.names);
        Failure::usage(format!("{}: {line}{}", document.place, error.message))
    })
}

/// `line 7: `, or nothing where the line of a field is not known.
pub(crate) fn line_of(document: &Document, names: &[String]) -> String {
    line(document, names).map_or_else(String::new, |line| format!("line {line}: "))
}

/// The line of a field, from 1; that of the field around it, where both are on one line.
fn line(document: &Document, names: &[String]) -> Option<usize> {
    let start = document.line?;
    let indent = |line: &str| line.len() - line.trim_start().len();
    let own = document.text.lines().enumerate().skip(start - 1);
    let mut lines = own
        .take_while(|(index, line)| *index < start || !line.starts_with("---"))
        .filter(|(_, line)| {
            let line = line.trim();
            !line.is_empty() && line != "{" && !line.starts_with('#') && !line.starts_with("---")
        })
        .peekable();
    let mut found = None;
    let mut around = None;
    for name in names {
        let is_key = |line: &str| {
            let key = line.trim_start_matches([' ', '\t', '-', '{']);
            let rest = key.trim_start_matches(['"', '\'']).strip_prefix(name.as_str());
            rest.is_some_and(|rest| rest.trim_start_matches(['"', '\'', ' ']).starts_with(':'))
        };
        // The fields of a map start in the same column; lines indented further are nested in one of them.
        let Some(column) = lines.peek().map(|(_, line)| indent(line)) else {
            break;
        };
        if around.is_some_and(|around| column <= around) {
            break;
        }
        let mut fields = lines.by_ref().take_while(|(_, line)| indent(line) >= column);
        let Some((index, _)) = fields.find(|(_, line)| indent(line) == column && is_key(line)) else {
            break;
        };
        found = Some(index + 1);
        around = Some(column);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::parse;
    use std::path::Path;

    #[test]
    fn the_line_of_a_field_is_not_that_of_another_of_its_name() {
        let text = "kind: kv\nvalue: |\n  key: x\nkey: a\n---\n# an app\nkind: app\nspec:\n  env:\n    run: x\n  run: y\n  \
                    routes:\n  - host: a\n  - host: b\n  health: {http_path: /}\n---\n{\n  \"kind\": \"kv\",\n  \"key\": 1\n}\n";
        let documents = parse(Path::new("a.yaml"), text).unwrap();
        for (document, names, expected) in [
            (0, &["key"][..], Some(4)),
            (0, &["keys"], None),
            (1, &["spec", "run"], Some(11)),
            (1, &["spec", "env", "run"], Some(10)),
            (1, &["spec", "routes"], Some(12)),
            (1, &["spec", "health", "http_path"], Some(15)),
            (2, &["key"], Some(19)),
        ] {
            let names: Vec<String> = names.iter().map(ToString::to_string).collect();
            assert_eq!(line(&documents[document], &names), expected, "{names:?}");
        }
    }
}
