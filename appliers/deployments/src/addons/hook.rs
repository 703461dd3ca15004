//! Finds the hook of an add-on: the site's own, or a built-in one.

use crate::config::Apps;
use onward_runner_host::hooks::Hook;
use onward_statemachine::deployments::apps::is_variable_name;
use onward_statemachine::deployments::buckets;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

/// The subdirectory of `apps.hooks_dir` for add-on hooks.
const DIRECTORY: &str = "addons";
const POSTGRES_MAJOR_MIN: u32 = 13;
const VARIABLES_MAX: usize = 32;
/// All secrets share one size limit, so one add-on must not take much of it.
const OUTPUT_BYTES_MAX: usize = 8 << 10;

/// The files that the built-in hooks source. A deployed hook is one file.
const INCLUDED: [(&str, &str); 9] = [
    ("common.sh", include_str!("../../hooks/common.sh")),
    ("backups.sh", include_str!("../../hooks/backups.sh")),
    ("health.sh", include_str!("../../hooks/health.sh")),
    (
        "postgres-collation.sh",
        include_str!("../../hooks/postgres-collation.sh"),
    ),
    (
        "postgres-import.sh",
        include_str!("../../hooks/postgres-import.sh"),
    ),
    (
        "postgres-backup.sh",
        include_str!("../../hooks/postgres-backup.sh"),
    ),
    (
        "postgres-patroni.sh",
        include_str!("../../hooks/postgres-patroni.sh"),
    ),
    (
        "postgres-replicas.sh",
        include_str!("../../hooks/postgres-replicas.sh"),
    ),
    (
        "postgres-upgrade.sh",
        include_str!("../../hooks/postgres-upgrade.sh"),
    ),
];
/// Begins the line in which a hook lists the optional parts of the protocol that it implements.
const FEATURES: &str = "# onward-features:";

struct BuiltIn {
    kind: &'static str,
    script: &'static str,
    image: &'static str,
}

const BUILT_IN: [BuiltIn; 5] = [
    BuiltIn {
        kind: "postgres",
        script: include_str!("../../hooks/postgres"),
        image: "postgres:17-trixie",
    },
    BuiltIn {
        kind: "mariadb",
        script: include_str!("../../hooks/mariadb"),
        image: "mariadb:11.8",
    },
    BuiltIn {
        kind: "redis",
        script: include_str!("../../hooks/redis"),
        image: "valkey/valkey:8.1",
    },
    BuiltIn {
        kind: "mongodb",
        script: include_str!("../../hooks/mongodb"),
        image: "mongo:8.0",
    },
    BuiltIn {
        kind: "mail",
        script: include_str!("../../hooks/mail"),
        image: "axllent/mailpit",
    },
];

/// Whether add-ons of a kind have anything to back up.
pub(super) fn has_data(kind: &str) -> bool {
    kind != "mail"
}

pub(super) fn default_image(kind: &str, version: Option<&str>) -> Option<String> {
    let image = BUILT_IN.iter().find(|hook| hook.kind == kind)?.image;
    let Some(((repository, tag), version)) = image.split_once(':').zip(version) else {
        return Some(image.to_owned());
    };
    // The Debian release decides the sort order of text. Only the supported major versions have a tag for the current one.
    let is_supported = version
        .parse()
        .is_ok_and(|major: u32| major >= POSTGRES_MAJOR_MIN);
    Some(match tag.split_once('-').filter(|_| is_supported) {
        Some((_, release)) => format!("{repository}:{version}-{release}"),
        None => format!("{repository}:{version}"),
    })
}

pub(super) enum AddonHook {
    BuiltIn(String),
    Site(PathBuf),
}

