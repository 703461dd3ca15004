//! Zones beside the servers and tools of others: signed, changed by key, copied, and large.

use crate::support::command::status_text;
use crate::support::peers::{dig, key, path, primary, told, write, zone};
use crate::support::secure::Secure;
use crate::support::{Process, eventually, free_ports};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The `DS` records that the zone above is to have.
fn digests(cluster: &Secure) -> Vec<String> {
    let zone = cluster.ok(&["dns", "zone", "get", "example.org", "-o", "json"], "");
    let zone: Value = serde_json::from_str(&zone).expect("JSON");
    let keys = zone["signing"]["keys"].as_array().expect("keys").iter();
    let present = keys.filter(|key| key["stage"] == "present");
    present
        .map(|key| key["ds"].as_str().expect("text").to_owned())
        .collect()
}

/// The whole zone as the server at this port has it.
fn transferred(port: &str, key: &Path) -> String {
    let arguments = [
        "@127.0.0.1",
        "-p",
        port,
        "-k",
        path(key),
        "example.org",
        "AXFR",
        "+onesoa",
        "+nocomments",
    ];
    let (_, text) = told("dig", &arguments);
    let lines = text
        .lines()
        .filter(|line| !line.starts_with(';') && !line.contains("\tTSIG\t") && !line.is_empty());
    lines.map(|line| format!("{line}\n")).collect()
}

fn judge(cluster: &Secure, key: &Path, has_one_algorithm: bool) {
    let folder = cluster.dir.path();
    let anchors: String = digests(cluster)
        .iter()
        .map(|ds| {
            let parts: Vec<&str> = ds.split(' ').collect();
            format!(
                "example.org. static-ds {} {} {} \"{}\";\n",
                parts[0], parts[1], parts[2], parts[3]
            )
        })
        .collect();
    let anchors = write(folder, "anchors", &format!("trust-anchors {{\n{anchors}}};\n"));
    for (name, kind) in [
        ("www", "A"),
        ("www", "TXT"),
        ("nope", "A"),
        ("zzz.www", "A"),
        ("x.apps", "A"),
        ("x.apps", "TXT"),
        ("b.c", "A"),
        ("x.y.b.c", "A"),
        ("y.old", "A"),
        ("_sip._tcp", "SRV"),
        ("sec", "DS"),
        ("sub", "DS"),
        ("0", "A"),
    ] {
        let name = format!("{name}.example.org");
        let arguments = [
            "@127.0.0.1",
            "-p",
            cluster.port(0, "dns"),
            "-a",
            path(&anchors),
            "+root=example.org",
            &name,
            kind,
        ];
        let (_, text) = told("delv", &arguments);
        assert!(text.contains("fully validated"), "{name} {kind}: {text}");
    }
    let zones: Vec<String> = (0..3)
        .map(|node| transferred(cluster.port(node, "dns"), key))
        .collect();
    assert!(
        zones[0].contains("RRSIG") && zones[0].lines().count() > 40,
        "{}",
        zones[0]
    );
    assert!(
        zones.iter().all(|zone| *zone == zones[0]),
        "signatures differ between nodes"
    );
    let file = write(folder, "signed", &zones[0]);
    let (is_content, text) = told("ldns-verify-zone", &[path(&file)]);
    assert!(is_content, "{text}");
    let (is_content, text) = told("dnssec-verify", &["-q", "-z", "-o", "example.org", path(&file)]);
    assert!(is_content, "{text}");
    // With two algorithms, it finds fault with the zones of Knot as well.
    if has_one_algorithm {
        let (is_content, text) = told("kzonecheck", &["-o", "example.org", path(&file)]);
        assert!(is_content, "{text}");
    }
}

/// A resolver that believes nothing without a proof.
fn validating(cluster: &Secure, port: u16) -> Process {
    let folder = cluster.dir.path();
    let anchors: String = digests(cluster)
        .iter()
        .map(|ds| format!("  trust-anchor: \"example.org. DS {ds}\"\n"))
        .collect();
    let conf = format!(
        "server:\n  interface: 127.0.0.1@{port}\n  username: \"\"\n  chroot: \"\"\n  directory: \"{0}\"\n  pidfile: \"{0}/unbound.pid\"\n  \
         do-not-query-localhost: no\n  use-syslog: no\n  module-config: \"validator iterator\"\n{anchors}stub-zone:\n  name: example.org\n  \
         stub-addr: 127.0.0.1@{1}\nremote-control:\n  control-enable: no\n",
        path(folder),
        cluster.port(1, "dns"),
    );
    let conf = write(folder, "unbound.conf", &conf);
    let child = Command::new("unbound").args(["-d", "-c", path(&conf)]).spawn();
    Process::of(child.expect("unbound is installed"))
}

