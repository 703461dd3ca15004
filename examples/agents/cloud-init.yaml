# Installs an Onward agent with cloud-init on every machine that has the label `agent=true`.
#
#   onward apply -f cloud-init.yaml
#   onward machine label S1001 agent=true    # optional roles: builder=true ingress=true
#   onward boot announce S1001               # before every boot that fetches this document
#   onward machine power on S1001 --boot pxe
#
# The machine's iPXE template must pass this kernel argument:
#
#   ds=nocloud;dsmode=net;s={{ base_url }}/boot/v1/cloud-init/{{ serial | urlencode }}/
#
# The machine runs the server's own executable, so it needs the same CPU architecture (on x86, at least x86-64-v2) and
# compatible versions of glibc and libstdc++.
# The image must also contain systemd and curl 7.71 or later. A builder also needs Git.
kind: boot_template
name: agent-cloud-init
makes: user-data
selector: agent=true
priority: 10
body: |
  #cloud-config
  {%- set builder = labels.builder is defined and labels.builder == "true" %}
  {%- set ingress = labels.ingress is defined and labels.ingress == "true" %}
  {%- set token = join_token(builder=builder, ingress=ingress) %}
  {%- set curl = "curl --fail --silent --show-error --globoff --connect-timeout 10 --retry 60 --retry-delay 5 --retry-all-errors" %}
  {#- In a systemd unit, a percent sign must be doubled. #}
  {%- set report_url = base_url ~ "/boot/v1/report/" ~ serial | urlencode | replace("%", "%%") %}
  write_files:
    - path: /etc/onward-agent.token
      permissions: "0600"
      content: {{ token | tojson }}
    - path: /etc/sysusers.d/onward.conf
      content: |
        u onward - "Onward" /var/lib/onward
        u onward-apps - "Onward apps" /var/lib/onward-apps
    - path: /etc/systemd/system/onward-agent-join.service
      content: |
        [Unit]
        Description=Join the Onward cluster as an agent
        ConditionPathExists=/etc/onward-agent.token
        Wants=network-online.target
        After=network-online.target

        [Service]
        Type=oneshot
        ExecStart={{ curl }} --speed-time 60 --output /usr/local/bin/onward.new {{ base_url }}/boot/v1/agent
        ExecStart=chmod 0755 /usr/local/bin/onward.new
        ExecStart=mv /usr/local/bin/onward.new /usr/local/bin/onward
        ExecStart=systemd-sysusers onward.conf
        ExecStart=install -d -o onward -g onward -m 0710 /var/lib/onward
        ExecStart=sh -c '/usr/local/bin/onward agent join {{ base_url }} --wait 900 </etc/onward-agent.token'
        ExecStart=rm /etc/onward-agent.token
        ExecStopPost=sh -c '[ $$SERVICE_RESULT = success ] || {{ curl }} -X POST "{{ report_url }}?failed=onward-agent-join.service%%20failed"'
    # The settings are the same as in packaging/onward-agent.service, which explains them.
    - path: /etc/systemd/system/onward-agent.service
      content: |
        [Unit]
        Description=Onward agent
        Wants=network-online.target
        After=network-online.target
        Requires=onward-agent-join.service
        After=onward-agent-join.service

        [Service]
        Type=notify
        ExecStart=/usr/local/bin/onward agent
        User=onward
        StateDirectory=onward onward-apps
        StateDirectoryMode=0710
        UMask=0077
        # Apps keep running when the agent stops or restarts.
        KillMode=process
        OOMPolicy=continue
        OOMScoreAdjust=-500
        TasksMax=infinity
        Delegate=yes
        ExecStopPost=-/bin/sh -c 'echo -cpu -memory -pids >/sys/fs/cgroup/system.slice/%n/cgroup.subtree_control'
        Restart=on-failure
        RestartSec=2
        # Exit code 65 means that the agent was removed from the cluster.
        RestartPreventExitStatus=65
        RestartForceExitStatus=75
        SuccessExitStatus=75
        LimitNOFILE=524288
        AmbientCapabilities=CAP_NET_BIND_SERVICE CAP_SETUID CAP_SETGID CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SYS_PTRACE CAP_NET_ADMIN
        CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_SETUID CAP_SETGID CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SYS_PTRACE CAP_NET_ADMIN
        NoNewPrivileges=yes
        ProtectSystem=full
        ProtectHome=read-only
        ProtectProc=invisible
        ProtectKernelLogs=yes
        ProtectKernelModules=yes
        ProtectKernelTunables=yes
        RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
        RestrictRealtime=yes
        SystemCallArchitectures=native
        SystemCallFilter=~@clock @cpu-emulation @module @obsolete @raw-io @reboot @swap
        SystemCallErrorNumber=EPERM

        [Install]
        WantedBy=multi-user.target
    - path: /etc/systemd/system/onward-agent-report.service
      content: |
        [Unit]
        Description=Report this boot to Onward
        Requires=onward-agent.service
        After=onward-agent.service

        [Service]
        # Unlike `oneshot`, this type does not delay the boot while the server is down.
        Type=exec
        ExecStart={{ curl }} -X POST {{ report_url }}

        [Install]
        WantedBy=multi-user.target
  runcmd:
    - [systemctl, daemon-reload]
    - [systemctl, enable, --now, --no-block, onward-agent.service, onward-agent-report.service]
