//! The warning about files that an app has written outside of its volumes.

use onward_runner_host::data::UnsavedSummary;
use onward_statemachine::deployments::apps::Spec;
use std::path::{Path, PathBuf};

/// `None` if `writer` has left no files in `destination`.
pub(crate) fn warning(writer: &str, spec: &Spec, destination: &Path) -> Option<String> {
    let UnsavedSummary {
        places,
        is_incomplete,
    } = UnsavedSummary::read(destination)?;
    let directory = places
        .iter()
        .filter_map(|it| it.strip_suffix('/'))
        .find(|it| !it.starts_with('~'));
    let advice = match directory {
        Some(path) if spec.service.is_some() => format!("mount a volume at {path}"),
        Some(path) => format!(
            "add `volumes: {{{}: {path}}}` under `spec:` in onward.yaml",
            volume_name(path)
        ),
        None if spec.service.is_some() => "write them to a volume".to_owned(),
        None => "write them to $DATA_DIR".to_owned(),
    };
    let kept = if is_incomplete {
        "Some of them are"
    } else {
        "They are"
    };
    // The app chooses the names.
    let warning = format!(
        "warning: {writer} wrote to {}, and new replicas start without those files; if the app needs them, {advice}. {kept} kept \
         for a week in {} on its node",
        Vec::from_iter(places.iter().map(String::as_str)).join(", "),
        destination.display()
    );
    Some(warning.replace(char::is_control, "?"))
}

/// For the databases of a replica, which are saved apart from its other files.
pub(crate) fn database_warning(spec: &Spec, (directory, names): (PathBuf, Vec<String>)) -> String {
    let place = if spec.service.is_some() {
        "a volume"
    } else {
        "$DATA_DIR or a volume"
    };
    let warning = format!(
        "warning: new replicas start without the database {} of the previous replica; configure the app to keep it in {place}, and \
         copy it there from {} on its node, where it is kept for a week",
        names.join(", "),
        directory.display()
    );
    warning.replace(char::is_control, "?")
}

/// A name for a volume at a path.
pub(crate) fn volume_name(path: &str) -> String {
    let last = path.rsplit('/').next().unwrap_or_default().to_lowercase();
    let name = last.replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    match name.trim_matches('-') {
        "" => "files".to_owned(),
        name => name.to_owned(),
    }
}
