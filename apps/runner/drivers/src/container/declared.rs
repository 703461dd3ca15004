//! What an image declares, and what follows from that for its containers, as with `docker run --init`.

use crate::HealthCheck;
use bollard::models::ImageConfig;
use std::time::Duration;

/// The path of the app's persistent folder in its container.
pub const DATA_DIR: &str = "/data";
/// The same where the image has files of its own there.
pub const DATA_DIR_APART: &str = "/onward-data";
/// Programs that have to be the first process of their container, or are an init already.
const INITS: [&str; 7] = [
    "init",
    "systemd",
    "s6-svscan",
    "tini",
    "dumb-init",
    "catatonit",
    "my_init",
];
pub const SHELL: [&str; 2] = ["/bin/sh", "-c"];
/// The default timeout and interval of a health check.
const CHECK_TIME: Duration = Duration::from_secs(30);

pub(crate) fn health_check(config: &ImageConfig) -> Option<HealthCheck> {
    let check = config.healthcheck.as_ref()?;
    let words = match check.test.as_deref()? {
        [kind, words @ ..] if kind == "CMD" => words.to_vec(),
        [kind, text] if kind == "CMD-SHELL" => by_shell(text),
        _ => return None,
    };
    let time = |nanos: Option<i64>| {
        nanos
            .filter(|nanos| *nanos > 0)
            .map(|nanos| Duration::from_nanos(nanos.cast_unsigned()))
    };
    Some(HealthCheck {
        words,
        timeout: time(check.timeout).unwrap_or(CHECK_TIME),
        start: time(check.start_period).unwrap_or_default(),
        interval: time(check.interval).unwrap_or(CHECK_TIME),
    })
}

pub(crate) fn by_shell(text: &str) -> Vec<String> {
    [SHELL[0], SHELL[1], text].map(str::to_owned).to_vec()
}

/// A command as it runs behind the ENTRYPOINT of an image.
pub(super) fn behind_entrypoint(config: &ImageConfig, words: Vec<String>) -> Vec<String> {
    // One in shell form would not run it.
    let entrypoint = config
        .entrypoint
        .as_deref()
        .filter(|words| !words.is_empty() && words.get(1).is_none_or(|word| word != "-c"));
    let Some(entrypoint) = entrypoint else {
        return words;
    };
    // Entrypoints tell by the first word what they are to prepare.
    let is_plain = |text: &str| {
        let is_special = |it: char| !it.is_ascii_alphanumeric() && !" -_=./:,@+%".contains(it);
        !text.contains(is_special)
            && text
                .split(' ')
                .next()
                .is_some_and(|first| first.starts_with('-') || !first.contains('='))
    };
    let words = match &words[..] {
        [shell, flag, text] if [shell, flag] == SHELL && is_plain(text) => text
            .strip_prefix("exec ")
            .unwrap_or(text)
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
        _ => words,
    };
    [entrypoint, &words].concat()
}

/// Whether an image brings its own first process.
pub(crate) fn has_init(config: &ImageConfig) -> bool {
    let first = config.entrypoint.iter().chain(&config.cmd).flatten().next();
    first.is_some_and(|program| INITS.contains(&program.rsplit('/').next().unwrap_or_default()))
}

/// The paths that an image declares by VOLUME.
pub fn volumes(config: &ImageConfig) -> impl Iterator<Item = &str> {
    config
        .volumes
        .iter()
        .flatten()
        .map(|path| path.trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entrypoint_gets_plain_commands_word_by_word() {
        let run = |entrypoint: &[&str], text| {
            let entrypoint = Some(entrypoint.iter().map(|word| (*word).to_owned()).collect());
            behind_entrypoint(
                &ImageConfig {
                    entrypoint,
                    ..ImageConfig::default()
                },
                by_shell(text),
            )
            .join("|")
        };
        assert_eq!(
            run(&["/entry"], "exec postgres -c port=1"),
            "/entry|postgres|-c|port=1"
        );
        assert_eq!(run(&["/entry"], "serve $PORT"), "/entry|/bin/sh|-c|serve $PORT");
        assert_eq!(run(&["/entry"], "A=1 serve"), "/entry|/bin/sh|-c|A=1 serve");
        assert_eq!(run(&["/bin/sh", "-c", "entry"], "serve"), "/bin/sh|-c|serve");
        assert_eq!(run(&[], "serve"), "/bin/sh|-c|serve");
    }
}
