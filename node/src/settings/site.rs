//! The settings that all servers of a site share.

/// The settings that live in the log. A server's file may override each.
pub const OF_THE_SITE: &[super::Setting] = settings! {
    /// The port of DNS, over UDP and TCP; 0 serves none.
    "dns.port": Number = "7453";
    /// The port of DNS over TLS, usually 853; 0 serves none.
    "dns.port_tls": Number, or "7454 on loopback";
    /// The zone with the names of services and machines.
    "dns.zone": Text = "onward.internal";
    /// The addresses and networks that are answered, such as `10.0.0.0/8`; others are refused.
    "dns.networks": List = "[]", or "everybody";
    /// The addresses and networks that may have whole zones: [secondary servers](dns.md#with-other-name-servers).
    "dns.transfers": List = "[]", or "nobody";
    /// The servers that are notified when a zone changes, such as `10.0.0.53`.
    "dns.notify": List = "[]", or "nobody";
    /// The addresses and networks that may ask for [names of others](dns.md#names-of-others). It goes with `dns.forward` or
    /// `dns.recursion`.
    "dns.resolve": List = "[]", or "nobody";
    /// The servers that names of others are asked of, by suffix: `{"." = ["10.0.0.53"]}`.
    "dns.forward": Table = "{}", or "none";
    /// Whether other names are resolved from the root servers on.
    "dns.recursion": Boolean = "false";
    /// The addresses of the root servers.
    "dns.roots": List = "[]", or "those of the internet";
    /// The [answers of one kind](dns.md#senders-that-pretend) that a public network gets in a second, over UDP; 0 for any
    /// number.
    "dns.rate_limit": Number = "200";
    /// The most connections over TCP, and over TLS; a further one ends that which has been idle longest.
    "dns.connections_max": Number = "500";
    /// Whether clients with a lease of DHCP are `NAME.dhcp.ZONE`, by the name that they give themselves.
    "dns.leases": Boolean = "false";
    /// The clients of each [view](dns.md#other-answers-for-clients-inside): `{inside = ["10.0.0.0/8"]}`.
    "dns.views": Table = "{}", or "none";
    /// The name of a [catalog zone](dns.md#catalog-zones) that lists all zones for secondary servers.
    "dns.catalog": Text = "", or "none";
    /// The catalog zones of other servers whose zones are followed too.
    "dns.follow_catalogs": List = "[]", or "none";

    /// The port of [DHCP](machines.md#give-machines-addresses), usually 67, on all addresses of a server; 0 serves none.
    "dhcp.port": Number, or "7467 on loopback";
    /// `proxy` beside another DHCP server, which gives the addresses.
    "dhcp.mode": Text = "server";
    /// The addresses for machines that are not registered: `10.0.0.100-10.0.0.200`. Where the address plan does not have
    /// their subnet, `/24 via 10.0.0.1` behind it.
    "dhcp.pools": List = "[]", or "none";
    /// The duration of a lease, in seconds.
    "dhcp.lease_s": Number = "3600";
    /// The DNS servers that clients are given.
    "dhcp.dns": List = "[]", or "none";
    /// The domain that clients are given. With `node.` and `dns.zone`, they reach machines by host name.
    "dhcp.domain": Text = "", or "none";
    /// The domains in which clients look for short names.
    "dhcp.search": List = "[]", or "none";
    /// The addresses of the time servers that clients are given.
    "dhcp.ntp": List = "[]", or "none";
    /// [Further options](machines.md#tell-machines-more), for all clients or some: `{"rack=3" = {interface-mtu = 9000}}`.
    "dhcp.options": Table = "{}", or "none";

    /// The port of TFTP, usually 69, for firmware that loads by it; 0 serves none.
    "tftp.port": Number, or "7469 on loopback";
    /// The addresses and networks that get boot documents and the files below `boot/`, by HTTP and TFTP.
    "boot.networks": List = "[]", or "everybody";
    /// The [file](files.md) below `boot/` that DHCP has a BIOS load first.
    "boot.loaders.bios": Text = "undionly.kpxe";
    /// The same for UEFI on x86-64.
    "boot.loaders.x86_64": Text = "ipxe-x86_64.efi";
    /// The same for UEFI on ARM.
    "boot.loaders.arm64": Text = "ipxe-arm64.efi";
    /// The seconds that a machine which [reported](machines.md#boot-a-machine) may be silent until it is `unreachable`: 120
    /// and more, or 0 for ever.
    "boot.silent_after_s": Number = "0";

    /// The secret that has the accounts of [management controllers](machines.md#switch-machines-on-and-off).
    "bmc.accounts_secret": Text = "bmc";
    /// The most machines that are switched at once.
    "bmc.at_once": Number = "50";
    /// The seconds that a controller may be silent until its machine is `unreachable`, unless that reported itself; with 0,
    /// none is asked.
    "bmc.silent_after_s": Number = "0";
    /// The seconds for which a power order that fails is tried again: controllers restart for minutes.
    "bmc.retry_s": Number = "900";

    /// The port of the [storages for ZODB's programs](objects.md), which connect as to a server of ZEO; 0 serves none.
    /// Only servers whose file has `zeo.certificate` speak TLS there.
    "zeo.port": Number, or "7490 on loopback";
    /// The addresses and networks that may connect. Connections that are open stay.
    "zeo.networks": List = "[]", or "everybody";
    /// Whether a storage is made when a program first asks for it. The storage `1` is always there.
    "zeo.create": Boolean = "false";
    /// Whether new connections speak MessagePack, which takes clients with the package `msgpack`.
    "zeo.msgpack": Boolean = "false";
    /// Whether new connections may only read.
    "zeo.read_only": Boolean = "false";
    /// The number of missed transactions from which on a client that returns drops its cache.
    "zeo.invalidation_queue_size": Number, or "any number";
    /// The seconds that a transaction may take from its vote to its end.
    "zeo.transaction_timeout_s": Number, or "as long as its client lives";

    /// The port for requests to apps; 0 serves none.
    "ingress.port": Number = "7480";
    /// The port for [HTTPS](https.md) to apps, usually 443; 0 serves none.
    "ingress.port_tls": Number, or "7443 on loopback";
    /// Every app is reached as `NAME.DOMAIN`, whatever routes it has.
    "ingress.domain": Text, or "`apps.` and `dns.zone`";
    /// The addresses and networks of the proxies in front of the ingress: [behind a proxy](ingress.md#behind-a-proxy).
    "ingress.trusted_proxies": List = r#"["127.0.0.0/8","::1/128"]"#;
    /// The ports that [apps may publish](ingress.md#ports-for-other-protocols), as `5432,7000-7999`; empty for none.
    "ingress.ports": Text = "1024-65535";
    /// The domains in which developers may [declare routes](ingress.md#host-ownership), including their subdomains. Other hosts
    /// require `write settings`.
    "ingress.route_domains": List = "[]", or "any domain";
    /// The seconds that nothing may move between the ingress and an instance that owes it an answer.
    "ingress.timeout_s": Number = "120";
    /// The [secret](access.md#secrets) that has logins for registries of images: [containers](apps.md#containers).
    "apps.registries_secret": Text;
    /// The seconds that a server may be out of contact before others run what it ran: 3 at least. A shorter time holds
    /// once the longer one has passed, so that no app runs twice.
    "apps.lost_after_s": Number = "15";
    /// How many images or built trees of each app a server keeps for quick rollbacks: [what is kept](sources.md#what-is-kept).
    "apps.builds_kept": Number = "5";
    /// The maximum memory of each replica of an app, in MiB: [limits](apps.md#limits).
    "apps.memory_max_mib": Number, or "unlimited";
    /// The maximum number of processes of each replica of an app. In a container, threads count too.
    "apps.pids_max": Number = "4096";
    /// The maximum size of all [backups](app-data.md#backups) that one app retains, in MiB.
    "apps.backup_quota_mib": Number, or "half of `files.quota_mib`";
    /// The [secret](access.md#secrets) that has logins for private repositories over https:
    /// [where source comes from](sources.md).
    "git.credentials_secret": Text;
    /// The secrets that have private keys for repositories over ssh, by host: `{"git.example" = "deploy-key"}`.
    "git.ssh_keys": Table = "{}", or "the keys of the server's user";
    /// The hosts that ssh trusts besides those in `~/.ssh/known_hosts`: the lines that `ssh-keyscan HOST` prints.
    "git.known_hosts": Text;

    /// The URL of the authority that [issues certificates](https.md#automatic-certificates), or `letsencrypt`, or
    /// `letsencrypt-staging`. Whoever sets it agrees to the authority's terms.
    "acme.directory": Text, or "none are ordered";
    /// The address to which the authority writes.
    "acme.email": Text;
    /// The certificate by which a private authority's server is trusted, as PEM.
    "acme.ca": Text, or "the authorities of the system";
    /// The [secret](access.md#secrets) that has `KEY_ID KEY`, for an authority that binds accounts to its own.
    "acme.binding_secret": Text;
    /// The ways to prove a host. Each order that fails is followed by one that takes the next.
    "acme.challenges": List = r#"["http-01","tls-alpn-01","dns-01"]"#;
    /// The names that get certificates besides the hosts of routes: `*.shop.example`.
    "acme.names": List = "[]", or "none";
    /// The names under which the API and DNS over TLS present a certificate that was ordered or given.
    "acme.api_names": List = "[]", or "none";
    /// The domains, with their subdomains, in which hosts of apps [get automatic certificates](https.md#allowed-domains-and-limits).
    "acme.domains": List = "[]", or "any domain";
    /// The maximum number of hosts of all apps that get automatic certificates. Renewals are not limited.
    "acme.certificates_max": Number = "1000";
    /// The same limit for one app, including its previews and environments.
    "acme.certificates_per_app_max": Number = "25";
    /// The domains, with their subdomains, for whose hosts [the cluster's CA](https.md#the-clusters-ca) signs at the ingress.
    "acme.cluster_ca_domains": List = "[]", or "any domain";
    /// The seconds that a record takes to reach all name servers of its zone.
    "acme.dns_wait_s": Number = "10";

    /// The most that all [files](files.md) together may take, in MiB.
    "files.quota_mib": Number, or "the disks";

    /// The seconds from one [scheduled backup](operations.md#back-up) to the next; 0 takes none.
    "backup.interval_s": Number = "0";
    /// The number of backups that are kept. Older ones of this cluster are deleted once a newer one is whole.
    "backup.keep": Number = "7";
    /// The directory for backups: best a network mount that all members see.
    "backup.directory": Text;
    /// Or the URL of a store that speaks the protocol of S3; `http://` only on a network that is trusted.
    "backup.s3.endpoint": Text;
    /// The bucket, which has to exist.
    "backup.s3.bucket": Text;
    /// The beginning of the names of the objects.
    "backup.s3.prefix": Text = "";
    /// The region that requests are signed for.
    "backup.s3.region": Text = "us-east-1";
    /// A file on each server, in TOML, mode 600: `access_key_id`, `secret_access_key`, and `session_token` for temporary
    /// ones. Without it, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
    "backup.s3.credentials_file": Text, or "the environment";
    /// Or the [secret](access.md#secrets) that has the same.
    "backup.s3.credentials_secret": Text;

    /// Keeps the cluster's feature level from rising above this value, so that you can
    /// [try a release and go back](operations.md#try-a-release-and-go-back).
    "upgrade.feature_level": Number, or "the highest level that all servers support";
};
