//! Converts YAML documents to JSON values, with YAML 1.2's core schema and merge keys (`<<`).
//!
//! Works on the parser's events rather than through serde, which would lose the spelling of scalars.

use super::Error;
use super::written::is_text;
use granit_parser::{Event, Parser, ScalarStyle, ScanError, Tag};
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::collections::HashMap;

const DEPTH_MAX: usize = 128;
/// The memory for a file's values: a fixed amount, and more for each byte of the file. Only aliases can exceed that.
const BUDGET: usize = 32 << 20;
const BUDGET_PER_BYTE: usize = 256;
/// The memory of a mapping with one entry.
const MAPPING_BYTES: usize = 640;

/// The documents of `text`. An empty document is `null`.
pub(super) fn documents(text: &str) -> Result<Vec<Value>, Error> {
    let mut values = Vec::new();
    let mut tree = Tree::default();
    let mut budget = BUDGET + text.len() * BUDGET_PER_BYTE;
    for event in Parser::new_from_str(text) {
        let document = values.len() + 1;
        let invalid = |message| Error {
            document: Some(document),
            message,
        };
        let (event, _) = event.map_err(|error| invalid(syntax_error(&error)))?;
        if let Event::DocumentEnd { .. } = event {
            let value = tree.value(0, &Field::default(), &mut budget);
            values.push(value.map_err(invalid)?);
            tree = Tree::default();
        } else {
            tree.add(event).map_err(invalid)?;
        }
    }
    Ok(values)
}

fn syntax_error(error: &ScanError) -> String {
    let at = error.marker();
    format!("{} at line {} column {}", error.info(), at.line(), at.col() + 1)
}

/// One document. Nodes refer to each other by index, and the first is the root.
#[derive(Default)]
struct Tree<'a> {
    nodes: Vec<Node<'a>>,
    anchors: HashMap<usize, usize>,
    /// The collections that have started and not ended.
    open: Vec<usize>,
}

struct Node<'a> {
    kind: Kind<'a>,
    tag: Option<Cow<'a, Tag>>,
    /// In a mapping, keys and values alternate.
    children: Vec<usize>,
}

enum Kind<'a> {
    Scalar { text: Cow<'a, str>, is_plain: bool },
    Sequence,
    Mapping,
}

/// The position of a value in its document.
#[derive(Default)]
struct Field {
    path: String,
    depth: usize,
    /// Whether numbers and booleans are strings here.
    is_text: bool,
}

impl Field {
    fn item(&self, index: usize) -> Field {
        Field {
            path: format!("{}[{index}]", self.path),
            depth: self.depth + 1,
            is_text: self.is_text,
        }
    }

    fn key(&self) -> Field {
        Field {
            path: self.path.clone(),
            depth: self.depth + 1,
            is_text: true,
        }
    }

    fn member(&self, key: &str) -> Field {
        let separator = if self.path.is_empty() { "" } else { "." };
        Field {
            path: format!("{}{separator}{key}", self.path),
            depth: self.depth + 1,
            is_text: is_text(self.is_text, key),
        }
    }

    fn error(&self, message: &str) -> String {
        if self.path.is_empty() {
            message.to_owned()
        } else {
            format!("field {}: {message}", self.path)
        }
    }
}

impl<'a> Tree<'a> {
    fn add(&mut self, event: Event<'a>) -> Result<(), String> {
        let index = self.nodes.len();
        if let Some(anchor) = event.anchor_id() {
            self.anchors.insert(anchor, index);
        }
        match event {
            Event::Scalar {
                value, style, tag, ..
            } => {
                let is_plain = matches!(style, ScalarStyle::Plain { .. });
                self.push(
                    Kind::Scalar {
                        text: value,
                        is_plain,
                    },
                    tag,
                );
            }
            Event::SequenceStart { tag, .. } => {
                self.push(Kind::Sequence, tag);
                self.open.push(index);
            }
            Event::MappingStart { tag, .. } => {
                self.push(Kind::Mapping, tag);
                self.open.push(index);
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                self.open.pop();
            }
            Event::Alias { anchor_id, .. } => {
                let target = self.anchors.get(&anchor_id);
                self.attach(*target.ok_or("an alias refers to an anchor in another document")?);
            }
            _ => {}
        }
        Ok(())
    }

    fn push(&mut self, kind: Kind<'a>, tag: Option<Cow<'a, Tag>>) {
        self.attach(self.nodes.len());
        self.nodes.push(Node {
            kind,
            tag,
            children: Vec::new(),
        });
    }

    fn attach(&mut self, child: usize) {
        if let Some(&parent) = self.open.last() {
            self.nodes[parent].children.push(child);
        }
    }

