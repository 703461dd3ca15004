//! The warnings about files that an app has written outside of its volumes.

use onward_runner_host::data::UnsavedSummary;
use onward_statemachine::deployments::apps::{Name, Spec, VolumePath};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const NAME_BYTES_MAX: usize = 40;

/// `None` if `writer` has left no files in `destination`.
pub(crate) fn warning(writer: &str, app: &Name, spec: &Spec, destination: &Path) -> Option<String> {
    let summary = UnsavedSummary::read(destination)?;
    if summary.places.is_empty() {
        return None;
    }
    let kept = if summary.is_incomplete {
        "Some of them are"
    } else {
        "They are"
    };
    let later = if summary.writer.is_some() {
        ", and a new volume gets those that do not conflict with newer files"
    } else {
        ""
    };
    Some(printable(&format!(
        "warning: {writer} wrote to {}, and new replicas start without those files; if the app needs them, {}. {kept} kept \
         for a week in {} on its node{later}",
        Vec::from_iter(summary.places.iter().map(String::as_str)).join(", "),
        advice(app, spec, &summary),
        destination.display()
    )))
}

/// For the databases of a replica, which are saved apart from its other files in `unsaved`.
pub(crate) fn database_warning(
    app: &Name,
    spec: &Spec,
    (directory, names): (PathBuf, Vec<String>),
    unsaved: &Path,
) -> String {
    let summary = UnsavedSummary::read(unsaved).unwrap_or_default();
    let advice = declaration(app, spec, &summary.volumes)
        .unwrap_or_else(|| format!("configure the app to store it in {}", lasting_place(spec)));
    printable(&format!(
        "warning: new replicas start without the database {} of the previous replica; {advice}. It is kept for a week in {} on \
         its node",
        names.join(", "),
        directory.display()
    ))
}

/// For a replica that still has its files. `paths` are those of the volumes that it needs.
pub(crate) fn early_warning(app: &Name, spec: &Spec, paths: &BTreeSet<String>) -> Option<String> {
    let command = declaration(app, spec, paths)?;
    Some(printable(&format!(
        "the app has written files that its next replica will not have; to keep them, {command}"
    )))
}

/// The app chooses the names of its files.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "?")
}

fn lasting_place(spec: &Spec) -> &'static str {
    if spec.service.is_some() {
        "a volume"
    } else {
        "$DATA_DIR"
    }
}

fn advice(app: &Name, spec: &Spec, summary: &UnsavedSummary) -> String {
    let directories = Vec::from_iter(summary.places.iter().filter_map(|it| it.strip_suffix('/')));
    let is_outermost = |path: &&str| {
        let mut others = directories.iter().filter(|other| *other != path);
        !others.any(|other| Path::new(path).starts_with(other))
    };
    let outermost = BTreeSet::from_iter(
        directories
            .iter()
            .copied()
            .filter(is_outermost)
            .map(str::to_owned),
    );
    let found = match outermost.first() {
        Some(path) if spec.service.is_some() => Some(format!("mount a volume at {path}")),
        _ if summary.volumes.is_empty() => declaration(app, spec, &outermost),
        _ => declaration(app, spec, &summary.volumes),
    };
    found.unwrap_or_else(|| format!("write them to {}", lasting_place(spec)))
}

/// The step that declares volumes at those of these paths that have none.
pub(crate) fn declaration(app: &Name, spec: &Spec, paths: &BTreeSet<String>) -> Option<String> {
    volume_flags(spec, paths).map(|flags| format!("run `onward app set {app}{flags}`"))
}

/// The flags for those volumes, each after a space.
pub(crate) fn volume_flags(spec: &Spec, paths: &BTreeSet<String>) -> Option<String> {
    let declared = &spec.container.volumes;
    let mut names = BTreeSet::from_iter(declared.keys().cloned());
    let mut flags = String::new();
    for path in paths
        .iter()
        .filter(|path| declared.values().all(|it| it != *path))
    {
        let base = volume_name(path);
        let mut candidates = [base.clone()]
            .into_iter()
            .chain((2..).map(|n| format!("{base}-{n}")));
        let name = candidates.find(|name| names.insert(name.clone()))?;
        flags += &format!(" --volume {}", shell_word(&format!("{name}={path}")));
    }
    (!flags.is_empty()).then_some(flags)
}

/// Bash would expand a `~` after `=`.
pub(crate) fn shell_word(text: &str) -> String {
    if text
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "=:/._-".contains(it))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn volume_name(path: &str) -> String {
    let last = VolumePath::parse(path)
        .path
        .rsplit('/')
        .next()
        .unwrap_or_default();
    let mut name = last
        .to_lowercase()
        .replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    name.truncate(NAME_BYTES_MAX);
    match name.trim_matches('-') {
        "" => "files".to_owned(),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::Source;

    #[test]
    fn the_command_declares_each_new_path_under_its_own_name_and_is_safe_to_paste() {
        let app = Name("shop".to_owned());
        let mut spec = Spec::of(Source::of_pushes(&app, "main"));
        spec.container
            .volumes
            .insert("data".to_owned(), "data".to_owned());
        let paths = ["data", "file:App.db", "var/data", "~/.shop", "x/$(it's)"].map(str::to_owned);
        assert_eq!(
            declaration(&app, &spec, &paths.into()).unwrap(),
            r"run `onward app set shop --volume app-db=file:App.db --volume data-2=var/data --volume 'it-s=x/$(it'\''s)' --volume 'shop=~/.shop'`"
        );
        assert_eq!(declaration(&app, &spec, &["data".to_owned()].into()), None);
    }
}
