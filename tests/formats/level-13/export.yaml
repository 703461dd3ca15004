# 388 objects at revision 734
---
kind: settings
alarms:
  delay_s: 3600
apps:
  lost_after_s: 3
  pids_max: 2048
dhcp:
  lease_s: 7200
dns:
  transfers:
  - 10.0.0.53
ingress:
  route_domains:
  - shop.example
upgrade:
  feature_level: 13
---
kind: address_plan
index_offset: 3
machines_per_rack_max: 40
addresses_per_machine: 1
machines:
  cidr: 10.72.0.0/20
  offset: 0
  range_bits: 6
  mask_bits: 26
  gateway_offset: 1
bmcs:
  cidr: 10.72.16.0/20
  offset: 0
  range_bits: 6
  mask_bits: 26
  gateway_offset: 1
---
kind: network
name: lab
cidr: 10.120.0.0/24
gateway: 10.120.0.1
vlan: 20
shared_network: floor
pools:
- 10.120.0.200-10.120.0.250
reserved:
- 10.120.0.2-10.120.0.9
lease_s: 3600
options:
  domain-name-servers: 10.120.0.2
---
kind: network
name: lab6
cidr: 2001:db8:20::/64
---
kind: machine
serial: 08Z2106
rack: 4
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:27:00:01
- 02:4f:04:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 08Z2PG9
rack: 3
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:16:00:01
- 02:4f:03:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 09G47F0
rack: 5
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:10:00:01
- 02:4f:05:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0CRD2PF
rack: 3
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:10:00:01
- 02:4f:03:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0F70FBM
rack: 3
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:22:00:01
- 02:4f:03:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0HYPXK4
rack: 0
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:12:00:01
- 02:4f:00:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0JCTXQK
rack: 4
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:21:00:01
- 02:4f:04:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0MDY2Y4
rack: 3
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:28:00:01
- 02:4f:03:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0TBR4NP
rack: 2
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0a:00:01
- 02:4f:02:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0VQC6CW
rack: 7
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0b:00:01
- 02:4f:07:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0WV7LJJ
rack: 4
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:29:00:01
- 02:4f:04:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0ZK6YNJ
rack: 6
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:1d:00:01
- 02:4f:06:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 0ZZ71ZY
rack: 1
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:26:00:01
- 02:4f:01:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 16NQLWL
rack: 7
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:22:00:01
- 02:4f:07:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 17VRRVW
rack: 7
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0c:00:01
- 02:4f:07:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1CBDF77
rack: 1
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:24:00:01
- 02:4f:01:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1DSSK38
rack: 1
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:1d:00:01
- 02:4f:01:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1DVZTKX
rack: 4
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0d:00:01
- 02:4f:04:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1DYWL40
rack: 2
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0c:00:01
- 02:4f:02:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1GQ5KM3
rack: 1
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:1e:00:01
- 02:4f:01:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1Q05DDK
rack: 5
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:26:00:01
- 02:4f:05:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1QLWV8H
rack: 5
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:05:00:01
- 02:4f:05:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1S43GJY
rack: 6
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: b
macs:
- 02:4f:06:03:00:01
- 02:4f:06:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 1XR6FY1
rack: 6
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:19:00:01
- 02:4f:06:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 202HKBC
rack: 4
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: b
macs:
- 02:4f:04:03:00:01
- 02:4f:04:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 28J109H
rack: 7
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:23:00:01
- 02:4f:07:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2B20Z55
rack: 0
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:04:00:01
- 02:4f:00:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2CH8HG7
rack: 7
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:11:00:01
- 02:4f:07:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2D97RL8
rack: 0
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:15:00:01
- 02:4f:00:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2FVCS86
rack: 5
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:09:00:01
- 02:4f:05:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2HML3YJ
rack: 6
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:22:00:01
- 02:4f:06:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2KTSC7P
rack: 0
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:29:00:01
- 02:4f:00:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2KXFPG1
rack: 1
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: a
macs:
- 02:4f:01:03:00:01
- 02:4f:01:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2PF382Z
rack: 6
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:13:00:01
- 02:4f:06:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2SBPLGF
rack: 1
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:1f:00:01
- 02:4f:01:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2W3TPRF
rack: 4
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:24:00:01
- 02:4f:04:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2W72LZY
rack: 4
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:08:00:01
- 02:4f:04:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 2WSPH9P
rack: 5
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:1b:00:01
- 02:4f:05:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 37MGRRQ
rack: 6
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0e:00:01
- 02:4f:06:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3DV10JD
rack: 6
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:08:00:01
- 02:4f:06:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3GB9W35
rack: 0
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0f:00:01
- 02:4f:00:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3NMS70L
rack: 0
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:23:00:01
- 02:4f:00:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3P5568R
rack: 7
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:13:00:01
- 02:4f:07:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3WB3TPD
rack: 1
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:09:00:01
- 02:4f:01:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 3WJ9Z80
rack: 4
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:18:00:01
- 02:4f:04:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 41D6PJ7
rack: 4
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:26:00:01
- 02:4f:04:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 41T7L11
rack: 5
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:17:00:01
- 02:4f:05:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 41Z4KXY
rack: 5
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:24:00:01
- 02:4f:05:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 42319N6
rack: 2
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0b:00:01
- 02:4f:02:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 43DG1HR
rack: 7
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:27:00:01
- 02:4f:07:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 44MGY7H
rack: 6
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:17:00:01
- 02:4f:06:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4C02F30
rack: 7
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0d:00:01
- 02:4f:07:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4H329VX
rack: 4
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:04:00:01
- 02:4f:04:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4LZTJ7H
rack: 4
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:2a:00:01
- 02:4f:04:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4M3Q04G
rack: 5
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0a:00:01
- 02:4f:05:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4RNRL6N
rack: 2
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:22:00:01
- 02:4f:02:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4TQZG6Q
rack: 7
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:15:00:01
- 02:4f:07:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4VW32V2
rack: 5
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:1f:00:01
- 02:4f:05:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4WH041N
rack: 5
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0b:00:01
- 02:4f:05:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4XGG5XD
rack: 6
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:1a:00:01
- 02:4f:06:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 4Z4S634
rack: 4
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:1a:00:01
- 02:4f:04:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 57BJTYK
rack: 3
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:1f:00:01
- 02:4f:03:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 57H0MMQ
rack: 6
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:06:00:01
- 02:4f:06:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 5V40K1B
rack: 1
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:21:00:01
- 02:4f:01:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 5V4TTX2
rack: 3
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:23:00:01
- 02:4f:03:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 5VB7RVQ
rack: 7
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:16:00:01
- 02:4f:07:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 5VNW8VP
rack: 3
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:14:00:01
- 02:4f:03:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 5YQ8LLP
rack: 3
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:06:00:01
- 02:4f:03:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 61D59CY
rack: 3
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0f:00:01
- 02:4f:03:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 61W5N13
rack: 2
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:25:00:01
- 02:4f:02:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 64J15MM
rack: 5
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:1c:00:01
- 02:4f:05:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 64Q0G43
rack: 1
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:14:00:01
- 02:4f:01:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 66WM548
rack: 0
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0a:00:01
- 02:4f:00:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 6824N9V
rack: 5
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:28:00:01
- 02:4f:05:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 690P9LF
rack: 2
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:08:00:01
- 02:4f:02:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 6KGJ7V6
rack: 0
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:21:00:01
- 02:4f:00:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 6LTXPJ1
rack: 2
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:14:00:01
- 02:4f:02:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 6MCD9SH
rack: 1
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0c:00:01
- 02:4f:01:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 6SLFV9N
rack: 2
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0d:00:01
- 02:4f:02:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 74D8BFC
rack: 4
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:1b:00:01
- 02:4f:04:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 77FKRP9
rack: 5
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:25:00:01
- 02:4f:05:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7HWMRVH
rack: 3
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0d:00:01
- 02:4f:03:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7JSY75K
rack: 4
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:1f:00:01
- 02:4f:04:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7KPDX8R
rack: 7
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:21:00:01
- 02:4f:07:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7L3DJQ1
rack: 2
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:28:00:01
- 02:4f:02:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7P6C0YC
rack: 0
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:08:00:01
- 02:4f:00:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7QSMHQ7
rack: 2
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:06:00:01
- 02:4f:02:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7SXFZJV
rack: 0
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:27:00:01
- 02:4f:00:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7VH3VSC
rack: 0
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:14:00:01
- 02:4f:00:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 7XGQJHD
rack: 0
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0c:00:01
- 02:4f:00:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 82NMVKK
rack: 6
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0a:00:01
- 02:4f:06:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 839PHL9
rack: 2
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:1f:00:01
- 02:4f:02:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 84432DV
rack: 6
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:27:00:01
- 02:4f:06:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 85FCMP7
rack: 4
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:20:00:01
- 02:4f:04:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 85MNTB9
rack: 6
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:14:00:01
- 02:4f:06:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 85QJ2SJ
rack: 0
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:1e:00:01
- 02:4f:00:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 889Z7D0
rack: 1
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:18:00:01
- 02:4f:01:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 89354KK
rack: 4
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0f:00:01
- 02:4f:04:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8GYYMBF
rack: 1
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:04:00:01
- 02:4f:01:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8H2ZS19
rack: 0
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:19:00:01
- 02:4f:00:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8M4R52V
rack: 7
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:24:00:01
- 02:4f:07:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8NXHM7K
rack: 6
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:24:00:01
- 02:4f:06:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8T9H7KH
rack: 1
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0b:00:01
- 02:4f:01:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 8YGN97R
rack: 1
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:28:00:01
- 02:4f:01:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 952R3XC
rack: 4
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:06:00:01
- 02:4f:04:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 96XH0B4
rack: 4
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:23:00:01
- 02:4f:04:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 97TLF5N
rack: 2
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:13:00:01
- 02:4f:02:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9FHYNG2
rack: 7
index: 30
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:1e:00:01
- 02:4f:07:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9H6GB4F
rack: 1
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:22:00:01
- 02:4f:01:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9KW3J1L
rack: 7
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: b
macs:
- 02:4f:07:03:00:01
- 02:4f:07:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9LRBQXJ
rack: 2
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:17:00:01
- 02:4f:02:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9PWR91N
rack: 0
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:18:00:01
- 02:4f:00:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9SN1CK0
rack: 1
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0a:00:01
- 02:4f:01:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: 9TDW2WG
rack: 1
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:13:00:01
- 02:4f:01:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B0R7430
rack: 1
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:10:00:01
- 02:4f:01:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B16Q733
rack: 7
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:26:00:01
- 02:4f:07:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B5F87MC
rack: 2
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:26:00:01
- 02:4f:02:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B75JL5N
rack: 3
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:15:00:01
- 02:4f:03:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B8CGSLH
rack: 2
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:1e:00:01
- 02:4f:02:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: B8JJTTT
rack: 7
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:29:00:01
- 02:4f:07:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: BD02FRL
rack: 3
index: 30
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:1e:00:01
- 02:4f:03:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: BDLCX6Y
rack: 3
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:05:00:01
- 02:4f:03:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: BF2F914
rack: 3
index: 26
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:1a:00:01
- 02:4f:03:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: BQ02SGC
rack: 5
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0e:00:01
- 02:4f:05:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: BX7CHZ2
rack: 7
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:14:00:01
- 02:4f:07:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: C4F5LPV
rack: 7
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:06:00:01
- 02:4f:07:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: C76V2RF
rack: 1
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:17:00:01
- 02:4f:01:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: C851QDJ
rack: 7
index: 27
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:1b:00:01
- 02:4f:07:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CC55MCD
rack: 0
index: 5
role: worker
labels:
  door: keeper
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:05:00:01
- 02:4f:00:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CCMX37F
rack: 0
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:06:00:01
- 02:4f:00:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CDTJ3MZ
rack: 3
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:04:00:01
- 02:4f:03:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CJM1R27
rack: 3
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:13:00:01
- 02:4f:03:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CK65CQM
rack: 7
index: 28
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:1c:00:01
- 02:4f:07:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CONNECTED
rack: 90
index: 4
role: worker
macs:
- 52:54:00:aa:00:01
interfaces:
- name: eno1
  mac: 52:54:00:aa:00:01
  addresses:
  - 10.120.0.10
  - 2001:db8:20::7
