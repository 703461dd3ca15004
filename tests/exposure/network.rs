//! Connections between the apps of different teams. These tests must run as root.

use super::isolation::{add_teams, exec, get, printed};
use crate::support::command::{run, status_text, words};
use crate::support::engine::Engine;
use crate::support::machine::refused;
use crate::support::secure::Secure;
use crate::support::{Process, eventually};
use std::process::{Command, Stdio};

/// The private address of an app, and the address of its replica.
pub(super) fn addresses(site: &Secure, app: &str) -> [String; 2] {
    let described = site.ok(&["app", "get", app], "");
    let (_, rest) = described
        .split_once(&format!("{app}.internal:"))
        .expect("a private port");
    let port = rest
        .split(|c: char| !c.is_ascii_digit())
        .next()
        .expect("a number");
    let script = format!("getent hosts {app}.internal | awk '{{ print $1 \":{port}\" }}'; echo $HOST:$PORT");
    let found = printed(&exec(site, app, &["sh", "-c", &script], ""));
    let (private, direct) = found.split_once('\n').expect("two addresses");
    [private, direct].map(str::to_owned)
}

fn reaches(site: &Secure, app: &str, address: &str) -> bool {
    exec(site, app, &["curl", "-sf", &format!("http://{address}/pid")], "")
        .status
        .success()
}

pub(super) fn red_and_blue() -> Secure {
    // The firewalls of other tests' nodes would also apply to the usual users.
    let first = 1_000_000 + 2 * std::process::id();
    let mut site = Secure::start(1);
    site.restart_with(|text| {
        text.replace(
            "[apps]",
            &format!("[apps]\nteam_uids = \"{first}-{}\"", first + 1),
        )
    });
    add_teams(&site, &["red", "blue"]);
    site
}

#[test]
fn only_its_team_and_shared_teams_reach_an_app() {
    let site = red_and_blue();
    let [private, direct] = addresses(&site, "red-app");
    let from_blue = || [&private, &direct].map(|address| reaches(&site, "blue-app", address));
    assert!(reaches(&site, "red-app", &private) && reaches(&site, "red-app", &direct));
    assert!(get(&site, "red-app", "/").is_ok());
    assert!(!reaches(&site, "blue-app", &private));
    eventually("the firewall is loaded", || from_blue() == [false, false]);

    // A listener that never responds.
    let listen = "python3 -c 'import socket; s = socket.socket(type=2); s.bind((\"\", 9999))
while True: print(s.recv(9).decode(), flush=True)' >/tmp/heard";
    let mut listener = site.cli(&["exec", "red-app", "--", "sh", "-c", listen]);
    let _listener = Process::of(listener.stdin(Stdio::null()).spawn().expect("the CLI runs"));
    let mut round = 0;
    eventually("only the team's own datagrams arrive", || {
        round += 1;
        for team in ["blue", "red"] {
            let send = format!("echo -n {team}{round} >/dev/udp/127.0.0.1/9999");
            exec(&site, &format!("{team}-app"), &["bash", "-c", &send], "");
        }
        let heard = printed(&exec(&site, "red-app", &["cat", "/tmp/heard"], ""));
        heard.contains(&format!("red{round}")) && !heard.contains(&format!("blue{round}"))
    });

    site.ok(&words("team share red-app --with blue"), "");
    eventually("sharing opens the private port", || from_blue() == [true, false]);
    site.ok(&words("team unshare red-app --with blue"), "");

    site.ok(&words("team defaults --isolate-network false"), "");
    eventually("both are open", || from_blue() == [true, true]);
    // Any change of the rules makes the node read what its firewall has recorded.
    site.ok(&words("app set red-app --auth hard"), "");
    eventually("a sign-in closes both", || from_blue() == [false, false]);
    eventually("both connections are reported", || {
        let status = status_text(&run(&mut site.cli(&["status"]), ""));
        status.contains("team `blue` connects to app `red-app`")
            && status.contains("team `blue` connects directly")
    });

    // A proxy on this machine is trusted, but an app is not.
    site.ok(&words("app set blue-app --allow-from 192.0.2.1"), "");
    let request = format!(
        "curl -s --noproxy '*' -o /dev/null -w '%{{http_code}}' -H 'Host: blue-app.apps.onward.internal' \
         -H 'X-Forwarded-For: 192.0.2.1' http://{}/",
        site.text("/nodes/0/ingress")
    );
    eventually("the app cannot forward an address", || {
        printed(&exec(&site, "red-app", &["sh", "-c", &request], "")) == "403"
    });
    assert_eq!(
        printed(&run(Command::new("sh").args(["-c", &request]), "")),
        "200"
    );
}

#[test]
#[ignore = "takes a minute: make nightly"]
fn containers_are_isolated_and_count_toward_the_disk_quota() {
    let engine = Engine::start();
    let mut site = Secure::start(1);
    site.restart_with(|text| text.replace("[apps]", &format!("[apps]\ndocker_host = \"{}\"", engine.host())));
    add_teams(&site, &["red", "blue"]);
    let source = tempfile::tempdir().expect("a directory");
    Engine::write_source(source.path(), "contained");
    for team in ["red", "blue"] {
        site.ok(
            &words(&format!("team assign {team} app/{team}-box file/{team}-box")),
            "",
        );
        site.ok(
            &words(&format!(
                "app set {team}-box --archive {team}-box --dockerfile Dockerfile"
            )),
            "",
        );
        site.ok(
            &words(&format!("deploy {team}-box --from {}", source.path().display())),
            "",
        );
    }
    let in_box = |app: &str, script: &str| exec(&site, app, &["/bin/busybox", "sh", "-c", script], "");
    let replica = printed(&in_box("red-box", "echo $(/bin/busybox hostname -i):$PORT"));
    let from_process = |app| {
        exec(&site, app, &["curl", "-sf", &format!("http://{replica}/")], "")
            .status
            .success()
    };
    eventually("only the team's processes reach its container", || {
        from_process("red-app") && !from_process("blue-app")
    });

    // Each container reaches private ports at its own gateway, and each name has an address of its own.
    let [private, _] = addresses(&site, "red-app");
    let (_, port) = private.split_once(':').expect("a port");
    let from_box = |team: &str, host: &str| {
        let script = format!("/bin/busybox wget -qO- http://{host}:{port}/pid");
        in_box(&format!("{team}-box"), &script).status.success()
    };
    let gateway = "$(/bin/busybox ip route | /bin/busybox awk '/^default/ {print $3}')";
    assert!(from_box("red", "red-app.internal") && from_box("red", gateway));
    assert!(!from_box("blue", gateway));
    site.ok(&words("team share red-app --with blue"), "");
    eventually("sharing opens the private port", || from_box("blue", gateway));
    assert!(!from_box("blue", "blue-app.internal"));

    site.ok(&words("team set red --disk 20"), "");
    let filled = in_box(
        "red-box",
        "while :; do /bin/busybox head -c 1000000 /dev/zero >>/filler; /bin/busybox sleep 0.2; done",
    );
    refused(&filled, "exceeded its disk quota");
}
