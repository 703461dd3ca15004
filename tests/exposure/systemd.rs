//! The limits of teams with cgroup v2, under the packaged systemd unit, in an emulated machine.

use crate::netboot::test_kernel;
use crate::support::ONWARD;
use crate::support::command::{run, said};
use std::process::Command;

/// Builds the disk image in the directory `$1`, from the binary `$2` and the kernel in `$3`.
const BUILD_DISK: &str = r#"set -e
root=$1/root
cp -a "$(scripts/install-test-debian)" "$root"
strip -o "$root/usr/bin/onward" "$2"
install -m 644 packaging/onward.service "$root/lib/systemd/system"
install -m 644 packaging/onward.sysusers "$root/usr/lib/sysusers.d/onward.conf"
install -D tests/running/app.py "$root/source/app.py"
install tests/exposure/systemd.sh "$root/check"
cp "$3"/modules/quota_*.ko* /bin/busybox "$root"
mkfs.ext4 -q -O quota "$1/data" 2G
echo 127.0.0.1 localhost >"$root/etc/hosts"
printf '[Unit]\nWants=dbus.socket\n[Service]\nExecStart=/check\n' >"$root/etc/systemd/system/check.service"
mkfs.ext4 -q -d "$root" "$1/disk" 6G
"#;

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn the_packaged_unit_limits_teams_across_restarts() {
    let dir = tempfile::tempdir().expect("a directory");
    said(&run(
        Command::new("sh")
            .args(["-c", BUILD_DISK, "sh"])
            .arg(dir.path())
            .arg(ONWARD)
            .arg(test_kernel()),
        "",
    ));
    let machine = Command::new("timeout")
        .args("600 qemu-system-x86_64 -m 1500 -cpu max -nographic -nic none -no-reboot".split(' '))
        .arg("-kernel")
        .arg(test_kernel().join("vmlinuz"))
        .args([
            "-append",
            "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 systemd.unit=check.service",
        ])
        .args([
            "-drive",
            "file=disk,format=raw,if=none,id=disk,cache=unsafe",
            "-device",
            "nvme,serial=1",
            "-device",
            "nvme-ns,drive=disk,nsid=1",
            "-drive",
            "file=data,format=raw,if=none,id=data,cache=unsafe",
            "-device",
            "nvme-ns,drive=data,nsid=2",
        ])
        .current_dir(dir.path())
        .output();
    let machine = machine.expect("QEMU runs");
    let console = String::from_utf8_lossy(&machine.stdout);
    assert!(
        console.contains("ALL CHECKS PASSED"),
        "{console}{}",
        String::from_utf8_lossy(&machine.stderr)
    );
}
