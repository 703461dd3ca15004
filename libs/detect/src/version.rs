//! Version constraints in the syntax of npm, PEP 440, Poetry, RubyGems and Composer.

use crate::source::regex;
use crate::{Language, Requirement};
use std::ops::Range;

const CONSTRAINT_BYTES_MAX: usize = 100;

/// Stands for the latest release of a series.
const LATEST: u64 = 9999;

type Version = [u64; 3];

const ANY: Range<Version> = [0; 3]..[u64::MAX; 3];

/// The release series to choose from, best first. The first is the default.
fn series(language: Language) -> &'static [&'static str] {
    match language {
        Language::Python => &["3.13", "3.14", "3.12", "3.11", "3.10", "3.9", "3.8", "3.7"],
        Language::Node => &["26", "24", "22", "20", "18", "16", "14", "12"],
        Language::Go => &["1.27"],
        Language::Rust => &["1.100"],
        Language::Ruby => &["3.4", "4.0", "3.3", "3.2", "3.1", "3.0", "2.7"],
        Language::Php => &["8.4", "8.5", "8.3", "8.2", "8.1", "8.0", "7.4"],
    }
}

/// How many numbers name a release series.
fn series_length(language: Language) -> usize {
    if language == Language::Node { 1 } else { 2 }
}

impl Language {
    pub fn default_version(self) -> &'static str {
        series(self)[0]
    }

    /// The series two releases before a version, which dependencies that lag behind usually support.
    pub fn older_than(self, version: &str) -> Option<&'static str> {
        let current = Partial::parse(version)?.truncated(series_length(self)).numbers;
        let is_older = |text: &&&str| Partial::parse(text).is_some_and(|it| it.numbers < current);
        series(self).iter().filter(is_older).nth(1).copied()
    }
}

impl Requirement {
    /// Uses the first file that specifies a version.
    pub(crate) fn first_of<'a>(
        language: Language,
        candidates: impl IntoIterator<Item = (&'a str, Option<String>)>,
    ) -> Self {
        let found = candidates
            .into_iter()
            .find_map(|(file, text)| Some((file, normalise(&text?)?)));
        let (file, constraint) = found.unzip();
        Requirement {
            language,
            constraint: constraint.unwrap_or_default(),
            file: file.map(str::to_owned),
            tested: None,
        }
    }

    /// Prefers the series of the first of these versions that fits and that Onward knows.
    pub(crate) fn tested_with(mut self, versions: impl IntoIterator<Item = Option<String>>) -> Self {
        let length = series_length(self.language);
        let numbers = |text: &str| Partial::parse(text).map(|it| it.truncated(length).numbers);
        let known = versions.into_iter().flatten().filter_map(|version| {
            let mut all = series(self.language).iter();
            all.find(|it| numbers(it) == numbers(&version))
        });
        self.tested = known.copied().find(|it| self.accepts(it)).map(str::to_owned);
        self
    }

    /// Whether a version such as `3.12.4` fits. A series such as `3.12` fits if any of its releases does.
    pub fn accepts(&self, version: &str) -> bool {
        let Some(ranges) = self.ranges() else {
            return true;
        };
        let Some(version) = Partial::parse(version.trim_start_matches(|c: char| !c.is_ascii_digit())) else {
            return false;
        };
        ranges
            .iter()
            .any(|range| !intersect(range, &version.all()).is_empty())
    }

    /// The version to install, such as `3.13` or `22`: the tested one or Onward's default if it fits, otherwise the best that does.
    pub fn preferred(&self) -> String {
        let known = series(self.language);
        let ranges = self.ranges().unwrap_or_else(|| vec![ANY]);
        // A short version resolves to its latest release, which an upper bound may exclude.
        let fits = |text: &String| {
            let latest = Partial::parse(text).map(|version| version.latest());
            latest.is_some_and(|latest| ranges.iter().any(|range| range.contains(&latest)))
        };
        let lower_bounds = ranges.iter().rev().filter(|range| range.start != ANY.start);
        let derived = lower_bounds.flat_map(|range| {
            (series_length(self.language)..=3).map(|length| {
                let numbers: Vec<String> = range.start[..length].iter().map(u64::to_string).collect();
                numbers.join(".")
            })
        });
        let known_versions = known.iter().map(|text| (*text).to_owned());
        let mut candidates = self
            .tested
            .clone()
            .into_iter()
            .chain(known_versions)
            .chain(derived);
        candidates.find(fits).unwrap_or_else(|| known[0].to_owned())
    }

