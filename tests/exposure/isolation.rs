//! What the processes of one team can do to those of another. These tests must run as root.

use crate::pushes::Clone;
use crate::support::command::{run, status_text, words};
use crate::support::machine::refused;
use crate::support::secure::Secure;
use crate::support::{eventually, http_client};
use std::fs;
use std::process::{Command, Output};

/// Writes the app's secret to every place that an app has, and serves.
const RUN: &str = r#"for place in . "$HOME" "$TMPDIR" "$DATA_DIR"; do echo "$KEY" >"$place/key"; done; case $(id -un) in onward-red | onward-blue) echo "$KEY" >/tmp/key; esac; echo "$KEY"; exec python3 app.py"#;
const BUILD: &str = r#"echo "$KEY" | tee built "$CACHE_DIR/key"; chmod 755 ."#;
/// Tries every path in its input. Prints those that it can change, and those that contain the text `$0`.
const PROBE: &str = r#"while read -r path; do
    if [ -O "$path" ] || [ -L "$path" ] || [ "$path" -ef /tmp ] || [ "$path" -ef /var/tmp ]; then continue; fi
    if [ -w "$path" ]; then echo "writable $path"; fi
    if [ -f "$path" ] && grep -qs "$0" "$path"; then echo "readable $path"; fi
done"#;
/// Starts at most 200 threads, and prints how many it got.
const THREADS: &str = "import threading
stop = threading.Event()
try:
    for count in range(200):
        threading.Thread(target=stop.wait).start()
except RuntimeError:
    pass
stop.set()
print(count)";

/// A cluster in which each of these teams has one app with its own name and secret.
pub(super) fn site_with(teams: &[&str]) -> Secure {
    let site = Secure::start(1);
    add_teams(&site, teams);
    site
}

pub(super) fn add_teams(site: &Secure, teams: &[&str]) {
    assert!(
        nix::unistd::Uid::effective().is_root(),
        "switching users requires root"
    );
    let source = Clone::new();
    for team in teams {
        let app = format!("{team}-app");
        if *team != "default" {
            site.ok(&["team", "create", team], "");
            site.ok(
                &words(&format!("team assign {team} app/{app} secret/{app} file/{app}")),
                "",
            );
        }
        site.ok(
            &["secret", "put", &app, "--team", team],
            &format!("{team}-secret"),
        );
        let declare =
            format!("app set {app} --archive {app} --secret KEY={app} --build-secret KEY={app} --memory 100");
        site.ok(
            &[&words(&declare)[..], &["--build", BUILD, "--run", RUN]].concat(),
            "",
        );
        site.ok(
            &["deploy", &app, "--from", source.path().to_str().expect("UTF-8")],
            "",
        );
    }
}

pub(super) fn exec(site: &Secure, app: &str, command: &[&str], input: &str) -> Output {
    run(&mut site.cli(&[&["exec", app, "--"], command].concat()), input)
}

pub(super) fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// What `onward status` shows to a member of a team.
pub(super) fn status_of<'a>(site: &'a Secure, team: &str) -> impl Fn() -> String + use<'a> {
    let token = site.ok(&["token", "create", team, "--team", team], "");
    move || status_text(&run(site.cli(&["status"]).env("ONWARD_TOKEN", token.trim()), ""))
}

pub(super) fn get(site: &Secure, app: &str, path: &str) -> reqwest::Result<String> {
    let request = http_client().get(format!("http://{}{path}", site.text("/nodes/0/ingress")));
    request
        .header("Host", format!("{app}.apps.onward.internal"))
        .send()?
        .error_for_status()?
        .text()
}

