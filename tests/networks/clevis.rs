//! Debian's Clevis against the Tang server.

use super::shell;
use crate::running::{json, told};
use crate::support::command::{run, words};
use crate::support::{Cluster, eventually, http_builder};
use std::net::IpAddr;
use std::process::Command;

/// The shell command that creates the LUKS image `disk`, with the passphrase in the file `passphrase`.
pub(super) const FORMAT: &str = "printf initial >passphrase; truncate -s 24M disk; \
    cryptsetup luksFormat --batch-mode --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --key-file passphrase disk";

/// Whether Clevis recovers a passphrase that opens the image.
fn unlocks(cluster: &Cluster) -> bool {
    let script =
        "clevis luks pass -d disk -s 1 | cryptsetup open --test-passphrase --key-slot 1 --key-file - disk";
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).env("no_proxy", "*");
    run(shell.current_dir(cluster.dir.path()), "").status.success()
}

#[test]
fn clevis_opens_a_disk_until_the_machine_is_locked_or_retired() {
    let cluster = Cluster::start_with_keys(3);
    told(
        &cluster,
        "machine register S1 --name hpc-1 --rack 1 --role worker",
    );
    cluster.file("sss.json", &told(&cluster, "machine tang hpc-1 --sss"));
    shell(
        cluster.dir.path(),
        &format!("{FORMAT}; clevis luks bind -d disk -k passphrase sss \"$(cat sss.json)\""),
    );
    assert!(unlocks(&cluster));

    // A binding outlasts a rotation, so that it can be replaced by one with the new keys.
    told(&cluster, "machine rotate-disk-keys --yes");
    assert!(unlocks(&cluster));
    cluster.file("sss.json", &told(&cluster, "machine tang hpc-1 --sss"));
    shell(
        cluster.dir.path(),
        "clevis luks unbind -f -d disk -s 1; clevis luks bind -d disk -s 1 -k passphrase sss \"$(cat sss.json)\"",
    );
    assert!(unlocks(&cluster));

    told(&cluster, "machine lock hpc-1 --reason stolen");
    assert!(!unlocks(&cluster));
    told(&cluster, "machine unlock hpc-1");

    cluster.kill(1);
    eventually("two servers unlock the disk", || unlocks(&cluster));
    cluster.kill(2);
    let last = cluster.revive(1);
    eventually("there is a leader", || {
        cluster.cli(&["kv", "put", "a", "b"]).status.success()
    });
    // After a power cut, the first server to start has no quorum.
    last.kill();
    cluster.kill(3);
    assert!(!unlocks(&cluster));
    let _first = cluster.spawn(cluster.node(1), &[]);
    eventually("one server unlocks the disk", || unlocks(&cluster));

    let _second = cluster.revive(2);
    eventually("there is a leader", || {
        cluster.cli(&["kv", "put", "a", "b"]).status.success()
    });
    let retired = cluster.cli(&words("machine retire hpc-1 --yes"));
    let warning = String::from_utf8_lossy(&retired.stderr);
    assert!(retired.status.success(), "{retired:?}");
    assert!(warning.contains("has not reached server 3"), "{warning}");
    eventually("the disk stays closed", || !unlocks(&cluster));
    let message = cluster.refusal(&words("machine lock hpc-1"));
    assert!(message.contains("server 3"), "{message}");
}

#[test]
fn a_machine_gets_only_its_own_keys_at_its_own_address() {
    let cluster = Cluster::start_with_keys(1)
        .restart_with(|text| text.replace("tang_on_loopback = true", "tang_on_loopback = false"));
    told(&cluster, "network set lab 127.72.0.0/24");
    for number in [1, 2] {
        told(
            &cluster,
            &format!("machine register S{number} --rack 1 --role worker --interface eth0=127.72.0.{number}"),
        );
    }
    let thumbprint = |serial: &str| {
        let tang = json(&cluster, &format!("machine tang {serial}"));
        tang["thumbprint"].as_str().expect("a thumbprint").to_owned()
    };
    let (first, second) = (thumbprint("S1"), thumbprint("S2"));
    let status = |source: &str, path: &str| {
        let client = http_builder()
            .local_address(source.parse::<IpAddr>().ok())
            .build();
        let url = format!("{}/boot/v1/tang/{path}", cluster.nodes[0].http);
        let response = client.expect("a client").get(url).send();
        response.expect("a response").status().as_u16()
    };
    assert_eq!(status("127.72.0.1", &format!("S1/adv/{first}")), 200);
    assert_eq!(status("127.72.0.1", &format!("S1/adv/{second}")), 404);
    assert_eq!(status("127.72.0.2", "S1/adv"), 403);
    assert_eq!(status("127.0.0.1", "S1/adv"), 403);
    assert_eq!(status("127.72.0.1", "S9/adv"), 403);

    let template = cluster.file(
        "user-data",
        "{{ tang().thumbprint }} {{ tang().urls | join(' ') }}",
    );
    told(
        &cluster,
        &format!("boot template set disks --type user-data -l role=worker -f {template}"),
    );
    assert_eq!(
        told(&cluster, "boot template render S2 user-data").trim(),
        format!("{second} {}/boot/v1/tang/S2", cluster.nodes[0].http)
    );
}
