//! The settings that all servers of a site share.

/// The settings that live in the log. A server's file may override each, except those of `sso`.
pub const OF_THE_SITE: &[super::Setting] = settings! {
    /// UDP and TCP port for DNS. 0 disables the listener.
    "dns.port": Number = "7453";
    /// Port for DNS over TLS, usually 853. 0 disables the listener.
    "dns.port_tls": Number, or "7454 on loopback";
    /// DNS zone that contains the names of services and machines.
    "dns.zone": Text = "onward.internal";
    /// Client addresses and networks allowed to send DNS queries, such as `10.0.0.0/8`. Other clients are refused.
    "dns.networks": List = "[]", or "all clients";
    /// Addresses and networks allowed to request [zone transfers](../guides/zone-transfers.md).
    "dns.transfers": List = "[]", or "none";
    /// Secondary name servers to notify when a zone changes, such as `10.0.0.53`.
    "dns.notify": List = "[]", or "none";
    /// Client addresses and networks allowed to use Onward as a [DNS resolver](../guides/dns.md#resolver) for external
    /// names. Use together with `dns.forward` or `dns.recursion`.
    "dns.resolve": List = "[]", or "none";
    /// DNS forwarders for external names, by domain suffix. Example: `{"." = ["10.0.0.53"]}`.
    "dns.forward": Table = "{}", or "none";
    /// Resolve external names recursively, starting at the root servers.
    "dns.recursion": Boolean = "false";
    /// IP addresses of the root servers used for recursion.
    "dns.roots": List = "[]", or "the public root servers";
    /// [Response rate limit](../guides/dns.md): the maximum number of similar UDP responses per second to each public
    /// client network. 0 means unlimited.
    "dns.rate_limit": Number = "200";
    /// Maximum number of DNS connections over TCP and over TLS. At the limit, a new connection closes the one that has
    /// been idle the longest.
    "dns.connections_max": Number = "500";
    /// Publish DHCP clients in DNS as `NAME.dhcp.ZONE`, using the hostname that each client sends.
    "dns.leases": Boolean = "false";
    /// Client networks for each [DNS view](../guides/dns.md) (split-horizon DNS). Example: `{inside = ["10.0.0.0/8"]}`.
    "dns.views": Table = "{}", or "none";
    /// Name of a [catalog zone](../guides/zone-transfers.md) that lists all zones for secondary name servers.
    "dns.catalog": Text = "", or "none";
    /// Catalog zones from other name servers. Onward becomes a secondary for every zone that they list.
    "dns.follow_catalogs": List = "[]", or "none";

    /// Port for [DHCP](../guides/dhcp.md), usually 67. Each server listens on all of its addresses. 0 disables DHCP.
    "dhcp.port": Number, or "7467 on loopback";
    /// Serve [DHCPv6](../guides/dhcp.md#dhcpv6) to registered machines, on UDP port 547 of all of a server's addresses.
    "dhcp.ipv6": Boolean = "false";
    /// DHCP mode: `server` assigns addresses; `proxy` provides only boot information while another DHCP server assigns
    /// addresses.
    "dhcp.mode": Text = "server";
    /// Address ranges for unregistered machines, such as `10.0.0.100-10.0.0.200`. If the subnet is not in the address
    /// plan, append the prefix length and router: `/24 via 10.0.0.1`.
    "dhcp.pools": List = "[]", or "none";
    /// DHCP lease time, in seconds.
    "dhcp.lease_s": Number = "3600";
    /// DNS servers sent to DHCP clients.
    "dhcp.dns": List = "[]", or "none";
    /// Domain name sent to DHCP clients. Set it to `node.ZONE`, where `ZONE` is `dns.zone`, to let clients reach
    /// machines by hostname.
    "dhcp.domain": Text = "", or "none";
    /// DNS search domains sent to DHCP clients.
    "dhcp.search": List = "[]", or "none";
    /// IP addresses of the NTP servers sent to DHCP clients.
    "dhcp.ntp": List = "[]", or "none";
    /// Additional [DHCP options](../guides/dhcp.md) for all or selected clients. Example:
    /// `{"rack=3" = {interface-mtu = 9000}}`.
    "dhcp.options": Table = "{}", or "none";

    /// Port for network boot over TFTP, usually 69. 0 disables TFTP.
    "tftp.port": Number, or "7469 on loopback";
    /// Client addresses and networks allowed to download boot scripts, boot configuration and the files under `boot/`
    /// over HTTP and TFTP.
    "boot.networks": List = "[]", or "all clients";
    /// The networks on which unregistered machines boot the service image and report their hardware.
    "boot.inspect": List = "[]", or "none";
    /// Boot loader that DHCP offers to BIOS machines: the name of a [stored file](../guides/files.md) under `boot/`.
    "boot.loaders.bios": Text = "undionly.kpxe";
    /// Boot loader that DHCP offers to x86-64 UEFI machines: the name of a stored file under `boot/`.
    "boot.loaders.x86_64": Text = "ipxe-x86_64.efi";
    /// Boot loader that DHCP offers to ARM64 UEFI machines: the name of a stored file under `boot/`.
    "boot.loaders.arm64": Text = "ipxe-arm64.efi";
    /// Mark a machine `unreachable` this many seconds after its last [status report](../guides/network-boot.md). Must
    /// be at least 120, or 0 to disable the timeout.
    "boot.silent_after_s": Number = "0";

    /// Name of the secret that contains the [BMC credentials](../guides/power.md).
    "bmc.accounts_secret": Text = "bmc";
    /// Maximum number of concurrent power operations.
    "bmc.at_once": Number = "50";
    /// Mark a machine `unreachable` if its BMC has not responded for this many seconds, unless the machine has reported
    /// its own status. 0 disables BMC polling.
    "bmc.silent_after_s": Number = "0";
    /// How long to retry a failed power operation, in seconds. A BMC can take several minutes to restart.
    "bmc.retry_s": Number = "900";

    /// URL of the [NetBox](../guides/machines.md#synchronize-from-netbox) instance that machines are
    /// synchronized from, such as `https://netbox.example`.
    "netbox.url": Text;
    /// Name of the secret that contains a read-only NetBox API token.
    "netbox.token_secret": Text, or "anonymous access";
    /// NetBox query parameters that select the devices, such as `site=north&role=server`.
    "netbox.filter": Text = "", or "all devices";
    /// Interval between synchronizations, in seconds (minimum 10). With 0, only `onward machine sync` synchronizes.
    "netbox.interval_s": Number = "0";
    /// Changes to the mapping from device status to machine state, such as `{offline = "retiring"}`. An empty state
    /// ignores the status.
    "netbox.states": Table = "{}", or "none";
    /// Where rack numbers come from: `name` (the last number in the rack's name) or `id` (the rack's ID in NetBox).
    "netbox.rack_numbers": Text = "name";
    /// Maximum number of machines that a scheduled synchronization retires or takes an address from. A larger change
    /// raises an alarm and waits for `onward machine sync`.
    "netbox.disruptions_max": Number = "3";

    /// How long a problem must last before it is [notified](../guides/notifications.md), and how long it must be gone
    /// before its end is notified, in seconds.
    "alarms.delay_s": Number = "60";
    /// How long a notification waits for others to send in the same message, in seconds.
    "alarms.group_s": Number = "15";
    /// The address at which people open the console, for links in notifications, such as `https://onward.example:7400`.
    "alarms.console_url": Text, or "the sending server's address";

    /// Port of the [etcd API](../guides/etcd.md); etcd itself uses 2379. 0 disables the listener.
    "etcd.port": Number, or "disabled";
    /// How long etcd clients can read and watch earlier versions of keys, in seconds. With 0, only clients compact.
    "etcd.retention_s": Number = "3600";

    /// Port on which ZEO clients connect to [ZODB storages](../guides/zodb.md). 0 disables the listener. A server uses
    /// TLS on this port only if its configuration file sets `zeo.certificate`.
    "zeo.port": Number, or "7490 on loopback";
    /// Addresses and networks from which ZEO clients may connect. Changes do not affect open connections.
    "zeo.networks": List = "[]", or "all clients";
    /// Create a storage automatically when a client first requests it. Storage `1` always exists.
    "zeo.create": Boolean = "false";
    /// Use MessagePack for new ZEO connections. Clients need the `msgpack` package.
    "zeo.msgpack": Boolean = "false";
    /// Make new ZEO connections read-only.
    "zeo.read_only": Boolean = "false";
    /// Number of missed transactions at which a reconnecting ZEO client must discard its cache.
    "zeo.invalidation_queue_size": Number, or "unlimited";
    /// Maximum time between a transaction's vote (`tpc_vote`) and its commit or abort, in seconds.
    "zeo.transaction_timeout_s": Number, or "no timeout while the client is connected";

    /// Port for HTTP requests to apps. 0 disables the listener.
    "ingress.port": Number = "7480";
    /// Port for [HTTPS](../guides/https.md) requests to apps, usually 443. 0 disables the listener.
    "ingress.port_tls": Number, or "7443 on loopback";
    /// Base domain for apps. Every app is reachable at `NAME.DOMAIN` in addition to its own routes.
    "ingress.domain": Text, or "`apps.` followed by the value of `dns.zone`";
    /// Addresses and networks of trusted [reverse proxies](../guides/ingress.md) in front of the ingress.
    "ingress.trusted_proxies": List = r#"["127.0.0.0/8","::1/128"]"#;
    /// Ports that [apps may publish](../guides/ingress.md), such as `5432,7000-7999`. An empty value allows none.
    "ingress.ports": Text = "1024-65535";
    /// Domains, including their subdomains, in which developers may [declare routes](../guides/ingress.md). Other
    /// hostnames require the `write settings` permission.
    "ingress.route_domains": List = "[]", or "any domain";
    /// Idle timeout while the ingress waits for a replica's response, in seconds. Sending or receiving data resets the
    /// timer.
    "ingress.timeout_s": Number = "120";
    /// HTML that browsers get from an app in [maintenance](../guides/ingress.md#maintenance) that has no page of its own.
    "ingress.maintenance_page": Text, or "a built-in page";
    /// HTML that browsers get when an app without an [error page](../guides/ingress.md#error-pages) of its own is unavailable.
    "ingress.error_page": Text, or "a built-in page";
    /// Name of the [secret](../guides/secrets.md) that contains credentials for
    /// [container registries](../guides/containers.md).
    "apps.registries_secret": Text;
    /// How long a node can be unreachable before its apps move to other nodes, in seconds (minimum 3). If you lower
    /// the value, the change takes effect after the old timeout has elapsed, so that no app runs twice.
    "apps.lost_after_s": Number = "15";
    /// If more than this percentage of the [agents](../guides/agents.md), and at least three, become unreachable
    /// together, Onward raises an alarm instead of replacing their apps. 100 always replaces them.
    "apps.lost_agents_max_percent": Number = "33";
    /// Whether servers run apps. If false, apps move to [agents](../guides/agents.md), as soon as the site has any.
    "apps.run_on_servers": Boolean = "true";
    /// Number of [builds](../guides/builds.md) (images or directories) that each server retains per app for fast
    /// rollbacks.
    "apps.builds_kept": Number = "5";
    /// Number of days for which deleted apps, previews and add-ons stay in the [trash](../guides/trash.md). 0 makes every
    /// deletion permanent, and empties the trash.
    "apps.trash_days": Number = "7";
    /// [Memory limit](../guides/scaling.md) for each app replica, in MiB.
    "apps.memory_max_mib": Number, or "unlimited";
    /// Maximum number of processes per app replica. In a container, threads also count.
    "apps.pids_max": Number = "4096";
    /// The [teams](../guides/teams.md#private-repositories-and-registries) that may use the site's logins for repositories and
    /// registries, besides `default`.
    "apps.credential_teams": List = "[]", or "all teams";
    /// Free space below which a node [stops the apps that fill its disk](../guides/disk-space.md), in MiB. 0 never stops them.
    "apps.disk_reserve_mib": Number, or "depends on the size of the disk";
    /// Maximum total size of each app's [data backups](../guides/app-backups.md), in MiB.
    "apps.backup_quota_mib": Number, or "half of `files.quota_mib`";
    /// Base images for [detected languages](../guides/builds.md), by language. `{version}` is replaced with the
    /// version, and an empty name runs the language outside of containers. Example:
    /// `{python = "registry.example/python:{version}"}`.
    "apps.base_images": Table = "{}", or "the official images on Docker Hub";
    /// Cloud Native Buildpacks builder image that [builds](../guides/builds.md) apps instead of the built-in detection.
    "apps.buildpacks_builder": Text, or "buildpacks are not used";
    /// Whether servers use micromamba to install [language runtimes](../guides/builds.md) that they lack from
    /// conda-forge.
    "apps.install_runtimes": Boolean = "false";
    /// Default environment variables of all builds, such as a proxy or a package mirror. Every developer can read them.
    /// Example: `{PIP_INDEX_URL = "https://pypi.example/simple"}`.
    "apps.build_env": Table = "{}";
    /// Names of the secrets that contain the administrator URLs of existing servers for
    /// [add-ons](../guides/addons.md), by add-on. Example: `{postgres = "postgres-admin"}`.
    "apps.addon_servers": Table = "{}", or "Onward runs a server for each add-on";
    /// Container images for the servers of [add-ons](../guides/addons.md), by add-on. Example:
    /// `{postgres = "postgres:16"}`.
    "apps.addon_images": Table = "{}", or "the installed programs, otherwise the official images";
    /// File name of a [deploy hook](../guides/deploy-hooks.md) in `apps.hooks_dir` that runs before each deploy and
    /// can reject it.
    "apps.pre_deploy_hook": Text;
    /// File name of a [deploy hook](../guides/deploy-hooks.md) in `apps.hooks_dir` that runs after each deploy or
    /// rollback.
    "apps.post_deploy_hook": Text;
    /// Name of the [secret](../guides/secrets.md) that contains HTTPS credentials for
    /// [private Git repositories](../guides/github.md).
    "git.credentials_secret": Text;
    /// Names of the secrets that contain SSH private keys for Git repositories, by host. Example:
    /// `{"git.example" = "deploy-key"}`.
    "git.ssh_keys": Table = "{}", or "the SSH keys of the server's user";
    /// SSH host keys to trust in addition to `~/.ssh/known_hosts`, in the format printed by `ssh-keyscan HOST`.
    "git.known_hosts": Text;

    /// CA to use for [automatic certificates](../guides/https.md): an ACME directory URL, `letsencrypt` or
    /// `letsencrypt-staging`. By setting this, you accept the CA's terms of service.
    "acme.directory": Text, or "ACME is disabled";
    /// Contact email address for the ACME account.
    "acme.email": Text;
    /// CA certificate used to verify a private ACME server, in PEM format.
    "acme.ca": Text, or "the system trust store";
    /// Name of the [secret](../guides/secrets.md) that contains `KEY_ID KEY`, for a CA that requires external account
    /// binding (EAB).
    "acme.binding_secret": Text;
    /// ACME challenge types to use. If a certificate order fails, Onward retries with the next type in the list.
    "acme.challenges": List = r#"["http-01","tls-alpn-01","dns-01"]"#;
    /// Names to request certificates for in addition to the hostnames of routes, such as `*.shop.example`.
    "acme.names": List = "[]", or "none";
    /// Hostnames for which the API and DNS over TLS present an ACME or uploaded certificate.
    "acme.api_names": List = "[]", or "none";
    /// Domains, including their subdomains, in which app hostnames get [automatic certificates](../guides/https.md).
    "acme.domains": List = "[]", or "any domain";
    /// Maximum number of hostnames that get automatic certificates, across all apps. Renewals are not limited.
    "acme.certificates_max": Number = "1000";
    /// Maximum number of hostnames per app that get automatic certificates, including the app's previews and
    /// environments.
    "acme.certificates_per_app_max": Number = "25";
    /// Domains, including their subdomains, for which the [cluster CA](../guides/https.md) issues ingress certificates.
    "acme.cluster_ca_domains": List = "[]", or "any domain";
    /// How long to wait for a DNS-01 challenge record to propagate to all of the zone's name servers, in seconds.
    "acme.dns_wait_s": Number = "10";

    /// URL of the identity provider for [single sign-on](../guides/single-sign-on.md): an OpenID Connect issuer, or the
    /// address of GitHub.
    "sso.issuer": Text, or "single sign-on is disabled";
    /// Protocol of the identity provider: `oidc` or `github`.
    "sso.protocol": Text = "oidc";
    /// URL at which browsers reach the cluster, such as `https://onward.example:7400`. The provider must accept this URL,
    /// followed by `/ui/`, as a redirect URI.
    "sso.url": Text;
    /// Client ID that the identity provider assigned to the cluster.
    "sso.client_id": Text;
    /// Name of the [secret](../guides/secrets.md) that contains the client secret.
    "sso.credentials_secret": Text, or "a public client without a secret";
    /// Scopes to request from an OpenID Connect provider, in addition to `openid`.
    "sso.scopes": List = r#"["email","profile"]"#;
    /// Claim that lists a person's groups. Use dots for a nested claim, such as `realm_access.roles`.
    "sso.groups_claim": Text = "groups";
    /// Roles by group, verified email address or email domain. Example:
    /// `{"group:ops" = ["operator"], "domain:north.example" = ["reader"]}`.
    "sso.roles": Table = "{}", or "nobody can sign in";
    /// How long a session lasts until the provider must confirm the person again, in seconds (minimum 60).
    "sso.session_s": Number = "28800";
    /// CA certificate used to verify a private identity provider, in PEM format.
    "sso.ca": Text, or "the system trust store";

    /// Maximum total size of all [stored files](../guides/files.md), in MiB.
    "files.quota_mib": Number, or "limited only by disk space";

    /// Interval between [scheduled backups](../guides/backups.md), in seconds. 0 disables scheduled backups.
    "backup.interval_s": Number = "0";
    /// Number of backups to retain. This cluster's older backups are deleted after a new backup completes.
    "backup.keep": Number = "7";
    /// Directory for scheduled backups, preferably a network mount shared by all servers.
    "backup.directory": Text;
    /// URL of an S3-compatible object store to use instead of `backup.directory`. Use `http://` only on a trusted
    /// network.
    "backup.s3.endpoint": Text;
    /// S3 bucket for backups. The bucket must already exist.
    "backup.s3.bucket": Text;
    /// Prefix for the S3 object keys of backups.
    "backup.s3.prefix": Text = "";
    /// Region used to sign S3 requests.
    "backup.s3.region": Text = "us-east-1";
    /// Path of a TOML file (mode 600) on each server that contains `access_key_id`, `secret_access_key` and, for
    /// temporary credentials, `session_token`. By default, Onward reads `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`
    /// and `AWS_SESSION_TOKEN`.
    "backup.s3.credentials_file": Text, or "AWS environment variables";
    /// Name of a [secret](../guides/secrets.md) that contains the S3 credentials. An alternative to
    /// `backup.s3.credentials_file`, in the same format.
    "backup.s3.credentials_secret": Text;

    /// URL of an S3-compatible object store to [offload](../guides/offload.md) files and older ZODB data to. Use
    /// `http://` only on a trusted network.
    "offload.s3.endpoint": Text, or "nothing is offloaded";
    /// S3 bucket for offloaded data. The bucket must already exist.
    "offload.s3.bucket": Text;
    /// Prefix for the S3 object keys of offloaded data.
    "offload.s3.prefix": Text = "";
    /// Region used to sign S3 requests.
    "offload.s3.region": Text = "us-east-1";
    /// Path of a credentials file on each server, in the format of `backup.s3.credentials_file`.
    "offload.s3.credentials_file": Text, or "AWS environment variables";
    /// Name of a [secret](../guides/secrets.md) that contains the S3 credentials. An alternative to
    /// `offload.s3.credentials_file`, in the same format.
    "offload.s3.credentials_secret": Text;
    /// Age at which files and ZODB records move to the bucket, in seconds.
    "offload.after_s": Number = "86400";
    /// Maximum size of each server's disk cache of offloaded data, in MiB.
    "offload.cache_mib": Number = "1024";
    /// How long an object stays in the bucket after its last use, in seconds. Must exceed the duration of a backup.
    "offload.delete_after_s": Number = "604800";
    /// Stop offloading, and copy all offloaded data back to the servers.
    "offload.recall": Boolean = "false";

    /// Highest feature level that the cluster may reach. Set it before an upgrade so that you can
    /// [roll back to the previous version](../guides/upgrade.md).
    "upgrade.feature_level": Number, or "the highest level that all servers support";
    /// How long the first server runs a new release before the others follow, in seconds.
    "upgrade.canary_s": Number = "120";
    /// URL of a release directory to poll for [automatic upgrades](../guides/upgrade.md#automatic-upgrades).
    "upgrade.url": Text, or "no automatic upgrades";
    /// Interval between polls of `upgrade.url`, in seconds.
    "upgrade.poll_interval_s": Number = "3600";
    /// Maintenance window for automatic upgrades, as `[DAYS] HH:MM-HH:MM [TIME_ZONE]`, such as
    /// `Sat,Sun 02:00-05:00 Europe/Berlin`. The default time zone is UTC.
    "upgrade.window": Text, or "any time";
    /// Delay before an automatic upgrade is confirmed, in seconds. Until then, you can roll it back. With 0, you must
    /// confirm it yourself.
    "upgrade.confirm_after_s": Number = "86400";
};
