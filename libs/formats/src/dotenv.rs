//! Parses .env files. The values may be passwords, so errors contain only line numbers.

use std::collections::{BTreeMap, BTreeSet};

/// Limits the growth of values through references.
const VALUE_BYTES_MAX: usize = 1 << 20;
/// The size of all values together may exceed that of the file by this much.
const GROWTH_BYTES_MAX: usize = 4 << 20;
/// An apostrophe within single quotes, as tools that print shell assignments write it.
const SHELL_APOSTROPHE: &str = r"'\''";

/// The content of a .env file.
#[derive(Debug, Default)]
struct Parsed {
    /// The last definition of each name.
    variables: BTreeMap<String, Variable>,
    /// The lines whose values refer to a variable that is not defined earlier. Such references are not expanded.
    unresolved: Vec<usize>,
    /// How much the values may still take.
    bytes_left: usize,
}

#[derive(Debug)]
struct Variable {
    value: String,
    line: usize,
}

#[derive(Debug, PartialEq, Eq)]
struct Error {
    line: usize,
    reason: &'static str,
}

/// The variables that an app can import from a file, except those named in `overridden`, and warnings. The lines of `text`
/// end with `\n`.
pub fn importable(
    text: &str,
    overridden: &BTreeSet<&str>,
) -> Result<(BTreeMap<String, String>, Vec<String>), String> {
    let parsed = parse(text).map_err(|error| format!("line {}: {}", error.line, error.reason))?;
    let mut warnings = Vec::new();
    if parsed.variables.is_empty() {
        warnings.push("no variables found".to_owned());
    }
    for line in parsed.unresolved {
        warnings.push(format!(
            "line {line}: the value refers to a variable that is not defined earlier in the file; the \
             reference was not expanded"
        ));
    }
    let mut variables = BTreeMap::new();
    let mut reserved = Vec::new();
    let mut invalid = Vec::new();
    for (name, variable) in parsed.variables {
        if overridden.contains(name.as_str()) {
            continue;
        }
        if name == "PORT" || name == "HOST" || name.starts_with("ONWARD_") {
            reserved.push(name);
        } else if name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_') {
            variables.insert(name, variable.value);
        } else {
            invalid.push(format!("`{name}` (line {})", variable.line));
        }
    }
    if !invalid.is_empty() {
        return Err(format!(
            "cannot import {}: variable names must start with a letter or an underscore; rename or remove each variable",
            invalid.join(", ")
        ));
    }
    if !reserved.is_empty() {
        warnings.push(format!(
            "skipped {}: Onward reserves PORT, HOST and ONWARD_*",
            reserved.join(", ")
        ));
    }
    Ok((variables, warnings))
}

fn parse(text: &str) -> Result<Parsed, Error> {
    let mut parsed = Parsed {
        bytes_left: text.len() + GROWTH_BYTES_MAX,
        ..Parsed::default()
    };
    let mut rest = text;
    let mut line = 1;
    while !rest.is_empty() {
        let after = parsed
            .entry(rest, line)
            .map_err(|reason| Error { line, reason })?;
        line += rest[..rest.len() - after.len()].matches('\n').count();
        rest = after;
    }
    Ok(parsed)
}

