//! Paths of requests.

use super::error::Error;
use super::send::Call;
use crate::endpoints::Endpoint;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use std::fmt::Display;

pub(crate) const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// One segment of a path.
pub(crate) fn segment(what: impl Display, value: &str) -> Result<String, Error> {
    match value {
        // These have a special meaning in a URL.
        "" | "." | ".." => Err(Error::Usage(format!("`{value}` is not {what}"))),
        value => Ok(percent_encode(value.as_bytes(), SEGMENT).to_string()),
    }
}

const REST: &AsciiSet = &SEGMENT.remove(b'/');

/// The rest of a path, which may have several segments; `None` for a value that a URL cannot carry there.
pub(crate) fn rest(value: &[u8]) -> Option<String> {
    if matches!(value, b"" | b"." | b"..") {
        return None;
    }
    // A dot segment or an empty segment would be normalized away, so such a value is encoded as one segment.
    let is_lost = |part: &[u8]| matches!(part, b"" | b"." | b"..");
    let kept = match value.split(|byte| *byte == b'/').any(is_lost) {
        true => SEGMENT,
        false => REST,
    };
    Some(percent_encode(value, kept).to_string())
}

/// The values of the parameters of a path, in their order.
type Parameters<'a> = &'a [&'a (dyn Display + Sync)];

impl Endpoint {
    /// A call of a route without parameters.
    pub(crate) fn call(self) -> Call {
        debug_assert!(!self.path.contains('{'), "{} has parameters", self.path);
        Call::new(self.method, self.path)
    }

    /// A call with values for the parameters.
    pub(crate) fn with(self, values: Parameters<'_>) -> Result<Call, Error> {
        let path = self.path_with(values)?;
        Ok(self.at(path))
    }

    /// A call at a path that was made before.
    pub(crate) fn at(self, path: impl Into<String>) -> Call {
        Call::new(self.method, path)
    }

    /// The path with each parameter as one segment.
    pub(crate) fn path_with(&self, values: Parameters<'_>) -> Result<String, Error> {
        debug_assert_eq!(self.path.matches('{').count(), values.len(), "{}", self.path);
        let mut parts = self.path.split('{');
        let mut path = parts.next().unwrap_or_default().to_owned();
        for ((name, rest), value) in parts.filter_map(|part| part.split_once('}')).zip(values) {
            path += &segment(format_args!("a valid {name}"), &value.to_string())?;
            path += rest;
        }
        Ok(path)
    }

    /// The path whose only parameter is a [`rest`].
    pub(crate) fn path_with_rest(&self, encoded: &str) -> String {
        let start = self.path.split('{').next().unwrap_or_default();
        format!("{start}{encoded}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_within_its_segment() {
        let endpoint = Endpoint {
            method: http::Method::GET,
            path: "/apps/{app}/runs/{number}/log",
        };
        let path = endpoint.path_with(&[&"a/{b}?", &7]).expect("a path");
        assert_eq!(path, "/apps/a%2F%7Bb%7D%3F/runs/7/log");
        let error = endpoint
            .path_with(&[&"..", &7])
            .expect_err("it would leave the path");
        assert!(error.to_string().contains("`..` is not a valid app"), "{error}");
    }
}
