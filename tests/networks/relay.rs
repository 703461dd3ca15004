//! A site with three VLANs moves from ISC DHCP to Onward. ISC's relay and clients stay.

use super::{shell, within};
use crate::support::command::words;
use crate::support::site::{Site, ip};
use crate::support::{Process, eventually};
use std::fs;
use std::process::{Command, Stdio};

const DHCPD: &str = r#"option domain-name-servers 10.72.9.53;
subnet 10.10.0.0 netmask 255.255.255.0 { option routers 10.10.0.1; range 10.10.0.200 10.10.0.220; }
subnet 172.20.0.0 netmask 255.255.0.0 { option routers 172.20.0.1; default-lease-time 900; }
subnet 192.168.30.0 netmask 255.255.255.128 { option routers 192.168.30.1; option domain-name "lab.example"; }
host web { hardware ethernet 52:54:00:00:10:01; fixed-address 10.10.0.17; }
host db { hardware ethernet 52:54:00:00:20:01; fixed-address 172.20.133.9; }
host scope { hardware ethernet 52:54:00:00:30:01; fixed-address 192.168.30.99; }
"#;

const DHCPD6: &str = "option dhcp6.name-servers 2001:db8:9::53;
subnet6 2001:db8:10::/64 { }
subnet6 2001:db8:20::/64 { }
subnet6 2001:db8:30::/64 { }
host web { hardware ethernet 52:54:00:00:10:01; fixed-address6 2001:db8:10::17; }
host db { host-identifier option dhcp6.client-id 00:03:00:01:52:54:00:00:20:01; fixed-address6 2001:db8:20::85:9; }
host scope { hardware ethernet 52:54:00:00:30:01; fixed-address6 2001:db8:30::99; }
";

/// Each VLAN with the router's IPv4 address, and what its machine must receive.
const VLANS: [(u8, &str, [&str; 4], &str); 3] = [
    (
        10,
        "10.10.0.1/24",
        [
            "ip_address=10.10.0.17",
            "subnet_mask=255.255.255.0",
            "routers=10.10.0.1",
            "domain_name_servers=10.72.9.53",
        ],
        "2001:db8:10::17",
    ),
    (
        20,
        "172.20.0.1/16",
        [
            "ip_address=172.20.133.9",
            "subnet_mask=255.255.0.0",
            "routers=172.20.0.1",
            "dhcp_lease_time=900",
        ],
        "2001:db8:20::85:9",
    ),
    (
        30,
        "192.168.30.1/25",
        [
            "ip_address=192.168.30.99",
            "subnet_mask=255.255.255.128",
            "routers=192.168.30.1",
            "domain_name=lab.example",
        ],
        "2001:db8:30::99",
    ),
];

fn start(namespace: &str, line: &str) -> Process {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", namespace]).args(words(line));
    let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    Process::of(child.expect("it starts"))
}

/// Connects a router to the servers' bridge, and returns its namespace and one namespace for each VLAN.
/// Each VLAN is a separate link, because not every kernel has 802.1Q. The servers only see the relay's untagged packets.
fn connect_vlans(site: &mut Site) -> (String, Vec<String>) {
    let router = site.connect("52:54:00:00:09:fe");
    within(&router, || {
        shell(
            site.dir.path(),
            "sysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1",
        )
    });
    ip(&format!("-n {router} address add 10.72.9.254/24 dev eth0"));
    ip(&format!(
        "-n {router} address add 2001:db8:9::fe/64 dev eth0 nodad"
    ));
    for id in 1..=3 {
        let server = format!("{}-{id}", site.name);
        ip(&format!("-n {server} route add default via 10.72.9.254"));
        ip(&format!(
            "-n {server} address add 2001:db8:9::{id}/64 dev eth0 nodad"
        ));
    }
    let hosts = VLANS.map(|(vlan, gateway, ..)| {
        let host = site.add_namespace();
        ip(&format!(
            "-n {host} link add eth0 address 52:54:00:00:{vlan}:01 type veth peer name vlan{vlan} netns {router}"
        ));
        ip(&format!("-n {host} link set eth0 up"));
        ip(&format!("-n {router} link set vlan{vlan} up"));
        ip(&format!("-n {router} address add {gateway} dev vlan{vlan}"));
        ip(&format!("-n {router} address add 2001:db8:{vlan}::1/64 dev vlan{vlan} nodad"));
        host
    });
    for namespace in hosts.iter().chain([&router]) {
        eventually("duplicate address detection is complete", || {
            let shown = shell(site.dir.path(), &format!("ip -n {namespace} -6 address"));
            shown.contains("fe80::") && !shown.contains("tentative")
        });
    }
    (router, hosts.into())
}

