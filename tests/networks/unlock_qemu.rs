//! An emulated machine unlocks its disk with Clevis while a server is down.

use super::clevis::FORMAT;
use super::{shell, within};
use crate::netboot::{initrd, test_kernel};
use crate::support::command::words;
use crate::support::site::Site;
use std::fs;

const MAC: &str = "52:54:00:00:00:01";

/// On its first boot, the machine binds the disk and writes a file. Later, it prints the file.
const INIT: &str = r#"#!/bin/busybox sh
/bin/busybox mkdir -p /proc /sys /dev /tmp /run/cryptsetup
/bin/busybox --install -s /bin
export PATH=/usr/bin:/bin DM_DISABLE_UDEV=1
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
ln -s /proc/self/fd /dev/fd
ln -s /proc/self/fd/0 /dev/stdin
ln -s /usr/bin/bash /bin/bash
for module in virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci failover net_failover virtio_net \
    dm-mod dm-crypt ecb xts; do
    insmod /modules/$module.ko
done
ip link set eth0 up
udhcpc -i eth0 -n -q -t 20 -s /lease
disk=/dev/nvme0n1
until [ -b $disk ]; do sleep 1; done
if [ -n "$bind" ]; then
    printf initial >/passphrase
    clevis luks bind -d $disk -k /passphrase sss "$(wget -q -O - $bind)" && cryptsetup luksRemoveKey $disk /passphrase
fi
if clevis luks unlock -d $disk -n data; then
    [ -z "$bind" ] || echo confidential | dd of=/dev/mapper/data conv=fsync
    echo "the disk contains $(head -n 1 /dev/mapper/data)"
else
    echo "the disk stays locked"
fi
poweroff -f
"#;

/// Copies Clevis and the programs that it runs into `root`.
const COPY_PROGRAMS: &str = r#"mkdir root
for program in $(which bash curl jose cryptsetup sed grep sort awk mktemp pwmake) /usr/bin/clevis*; do
    install -D "$program" "root/usr/bin/${program##*/}"
    ldd "$program" 2>/dev/null | grep -o '/[^ ]*' | xargs -r cp -n --parents -L -t root
done
cp --parents -L /lib/x86_64-linux-gnu/libgcc_s.so.1 root
echo 'dictcheck = 0' | install -D /dev/stdin root/etc/security/pwquality.conf"#;

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_machine_unlocks_its_disk_until_it_is_retired() {
    let mut site = Site::start();
    let dir = &site.dir.path().to_owned();
    let kernel = test_kernel();
    shell(dir, &format!("{FORMAT}\n{COPY_PROGRAMS}"));
    initrd(dir, &kernel.join("modules"), INIT);
    fs::write(dir.join("user-data"), "{{ tang().sss }}").expect("writable");
    for line in [
        "secret rotate-key",
        "network set lab 10.72.9.0/24 --gateway 10.72.9.254 --reserved 10.72.9.100-10.72.9.253",
        &format!("machine register VM1 --rack 1 --role worker --interface eth0={MAC},lab"),
        &format!(
            "boot template set disks --type user-data -l role=worker -f {}/user-data",
            dir.display()
        ),
    ] {
        site.ok(1, &words(line));
    }

    let bridge = format!("{}-0", site.name);
    let boot = |arguments: &str, expected: &str| {
        let machine = format!(
            "timeout 400 qemu-system-x86_64 -accel tcg -m 512 -nodefaults -display none -no-reboot -serial stdio \
             -kernel {}/vmlinuz -initrd initrd -append 'console=ttyS0 quiet panic=1 {arguments}' \
             -netdev tap,id=net,ifname=machine,script=no,downscript=no -device virtio-net-pci,netdev=net,mac={MAC} \
             -drive if=none,id=disk,format=raw,file=disk -device nvme,drive=disk,serial=1 -device virtio-rng-pci",
            kernel.display()
        );
        let console = within(&bridge, || shell(dir, &machine));
        assert!(console.contains(expected), "{console}");
    };
    boot(
        "bind=http://10.72.9.241:7400/boot/v1/cloud-init/VM1/user-data",
        "the disk contains confidential",
    );
    let disk = fs::read(dir.join("disk")).expect("readable");
    assert_eq!(memchr::memmem::find(&disk, b"confidential"), None);

    site.servers.remove(0).kill();
    boot("", "the disk contains confidential");
    site.ok(2, &words("machine retire VM1 --yes"));
    boot("", "the disk stays locked");
}
