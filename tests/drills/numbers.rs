//! The numbers that clients and other servers see.

use super::{Server, Site};
use crate::notifications::receiver::Receiver;
use crate::support::alone::text;
use crate::support::machine::refused;
use crate::support::peers::dig;
use onward_statemachine::dns::zones::is_newer;
use std::collections::BTreeSet;

const ZONES: [&str; 2] = ["example.test", "onward.internal"];

fn serials(server: &Server) -> [u32; 2] {
    let (_, port) = server.node.dns.rsplit_once(':').expect("a port");
    ZONES.map(|zone| {
        let soa = dig(port, &[zone, "SOA"]);
        let serial = soa.split(' ').nth(2).and_then(|serial| serial.parse().ok());
        serial.unwrap_or_else(|| panic!("{zone}: {soa}"))
    })
}

fn import_zone(site: &Site, server: &Server) {
    let zone = site.path("zone");
    let records = "$TTL 1h\n@ SOA ns1 root 1 1h 15m 2w 5m\n@ NS ns1\nns1 A 127.0.0.1\n";
    std::fs::write(&zone, records).expect("writable");
    server.ok(&format!("dns zone import example.test {}", text(&zone)));
}

/// Changes each number, and returns the last revision and the serials.
fn advance(server: &Server, receiver: &Receiver, machine: &str) -> (u64, [u32; 2]) {
    server.ok(&format!("machine register {machine} --rack 1 --role worker"));
    for state in ["healthy", "unhealthy"] {
        server.ok(&format!("machine state {machine} {state}"));
    }
    receiver.wait_for("alarm.started", &format!("machine/{machine}"), 1);
    for host in 1..4 {
        server.ok(&format!(
            "dns record set example.test host{host} A 192.0.2.{host}"
        ));
    }
    let revision = server.json(&format!("kv put owner {machine}"))["revision"].as_u64();
    (revision.expect("a revision"), serials(server))
}

#[test]
fn no_number_goes_back_even_if_a_backup_is_restored_twice() {
    let ((site, mut server), receiver) = (Site::start(), Receiver::start());
    server.ok("settings set alarms.delay_s=0 alarms.group_s=0");
    server.ok(&format!("channel set hook --type webhook --url {}", receiver.url));
    import_zone(&site, &server);
    site.back_up(&server);

    for (machine, host) in [("S1", "first"), ("S2", "second")] {
        let (revision, before) = advance(&server, &receiver, machine);
        drop(server);
        server = site.restore(host, "");
        assert!(server.created["revision"].as_u64() > Some(revision));
        let after = serials(&server);
        assert!(
            is_newer(after[0], before[0]) && is_newer(after[1], before[1]),
            "{before:?} {after:?}"
        );
        refused(
            &server.run(&format!("kv watch --after {revision}"), ""),
            "was lost",
        );
    }
    advance(&server, &receiver, "S3");
    let ids = ["S1", "S2", "S3"].map(|machine| {
        receiver.notifications("alarm.started", &format!("machine/{machine}"))[0]["id"].to_string()
    });
    assert_eq!(BTreeSet::from_iter(&ids).len(), 3, "{ids:?}");
}

#[test]
fn a_drill_that_ends_overtakes_a_later_restore() {
    let (site, original) = Site::start();
    import_zone(&site, &original);
    site.back_up(&original);
    drop(original);
    let drill = site.restore("drill", "--stop-apps");
    let began = drill.json("kv put owner drill")["revision"].as_u64();
    // Revisions that are this close could be those of a replica that lags.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let restored = site.restore("restored", "");
    let revision = restored.json("kv put owner restored")["revision"].as_u64();
    let before = serials(&restored);
    assert!(revision > began && is_newer(before[0], serials(&drill)[0]));
    drop(restored);

    drill.ok("recovery end-drill --yes");
    let after = serials(&drill);
    assert!(
        is_newer(after[0], before[0]) && is_newer(after[1], before[1]),
        "{before:?} {after:?}"
    );
    let watch = format!("kv watch --after {}", revision.expect("a revision"));
    refused(&drill.run(&watch, ""), "was lost");
}
