//! A server's data are private: no other account of its machine can read or traverse them, whatever the umask, and
//! however open an earlier release left them. Apps that run as another user keep running.

use crate::deployments::Repository;
use crate::support::command::said;
use crate::support::machine::Machine;
use crate::support::secure::open_folder;
use crate::support::{ONWARD, Process, eventually, http_client, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Serves what it keeps, by a path through the folder above.
const RUN: &str = "echo $$ >$DATA_DIR/pid; umask >$DATA_DIR/umask; \
                   exec /usr/bin/python3 -m http.server --bind $HOST --directory $DATA_DIR $PORT";
/// An account that has nothing to do with the server.
const STRANGER: u32 = 4242;

/// Whether programs of a user get through a folder.
fn passes(user: u32, folder: &Path) -> bool {
    let ids = [format!("--reuid={user}"), format!("--regid={user}")];
    let mut command = Command::new("setpriv");
    command
        .args(ids)
        .args(["--clear-groups", "test", "-x"])
        .arg(folder);
    command.status().expect("setpriv is there").success()
}

/// Collects the entries of a folder, at any depth, that users other than the owner could read or traverse.
fn open_in(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("readable") {
        let entry = entry.expect("an entry");
        // Files come and go while a server runs.
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.mode() & 0o077 != 0 && !metadata.is_symlink() {
            found.push(entry.path());
        }
        if metadata.is_dir() {
            open_in(&entry.path(), found);
        }
    }
}

/// Opens a folder to everybody, with all that is in it.
fn open(folder: &Path) {
    let opened = Command::new("chmod").args(["-R", "a+rX"]).arg(folder).status();
    assert!(opened.expect("chmod is there").success());
}

#[test]
fn no_other_account_gets_at_what_a_server_stores() {
    if !nix::unistd::Uid::effective().is_root() {
        return onward_testing::skip("switching users requires root");
    }
    let dir = open_folder();
    let machine = Machine::new(dir.path(), 1);
    let at = |name: &str| PathBuf::from(machine.path(name));
    let [data, kept, backups] = ["data", "data-apps", "backups"].map(at);
    let first = machine.serve(&["init"], "");
    let ready = || machine.cli(&["cluster", "status"]).status.success();
    eventually("the server is ready", ready);

    let repository = Repository::create(dir.path());
    let source = repository.path().to_str().expect("UTF-8");
    let declare = [
        "app",
        "set",
        "web",
        "--repository",
        source,
        "--run",
        RUN,
        "--route",
        "web.test",
        "--health",
        "/pid",
    ];
    said(&machine.cli(&declare));
    said(&machine.cli(&["deploy", "web"]));
    let served = |file: &str| {
        let url = format!("http://{}:7480/{file}", machine.address);
        let answer = http_client().get(url).header("Host", "web.test").send().ok()?;
        answer.error_for_status().ok()?.text().ok()
    };
    eventually("the app serves", || served("pid").is_some());
    let pid = served("pid");
    assert_eq!(served("umask").as_deref(), Some("0022\n"));
    let status: Value =
        serde_json::from_str(&said(&machine.cli(&["cluster", "status", "-o", "json"]))).expect("JSON");
    let cluster = status["cluster_id"].as_str().expect("an id").to_owned();

    // Its app goes on. The server starts again as on the first day after an upgrade, with an open umask.
    signal(first.id(), Signal::SIGTERM);
    let mut first = first;
    first.ended();
    let old_backup = backups.join(format!("onward-{cluster}-0000000000001-r1.backup"));
    let contents = backups.join(format!("onward-{cluster}.files"));
    fs::create_dir_all(&contents).expect("writable");
    fs::write(&old_backup, "").expect("writable");
    fs::write(contents.join("0".repeat(64)), "").expect("writable");
    for folder in [&data, &kept, &backups] {
        open(folder);
    }
    assert!(passes(STRANGER, &data.join("apps/instances")));
    let file = machine.path("onward.toml");
    let settings = fs::read_to_string(&file).expect("readable");
    let settings = settings
        .replace("#snapshot_entries = 200000", "snapshot_entries = 100")
        .replace("#snapshot_keep_entries = 250000", "snapshot_keep_entries = 10")
        .replace("backups.\n#interval_s = 0", "backups.\ninterval_s = 1")
        .replace(
            "#directory = \"/srv/backups/onward\"",
            &format!("directory = {backups:?}"),
        );
    fs::write(&file, settings).expect("writable");
    let log = fs::File::create(machine.path("log")).expect("writable");
    let second = Command::new("sh")
        .args([
            "-c",
            "umask 000; exec \"$@\"",
            "sh",
            ONWARD,
            "serve",
            "--config",
            &file,
        ])
        .stdin(Stdio::null())
        .stderr(log)
        .spawn();
    let _second = Process::of(second.expect("it starts"));
    eventually("the server is ready again", ready);
    assert_eq!(served("pid"), pid, "it is the same process, and reads its files");

    let upload = machine.path("upload");
    fs::write(&upload, "a file").expect("writable");
    said(&machine.cli(&["file", "put", "site/file", &upload]));
    std::thread::scope(|scope| {
        for writer in 0..10 {
            let machine = &machine;
            scope.spawn(move || {
                for _ in 0..10 {
                    said(&machine.cli(&["kv", "put", &format!("a/{writer}"), "x"]));
                }
            });
        }
    });
    let manual = machine.path("manual");
    fs::create_dir(&manual).expect("writable");
    said(&machine.cli(&["cluster", "backup", &format!("{manual}/north.backup")]));
    eventually(
        "there are a snapshot and a scheduled backup with its file",
        || {
            let has =
                |folder: &Path, least| fs::read_dir(folder).is_ok_and(|entries| entries.count() >= least);
            has(&data.join("snap"), 1) && has(&backups, 3) && has(&contents, 3)
        },
    );

    let mut found = Vec::new();
    for folder in [&data, &backups, &PathBuf::from(&manual)] {
        open_in(folder, &mut found);
    }
    // Apps own their files, with the modes that programs expect. Only they can traverse the folders above.
    let apps = data.join("apps");
    let of_apps =
        ["builds", "caches", "instances", "reader", "runtimes", "team-tmp"].map(|name| apps.join(name));
    found.retain(|path| *path != apps && !of_apps.iter().any(|folder| path.starts_with(folder)));
    assert_eq!(found, Vec::<PathBuf>::new());
    let user = fs::metadata(kept.join("web")).expect("there").uid();
    assert_ne!(user, 0);
    for folder in [&data, &apps, &kept] {
        assert!(passes(user, folder), "{}", folder.display());
        assert!(!passes(STRANGER, folder), "{}", folder.display());
    }
    assert!(!passes(user, &data.join("state")) && !passes(user, &apps.join("git")));
    said(&machine.cli(&["app", "stop", "web", "--yes"]));
    eventually("the app has ended", || served("pid").is_none());
}
