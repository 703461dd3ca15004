//! The files `_redirects` and `_headers` of a site, as Netlify and Cloudflare Pages have them.
//!
//! Developers write these files and any visitor chooses the path, so the work and memory for one request are bounded: by
//! [`FILE_BYTES_MAX`], [`LINES_MAX`], [`LINE_BYTES_MAX`], [`PLACEHOLDERS_MAX`], [`URL_BYTES_MAX`] and [`HEADER_BYTES_MAX`].

use super::file::open;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::cmp::Reverse;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::Path;

pub(super) const FILES: [&str; 2] = ["_redirects", "_headers"];
const FILE_BYTES_MAX: usize = 1 << 20;
/// The maximum number of lines in each file, not counting comments and blank lines.
const LINES_MAX: usize = 10_000;
const LINE_BYTES_MAX: usize = 8 << 10;
/// The maximum number of `:name` segments in a redirect's pattern.
const PLACEHOLDERS_MAX: usize = 32;
/// The maximum length of a request's path, and of a redirect's target after substitution.
pub(super) const URL_BYTES_MAX: usize = 8 << 10;
/// The maximum size of the headers that `_headers` adds to one response.
const HEADER_BYTES_MAX: usize = 32 << 10;
/// The maximum number of those headers.
const HEADERS_MAX: usize = 80;
/// The maximum number of ignored lines that a deploy reports for each file.
const NOTES_MAX: usize = 5;
/// What a part of a path cannot have in a URL.
const ESCAPED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'?')
    .add(b'\\')
    .add(b'<')
    .add(b'>');
/// Headers that say how an answer is sent.
const OURS: [HeaderName; 5] = [
    header::CONNECTION,
    header::CONTENT_ENCODING,
    header::CONTENT_LENGTH,
    header::CONTENT_RANGE,
    header::TRANSFER_ENCODING,
];

#[derive(Default)]
pub(super) struct Rules {
    redirects: Vec<(String, Redirect)>,
    headers: Vec<(String, Vec<(HeaderName, HeaderValue)>)>,
    /// The lines that do not count, and why.
    pub(super) notes: Vec<String>,
}

pub(super) struct Redirect {
    /// Where the client is sent; or, with a status that sends nobody, the page that it gets.
    pub(super) to: String,
    pub(super) status: StatusCode,
    /// Whether it counts even if the path has a file.
    pub(super) is_forced: bool,
}

/// A redirect's target would be longer than [`URL_BYTES_MAX`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TargetTooLong;

impl Rules {
    pub(super) fn read(root: &OwnedFd) -> Rules {
        let mut rules = Rules::default();
        for name in FILES {
            let mut bytes = Vec::new();
            let limit = FILE_BYTES_MAX as u64 + 1;
            // Most sites have no such file.
            let _ = open(root, Path::new(name)).and_then(|file| file.take(limit).read_to_end(&mut bytes));
            rules.add_file(name, &bytes);
        }
        rules
    }

    fn add_file(&mut self, name: &str, mut bytes: &[u8]) {
        if bytes.len() > FILE_BYTES_MAX {
            // Half of a line could be another valid rule.
            bytes = &bytes[..memchr::memrchr(b'\n', bytes).unwrap_or(0)];
            self.notes.push(format!(
                "{name} is too large (maximum 1 MiB), so the rest of the file is ignored; combine rules \
                 with `*` and `:name`"
            ));
        }
        let text = String::from_utf8_lossy(bytes);
        let lines = text
            .trim_start_matches('\u{feff}')
            .lines()
            .map(str::trim)
            .zip(1..);
        let mut lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let mut ignored = 0;
        for (line, number) in lines.by_ref().take(LINES_MAX) {
            let added = if name == FILES[0] {
                self.add_redirect(line)
            } else {
                self.add_header(line)
            };
            if let Err(why) = added
                && ignored < NOTES_MAX
            {
                ignored += 1;
                self.notes
                    .push(format!("ignoring line {number} of {name}: {why}"));
            }
        }
        if let Some((_, number)) = lines.next() {
            self.notes.push(format!(
                "{name} has too many rules (maximum {LINES_MAX} lines), so line {number} and later lines \
                 are ignored; combine rules with `*` and `:name`"
            ));
        }
    }

