//! What an image declares, and what follows from that for its containers, as with `docker run --init`.

use super::images::Images;
use super::volumes::export;
use crate::build::BuildError;
use crate::diagnosis;
use bollard::models::ImageConfig;
use onward_statemachine::deployments::apps::{Container, Findings, Name};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// The path of the app's persistent folder in its container.
pub(super) const DATA_DIR: &str = "/data";
/// The same where the image has files of its own there.
pub(super) const DATA_DIR_APART: &str = "/onward-data";
/// How much of that folder of an image is looked through.
const LOOKED_AT_BYTES: u64 = 1 << 20;
/// How many files of an image are examined after a failed start. Each takes a temporary container.
const SCRIPTS_MAX: usize = 4;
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
const SHELL: [&str; 2] = ["/bin/sh", "-c"];
/// How long a health check may take that does not say.
const CHECK_TIME: Duration = Duration::from_secs(30);

/// The HEALTHCHECK of an image.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HealthCheck {
    pub(crate) words: Vec<String>,
    pub(crate) timeout: Duration,
    /// How long a container may take to pass it for the first time.
    pub(crate) start: Duration,
}

pub(super) fn health_check(config: &ImageConfig) -> Option<HealthCheck> {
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
    })
}

pub(super) fn by_shell(text: &str) -> Vec<String> {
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
pub(super) fn has_init(config: &ImageConfig) -> bool {
    let first = config.entrypoint.iter().chain(&config.cmd).flatten().next();
    first.is_some_and(|program| INITS.contains(&program.rsplit('/').next().unwrap_or_default()))
}

/// The paths that an image declares by VOLUME.
pub(super) fn volumes(config: &ImageConfig) -> impl Iterator<Item = &str> {
    config
        .volumes
        .iter()
        .flatten()
        .map(|path| path.trim_end_matches('/'))
}

impl Images {
    /// Looks at what an image has and declares. `scratch` is a file that is removed again.
    pub(crate) async fn examine(
        &self,
        id: &str,
        (app, container): (&Name, &Container),
        scratch: &Path,
    ) -> Result<Findings, BuildError> {
        let config = self.config(id).await?;
        let exported = export(&self.engine, id, Path::new(DATA_DIR), (scratch, LOOKED_AT_BYTES)).await;
        let fills_data = exported.is_ok() && has_files(scratch);
        let _ = std::fs::remove_file(scratch);
        exported.or_else(|error| if error.is_missing() { Ok(()) } else { Err(error) })?;
        let is_named = |path: &&str| {
            *path == DATA_DIR
                || container
                    .volumes
                    .values()
                    .any(|named| named.trim_end_matches('/') == *path)
        };
        let passing = volumes(&config).filter(|path| !is_named(path)).take(16);
        let mut notes = Vec::from_iter(passing.map(|path| {
            format!("VOLUME {path:.200} of its image lasts as long as each copy; `onward app set {app} --volume NAME={path:.200}` keeps it")
        }));
        if fills_data && !volumes(&config).any(|path| path == DATA_DIR) {
            notes.push(format!(
                "its image has files in {DATA_DIR}, so $DATA_DIR is {DATA_DIR_APART}, unless the app has kept data in {DATA_DIR} before"
            ));
        }
        Ok(Findings {
            fills_data,
            notes,
            ..Findings::default()
        })
    }

    /// Advice if a script that starts the image of a build has CRLF line endings. `run` is the app's command, if it has one.
    /// `scratch` is a file that is removed again.
    pub(crate) async fn crlf_script(&self, build: &str, run: &str, scratch: &Path) -> Option<String> {
        let id = self.of_build(build).await.ok()??;
        let config = self.config(&id).await.ok()?;
        let mut words = config.entrypoint.unwrap_or_default();
        if run.is_empty() {
            words.extend(config.cmd.unwrap_or_default());
        } else {
            words.push(run.to_owned());
        }
        let command = words.join(" ");
        let home = Path::new("/").join(config.working_dir.unwrap_or_default());
        let mut scripts = Vec::new();
        for name in diagnosis::script_names(&command).filter(|name| *name != SHELL[0]) {
            if name.contains('/') {
                scripts.push((name, home.join(name)));
            } else if name.ends_with(".sh") {
                // The argument of a shell, or an entrypoint in its customary directory.
                scripts.extend(
                    [home.as_path(), Path::new("/usr/local/bin")].map(|place| (name, place.join(name))),
                );
            }
        }
        for (name, path) in scripts.into_iter().take(SCRIPTS_MAX) {
            let exported = export(&self.engine, &id, &path, (scratch, LOOKED_AT_BYTES)).await;
            let head = exported.ok().and_then(|()| head_of_first_file(scratch));
            let _ = std::fs::remove_file(scratch);
            if let Some(advice) = head.and_then(|head| diagnosis::crlf(name, &head)) {
                return Some(advice);
            }
        }
        None
    }
}

fn head_of_first_file(archive: &Path) -> Option<Vec<u8>> {
    let mut archive = tar::Archive::new(File::open(archive).ok()?);
    let entry = archive.entries().ok()?.next()?.ok()?;
    let mut head = Vec::new();
    entry
        .take(diagnosis::SCRIPT_HEAD_BYTES)
        .read_to_end(&mut head)
        .ok()?;
    Some(head)
}

/// Whether an archive, which may be cut off, has a file that is more than the mark of an empty folder.
fn has_files(archive: &Path) -> bool {
    let Ok(file) = File::open(archive) else {
        return false;
    };
    let mut archive = tar::Archive::new(file);
    let mut entries = archive.entries().into_iter().flatten().map_while(Result::ok);
    entries.any(|entry| entry.header().entry_type().is_file() && entry.size() > 0)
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