/// Runs `dhclient` until it has a lease, and returns the variables that it passed to its script.
fn lease(site: &Site, host: &str, flags: &str) -> String {
    let dir = tempfile::tempdir_in(site.dir.path()).expect("a directory");
    let at = dir.path().display();
    let script = format!("#!/bin/sh\ncase $reason in BOUND*) env >{at}/new; mv {at}/new {at}/bound;; esac\n");
    fs::write(dir.path().join("script"), script).expect("writable");
    shell(dir.path(), "chmod +x script; touch leases");
    let _client = start(
        host,
        &format!("dhclient {flags} -d --no-pid -sf {at}/script -lf {at}/leases eth0"),
    );
    let bound = dir.path().join("bound");
    eventually(&format!("`dhclient {flags}` has a lease"), || bound.exists());
    fs::read_to_string(bound).expect("readable")
}

#[test]
fn clients_behind_a_relay_keep_their_imported_addresses() {
    let mut site = Site::start();
    let (router, hosts) = connect_vlans(&mut site);
    let _relays = [
        "-4 -id vlan10 -id vlan20 -id vlan30 -iu eth0 10.72.9.241 10.72.9.242",
        "-6 -l vlan10 -l vlan20 -l vlan30 -u 2001:db8:9::2%eth0",
    ]
    .map(|arguments| start(&router, &format!("dhcrelay -d --no-pid {arguments}")));

    let import = |name: &str, text: &str| {
        let file = site.dir.path().join(name);
        fs::write(&file, text).expect("writable");
        site.ok(
            1,
            &words(&format!(
                "machine import {} --role worker --update",
                file.display()
            )),
        );
    };
    import("dhcpd.conf", DHCPD);
    import("dhcpd6.conf", DHCPD6);
    let machines = || {
        let list: serde_json::Value =
            serde_json::from_str(&site.ok(1, &words("machine list -o json"))).expect("JSON");
        Vec::from_iter(
            list["items"]
                .as_array()
                .expect("machines")
                .iter()
                .map(|machine| machine["modified"].as_u64().expect("a revision")),
        )
    };
    let before = machines();
    import("dhcpd.conf", DHCPD);
    import("dhcpd6.conf", DHCPD6);
    assert_eq!(machines(), before);
    site.ok(1, &words("settings set dhcp.ipv6=true"));

    let assert_has = |lease: &str, variable: &str| {
        assert!(
            lease.contains(&format!("new_{variable}\n")),
            "no {variable} in {lease}"
        );
    };
    for (host, (_, _, variables, address6)) in hosts.iter().zip(VLANS) {
        let lease4 = lease(&site, host, "-4");
        variables
            .iter()
            .for_each(|variable| assert_has(&lease4, variable));
        let lease6 = lease(&site, host, "-6 -D LL");
        assert_has(&lease6, &format!("ip6_address={address6}"));
        assert_has(&lease6, "dhcp6_name_servers=2001:db8:9::53");
    }

    ip(&format!(
        "-n {} link set eth0 address 52:54:00:00:10:99",
        hosts[0]
    ));
    let guest = lease(&site, &hosts[0], "-4");
    assert!(guest.contains("new_ip_address=10.10.0.2"), "{guest}");
    let network = site.ok(1, &words("network get net-10-10-0-0-24"));
    assert!(network.contains("1 of 21"), "{network}");

    let leased = guest
        .lines()
        .find_map(|line| line.strip_prefix("new_ip_address="))
        .expect("an address");
    site.ok(1, &words(&format!("machine set db --interface eth1={leased}")));
    let listed = site.onward(1, &words("network list"));
    let conflicts = String::from_utf8_lossy(&listed.stderr);
    assert!(
        conflicts.contains("still leased to 52:54:00:00:10:99"),
        "{listed:?}"
    );
}
