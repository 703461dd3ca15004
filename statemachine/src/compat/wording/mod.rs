//! Display wording for the English that released versions store.
//!
//! Any text that `decide` or `evolve` puts into a refusal, reply, event or row is frozen: replicas hash those bytes, so
//! a release that changed one would diverge from other releases in the same cluster. To improve such a message, leave
//! the stored text alone and edit the displayed text in `table.rs`.
//!
//! The table does not grow. A new refusal or reason is a variant with values, and its `Display` output is not frozen.

mod table;

use crate::core::NameError;
use std::collections::BTreeMap;
use std::fmt;

/// Placeholders whose values are frozen texts too. All other values are copied unchanged.
const NESTED: [&str; 4] = ["field", "left", "reason", "rule"];

/// The deepest nesting of frozen texts: environment, app field, selector, name, rule.
const DEPTH_MAX: usize = 5;

/// The text to display for a text stored in a refusal. Unknown texts are returned unchanged.
pub fn reword(stored: &str) -> String {
    translate(table::REFUSALS, stored, DEPTH_MAX)
}

/// The text to display for the reason stored in an event or row. Unknown reasons are returned unchanged.
pub fn reword_reason(stored: &str) -> String {
    translate(table::REASONS, stored, 1)
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&reword(&self.stored_text()))
    }
}

impl std::error::Error for NameError {}

fn translate(table: &[(&str, &str)], text: &str, depth: usize) -> String {
    for (stored, displayed) in table {
        let Some(values) = capture(stored, text) else {
            continue;
        };
        let mut parts = displayed.split('{');
        let mut out = parts.next().unwrap_or_default().to_owned();
        for (name, literal) in parts.filter_map(|part| part.split_once('}')) {
            let value = values.get(name).copied().unwrap_or_default();
            if depth > 1 && NESTED.contains(&name) {
                out.push_str(&translate(table, value, depth - 1));
            } else {
                out.push_str(value);
            }
            out.push_str(literal);
        }
        return out;
    }
    text.to_owned()
}

/// The value of each `{placeholder}`, if all of `text` matches `template`.
fn capture<'a>(template: &'a str, text: &'a str) -> Option<BTreeMap<&'a str, &'a str>> {
    let mut parts = template.split('{');
    let mut rest = text.strip_prefix(parts.next()?)?;
    let mut values = BTreeMap::new();
    for part in parts {
        let (name, literal) = part.split_once('}')?;
        let (value, after) = if literal.is_empty() {
            (rest, "")
        } else {
            rest.split_once(literal)?
        };
        // A field name ends at the first colon; what follows is a nested message.
        if name == "field" && value.contains(':') {
            return None;
        }
        values.insert(name, value);
        rest = after;
    }
    rest.is_empty().then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// All source code below `path`, except this module, with continued string literals joined.
    fn source(path: &Path) -> String {
        if path.ends_with("compat/wording") {
            return String::new();
        }
        if path.is_dir() {
            let entries = std::fs::read_dir(path).unwrap();
            return entries.map(|entry| source(&entry.unwrap().path())).collect();
        }
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text.split("\\\n").map(str::trim_start).collect()
    }

    #[test]
    fn every_stored_text_is_still_in_the_source() {
        let source = source(Path::new("src"));
        for (stored, _) in table::REFUSALS.iter().chain(table::REASONS) {
            let literal = format!("\"{}\"", stored.trim_end_matches("{rest}"));
            assert!(source.contains(&literal), "frozen text was changed: {literal}");
        }
    }

    #[test]
    fn every_entry_is_reachable_and_fills_its_placeholders() {
        for (stored, displayed) in table::REFUSALS {
            assert_eq!(reword(stored), *displayed);
        }
        for (stored, displayed) in table::REASONS {
            assert_eq!(reword_reason(stored), *displayed);
        }
    }

    #[test]
    fn the_table_does_not_grow() {
        let count = table::REFUSALS.len() + table::REASONS.len();
        assert!(
            count <= 133,
            "store the new refusal or reason as a variant with values"
        );
    }

    #[test]
    fn unknown_text_is_unchanged_however_deeply_it_nests() {
        let text = "a: ".repeat(10_000);
        assert_eq!(reword(&text), text);
    }
}
