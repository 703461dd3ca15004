//! Signed releases for tests, made with the real minisign.

use crate::support::alone::text;
use crate::support::{Cluster, ONWARD};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The version of [`newer_binary`]. It has the length of the real one.
pub fn newer_version() -> String {
    format!("9{}", &env!("CARGO_PKG_VERSION")[1..])
}

fn run(command: &mut Command) {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
}

fn write_executable(path: &Path, bytes: &[u8]) {
    fs::write(path, bytes).expect("writable");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("ours");
}

/// A copy of the binary under test with a higher version and one more feature level. See `system::supported_level`.
pub fn newer_binary(dir: &Path) -> PathBuf {
    let path = dir.join("onward-newer");
    run(Command::new("strip").args(["-o", text(&path), ONWARD]));
    let mut bytes = fs::read(&path).expect("readable");
    let version = concat!(env!("CARGO_PKG_VERSION"), " (commit ");
    let marker = "onward-extra-feature-levels=0";
    for (pattern, offset, new) in [(version, 0, b'9'), (marker, marker.len() - 1, b'1')] {
        let found: Vec<usize> = memchr::memmem::find_iter(&bytes, pattern).collect();
        assert!(!found.is_empty(), "the binary contains `{pattern}`");
        for position in found {
            bytes[position + offset] = new;
        }
    }
    write_executable(&path, &bytes);
    path
}

/// A script that stands in for a release's binary, so that the nodes need not copy hundreds of megabytes. It behaves like
/// `binary`, except that it runs `on_start` before it starts a node.
pub fn wrapper(binary: &Path, name: &str, on_start: &str) -> PathBuf {
    let path = binary.with_file_name(name);
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" != --version ]; then {on_start}; fi\nexec {} \"$@\"\n",
        text(binary)
    );
    write_executable(&path, script.as_bytes());
    path
}

pub struct Key {
    pub secret: PathBuf,
    pub public: String,
}

impl Key {
    pub fn generate(dir: &Path, name: &str) -> Key {
        let (secret, public) = (dir.join(name), dir.join(name).with_extension("pub"));
        run(Command::new("minisign").args(["-G", "-W", "-s", text(&secret), "-p", text(&public)]));
        let public = fs::read_to_string(public).expect("a public key");
        Key {
            secret,
            public: public.lines().last().expect("two lines").to_owned(),
        }
    }

    /// Restarts the servers so that they trust this key.
    pub fn trusted_by(&self, cluster: Cluster) -> Cluster {
        cluster.restart_with(|config| format!("{config}\n[upgrade]\nkeys = [{:?}]\n", self.public))
    }

    /// Has `binary` create a release of `payload` next to it, and returns its directory.
    pub fn release(&self, binary: &Path, payload: &Path, name: &str, arguments: &[&str]) -> String {
        let directory = binary.with_file_name(name);
        let payload = format!("{}={}", std::env::consts::ARCH, text(payload));
        run(Command::new(binary)
            .args(["bundle", text(&directory), "--binary", &payload])
            .args(arguments));
        let manifest = directory.join("release.json");
        run(Command::new("minisign").args(["-S", "-s", text(&self.secret), "-m", text(&manifest)]));
        text(&directory).to_owned()
    }
}
