//! Turns what detection has found, or has not, into the commands that complete an app.

use crate::unsaved_files::{shell_word, volume_flags};
use onward_runner_detect::{Detected, Language};
use onward_statemachine::deployments::apps::{Name, Spec, VolumePath};
use std::collections::BTreeSet;
use std::path::Path;

/// The settings that the source seems to need, and that the app does not have yet.
pub(crate) fn next_steps(app: &Name, spec: &Spec, found: &Detected, is_contained: bool) -> Vec<String> {
    let mut steps = Vec::new();
    if let Some(command) = found
        .migrate
        .as_ref()
        .filter(|_| spec.before.is_none() && !spec.run.contains("migrate"))
    {
        steps.push(format!(
            "Database migrations do not run automatically. To run them at each deploy: onward app set {app} --release-command {} --no-deploy",
            shell_word(command)
        ));
    }
    if let Some(name) = found
        .hosts_variable
        .as_ref()
        .filter(|it| !spec.env.contains_key(*it))
    {
        steps.push(format!(
            "The app reads its allowed host names from {name}. To set them: onward env set {app} {name}=HOST --no-deploy"
        ));
    }
    if let Some((directory, command)) = found.front_end.as_ref().filter(|_| spec.build.is_none()) {
        let node = Language::Node;
        let has_node = found.languages.iter().any(|it| it.language == node);
        let runtime = if has_node {
            String::new()
        } else {
            format!(" --runtime {}={}", node.id(), node.default_version())
        };
        steps.push(format!(
            "The build script in {directory}/package.json does not run. If it builds the app's front end: onward app set {app} --build {}{runtime} --no-deploy",
            shell_word(command)
        ));
    }
    steps.extend(volumes_step(app, spec, found, is_contained));
    let is_provided = |file: &str| {
        let mut volumes = spec.container.volumes.values();
        spec.container.options.mounts.contains_key(file)
            || volumes.any(|it| VolumePath::parse(it).path == file)
    };
    for (example, file) in found.examples.iter().filter(|(_, file)| !is_provided(file)) {
        steps.push(format!(
            "{example} is only an example. If the app needs {file}, create that and commit it with `git add -f {file}`."
        ));
    }
    steps
}

fn volumes_step(app: &Name, spec: &Spec, found: &Detected, is_contained: bool) -> Option<String> {
    let directories = found.data_directories.iter().map(|path| (path, false));
    let files = found
        .installed_files
        .iter()
        .filter(|_| !is_contained)
        .map(|path| (path, true));
    let is_covered = |path: &str| {
        let mut declared = spec
            .container
            .volumes
            .values()
            .map(|it| VolumePath::parse(it).path);
        declared.any(|it| Path::new(path).starts_with(it) || Path::new(it).starts_with(path))
    };
    let missing = Vec::from_iter(directories.chain(files).filter(|(path, _)| !is_covered(path)));
    let volumes = missing.iter().map(|&(path, is_file)| {
        let volume = VolumePath {
            is_file,
            is_in_home: false,
            path,
        };
        volume.to_string()
    });
    let flags = volume_flags(spec, &BTreeSet::from_iter(volumes))?;
    Some(format!(
        "The source suggests that the app stores data in {}, which each deploy discards. To keep it: onward app set {app}{flags} --no-deploy",
        Vec::from_iter(missing.iter().map(|(path, _)| path.as_str())).join(", ")
    ))
}

pub(crate) fn dockerfile_hint(found: &Detected) -> String {
    let hint = found
        .dockerfile_command
        .as_ref()
        .map(|command| format!("; its start command is `{command}`"));
    hint.unwrap_or_default()
}

pub(crate) fn no_command(app: &Name, found: &Detected, has_dockerfile: bool) -> String {
    let cause = match found.languages.first() {
        Some(first) if has_dockerfile => format!("detected {}, but no start command, and no node has a container runtime for the Dockerfile{}", first.language, dockerfile_hint(found)),
        Some(first) => format!("detected {}, but no start command", first.language),
        None if has_dockerfile => "the source has a Dockerfile, but no node has a container runtime (install Docker or Podman)".to_owned(),
        None if !found.installs.is_empty() => "detected dependencies, but no start command".to_owned(),
        None => "the source has no Dockerfile, Procfile, index.html or dependency file of a supported language (if the app is in a subdirectory, set `directory`)".to_owned(),
    };
    let notes = String::from_iter(
        found
            .notes
            .iter()
            .map(|note| format!(". {}", note.trim_end_matches('.'))),
    );
    format!(
        "cannot detect how to run the app: {cause}; add a Procfile with the line `web: COMMAND`, or run `onward app set {app} --run 'COMMAND' --no-deploy`, with a command that listens on $HOST and $PORT{notes}"
    )
}
