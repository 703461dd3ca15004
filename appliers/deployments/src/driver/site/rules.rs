//! The files `_redirects` and `_headers` of a site, as Netlify and Cloudflare Pages have them.

use super::file::open;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::Path;

pub(super) const FILES: [&str; 2] = ["_redirects", "_headers"];
const BYTES_MAX: u64 = 1 << 20;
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
    headers: Vec<(String, HeaderMap)>,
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

impl Rules {
    pub(super) fn read(root: &OwnedFd) -> Rules {
        let [redirects, headers] = FILES.map(|name| {
            let mut bytes = Vec::new();
            let _ = open(root, Path::new(name)).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes));
            String::from_utf8_lossy(&bytes).into_owned()
        });
        let mut rules = Rules::default();
        for (text, name) in [redirects, headers].iter().zip(FILES) {
            let lines = text
                .trim_start_matches('\u{feff}')
                .lines()
                .map(str::trim)
                .zip(1..);
            for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
                let added = if name == FILES[0] {
                    rules.add_redirect(line)
                } else {
                    rules.add_header(line)
                };
                if let Err(why) = added
                    && rules.notes.len() < 10
                {
                    rules
                        .notes
                        .push(format!("line {number} of {name} does not count: {why}"));
                }
            }
        }
        rules
    }

    fn add_redirect(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str = "write /PATH TARGET [STATUS], without hosts, queries or conditions";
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
            200 => return Err("a site is no proxy: give the other app a route"),
            _ => return Err("its status is 200, that of a redirect, or that of an error"),
        }
        self.redirects.push((
            decoded(from),
            Redirect {
                to: to.to_owned(),
                status,
                is_forced,
            },
        ));
        Ok(())
    }

    fn add_header(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str = "write /PATH, and below it lines of NAME: VALUE";
        if line.starts_with('/') || line.starts_with("http://") || line.starts_with("https://") {
            self.headers.push((decoded(line), HeaderMap::new()));
            return if line.starts_with('/') { Ok(()) } else { Err(FORM) };
        }
        let ((name, value), (_, headers)) = line.split_once(':').zip(self.headers.last_mut()).ok_or(FORM)?;
        let name: HeaderName = name.trim().parse().map_err(|_| FORM)?;
        if OURS.contains(&name) || name == "basic-auth" {
            return Err("a site does not set this header");
        }
        headers.append(name, HeaderValue::try_from(value.trim()).map_err(|_| FORM)?);
        Ok(())
    }

    /// The first redirect for a path; of one that has a file, the first that is forced.
    pub(super) fn redirect(&self, path: &str, has_file: bool) -> Option<Redirect> {
        let mut counting = self.redirects.iter().filter(|(_, it)| it.is_forced || !has_file);
        counting.find_map(|(pattern, it)| {
            let mut found = parts(pattern, path)?;
            found.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
            let to = found.iter().fold(it.to.clone(), |to, (name, part)| {
                to.replace(name, &utf8_percent_encode(part, ESCAPED).to_string())
            });
            Some(Redirect { to, ..*it })
        })
    }

    /// Sets the headers for a path, in the place of those of the same names.
    pub(super) fn set_headers(&self, path: &str, headers: &mut HeaderMap) {
        let mut own = HeaderMap::new();
        let fitting = self
            .headers
            .iter()
            .filter(|(pattern, _)| parts(pattern, path).is_some());
        for (name, value) in fitting.flat_map(|(_, headers)| headers) {
            own.append(name, value.clone());
        }
        headers.extend(own);
    }
}

pub(super) fn decoded(path: &str) -> String {
    percent_encoding::percent_decode_str(path)
        .decode_utf8_lossy()
        .into_owned()
}

/// What the `:name`s and the `*` of a pattern stand for, if it fits a path.
fn parts<'a>(pattern: &'a str, path: &str) -> Option<Vec<(&'a str, String)>> {
    let (mut wanted, mut rest) = (
        pattern.split('/').filter(|part| !part.is_empty()),
        path.split('/').filter(|part| !part.is_empty()),
    );
    let mut found = Vec::new();
    while let Some(part) = wanted.next() {
        if let Some((start, end)) = part.split_once('*') {
            let end = [end].into_iter().chain(wanted).collect::<Vec<_>>().join("/");
            let all = rest.collect::<Vec<_>>().join("/");
            let slash = if path.ends_with('/') && end.is_empty() && !all.is_empty() {
                "/"
            } else {
                ""
            };
            found.push((
                ":splat",
                all.strip_prefix(start)?
                    .strip_suffix(&end)?
                    .trim_start_matches('/')
                    .to_owned()
                    + slash,
            ));
            return Some(found);
        }
        match rest.next()? {
            next if part.starts_with(':') => found.push((part, next.to_owned())),
            next if next == part => {}
            _ => return None,
        }
    }
    rest.next().is_none().then_some(found)
}
