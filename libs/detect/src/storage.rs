//! Guesses where an app stores files, before it has written any.

use crate::dockerfile;
use crate::shell::is_plain;
use crate::source::{Source, captures, content_lines, file_name, join, regex};
use crate::unused::COMPOSE_FILES;
use std::collections::BTreeSet;

const DIRECTORIES_MAX: usize = 4;
const FILES_MAX: usize = 2;
const USUAL_NAMES: [&str; 6] = ["data", "db", "upload", "uploads", "storage", "attachments"];

/// What the app's image and Compose file keep, and what its `.gitignore` excludes under a usual name or keeps empty.
pub(crate) fn directories(source: &Source<'_>) -> Vec<String> {
    let mut mounted = captures(
        r#"(?m)^\s*-\s*['"]?[^\s:'"]+:(/[^\s:'"]+)(?::rw)?['"]?\s*$"#,
        &source.text(COMPOSE_FILES),
    );
    mounted.extend(dockerfile::volumes(source));
    let home = dockerfile::working_directory(source);
    let in_app = mounted
        .iter()
        .filter_map(|path| path.strip_prefix(home.as_deref()?)?.strip_prefix('/'));

    let ignore = source.text(&[".gitignore"]);
    let ignored = content_lines(&ignore).map(|line| line.trim_end_matches('*').trim_matches('/'));
    let ignored =
        ignored.filter(|path| USUAL_NAMES.contains(&file_name(path)) || is_placeholder(source, path));

    let is_temporary = regex(
        r"(?:^|/)(?:node_modules|vendor|logs?|cache|te?mp|dist|build|out|bin|static\w*|tests?|docs?|\.[^/]+)(?:/|$)",
    );
    let candidates = in_app
        .chain(ignored)
        .filter(|path| is_plain(path) && !is_temporary.is_match(path));
    let mut all = BTreeSet::from_iter(candidates.filter_map(|path| join(".", path)));
    all.retain(|path| path != "." && source.read(path).is_none() && !has_code(source, path));
    let is_inner = |path: &&String| all.iter().any(|other| path.starts_with(&format!("{other}/")));
    all.iter()
        .filter(|it| !is_inner(it))
        .take(DIRECTORIES_MAX)
        .cloned()
        .collect()
}

/// The files that a PHP app's installer writes, by its `.gitignore`. An example of such a file is for the operator to complete.
pub(crate) fn installed_files(source: &Source<'_>, examples: &[(String, String)]) -> Vec<String> {
    let is_settings = regex(r"(?i)^(?:\.htaccess|[\w.-]*(?:config|settings)[\w.-]*\.php)$");
    let ignore = source.text(&[".gitignore"]);
    let ignored = content_lines(&ignore).map(|line| line.trim_start_matches('/').replace(".*", ".php"));
    let is_missing = |path: &String| !source.exists(path) && examples.iter().all(|(_, file)| file != path);
    let found = ignored
        .filter(|path| is_plain(path) && is_settings.is_match(file_name(path)) && !path.starts_with("test"));
    found
        .filter(is_missing)
        .filter_map(|path| join(".", &path))
        .take(FILES_MAX)
        .collect()
}

/// Whether Git has the directory only because of a file such as `.gitkeep`.
fn is_placeholder(source: &Source<'_>, directory: &str) -> bool {
    let entries = source.children(directory, "");
    !entries.is_empty() && entries.iter().all(|path| file_name(path).starts_with('.'))
}

fn has_code(source: &Source<'_>, directory: &str) -> bool {
    let code = regex(r"\.(?:py|[mc]?js|tsx?|php|rb|go|rs|sql)$");
    let top = source.children(directory, "");
    let below = top.iter().flat_map(|path| source.children(path, ""));
    let mut paths = top.iter().cloned().chain(below);
    paths.any(|path| code.is_match(&path) && file_name(&path) != "index.php")
}
