//! Finds the examples for files that an app expects its operator to create.

use crate::Tree;
use crate::shell::is_plain;
use crate::source::{Source, file_name, join, parent, regex};

const REPORTED_MAX: usize = 2;

/// Each example in the first two levels of the tree, with the missing file that it stands for.
fn all(source: &Source<'_>) -> Vec<(String, String)> {
    let mark =
        regex(r"(?i)[._-](?:example|sample|dist|template|skeleton|default|empty)\b|^(?:example|sample)[_.-]");
    let top = source.children(".", "");
    let below = top.iter().flat_map(|directory| source.children(directory, ""));
    let paths = top.iter().cloned().chain(below).filter(|path| is_plain(path));
    let pairs = paths.filter_map(|example| {
        let file = join(parent(&example), &mark.replace(file_name(&example), ""))?;
        (!source.exists(&file) && source.read(&example).is_some()).then_some((example, file))
    });
    pairs.collect()
}

/// Those that an app may not start without. Variables replace `.env`.
pub(crate) fn of_settings(source: &Source<'_>) -> Vec<(String, String)> {
    let is_needed = regex(
        r"^(?:config|settings|local_settings)\.(?:inc\.php|php|py|js|json|ya?ml|toml|ini|cfg)$|\.(?:db|sqlite3?)$",
    );
    let is_for_developers = regex(r"^(?:tests?|docs?|examples?|\.\w+)/");
    let mut found = all(source);
    found.retain(|(_, file)| is_needed.is_match(file_name(file)) && !is_for_developers.is_match(file));
    found.truncate(REPORTED_MAX);
    found
}

/// The example and the file, if a line of `output` reports that this file is missing.
pub fn missing_settings_file(tree: &dyn Tree, output: &str) -> Option<(String, String)> {
    let is_complaint = regex(
        r"(?i)no such file|cannot find|can't find|could not|not found|no module named|not exist|missing|unable to",
    );
    let complaints = Vec::from_iter(output.lines().filter(|line| is_complaint.is_match(line)));
    all(&Source::new(tree)).into_iter().find(|(_, file)| {
        let name = file_name(file);
        // Python and Node.js name a module without its extension.
        let module = name.strip_suffix(".py").or(name.strip_suffix(".js"));
        let is_named =
            |line: &&str| line.contains(name) || module.is_some_and(|it| line.contains(&format!("{it}'")));
        complaints.iter().any(is_named)
    })
}
