//! Runs the demo of `make demo` with the binary under test: it checks itself, and a demo that nobody runs goes stale.

use crate::support::ONWARD;
use crate::support::engine::Engine;
use crate::support::peers::write;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The demo, with a wrapper around the binary in which the command line `altered` runs and then exits with `code`.
fn demo(dir: &Path, altered: &str, code: u8) -> Command {
    let script = format!(
        "#!/bin/sh\n[ \"$*\" = '{altered}' ] || exec '{ONWARD}' \"$@\"\n'{ONWARD}' \"$@\"\nexit {code}\n"
    );
    let wrapper = write(dir, "onward", &script);
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755)).expect("our file");
    let mut demo = Command::new("scripts/demo");
    demo.env("CI", "1")
        .env("ONWARD_BINARY", wrapper)
        .stdin(Stdio::null());
    demo
}

#[test]
#[ignore = "takes more than a minute"]
fn the_demo_shows_what_it_says() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::start();
    engine.make_base("busybox");
    // On a slow machine, `cluster status` reports an alarm for the killed node.
    let shown = demo(dir.path(), "cluster status -o json", 5)
        .env("DOCKER_HOST", engine.host())
        .env("DOCKER_BUILDKIT", "0")
        .output()
        .expect("bash runs");
    let (out, err) = (
        String::from_utf8_lossy(&shown.stdout),
        String::from_utf8_lossy(&shown.stderr),
    );
    assert!(shown.status.success(), "{out}\n{err}");
    assert!(out.contains("Hello from a container"), "{out}");
    assert!(out.contains("Booted from Onward"), "{out}");
    assert!(out.contains("rows were acknowledged, and 0 of them"), "{out}");
    let (_, end) = out.split_once("$ onward status").expect("the final status");
    assert!(
        end.contains("no alarms") && end.ends_with("All checks passed.\n"),
        "{out}"
    );
    assert!(out.lines().count() < 150, "too long to read:\n{out}");
}

#[test]
fn a_failure_of_the_demo_names_its_step() {
    let dir = tempfile::tempdir().expect("a directory");
    let shown = demo(dir.path(), "--version", 3).output().expect("bash runs");
    let out = String::from_utf8_lossy(&shown.stdout);
    assert!(
        out.contains(concat!("onward ", env!("CARGO_PKG_VERSION"), " (commit ")),
        "{out}"
    );
    let err = String::from_utf8_lossy(&shown.stderr);
    let expected = "failed with exit code 3 in the step \"Build Onward\", at or after: onward --version";
    assert!(shown.status.code() == Some(1) && err.contains(expected), "{err}");
}