#[test]
fn signed_zones_are_believed_by_those_who_check() {
    let cluster = Secure::start(3);
    let key = zone(&cluster);
    cluster.ok(&["dns", "zone", "sign", "example.org"], "");
    // A zone that is removed and reverted has the same key again.
    let signed_with = digests(&cluster);
    let marked: Value =
        serde_json::from_str(&cluster.ok(&["kv", "put", "mark", "x", "-o", "json"], "")).expect("JSON");
    cluster.ok(&["dns", "zone", "remove", "example.org", "--yes"], "");
    let plan = cluster.ok(&["revert", &marked["revision"].to_string(), "--yes"], "");
    assert!(plan.contains("signing: (none) -> \"DNSSEC"), "{plan}");
    assert_eq!(digests(&cluster), signed_with);
    judge(&cluster, &key, true);
    let [at] = free_ports();
    let _unbound = validating(&cluster, at.port());
    let port = at.port().to_string();
    let flags = |name: &str| {
        let (_, text) = told(
            "dig",
            &[
                "@127.0.0.1",
                "-p",
                &port,
                "+dnssec",
                "+tries=1",
                "+time=2",
                name,
                "A",
            ],
        );
        text.lines()
            .find(|line| line.contains(";; flags:"))
            .unwrap_or_default()
            .to_owned()
    };
    eventually("the resolver answers what it has checked", || {
        flags("www.example.org").contains(" ad")
    });
    assert!(flags("nope.example.org").contains(" ad"));
    // Changed records are signed again, identically on all nodes.
    cluster.ok(
        &["dns", "record", "set", "example.org", "new", "A", "10.0.0.9"],
        "",
    );
    cluster.ok(&["dns", "record", "remove", "example.org", "mail", "A"], "");
    judge(&cluster, &key, true);
    cluster.ok(&["dns", "zone", "sign", "example.org", "--nsec3"], "");
    judge(&cluster, &key, true);
    cluster.ok(
        &["dns", "record", "set", "example.org", "d.e.f", "A", "10.0.0.9"],
        "",
    );
    cluster.ok(&["dns", "record", "remove", "example.org", "a.b.c", "TXT"], "");
    // A key of another kind comes, beside the one that the zone above knows.
    cluster.ok(
        &[
            "dns",
            "zone",
            "sign",
            "example.org",
            "--nsec3",
            "--algorithm",
            "ed25519",
        ],
        "",
    );
    judge(&cluster, &key, false);
}

#[test]
fn only_a_second_unsign_removes_the_keys_and_sign_cancels_the_first() {
    let cluster = Secure::start(1);
    zone(&cluster);
    let run = |verb| cluster.ok(&["dns", "zone", verb, "example.org"], "");
    run("sign");
    let signed_with = digests(&cluster);
    run("unsign");
    assert!(digests(&cluster).is_empty());

    let rollover = cluster
        .cli(&["dns", "zone", "rollover", "example.org"])
        .output()
        .expect("it runs");
    let error = String::from_utf8_lossy(&rollover.stderr);
    assert!(!rollover.status.success());
    assert!(error.contains("while DNSSEC is being disabled"), "{error}");

    run("sign");
    assert_eq!(digests(&cluster), signed_with);
    run("unsign");
    let early = cluster
        .cli(&["dns", "zone", "unsign", "example.org"])
        .output()
        .expect("it runs");
    let error = String::from_utf8_lossy(&early.stderr);
    assert!(!early.status.success());
    assert!(error.contains("retry in 24 hours"), "{error}");
    cluster.ok(&["dns", "zone", "unsign", "example.org", "--force"], "");
    let zone = cluster.ok(&["dns", "zone", "get", "example.org", "-o", "json"], "");
    let zone: Value = serde_json::from_str(&zone).expect("JSON");
    assert_eq!(zone["signing"], Value::Null);
}

