//! `.dockerignore`, by the rules of Docker's own matcher (moby/patternmatcher).

use regex::bytes::{Regex, RegexBuilder};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const PATTERNS_MAX: usize = 2000;
/// The memory for one compiled pattern, and as much again for its cache.
const PATTERN_MEMORY_BYTES: usize = 32 << 10;

/// The patterns in order, each with whether it leaves out: the last one that fits a path, or a folder above it, counts.
#[derive(Debug, Default)]
pub(super) struct Ignored(Vec<(Regex, bool)>);

impl Ignored {
    /// The error names the line that is not understood.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut patterns = Vec::new();
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
            if line.starts_with('#') || line.trim().is_empty() {
                continue;
            }
            if patterns.len() == PATTERNS_MAX {
                return Err(format!(
                    "line {number}: too many patterns (maximum {PATTERNS_MAX})"
                ));
            }
            let (pattern, left_out) = line
                .trim()
                .strip_prefix('!')
                .map_or((line, true), |rest| (rest, false));
            let understood = expression(&cleaned(pattern.trim())).filter(|_| !pattern.trim().is_empty());
            let regex = understood.and_then(|text| {
                RegexBuilder::new(&format!("(?s)^{text}$"))
                    .size_limit(PATTERN_MEMORY_BYTES)
                    .dfa_size_limit(PATTERN_MEMORY_BYTES)
                    .build()
                    .ok()
            });
            let wrong = || {
                format!(
                    "line {number}: the pattern `{:.200}` is invalid or too complex",
                    line.trim()
                )
            };
            patterns.push((regex.ok_or_else(wrong)?, left_out));
        }
        Ok(Ignored(patterns))
    }

    pub(super) fn leaves_out(&self, path: &Path) -> bool {
        let above = Vec::from_iter(path.ancestors().map(|path| path.as_os_str().as_bytes()));
        let (mut fitted, mut is_left_out) = (vec![false; self.0.len()], false);
        for path in above.into_iter().rev().filter(|path| !path.is_empty()) {
            is_left_out = false;
            for ((pattern, leaves_out), fits) in self.0.iter().zip(&mut fitted) {
                // Docker does not try a pattern that would change nothing for a folder, so it does not count for what is in there.
                *fits = *fits || (*leaves_out != is_left_out && pattern.is_match(path));
                is_left_out = if *fits { *leaves_out } else { is_left_out };
            }
        }
        is_left_out
    }

    /// Whether a file in an ignored folder may be included after all.
    pub(super) fn has_exceptions(&self) -> bool {
        self.0.iter().any(|(_, left_out)| !left_out)
    }
}

/// A pattern without `.`, `..`, and slashes that part nothing.
fn cleaned(pattern: &str) -> String {
    let mut parts = Vec::new();
    for part in pattern.split('/').filter(|part| !matches!(*part, "" | ".")) {
        match (part, parts.last()) {
            ("..", Some(last)) if *last != ".." => drop(parts.pop()),
            ("..", None) if pattern.starts_with('/') => {}
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// The regular expression of a pattern; `None` for one that is malformed.
fn expression(pattern: &str) -> Option<String> {
    // Before plain text, `**` stands for any beginning, and not for whole folders alone.
    if let Some(rest) = pattern.strip_prefix("**")
        && !rest.starts_with('/')
        && !rest.contains(['*', '?', '[', ']', '\\'])
    {
        return Some(format!(".*{}", regex::escape(rest)));
    }
    let literal = |character: char| regex::escape(character.encode_utf8(&mut [0; 4]));
    let (mut text, mut rest) = (String::new(), pattern.chars().peekable());
    while let Some(character) = rest.next() {
        match character {
            '*' if rest.next_if_eq(&'*').is_some() => {
                rest.next_if_eq(&'/');
                text += if rest.peek().is_some() { "(.*/)?" } else { ".*" };
            }
            '*' => text += "[^/]*",
            '?' => text += "[^/]",
            '\\' => text += &literal(rest.next()?),
            '[' => {
                text += if rest.next_if_eq(&'^').is_some() {
                    "[^"
                } else {
                    "["
                };
                loop {
                    let member = |rest: &mut std::iter::Peekable<std::str::Chars<'_>>| match rest.next()? {
                        '-' | ']' => None,
                        '\\' => rest.next().map(literal),
                        other => Some(literal(other)),
                    };
                    text += &member(&mut rest)?;
                    if rest.next_if_eq(&'-').is_some() {
                        text += &format!("-{}", member(&mut rest)?);
                    }
                    if rest.next_if_eq(&']').is_some() {
                        break text.push(']');
                    }
                }
            }
            other => text += &literal(other),
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_fit_what_docker_has_them_fit() {
        for (pattern, fits, fits_not) in [
            (".env**", ".env.production", "a/.env"),
            ("**.pem", "keys/secret.pem", "pem"),
            ("**/*.o", "main.o", "main.of"),
            ("a/**/b", "a/b/c", "a/cb"),
            ("[^a]x", "bx", "ax"),
            ("[!a]x", "!x", "bx"),
            (r"\*", "*", "a"),
            ("/a/./b/../c/", "a/c", "a/b"),
            ("(a)+", "(a)+", "aa"),
        ] {
            let ignored = Ignored::parse(pattern).unwrap();
            assert_eq!(
                [fits, fits_not].map(|path| ignored.leaves_out(Path::new(path))),
                [true, false],
                "{pattern}"
            );
        }
        Ignored::parse("**/node_modules/**/*.test.*/**/[a-z]?*.snap").unwrap();
        assert!(
            Ignored::parse(&"a\n".repeat(PATTERNS_MAX + 1))
                .unwrap_err()
                .contains("maximum 2000")
        );
        for wrong in [&"?".repeat(5000), "[a", "[]", "[a-]", r"a\", "!"] {
            assert!(
                Ignored::parse(&format!("# rules\n{wrong}"))
                    .unwrap_err()
                    .starts_with("line 2"),
                "{wrong}"
            );
        }
    }
}
