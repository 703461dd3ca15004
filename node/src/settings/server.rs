//! The settings that are each server's own: who it is, its addresses, paths and keys, and how it takes part in consensus.

/// The settings that live in a server's file or its flags, and are read when it starts.
pub const OF_SERVERS: &[super::Setting] = settings! {
    /// The name of the cluster, 1 to 63 bytes. Nodes of another name are refused.
    "cluster": Text = "onward";
    /// This node's id among the initial members. Ids are never reused. Left out with `join`, and after a restore.
    "node_id": Number, or "that of the directory, or 1";
    /// The log, state, snapshots and apps of this node: [files](operations.md#files).
    "data_dir": Text = "onward-data";
    /// The initial members, 1, 3 or 5 (at most 7): `id`, `peer` (`HOST:PORT`) and `http` (a URL) of each. Where others reach
    /// the node and none are named, its first start takes `--found`.
    "members": List = "[]", or "this node alone";
    /// The peer address of any member of a running cluster, which this node joins. Most often the flag `--join`.
    "join": Text;
    /// With `join`: the member whose place this node takes.
    "replaces": Number;
    /// The IP address at which this server has the ports of the site. With it, DNS and the ingress are there at their
    /// default ports too, and not on loopback.
    "address": Text, or "that of `http.listen`";
    /// Whether the file lists settings of the site at their defaults without meaning them, as `onward dev` writes it.
    "lists_defaults": Boolean = "false";

    /// The address of the HTTP API, and of the boot documents of machines.
    "http.listen": Text = "127.0.0.1:7400";
    /// The URL under which others reach the API. Needed where it listens on all addresses.
    "http.advertise": Text, or "`http://` and `http.listen`; `https://` where `data_dir` has keys";
    /// Further DNS names and addresses of this node. The certificate that it issues itself has them beside `http.listen`,
    /// `http.advertise`, the name of the machine and loopback. Without access the API answers under
    /// [known names](api.md#names-and-web-pages) alone, and these are known.
    "http.names": List = "[]", or "none";
    /// A PEM file with a certificate of another authority and its chain, in any order, which the user of the server can read.
    /// Whoever asks for a name in it is shown this one, and others that of the cluster: `onward join` and
    /// `onward login --authority` need the latter, so they ask by IP address. The files are read again when they change: a
    /// pair that does not fit is an [alarm](access.md#keys-and-certificates), and the one before stays in use.
    "http.certificate": Text;
    /// A PEM file with its private key, which has no passphrase.
    "http.key": Text;

    /// The address at which the other members connect.
    "peer.listen": Text = "127.0.0.1:7401";
    /// The `HOST:PORT` at which they reach it, as in `members`. Needed where it listens on all addresses.
    "peer.advertise": Text, or "`peer.listen`";
    /// How often the leader sends a sign of life where it has nothing else to send, in ms: 10 to 10000.
    "peer.heartbeat_ms": Number = "150";
    /// A follower stands for election after three to four times this without a word from the leader, in ms. At least 1.6
    /// times `peer.heartbeat_ms`.
    "peer.election_ms": Number = "250";
    /// The log entries between two snapshots; 512 MiB of entries bring one as well. A restart replays what came after the
    /// last one.
    "peer.snapshot_entries": Number = "200000";
    /// The log entries that are kept behind a snapshot, for members that lag. One that lacks more is sent a snapshot, which
    /// costs much more. Beyond 10,000, only what is in the last four segments of the log (128 MiB) is kept, and on a nearly
    /// full disk nothing.
    "peer.snapshot_keep_entries": Number = "250000";
    /// How fast a snapshot is sent, so that disks and network serve writes meanwhile; 0 is as fast as it goes.
    "peer.snapshot_mib_per_second": Number = "160";
    /// The most writes under way on a node; further ones are answered 429.
    "peer.proposals_max": Number = "8192";

    /// The address and port of DNS on this server, in the place of `dns.port`.
    "dns.listen": Text, or "by `dns.port`";
    /// The same for DNS over TLS.
    "dns.listen_tls": Text, or "by `dns.port_tls`";
    /// The addresses of `ns.ZONE`. Needed where resolvers reach the node under another address than its own.
    "dns.addresses": List = "[]", or "the address that was asked";
    /// The address and port of DHCP on this server, in the place of `dhcp.port`: `0.0.0.0:67`.
    "dhcp.listen": Text, or "by `dhcp.port`";
    /// The interfaces on which DHCP is served.
    "dhcp.interfaces": List = "[]", or "all";
    /// The address and port of TFTP on this server, in the place of `tftp.port`: `0.0.0.0:69` for all its networks.
    "tftp.listen": Text, or "by `tftp.port`";
    /// The address and port for ZODB's programs on this server, in the place of `zeo.port`.
    "zeo.listen": Text, or "by `zeo.port`";
    /// A PEM file with the certificate of the server: clients speak TLS then. It is read again when it changes.
    "zeo.certificate": Text;
    /// A PEM file with its private key.
    "zeo.key": Text;
    /// The certificates of the [clients that may connect](objects.md#who-may-connect), or of their issuers: a PEM file, or
    /// a folder of these.
    "zeo.clients": Text;
    /// The address and port of the ingress on this server, in the place of `ingress.port`.
    "ingress.listen": Text, or "by `ingress.port`";
    /// The same for HTTPS, in the place of `ingress.port_tls`.
    "ingress.listen_tls": Text, or "by `ingress.port_tls`";
    /// The program that [sets records in zones of others](https.md#wildcards). It runs on the leader, as the server's user.
    "acme.dns_program": Text;
    /// The IP address at which instances of apps listen. The ingress of every node reaches them anywhere; others need an
    /// address of the network. Needed where peers listen on all addresses.
    "ingress.instance_address": Text, or "loopback; for apps over TCP the address of `peer.listen`";

    /// The directory in which apps keep what is to last: [data of apps](app-data.md#where-the-data-are).
    "apps.data_dir": Text, or "`data_dir` and `-apps`";
    /// The user that builds and apps run as. Another than its own takes a server that may switch users, as root and the
    /// packaged one may.
    "apps.user": Text, or "the server's own; with access required `onward-apps`, or `nobody` where there is none";
    /// How apps run here: `process`, as plain processes alone; `docker`, in containers alone; `auto`, both, where there is an
    /// engine. `onward node drain` before a change.
    "apps.driver": Text = "auto";
    /// The container engine, `unix:///PATH` or `tcp://HOST:PORT`: [containers](apps.md#containers).
    "apps.docker_host": Text, or "`DOCKER_HOST`, else the socket of Docker or Podman";
    /// A file with logins for private repositories over https, in the place of `git.credentials_secret`.
    "git.credentials_file": Text;
    /// With fewer MiB free, writes that add are refused: [a disk is nearly full](operations.md#a-disk-is-nearly-full); 0
    /// refuses nothing. The reserve has to hold what the database may still write out of its memory (500 MiB) and what a
    /// compaction writes before it frees anything (550 MiB): on a disk below 5 GiB, where the default is less than 1280,
    /// set it.
    "disk.reserve_mib": Number, or "a twentieth of the disk, 1280 to 2048, at most a quarter of the disk";
};