    fn add_redirect(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str =
            "expected /PATH TARGET [STATUS]; matching on hosts, queries or conditions is not supported";
        check_length(line)?;
        let words: Vec<&str> = line
            .split_whitespace()
            .take_while(|word| !word.starts_with('#'))
            .collect();
        let (from, to, status) = match words[..] {
            [from, to] => (from, to, "301"),
            [from, to, status] => (from, to, status),
            _ => return Err(FORM),
        };
        let is_forced = status.ends_with('!');
        let status: StatusCode = status.trim_end_matches('!').parse().map_err(|_| FORM)?;
        match status.as_u16() {
            _ if !from.starts_with('/') => return Err(FORM),
            301..=303 | 307 | 308 => {}
            200 | 400..=599 if to.starts_with('/') => {}
            200 => {
                return Err(
                    "static sites cannot proxy requests; to send this path to another app, add a route to that \
                 app",
                );
            }
            _ => {
                return Err(
                    "the status must be a redirect (301, 302, 303, 307, 308); 200 and 400-599 are also \
                     allowed if the target starts with `/`",
                );
            }
        }
        let from = decoded(from);
        if segments(&from).filter(|segment| segment.starts_with(':')).count() > PLACEHOLDERS_MAX {
            return Err("too many placeholders (`:name`) in the path (maximum 32)");
        }
        self.redirects.push((
            from,
            Redirect {
                to: to.to_owned(),
                status,
                is_forced,
            },
        ));
        Ok(())
    }

    fn add_header(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str = "expected a /PATH line followed by NAME: VALUE lines";
        if line.starts_with('/') || line.starts_with("http://") || line.starts_with("https://") {
            self.headers.push((decoded(line), Vec::new()));
            return if line.starts_with('/') { Ok(()) } else { Err(FORM) };
        }
        check_length(line)?;
        let ((name, value), (_, headers)) = line.split_once(':').zip(self.headers.last_mut()).ok_or(FORM)?;
        let name: HeaderName = name.trim().parse().map_err(|_| FORM)?;
        if OURS.contains(&name) || name == "basic-auth" {
            return Err("static sites cannot set this header");
        }
        headers.push((name, HeaderValue::try_from(value.trim()).map_err(|_| FORM)?));
        Ok(())
    }

    /// The first redirect for a path; of one that has a file, the first that is forced.
    pub(super) fn redirect(&self, path: &str, has_file: bool) -> Result<Option<Redirect>, TargetTooLong> {
        let path = normalized(path);
        let mut applicable = self
            .redirects
            .iter()
            .filter(|(_, rule)| rule.is_forced || !has_file);
        let Some((values, rule)) =
            applicable.find_map(|(pattern, rule)| Some((captures(pattern, &path)?, rule)))
        else {
            return Ok(None);
        };
        let to = substitute(&rule.to, &values)?;
        Ok(Some(Redirect { to, ..*rule }))
    }

    /// The headers of all rules that match a path; `None` if they exceed [`HEADERS_MAX`] or [`HEADER_BYTES_MAX`].
    pub(super) fn headers(&self, path: &str) -> Option<HeaderMap> {
        let path = normalized(path);
        let matching = self
            .headers
            .iter()
            .filter(|(pattern, _)| captures(pattern, &path).is_some());
        let mut headers = HeaderMap::new();
        let mut bytes = 0;
        for (name, value) in matching.flat_map(|(_, headers)| headers) {
            bytes += name.as_str().len() + value.len();
            if bytes > HEADER_BYTES_MAX || headers.len() == HEADERS_MAX {
                return None;
            }
            headers.append(name, value.clone());
        }
        Some(headers)
    }
}

fn check_length(line: &str) -> Result<(), &'static str> {
    if line.len() > LINE_BYTES_MAX {
        return Err("the line is too long (maximum 8 KiB)");
    }
    Ok(())
}

pub(super) fn decoded(path: &str) -> String {
    percent_encoding::percent_decode_str(path)
        .decode_utf8_lossy()
        .into_owned()
}

fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|segment| !segment.is_empty())
}

/// A path without its leading slash and without repeated slashes. A trailing slash stays.
fn normalized(path: &str) -> String {
    let mut normal = segments(path).collect::<Vec<_>>().join("/");
    if path.ends_with('/') && !normal.is_empty() {
        normal.push('/');
    }
    normal
}

