//! The site test of `make test-integration`. The binary under test is the one beside the site test's.

use std::path::Path;
use std::process::Command;

const SITE_TEST: &str = env!("CARGO_BIN_EXE_onward-site-test");
/// Stays after a failure, with the logs.
const DIR: &str = "../store/site-short";

#[test]
fn the_site_keeps_its_records() {
    if !nix::unistd::geteuid().is_root() {
        return onward_testing::skip("network namespaces require root");
    }
    let python = Command::new("../../scripts/install-test-zodb")
        .output()
        .expect("the script runs");
    assert!(python.status.success(), "{python:?}");
    let status = Command::new(SITE_TEST)
        .args(["--replay", "tests/short.txt", "--dir", DIR])
        .args(["--python", String::from_utf8_lossy(&python.stdout).trim()])
        .arg("--binary")
        .arg(Path::new(SITE_TEST).with_file_name("onward"))
        .status();
    assert!(status.expect("it starts").success());
    std::fs::remove_dir_all(DIR).expect("the run's directory");
}