impl Parsed {
    /// Reads one definition, comment or blank line, and returns the text after it.
    fn entry<'a>(&mut self, text: &'a str, line: usize) -> Result<&'a str, &'static str> {
        let (found, after) = definition(text)?;
        if let Some(Definition { name, text, quote }) = found {
            let value = match quote {
                None | Some('"') => self.expand(&text, quote.is_some(), line)?,
                Some(_) => text,
            };
            let left = self.bytes_left.checked_sub(value.len());
            self.bytes_left = left.ok_or("references make the values too large (maximum 4 MiB in total)")?;
            self.variables.insert(name.to_owned(), Variable { value, line });
        }
        Ok(after)
    }

    /// Replaces references and, if `has_escapes`, escape sequences. `$NAME` without braces is literal, because
    /// passwords contain such text.
    fn expand(&mut self, text: &str, has_escapes: bool, line: usize) -> Result<String, &'static str> {
        let mut value = String::new();
        let mut rest = text;
        // Without this bound, each unclosed reference would search the whole rest of the value.
        let unclosed = text.len() - text.rfind('}').map_or(0, |at| at + 1);
        while let Some(first) = rest.chars().next() {
            if has_escapes && let Some(character) = escape(rest) {
                value.push(character);
                rest = &rest[2..];
            } else if rest.len() > unclosed
                && let Some((name, default, after)) = reference(rest)
            {
                let defined = self.variables.get(name).map(|variable| variable.value.as_str());
                match (defined, default) {
                    (None | Some(""), Some(default)) => value.push_str(default),
                    (Some(defined), _) => value.push_str(defined),
                    (None, None) => {
                        value.push_str(&rest[..rest.len() - after.len()]);
                        if self.unresolved.last() != Some(&line) {
                            self.unresolved.push(line);
                        }
                    }
                }
                rest = after;
            } else {
                value.push(first);
                rest = &rest[first.len_utf8()..];
            }
            if value.len() > VALUE_BYTES_MAX {
                return Err("value too large (maximum 1 MiB)");
            }
        }
        Ok(value)
    }
}

/// A variable whose references and escape sequences are not replaced yet.
pub struct Definition<'a> {
    pub name: &'a str,
    pub text: String,
    pub quote: Option<char>,
}

/// Splits off one definition, comment or blank line.
pub fn definition(text: &str) -> Result<(Option<Definition<'_>>, &str), &'static str> {
    let (first, after) = split_line(text);
    if is_blank_or_comment(first) {
        return Ok((None, after));
    }
    let (left, right) = first.split_once('=').ok_or(
        "expected NAME=VALUE; if this line continues the previous value, enclose that value in double quotes",
    )?;
    let name = name(left).ok_or("invalid variable name before `=`")?;
    // From the value's first character to the end of the file.
    let start = &text[first.len() - right.trim_start().len()..];
    let (quote, (inner, after)) = match start.chars().next() {
        Some(quote @ ('"' | '\'' | '`')) => (Some(quote), quoted(&start[1..], quote)?),
        Some('\u{201c}' | '\u{201d}' | '\u{201e}' | '\u{2018}' | '\u{2019}') => {
            return Err("the value starts with a curly quote; use plain ASCII quotes");
        }
        _ => (None, (without_comment(right).trim(), after)),
    };
    let text = if quote == Some('\'') {
        inner.replace(SHELL_APOSTROPHE, "'")
    } else {
        inner.to_owned()
    };
    Ok((Some(Definition { name, text, quote }), after))
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

fn is_blank_or_comment(line: &str) -> bool {
    let line = line.trim_start();
    line.is_empty() || line.starts_with('#')
}

/// The name in the text before `=`. Accepts more names than Onward does, so that the caller can report them.
fn name(text: &str) -> Option<&str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let ([name] | ["export", name]) = words[..] else {
        return None;
    };
    let is_valid = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    is_valid.then_some(name)
}

/// A comment starts at a `#` that follows white space.
fn without_comment(text: &str) -> &str {
    let mut marks = text.match_indices('#');
    let comment = marks.find(|(at, _)| text[..*at].ends_with(char::is_whitespace));
    comment.map_or(text, |(at, _)| &text[..at])
}

/// Splits the text after an opening quote into the quoted text and the lines after the closing quote.
fn quoted(text: &str, quote: char) -> Result<(&str, &str), &'static str> {
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == '\\' && quote == '"' {
            characters.next();
        } else if quote == '\'' && text[at..].starts_with(SHELL_APOSTROPHE) {
            characters.nth(SHELL_APOSTROPHE.len() - 2);
        } else if character == quote {
            let (trailer, after) = split_line(&text[at + 1..]);
            if !is_blank_or_comment(trailer) {
                return Err(
                    "unexpected text after the value's closing quote; check for a missing quote, or enclose \
                     the value in the other kind of quotes",
                );
            }
            return Ok((&text[..at], after));
        }
    }
    Err("the value has no closing quote")
}

