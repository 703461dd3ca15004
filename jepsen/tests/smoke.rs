//! The fault tests of `make test-integration`: three runs of 30 seconds on a secured cluster.

use onward_jepsen::net::Isolation;
use std::path::{Path, PathBuf};
use std::process::Command;

fn run(shard: u32) {
    let jepsen = env!("CARGO_BIN_EXE_onward-jepsen");
    if let (_, Some(obstacle)) = Isolation::best() {
        // The run continues on loopback, without some of its faults.
        onward_testing::skip(obstacle);
    }
    let mut matrix = Command::new(jepsen);
    let dir = PathBuf::from(format!("store/smoke-{shard}"));
    // A matrix skips the runs that its directory already has.
    let _ = std::fs::remove_dir_all(&dir);
    matrix.args([
        "matrix",
        "--smoke",
        "--access",
        "--shard",
        &format!("{shard}/3"),
        "--dir",
    ]);
    let onward = Path::new(jepsen).with_file_name("onward");
    let status = matrix.arg(&dir).arg("--other-binary").arg(onward).status();
    assert!(status.expect("it starts").success());
    // The report of a failed run stays.
    std::fs::remove_dir_all(dir).expect("the run's directory");
}

#[test]
fn first_run() {
    run(1);
}

#[test]
fn second_run() {
    run(2);
}

#[test]
fn third_run() {
    run(3);
}
