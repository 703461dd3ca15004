//! The environment that builds and instances share.
//!
//! The node's own files are private. Files that it makes for apps, and that apps make, have the usual modes instead: an
//! image that is built of such files may run as any user.

use crate::limits::OOM_SCORE_ADJ;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// Runs a program so that others may read what it makes, and so that the kernel kills it before the server when memory runs out.
/// The first argument is the OOM score adjustment.
const USUAL: &str = r#"umask 022; echo "$1" 2>/dev/null >/proc/self/oom_score_adj; shift; exec "$@""#;

/// Where the system's own programs are.
const SYSTEM: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
];

/// The `PATH` of build and run commands alike: this node's own, followed by the system folders that it lacks.
pub fn path() -> OsString {
    with_system(&std::env::var_os("PATH").unwrap_or_default())
}

/// A `PATH` that has `directories` before those of `rest`. Relative directories are below `base`.
pub fn prepend_path(directories: &[PathBuf], base: &Path, rest: Option<&OsStr>) -> OsString {
    let mut joined = OsString::new();
    for directory in directories {
        joined.push(base.join(directory));
        joined.push(":");
    }
    joined.push(rest.map_or_else(path, OsStr::to_owned));
    joined
}

/// Replaces `$DATA_DIR` and `${DATA_DIR}` in the values, because many apps read the path of their data from another variable.
pub fn expand_data_dir(env: &mut BTreeMap<String, String>, directory: &str) {
    let directory = env.get("DATA_DIR").map_or(directory, String::as_str).to_owned();
    for value in env.values_mut().filter(|value| value.contains("DATA_DIR")) {
        let (text, end) = value
            .strip_suffix("$DATA_DIR")
            .map_or((value.as_str(), ""), |start| (start, directory.as_str()));
        *value = text
            .replace("$DATA_DIR/", "${DATA_DIR}/")
            .replace("${DATA_DIR}", &directory)
            + end;
    }
}

/// A program that makes files for apps, or is one.
pub fn program(name: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", USUAL, "sh", &OOM_SCORE_ADJ.to_string()])
        .arg(name);
    command
}

/// Whether a program of this name is found from `folder` with this `PATH`.
pub fn has_program(name: &str, path: &OsStr, folder: &Path) -> bool {
    let is_file = |file: &Path| folder.join(file).is_file();
    match name.contains('/') {
        true => is_file(Path::new(name)),
        false => std::env::split_paths(path).any(|place| is_file(&place.join(name))),
    }
}

/// Creates a folder for apps, with the usual mode.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}

fn with_system(path: &OsStr) -> OsString {
    let own = path.as_bytes().split(|byte| *byte == b':');
    // An empty entry would be the folder that the command runs in.
    let mut folders: Vec<&[u8]> = own.filter(|folder| !folder.is_empty()).collect();
    for folder in SYSTEM {
        if !folders.contains(&folder.as_bytes()) {
            folders.push(folder.as_bytes());
        }
    }
    OsString::from_vec(folders.join(&b':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_directory_is_expanded() {
        for (text, expected) in [
            ("sqlite:///$DATA_DIR/a.db", "sqlite:////data/a.db"),
            ("${DATA_DIR}_old:$DATA_DIR", "/data_old:/data"),
            ("$DATA_DIRS $HOME", "$DATA_DIRS $HOME"),
        ] {
            let mut env = [("A".to_owned(), text.to_owned())].into();
            expand_data_dir(&mut env, "/data");
            assert_eq!(env["A"], expected);
        }
    }

    #[test]
    fn the_nodes_own_folders_come_first() {
        let path = with_system(OsStr::new("/opt/node/bin::/usr/bin"));
        assert_eq!(
            path,
            "/opt/node/bin:/usr/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin:/bin"
        );
        assert_eq!(with_system(OsStr::new("")), SYSTEM.join(":").as_str());
    }
}