---
kind: machine
serial: CPLN8DY
rack: 0
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:28:00:01
- 02:4f:00:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CSWM1SH
rack: 6
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:1b:00:01
- 02:4f:06:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: CXC179M
rack: 6
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:11:00:01
- 02:4f:06:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: D1SBWXW
rack: 1
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:15:00:01
- 02:4f:01:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: D3XWB3Y
rack: 2
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:1a:00:01
- 02:4f:02:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: D50763R
rack: 5
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:16:00:01
- 02:4f:05:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: D7DRCK0
rack: 2
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:19:00:01
- 02:4f:02:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DCHTR9B
rack: 0
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:11:00:01
- 02:4f:00:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DF2S4Z7
rack: 6
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:07:00:01
- 02:4f:06:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DMK5002
rack: 4
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:13:00:01
- 02:4f:04:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DMVW4DB
rack: 3
index: 25
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:19:00:01
- 02:4f:03:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DR48SHN
rack: 2
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:1b:00:01
- 02:4f:02:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DR9WKT2
rack: 3
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:12:00:01
- 02:4f:03:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DS81F13
rack: 3
index: 24
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:18:00:01
- 02:4f:03:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: DWKV7N7
rack: 5
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:23:00:01
- 02:4f:05:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: F1V0Y6G
rack: 5
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:14:00:01
- 02:4f:05:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: F85JG5R
rack: 6
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:26:00:01
- 02:4f:06:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: F88GTTK
rack: 2
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:04:00:01
- 02:4f:02:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: F8J07MQ
rack: 0
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0b:00:01
- 02:4f:00:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: F9M1TTV
rack: 5
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:11:00:01
- 02:4f:05:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FDP6PBC
rack: 7
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:12:00:01
- 02:4f:07:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FLMR449
rack: 7
index: 25
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:19:00:01
- 02:4f:07:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FRSGHC4
rack: 3
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:27:00:01
- 02:4f:03:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FSMLQK4
rack: 0
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:13:00:01
- 02:4f:00:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FSP6VX6
rack: 5
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: b
macs:
- 02:4f:05:03:00:01
- 02:4f:05:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FW4MDV4
rack: 5
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:27:00:01
- 02:4f:05:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: FY4BGFJ
rack: 1
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:19:00:01
- 02:4f:01:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G0W4PWL
rack: 6
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:23:00:01
- 02:4f:06:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G1396VG
rack: 7
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0e:00:01
- 02:4f:07:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G2PRZGZ
rack: 6
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:16:00:01
- 02:4f:06:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G40H362
rack: 3
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:24:00:01
- 02:4f:03:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G4RXB4M
rack: 4
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:09:00:01
- 02:4f:04:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: G7T2SNZ
rack: 5
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:21:00:01
- 02:4f:05:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GD1LBH5
rack: 6
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:05:00:01
- 02:4f:06:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GJSRK0Z
rack: 5
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:29:00:01
- 02:4f:05:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GLHJDC2
rack: 5
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:18:00:01
- 02:4f:05:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GTYZ3GJ
rack: 5
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:06:00:01
- 02:4f:05:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GV7Q28L
rack: 6
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0c:00:01
- 02:4f:06:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: GXMLR3H
rack: 0
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:17:00:01
- 02:4f:00:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: H5TV29X
rack: 4
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:16:00:01
- 02:4f:04:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: H7GKDJZ
rack: 7
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:04:00:01
- 02:4f:07:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: H8ZLYCR
rack: 3
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0a:00:01
- 02:4f:03:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: HCSPV1D
rack: 2
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:15:00:01
- 02:4f:02:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: HD4F31P
rack: 7
index: 29
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:1d:00:01
- 02:4f:07:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: HG3WPHL
rack: 0
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0d:00:01
- 02:4f:00:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: HY7K022
rack: 1
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:27:00:01
- 02:4f:01:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: J9KRJSG
rack: 4
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0e:00:01
- 02:4f:04:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JJ3ZQF9
rack: 1
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:08:00:01
- 02:4f:01:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JLB7FNZ
rack: 4
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0a:00:01
- 02:4f:04:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JMWHHJ1
rack: 2
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:07:00:01
- 02:4f:02:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JNKF3LR
rack: 3
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:20:00:01
- 02:4f:03:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JRLM64L
rack: 6
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0d:00:01
- 02:4f:06:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JSWXNF0
rack: 0
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:09:00:01
- 02:4f:00:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JTW3QJX
rack: 3
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:11:00:01
- 02:4f:03:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: JW0R4VF
rack: 5
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0f:00:01
- 02:4f:05:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: K2LVHM4
rack: 1
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:29:00:01
- 02:4f:01:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: K5FBK8H
rack: 4
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:07:00:01
- 02:4f:04:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KD85XBY
rack: 1
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:1c:00:01
- 02:4f:01:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KLCKSB8
rack: 3
index: 23
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:17:00:01
- 02:4f:03:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KMY7ZLL
rack: 6
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:10:00:01
- 02:4f:06:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KPWF7V2
rack: 5
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:2a:00:01
- 02:4f:05:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KW9RC8W
rack: 7
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:09:00:01
- 02:4f:07:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: KX81CLG
rack: 7
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:2a:00:01
- 02:4f:07:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: L5H11NY
rack: 1
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:1a:00:01
- 02:4f:01:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: LH2GQ5Z
rack: 7
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:20:00:01
- 02:4f:07:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: LV78C6Y
rack: 5
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:12:00:01
- 02:4f:05:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: LXP394S
rack: 6
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:18:00:01
- 02:4f:06:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: LXVHCG5
rack: 1
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0d:00:01
- 02:4f:01:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: M340T37
rack: 2
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:12:00:01
- 02:4f:02:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: M8VZDND
rack: 2
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0e:00:01
- 02:4f:02:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: M958RTB
rack: 4
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:1c:00:01
- 02:4f:04:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: MG235S9
rack: 1
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:2a:00:01
- 02:4f:01:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: MGWQB77
rack: 2
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:09:00:01
- 02:4f:02:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: MJ6116D
rack: 0
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:1b:00:01
- 02:4f:00:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: MKGQ23G
rack: 7
index: 23
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:17:00:01
- 02:4f:07:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: MNTG4VV
rack: 1
index: 6
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:06:00:01
- 02:4f:01:06:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N0X1M75
rack: 0
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:16:00:01
- 02:4f:00:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N1J90BH
rack: 3
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0b:00:01
- 02:4f:03:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N2RRH7K
rack: 6
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:1f:00:01
- 02:4f:06:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N3YHJLB
rack: 4
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:15:00:01
- 02:4f:04:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N5434VM
rack: 2
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:1c:00:01
- 02:4f:02:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: N8XSDMC
rack: 2
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:29:00:01
- 02:4f:02:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NJKPJ44
rack: 5
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:08:00:01
- 02:4f:05:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NKGTBJ6
rack: 1
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:11:00:01
- 02:4f:01:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NNM5PYM
rack: 5
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:1d:00:01
- 02:4f:05:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NP8Y700
rack: 3
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0e:00:01
- 02:4f:03:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NQF714Y
rack: 6
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:2a:00:01
- 02:4f:06:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: NYPG005
rack: 1
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:23:00:01
- 02:4f:01:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: P0PVG92
rack: 2
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:05:00:01
- 02:4f:02:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: P54VTBS
rack: 7
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0f:00:01
- 02:4f:07:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: P7N4G8Z
rack: 2
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: a
macs:
- 02:4f:02:03:00:01
- 02:4f:02:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PD77TVF
rack: 7
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:28:00:01
- 02:4f:07:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PFR3SLT
rack: 7
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:08:00:01
- 02:4f:07:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PFYM8T1
rack: 6
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:1e:00:01
- 02:4f:06:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PL0HYQ6
rack: 5
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:19:00:01
- 02:4f:05:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PTXTPF5
rack: 2
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:0f:00:01
- 02:4f:02:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: PVKC22P
rack: 4
index: 20
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:14:00:01
- 02:4f:04:14:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Q2RN5QC
rack: 6
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:04:00:01
- 02:4f:06:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Q3P8WB7
rack: 7
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:25:00:01
- 02:4f:07:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Q790XNL
rack: 2
index: 24
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:18:00:01
- 02:4f:02:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Q81J9CN
rack: 2
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:1d:00:01
- 02:4f:02:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Q8BS34H
rack: 3
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:21:00:01
- 02:4f:03:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QFFVXB1
rack: 2
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:24:00:01
- 02:4f:02:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QFZ89W0
rack: 4
index: 23
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:17:00:01
- 02:4f:04:17:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QFZYFS6
rack: 6
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:12:00:01
- 02:4f:06:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QJXL7Q1
rack: 7
index: 26
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:1a:00:01
- 02:4f:07:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QKN1Q61
rack: 0
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:1a:00:01
- 02:4f:00:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QRBKNN7
rack: 4
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:22:00:01
- 02:4f:04:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QT5HXKB
rack: 1
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:16:00:01
- 02:4f:01:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QWXN660
rack: 2
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:21:00:01
- 02:4f:02:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: QY8MV0Z
rack: 4
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:28:00:01
- 02:4f:04:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: R32C53J
rack: 1
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:05:00:01
- 02:4f:01:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: R46Z6WD
rack: 6
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:15:00:01
- 02:4f:06:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: R6XYK3K
rack: 4
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:04:25:00:01
- 02:4f:04:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: R8MKKDY
rack: 5
index: 19
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:13:00:01
- 02:4f:05:13:00:02
bmc:
  kind: redfish
