//! Ignition encrypts a disk of an emulated machine, and a stock dracut initramfs unlocks it on later boots.

use super::{shell, within};
use crate::support::command::words;
use crate::support::site::Site;
use std::fs;
use std::path::Path;

const MAC: &str = "52:54:00:00:00:01";
const UUID: &str = "0a1b2c3d-0000-4000-8000-000000000001";

/// The service that runs after the initramfs. It prints the disk's first line, which it writes on the first boot.
const CHECK: &str = r#"#!/bin/sh
exec >/dev/console 2>&1
! grep -q firstboot /proc/cmdline || echo confidential | dd of=/dev/mapper/data conv=fsync
echo "the disk contains $(head -n 1 /dev/mapper/data)"
systemctl poweroff -ff
"#;

/// An Ignition configuration around the manual's `clevis` entry.
fn template() -> String {
    let manual = fs::read_to_string("docs/guides/disk-encryption.md").expect("readable");
    let (_, rest) = manual.split_once("```text\n").expect("the manual has the entry");
    let (clevis, _) = rest.split_once("```").expect("the block ends");
    let device = r#""name": "data", "device": "/dev/vda", "options": ["--pbkdf", "pbkdf2"]"#;
    format!(
        r#"{{"ignition": {{"version": "3.3.0"}}, "storage": {{"luks": [{{ {device}, "uuid": "{UUID}", {clevis} }}] }} }}"#
    )
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn ignition_binds_a_disk_and_dracut_unlocks_it() {
    let mut site = Site::start();
    let dir = &site.dir.path().to_owned();
    let system = shell(Path::new("."), "scripts/install-test-debian dracut");
    fs::write(dir.join("check"), CHECK).expect("writable");
    fs::write(dir.join("ignition"), template()).expect("writable");
    shell(
        dir,
        &format!(
            "cp -a {} root; install check root/check
             printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/check\n' >root/etc/systemd/system/check.service
             mkfs.ext4 -q -d root system 3G; truncate -s 32M disk",
            system.trim()
        ),
    );
    for line in [
        "secret rotate-key",
        "network set lab 10.72.9.0/24 --gateway 10.72.9.254 --reserved 10.72.9.100-10.72.9.253",
        &format!("machine register VM1 --rack 1 --role worker --interface eth0={MAC},lab"),
        &format!(
            "boot template set disks --type ignition -l role=worker -f {}/ignition",
            dir.display()
        ),
    ] {
        site.ok(1, &words(line));
    }

    let bridge = format!("{}-0", site.name);
    let boot = |arguments: &str| {
        let machine = format!(
            "timeout 600 qemu-system-x86_64 -accel tcg -cpu max -m 1500 -nodefaults -display none -no-reboot -serial stdio \
             -kernel root/vmlinuz -initrd root/initramfs -append 'console=ttyS0 panic=1 root=/dev/nvme0n1 rw ip=dhcp \
             rd.neednet=1 rd.shell=0 rd.emergency=poweroff systemd.journald.forward_to_console=1 \
             systemd.unit=check.service {arguments}' \
             -netdev tap,id=net,ifname=machine,script=no,downscript=no -device virtio-net-pci,netdev=net,mac={MAC} \
             -drive if=none,id=system,format=raw,file=system -device nvme,drive=system,serial=1 \
             -drive if=virtio,format=raw,file=disk -device virtio-rng-pci || true"
        );
        let console = within(&bridge, || shell(dir, &machine));
        assert!(console.contains("the disk contains confidential"), "{console}");
    };
    boot(
        "ignition.firstboot ignition.platform.id=metal ignition.config.url=http://10.72.9.241:7400/boot/v1/ignition/VM1",
    );
    let disk = fs::read(dir.join("disk")).expect("readable");
    assert_eq!(memchr::memmem::find(&disk, b"confidential"), None);

    site.servers.remove(0).kill();
    boot(&format!("rd.luks.name={UUID}=data"));
}
