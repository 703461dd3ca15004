//! Parses the files of a tree.

use crate::tree::Subtree;
use crate::{DetectError, Tree};
use regex::Regex;
use serde_json::Value;
use std::collections::BTreeSet;

/// Limits the work that a directory with very many entries causes.
const ENTRIES_MAX: usize = 200;

/// A tree and its Procfile.
pub(crate) struct Source<'a> {
    tree: &'a dyn Tree,
    pub(crate) procfile: Option<String>,
    /// Whether a Procfile or the app itself specifies what to run.
    pub(crate) has_command: bool,
}

impl<'a> Source<'a> {
    pub(crate) fn new(tree: &'a dyn Tree) -> Self {
        let procfile = tree.read("Procfile").map(|text| {
            let lines: Vec<&str> = content_lines(&text).collect();
            lines.join("\n")
        });
        Source {
            tree,
            has_command: procfile.is_some(),
            procfile,
        }
    }

    /// The directories that a workspace lists, as `apps/web`, `apps/*` or `!apps/old`, and that have this file.
    pub(crate) fn members(&self, patterns: &[String], file: &str) -> Vec<Subtree<'a>> {
        let expand = |pattern: &str| {
            let Some(pattern) = join(".", pattern) else {
                return Vec::new();
            };
            let Some((start, _)) = pattern.split_once('*') else {
                return vec![pattern];
            };
            let mut found = self.children(parent(start), "");
            found.retain(|path| path.starts_with(start));
            found
        };
        let mut directories = BTreeSet::new();
        for pattern in patterns.iter().take(ENTRIES_MAX) {
            match pattern.strip_prefix('!') {
                // Such as `**/test/**`, which is about deeper directories.
                Some(excluded) if excluded.starts_with('*') => {}
                Some(excluded) => directories = &directories - &BTreeSet::from_iter(expand(excluded)),
                None => directories.extend(expand(pattern)),
            }
        }
        directories.remove(".");
        let members = directories.into_iter().map(|directory| Subtree {
            tree: self.tree,
            directory,
        });
        members
            .filter(|member| member.exists(file))
            .take(ENTRIES_MAX)
            .collect()
    }

    pub(crate) fn exists(&self, path: &str) -> bool {
        self.tree.exists(path)
    }

    pub(crate) fn read(&self, path: &str) -> Option<String> {
        self.tree.read(path)
    }

    /// The text of the first of these files that exists, or an empty string.
    pub(crate) fn text(&self, paths: &[&str]) -> String {
        paths.iter().find_map(|path| self.read(path)).unwrap_or_default()
    }

    pub(crate) fn first<'p>(&self, paths: &[&'p str]) -> Option<&'p str> {
        paths.iter().copied().find(|path| self.exists(path))
    }

    /// Those of the paths that are regular files.
    pub(crate) fn files(&self, paths: &[&str]) -> Vec<String> {
        let files = paths.iter().filter(|path| self.read(path).is_some());
        files.map(|path| (*path).to_owned()).collect()
    }

    /// The paths in a directory that end in `suffix`.
    pub(crate) fn children(&self, directory: &str, suffix: &str) -> Vec<String> {
        let names = self.tree.list(directory).into_iter();
        let names = names.filter(|name| name.ends_with(suffix)).take(ENTRIES_MAX);
        names.filter_map(|name| join(directory, &name)).collect()
    }

    pub(crate) fn json(&self, file: &str) -> Result<Option<Value>, DetectError> {
        let parsed = self.read(file).map(|text| serde_json::from_str(&text));
        parsed.transpose().map_err(|error| DetectError {
            file: file.to_owned(),
            format: "JSON",
            cause: error.to_string(),
        })
    }

    /// Returns JSON values, because indexing those never panics.
    pub(crate) fn toml(&self, file: &str) -> Result<Option<Value>, DetectError> {
        let Some(text) = self.read(file) else {
            return Ok(None);
        };
        toml::from_str(&text).map(Some).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
            DetectError {
                file: file.to_owned(),
                format: "TOML",
                cause: format!("{} at line {line}", error.message().trim()),
            }
        })
    }

    /// The first line of a file such as `.python-version`.
    pub(crate) fn version_file(&self, file: &str) -> Option<String> {
        content_lines(&self.read(file)?).next().map(str::to_owned)
    }

    /// A version from asdf's `.tool-versions`.
    pub(crate) fn tool_version(&self, tools: &[&str]) -> Option<String> {
        content_lines(&self.read(".tool-versions")?).find_map(|line| {
            let mut words = line.split_whitespace();
            let (tool, version) = (words.next()?, words.next()?);
            tools.contains(&tool).then(|| version.to_owned())
        })
    }

    pub(crate) fn procfile_contains(&self, text: &str) -> bool {
        self.procfile
            .as_ref()
            .is_some_and(|procfile| procfile.contains(text))
    }
}

/// The lines of a file, without comments and empty lines.
pub(crate) fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(|line| line.split(" #").next().unwrap_or(line).trim())
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Joins and normalises paths. Returns `None` if the result is outside the tree.
pub(crate) fn join(directory: &str, path: &str) -> Option<String> {
    if path.starts_with('/') || path.contains(char::is_control) {
        return None;
    }
    let mut parts = Vec::new();
    for part in directory.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            _ => parts.push(part),
        }
    }
    Some(if parts.is_empty() {
        ".".to_owned()
    } else {
        parts.join("/")
    })
}

pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or(".", |(parent, _)| parent)
}

pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(crate) fn regex(pattern: &'static str) -> Regex {
    Regex::new(pattern).expect("the pattern is a valid constant")
}

/// The first group of the first match.
pub(crate) fn capture(pattern: &'static str, text: &str) -> Option<String> {
    Some(regex(pattern).captures(text)?.get(1)?.as_str().to_owned())
}

/// The first group of every match.
pub(crate) fn captures(pattern: &'static str, text: &str) -> Vec<String> {
    let regex = regex(pattern);
    let groups = regex.captures_iter(text).filter_map(|found| found.get(1));
    groups.map(|group| group.as_str().to_owned()).collect()
}

pub(crate) fn string(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

pub(crate) fn keys(value: &Value) -> impl Iterator<Item = &str> {
    value
        .as_object()
        .into_iter()
        .flat_map(|map| map.keys())
        .map(String::as_str)
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