---
kind: machine
serial: R9HSQHJ
rack: 3
index: 29
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:1d:00:01
- 02:4f:03:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: RCTSQ2D
rack: 0
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:0e:00:01
- 02:4f:00:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: RHVXB9R
rack: 2
index: 35
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:23:00:01
- 02:4f:02:23:00:02
bmc:
  kind: redfish
---
kind: machine
serial: RR8DY3C
rack: 3
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:26:00:01
- 02:4f:03:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: RW8WGS2
rack: 4
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0b:00:01
- 02:4f:04:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: RYV5SX3
rack: 7
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:07:00:01
- 02:4f:07:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: S3G15WL
rack: 4
index: 25
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:19:00:01
- 02:4f:04:19:00:02
bmc:
  kind: redfish
---
kind: machine
serial: S78LMMM
rack: 4
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:10:00:01
- 02:4f:04:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: SNB4W3K
rack: 5
index: 4
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:04:00:01
- 02:4f:05:04:00:02
bmc:
  kind: redfish
---
kind: machine
serial: SV3ZKLM
rack: 0
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:1f:00:01
- 02:4f:00:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: SW38QKC
rack: 3
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: a
macs:
- 02:4f:03:03:00:01
- 02:4f:03:03:00:02
bmc:
  kind: redfish
