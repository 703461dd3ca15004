//! Machines with interfaces in several networks.

use crate::running::{json, told};
use crate::support::command::words;
use crate::support::peers::dig;
use crate::support::{Cluster, eventually};

fn site() -> Cluster {
    let cluster = Cluster::start(1);
    for line in [
        "lab 10.20.0.0/24 --gateway 10.20.0.1 --vlan 20 --reserved 10.20.0.2-10.20.0.9",
        "lab6 2001:db8:20::/64",
        "storage 10.30.0.0/29 --pool 10.30.0.3-10.30.0.6",
    ] {
        told(&cluster, &format!("network set {line}"));
    }
    told(
        &cluster,
        "machine register S1 --name hpc-1 --rack 1 --role worker \
         --interface eno1=52:54:00:00:00:01,lab,2001:db8:20::7 --interface ib0=storage",
    );
    cluster
}

fn addresses(cluster: &Cluster, machine: &str) -> Vec<String> {
    let machine = json(cluster, &format!("machine get {machine}"));
    let assigned = machine["assigned"].as_array().expect("addresses").iter();
    Vec::from_iter(assigned.map(|address| address["ip"].as_str().expect("an address").to_owned()))
}

const ADDRESSES: [&str; 3] = ["10.20.0.10", "2001:db8:20::7", "10.30.0.1"];

#[test]
fn a_machine_keeps_its_addresses_and_publishes_them() {
    let cluster = site();
    assert_eq!(addresses(&cluster, "S1"), ADDRESSES);
    told(&cluster, "machine set hpc-1 --rack 7");
    assert_eq!(addresses(&cluster, "S1"), ADDRESSES);

    let port = cluster.nodes[0].dns.rsplit(':').next().expect("a port");
    let name = "hpc-1.node.onward.internal";
    eventually("DNS has the machine", || {
        dig(port, &[name, "A"]).contains("10.20.0.10")
    });
    assert_eq!(dig(port, &[name, "AAAA"]), "2001:db8:20::7");
    for address in ADDRESSES {
        assert_eq!(dig(port, &["-x", address]), format!("{name}."), "{address}");
    }

    let template = "{% for it in interfaces %}{% for a in it.addresses %}\
        {{ it.name }} {{ a.ip }}/{{ a.mask_bits }} {{ a.vlan or 0 }};{% endfor %}{% endfor %}";
    let file = cluster.file("network.j2", template);
    told(
        &cluster,
        &format!("boot template set net --type network-config -l role=worker -f {file}"),
    );
    assert_eq!(
        told(&cluster, "boot template render S1 network-config").trim(),
        "eno1 10.20.0.10/24 20;eno1 2001:db8:20::7/64 0;ib0 10.30.0.1/29 0;"
    );
}

#[test]
fn conflicting_addresses_and_networks_are_refused() {
    let cluster = site();
    told(
        &cluster,
        "machine register S2 --rack 1 --role worker --interface ib0=storage",
    );
    let register = "machine register S3 --rack 1 --role worker --interface";
    for (line, cause) in [
        (&*format!("{register} eno1=10.20.0.10"), "S1"),
        (&format!("{register} eno1=10.20.0.1"), "gateway"),
        (&format!("{register} eno1=10.40.0.1"), "no network"),
        (&format!("{register} eno1=missing"), "missing"),
        (&format!("{register} ib0=storage"), "free address"),
        ("network set wide 10.20.0.0/16", "overlaps"),
        (
            "network set lab 10.21.0.0/24 --unset gateway --unset reserved",
            "10.20.0.10",
        ),
        ("network set lab --pool 10.21.0.1-10.21.0.9", "10.21.0.1"),
        ("network set lab --option no-such-option=1", "no-such-option"),
        ("network delete lab --yes", "S1"),
    ] {
        let message = cluster.refusal(&words(line));
        assert!(message.contains(cause), "{line}: {message}");
    }
    let storage = json(&cluster, "network get storage");
    assert_eq!(storage["assigned"], 2);
    assert_eq!(storage["pool_addresses"], 4);
    assert_eq!(storage["conflicts"], serde_json::json!([]));
}

#[test]
fn manifests_and_history_cover_networks_and_interfaces() {
    let cluster = site();
    let exported = cluster.file("site.yaml", &told(&cluster, "export"));
    let restored = Cluster::start(1);
    told(&restored, &format!("apply -f {exported} --yes"));
    assert_eq!(addresses(&restored, "S1"), ADDRESSES);
    assert_eq!(
        json(&restored, "network get lab")["spec"],
        json(&cluster, "network get lab")["spec"]
    );

    let before = json(&cluster, "cluster status")["applied"].clone();
    told(&cluster, "machine set S1 --remove-interface ib0");
    told(&cluster, "network delete storage --yes");
    assert_eq!(addresses(&cluster, "S1"), ADDRESSES[..2]);
    told(&cluster, &format!("revert {before} --yes"));
    assert_eq!(addresses(&cluster, "S1"), ADDRESSES);
}

#[test]
fn a_first_interface_does_not_silently_replace_the_planned_address() {
    let cluster = site();
    let plan = cluster.file(
        "plan.yaml",
        "{index_offset: 3, machines_per_rack_max: 28, addresses_per_machine: 1,
          machines: {cidr: 10.72.8.0/21, range_bits: 8, mask_bits: 24, gateway_offset: 254}}",
    );
    told(&cluster, &format!("machine plan set -f {plan}"));
    told(&cluster, "machine register S2 --rack 1 --index 5 --role worker");
    let message = cluster.refusal(&words("machine set S2 --interface eno2=lab"));
    assert!(message.contains("10.72.9.5"), "{message}");
    told(
        &cluster,
        "machine set S2 --interface eno1=plan --interface eno2=lab",
    );
    told(&cluster, "machine set S2 --rack 2 --index 5");
    assert_eq!(addresses(&cluster, "S2"), ["10.72.10.5", "10.20.0.11"]);
}
