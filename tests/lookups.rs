//! One name server, not two halves: aliases and delegations, unreliable forwarders, reverse names, views and catalogs.

use crate::support::command::words;
use crate::support::peers::{dig, knot, told};
use crate::support::{Cluster, TIMEOUT, eventually, free_ports};
use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};

const HEAD: &str = "$TTL 300\n@ SOA ns1.example.org. admin 1 1h 15m 1w 5m\n@ NS ns1.example.net.\n";

fn import(cluster: &Cluster, zone: &str, records: &str) {
    cluster.ok(&[
        "dns",
        "zone",
        "import",
        zone,
        &cluster.file("zone", &format!("{HEAD}{records}")),
    ]);
}

fn port(cluster: &Cluster) -> &str {
    cluster.nodes[0].dns.rsplit(':').next().expect("a port")
}

fn ask(cluster: &Cluster, question: &str) -> String {
    dig(port(cluster), &words(question)).replace('\n', " ")
}

fn status(cluster: &Cluster, question: &str) -> String {
    let (_, text) = told(
        "dig",
        &words(&format!("@127.0.0.1 -p {} {question}", port(cluster))),
    );
    let status = text
        .split("status: ")
        .nth(1)
        .and_then(|rest| rest.split(',').next());
    status.unwrap_or(&text).to_owned()
}

