//! What a Dockerfile reveals about an app that is built without it.

use crate::shell::words;
use crate::source::{Source, captures, regex};

const COMMAND_BYTES_MAX: usize = 200;

/// The instructions, one on each line.
fn instructions(source: &Source<'_>) -> String {
    let text = source.text(&["Dockerfile", "Containerfile", "docker/Dockerfile"]);
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
    let mut text = Vec::from_iter(lines).join("\n").replace("\\\n", " ");
    let defaults = regex(r#"(?mi)^ARG\s+(\w+)="?([\w./:-]{1,80})"?$"#);
    for found in defaults.captures_iter(&text.clone()).take(20) {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        for line in lines.iter_mut().filter(|line| line.starts_with("FROM")) {
            *line = line.replacen(&format!("${{{}}}", &found[1]), &found[2], 1);
            *line = line.replacen(&format!("${}", &found[1]), &found[2], 1);
        }
        text = lines.join("\n");
    }
    text
}

/// The version in the tag of the last stage that begins with this official image.
pub(crate) fn version(source: &Source<'_>, image: &str) -> Option<String> {
    let tags = captures(
        r"(?mi)^FROM\s+(?:--\S+\s+)*(?:\S+/)?(\w+:[0-9][0-9.]*)",
        &instructions(source),
    );
    let mut versions = tags
        .iter()
        .filter_map(|tag| tag.strip_prefix(image)?.strip_prefix(':'));
    versions.next_back().map(str::to_owned)
}

pub(crate) fn working_directory(source: &Source<'_>) -> Option<String> {
    captures(r"(?mi)^WORKDIR\s+(/\S*?)/?$", &instructions(source)).pop()
}

pub(crate) fn volumes(source: &Source<'_>) -> Vec<String> {
    let lists = captures(r"(?mi)^VOLUME\s+(.+)$", &instructions(source));
    captures(r"(/[\w./-]+)", &lists.join(" "))
}

/// The last `ENTRYPOINT` and the last `CMD`, as shell text.
fn parts(source: &Source<'_>) -> [Option<String>; 2] {
    let text = instructions(source);
    [r"(?mi)^ENTRYPOINT\s+(.+)$", r"(?mi)^CMD\s+(.+)$"].map(|pattern| {
        let arguments = captures(pattern, &text).pop()?;
        let command = serde_json::from_str::<Vec<String>>(&arguments).map_or(arguments, words);
        let is_usable =
            (1..=COMMAND_BYTES_MAX).contains(&command.len()) && !command.contains(char::is_control);
        is_usable.then_some(command)
    })
}

/// What a container of the image runs.
pub(crate) fn command(source: &Source<'_>) -> Option<String> {
    let parts = Vec::from_iter(parts(source).into_iter().flatten());
    (!parts.is_empty()).then(|| parts.join(" "))
}

/// The part of the command that works in the source tree: it starts one of `programs`, and names no path of the image.
pub(crate) fn portable_command(source: &Source<'_>, programs: &[String]) -> Option<String> {
    let [_, without_entrypoint] = parts(source);
    let is_portable = |command: &String| {
        let program = command.split(' ').next().unwrap_or_default();
        programs.iter().any(|it| it == program) && !regex(r#"[\s='"]/|[;&|]"#).is_match(command)
    };
    [command(source), without_entrypoint]
        .into_iter()
        .flatten()
        .find(is_portable)
}
