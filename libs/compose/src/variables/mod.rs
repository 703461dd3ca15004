//! Interpolation and .env files.

pub(crate) mod coolify;
pub(crate) mod secrets;

use crate::node::{Budget, DEPTH_MAX, Node, Value, too_deep};
use crate::report::{Location, Note, Result};
use onward_formats::dotenv::{self, Definition};
use onward_formats::secret_placeholder;
use secrets::{Secret, is_sensitive};
use std::collections::{BTreeMap, BTreeSet};

/// The keys below which a node fills in placeholders for secrets.
const MASKED: [&str; 5] = ["environment", "command", "entrypoint", "test", "content"];

#[derive(Default)]
pub(crate) struct Variables {
    pub(crate) values: BTreeMap<String, String>,
    /// By the key of their placeholder.
    pub(crate) secrets: BTreeMap<String, Secret>,
    pub(crate) warnings: BTreeSet<Note>,
    pub(crate) budget: Budget,
}

/// Where a text is, and what its references may expand to.
#[derive(Clone, Copy)]
struct Context<'a> {
    at: &'a Location,
    is_masked: bool,
    /// The earlier definitions in the same .env file.
    local: Option<&'a BTreeMap<String, String>>,
    depth: usize,
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|first: char| first.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|it| !is_name_character(it)).unwrap_or(text.len()))
}

/// Splits the text after `${` at the matching brace.
fn split_braces(text: &str) -> Option<(&str, &str)> {
    let mut open = 1;
    let matching = text.find(|character| {
        open += i32::from(character == '{') - i32::from(character == '}');
        open == 0
    });
    let end = matching.or(text.rfind('}'))?;
    Some((&text[..end], &text[end + 1..]))
}

impl Variables {
    /// The value of a variable, or the placeholder that stands for it.
    pub(crate) fn get(&mut self, name: &str) -> Option<String> {
        if let Some(value) = self
            .values
            .get(name)
            .filter(|_| !matches!(self.secrets.get(name), Some(Secret::Existing(_))))
        {
            return Some(value.clone());
        }
        if let Some(secret) = coolify::generated(name) {
            self.secrets.entry(name.to_owned()).or_insert(secret);
        }
        match self.secrets.get(name) {
            Some(Secret::Existing(_) | Secret::Generated { .. }) => Some(secret_placeholder(name)),
            _ => coolify::Address::parse(name).map(|address| address.placeholder()),
        }
    }

    /// Replaces a password with a placeholder, so that it can be part of a URL or a command.
    fn masked(&mut self, name: &str, value: String) -> String {
        let secret = Secret::Value(value.clone().into());
        // A variable may have different defaults in different places.
        if is_sensitive(name, &value)
            && *self
                .secrets
                .entry(name.to_owned())
                .or_insert_with(|| secret.clone())
                == secret
        {
            return secret_placeholder(name);
        }
        value
    }

    pub(crate) fn interpolate(&mut self, node: &mut Node, is_masked: bool) -> Result {
        match &mut node.value {
            Value::Null => {}
            Value::Text(text) => {
                *text = self.expand(
                    text,
                    Context {
                        at: &node.at,
                        is_masked,
                        local: None,
                        depth: 0,
                    },
                )?;
            }
            Value::List(items) => items
                .iter_mut()
                .try_for_each(|item| self.interpolate(item, is_masked))?,
            Value::Map(map) => {
                // Coolify writes the `content` of a bind mount as it is.
                let is_mount = map.contains_key("target");
                for (key, item) in map.iter_mut().filter(|(key, _)| !(is_mount && *key == "content")) {
                    self.interpolate(item, is_masked || MASKED.contains(&key.as_str()))?;
                }
            }
        }
        Ok(())
    }