---
kind: machine
serial: T66V9GK
rack: 1
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0f:00:01
- 02:4f:01:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: T6G9DSS
rack: 7
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:05:00:01
- 02:4f:07:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: T765NXJ
rack: 0
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:1c:00:01
- 02:4f:00:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TB7LBTR
rack: 7
index: 10
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:0a:00:01
- 02:4f:07:0a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TCFVW8W
rack: 4
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:12:00:01
- 02:4f:04:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TKP59X9
rack: 0
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:1d:00:01
- 02:4f:00:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TLSR093
rack: 2
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:10:00:01
- 02:4f:02:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TPZ8FWX
rack: 0
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:22:00:01
- 02:4f:00:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TRRNCP1
rack: 5
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0c:00:01
- 02:4f:05:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TT9FLYR
rack: 6
index: 40
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:28:00:01
- 02:4f:06:28:00:02
bmc:
  kind: redfish
---
kind: machine
serial: TX8QNSK
rack: 1
index: 18
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:12:00:01
- 02:4f:01:12:00:02
bmc:
  kind: redfish
---
kind: machine
serial: V1ZZ6XS
rack: 3
index: 8
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:08:00:01
- 02:4f:03:08:00:02
bmc:
  kind: redfish
---
kind: machine
serial: V3WRRBV
rack: 5
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:1e:00:01
- 02:4f:05:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: V51QPR9
rack: 4
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:11:00:01
- 02:4f:04:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VG13T5V
rack: 4
index: 5
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:05:00:01
- 02:4f:04:05:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VHGF80X
rack: 6
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:09:00:01
- 02:4f:06:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VKT57Q4
rack: 3
index: 9
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:09:00:01
- 02:4f:03:09:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VLQ8FHZ
rack: 5
index: 13
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:0d:00:01
- 02:4f:05:0d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VN9B3MW
rack: 3
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:29:00:01
- 02:4f:03:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VN9RDYP
rack: 2
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:2a:00:01
- 02:4f:02:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VP05PSB
rack: 6
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:20:00:01
- 02:4f:06:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VT930GC
rack: 2
index: 22
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:16:00:01
- 02:4f:02:16:00:02
bmc:
  kind: redfish