#[test]
fn a_team_gets_no_file_process_or_socket_of_another() {
    let teams = ["red", "blue", "default"];
    let site = site_with(&teams);
    let everything = run(Command::new("find").arg(site.text("/nodes/0/dir")), "");
    let mut paths = printed(&everything) + "\n";
    for pid in fs::read_dir("/proc").expect("readable").flatten() {
        paths += &format!("{}/environ\n", pid.path().display());
    }
    for (team, others) in [
        ("red", "blue-\\|default-"),
        ("blue", "red-\\|default-"),
        ("default", "red-\\|blue-"),
    ] {
        let app = format!("{team}-app");
        let user = printed(&exec(&site, &app, &["id", "-un"], ""));
        assert_eq!(user == format!("onward-{team}"), team != "default", "{user}");
        let own = exec(
            &site,
            &app,
            &["sh", "-c", "cat key built $DATA_DIR/key /etc/hosts"],
            "",
        );
        assert_eq!(printed(&own).matches(&format!("{team}-")).count(), 4, "{own:?}");

        let found = exec(&site, &app, &["sh", "-c", PROBE, others], &paths);
        assert!(
            found.status.success() && found.stdout.is_empty(),
            "{team}: {found:?}"
        );
        let socket = format!("{}/data/onward.sock", site.text("/nodes/0/dir"));
        assert!(paths.contains(&socket));
        let local = exec(
            &site,
            &app,
            &["curl", "-sS", "--unix-socket", &socket, "http://onward/v1/kv"],
            "",
        );
        assert!(!local.status.success() && local.stdout.is_empty(), "{local:?}");
    }
    let pid = get(&site, "blue-app", "/pid").expect("the app responds");
    let signalled = exec(&site, "red-app", &["sh", "-c", "kill -0 $0", &pid], "");
    assert!(
        String::from_utf8_lossy(&signalled.stderr).contains("not permitted"),
        "{signalled:?}"
    );

    // The files of an app follow it to another team.
    site.ok(
        &words("team assign blue app/red-app secret/red-app file/red-app"),
        "",
    );
    site.ok(&words("app restart red-app"), "");
    let owners = exec(
        &site,
        "red-app",
        &["sh", "-c", "stat -c %U . $DATA_DIR/key | uniq"],
        "",
    );
    assert_eq!(printed(&owners), "onward-blue");

    let [red, blue] = ["red", "blue"].map(|team| status_of(&site, team));
    assert!(!blue().contains("all addresses"));
    site.ok(
        &[
            "app",
            "set",
            "blue-app",
            "--run",
            "HOST=0.0.0.0 exec python3 app.py",
        ],
        "",
    );
    eventually("an alarm names the app", || {
        blue().contains("app `blue-app` (port")
    });
    assert!(!red().contains("all addresses"));
    eventually("the app's log has the warning", || {
        site.ok(&words("logs blue-app"), "")
            .contains("listens on all addresses")
    });
}

#[test]
fn a_team_at_its_limits_leaves_the_others_working() {
    let site = site_with(&["red", "blue"]);
    site.ok(&words("team set red --processes 40 --memory 100"), "");
    let threads = |app| {
        printed(&exec(&site, app, &["python3", "-c", THREADS], ""))
            .parse::<u32>()
            .expect("a count")
    };
    assert!((20..40).contains(&threads("red-app")));
    assert_eq!(threads("blue-app"), 199);

    let allocate = |app| {
        exec(
            &site,
            app,
            &["python3", "-c", "print(len(b'x' * (300 << 20)) >> 20)"],
            "",
        )
    };
    assert_eq!(allocate("red-app").status.code(), Some(137));
    assert_eq!(printed(&allocate("blue-app")), "300");
    let status = status_of(&site, "red");
    for quota in [
        "quota `processes` (40",
        "200 MiB on one node, which is twice its quota `memory`",
    ] {
        eventually(quota, || status().contains(quota));
        assert!(site.ok(&words("logs red-app"), "").contains(quota));
    }

    // While one team holds all of its processes, the cluster still deploys for the other.
    site.ok(&words("team set red --processes 1"), "");
    assert!(
        !exec(
            &site,
            "red-app",
            &["sh", "-c", "true & wait; /bin/true; /bin/true"],
            ""
        )
        .status
        .success()
    );
    site.ok(&words("app restart blue-app"), "");
    assert!(get(&site, "blue-app", "/").is_ok());

    site.ok(&words("team set red --storage 1 --unset processes"), "");
    let large = site.dir.path().join("large");
    fs::write(&large, vec![7; 2 << 20]).expect("writable");
    for (team, fits) in [("red", false), ("blue", true)] {
        site.ok(&words(&format!("team assign {team} file/{team}-large")), "");
        let put = run(
            site.cli(&["file", "put", &format!("{team}-large")]).arg(&large),
            "",
        );
        assert_eq!(put.status.success(), fits, "{put:?}");
    }
    let secret = run(
        &mut site.cli(&words("secret put red-app --team red")),
        &"x".repeat(40_000),
    );
    refused(&secret, "quota `secret_bytes` of team `red`");
    assert_eq!(threads("red-app"), 199);
}