/// The values of a pattern's `:name`s and `*`, if it matches a [`normalized`] path.
fn captures<'a>(pattern: &'a str, path: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let mut wanted = segments(pattern);
    let mut rest = path;
    let mut values = Vec::new();
    while let Some(segment) = wanted.next() {
        if let Some((start, end)) = segment.split_once('*') {
            let end = [end].into_iter().chain(wanted).collect::<Vec<_>>().join("/");
            if !end.is_empty() {
                rest = rest.trim_end_matches('/').strip_suffix(&end)?;
            }
            values.push((":splat", rest.strip_prefix(start)?.trim_start_matches('/')));
            return Some(values);
        }
        let (next, after) = rest.split_once('/').unwrap_or((rest, ""));
        if segment.starts_with(':') && !next.is_empty() {
            values.push((segment, next));
        } else if segment != next {
            return None;
        }
        rest = after;
    }
    rest.is_empty().then_some(values)
}

/// Replaces the placeholders in a target. It makes one pass, so a value that looks like a placeholder is not replaced again.
fn substitute(target: &str, values: &[(&str, &str)]) -> Result<String, TargetTooLong> {
    let mut result = String::new();
    let mut rest = target;
    while let Some(character) = rest.chars().next() {
        let matching = values.iter().filter(|(name, _)| rest.starts_with(name));
        match matching.min_by_key(|(name, _)| Reverse(name.len())) {
            Some((name, value)) => {
                result.extend(utf8_percent_encode(value, ESCAPED));
                rest = &rest[name.len()..];
            }
            None => {
                result.push(character);
                rest = &rest[character.len_utf8()..];
            }
        }
        if result.len() > URL_BYTES_MAX {
            return Err(TargetTooLong);
        }
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: &str, text: &str) -> Rules {
        let mut rules = Rules::default();
        rules.add_file(name, text.as_bytes());
        rules
    }

    fn target(rule: &str, path: &str) -> Result<Option<String>, TargetTooLong> {
        Ok(parse("_redirects", rule)
            .redirect(path, false)?
            .map(|redirect| redirect.to))
    }

    #[test]
    fn placeholders_are_replaced_once() {
        for (rule, path, expected) in [
            (
                "/b/:year/:day/* /n/:year/:day/:splat",
                "/b/:day/:splat/:year",
                Some("/n/:day/:splat/:year"),
            ),
            (
                "/:id/:idea https://a.test/:idea/:id",
                "/1/2",
                Some("https://a.test/2/1"),
            ),
            ("/a/* /:splat", "//a//b c//d/", Some("/b%20c/d/")),
            ("/a/* /b/:splat", "/a", Some("/b/")),
            ("/a* /:splat", "/a/b", Some("/b")),
            ("/*.php /:splat", "/x/y.php/", Some("/x/y")),
            ("/a/:b /c", "/a/", None),
            ("/a /c", "/a/b", None),
            ("/a /c", "/a/", Some("/c")),
        ] {
            assert_eq!(
                target(rule, path),
                Ok(expected.map(str::to_owned)),
                "{rule} {path}"
            );
        }
        let long = format!("/{}", "x".repeat(5000));
        assert_eq!(target("/* /:splat/:splat", &long), Err(TargetTooLong));
    }

    #[test]
    fn rules_over_a_limit_are_ignored_and_reported() {
        for (text, kept, note) in [
            (
                "/a /b\n".repeat(LINES_MAX + 1),
                LINES_MAX,
                "line 10001 and later lines are ignored",
            ),
            (
                format!("/a /{}\n", "b".repeat(995)).repeat(1100),
                1100,
                "maximum 1 MiB",
            ),
            (format!("/a /{}", "b".repeat(LINE_BYTES_MAX)), 0, "maximum 8 KiB"),
            (
                format!("{} /b", "/:a".repeat(PLACEHOLDERS_MAX + 1)),
                0,
                "maximum 32",
            ),
        ] {
            let rules = parse("_redirects", &text);
            assert_eq!(rules.redirects.len(), kept, "{note}");
            assert!(rules.notes[0].contains(note), "{:?}", rules.notes);
        }
    }

    #[test]
    fn the_headers_of_one_response_are_limited() {
        let many = "/many\n A: b\n".repeat(HEADERS_MAX + 1);
        let large = format!("/large\n A: {}\n", "b".repeat(8000)).repeat(5);
        let rules = parse("_headers", &format!("{many}{large}/few\n A: b\n A: c\n"));
        let counts = ["/many", "/large", "/few"].map(|path| rules.headers(path).map(|headers| headers.len()));
        assert_eq!(counts, [None, None, Some(2)]);
    }
}