    /// Whether the constraint is a single version, which Onward widens to its series.
    pub(crate) fn is_pin(&self) -> bool {
        regex(r"^=*\s*[0-9]+(\.[0-9]+)*(-?p[0-9]+)?$").is_match(&self.constraint)
    }

    /// The accepted versions, or `None` if the constraint is empty or unknown.
    fn ranges(&self) -> Option<Vec<Range<Version>>> {
        let mut ranges = Vec::new();
        for alternative in self.constraint.split('|').filter(|text| !text.trim().is_empty()) {
            ranges.extend(conjunction(self.language, alternative)?);
        }
        (!self.constraint.trim().is_empty()).then_some(ranges)
    }
}

fn normalise(text: &str) -> Option<String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let text = words.join(" ");
    let text = regex(r"^(?:c?python-?|ruby-|go|v)([0-9])").replace(&text, "$1");
    let is_printable = text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    (is_printable && (1..=CONSTRAINT_BYTES_MAX).contains(&text.len())).then(|| text.into_owned())
}

/// Parses comparisons that must all hold, such as `>=3.9, <4`.
fn conjunction(language: Language, text: &str) -> Option<Vec<Range<Version>>> {
    if let Some((low, high)) = text.split_once(" - ") {
        let range = Partial::parse(low.trim())?.numbers..Partial::parse(high.trim())?.all().end;
        return Some(vec![range]);
    }
    let mut ranges = vec![ANY];
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (operator, after) = rest.split_at(rest.find(|c| !"<>=!~^".contains(c))?);
        let after = after.trim_start();
        let (version, after) = after.split_once([' ', ',']).unwrap_or((after, ""));
        let allowed = comparison(language, operator, &Partial::parse(version)?)?;
        let pairs = ranges
            .iter()
            .flat_map(|a| allowed.iter().map(move |b| intersect(a, b)));
        ranges = pairs.filter(|range| !range.is_empty()).collect();
        rest = after.trim_start_matches([' ', ',']);
    }
    Some(ranges)
}

fn comparison(language: Language, operator: &str, version: &Partial) -> Option<Vec<Range<Version>>> {
    let (low, length) = (version.numbers, version.length);
    // For npm, `>20` excludes all of 20. The other tools read it as `>20.0.0`.
    let is_series = language == Language::Node || version.has_wildcard;
    let after = version.end(if is_series { length } else { 3 });
    let pessimistic = low..version.end(length.saturating_sub(1).max(1));
    let range = match operator {
        "" | "=" | "==" | "===" if version.has_wildcard => version.all(),
        "" | "=" | "==" | "===" => version.truncated(series_length(language)).all(),
        "!=" => return Some(vec![ANY.start..low, after..ANY.end]),
        ">=" => low..ANY.end,
        ">" => after..ANY.end,
        "<" => ANY.start..low,
        "<=" => ANY.start..after,
        "^" => low..version.end(length.min(1)),
        "~>" | "~=" => pessimistic,
        "~" if language == Language::Php => pessimistic,
        "~" => low..version.end(length.min(2)),
        _ => return None,
    };
    Some(vec![range])
}

fn intersect(a: &Range<Version>, b: &Range<Version>) -> Range<Version> {
    a.start.max(b.start)..a.end.min(b.end)
}

/// A version whose last numbers may be missing: `3`, `3.12`, `20.x`.
struct Partial {
    /// Missing numbers are zero.
    numbers: Version,
    length: usize,
    has_wildcard: bool,
}

impl Partial {
    /// Ignores suffixes such as `rc1`.
    fn parse(text: &str) -> Option<Self> {
        let mut version = Partial {
            numbers: [0; 3],
            length: 0,
            has_wildcard: false,
        };
        for part in text.trim_start_matches('v').split('.').take(3) {
            if ["*", "x", "X"].contains(&part) {
                version.has_wildcard = true;
                break;
            }
            let digits = part.split(|c: char| !c.is_ascii_digit()).next()?;
            version.numbers[version.length] = digits.parse::<u32>().ok()?.into();
            version.length += 1;
            if digits != part {
                break;
            }
        }
        Some(version)
    }

    fn truncated(&self, length: usize) -> Self {
        let mut numbers = self.numbers;
        numbers[length..].fill(0);
        Partial {
            numbers,
            length: self.length.min(length),
            has_wildcard: false,
        }
    }

