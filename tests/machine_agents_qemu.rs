//! The life of one emulated machine: it boots from Onward, joins as an agent, runs an app that was pushed, and is drained,
//! retired and wiped.

use crate::machine_agents::assert_order;
use crate::netboot::{initrd, test_kernel};
use crate::pushes::Clone;
use crate::support::command::{run, said, words};
use crate::support::site::{OUTSIDE as BMC, Site};
use crate::support::{ONWARD, ipmi};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const MAC: &str = "52:54:00:00:00:01";
const SERVER: &str = "10.72.9.241";
const DISK_BYTES: usize = 64 << 20;
/// The app's page, by which the test also recognizes the app on the disk.
const PAGE: &str = "served by a machine that Onward booted";
/// How long each stage may take. The machine is emulated without hardware support.
const STAGE_TIMEOUT: Duration = Duration::from_secs(240);

/// The machine's init script. It has no systemd, so it runs the commands of the cloud-init template itself.
const INIT: &str = r#"#!/bin/busybox sh
set -e
/bin/busybox mkdir -p /proc /dev /etc /tmp /var/lib
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox --install -s /bin
export PATH=/bin
for module in virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci failover net_failover virtio_net; do
    insmod /modules/$module.ko
done
ip link set lo up
ip link set eth0 up
udhcpc -i eth0 -n -q -t 20 -s /lease
until [ -b /dev/nvme0n1 ]; do sleep 1; done
# The kernel passes the arguments `url`, `serial` and `wipe` as environment variables.
if [ -n "$wipe" ]; then
    dd if=/dev/zero of=/dev/nvme0n1 bs=512k count=$(($(blockdev --getsz /dev/nvme0n1) / 1024)) conv=fsync
    wget -q -O - --post-data= "$url/boot/v1/report/$serial?wiped"
else
    mount -t ext4 -o sync /dev/nvme0n1 /var/lib
    echo root:x:0:0::/:/bin/sh >/etc/passwd
    wget -q -O /user-data $url/boot/v1/cloud-init/$serial/user-data
    wget -q -O /bin/onward $url/boot/v1/agent
    chmod +x /bin/onward
    grep -o 'onward_[^"]*' /user-data | onward agent join $url --wait 60
    onward agent &
    wget -q -O - --post-data= $url/boot/v1/report/$serial
fi
# Only the BMC switches the machine off.
while true; do sleep 60; done
"#;

const SITE: &str = "kind: address_plan
index_offset: 3
machines_per_rack_max: 28
addresses_per_machine: 1
machines: {cidr: 10.72.8.0/21, range_bits: 8, mask_bits: 24, gateway_offset: 254}
---
kind: boot_template
name: start
makes: ipxe
body: |
  #!ipxe
  kernel {{ asset('test') }}/vmlinuz console=ttyS0 quiet url={{ base_url }} serial={{ serial | urlencode }}
  initrd {{ asset('test') }}/initrd
  boot
---
kind: boot_template
name: wipe
makes: ipxe
selector: state=retiring
priority: 10
body: |
  #!ipxe
  kernel {{ asset('test') }}/vmlinuz console=ttyS0 quiet url={{ base_url }} serial={{ serial | urlencode }} wipe=yes
  initrd {{ asset('test') }}/initrd
  boot
";

/// The script through which the BMC starts and stops the emulator. The lock delays a start until the last run has exited.
const CHASSIS: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
how=$1; shift
while [ $# -gt 0 ]; do
    case "$how $1 $2" in
        'set power 1') flock --no-fork lock sh ./machine >>console 2>&1 </dev/null & echo $! >pid;;
        'set power 0') [ ! -e pid ] || { kill "$(cat pid)"; rm pid; };;
    esac
    case $how in
        get) echo "$1:$(cat "$1" 2>/dev/null || echo 0)"; shift;;
        set) echo "$2" >"$1"; shift 2;;
    esac
done
"#;

/// The emulated machine. Dropping it cuts its power.
struct Guest<'a>(&'a Site);

impl Guest<'_> {
    fn json(&self, line: &str) -> Value {
        let output = self.0.onward(1, &words(&format!("{line} -o json")));
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// The machine's entry in `onward node list`; null if there is none.
    fn node(&self) -> Value {
        let list = self.json("node list");
        let mut nodes = list["nodes"].as_array().into_iter().flatten();
        let node = nodes.find(|node| node["agent"]["machine"] == "VM 1");
        node.cloned().unwrap_or_default()
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.dir.path().join(name)).unwrap_or_default()
    }

    fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        let started = Instant::now();
        while !condition() {
            assert!(started.elapsed() < STAGE_TIMEOUT, "timed out until {what}");
            std::thread::sleep(Duration::from_millis(500));
        }
        eprintln!("{what} after {:.0?}", started.elapsed());
    }
}

impl Drop for Guest<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let events = self.0.onward(1, &["event", "list", "--last", "40"]).stdout;
            eprintln!(
                "{}",
                String::from_utf8_lossy(&[self.read("console"), events].concat())
            );
        }
        let chassis = self.0.dir.path().join("chassis");
        let _ = Command::new(chassis).args(["set", "power", "0"]).status();
    }
}

