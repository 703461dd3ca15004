//! `scripts/install-deps --check` must not accept a program just because it has the right name.

use crate::support::command::{run, said};
use std::path::Path;
use std::process::Command;

/// The packages that are reported as missing when `bin` comes first in `PATH`.
fn missing(bin: &Path) -> Vec<String> {
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").expect("a PATH"));
    let mut check = Command::new("scripts/install-deps");
    let output = run(check.args(["--check", "datacenter"]).env("PATH", path), "");
    let report = String::from_utf8_lossy(&output.stderr);
    let lines = report
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let packages = Vec::from_iter(lines.map(str::to_owned));
    assert_eq!(output.status.success(), packages.is_empty(), "{report}");
    packages
}

#[test]
fn programs_without_the_required_property_are_reported() {
    let bin = tempfile::tempdir().expect("a directory");
    assert_eq!(missing(bin.path()), Vec::<String>::new());

    // Behaves like the installed busybox, but is dynamically linked.
    let source =
        "#include <unistd.h>\nint main(int count, char **words) { return execv(\"/bin/busybox\", words); }";
    let mut compile = Command::new("cc");
    said(&run(
        compile
            .args(["-x", "c", "-", "-o"])
            .arg(bin.path().join("busybox")),
        source,
    ));
    std::os::unix::fs::symlink("/bin/busybox", bin.path().join("ip")).expect("a link");
    std::os::unix::fs::symlink("/bin/false", bin.path().join("c++")).expect("a link");
    assert_eq!(missing(bin.path()), ["g++", "iproute2", "busybox-static"]);
}