/// A server that has 127.9.9.9 for every name, and a habit by its first label: `lost` loses the first question, `old` knows no
/// EDNS, `never` does not answer, and `gone` is an alias of a name that is missing at the first question.
fn server(listen: &str) -> SocketAddr {
    let socket = UdpSocket::bind(listen).expect("a free port");
    let address = socket.local_addr().expect("it is bound");
    std::thread::spawn(move || {
        let (mut query, mut seen) = ([0; 512], HashSet::new());
        while let Ok((_, client)) = socket.recv_from(&mut query) {
            let end = 12 + query[12..].iter().position(|byte| *byte == 0).expect("a name") + 5;
            let label = query[13..13 + usize::from(query[12])].to_ascii_lowercase();
            let (head, records): ([u8; 3], &[u8]) = match (&label[..], seen.insert(label.clone())) {
                (b"lost", true) | (b"never", _) => continue,
                (b"old", _) if query[11] > 0 => ([1, 0, 0], b""),
                // The alias lasts for a day; that its target is missing, for a second.
                (b"gone", true) => (
                    [3, 1, 1],
                    b"\xc0\x0c\0\x05\0\x01\0\x01\x51\x80\0\x04\x01x\xc0\x11\
                      \xc0\x11\0\x06\0\x01\0\0\0\x01\0\x16\0\0\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01",
                ),
                _ => ([0, 1, 0], b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\x7f\x09\x09\x09"),
            };
            let [code, answers, authorities] = head;
            let header = [
                query[0],
                query[1],
                0x85,
                0x80 | code,
                0,
                1,
                0,
                answers,
                0,
                authorities,
                0,
                0,
            ];
            let _ = socket.send_to(&[&header, &query[12..end], records].concat(), client);
        }
    });
    address
}

#[test]
fn a_client_gets_the_address_behind_every_alias_and_delegation() {
    let cluster = Cluster::start(1);
    import(
        &cluster,
        "example.org",
        "wiki CNAME www.example.com.\nshop CNAME shop.cdn.test.\nsub NS ns.other.test.\nlab NS ns.lab\nns.lab A 127.99.8.1\nloop CNAME loop.example.com.\n",
    );
    import(
        &cluster,
        "example.com",
        "www A 10.0.0.7\nloop CNAME loop.example.org.\n",
    );
    let forward = format!(
        r#"dns.forward={{"." = ["{0}"], "corp.example.com" = ["{0}"]}}"#,
        server("127.0.0.1:0")
    );
    server("127.99.8.1:53");
    let elsewhere = r#"dns.forward={"other" = ["127.0.0.1:1"]}"#;
    cluster.ok(&["settings", "set", "dns.resolve=127.0.0.1/32", elsewhere]);
    assert_eq!(
        ask(&cluster, "host.lab.example.org"),
        "127.9.9.9",
        "by the glue alone"
    );
    cluster.ok(&["settings", "set", &forward]);
    for (question, wanted) in [
        ("wiki.example.org", "www.example.com. 10.0.0.7"),
        ("shop.example.org", "shop.cdn.test. 127.9.9.9"),
        ("host.sub.example.org", "127.9.9.9"),
        ("host.corp.example.com", "127.9.9.9"),
        // Other servers and strangers get what the zone says, whatever was asked before.
        ("shop.example.org +norecurse", "shop.cdn.test."),
        ("shop.example.org -b 127.0.0.2", "shop.cdn.test."),
        ("lost.test", "127.9.9.9"),
        ("old.test", "127.9.9.9"),
    ] {
        assert_eq!(ask(&cluster, question), wanted, "{question}");
    }
    assert_ne!(status(&cluster, "loop.example.org"), "NXDOMAIN");
    assert_eq!(status(&cluster, "gone.test"), "NXDOMAIN");
    eventually("the missing name is asked for again", || {
        ask(&cluster, "gone.test") == "127.9.9.9"
    });

    // On one connection, an answer does not wait for that to an earlier question.
    let mut stream = TcpStream::connect(&cluster.nodes[0].dns).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a time");
    for (id, name) in [(1, &b"\x05never\x04test"[..]), (2, b"\x03www\x07example\x03com")] {
        let head = [0, name.len() as u8 + 17, 0, id, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        stream
            .write_all(&[&head, name, &[0, 0, 1, 0, 1]].concat())
            .expect("sent");
    }
    let mut first = [0; 4];
    stream.read_exact(&mut first).expect("an answer");
    assert_eq!(first[3], 2);
}

#[test]
fn machines_keep_their_reverse_names_and_records_make_theirs() {
    let cluster = Cluster::start(1);
    let plan = "{index_offset: 3, machines_per_rack_max: 9, addresses_per_machine: 1,
        machines: {cidr: 10.20.0.0/16, range_bits: 8, mask_bits: 24, gateway_offset: 1}}";
    cluster.ok(&["machine", "plan", "set", "-f", &cluster.file("plan.yaml", plan)]);
    cluster.ok(&words(
        "machine register S1 --rack 2 --index 8 --role worker --name m1",
    ));
    assert_eq!(status(&cluster, "-x 10.20.2.9"), "NXDOMAIN");
    import(&cluster, "20.10.in-addr.arpa", "1.0 PTR gateway.example.org.\n");
    assert_eq!(ask(&cluster, "-x 10.20.2.8"), "m1.node.onward.internal.");
    assert_eq!(ask(&cluster, "-x 10.20.0.1"), "gateway.example.org.");

    import(&cluster, "example.org", "");
    cluster.ok(&words(
        "dns record set example.org www A 10.20.0.7 192.168.1.7 --ptr",
    ));
    assert_eq!(
        ask(&cluster, "-x 10.20.0.7 -x 192.168.1.7"),
        "www.example.org. www.example.org."
    );
    cluster.ok(&words("dns record set example.org www A 192.168.1.7 --ptr"));
    assert_eq!(status(&cluster, "-x 10.20.0.7"), "NXDOMAIN");
    cluster.ok(&words("dns record remove example.org www A --ptr"));
    assert_eq!(status(&cluster, "-x 192.168.1.7"), "NXDOMAIN");
}

#[test]
fn what_people_type_is_stored_and_what_others_refuse_is_refused() {
    let cluster = Cluster::start(1);
    let file = cluster.file(
        "db.example",
        "@ SOA ns1 admin 1 2 3 4 5\n@ NS ns1.example.org\nw CNAME x\nw A 10.0.0.1\n",
    );
    let said = cluster.refusal(&["dns", "zone", "import", "example.org", &file]);
    assert!(
        said.contains("db.example line 2: ") && said.contains("db.example line 3: "),
        "{said}"
    );
    let bare = cluster.file("bare", "@ SOA ns1 admin 1 2 3 4 5\nmail.lab A 10.0.0.2\n");
    cluster.ok(&["dns", "zone", "import", "example.org", &bare, "--force"]);
    for (name, kind, data, wanted) in [
        ("a", "CNAME", "shop.cdn.test", "shop.cdn.test."),
        ("b", "MX", "10 mail.lab", "10 mail.lab.example.org."),
        ("c", "TXT", "v=DMARC1; p=reject", "\"v=DMARC1; p=reject\""),
    ] {
        let name = format!("{name}.example.org");
        cluster.ok(&["dns", "record", "set", "example.org", &name, kind, data]);
        assert_eq!(ask(&cluster, &format!("{name} {kind}")), wanted);
        cluster.ok(&["dns", "record", "remove", "example.org", &name, kind]);
    }
}

#[test]
fn clients_inside_get_other_answers() {
    let cluster = Cluster::start(1);
    import(
        &cluster,
        "example.org",
        "www A 192.0.2.7\nmail A 192.0.2.8\nshop CNAME www\n",
    );
    cluster.ok(&["settings", "set", r#"dns.views={inside = ["127.0.0.2/32"]}"#]);
    cluster.ok(&words("dns record set example.org www A 10.0.0.7 --view inside"));
    cluster.ok(&words("dns record set example.org wiki A 10.0.0.9 --view inside"));
    let all = "www.example.org mail.example.org shop.example.org wiki.example.org";
    for _ in 0..2 {
        assert_eq!(
            ask(&cluster, &format!("-b 127.0.0.2 {all}")),
            "10.0.0.7 192.0.2.8 www.example.org. 10.0.0.7 10.0.0.9"
        );
        assert_eq!(
            ask(&cluster, all),
            "192.0.2.7 192.0.2.8 www.example.org. 192.0.2.7"
        );
    }
    assert_eq!(status(&cluster, "wiki.example.org.inside._view"), "REFUSED");
    let exported = cluster.ok(&words("dns zone export example.org --view inside"));
    cluster.ok(&words("dns record remove example.org www A --view inside"));
    assert_eq!(ask(&cluster, "-b 127.0.0.2 www.example.org"), "192.0.2.7");
    cluster.ok(&[
        "dns",
        "zone",
        "import",
        "example.org",
        &cluster.file("view", &exported),
        "--view",
        "inside",
    ]);
    assert_eq!(ask(&cluster, "-b 127.0.0.2 www.example.org"), "10.0.0.7");
}

#[test]
fn a_cluster_follows_the_zones_that_a_catalog_lists() {
    let (primary, secondary) = (Cluster::start(1), Cluster::start(1));
    let notify = format!("dns.notify={}", secondary.nodes[0].dns);
    primary.ok(&[
        "settings",
        "set",
        "dns.catalog=catalog.invalid",
        "dns.transfers=127.0.0.1",
        &notify,
    ]);
    import(&primary, "example.org", "www A 10.0.0.7\n");
    secondary.ok(&words("settings set dns.follow_catalogs=catalog.invalid"));
    eventually("an alarm says what is missing", || {
        String::from_utf8_lossy(&secondary.cli(&["status"]).stdout).contains("has no primary")
    });
    secondary.ok(&["dns", "zone", "follow", "catalog.invalid", &primary.nodes[0].dns]);
    eventually("the member is copied", || {
        ask(&secondary, "www.example.org") == "10.0.0.7"
    });
    let (_, listed) = told(
        "kdig",
        &["@127.0.0.1", "-p", port(&primary), "catalog.invalid", "AXFR"],
    );
    assert!(
        listed.contains("PTR\texample.org.") && listed.contains("TXT\t\"2\""),
        "{listed}"
    );
    assert_eq!(
        status(&primary, "-b 127.0.0.2 version.catalog.invalid TXT"),
        "REFUSED"
    );
    primary.ok(&words("dns zone remove example.org --yes"));
    eventually("the member has left", || {
        status(&secondary, "www.example.org") == "REFUSED"
    });
}

#[test]
fn knot_follows_the_catalog_and_servers_that_fail_are_alarms() {
    let (cluster, folder) = (
        Cluster::start(1),
        tempfile::tempdir().expect("a temporary directory"),
    );
    let [secondary, dead] = free_ports();
    let (node, knots) = (port(&cluster), secondary.port().to_string());
    let conf = |notify: &str| {
        format!(
            "remote:\n  - id: onward\n    address: 127.0.0.1@{node}\nacl:\n  - id: told\n    address: {notify}\n    action: notify\n\
             template:\n  - id: member\n    master: onward\n    acl: told\n    zonefile-sync: -1\n\
             zone:\n  - domain: catalog.invalid\n    master: onward\n    acl: told\n    zonefile-sync: -1\n    \
             catalog-role: interpret\n    catalog-template: member\n"
        )
    };
    cluster.ok(&words(
        "settings set dns.catalog=catalog.invalid dns.transfers=127.0.0.1",
    ));
    import(&cluster, "example.org", "www A 10.0.0.7\n");
    let has_alarm = |words: &str| String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).contains(words);
    let stranger = knot(folder.path(), secondary.port(), &conf("127.0.0.9"));
    cluster.ok(&["settings", "set", &format!("dns.notify={secondary}")]);
    eventually("a refusal is an alarm", || has_alarm("is not accepting NOTIFY"));
    stranger.kill();

    let _knot = knot(folder.path(), secondary.port(), &conf("127.0.0.1"));
    import(&cluster, "example.com", "www A 10.0.0.8\n");
    eventually("Knot has both members", || {
        dig(&knots, &["www.example.org", "www.example.com"]) == "10.0.0.7\n10.0.0.8"
    });

    let forward = format!(r#"dns.forward={{"corp" = ["{dead}"]}}"#);
    cluster.ok(&["settings", "set", "dns.resolve=127.0.0.1/32", &forward]);
    eventually("a dead forwarder is an alarm", || {
        status(&cluster, "www.corp") == "SERVFAIL" && has_alarm("none of the DNS forwarders for `corp`")
    });
}

#[test]
fn a_file_takes_in_others() {
    let cluster = Cluster::start(1);
    cluster.file(
        "lab.inc",
        "$ORIGIN in\npc A 10.0.0.2\n$INCLUDE \"/etc/bind/moved away.inc\"",
    );
    cluster.file("moved away.inc", "@ TXT deep\n");
    let records = "www A 10.0.0.7\n$include lab.inc lab ; the lab\n  AAAA ::7\nmail A 10.0.0.3\n";
    import(&cluster, "example.org", records);
    assert_eq!(
        ask(
            &cluster,
            "pc.in.lab.example.org in.lab.example.org TXT www.example.org AAAA mail.example.org"
        ),
        "10.0.0.2 \"deep\" ::7 10.0.0.3"
    );
    let refusal = |included: &str| {
        cluster.file("lab.inc", included);
        let file = cluster.file("zone", &format!("{HEAD}{records}bad A x\n"));
        cluster.refusal(&["dns", "zone", "import", "example.org", &file])
    };
    for (included, faults) in [
        ("\npc A y\n", &["lab.inc line 2: ", "zone line 8: "][..]),
        ("$INCLUDE lab.inc\n", &["lab.inc line 1: ", "include loop"]),
        ("$INCLUDE lost.inc\n", &["lab.inc line 1: ", "lost.inc"]),
    ] {
        let said = refusal(included);
        assert!(faults.iter().all(|fault| said.contains(fault)), "{said}");
    }
}

#[test]
fn a_zone_without_records_does_not_become_a_primary_zone() {
    let cluster = Cluster::start(1);
    let unfollow = || {
        let output = cluster.cli(&["dns", "zone", "unfollow", "example.org"]);
        assert!(!output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(unfollow().contains("example.org"));
    // The cluster does not have the zone, so it cannot transfer it to itself.
    cluster.ok(&["dns", "zone", "follow", "example.org", &cluster.nodes[0].dns]);
    assert!(unfollow().contains("has not been transferred yet"));
    cluster.ok(&["dns", "zone", "remove", "example.org", "--yes"]);
}