/// Runs a shell script that must succeed, and returns its output.
fn shell(dir: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).env("ONWARD", ONWARD).current_dir(dir);
    said(&run(&mut shell, ""))
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_bare_machine_runs_a_pushed_app_and_is_retired_and_wiped() {
    // The machine downloads the servers' executable into its memory.
    let stripped = tempfile::tempdir().expect("a temporary directory");
    shell(stripped.path(), "strip -o onward \"$ONWARD\"");
    let site = Site::start_with(&stripped.path().join("onward"));
    let dir = site.dir.path();
    let ok = |line: &str| site.ok(1, &words(line));
    let inside = format!("ip netns exec {}-1 env no_proxy='*'", site.name);

    let kernel = test_kernel();
    shell(
        dir,
        "mkdir root; cp --parents -L $(ldd \"$ONWARD\" | grep -o '/[^ ]*') root",
    );
    shell(dir, &format!("truncate -s {DISK_BYTES} disk; mkfs.ext4 -q disk"));
    let initrd = initrd(dir, &kernel.join("modules"), INIT);
    // The default CPU model lacks x86-64-v2, which Onward requires.
    let machine = format!(
        "exec timeout 900 qemu-system-x86_64 -accel tcg -cpu Nehalem -m 1024 -nodefaults \
         -display none -vga std -serial stdio \
         -smbios 'type=1,serial=VM 1' -netdev tap,id=net,ifname=machine,script=no,downscript=no \
         -device virtio-net-pci,netdev=net,mac={MAC},bootindex=1 \
         -drive if=none,id=disk,format=raw,file=disk -device nvme,drive=disk,serial=1"
    );
    for (name, text) in [
        ("machine", &*machine),
        ("site.yaml", SITE),
        ("account", "me:to@ken"),
    ] {
        fs::write(dir.join(name), text).expect("writable");
    }
    ok(&format!(
        "asset put test 1 {}/vmlinuz {}",
        kernel.display(),
        initrd.display()
    ));
    ok(&format!(
        "apply -f {}/site.yaml -f examples/agents/cloud-init.yaml --yes",
        dir.display()
    ));
    ok("secret rotate-key");
    ok(&format!("secret put bmc --file {}/account", dir.display()));
    ok("settings set apps.run_on_servers=false");
    let flags = format!(
        "--name vm-1 --rack 1 --role worker -l agent=true --mac {MAC} --bmc-kind ipmi --bmc-address {BMC}"
    );
    site.ok(1, &[vec!["machine", "register", "VM 1"], words(&flags)].concat());
    let guest = Guest(&site);
    let _bmc = ipmi::start(dir, BMC, CHASSIS, Some(&format!("{}-0", site.name)));

    ok("boot announce vm-1");
    ok("machine power on vm-1 --boot pxe");
    guest.wait_until("the machine has joined", || {
        guest.node()["offer"].is_object() && guest.json("machine get vm-1")["state"] == "healthy"
    });
    let node = guest.node();
    assert_eq!(node["agent"]["name"], "vm-1");
    assert_eq!(node["labels"]["rack"], "1");
    let id = &node["node"];

    let clone = Clone::new();
    clone.git("rm -q app.py");
    clone.write("Procfile", "web: exec busybox httpd -f -p $HOST:$PORT\n");
    clone.write("page.txt", PAGE);
    clone.commit("two");
    shell(
        clone.path(),
        &format!("{inside} git push http://{SERVER}:7400/git/hello.git main"),
    );
    let get = format!(
        "{inside} curl -s -m 10 -H 'Host: hello.apps.onward.internal' http://127.0.0.1:7480/page.txt || true"
    );
    guest.wait_until("the app responds", || shell(dir, &get) == PAGE);
    let instances = guest.json("app instances hello");
    let mut items = instances["items"].as_array().expect("instances").iter();
    assert!(items.all(|instance| instance["node"] == *id), "{instances:#}");
    guest.wait_until("the app is on the disk", || {
        memchr::memmem::find(&guest.read("disk"), PAGE.as_bytes()).is_some()
    });

    ok("settings set apps.run_on_servers=true");
    let revision = guest.json("cluster status")["applied"].clone();
    ok("machine retire vm-1 --wipe --yes");
    guest.wait_until("the machine is retired and off", || {
        guest.json("machine get vm-1")["state"] == "retired" && guest.read("power") == b"0\n"
    });
    assert_order(
        &guest.json(&format!("event list --after {revision}")),
        &[
            json!({"event": "node_drained", "node": id}),
            json!({"area": "rollouts", "event": "ended"}),
            json!({"event": "agent", "step": "removed", "node": id}),
            json!({"area": "power", "event": "reported"}),
        ],
    );
    assert!(guest.node().is_null());
    assert_eq!(shell(dir, &get), PAGE);
    assert!(guest.read("disk") == vec![0; DISK_BYTES], "the disk is not wiped");
}
