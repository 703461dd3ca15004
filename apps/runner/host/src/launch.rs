//! Starts an app's command as the user of apps, with the app's environment.
//!
//! A shell, `setpriv` and `unshare` run first, with the server's privileges. An app's `PATH` or `LD_PRELOAD` would break them or
//! make them run the app's code. So the app's variables pass through them under other names, and are restored after the switch.

use crate::environment;
use crate::user::User;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

/// The prefix of a variable's name until the switch. Apps cannot declare names that begin with `ONWARD_`.
const DEFERRED: &str = "ONWARD_DEFERRED_";
/// The variable that lists the deferred names.
const DEFERRED_NAMES: &str = "ONWARD_DEFERRED";
/// Restores the deferred variables and runs the command.
/// `command` keeps bash from exiting at one of its read-only variables.
const RESTORE: &str = r#"
for ONWARD_NEXT in $ONWARD_DEFERRED; do
    eval "command export $ONWARD_NEXT=\"\$ONWARD_DEFERRED_$ONWARD_NEXT\""
    unset "ONWARD_DEFERRED_$ONWARD_NEXT"
done
unset ONWARD_DEFERRED
exec "$@"
"#;

/// The variables that every command of an app has unless the app sets them. Python buffers output that goes to a file, and loses
/// the buffer when it is stopped.
pub const DEFAULTS: [(&str, &str); 1] = [("PYTHONUNBUFFERED", "1")];

/// How to start a command.
pub struct Launch {
    /// The words that precede the command.
    pub words: Vec<String>,
    /// The environment of the first of these words.
    pub env: BTreeMap<OsString, OsString>,
}

impl Launch {
    pub fn new(user: &User, env: impl IntoIterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>) -> Self {
        let mut outer: BTreeMap<OsString, OsString> =
            DEFAULTS.map(|(name, value)| (name.into(), value.into())).into();
        outer.insert("PATH".into(), environment::path());
        let mut deferred = Vec::new();
        for (name, value) in env {
            let name = match name.as_ref().to_str().filter(|name| is_declarable(name)) {
                Some(name) => {
                    deferred.push(name.to_owned());
                    format!("{DEFERRED}{name}").into()
                }
                None => name.as_ref().to_owned(),
            };
            outer.insert(name, value.as_ref().to_owned());
        }
        let mut words = user.words();
        if !deferred.is_empty() {
            outer.insert(DEFERRED_NAMES.into(), deferred.join(" ").into());
            words.extend(["/bin/sh", "-c", RESTORE, "sh"].map(str::to_owned));
        }
        Launch { words, env: outer }
    }
}

/// The app's environment, given that of a process which was started with [`Launch::env`].
pub fn restored(mut env: BTreeMap<OsString, OsString>) -> BTreeMap<OsString, OsString> {
    env.remove(OsStr::new(DEFERRED_NAMES));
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

/// Whether an app can declare a variable of this name. All others are the server's. Such a name is safe in a shell command.
fn is_declarable(name: &str) -> bool {
    let is_identifier = name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_identifier && !name.starts_with("ONWARD_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_variables_reach_only_the_command() {
        let declared = [
            ("PATH", "bin:$PATH"),
            ("LD_LIBRARY_PATH", "a \"b\""),
            ("PYTHONUNBUFFERED", ""),
            ("IFS", "_"),
            ("database__client", "lower case"),
            ("TEXT", "$(exit 1) `false` \\ *"),
        ];
        let launch = Launch::new(&User::own(), declared);
        assert_eq!(launch.env[OsStr::new("PATH")], environment::path());
        for name in ["LD_LIBRARY_PATH", "IFS", "TEXT", "database__client"] {
            assert!(!launch.env.contains_key(OsStr::new(name)), "{name}");
        }

        let mut command = std::process::Command::new(&launch.words[0]);
        command
            .args(&launch.words[1..])
            .arg("/usr/bin/env")
            .env_clear()
            .envs(&launch.env);
        let seen = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(!seen.contains(DEFERRED_NAMES), "{seen}");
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
