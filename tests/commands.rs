//! Commands in apps: `onward exec` and `onward run`, from any node, with and without a terminal.

use crate::deployments::{Repository, declare};
use crate::support::command::run;
use crate::support::{Cluster, ONWARD, eventually};
use std::process::{Command, Stdio};

fn start() -> (Cluster, tempfile::TempDir) {
    let cluster = Cluster::start(3);
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    declare(&cluster, &repository);
    cluster.ok(&["deploy", "web"]);
    (cluster, sources)
}

#[test]
fn commands_run_beside_an_instance_and_in_the_place_of_one() {
    let (cluster, _sources) = start();
    for node in &cluster.nodes {
        let at = |arguments: &[&str], input: &str| {
            let mut command = Command::new(ONWARD);
            command.args(arguments).args(["--server", &node.http]);
            // The command's own arguments come last.
            command.args([
                "--",
                "sh",
                "-c",
                "cat; echo $ONWARD_APP; echo aside >&2; touch mine; ls mine; exit 5",
            ]);
            run(&mut command, input)
        };
        for how in ["exec", "run"] {
            let output = at(&[how, "web"], "typed\n");
            assert_eq!(String::from_utf8_lossy(&output.stdout), "typed\nweb\nmine\n");
            assert_eq!(output.stderr, b"aside\n");
            assert_eq!(output.status.code(), Some(5));
        }
    }
    // `exec` runs in the instance's folder, `run` does not.
    assert_eq!(
        cluster.ok(&["exec", "web", "--", "sh", "-c", "ls mine"]),
        "mine\n"
    );
    assert_eq!(
        cluster.cli(&["run", "web", "--", "ls", "mine"]).status.code(),
        Some(2)
    );

    let refused = cluster.cli(&["exec", "web", "--", "nothing-such"]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        told.contains("cannot start `nothing-such`: command not found"),
        "{told}"
    );
    cluster.ok(&["app", "stop", "web", "--yes"]);
    eventually("nothing serves", || {
        let refused = cluster.cli(&["exec", "web", "--", "true"]);
        String::from_utf8_lossy(&refused.stderr).contains("onward run web")
    });
    assert_eq!(
        cluster.ok(&["run", "web", "--", "sh", "-c", "echo $ONWARD_RELEASE"]),
        "1\n"
    );
}

#[test]
fn a_command_has_the_terminal_and_ends_with_whoever_watches() {
    let (cluster, _sources) = start();
    let shell = format!("{ONWARD} exec web --server {} -- sh", cluster.servers());
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &shell, "/dev/null"]);
    let output = run(
        &mut script,
        "test -t 0 && echo said-$((1 + 1)); stty size; exit 6\n",
    );
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(told.contains("said-2"), "{told}");
    assert_eq!(output.status.code(), Some(6), "{told}");

    for how in ["exec", "run"] {
        // A duration that identifies this test's `sleep` process.
        let seconds = format!("{}", 100_000 + std::process::id());
        let sleeps = || {
            let processes = std::fs::read_dir("/proc").expect("readable").flatten();
            let mut commands =
                processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
            commands.any(|command| command == format!("sleep\0{seconds}\0").as_bytes())
        };
        let mut watcher = Command::new(ONWARD)
            .args([
                how,
                "web",
                "--server",
                &cluster.servers(),
                "--",
                "sleep",
                &seconds,
            ])
            .stdin(Stdio::piped())
            .spawn()
            .expect("starts");
        eventually("the command runs", sleeps);
        watcher.kill().expect("it runs");
        watcher.wait().expect("it ran");
        eventually("the command is gone with its watcher", || !sleeps());
    }
    eventually("no folder of a command is left", || {
        let found = Command::new("find")
            .arg(cluster.dir.path())
            .args(["-name", "run-*"])
            .output();
        found.expect("find runs").stdout.is_empty()
    });
}