    /// The first version that no longer starts with the first `length` numbers.
    fn end(&self, length: usize) -> Version {
        if length == 0 {
            return ANY.end;
        }
        let mut numbers = self.truncated(length).numbers;
        numbers[length - 1] += 1;
        numbers
    }

    fn all(&self) -> Range<Version> {
        self.numbers..self.end(self.length)
    }

    fn latest(&self) -> Version {
        let mut numbers = self.numbers;
        numbers[self.length..].fill(LATEST);
        numbers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Language::{Go, Node, Php, Python, Ruby, Rust};

    #[test]
    fn constraints_accept_reject_and_prefer() {
        for (language, text, accepted, rejected, preferred) in [
            (Python, "", "2.7.18 3.14.0", "", "3.13"),
            (
                Python,
                "python-3.12.4",
                "3.12.0 3.12.9 3.12",
                "3.11.9 3.13.0 none",
                "3.12",
            ),
            (Python, "3", "3.9.1", "2.7.18", "3.13"),
            (
                Python,
                ">=3.9, <3.12, !=3.11.*",
                "3.9.0 3.10.4",
                "3.8.9 3.11.2 3.12.0",
                "3.10",
            ),
            (Python, "~=3.11", "3.11.0 3.14.0rc1", "3.10.9 4.0.0", "3.13"),
            (Python, "~=3.11.2", "3.11.2 3.11", "3.11.1 3.12.0", "3.11"),
            (Python, "~3.11", "3.11.7", "3.12.0", "3.11"),
            (Python, ">3.13", "3.13.1", "3.13.0", "3.13"),
            (Python, ">=3.15", "3.15.0", "3.14.9", "3.15"),
            (Python, "pypy3.10", "3.13.0", "", "3.13"),
            (Node, "v20.11.0", "v20.20.2 20.0.0", "22.0.0", "20"),
            (Node, "^18.17 || >= 23", "18.20.0 24.1.0", "18.16.0 22.9.0", "26"),
            (Node, "20.11.x", "20.11.1", "20.12.0", "20.11"),
            (Node, ">20 <=22", "21.0.0 22.9.0", "20.9.0 23.0.0", "22"),
            (Node, "16 - 18", "16.0.0 18.20.1", "19.0.0", "18"),
            (Node, "21.x", "21.7.3", "22.0.0", "21"),
            (Node, "lts/*", "18.0.0", "", "26"),
            (Node, "*", "18.0.0", "", "26"),
            (Node, ">=", "18.0.0", "", "26"),
            (Node, "99999999999999999999999", "18.0.0", "", "26"),
            (Node, ">22 <20", "", "21.0.0", "26"),
            (Go, ">=1.21.3", "go1.21.3 1.24", "1.19.8", "1.27"),
            (Go, ">=1.27.1", "1.27.1", "1.27.0", "1.27"),
            (Rust, "1.75.0", "1.75.1", "1.95.0", "1.75"),
            (Rust, "nightly-2025-01-01", "1.95.0", "", "1.100"),
            (Ruby, "ruby-3.1.4", "3.1.2p20", "3.2.0", "3.1"),
            (Ruby, "~> 3.1", "3.4.1", "4.0.0", "3.4"),
            (Ruby, "~> 3.1.0", "3.1.2", "3.2.0", "3.1"),
            (Php, "~8.1", "8.4.0", "8.0.9 9.0.0", "8.4"),
            (Php, "^7.4|~8.0.0", "7.4.3 8.0.30", "8.1.0", "8.0"),
        ] {
            let requirement = Requirement::first_of(language, [("file", Some(text.to_owned()))]);
            for version in accepted.split_whitespace() {
                assert!(requirement.accepts(version), "{text} rejects {version}");
            }
            for version in rejected.split_whitespace() {
                assert!(!requirement.accepts(version), "{text} accepts {version}");
            }
            assert_eq!(requirement.preferred(), preferred, "{text}");
        }
    }

    #[test]
    fn unusable_constraints_are_skipped() {
        let texts = [
            "1".repeat(101),
            "\u{1b}[2J".to_owned(),
            " >=3.9,\n <4 ".to_owned(),
        ];
        let requirement = Requirement::first_of(Python, texts.map(|text| ("file", Some(text))));
        assert_eq!(requirement.constraint, ">=3.9, <4");
    }
}
