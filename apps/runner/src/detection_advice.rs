//! Turns what detection has found, or has not, into the commands that complete an app.

use crate::unsaved_files::{shell_word, volume_flags};
use onward_runner_detect::{Detected, Language};
use onward_statemachine::deployments::apps::{Name, Spec};
use std::collections::BTreeSet;
use std::path::Path;

/// The settings that the source seems to need, and that the app does not have yet.
pub(crate) fn next_steps(app: &Name, spec: &Spec, found: &Detected) -> Vec<String> {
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
    let volumes = spec.container.volumes.values();
    let is_covered = |path: &&String| {
        volumes
            .clone()
            .any(|it| Path::new(path).starts_with(it) || Path::new(it).starts_with(path))
    };
    let directories = BTreeSet::from_iter(
        found
            .data_directories
            .iter()
            .filter(|it| !is_covered(it))
            .cloned(),
    );
    if let Some(flags) = volume_flags(spec, &directories) {
        steps.push(format!(
            "The source suggests that the app stores files in {}, which each deploy discards. To keep them: onward app set {app}{flags} --no-deploy",
            Vec::from_iter(directories).join(", ")
        ));
    }
    let is_provided = |file: &str| {
        spec.container.options.mounts.contains_key(file) || volumes.clone().any(|it| it.ends_with(file))
    };
    for (example, file) in found.examples.iter().filter(|(_, file)| !is_provided(file)) {
        steps.push(format!(
            "{example} is only an example. If the app needs {file}, create that and commit it with `git add -f {file}`."
        ));
    }
    steps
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