#[test]
fn programs_change_what_their_key_allows() {
    let cluster = Secure::start(3);
    let key = zone(&cluster);
    let update = |node: usize, key: &Path, lines: &str| {
        let text = format!(
            "server 127.0.0.1 {}\nzone example.org\n{lines}\nsend\n",
            cluster.port(node, "dns")
        );
        let file = write(cluster.dir.path(), "update", &text);
        told("nsupdate", &["-k", path(key), path(&file)])
    };
    let at = |node: usize, name: &str, kind: &str| dig(cluster.port(node, "dns"), &[name, kind]);
    for node in 0..3 {
        let name = format!("n{node}.example.org");
        let (is_done, text) = update(
            node,
            &key,
            &format!("prereq nxdomain {name}\nupdate add {name} 60 A 10.1.0.{node}"),
        );
        assert!(is_done, "{text}");
        // A change that a node acknowledged is in its next answer.
        assert_eq!(at(node, &name, "A"), format!("10.1.0.{node}"));
    }
    let (_, text) = update(
        0,
        &key,
        "prereq nxdomain n1.example.org\nupdate add n1.example.org 60 A 10.1.0.9",
    );
    assert!(text.contains("YXDOMAIN"), "{text}");
    let (is_done, text) = update(
        1,
        &key,
        "update delete n0.example.org\nupdate delete www.example.org A 10.0.0.7",
    );
    assert!(is_done, "{text}");
    assert_eq!(
        (at(1, "n0.example.org", "A"), at(1, "www.example.org", "A")),
        (String::new(), "10.0.0.8".to_owned())
    );

    let may = [
        "--zone",
        "example.org",
        "--update",
        "--name",
        "_acme-challenge",
        "--type",
        "TXT",
    ];
    cluster.ok(&[&["dns", "key", "set", "certbot"][..], &may].concat(), "");
    let text = cluster.ok(&["dns", "key", "export", "certbot"], "");
    let certbot = write(cluster.dir.path(), "certbot.key", &text);
    let (is_done, text) = update(2, &certbot, "update add _acme-challenge.example.org 60 TXT word");
    assert!(is_done, "{text}");
    let (_, text) = update(2, &certbot, "update add www.example.org 60 A 10.0.0.66");
    assert!(text.contains("REFUSED"), "{text}");
    let forged = fs::read_to_string(&certbot)
        .expect("readable")
        .replace("secret \"", "secret \"AAAA");
    let forged = write(cluster.dir.path(), "forged.key", &forged);
    let (_, text) = update(2, &forged, "update add _acme-challenge.example.org 60 TXT other");
    assert!(text.contains("NOTAUTH"), "{text}");
    cluster.ok(&["dns", "key", "remove", "certbot"], "");
    let (_, text) = update(2, &certbot, "update add _acme-challenge.example.org 60 TXT other");
    assert!(text.contains("NOTAUTH"), "{text}");
}

#[test]
fn zones_of_other_servers_are_copied_as_they_change() {
    for is_signed in [false, true] {
        let cluster = Secure::start(3);
        let key = key(&cluster, "example.org", &["--transfer"]);
        let text = fs::read_to_string(&key).expect("readable");
        let [at] = free_ports();
        let _knot = primary(
            cluster.dir.path(),
            at.port(),
            cluster.port(1, "dns"),
            &text,
            is_signed,
        );
        let server = at.to_string();
        cluster.ok(
            &["dns", "zone", "follow", "example.org", &server, "--key", "tools"],
            "",
        );
        let theirs = at.port().to_string();
        let serial = |port: &str| dig(port, &["example.org", "SOA"]);
        let reach = || {
            for node in 0..3 {
                eventually("a node has what Knot has", || {
                    let ours = serial(cluster.port(node, "dns"));
                    !ours.is_empty() && ours == serial(&theirs)
                });
            }
        };
        reach();
        for number in 0..20 {
            let text = format!(
                "server 127.0.0.1 {theirs}\nzone example.org\nupdate add n{number}.example.org 60 A 10.1.0.{number}\nupdate delete n{}.\
                 example.org\nsend\n",
                number - 5
            );
            let file = write(cluster.dir.path(), "update", &text);
            let (is_done, text) = told("nsupdate", &["-k", path(&key), path(&file)]);
            assert!(is_done, "{text}");
        }
        reach();
        let whole = |port: &str| {
            let text = transferred(port, &key).to_lowercase();
            let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
            lines.sort();
            lines
        };
        assert!(whole(&theirs).len() >= 20, "{:?}", whole(&theirs));
        assert_eq!(whole(cluster.port(2, "dns")), whole(&theirs));
        let refused = cluster
            .cli(&["dns", "record", "set", "example.org", "x", "A", "10.0.0.1"])
            .output();
        let refused = String::from_utf8(refused.expect("it runs").stderr).expect("UTF-8");
        assert!(refused.contains("is a read-only secondary zone"), "{refused}");
        if is_signed {
            for name in ["nope.example.org", "n19.example.org"] {
                let [ours, theirs] = [cluster.port(0, "dns"), &theirs].map(|port| {
                    let mut lines: Vec<_> = told(
                        "dig",
                        &["@127.0.0.1", "-p", port, "+dnssec", "+norec", "+nocookie", name],
                    )
                    .1
                    .lines()
                    .filter(|line| line.contains("\tIN\t"))
                    .map(str::to_lowercase)
                    .collect();
                    lines.sort();
                    lines
                });
                assert_eq!(ours, theirs);
            }
        }
    }
}

