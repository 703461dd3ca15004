//! Finds the example for a settings file that an app expects its operator to create.

use crate::Tree;
use crate::shell::is_plain;
use crate::source::{Source, file_name, join, parent, regex};

/// The example and the file, if a line of `output` reports that this file is missing.
pub fn missing_settings_file(tree: &dyn Tree, output: &str) -> Option<(String, String)> {
    let source = Source::new(tree);
    let is_complaint = regex(
        r"(?i)no such file|cannot find|can't find|could not|not found|no module named|not exist|missing|unable to",
    );
    let complaints = Vec::from_iter(output.lines().filter(|line| is_complaint.is_match(line)));
    let mark = regex(r"(?i)[._-](?:example|sample|dist|template|default)\b|^(?:example|sample)[_.-]");
    let top = source.children(".", "");
    let below = top.iter().flat_map(|directory| source.children(directory, ""));
    let paths = Vec::from_iter(top.iter().cloned().chain(below));
    paths
        .into_iter()
        .filter(|path| is_plain(path))
        .find_map(|example| {
            let name = mark.replace(file_name(&example), "");
            let file = join(parent(&example), &name)?;
            // Python and Node.js name a module without its extension.
            let module = name.strip_suffix(".py").or(name.strip_suffix(".js"));
            let is_named = |line: &&str| {
                line.contains(&*name) || module.is_some_and(|it| line.contains(&format!("{it}'")))
            };
            let is_missing = !name.is_empty() && !source.exists(&file) && source.read(&example).is_some();
            (is_missing && complaints.iter().any(is_named)).then_some((example, file))
        })
}