---
kind: machine
serial: VTX28BF
rack: 5
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:07:00:01
- 02:4f:05:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: W682Z9Z
rack: 7
index: 24
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:18:00:01
- 02:4f:07:18:00:02
bmc:
  kind: redfish
---
kind: machine
serial: WC1L04J
rack: 0
index: 38
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:26:00:01
- 02:4f:00:26:00:02
bmc:
  kind: redfish
---
kind: machine
serial: WD97XD8
rack: 6
index: 11
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0b:00:01
- 02:4f:06:0b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: WLZ22GR
rack: 2
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:20:00:01
- 02:4f:02:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X0HCV7N
rack: 1
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:07:00:01
- 02:4f:01:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X0R5CJD
rack: 1
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:25:00:01
- 02:4f:01:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X16KQHB
rack: 2
index: 17
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:02:11:00:01
- 02:4f:02:11:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X4D5J4H
rack: 3
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:0c:00:01
- 02:4f:03:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X57Y9Y6
rack: 5
index: 26
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:1a:00:01
- 02:4f:05:1a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: X7BZP99
rack: 1
index: 14
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:0e:00:01
- 02:4f:01:0e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: XF3PL8C
rack: 5
index: 21
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:05:15:00:01
- 02:4f:05:15:00:02
bmc:
  kind: redfish
---
kind: machine
serial: XHY6J0J
rack: 4
index: 29
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:1d:00:01
- 02:4f:04:1d:00:02
bmc:
  kind: redfish
