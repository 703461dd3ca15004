//! Alarms about agents, machines, networks, DNS and certificates.

use super::ObjectKind::{App, Certificate, Machine, Network, Node, NodePool, Service, Team, Zone};
use super::Page::Named;
use super::alarms;
use super::description::{Description, about, about_site};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::machines::registry::LABEL_SERVER;
use onward_statemachine::{NodeId, Span};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

alarms! {
    /// `machine` is a machine as it is shown: its serial number, and its name if it has one.
    SiteAlarm as Site;

    /// An agent is lost.
    AgentLost { node: NodeId, name: String } ("lost", "agents", Warning, "agents.md#failures") {
        about(Node, node, format!("agent {node} ({name}) is unreachable"))
            .command("; check the machine, or remove the agent with ", format!("node remove {node}"))
    }

    /// An agent was unreachable while the cluster's keys were rotated.
    AgentMissedRotation { node: NodeId, name: String, advice: String }
    ("lost", "agents", Warning, "agents.md#agents-that-miss-a-key-rotation") {
        about(Node, node, format!(
            "agent {node} ({name}) is unreachable and may have missed the rotation of the cluster's keys; {advice}"
        ))
        .suggest(format!("node invite --replaces {node}"))
    }

    /// Many agents became unreachable together, so their apps are not replaced.
    AgentOutage { silent: usize, total: usize, max_percent: u64 } ("outage", "agents", Critical, "agents.md#failures") {
        about_site(format!(
            "{silent} of {total} agents became unreachable together, so their apps are not being replaced. Check the \
             network and the power supply"
        ))
        .command(". If the machines are gone, run ", "node remove")
        .then(&format!(" for each, or raise `apps.lost_agents_max_percent` (now {max_percent})"))
    }

    /// The deletion of a team has not finished after 30 seconds.
    TeamDeletionStalled { team: String, reason: String } ("team_deletion", "access", Warning, "teams.md#delete-a-team") {
        about(Team, team, format!("the deletion of team `{team}` is waiting: {reason}"))
    }

    /// A Kubernetes cluster is unavailable.
    KubernetesUnavailable { name: String, error: String }
    ("kubernetes", "agents", Warning, "kubernetes.md#failures-and-maintenance") {
        about_site(format!("Kubernetes cluster `{name}` is unavailable, so its pods cannot be started or stopped: {error}"))
            .command("; if its credentials have changed, run ", "kubernetes add")
            .then(" again")
            .key(name)
    }

    /// A Kubernetes cluster must be added again after a restore.
    KubernetesDetached { name: String } ("kubernetes_restored", "agents", Warning, "kubernetes.md#failures-and-maintenance") {
        about_site(format!("Kubernetes cluster `{name}` has not been used since the restore"))
            .command("; run ", format!("kubernetes add {name}"))
            .then(" again")
            .key(name)
    }

    /// A node pool cannot create machines, or they do not join.
    PoolFailing { pool: String, error: String } ("pool_error", "agents", Warning, "node-pools.md#failures") {
        about(NodePool, pool, format!("node pool `{pool}`: {error}"))
            .command(" (see ", format!("node pool get {pool}"))
            .then(")")
    }

    /// A restore has paused a node pool.
    PoolPaused { pool: String, size: u32 } ("pool_paused", "agents", Warning, "node-pools.md#failures") {
        about(NodePool, pool, format!("node pool `{pool}` has been paused since the restore"))
            .command("; if the original site is gone, resume it with ", format!("node pool scale {pool} {size}"))
            .fix("scale", "Resume")
    }

    /// A machine of a node pool has been draining for five minutes.
    PoolCannotShrink { pool: String, name: String, obstacle: String, app: Option<Name> }
    ("pool_drain", "agents", Warning, "node-pools.md#failures", naming app) {
        about(NodePool, pool, format!("node pool `{pool}` cannot terminate `{name}` yet: {obstacle}"))
            .then(&format!(". To terminate it anyway, run `onward node remove {name}`"))
            .key(name)
    }

    /// The machines of a node pool cannot run a pending app that selects them.
    PoolCannotGrow { pool: String, app: Name, obstacle: String }
    ("pool_unfit", "agents", Warning, "node-pools.md#failures", naming [app]) {
        about(NodePool, pool, format!("node pool `{pool}` does not grow for app `{app}`, because its last machine {obstacle}"))
            .key(app)
    }

    /// A machine is `unhealthy` or `unreachable`.
    MachineFailed { serial: String, machine: String, state: String, reason: String, can_reboot: bool }
    ("health", "machines", Warning, "machines.md#lifecycle-states") {
        let reason = if reason.is_empty() { String::new() } else { format!(" ({})", reason.replace('`', "'")) };
        let description = about(Machine, serial, format!("machine {machine} is {state}{reason}"))
            .command(": see ", format!("machine get {serial}"));
        if *can_reboot {
            description.fix("reboot", "Reboot")
        } else {
            description.fix("mark_healthy", "Mark healthy")
        }
    }

    /// A retiring or retired machine may still be powered on.
    MachineStillOn { serial: String, machine: String, state: String, cause: String }
    ("power", "machines", Warning, "machines.md#retire-and-wipe-a-machine") {
        about(Machine, serial, format!("machine {machine} is {state} but may still be powered on because {cause}"))
            .command(": see ", format!("machine power status {serial}"))
            .fix("power_off", "Power off")
    }

    /// An installation, inspection, rescue or wipe of a machine failed.
    MachineTaskFailed { serial: String, task: String, reason: String }
    ("machine_task", "machines", Warning, "install-machines.md#failures-and-retries") {
        about(Machine, serial, format!("the {task} task of machine `{serial}` failed: {reason}"))
            .command("; run ", format!("machine task retry {serial}"))
            .command(" or ", format!("machine task cancel {serial}"))
    }

    /// A task has waited five minutes for apps or their data to leave a machine.
    MachineTaskWaiting { serial: String, task: String }
    ("machine_task", "machines", Warning, "install-machines.md#tasks") {
        about(Machine, serial, format!("the {task} task of machine `{serial}` is waiting for apps or their data to leave it"))
            .command(": see ", format!("machine task get {serial}"))
    }

    /// The identifiers of a machine or of its BMC contradict the inventory.
    MachineConflict { serial: String, detail: String }
    ("machine_identity", "machines", Warning, "network-boot.md#identity-conflicts") {
        about(Machine, serial, format!("the identity of machine `{serial}` is in conflict: {detail}"))
            .command("; check the hardware and the inventory, then run ", format!("machine resolve {serial}"))
    }

    /// A machine that is being installed by a template reported a failure.
    MachineBootFailed { serial: String, reason: String }
    ("machine_boot", "machines", Warning, "network-boot.md#report-boot-status") {
        about(Machine, serial, format!("machine `{serial}` reported that its boot failed: {reason}"))
    }

    /// A retiring machine stores app data.
    RetiringWithData { serial: String, node: NodeId, apps: BTreeSet<Name> }
    ("retirement", "machines", Warning, "machines.md#retire-and-wipe-a-machine", naming apps) {
        about(Machine, serial, format!("machine `{serial}` is not retired yet, because it stores the data of {}", listed(apps)))
            .command("; move the data with ", format!("node drain {node} --move-data"))
            .command(", or give it up with ", format!("node remove {node} --leave-data"))
    }

    /// A retiring machine stores the data of deleted apps.
    RetiringWithDeletedApps { serial: String, node: NodeId, apps: BTreeSet<Name> }
    ("retirement", "machines", Warning, "machines.md#retire-and-wipe-a-machine", naming apps) {
        about(Machine, serial, format!("machine `{serial}` is not retired yet, because it has the only data of deleted apps ({})", listed(apps)))
            .command("; to delete their directories, see ", "app data delete --help")
            .command(", or give them up with ", format!("node remove {node}"))
    }

    /// A retiring machine still runs apps after five minutes.
    RetiringWithApps { serial: String, node: NodeId, apps: BTreeSet<Name> }
    ("retirement", "machines", Warning, "machines.md#retire-and-wipe-a-machine", naming apps) {
        about(Machine, serial, format!("machine `{serial}` is not retired yet, because it still runs {}", listed(apps)))
            .command("; check that another node can run them, or stop them with ", format!("node remove {node}"))
    }

    /// A rolling reboot has waited five minutes for apps to leave a machine.
    RebootWaiting { serial: String, apps: BTreeSet<Name> }
    ("reboot", "machines", Warning, "machines.md#lifecycle-states", naming apps) {
        about(Machine, serial, format!(
            "a rolling reboot is waiting for {} to leave machine `{serial}`; check that another node can run them",
            listed(apps)
        ))
    }

    /// A machine has the address of an Onward server.
    ServerAddressTaken { serial: String, machine: String, address: IpAddr, node: NodeId }
    ("server_address", "machines", Warning, "machines.md#address-conflicts-with-onward-servers") {
        about(Machine, serial, format!(
            "machine {machine} is assigned {address}, which server {node} already uses, so DHCP will not offer it"
        ))
        .command(": move the machine with ", format!("machine set {serial} --index NUMBER"))
        .command(", or run ", format!("machine label {serial} {LABEL_SERVER}=true"))
        .then(" if it is that server")
    }

    /// The Tang keys may have been stolen with the cluster's earlier keys.
    TangKeysExposed {} ("tang_keys", "machines", Warning, "disk-encryption.md#replace-stolen-tang-keys") {
        about_site("the Tang keys of all machines may have been stolen with the cluster's earlier keys")
            .command("; run ", "machine rotate-disk-keys")
            .then(", then bind the encrypted disks again")
    }

    /// The scheduled NetBox synchronization failed.
    NetboxFailed { error: String } ("netbox", "machines", Warning, "machines.md#synchronize-from-netbox") {
        about_site(format!("the scheduled NetBox synchronization failed: {error}")).command("; see ", "machine sync --dry-run")
    }

    /// A machine's address conflicts with a network's ranges or leases.
    AddressConflict { network: String, machine: String, conflict: String }
    ("conflict", "networks", Warning, "networks.md#check-usage-and-conflicts") {
        about(Network, network, format!("address conflict in network `{network}`: machine {machine} {conflict}"))
            .command("; see ", format!("network get {network}"))
    }

    /// A server cannot serve a service address, or no server matches its selector.
    AddressUnserved { address: String, failure: Option<(NodeId, String)> }
    ("service_address", "networks", Critical, "service-addresses.md") {
        let description = match failure {
            Some((node, problem)) => about(Node, node, format!("server {node} cannot serve {address}: {problem}")),
            None => about_site(format!("no server matches the selector of {address}")),
        };
        description.command("; see ", "network address list").key(address)
    }

    /// A DHCP pool is at least 90% full. Critical once it is full.
    DhcpPoolFull { range: String, used: u64, addresses: u64 } ("dhcp_pool", "dhcp", Varies, "dhcp.md#pools-and-leases") {
        let how = if used == addresses { "full" } else { "nearly full" };
        about_site(format!("DHCP pool {range} is {how} ({used} of {addresses} addresses in use)"))
            .command(": see ", "machine leases")
            .command(" or ", "settings explain dhcp.pools")
            .key(range)
            .critical_if(used == addresses)
    }

    /// A service has no serving instance.
    ServiceDown { service: String } ("instances", "services", Critical, "service-discovery.md#health-and-ttls") {
        about(Service, service, format!("service `{service}` has no serving instances"))
            .command(": see ", format!("service get {service}"))
    }

    /// A secondary zone has not been transferred yet.
    ZoneNotTransferred { zone: String } ("not_served", "zones", Critical, "zone-transfers.md") {
        about(Zone, zone, format!("zone `{zone}` has not been transferred from its primary yet"))
            .command(": see ", "cluster status -o wide")
    }

    /// A secondary zone has expired.
    ZoneExpired { zone: String } ("not_served", "zones", Critical, "zone-transfers.md") {
        about_zone(zone, "has expired and is not being served because it could not be refreshed from a primary")
    }

    /// The transfers of a secondary zone fail.
    TransferFailed { zone: String, error: String } ("transfer", "zones", Warning, "zone-transfers.md") {
        about(Zone, zone, format!("cannot transfer zone `{zone}`: {error}"))
    }

    /// A secondary name server does not accept NOTIFY messages.
    NotifyRefused { server: SocketAddr, error: String } ("notify", "zones", Warning, "zone-transfers.md") {
        about_site(format!(
            "secondary name server {server} is not accepting NOTIFY messages ({error}); add every node to its list of \
             primaries, or remove it from `dns.notify`"
        ))
        .key(server)
    }

    /// A catalog zone cannot be published or followed.
    CatalogUnusable { zone: String, problem: String } ("catalog", "zones", Warning, "zone-transfers.md") {
        about(Zone, zone, problem)
    }

    /// DNSSEC signatures are not being renewed, or have expired.
    SignaturesExpiring { zone: String, is_expired: bool } ("signatures", "zones", Critical, "dnssec.md#keys-and-signatures") {
        if *is_expired {
            about_zone(zone, "has expired DNSSEC signatures")
        } else {
            about_zone(zone, "has DNSSEC signatures that expire soon and have not been renewed")
        }
    }

    /// A DNSSEC key may have been stolen with the cluster's earlier keys.
    DnssecKeyExposed { zone: String } ("dnssec_key", "zones", Warning, "dnssec.md#replace-stolen-keys") {
        about(Zone, zone, format!("zone `{zone}` has a DNSSEC key that may have been stolen with the cluster's earlier keys"))
            .command("; complete a key rollover with ", format!("dns zone rollover {zone}"))
    }

    /// The private DNSSEC key of a zone was lost in a restore without secrets.
    DnssecKeyLost { zone: String } ("dnssec_key_lost", "zones", Critical, "disaster-recovery.md#recovery-key") {
        about(Zone, zone, format!("zone `{zone}` cannot be signed, because its private DNSSEC key is lost"))
            .command("; create a new key with ", format!("dns zone sign {zone}"))
            .then(", and replace the DS record in the parent zone")
    }

    /// A generated TSIG key was lost in a restore without secrets.
    TsigKeyLost { key: String } ("tsig_key_lost", "zones", Warning, "disaster-recovery.md#recovery-key") {
        about_site(format!("the secret of TSIG key `{key}` is lost"))
            .command("; run ", format!("dns key remove {key}"))
            .then(", then create the key again")
            .key(key)
    }

    /// A restore with a new CA has kept a recovery key that may have been stolen.
    RecoveryKeyExposed {} ("recovery_key", "access", Warning, "stolen-credentials.md#restore-a-backup-from-before-a-theft") {
        about_site("the recovery key of the restored backup may have been stolen, and also decrypts new backups".to_owned())
            .command("; run ", "secret rotate-key")
    }

    /// Secrets, passwords or private keys may have been stolen with the cluster's earlier keys.
    CredentialsExposed { counts: String } ("credentials", "access", Warning, "stolen-credentials.md#replace-the-remaining-credentials") {
        about_site(format!("credentials may have been stolen with the cluster's earlier keys: {counts}"))
            .command("; see ", "credential list --exposed")
    }

    /// A TSIG key may have been stolen with the cluster's earlier keys.
    TsigKeyExposed { key: String } ("tsig_key", "zones", Warning, "dnssec.md#replace-stolen-keys") {
        about_site(format!("TSIG key `{key}` may have been stolen with the cluster's earlier keys"))
            .command("; run ", format!("dns key remove {key}"))
            .then(", then create the key again")
            .key(key)
    }

    /// None of the DNS forwarders for a domain responds.
    ForwardersDown { suffix: String } ("forwarders", "zones", Warning, "dns.md#resolver") {
        about_site(format!("none of the DNS forwarders for `{suffix}` is responding"))
            .command("; see ", "settings explain dns.forward")
            .key(suffix)
            .fix_on(Named("setting/dns.forward"), "edit", "Edit forwarders")
    }

    /// A certificate that is not renewed automatically expires soon. Critical once it has expired, if it is in use.
    CertificateExpiring { name: String, is_expired: bool, is_used: bool, apps: BTreeSet<Name> }
    ("expiry", "certificates", Varies, "https.md#renewal") {
        let state = if *is_expired { "has expired" } else { "expires soon" };
        about(Certificate, name, format!("certificate `{name}` {state} and is not renewed automatically"))
            .command("; replace it with ", "https put")
            .command(", or remove it with ", "https remove")
            .critical_if(*is_expired && *is_used)
            .affecting(apps)
    }

    /// A certificate could not be issued or renewed. Critical once it has expired, if it is in use.
    OrderFailed { name: String, is_issued: bool, is_expired: bool, is_used: bool, reason: String, apps: BTreeSet<Name> }
    ("expiry", "certificates", Varies, "https.md#renewal") {
        let state = match (is_issued, is_expired) {
            (false, _) => "could not be issued",
            (true, false) => "is still valid but could not be renewed",
            (true, true) => "has expired",
        };
        about(Certificate, name, format!("certificate `{name}` {state}: {reason}"))
            .command(". Run ", format!("https renew '{name}'"))
            .then(" to retry now")
            .fix("renew", "Renew")
            .critical_if(*is_expired && *is_used)
            .affecting(apps)
    }

    /// A certificate has expired before the CA issued its successor. Critical if it is in use.
    RenewalOverdue { name: String, is_used: bool, apps: BTreeSet<Name> } ("expiry", "certificates", Varies, "https.md#renewal") {
        about(Certificate, name, format!("certificate `{name}` has expired, and has not been renewed yet"))
            .command(": see ", "https list")
            .critical_if(*is_used)
            .affecting(apps)
    }

    /// An order has been pending for 30 minutes.
    OrderPending { name: String, age_ms: u64 } ("order", "certificates", Warning, "https.md#renewal") {
        about(Certificate, name, format!(
            "the order for certificate `{name}` is still pending after {}; Onward continues to poll the CA",
            Span(*age_ms)
        ))
    }

    /// A certificate is outside `acme.domains`, and will not be renewed.
    OutsideDomains { name: String } ("acme_domains", "certificates", Warning, "https.md#renewal") {
        about(Certificate, name, format!("certificate `{name}` will not be renewed, because it is outside `acme.domains`"))
            .command("; add its domain to that setting, or run ", format!("https remove '{name}'"))
    }

    /// The private key of an uploaded certificate is missing.
    PrivateKeyMissing { name: String } ("private_key", "certificates", Warning, "https.md#renewal") {
        about(Certificate, name, format!(
            "the private key of certificate `{name}` is missing, which can happen after a restore"
        ))
        .command("; upload the certificate again with ", "https put")
    }

    /// An app or the cluster has reached its limit of certificates.
    CertificateLimit { app: Option<Name>, limit: usize, host: String, others: usize }
    ("certificate_limit", "certificates", Warning, "https.md#renewal") {
        let others = if *others > 0 { format!(" and {others} more") } else { String::new() };
        let start = format!("cannot order a certificate for `{host}`{others}");
        let description = match app {
            Some(app) => about(App, app, format!(
                "{start}: app `{app}` has reached its certificate limit, `acme.certificates_per_app_max` ({limit})"
            )),
            None => about_site(format!(
                "{start}: the cluster has reached its certificate limit, `acme.certificates_max` ({limit})"
            )),
        };
        description.then("; raise the limit, or add a wildcard such as `*.DOMAIN` to `acme.names`")
    }

    /// Requests to the CA fail.
    CaUnavailable { directory: String, waiting: usize, reason: String } ("ca", "certificates", Warning, "https.md#renewal") {
        about_site(format!(
            "requests to the CA {directory} are failing (certificates waiting to be issued: {waiting}): {reason}"
        ))
    }

    /// The CA's rate limit was reached.
    CaRateLimit { domain: Option<String>, remaining_ms: u64, waiting: usize, reason: String }
    ("rate_limit", "certificates", Warning, "https.md#renewal") {
        let orders = match domain {
            Some(domain) => format!("certificate orders for new hosts in {domain}"),
            None => "all orders".to_owned(),
        };
        about_site(format!(
            "the CA's rate limit was reached, so {orders} are paused for {} (certificates waiting to be issued: \
             {waiting}): {reason}. To reduce the number of certificates, add a wildcard such as `*.DOMAIN` to `acme.names`",
            Span(*remaining_ms)
        ))
    }
}

fn about_zone(zone: &str, fault: &str) -> Description {
    about(Zone, zone, format!("zone `{zone}` {fault}")).command(": see ", format!("dns zone get {zone}"))
}

fn listed(apps: &BTreeSet<Name>) -> String {
    Vec::from_iter(apps.iter().map(|app| app.0.as_str())).join(", ")
}
