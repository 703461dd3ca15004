//! The settings that are each server's own: who it is, its addresses, paths and keys, and how it takes part in consensus.

/// The settings that live in a server's file or its flags, and are read when it starts.
pub const OF_SERVERS: &[super::Setting] = settings! {
    /// Name of the cluster, 1 to 63 bytes. Servers configured with a different name cannot join.
    "cluster": Text = "onward";
    /// This server's ID in `members`. IDs are never reused. Omit this setting when you use `join` and after a restore.
    "node_id": Number, or "the ID stored in the data directory, or 1";
    /// The [data directory](files-and-ports.md), which holds this server's Raft log, state, snapshots and deployed
    /// apps.
    "data_dir": Text = "onward-data";
    /// Initial members of a new cluster, usually 1, 3 or 5 (maximum 7). Each has an `id`, a `peer` address
    /// (`HOST:PORT`) and an `http` URL. If the list is empty and the server is reachable from other hosts, creating a
    /// cluster requires `--bootstrap` on the first start.
    "members": List = "[]", or "only this server";
    /// Peer address of any member of an existing cluster to join. Usually set with `--join`.
    "join": Text;
    /// ID of the member that this server replaces. Requires `join`.
    "replaces": Number;
    /// Join as an [observer](../guides/standby-site.md), which never votes. Requires `join`, and has no effect once the
    /// server has joined.
    "observer": Boolean = "false";
    /// IP address on which this server opens the ports configured in site settings, such as `dns.port`. If set, DNS and
    /// the ingress listen on this address instead of loopback even when they use their default ports.
    "address": Text, or "the IP address of `http.listen`";
    /// Ignore site settings in the configuration file that have their default value, so that they do not override the
    /// site's values. `onward dev` sets this in the files that it generates.
    "lists_defaults": Boolean = "false";

    /// Listen address of the HTTP API, which also serves boot scripts and configuration to machines.
    "http.listen": Text = "127.0.0.1:7400";
    /// URL that clients and other servers use to reach this server's API. Required if `http.listen` is a wildcard
    /// address such as `0.0.0.0`.
    "http.advertise": Text, or "`http.listen` as an `http://` URL, or `https://` in a secured cluster";
    /// Additional DNS names and IP addresses for this server's automatically issued certificate, which always covers
    /// `http.listen`, `http.advertise`, the hostname and loopback. In an open cluster, the API accepts only
    /// [known hostnames](api-conventions.md), which include these names.
    "http.names": List = "[]", or "none";
    /// PEM file with a [certificate from an external CA](../guides/https.md) and its chain, in any order. The
    /// server's user must be able to read it. Clients that request one of its names get this certificate; other clients
    /// get the one issued by the cluster CA. `onward join` and `onward login --ca-fingerprint` need the cluster-issued
    /// certificate, so use an IP address with them. The certificate and key are reloaded when they change. If they do
    /// not match, Onward raises an alarm and keeps using the previous ones.
    "http.certificate": Text;
    /// PEM file with the private key for `http.certificate`. The key must not have a passphrase.
    "http.key": Text;

    /// Listen address for connections from other cluster members.
    "peer.listen": Text = "127.0.0.1:7401";
    /// Address (`HOST:PORT`) that other members use to reach this server, as listed in `members`. Required if
    /// `peer.listen` is a wildcard address.
    "peer.advertise": Text, or "`peer.listen`";
    /// Interval between heartbeats from an idle leader, in milliseconds (10 to 10000).
    "peer.heartbeat_ms": Number = "150";
    /// Base election timeout, in milliseconds. A follower starts an election if it has not heard from the leader for
    /// three to four times this value. Must be at least 1.6 times `peer.heartbeat_ms`.
    "peer.election_ms": Number = "250";
    /// Number of Raft log entries between snapshots. A snapshot is also taken when the new entries are as large as the last
    /// snapshot, within 64 to 512 MiB. On restart, the server replays the entries written since the last snapshot.
    "peer.snapshot_entries": Number = "200000";
    /// Number of older Raft log entries to retain after a snapshot so that lagging members can catch up. A member that
    /// is further behind needs a full snapshot, which is much more expensive. They are also limited to the size of the snapshot,
    /// within 32 to 512 MiB. A server that is idle or nearly out of disk space deletes them sooner.
    "peer.snapshot_keep_entries": Number = "250000";
    /// Maximum snapshot transfer rate, in MiB per second. The limit leaves disk and network capacity for writes. 0
    /// means unlimited.
    "peer.snapshot_mib_per_second": Number = "160";
    /// Maximum number of writes in flight on this server. Additional writes are rejected with HTTP 429.
    "peer.proposals_max": Number = "8192";

    /// Listen address and port for DNS on this server. Overrides `dns.port`.
    "dns.listen": Text, or "derived from `dns.port`";
    /// Listen address and port for DNS over TLS on this server. Overrides `dns.port_tls`.
    "dns.listen_tls": Text, or "derived from `dns.port_tls`";
    /// IP addresses to publish for the name server `ns.ZONE`. Required if resolvers reach this server at an address
    /// other than its own.
    "dns.addresses": List = "[]", or "the address that received the query";
    /// Listen address and port for DHCP on this server, such as `0.0.0.0:67`. Overrides `dhcp.port`.
    "dhcp.listen": Text, or "derived from `dhcp.port`";
    /// Network interfaces on which to serve DHCP.
    "dhcp.interfaces": List = "[]", or "all";
    /// Listen address and port for TFTP on this server, such as `0.0.0.0:69` for all interfaces. Overrides `tftp.port`.
    "tftp.listen": Text, or "derived from `tftp.port`";
    /// Serve the [disk keys](../guides/disk-encryption.md) of every machine to clients on loopback. `onward dev` sets
    /// this. Do not set it in production, where apps and proxies run on loopback.
    "boot.tang_on_loopback": Boolean = "false";
    /// Listen address and port for etcd clients on this server. Overrides `etcd.port`.
    "etcd.listen": Text, or "derived from `etcd.port`";
    /// Listen address and port for ZEO clients on this server. Overrides `zeo.port`.
    "zeo.listen": Text, or "derived from `zeo.port`";
    /// PEM file with the ZEO server certificate. If set, clients must use TLS. The file is reloaded when it changes.
    "zeo.certificate": Text;
    /// PEM file with the private key for `zeo.certificate`.
    "zeo.key": Text;
    /// PEM file, or directory of PEM files, with the certificates of the [allowed ZEO clients](../guides/zodb.md) or
    /// their CAs.
    "zeo.clients": Text;
    /// Listen address and port for HTTP requests to apps on this server. Overrides `ingress.port`.
    "ingress.listen": Text, or "derived from `ingress.port`";
    /// Listen address and port for HTTPS requests to apps on this server. Overrides `ingress.port_tls`.
    "ingress.listen_tls": Text, or "derived from `ingress.port_tls`";
    /// Program that creates [DNS-01 challenge records](ingress.md#dns-programs) in externally hosted zones. It runs on the
    /// leader as the server's user.
    "acme.dns_program": Text;
    /// IP address on which app replicas listen. Every server's ingress can reach replicas even on loopback, but clients
    /// that connect directly need a routable address. Required if `peer.listen` is a wildcard address.
    "ingress.instance_address": Text, or "the IP address of `peer.listen` for TCP apps, otherwise loopback";

    /// Directory for [persistent app data](../guides/app-data.md).
    "apps.data_dir": Text, or "next to `data_dir`, such as `/var/lib/onward-apps`";
    /// User that builds and apps run as. To use an account other than its own, the server must be allowed to switch
    /// users, for example by running as root or from the packaged systemd unit.
    "apps.user": Text, or "the server's user; in a secured cluster, `onward-apps` if it exists, otherwise `nobody`";
    /// Unused user and group IDs for the [users of teams](../guides/teams.md#isolation-outside-containers), as
    /// `FIRST-LAST`. Each team that was ever created needs one ID, and each restore of the cluster skips 500.
    "apps.team_uids": Text = "70000-99999";
    /// Memory that replicas can [reserve](../guides/scaling.md#reservations) on this node, in MiB.
    "apps.reservable_memory_mib": Number, or "all of the machine's memory";
    /// CPU that replicas can reserve on this node, in thousandths of a core.
    "apps.reservable_cpu_milli": Number, or "all cores";
    /// UUIDs of the GPUs that replicas can reserve on this node, as `nvidia-smi -L` prints them.
    "apps.gpus": List, or "all NVIDIA GPUs";
    /// How this server runs apps: `process` (plain processes only), `docker` (containers only) or `auto` (both, if a
    /// container runtime is available). Run `onward node drain` before you change this setting.
    "apps.driver": Text = "auto";
    /// Address of the [container runtime](../guides/containers.md): `unix:///PATH` or `tcp://HOST:PORT`.
    "apps.docker_host": Text, or "`DOCKER_HOST` if set, otherwise the Docker or Podman socket";
    /// Directory that contains the site's [deploy hooks](../guides/deploy-hooks.md), and its
    /// [add-on hooks](../guides/addon-hooks.md) in `addons/`. Hooks run as the server's user.
    "apps.hooks_dir": Text = "/etc/onward/hooks";
    /// File with HTTPS credentials for private Git repositories. An alternative to `git.credentials_secret`.
    "git.credentials_file": Text;
    /// The minisign public keys that may sign a release for [`onward cluster upgrade`](../guides/upgrade.md).
    "upgrade.keys": List = "[]", or "no release is accepted";
    /// Disk space to keep free, in MiB. If less is free, the [disk counts as nearly full](../guides/troubleshooting.md)
    /// and writes that add data are rejected. 0 disables the check. The reserve must cover a database flush (500 MiB)
    /// plus temporary space for a compaction (550 MiB). Set it explicitly on disks smaller than 5 GiB, where the
    /// default is below 1280.
    "disk.reserve_mib": Number, or "5% of the disk, with a minimum of 1280 MiB and a maximum of 2048 MiB, but never more than 25% of \
         the disk";
};