---
kind: machine
serial: XKB891M
rack: 0
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:2a:00:01
- 02:4f:00:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: XQT9ZMJ
rack: 1
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:01:20:00:01
- 02:4f:01:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: XT79JX8
rack: 3
index: 27
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:1b:00:01
- 02:4f:03:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Y2H2B42
rack: 0
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:07:00:01
- 02:4f:00:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Y31RXHS
rack: 3
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:25:00:01
- 02:4f:03:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Y5T7T97
rack: 0
index: 36
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:24:00:01
- 02:4f:00:24:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Y99BCBP
rack: 3
index: 28
role: worker
labels:
  gpu: l40s
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:1c:00:01
- 02:4f:03:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YHWZ8XB
rack: 0
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:20:00:01
- 02:4f:00:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YJ433BW
rack: 6
index: 15
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:0f:00:01
- 02:4f:06:0f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YJG6SR0
rack: 3
index: 42
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:03:2a:00:01
- 02:4f:03:2a:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YM0NYWT
rack: 1
index: 27
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:01:1b:00:01
- 02:4f:01:1b:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YS8M95X
rack: 6
index: 41
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:29:00:01
- 02:4f:06:29:00:02
bmc:
  kind: redfish
---
kind: machine
serial: YZMR2PX
rack: 7
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:07:10:00:01
- 02:4f:07:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Z6Z2L3M
rack: 3
index: 7
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:03:07:00:01
- 02:4f:03:07:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Z7JVVGX
rack: 4
index: 30
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:1e:00:01
- 02:4f:04:1e:00:02
bmc:
  kind: redfish
---
kind: machine
serial: Z9Y680L
rack: 0
index: 16
role: worker
labels:
  model: r660
  site: demo-1
  zone: a
macs:
- 02:4f:00:10:00:01
- 02:4f:00:10:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZB63Q9V
rack: 6
index: 28
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:06:1c:00:01
- 02:4f:06:1c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZB86MSD
rack: 0
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:00:25:00:01
- 02:4f:00:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZF14VZX
rack: 6
index: 37
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:25:00:01
- 02:4f:06:25:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZGJJYJ4
rack: 2
index: 39
role: storage
labels:
  disk: hdd
  model: r760xd2
  site: demo-1
  zone: a
macs:
- 02:4f:02:27:00:01
- 02:4f:02:27:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZJ58CTM
rack: 0
index: 3
role: boot
labels:
  model: r650
  site: demo-1
  zone: east
macs:
- 02:4f:00:03:00:01
- 02:4f:00:03:00:02
bmc:
  kind: redfish
notes:
  Owner: AG Müller
name: first
client_id: 01:02:03
switch_port: Gi1/0/1@one
---
kind: machine
serial: ZMLH49H
rack: 5
index: 34
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:22:00:01
- 02:4f:05:22:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZRG59TH
rack: 5
index: 32
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:05:20:00:01
- 02:4f:05:20:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZRVJ848
rack: 7
index: 31
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:07:1f:00:01
- 02:4f:07:1f:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZXD3W00
rack: 4
index: 12
role: worker
labels:
  model: r660
  site: demo-1
  zone: b
macs:
- 02:4f:04:0c:00:01
- 02:4f:04:0c:00:02
bmc:
  kind: redfish
---
kind: machine
serial: ZXW1ZW1
rack: 6
index: 33
role: storage
labels:
  disk: nvme
  model: r760xd2
  site: demo-1
  zone: b
macs:
- 02:4f:06:21:00:01
- 02:4f:06:21:00:02
bmc:
  kind: redfish
---
kind: machine
serial: mover
rack: 21
index: 4
role: worker
name: moved
---
kind: service_address
address: 10.120.0.2
mode: floating
services:
- dns
---
kind: boot_template
name: network
makes: ipxe
priority: 0
body: |
  #!ipxe
  echo {{ serial }}: rack {{ rack }}, slot {{ index }}, {{ role }}
  {%- set own = addresses[0] %}
  set netX/ip {{ own.ip }}
  set netX/netmask {{ own.netmask }}
  set netX/gateway {{ own.gateway }}
  set images http://artifacts.svc.onward.internal:8080/boot
  {%- if role == "worker" %}
  kernel ${images}/flatcar/vmlinuz initrd=main console=ttyS0,115200n8 flatcar.first_boot=1 ignition.config.url={{ base_url }}/boot/v1/ignition/{{ serial | urlencode }}
  initrd --name main ${images}/flatcar/cpio.gz
  {%- else %}
  kernel ${images}/debian/vmlinuz initrd=main console=ttyS0,115200n8 ds=nocloud;dsmode=net;s={{ base_url }}/boot/v1/cloud-init/{{ serial | urlencode }}/
  initrd --name main ${images}/debian/initrd.img
  {%- endif %}
  boot
---
kind: boot_template
name: sealed
makes: user-data
selector: door=keeper
priority: 9
body: |
  #cloud-config
  password: {{ secret("keeper-door") }}
---
kind: boot_template
name: server
makes: user-data
selector: role in (boot, storage)
priority: 0
body: |
  #cloud-config
  hostname: {{ serial | lower | replace(" ", "-") }}
  ssh_pwauth: false
  ntp:
    servers: [ntp.svc.onward.internal]
  {%- if labels.disk is defined %}
  bootcmd:
    - [sh, -c, "echo {{ labels.disk }} > /run/disk-class"]
  {%- endif %}
---
kind: boot_template
name: server-identity
makes: meta-data
selector: role in (boot, storage)
priority: 0
body: |
  instance-id: {{ serial | tojson }}
  local-hostname: {{ serial | lower | replace(" ", "-") }}
---
kind: boot_template
name: server-network
makes: network-config
selector: role in (boot, storage)
priority: 0
body: |
  version: 2
  ethernets:
    uplink:
      match: { macaddress: "{{ macs[0] }}" }
      addresses: ["{{ addresses[0].ip }}/{{ addresses[0].mask_bits }}"]
      routes: [{ to: default, via: "{{ addresses[0].gateway }}" }]