#[test]
fn services_and_machines_are_a_zone_for_others_too() {
    let cluster = Secure::start(3);
    let register = [
        "service",
        "register",
        "web",
        "web-1",
        "--address",
        "10.0.0.7",
        "--port",
        "443",
        "--port-name",
        "https",
    ];
    cluster.ok(&register, "");
    let key = key(&cluster, "onward.internal", &["--transfer"]);
    let port = cluster.port(0, "dns");
    let arguments = [
        "@127.0.0.1",
        "-p",
        port,
        "-k",
        path(&key),
        "onward.internal",
        "AXFR",
    ];
    let (_, text) = told("dig", &arguments);
    for expected in [
        "web.svc.onward.internal.",
        "SRV",
        "HTTPS",
        "web-1.web.svc.onward.internal.",
    ] {
        assert!(text.contains(expected), "{text}");
    }
    let https = dig(port, &["web.svc.onward.internal", "HTTPS"]);
    assert_eq!(
        https,
        "1 web-1.web.svc.onward.internal. port=443 ipv4hint=10.0.0.7"
    );
    let taken = cluster
        .cli(&["dns", "zone", "import", "onward.internal", "-"])
        .output()
        .expect("it runs");
    assert!(!taken.status.success());
}

/// A file with so many addresses.
fn many(count: usize, last: u8) -> String {
    let mut text = String::from("$TTL 1h\n@ SOA ns1 admin 1 1h 15m 1w 5m\n@ NS ns1.example.net.\n");
    for number in 0..count {
        text += &format!("h{number} A 10.{}.{}.{last}\n", number / 250 % 250, number % 250);
    }
    text
}

#[test]
fn a_large_zone_comes_as_a_whole_or_not_at_all_while_the_leader_dies() {
    // Just too many for one command.
    const COUNT: usize = 80_000;
    let cluster = Secure::start(3);
    let folder = cluster.dir.path();
    let [one, two] = [1, 2].map(|last| write(folder, &format!("zone{last}"), &many(COUNT, last)));
    let import = |file: &Path| {
        cluster
            .cli(&["dns", "zone", "import", "example.org", path(file)])
            // On a busy machine, the import can take longer than the default.
            .args(["--timeout", "5m"])
            .output()
            .expect("it runs")
    };
    let done = import(&one);
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let at = |node: usize, number: usize| {
        dig(
            cluster.port(node, "dns"),
            &[&format!("h{number}.example.org"), "A"],
        )
    };
    assert_eq!(
        at(0, COUNT - 1),
        format!("10.{}.{}.1", (COUNT - 1) / 250 % 250, (COUNT - 1) % 250)
    );
    let status: Value = serde_json::from_str(&status_text(
        &cluster
            .cli(&["cluster", "status", "-o", "json"])
            .output()
            .expect("it runs"),
    ))
    .expect("JSON");
    let leader = status["leader"].as_u64().expect("there is one");
    let others: Vec<usize> = (0..3).filter(|node| *node as u64 + 1 != leader).collect();
    std::thread::scope(|scope| {
        let importing = scope.spawn(|| import(&two));
        // Wherever it is by now: reading, comparing, or in the middle of the parts.
        std::thread::sleep(std::time::Duration::from_millis(700));
        let pid = cluster.announced["nodes"][leader as usize - 1]["pid"]
            .as_u64()
            .expect("a process");
        crate::support::signal(pid as u32, nix::sys::signal::Signal::SIGKILL);
        drop(importing.join());
    });
    let last =
        |node: usize, number: usize| at(node, number).rsplit('.').next().unwrap_or_default().to_owned();
    let whole = |node: usize| {
        let seen: std::collections::BTreeSet<String> = (0..COUNT)
            .step_by(COUNT / 40)
            .map(|number| last(node, number))
            .collect();
        seen.len() == 1 && !seen.contains("")
    };
    for node in others {
        eventually("the zone is one of both", || whole(node));
    }
    // A retry completes the import.
    eventually("the second one is there", || import(&two).status.success());
    assert_eq!(last((leader as usize) % 3, 7), "2");
}