    fn value(&self, index: usize, field: &Field, budget: &mut usize) -> Result<Value, String> {
        let node = &self.nodes[index];
        if field.depth > DEPTH_MAX {
            return Err(format!(
                "values are nested too deeply (maximum {DEPTH_MAX} levels)"
            ));
        }
        let tag = node.tag.as_deref();
        if let Some(tag) = tag.filter(|tag| tag.to_string().starts_with('!')) {
            return Err(field.error(&format!("unknown YAML tag {tag}")));
        }
        spend(budget, size_of::<Value>() + field.path.len())?;
        match &node.kind {
            Kind::Scalar { text, is_plain } => {
                spend(budget, text.len())?;
                let is_typed = match tag {
                    Some(tag) => matches!(tag.core_suffix(), Some("null" | "bool" | "int" | "float")),
                    None => *is_plain,
                };
                if is_typed {
                    scalar(text, field)
                } else {
                    Ok(text.as_ref().into())
                }
            }
            Kind::Sequence => {
                let items = node.children.iter().enumerate();
                items
                    .map(|(at, &item)| self.value(item, &field.item(at), budget))
                    .collect()
            }
            Kind::Mapping => self.object(&node.children, field, budget),
        }
    }

    fn object(&self, entries: &[usize], field: &Field, budget: &mut usize) -> Result<Value, String> {
        spend(budget, MAPPING_BYTES)?;
        let mut object = Map::new();
        for entry in entries.as_chunks::<2>().0 {
            let Value::String(key) = self.value(entry[0], &field.key(), budget)? else {
                return Err(field.error("mapping keys must be strings"));
            };
            let member = field.member(&key);
            if object
                .insert(key, self.value(entry[1], &member, budget)?)
                .is_some()
            {
                return Err(format!("duplicate field {}", member.path));
            }
        }
        let merged = match object.remove("<<") {
            Some(Value::Array(mappings)) => mappings,
            mapping => Vec::from_iter(mapping),
        };
        for mapping in merged {
            let Value::Object(defaults) = mapping else {
                return Err(field.error("`<<` requires a mapping or a list of mappings"));
            };
            for (key, value) in defaults {
                object.entry(key).or_insert(value);
            }
        }
        Ok(Value::Object(object))
    }
}

fn spend(budget: &mut usize, bytes: usize) -> Result<(), String> {
    let left = budget.checked_sub(bytes);
    *budget = left.ok_or("aliases expand to too much data for a file of this size")?;
    Ok(())
}

fn scalar(text: &str, field: &Field) -> Result<Value, String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        _ if field.is_text => text.into(),
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        _ if matches!(unsigned, ".inf" | ".Inf" | ".INF" | ".nan" | ".NaN" | ".NAN") => {
            return Err(field.error(&format!("{text} is not supported; numbers must be finite")));
        }
        _ => number(text, unsigned).unwrap_or_else(|| text.into()),
    })
}

fn number(text: &str, unsigned: &str) -> Option<Value> {
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ => (10, unsigned),
    };
    if !digits.chars().all(|digit| digit.is_digit(radix)) {
        return serde_json::Number::from_f64(text.parse().ok()?).map(Value::Number);
    }
    // `007` is octal in YAML 1.1 and decimal in 1.2, so it stays a string.
    if radix == 10 && digits.len() > 1 && digits.starts_with('0') {
        return None;
    }
    let magnitude = u64::from_str_radix(digits, radix).ok()?;
    if text.starts_with('-') {
        0_i64.checked_sub_unsigned(magnitude).map(Value::from)
    } else {
        Some(magnitude.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn read(text: &str) -> Result<Value, String> {
        Ok(documents(text).map_err(|error| error.message)?.remove(0))
    }

    #[test]
    fn scalars_follow_the_core_schema() {
        assert_eq!(
            read("[0, -3, +4, 0x1f, 0o17, 1.5, 1e3, True, ~, !!int '5']"),
            Ok(json!([0, -3, 4, 31, 15, 1.5, 1000.0, true, null, 5]))
        );
        assert_eq!(
            read("[007, 1_000, no, inf, 0x, 12:30, 10.0.0.1, '1', !!str 2]"),
            Ok(json!([
                "007", "1_000", "no", "inf", "0x", "12:30", "10.0.0.1", "1", "2"
            ]))
        );
    }

    #[test]
    fn own_keys_and_earlier_merges_take_precedence() {
        assert_eq!(
            read("{<<: [{a: 1, b: 1}, {b: 2, c: 2}], a: 0}"),
            Ok(json!({"a": 0, "b": 1, "c": 2}))
        );
    }

    #[test]
    fn brackets_and_quotes_need_no_indentation() {
        assert_eq!(
            read("a:\n  b: [\n  1,\n]\n  c: \"x\n  y\"\n  d:\tz\n"),
            Ok(json!({"a": {"b": [1], "c": "x y", "d": "z"}}))
        );
    }

    #[test]
    fn aliases_cannot_exhaust_memory_or_the_stack() {
        assert!(read("&a [*a]").unwrap_err().contains("nested too deeply"));
        let mut text = format!("- &a0 {}\n", "x".repeat(10_000));
        for level in 0..40 {
            text += &format!("- &a{} [*a{level}, *a{level}]\n", level + 1);
        }
        assert!(read(&text).unwrap_err().contains("aliases expand"));
        // These 65,536 mappings have little text, but take 40 MiB.
        let mut text = "- &a0 {k: v}\n".to_owned();
        for level in 0..15 {
            text += &format!("- &a{} {{l: *a{level}, r: *a{level}}}\n", level + 1);
        }
        assert!(read(&text).unwrap_err().contains("aliases expand"));
        assert!(read(&format!("[{}]", "{a: b},".repeat(100_000))).is_ok());
    }
}
