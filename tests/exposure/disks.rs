//! Teams that write without end. These tests must run as root.

use super::isolation::{add_teams, exec, get, printed, site_with, status_of};
use crate::support::command::{run, status_text, words};
use crate::support::eventually;
use crate::support::machine::refused;
use crate::support::secure::Secure;
use crate::support::small_disk::SmallDisk;
use std::path::Path;

/// Appends to the file `$0` at a moderate rate, for longer than any test runs.
const FILL: &str = r#"while :; do head -c 1M /dev/zero >>"$0"; sleep 0.1; done"#;

/// A command that only the node can end.
fn fill(site: &Secure, path: &str, why: &str) {
    let script = format!(r#"exec sh -c '{FILL}' "{path}""#);
    refused(&exec(site, "red-app", &["sh", "-c", &script], ""), why);
}

#[test]
fn a_disk_quota_stops_the_writer_until_its_files_are_deleted() {
    let site = site_with(&["red", "blue"]);
    site.ok(&words("team set red --disk 10"), "");
    let why = "team `red` has exceeded its disk quota (10 MiB";
    fill(&site, "/tmp/filler", why);
    assert!(get(&site, "red-app", "/").is_ok(), "only the command was stopped");
    assert!(
        !exec(&site, "blue-app", &words("ls /tmp/filler"), "")
            .status
            .success()
    );
    assert!(!Path::new("/tmp/filler").exists());
    assert!(site.ok(&words("team get red"), "").contains("MiB on node 1"));
    site.ok(&words("run red-app -- rm /tmp/filler"), "");

    // This replica writes as soon as the file exists.
    let start = format!(
        r#"(until [ -e "$DATA_DIR/log" ]; do sleep 0.1; done; sh -c '{FILL}' "$DATA_DIR/log") & exec python3 app.py"#
    );
    site.ok(&["app", "set", "red-app", "--run", &start], "");
    exec(&site, "red-app", &["sh", "-c", "touch $DATA_DIR/log"], "");
    eventually("the replica cannot start again", || {
        site.ok(&words("app failures red-app"), "")
            .contains("not started, because team `red`")
    });
    assert!(status_of(&site, "red")().contains("processes of app `red-app` were stopped"));
    assert!(get(&site, "blue-app", "/").is_ok());
    site.ok(&["run", "red-app", "--", "sh", "-c", "rm $DATA_DIR/log"], "");
    eventually("the app serves again", || get(&site, "red-app", "/").is_ok());
}

#[test]
#[ignore = "takes a minute: make nightly"]
fn a_build_that_exceeds_the_quota_fails_and_its_app_keeps_serving() {
    let site = site_with(&["red"]);
    site.ok(&words("team set red --disk 10"), "");
    let build = format!("sh -c '{FILL}' filler");
    site.ok(&["app", "set", "red-app", "--build", &build], "");
    refused(
        &run(&mut site.cli(&words("deploy red-app")), ""),
        "the build was stopped",
    );
    assert!(get(&site, "red-app", "/").is_ok());
    eventually("the build's files are gone", || {
        !status_text(&run(&mut site.cli(&["status"]), "")).contains("has exceeded")
    });
}

#[test]
#[ignore = "takes a minute: make nightly"]
fn a_writer_is_stopped_before_space_or_inodes_run_out() {
    let site = Secure::start(1);
    let _disk = SmallDisk::mount(Path::new(site.text("/nodes/0/dir")), "size=200m,nr_inodes=2000");
    add_teams(&site, &["red", "blue"]);
    let in_data = |app: &str, script: &str| {
        run(
            &mut site.cli(&["run", app, "--", "sh", "-c", &format!("cd $DATA_DIR && {script}")]),
            "",
        )
    };
    for (script, why) in [
        (format!("sh -c '{FILL}' filler"), "nearly full"),
        (
            "i=0; while :; do i=$((i + 1)); : >filler$i; sleep 0.01; done".to_owned(),
            "nearly out of inodes",
        ),
    ] {
        refused(&in_data("red-app", &script), why);
        assert_eq!(
            printed(&in_data("blue-app", "echo stored >order && cat order")),
            "stored"
        );
        assert!(site.ok(&words("node disks"), "").contains("nearly full"));
        assert!(status_text(&run(&mut site.cli(&["status"]), "")).contains("nearly full on 1 node"));
        assert!(in_data("red-app", "rm filler*").status.success());
        eventually("the disk has space", || {
            !site.ok(&words("node disks"), "").contains("nearly full")
        });
    }
}
