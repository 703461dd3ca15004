//! A floating service address on one bridge.

use super::{SetOnDrop, shell, within};
use crate::support::command::{run, words};
use crate::support::site::{Site, ip};
use crate::support::{eventually, signal};
use nix::sys::signal::Signal;
use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const ADDRESS: &str = "10.72.9.53";
const ADDRESS6: &str = "2001:db8:9::53";

/// The kernel lets a socket bind only to an address that it has.
fn holds(site: &Site, address: &str, id: u64) -> bool {
    within(&format!("{}-{id}", site.name), || {
        UdpSocket::bind((address, 0)).is_ok()
    })
}

fn holders(site: &Site, address: &str) -> Vec<u64> {
    (1..=3).filter(|id| holds(site, address, *id)).collect()
}

/// Samples until `stop` is set. A holder that still has the address after another was seen with it held it concurrently.
fn assert_single_holder(site: &Site, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        if let [first, second, ..] = holders(site, ADDRESS)[..] {
            assert!(
                !holds(site, ADDRESS, first),
                "servers {first} and {second} both hold the address"
            );
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Whether a client on the bridge gets responses from DNS and the API.
fn serves(site: &Site, address: &str) -> bool {
    let api = SocketAddr::new(address.parse().expect("an address"), 7400);
    let script = format!(
        "dig @{address} +tries=1 +time=1 +short onward.internal SOA | grep -q onward && \
         curl -fsS -m 1 --noproxy '*' http://{api}/healthz"
    );
    let mut client = Command::new("ip");
    client.args(["netns", "exec", &format!("{}-0", site.name), "sh", "-c", &script]);
    run(&mut client, "").status.success()
}

/// Waits until another server has taken over, and prints how long that took.
fn await_takeover(site: &Site, address: &str, from: u64, fault: &str) -> u64 {
    let started = Instant::now();
    let mut holder = None;
    eventually(&format!("the address moves after {fault}"), || {
        holder = holders(site, address).into_iter().find(|id| *id != from);
        holder.is_some() && serves(site, address)
    });
    eprintln!("failover after {fault}: {:.1?}", started.elapsed());
    holder.expect("a holder")
}

#[test]
fn a_floating_address_fails_over_and_never_has_two_holders() {
    let site = Site::start();
    site.ok(1, &words("settings set dns.port=53 ingress.port=80"));
    site.ok(
        1,
        &words(&format!("network address set {ADDRESS} --mode floating")),
    );
    eventually("clients reach the address", || serves(&site, ADDRESS));
    site.ok(
        1,
        &words("network address set 10.99.0.1 --mode routed --service dns"),
    );
    eventually("a second address does not disturb the first", || {
        serves(&site, ADDRESS)
    });
    site.ok(1, &words("app set shop --archive shop.tar.gz --run true"));
    eventually(
        "a server's own address resolves apps to the service address",
        || {
            let query = "dig @10.72.9.242 +short shop.apps.onward.internal";
            within(&format!("{}-0", site.name), || shell(site.dir.path(), query)).trim() == ADDRESS
        },
    );
    let pid = |id: u64| site.servers[id as usize - 1].id();
    let link = |id: u64, state: &str| {
        ip(&format!("-n {}-0 link set port{id} {state}", site.name));
    };
    let await_standby = |id: u64| {
        site.ok(id, &words("cluster status --wait"));
        assert!(!holds(&site, ADDRESS, id));
    };

    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_single_holder(&site, &stop));
        let _stop = SetOnDrop(&stop);

        let hung = holders(&site, ADDRESS)[0];
        signal(pid(hung), Signal::SIGSTOP);
        let isolated = await_takeover(&site, ADDRESS, hung, "SIGSTOP");
        signal(pid(hung), Signal::SIGCONT);
        await_standby(hung);

        link(isolated, "nomaster");
        let killed = await_takeover(&site, ADDRESS, isolated, "a partition");
        link(isolated, "master bridge");
        await_standby(isolated);

        signal(pid(killed), Signal::SIGKILL);
        let survivor = await_takeover(&site, ADDRESS, killed, "SIGKILL");
        site.ok(
            survivor,
            &words(&format!("network address delete {ADDRESS} --yes")),
        );
        eventually("no server has the address", || holders(&site, ADDRESS).is_empty());
    });
}

#[test]
fn an_ipv6_address_fails_over() {
    let site = Site::start();
    ip(&format!(
        "-n {}-0 address add 2001:db8:9::200/64 dev bridge nodad",
        site.name
    ));
    for id in 1..=3 {
        ip(&format!(
            "-n {}-{id} address add 2001:db8:9::{id}/64 dev eth0 nodad",
            site.name
        ));
    }
    site.ok(1, &words("settings set dns.port=53"));
    site.ok(
        1,
        &words(&format!(
            "network address set {ADDRESS6} --mode floating --service dns --service api"
        )),
    );
    eventually("clients reach the address", || serves(&site, ADDRESS6));

    // With this delay, only the new holder's advertisement can correct the client's neighbor cache.
    within(&format!("{}-0", site.name), || {
        shell(
            site.dir.path(),
            "sysctl -q net.ipv6.neigh.bridge.delay_first_probe_time=3600",
        )
    });
    let killed = holders(&site, ADDRESS6)[0];
    signal(site.servers[killed as usize - 1].id(), Signal::SIGKILL);
    let survivor = await_takeover(&site, ADDRESS6, killed, "SIGKILL");
    assert_eq!(holders(&site, ADDRESS6), [survivor]);
}

#[test]
fn an_address_that_no_server_can_hold_is_reported() {
    let site = Site::start();
    for (arguments, cause) in [
        ("10.72.9.242 --mode floating", "server 2"),
        ("10.73.0.1 --mode floating", "subnet"),
        ("10.73.0.2 --mode routed --interface missing0", "missing0"),
    ] {
        let output = site.onward(
            1,
            &words(&format!("network address set {arguments} --service api")),
        );
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && message.contains(cause),
            "{arguments}: {message}"
        );
    }
    eventually("the status has an alarm", || {
        String::from_utf8_lossy(&site.onward(1, &["status"]).stdout).contains("10.73.0.1")
    });
}
