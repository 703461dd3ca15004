//! From bare metal to a machine that reports for work: firmware, addresses, loaders, a kernel and its documents, on an emulated
//! machine in a network of its own, with three servers of which the leader dies.

use crate::support::command::status_text;
use crate::support::ipmi;
use crate::support::site::{OUTSIDE as CONTROLLER, Site};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const MAC: &str = "52:54:00:00:00:01";
/// The machine's init script: it fetches its documents, reports that it is up, and ends.
const INIT: &str = "#!/bin/busybox sh
busybox mkdir -p /proc /dev /etc
busybox mount -t proc proc /proc
busybox mount -t devtmpfs dev /dev
for module in virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci failover net_failover virtio_net; do
    busybox insmod /modules/$module.ko
done
busybox ip link set eth0 up
busybox udhcpc -i eth0 -n -q -t 20 -s /lease
for word in $(busybox cat /proc/cmdline); do
    case $word in onward=*) url=${word#onward=};; serial=*) serial=${word#serial=};; esac
done
busybox wget -q -O - $url/boot/v1/cloud-init/$serial/user-data
busybox wget -q -O - --post-data= $url/boot/v1/report/$serial
busybox poweroff -f
";
const LEASE: &str = "#!/bin/busybox sh
[ \"$1\" != bound ] || busybox ip address add $ip/$mask dev $interface
";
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
  set files {{ asset('test') }}
  kernel ${files}/vmlinuz initrd=initrd console=ttyS0 panic=1 onward={{ base_url }} serial={{ serial | urlencode }}
  initrd --name initrd ${files}/initrd
  boot
---
kind: boot_template
name: settings
makes: user-data
body: |
  #cloud-config
  # settings of {{ serial }}
";

/// The script that acts as the power button: `machine` is the command that runs the machine until it ends.
const CHASSIS: &str = "#!/bin/sh
cd \"$(dirname \"$0\")\"
how=$1; shift
while [ $# -gt 0 ]; do
    case $how in
        get) echo \"$1:$(cat \"$1\" 2>/dev/null || echo 0)\"; shift;;
        set) echo \"$2\" >\"$1\"; [ \"$1 $2\" != 'power 1' ] || (sh ./machine; echo 0 >power) >/dev/null 2>&1 & shift 2;;
    esac
done
";

impl Site {
    /// Makes the emulated machine one with this hardware; its controller switches it.
    fn build(&self, hardware: &str) {
        let console = self.dir.path().join("console");
        let machine = format!(
            "exec timeout 150 qemu-system-x86_64 -accel tcg -m 512 -nodefaults -display none -no-reboot -serial 'file:{}' -smbios \
             'type=1,serial=VM 1' -netdev tap,id=net,ifname=machine,script=no,downscript=no {hardware}",
            console.display()
        );
        fs::write(self.dir.path().join("machine"), machine).expect("writable");
        let _ = fs::remove_file(console);
    }

    /// Waits until the machine has reported for work, and returns what its console showed.
    fn reported(&self, id: u64) -> String {
        let shown = || {
            String::from_utf8_lossy(&fs::read(self.dir.path().join("console")).unwrap_or_default())
                .into_owned()
        };
        let began = Instant::now();
        loop {
            let machine = self.ok(id, &["machine", "get", "VM 1", "-o", "json"]);
            let machine: serde_json::Value = serde_json::from_str(&machine).expect("JSON");
            let off = fs::read_to_string(self.dir.path().join("power")).is_ok_and(|on| on == "0\n");
            if off && machine["state"] == "healthy" && machine["progress"]["stage"] == "ready" {
                assert_eq!(machine["progress"]["address"], machine["addresses"][0]["ip"]);
                return shown();
            }
            let last: Vec<String> = shown().lines().rev().take(30).map(str::to_owned).collect();
            assert!(
                began.elapsed() < Duration::from_secs(170),
                "{machine:#}\n{last:#?}"
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

/// The directory with the machine's `vmlinuz` and `modules`.
pub fn test_kernel() -> PathBuf {
    let kernel = Command::new("scripts/install-test-kernel")
        .output()
        .expect("it runs");
    PathBuf::from(String::from_utf8(kernel.stdout).expect("a path").trim())
}

/// Packs the machine's initial file system, including any files that are already in `folder/root`.
pub fn initrd(folder: &Path, modules: &Path, init: &str) -> PathBuf {
    let root = folder.join("root");
    fs::create_dir_all(root.join("bin")).expect("a folder");
    let busybox = ["/bin/busybox", "/usr/bin/busybox"].map(PathBuf::from);
    let busybox = busybox
        .iter()
        .find(|path| path.exists())
        .expect("busybox-static is installed");
    fs::copy(busybox, root.join("bin/busybox")).expect("copies");
    for (name, text) in [("init", init), ("lease", LEASE)] {
        fs::write(root.join(name), text).expect("writable");
        let all = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        fs::set_permissions(root.join(name), all).expect("allowed");
    }
    let made = Command::new("sh")
        .args([
            "-c",
            "cp -r \"$1\" modules && find . | cpio --quiet -o -H newc >../initrd",
            "sh",
        ])
        .arg(modules)
        .current_dir(&root)
        .status();
    assert!(made.expect("sh runs").success());
    folder.join("initrd")
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_bare_machine_is_switched_on_and_reports_for_work() {
    let kernel = test_kernel();
    let mut site = Site::start();
    let dir = site.dir.path().to_owned();
    fs::write(dir.join("site.yaml"), SITE).expect("writable");
    fs::write(dir.join("account"), "me:to@ken").expect("writable");
    let path = |path: &Path| path.to_str().expect("UTF-8").to_owned();
    let initrd = path(&initrd(&dir, &kernel.join("modules"), INIT));
    let vmlinuz = path(&kernel.join("vmlinuz"));
    site.ok(1, &["asset", "put", "test", "1", &vmlinuz, &initrd]);
    site.ok(
        1,
        &["file", "put", "boot/ipxe-x86_64.efi", "/usr/lib/ipxe/ipxe.efi"],
    );
    site.ok(1, &["apply", "-f", &path(&dir.join("site.yaml")), "--yes"]);
    site.ok(1, &["secret", "rotate-key"]);
    site.ok(
        1,
        &["secret", "put", "bmc", "--file", &path(&dir.join("account"))],
    );
    let bmc = ["--bmc-kind", "IPMI-2.0", "--bmc-address", CONTROLLER];
    let machine = [
        "machine", "register", "VM 1", "--rack", "1", "--role", "boot", "--mac", MAC,
    ];
    site.ok(1, &[&machine[..], &bmc].concat());
    let network = format!("{}-0", site.name);
    let _controller = ipmi::start(&dir, CONTROLLER, CHASSIS, Some(&network));

    let firmware = "/usr/share/OVMF/OVMF_";
    let uefi = |knobs: &[&str]| {
        // The firmware's variables, kept across boots.
        let kept = dir.join("variables");
        fs::copy(format!("{firmware}VARS_4M.fd"), &kept).expect("ovmf is installed");
        // The firmware would try these boot methods first, for minutes.
        let knobs = knobs
            .iter()
            .map(|name| format!("-fw_cfg name=opt/org.tianocore/{name},string=n "));
        format!(
            "-machine q35 -drive if=pflash,format=raw,readonly=on,file={firmware}CODE_4M.fd -drive \
             if=pflash,format=raw,file={} -device virtio-net-pci,netdev=net,mac={MAC},bootindex=1,romfile= -device \
             virtio-rng-pci {}",
            kept.display(),
            knobs.collect::<String>()
        )
    };

    // The leader dies when the machine is to be switched on.
    let leader: serde_json::Value = serde_json::from_str(&status_text(
        &site.onward(1, &["cluster", "status", "-o", "json"]),
    ))
    .expect("JSON");
    let leader = leader["leader"].as_u64().expect("there is one");
    let other = if leader == 1 { 2 } else { 1 };
    site.build(&uefi(&["IPv6PXESupport", "IPv6Support", "IPv4PXESupport"]));
    let place = usize::try_from(leader - 1).expect("a small number");
    site.servers.remove(place).kill();
    site.ok(
        other,
        &["machine", "power", "on", "VM 1", "--reason", "it is new"],
    );
    let console = site.reported(other);
    assert!(console.contains("settings of VM 1"), "{console}");

    // The same by PXE with its loader over TFTP, and with a BIOS, as updates do it.
    let bios = format!("-machine pc -vga std -device virtio-net-pci,netdev=net,mac={MAC},bootindex=1");
    // A network card without a boot ROM boots from a stick.
    let stick = format!(
        "-machine pc -vga std -device virtio-net-pci,netdev=net,mac={MAC},romfile= -kernel /usr/lib/ipxe/ipxe.lkrn"
    );
    for hardware in [uefi(&["IPv6PXESupport", "IPv6Support"]), bios, stick] {
        site.build(&hardware);
        let update = site.ok(other, &["machine", "update", "VM 1", "--yes", "-o", "json"]);
        assert!(update.contains("\"state\": \"done\""), "{update}");
        let console = site.reported(other);
        assert!(console.contains("settings of VM 1"), "{console}");
    }
    let logs = (1..4).map(|id| fs::read_to_string(site.folder(id).join("log")).expect("a log"));
    assert!(logs.collect::<String>().contains("TFTP: file sent"), "{console}");
}