---
kind: boot_template
name: worker
makes: ignition
selector: role=worker
priority: 0
body: |
  {
    "ignition": {"version": "3.4.0"},
    "storage": {
      "files": [
        {"path": "/etc/hostname", "mode": 420, "contents": {"source": "data:,{{ serial | lower | replace(' ', '-') }}"}},
        {"path": "/etc/onward/rack", "mode": 420, "contents": {"source": "data:,{{ rack }}"}}
      ]
    },
    "systemd": {
      "units": [
        {
          "name": "node-agent.service",
          "enabled": true,
          "contents": "[Unit]\nAfter=network-online.target\n[Service]\nExecStart=/opt/bin/node-agent --server {{ base_url }}\nRestart=always\n[Install]\nWantedBy=multi-user.target\n"
        }
      ]
    }
  }
---
kind: service_instance
service: artifacts
instance: storage-0
spec:
  address: 10.72.0.31
  port: 8080
  port_name: http
  tags:
  - zone-a
  weight: 3
---
kind: service_instance
service: artifacts
instance: storage-4
spec:
  address: 10.72.4.31
  port: 8080
  port_name: http
  tags:
  - zone-b
---
kind: service_instance
service: closed
instance: one
spec:
  address: 127.0.0.1
  port: 1
---
kind: service_instance
service: ntp
instance: boot-0
spec:
  address: 10.72.0.3
  port: 123
---
kind: service_instance
service: ntp
instance: boot-4
spec:
  address: 10.72.1.3
  port: 123
---
kind: service_instance
service: web
instance: web-1
spec:
  address: 10.0.0.7
  port: 8080
  tags:
  - canary
  ttl_ms: 2000
---
kind: service_instance
service: web
instance: web-2
spec:
  address: 10.0.0.8
  port: 8080
---
kind: service_check
service: closed
instance: one
spec:
  http_path: /health
  interval_ms: 500
  timeout_ms: 2000
---
kind: zone
name: example.org.inside._view
text: |
  example.org.inside._view. 300 IN SOA example.org. hostmaster.example.org. 2 86400 7200 2419200 300
  www.example.org.inside._view. 3600 IN A 10.0.0.9
---
kind: zone
name: example.org
text: |
  example.org. 300 IN SOA ns1.example.org. admin.example.org. 9 3600 900 604800 300
  example.org. 300 IN NS ns1.example.org.
  example.org. 3600 IN MX 10 mail.example.org.
  *.apps.example.org. 300 IN CNAME ns1.example.org.
---
kind: kv
key: backup/schedule
value: 0 3 * * *
---
kind: kv
key: boot/kernel
value: 6.12.57
---
kind: kv
key: calm/a
value: '1'
---
kind: kv
key: many/0
value: '136'
---
kind: kv
key: many/1
value: '137'
---
kind: kv
key: many/10
value: '146'
---
kind: kv
key: many/11
value: '147'
---
kind: kv
key: many/12
value: '148'
---
kind: kv
key: many/13
value: '149'
---
kind: kv
key: many/14
value: '150'
---
kind: kv
key: many/15
value: '134'
---
kind: kv
key: many/16
value: '135'
---
kind: kv
key: many/2
value: '138'
---
kind: kv
key: many/3
value: '139'
---
kind: kv
key: many/4
value: '140'
---
kind: kv
key: many/5
value: '141'
---
kind: kv
key: many/6
value: '142'
---
kind: kv
key: many/7
value: '143'
---
kind: kv
key: many/8
value: '144'
---
kind: kv
key: many/9
value: '145'
---
kind: kv
key: moved
value: yes
---
kind: kv
key: site/domain
value: demo-1.example.org
---
kind: kv
key: site/name
value: tokyo-2
---
kind: kv
key: site/operators
value: '["network-team", "facilities"]'
---
kind: node_pool
name: burst
provider: files
template:
  size: small
min: 0
max: 2
autoscale: false
hourly_price: 0.5
currency: USD
labels:
  zone: far
join_timeout_s: 900
idle_timeout_s: 600
---
kind: app
name: blog
spec:
  source:
    repository: cluster://blog.tar.gz
    ref: latest
  base_image: node:22
  build: npm run build
  static: dist
  spa: true
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: app
name: detected
spec:
  source:
    repository: onward:detected
    ref: main
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  push:
    refuse_failed: true
  previews:
    branches: none
    inherit: false
  detect: true
  directory: web
  needs:
  - echo
---
kind: app
name: guest
spec:
  source:
    repository: docker://registry.example/guest
    ref: '1'
  run: ''
  protocol: http
  routes:
  - host: www.shop.example
    path: /guest
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  uses:
  - host
---
kind: app
name: heir
spec:
  source:
    repository: cluster://heir.tar.gz
    ref: latest
  run: exec python3 -m http.server --bind "$HOST" "$PORT"
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: app
name: hello
spec:
  source:
    repository: /tmp/onward-format.txPZXF/hello-site/.git
    ref: main
  build: python3 build.py
  run: exec python3 serve.py
  protocol: http
  routes:
  - host: hello.localhost
    path: /
  health:
    http_path: /healthz
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 1000
---
kind: app
name: host
spec:
  source:
    repository: docker://registry.example/host
    ref: '1'
  run: ''
  protocol: http
  routes:
  - host: www.shop.example
    path: /
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: app
name: intranet
spec:
  source:
    repository: https://git.example/intranet
    ref: main
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  auth:
    /:
      mode: hard
      allow:
      - group:staff
    /health:
      mode: off
  login_secret: keeper-door
