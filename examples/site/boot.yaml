# Boot templates, in Jinja syntax. Variables: serial, name, rack, index, role, state, labels, macs, addresses, bmc and
# base_url. If several templates of the same type match a machine, the one with the highest priority wins.
# Use `urlencode` in URLs, because serials can contain spaces. In iPXE, `netX` is the interface used for booting.
kind: boot_template
name: network
makes: ipxe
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
name: worker
makes: ignition
selector: role=worker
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
kind: boot_template
name: server
makes: user-data
selector: role in (boot, storage)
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
body: |
  instance-id: {{ serial | tojson }}
  local-hostname: {{ serial | lower | replace(" ", "-") }}
---
kind: boot_template
name: server-network
makes: network-config
selector: role in (boot, storage)
body: |
  version: 2
  ethernets:
    uplink:
      match: { macaddress: "{{ macs[0] }}" }
      addresses: ["{{ addresses[0].ip }}/{{ addresses[0].mask_bits }}"]
      routes: [{ to: default, via: "{{ addresses[0].gateway }}" }]