/// The character for an escape sequence at the start of `text`.
pub fn escape(text: &str) -> Option<char> {
    match text.strip_prefix('\\')?.chars().next()? {
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        literal @ ('"' | '\\' | '$') => Some(literal),
        _ => None,
    }
}

/// The name and default of a `${NAME}` or `${NAME:-DEFAULT}` at the start of `text`, and the text after it.
fn reference(text: &str) -> Option<(&str, Option<&str>, &str)> {
    let text = text.strip_prefix("${")?;
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
    let (name, rest) = text.split_at(end);
    if name.is_empty() {
        return None;
    }
    if let Some(after) = rest.strip_prefix('}') {
        return Some((name, None, after));
    }
    let (default, after) = rest.strip_prefix(":-")?.split_once('}')?;
    Some((name, Some(default), after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_dotenv_libraries_read_them() {
        for (text, expected) in [
            ("A=1", "1"),
            ("# comment\n\n  # A=2\nA=1\n", "1"),
            ("export A=1", "1"),
            ("  export\tA = two words  ", "two words"),
            ("A=", ""),
            ("A=\nB='x'", ""),
            ("A= # comment", ""),
            ("A=1 # comment", "1"),
            ("A=#fff", "#fff"),
            ("A=http://h/?a=b#c", "http://h/?a=b#c"),
            ("A=it's", "it's"),
            (r"A='it'\''s'", "it's"),
            (r#"A={"a": "b"}"#, r#"{"a": "b"}"#),
            (r"A=C:\new", r"C:\new"),
            ("A=\" a # b \" # comment", " a # b "),
            (r#"A="a\nb\t\"c\" \\ \d é""#, "a\nb\t\"c\" \\ \\d é"),
            (r"A='a\n${B}\'", r"a\n${B}\"),
            ("A=`'a' \"b\"`", "'a' \"b\""),
            ("A=\"one\n# two\nB=3\"\nC=4", "one\n# two\nB=3"),
            ("A='one\ntwo'", "one\ntwo"),
            ("A=1\nA=2", "2"),
            ("B=x\nA=${B}/y", "x/y"),
            ("A=x\nA=\"${A} \\${A}\"", "x ${A}"),
            ("B=\nA=${B:-x}${C:-y}", "xy"),
            ("B=x\nA=pa$B$${", "pa$B$${"),
            ("B='${C}'\nC=x\nA=${B}", "${C}"),
        ] {
            let parsed = parse(text).unwrap();
            assert_eq!(parsed.variables["A"].value, expected, "{text}");
            assert!(parsed.unresolved.is_empty(), "{text}");
        }
    }

    #[test]
    fn a_reference_to_a_later_variable_is_reported_and_not_expanded() {
        let parsed = parse("\nA=${B}${B}\nB=1").unwrap();
        assert_eq!(parsed.variables["A"].value, "${B}${B}");
        assert_eq!(parsed.unresolved, [2]);
    }

    #[test]
    fn errors_have_the_line_of_the_definition() {
        let doubling = format!("A=x\n{}", "A=${A}${A}\n".repeat(30));
        for (text, line, reason) in [
            ("A='1\n2'\nsecret", 3, "expected NAME=VALUE"),
            ("=1", 1, "invalid variable name"),
            ("two words=1", 1, "invalid variable name"),
            ("A=1\nB=\"x\nC=2", 2, "no closing quote"),
            ("A=\"x\nB=\"y\"", 1, "after the value's closing quote"),
            ("A=\u{201c}x\u{201d}", 1, "curly quote"),
            (&doubling, 22, "too large"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(
                error.line == line && error.reason.contains(reason),
                "{text}: {error:?}"
            );
        }
    }
}
