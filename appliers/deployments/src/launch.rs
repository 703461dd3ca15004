//! Starts an app's command as the user of apps, with the app's environment.
//!
//! A shell, `setpriv` and `unshare` run first, with the server's privileges. An app's `PATH` or `LD_PRELOAD` would break them or
//! make them run the app's code. Such variables pass through them under another name, and are restored after the switch.

use crate::environment;
use crate::user::User;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

/// The prefix of a variable's name until the switch. Apps cannot declare names that begin with `ONWARD_`.
const DEFERRED: &str = "ONWARD_DEFERRED_";
/// The variables that control the dynamic loader, the C library, the shell and `mount`.
const SENSITIVE: [&str; 8] = [
    "PATH",
    "ENV",
    "SHELLOPTS",
    "PS4",
    "GCONV_PATH",
    "GLIBC_TUNABLES",
    "LOCPATH",
    "NLSPATH",
];
const SENSITIVE_PREFIXES: [&str; 5] = ["LD_", "MALLOC_", "BASH", "LIBMOUNT_", "LIBBLKID_"];

/// The variables that every command of an app has unless the app sets them. Python buffers output that goes to a file, and loses
/// the buffer when it is stopped.
pub(crate) const DEFAULTS: [(&str, &str); 1] = [("PYTHONUNBUFFERED", "1")];

/// How to start a command.
pub(crate) struct Launch {
    /// The words that precede the command.
    pub(crate) words: Vec<String>,
    /// The environment of the first of these words.
    pub(crate) env: BTreeMap<OsString, OsString>,
}

impl Launch {
    pub(crate) fn new(
        user: &User,
        env: impl IntoIterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>,
    ) -> Self {
        let mut outer: BTreeMap<OsString, OsString> =
            DEFAULTS.map(|(name, value)| (name.into(), value.into())).into();
        outer.insert("PATH".into(), environment::path());
        let mut restore = String::new();
        for (name, value) in env {
            let name = match name.as_ref().to_str().filter(|name| is_sensitive(name)) {
                Some(name) => {
                    restore += &format!("export {name}=\"${DEFERRED}{name}\"; unset {DEFERRED}{name}; ");
                    format!("{DEFERRED}{name}").into()
                }
                None => name.as_ref().to_owned(),
            };
            outer.insert(name, value.as_ref().to_owned());
        }
        let mut words = user.words();
        if !restore.is_empty() {
            words.extend(["/bin/sh", "-c", &format!("{restore}exec \"$@\""), "sh"].map(str::to_owned));
        }
        Launch { words, env: outer }
    }
}

/// The app's environment, given that of a process which was started with [`Launch::env`].
pub(crate) fn restored(mut env: BTreeMap<OsString, OsString>) -> BTreeMap<OsString, OsString> {
    let names: Vec<OsString> = env.keys().cloned().collect();
    for deferred in names {
        if let Some(name) = deferred.to_str().and_then(|name| name.strip_prefix(DEFERRED))
            && let Some(value) = env.remove(&deferred)
        {
            env.insert(name.into(), value);
        }
    }
    env
}

fn is_sensitive(name: &str) -> bool {
    // The name becomes part of a shell command.
    let is_identifier = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_identifier
        && (SENSITIVE.contains(&name) || SENSITIVE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensitive_variables_reach_only_the_command() {
        let declared = [
            ("PATH", "bin:$PATH"),
            ("LD_LIBRARY_PATH", "a \"b\""),
            ("PYTHONUNBUFFERED", ""),
        ];
        let launch = Launch::new(&User::own(), declared);
        assert_eq!(launch.env[OsStr::new("PATH")], environment::path());
        assert!(!launch.env.contains_key(OsStr::new("LD_LIBRARY_PATH")));

        let mut command = std::process::Command::new(&launch.words[0]);
        command
            .args(&launch.words[1..])
            .arg("/usr/bin/env")
            .env_clear()
            .envs(&launch.env);
        let seen = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(!seen.contains(DEFERRED), "{seen}");
        let restored = restored(launch.env);
        for (name, value) in declared {
            assert!(
                seen.lines().any(|line| line == format!("{name}={value}")),
                "{seen}"
            );
            assert_eq!(restored[OsStr::new(name)], value);
        }
    }
}