impl AddonHook {
    pub(super) fn find(config: &Apps, kind: &str) -> Result<Self, String> {
        let directory = config.hook(DIRECTORY);
        if directory.join(kind).is_file() {
            return Ok(AddonHook::Site(directory.join(kind)));
        }
        if let Some(hook) = BUILT_IN.iter().find(|hook| hook.kind == kind) {
            let include =
                |script: String, (name, text)| script.replace(&format!(r#". "${{0%/*}}/{name}""#), text);
            return Ok(AddonHook::BuiltIn(
                INCLUDED.into_iter().fold(hook.script.to_owned(), include),
            ));
        }
        let mut kinds = BTreeSet::from(BUILT_IN.map(|hook| hook.kind.to_owned()));
        kinds.insert(buckets::KIND.to_owned());
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        kinds.extend(entries.filter_map(|entry| entry.file_name().into_string().ok()));
        Err(format!(
            "unknown add-on `{kind}`; available add-ons: {}",
            Vec::from_iter(kinds).join(", ")
        ))
    }

    pub(super) fn command(&self, verb: &str) -> Hook {
        match self {
            AddonHook::BuiltIn(script) => Hook::new("/bin/sh").args(&["-c", script, "hook", verb]),
            AddonHook::Site(path) => Hook::new(path).args(&[verb]),
        }
    }

    fn program(&self) -> io::Result<Vec<u8>> {
        match self {
            AddonHook::BuiltIn(script) => Ok(script.as_bytes().to_vec()),
            AddonHook::Site(path) => std::fs::read(path),
        }
    }

    pub(super) fn supports(&self, feature: &str) -> bool {
        let program = self.program().unwrap_or_default();
        String::from_utf8_lossy(&program)
            .lines()
            .filter_map(|line| line.strip_prefix(FEATURES))
            .any(|line| line.split_whitespace().any(|word| word == feature))
    }

    /// The source of a service app: a tar archive with the hook as `hook`.
    pub(super) fn archive(&self) -> io::Result<Vec<u8>> {
        let program = self.program()?;
        let mut header = tar::Header::new_gnu();
        header.set_size(program.len() as u64);
        header.set_mode(0o755);
        let mut archive = tar::Builder::new(Vec::new());
        archive.append_data(&mut header, "hook", &program[..])?;
        archive.into_inner()
    }
}

/// Parses the output of `ensure`. Errors do not quote it, because it contains the password.
pub(super) fn parse_variables(output: &str) -> Result<BTreeMap<String, String>, String> {
    let mut variables = BTreeMap::new();
    for (line, number) in output
        .lines()
        .zip(1..)
        .filter(|(line, _)| !line.trim().is_empty())
    {
        match line.split_once('=') {
            Some((name, value)) if is_variable_name(name) && !value.contains('\0') => {
                variables.insert(name.to_owned(), value.to_owned());
            }
            _ => {
                return Err(format!(
                    "line {number} of the hook's output is not NAME=VALUE with a valid variable name; print messages to standard error"
                ));
            }
        }
    }
    if !(1..=VARIABLES_MAX).contains(&variables.len()) || output.len() > OUTPUT_BYTES_MAX {
        return Err(format!(
            "the hook printed {} variables in {} bytes (expected 1 to {VARIABLES_MAX} variables, maximum {OUTPUT_BYTES_MAX} bytes)",
            variables.len(),
            output.len()
        ));
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_images_of_postgresql_name_their_debian_release() {
        for (kind, version, image) in [
            ("postgres", "16", "postgres:16-trixie"),
            ("postgres", "16.2", "postgres:16.2"),
            ("mariadb", "11.4", "mariadb:11.4"),
        ] {
            assert_eq!(default_image(kind, Some(version)).as_deref(), Some(image));
        }
    }

    #[test]
    fn only_variables_are_accepted_and_errors_do_not_quote_them() {
        let parsed = parse_variables("URL=x://a:b@c/?d=e\r\n\nEMPTY=\n").expect("two variables");
        assert_eq!(Vec::from_iter(parsed.values()), ["", "x://a:b@c/?d=e"]);
        for output in ["", "created sesame\nA=1", "PORT=sesame", "lower=sesame"] {
            let error = parse_variables(output).expect_err(output);
            assert!(!error.contains("sesame"), "{error}");
        }
    }
}
