#!/bin/bash
# Runs in the emulated machine of systemd.rs. Any command that fails ends the test.

exec >/dev/console 2>&1
trap 'systemctl poweroff -ff' EXIT
set -eux
export HOME=/root ONWARD_SERVER=unix:/var/lib/onward/onward.sock

limit_is_in_force() {
    [ "$(cat /sys/fs/cgroup/system.slice/onward.service/onward-*-red/pids.max)" = 40 ]
}

/busybox insmod /quota_tree.ko*
/busybox insmod /quota_v2.ko*
mount --mkdir -o usrquota /dev/nvme0n2 /var/lib/onward-apps
systemd-sysusers
onward init --address 127.0.0.1 --cluster north --data-dir /var/lib/onward --config /etc/onward.toml >/dev/null
chown -R onward: /var/lib/onward
chmod 644 /etc/onward.toml
systemctl start onward
until onward team create red --processes 40 --memory 100 --cpus 0.9; do sleep 1; done
onward team assign red app/web file/web
onward app set web --archive web --memory 100 --run 'exec python3 app.py'
onward deploy web --from /source | cat
limit_is_in_force
[ "$(cat /sys/fs/cgroup/system.slice/onward.service/onward-*-red/cpu.max)" = '90000 100000' ]
[ "$(onward exec web -- id -un </dev/null)" = onward-red ]

# The server may hold a service address, but apps do not get CAP_NET_ADMIN (bit 12) or CAP_NET_RAW (bit 13).
onward network address set 127.0.0.99 --mode routed --service api
capabilities=$(onward exec web -- sed -n 's/^CapPrm:\t//p' /proc/self/status </dev/null)
[ $((0x$capabilities >> 12 & 3)) = 0 ]

onward exec web -- python3 -c "b'x' * (300 << 20)" </dev/null && exit
onward exec web -- sh -c 'seq 60 | while read -r _; do sleep 5 & done' </dev/null && exit
until onward status 2>&1 | grep 'quota .memory' && onward status 2>&1 | grep 'quota .processes'; do sleep 1; done

# The replica outlives a restart and a crash, and gets its limits back.
replica=$(head -n 1 /sys/fs/cgroup/system.slice/onward.service/onward-*-red/cgroup.procs)
systemctl restart onward
until limit_is_in_force; do sleep 1; done
systemctl kill --signal KILL --kill-whom main onward
until [ "$(systemctl show onward --property NRestarts --value)" = 1 ] && systemctl is-active onward; do sleep 1; done
until limit_is_in_force; do sleep 1; done
systemctl daemon-reload
limit_is_in_force
grep -x "$replica" /sys/fs/cgroup/system.slice/onward.service/onward-*-red/cgroup.procs

# With CAP_SYS_ADMIN (bit 21), which apps do not get, the kernel refuses one allocation beyond the disk quota.
allocate() { onward exec web -- sh -c "touch \$DATA_DIR/kept; fallocate -l 100M \$DATA_DIR/large" </dev/null; }
onward team set red --disk 20
onward node disks | grep kernel && exit
mkdir /etc/systemd/system/onward.service.d
printf '%s\n' '[Service]' {AmbientCapabilities,CapabilityBoundingSet}=CAP_SYS_ADMIN >/etc/systemd/system/onward.service.d/quota.conf
systemctl daemon-reload
systemctl restart onward
until onward node disks | grep kernel; do sleep 1; done
capabilities=$(onward exec web -- sed -n 's/^CapPrm:\t//p' /proc/self/status </dev/null)
[ $((0x$capabilities >> 21 & 1)) = 0 ]
allocate 2>&1 | grep -i 'disk quota'
[ "$(du -m /var/lib/onward-apps/web/large | cut -f 1)" -le 41 ]
onward run web -- sh -c "rm \$DATA_DIR/large" </dev/null
onward team set red --unset disk
while onward node disks | grep kernel; do sleep 1; done
until allocate; do sleep 1; done
echo "ALL CHECKS" PASSED