    fn expand(&mut self, mut text: &str, context: Context<'_>) -> Result<String> {
        if context.depth > DEPTH_MAX {
            return Err(too_deep(context.at));
        }
        let mut expanded = String::new();
        while let Some((before, after)) = text.split_once('$') {
            expanded += before;
            let (reference, rest) = match after.strip_prefix('{') {
                Some(inner) => split_braces(inner).ok_or_else(|| {
                    context
                        .at
                        .note("`${` has no closing brace; write `$$` for a dollar sign")
                })?,
                None => split_name(after),
            };
            if rest.len() == after.len() {
                expanded.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
            let value = self.resolve(
                reference,
                Context {
                    depth: context.depth + 1,
                    ..context
                },
            )?;
            self.budget.spend(value.len(), context.at)?;
            expanded += &value;
            text = rest;
        }
        Ok(expanded + text)
    }

    /// `reference` is `NAME`, or such as `NAME:-DEFAULT`.
    fn resolve(&mut self, reference: &str, context: Context<'_>) -> Result<String> {
        let at = context.at;
        let (name, modifier) = split_name(reference);
        let mut value = self
            .values
            .get(name)
            .or(context.local.and_then(|local| local.get(name)))
            .cloned();
        if value.is_none() || self.secrets.contains_key(name) {
            value = self.get(name).or(value);
        }
        if modifier.starts_with(':') {
            value.take_if(|value| value.is_empty());
        }
        let value = match (modifier.trim_start_matches(':').split_at_checked(1), value) {
            (Some(("-" | "?", _)) | None, Some(value)) => value,
            (Some(("+", text)), Some(_)) => return self.expand(text, context),
            (Some(("-", text)), None) => self.expand(text, context)?,
            (Some(("+", _)), None) => String::new(),
            (Some(("?", why)), None) => {
                let why = if why.is_empty() {
                    String::new()
                } else {
                    format!(" ({why})")
                };
                return Err(at.note(format!(
                    "variable {name} is required{why}; set it in .env, or for a push, with `onward app set`"
                )));
            }
            (None, None) if !name.is_empty() => {
                // In a .env file, the name may be the end of a password.
                self.warnings.insert(
                    at.note(match context.local {
                        Some(_) => {
                            "the value refers to a variable that is not set; use single quotes to keep a `$`"
                                .to_owned()
                        }
                        None => format!("variable {name} is not set, so it is empty"),
                    }),
                );
                String::new()
            }
            _ => return Err(at.note("invalid `${...}`; write `$$` for a dollar sign")),
        };
        Ok(if context.is_masked {
            self.masked(name, value)
        } else {
            value
        })
    }

    /// Adds the definitions of a .env file to `defined`.
    pub(crate) fn read_env(
        &mut self,
        mut text: &str,
        file: &Location,
        defined: &mut BTreeMap<String, String>,
    ) -> Result {
        let mut at = file.at_line(1);
        while !text.is_empty() {
            let (line, mut after) = text.split_once('\n').unwrap_or((text, ""));
            if let (name, "") = split_name(line.trim()) {
                defined.extend(self.get(name).map(|value| (name.to_owned(), value)));
            } else {
                let definition;
                (definition, after) = dotenv::definition(text).map_err(|reason| at.note(reason))?;
                if let Some(Definition { name, text, quote }) = definition {
                    let context = Context {
                        at: &at,
                        is_masked: false,
                        local: Some(defined),
                        depth: 0,
                    };
                    let value = match quote {
                        None => self.expand(&text, context)?,
                        Some('"') => self.expand(&unescaped(&text), context)?,
                        Some(_) => text,
                    };
                    defined.insert(name.to_owned(), value);
                }
            }
            at.line += text[..text.len() - after.len()].matches('\n').count();
            text = after;
        }
        Ok(())
    }
}

fn unescaped(mut text: &str) -> String {
    let mut result = String::new();
    while let Some(first) = text.chars().next() {
        let escaped = dotenv::escape(text);
        match escaped {
            Some('$') => result += "$$",
            other => result.push(other.unwrap_or(first)),
        }
        text = &text[escaped.map_or(first.len_utf8(), |_| 2)..];
    }
    result
}