---
kind: app
name: keeper
spec:
  source:
    repository: /tmp/onward-format.txPZXF/hello-site/.git
    ref: main
  before: echo prepared
  jobs:
    broken:
      schedule: 0 4 * * *
      run: exit 1
    tally:
      schedule: 0 3 * * *
      run: ls "$DATA_DIR"
  run: echo kept >"$DATA_DIR/file"; exec python3 -m http.server --bind "$HOST" "$PORT"
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  secrets:
    DOOR: keeper-door
  processes:
    idle:
      run: exec sleep 600
      every_node: true
  publish_at: 127.0.0.0/8
  log_requests: true
---
kind: app
name: never
spec:
  source:
    repository: /tmp/onward-format.txPZXF/hello-site/.git
    ref: main
  run: exec sleep 600
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: app
name: on-agent
spec:
  source:
    repository: cluster://on-agent.tar.gz
    ref: latest
  placement:
    selector: zone=a
  static: .
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: app
name: pulled
spec:
  source:
    repository: https://git.example/pulled
    ref: main
  static: .
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  push:
    deploy: true
---
kind: app
name: pushed
spec:
  source:
    repository: onward:pushed
    ref: main
  static: .
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  route_options:
    /:
      https_only: true
      hsts_s: 60
  push:
    deploy: false
  environments:
    stage:
      ref: next
      env:
        A: b
  previews:
    branches: none
---
kind: app
name: shop
spec:
  source:
    repository: docker://registry.example/shop
    ref: '1.4'
  port: 8080
  resources:
    memory_mib: 64
    cpu_milli: 500
  volumes:
    uploads: /var/www/uploads
  replicas: 2
  single: false
  placement:
    selector: zone in (a, b),!old
    spread: zone
  ports:
  - listen: 2222
    port: 22
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  route_options:
    /:
      sticky: true
      body_mib: 10
      requests_per_s: 100
  ignore:
  - entrypoint
---
kind: app
name: sleeper
spec:
  source:
    repository: cluster://sleeper.tar.gz
    ref: latest
  jobs:
    check:
      run: test
  run: exec python3 -m http.server --bind "$HOST" "$PORT"
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  processes:
    idle:
      run: exec sleep 600
      replicas: 3
  scale:
    min: 0
    max: 1
    concurrency: 20
    idle_s: 1
  reserve:
    memory_mib: 16
  rollout_batch: 2
  job_options:
    check:
      retries: 0
---
kind: app
name: stack
spec:
  source:
    repository: cluster://stack.compose.tar.gz
    ref: fddd5950d39da970422872026b4b6bc4e4fa516db1a6feb9b45c5673cfed289d
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  services:
  - db
  - job
---
kind: app
name: stack-db
spec:
  source:
    repository: docker://db
    ref: latest
  single: true
  run: ''
  protocol: tcp
  health:
    interval_ms: 1000
    timeout_ms: 2000
    deadline_ms: 120000
  stop_grace_ms: 10000
  drain_ms: 30000
  uses: []
  container:
    command:
    - db
    - '{{secret:DB_PASSWORD}}'
    hostname: store
    extra_hosts:
      other: 10.0.0.1
    health:
      command:
      - /bin/sh
      - -c
      - 'true'
      interval_s: 30
      timeout_s: 30
      retries: 3
    mounts:
      /data:
        volume: data
      /run/secrets/file:
        secret: stack._secrets.file
      /source:
        volume: c14cecec
        source: content
        archive: stack.c14cecec.tar.gz@7b1f1abc0ad2d27167284004c52ba3f790ea82860b18f05a0b3dd037647786a3
      /text:
        text: hello
    tmpfs:
      /tmp: 1024
    udp_ports:
    - listen: 5353
      port: 53
    placeholders:
      DB_PASSWORD: stack.DB_PASSWORD
  service:
    group: stack
    name: db
    aliases:
    - store
    depends_on:
    - job
---
kind: app
name: stack-job
spec:
  source:
    repository: cluster://stack.job.tar.gz
    ref: 2cc27be499a7828f15f6033c3f90b95220f72bc57f5fa88aebc7df67a1b1da11
  dockerfile: Dockerfile.compose
  single: true
  run: ''
  protocol: tcp
  health:
    interval_ms: 1000
    timeout_ms: 2000
    deadline_ms: 120000
  stop_grace_ms: 10000
  drain_ms: 30000
  uses: []
  target: only
  service:
    group: stack
    name: job
    one_off: true
---
kind: app
name: staged
spec:
  source:
    repository: onward:staged
    ref: main
  static: .
  run: ''
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
  push:
    deploy: false
  environments:
    stage:
      ref: next
      build_env:
        A: b
  previews:
    branches: none
    build_env:
      A: c
    inherit: false
---
kind: app
name: tokyo
spec:
  source:
    repository: cluster://blog.tar.gz
    ref: latest
  paused: true
  jobs:
    tally:
      schedule: 0 3 * * *
      timezone: Asia/Tokyo
      run: ./tally
      timeout_s: 600
  run: ./serve
  protocol: http
  health:
    interval_ms: 250
    timeout_ms: 2000
    deadline_ms: 30000
  stop_grace_ms: 10000
  drain_ms: 30000
---
kind: channel
name: ops
type: email
url: smtp://127.0.0.1:1
from: onward@site.example
to:
- ops@site.example
severity: warning
topics:
- agents
