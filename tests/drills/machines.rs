//! Rolling reboots, retirements, boot documents and DHCP leases in a restored cluster.

use super::Site;
use crate::dhcp::Relay;
use crate::support::alone::text;
use crate::support::command::said;
use crate::support::machine::refused;
use crate::support::{eventually, http_builder};

#[test]
fn a_restore_pauses_the_work_on_machines_until_it_is_resumed_or_cancelled() {
    let (site, original) = Site::start();
    // S3's controller fails, so its request stays pending.
    site.install(
        "bin/ipmitool",
        "echo \"$*\" >>SITE/bmc\ncase \"$*\" in *127.0.9.3*) [ -e SITE/repaired ] || exit 1 ;; esac\n\
         echo 'Chassis Power is on'",
    );
    said(&original.run("secret put bmc", "root:secret"));
    for (number, role) in [(1, "worker"), (2, "worker"), (3, "storage"), (4, "spare")] {
        original.ok(&format!(
            "machine register S{number} --rack 1 --role {role} --bmc-kind IPMI-2.0 --bmc-address 127.0.9.{number}"
        ));
        original.ok(&format!("machine state S{number} healthy"));
    }
    let script = site.path("once.ipxe");
    std::fs::write(&script, "#!ipxe\necho wipe\n").expect("writable");
    for serial in ["S1", "S4"] {
        original.ok(&format!("boot once {serial} ipxe -f {}", text(&script)));
    }
    original.ok("machine update -l role=worker --no-wait --yes");
    original.run("machine power cycle S3 --wait 100ms", "");
    eventually("the first machine has been rebooted", || {
        original
            .json("machine power status S1")
            .to_string()
            .contains("\"done\"")
    });
    site.back_up(&original);
    drop(original);
    std::fs::write(site.path("bmc"), "").expect("writable");
    std::fs::write(site.path("repaired"), "").expect("writable");

    let restored = site.restore("restored", "");
    let expected = [
        "boot-once/S1/ipxe",
        "boot-once/S4/ipxe",
        "power/S3",
        "reboot/1",
        "reinstall/S1",
    ];
    assert_eq!(restored.paused(), expected);
    assert_eq!(restored.created["paused"][3]["id"], "reboot/1");
    assert!(restored.has_alarm("onward recovery status"));
    let boots_once = |serial: &str| {
        let url = format!("http://{}/boot/v1/ipxe?serial={serial}", restored.node.http);
        let response = http_builder().build().expect("a client").get(url).send();
        response
            .expect("a response")
            .text()
            .expect("text")
            .contains("echo wipe")
    };
    assert!(!boots_once("S1") && !boots_once("S4"));

    // A new request is carried out, and the older one would have been with it.
    restored.ok("machine power cycle S4 --yes");
    let requests = site.recorded("bmc");
    assert!(
        requests.lines().all(|line| line.contains("127.0.9.4")),
        "{requests}"
    );

    refused(
        &restored.run("recovery resume power/S3 power/S9 --yes", ""),
        "power/S9",
    );
    restored.ok("recovery cancel reboot/1 boot-once/S1/ipxe");
    assert!(restored.ok("machine reboot list").contains("cancel"));
    restored.ok("recovery resume --all --yes");
    eventually("the request is sent", || {
        site.recorded("bmc").contains("127.0.9.3")
    });
    assert!(!boots_once("S1") && boots_once("S4"));
    assert!(restored.paused().is_empty() && !restored.has_alarm("onward recovery"));
    assert!(!site.recorded("bmc").contains("127.0.9.2"));
}

#[test]
fn an_address_that_was_leased_after_the_backup_is_not_offered_again() {
    if !nix::unistd::geteuid().is_root() {
        onward_testing::skip("a ping requires CAP_NET_RAW");
        return;
    }
    let (site, original) = Site::start();
    // Every loopback address responds to a ping, as its client would.
    original.ok("network set lab 127.9.0.0/24 --pool 127.9.0.10-127.9.0.10");
    site.back_up(&original);
    let relay = Relay::new([127, 9, 0, 1]);
    let address = relay.lease(&[&original.node], 1);
    drop(original);

    let restored = site.restore("restored", "");
    assert!(relay.discover(&restored.node, 2).is_none());
    let log = std::fs::read_to_string(restored.node.dir.join("log")).expect("readable");
    assert!(log.contains("in use without a lease"), "{log}");
    let renewed = relay.request(&restored.node, 1, address).expect("a response");
    assert_eq!(renewed.yiaddr(), address);
}
