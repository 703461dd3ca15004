//! The one-byte prefix of each table.
//!
//! Prefixes are append-only: a retired one stays listed and is never given to another table. `0xfe` is reserved as the
//! first byte of longer prefixes.

/// `sys`: single rows of the machinery itself (see [`crate::log::system`]).
pub const SYSTEM: u8 = 0x01;
/// Journal: revision -> the events of that revision.
pub const JOURNAL: u8 = 0x02;
/// Duplicate replies: command id -> outcome.
pub const REPLIES: u8 = 0x03;
/// Marks in the journal: revision -> how much of it lies before.
pub const JOURNAL_MARKS: u8 = 0x04;

/// The settings of the site, one row.
pub const SITE_SETTINGS: u8 = 0x08;
/// How each server stands to them, by node.
pub const SETTINGS_REPORTS: u8 = 0x09;

/// Machines by serial.
pub const MACHINES: u8 = 0x10;
/// Serial by NIC hardware address.
pub const MACHINE_MACS: u8 = 0x11;
/// Serial by (rack, index in rack).
pub const MACHINE_SLOTS: u8 = 0x12;
/// The address plan.
pub const ADDRESS_PLAN: u8 = 0x13;
/// Boot templates by name.
pub const BOOT_TEMPLATES: u8 = 0x14;
/// Serial by machine or BMC address.
pub const MACHINE_ADDRESSES: u8 = 0x15;
/// Bodies of boot templates by name.
pub const BOOT_TEMPLATE_BODIES: u8 = 0x16;
/// Machines by the lower case of their serials, as DNS asks for them.
pub const MACHINE_NAMES: u8 = 0x17;
/// Notes of machines by serial.
pub const MACHINE_NOTES: u8 = 0x18;
/// The last boots of machines by serial.
pub const BOOTS: u8 = 0x19;
/// Leases of DHCP by address.
pub const LEASES: u8 = 0x1a;
/// Leased addresses by (client, address).
pub const LEASE_CLIENTS: u8 = 0x1b;
/// How many leases there are, one row.
pub const LEASE_COUNT: u8 = 0x1c;
/// The last boot step of machines, by serial.
pub const MACHINE_PROGRESS: u8 = 0x1d;
/// Machines that are not registered, by hardware address.
pub const DISCOVERED_MACHINES: u8 = 0x1e;
/// The number of discovered machines, one row.
pub const DISCOVERED_COUNT: u8 = 0x1f;

/// Power orders of machines, by serial.
pub const MACHINE_POWER: u8 = 0x70;
/// Rounds of reboots by number.
pub const REBOOT_ROUNDS: u8 = 0x71;
/// Machines of reboot rounds by (round, serial).
pub const REBOOT_MEMBERS: u8 = 0x72;
/// Boot assets by name.
pub const ASSETS: u8 = 0x73;
/// Earlier versions of boot templates by (name, generation).
pub const BOOT_TEMPLATE_VERSIONS: u8 = 0x74;
/// Documents that machines get once, by (serial, kind).
pub const BOOT_OVERRIDES: u8 = 0x75;
/// Host names, client identifiers and switch ports of machines, by serial.
pub const MACHINE_ALIASES: u8 = 0x76;
/// Serial by (kind of alias, alias).
pub const MACHINE_ALIAS_OWNERS: u8 = 0x77;
/// Leased addresses by (host name, address).
pub const LEASE_HOSTS: u8 = 0x78;

/// Networks by name.
pub const NETWORKS: u8 = 0x3c;
/// The names of networks by their first addresses.
pub const NETWORK_STARTS: u8 = 0x3d;
/// The network interfaces of machines, by serial.
pub const MACHINE_INTERFACES: u8 = 0x3e;
/// Machines that get no disk keys, by serial.
pub const MACHINE_LOCKS: u8 = 0x3f;

/// Service addresses by address.
pub const SERVICE_ADDRESSES: u8 = 0x2d;
/// Service instances by (service, instance).
pub const SERVICE_INSTANCES: u8 = 0x20;
/// Instances by the deadline of their TTL.
pub const SERVICE_DEADLINES: u8 = 0x21;
/// Key-value pairs.
pub const KV: u8 = 0x22;
/// Leases of keys by ID.
pub const KV_LEASES: u8 = 0x2e;
/// Keys with a lease by (lease, key).
pub const KV_LEASE_KEYS: u8 = 0x2f;
/// The revisions that etcd clients see, one row.
pub const KV_TIMELINE: u8 = 0x0e;
/// Recent changes of keys by (revision, key).
pub const KV_CHANGES: u8 = 0x0f;
/// Recent deletions of keys by (key, revision).
pub const KV_DELETIONS: u8 = 0x07;
/// The key prefixes with a short retention, one row.
pub const KV_SHORT_RETENTION: u8 = 0x06;
/// Services by name: the sum of their instances.
pub const SERVICES: u8 = 0x23;
/// Health checks of service instances by (service, instance).
pub const SERVICE_CHECKS: u8 = 0x2c;
/// Zones of DNS by name.
pub const ZONES: u8 = 0x24;
/// Records of zones by (zone, content, name).
pub const ZONE_RECORDS: u8 = 0x25;
/// Changes of zones by (zone, number).
pub const ZONE_CHANGES: u8 = 0x26;
/// When a zone was last created or removed, one row.
pub const ZONES_CHANGED: u8 = 0x27;
/// Names in zones by (zone, content, hash).
pub const ZONE_HASHES: u8 = 0x28;
/// Records that no zone has, by (zone, content).
pub const ZONE_APART: u8 = 0x29;
/// Where zones are copied from, by name.
pub const ZONE_ORIGINS: u8 = 0x2a;
/// Keys of other servers and programs, by name.
pub const DNS_KEYS: u8 = 0x2b;

/// Object revisions by (oid, tid, newest first).
pub const OBJECTS: u8 = 0x30;
/// Object transactions by tid.
pub const OBJECT_TRANSACTIONS: u8 = 0x31;
/// Object bytes by (oid, tid); kept apart so that large values never sit between small rows.
pub const OBJECT_BYTES: u8 = 0x32;
/// The objects that a transaction wrote, by tid; kept apart so that listing transactions stays cheap.
pub const OBJECT_WRITES: u8 = 0x33;
/// The last tid and the last oid, one row.
pub const OBJECT_HEAD: u8 = 0x34;
/// Storages by number.
pub const OBJECT_STORAGES: u8 = 0x35;
/// Storage numbers by name.
pub const OBJECT_STORAGE_NAMES: u8 = 0x36;
/// Object transactions that are not committed, by (storage, revision).
pub const OBJECT_PENDING: u8 = 0x37;
/// Data that transactions stored before they voted, by (storage, revision, data, part).
pub const OBJECT_DATA: u8 = 0x38;
/// Blobs of object revisions by (storage, oid, tid).
pub const OBJECT_BLOBS: u8 = 0x39;
/// Uses of blobs by (storage, digest, oid, tid).
pub const OBJECT_BLOB_USES: u8 = 0x3a;
/// Which object transactions are not committed, by storage.
pub const OBJECT_UNFINISHED: u8 = 0x3b;

/// Apps by name.
pub const APPS: u8 = 0x40;
/// Builds by (app, number).
pub const BUILDS: u8 = 0x41;
/// Releases by (app, number).
pub const RELEASES: u8 = 0x42;
/// Rollouts by (app, number).
pub const ROLLOUTS: u8 = 0x43;
/// Failures of an app's steps by (app, sequence).
pub const FAILURES: u8 = 0x44;
/// Instances by (app, release, ordinal).
pub const INSTANCES: u8 = 0x45;
/// App by (host, path prefix) of its routes.
pub const ROUTES: u8 = 0x46;
/// The summary of rollout and serving instances, by app.
pub const SERVING: u8 = 0x47;
/// The revision of the last change to deployments, one row.
pub const DEPLOYMENTS_CHANGED: u8 = 0x48;
/// Where the data of an app are, by app.
pub const APP_DATA: u8 = 0x49;

/// Nodes that run no apps, by id.
pub const DRAINED_NODES: u8 = 0x4a;
/// Runs of jobs by (app, number).
pub const JOB_RUNS: u8 = 0x4b;
/// When jobs were due, and which run, by app.
pub const JOB_TIMES: u8 = 0x4c;
/// Labels and offers of nodes, by id.
pub const NODE_PLACES: u8 = 0x4d;
/// The ports at which other apps reach an app, by app.
pub const PRIVATE_PORTS: u8 = 0x4e;
/// The backups of an app's data, by app.
pub const APP_BACKUPS: u8 = 0x4f;

/// The settings of access control, one row.
pub const ACCESS: u8 = 0x50;
/// Roles by name.
pub const ROLES: u8 = 0x51;
/// Tokens by name.
pub const TOKENS: u8 = 0x52;
/// Names of tokens by the hashes of their secrets.
pub const TOKEN_HASHES: u8 = 0x53;
/// Invitations by the hashes of their secrets.
pub const INVITATIONS: u8 = 0x54;
/// The sealing key of secrets, one row.
pub const SEALING_KEY: u8 = 0x55;
/// Secrets by name.
pub const SECRETS: u8 = 0x56;
/// Which secrets the settings of servers name, one row.
pub const SECRETS_OF_SERVERS: u8 = 0x57;
/// When tokens were last used, by name.
pub const TOKEN_USES: u8 = 0x58;
/// The hashes of the passwords of etcd users, by token name.
pub const TOKEN_PASSWORDS: u8 = 0x05;
/// The people behind single sign-on sessions, by token name.
pub const IDENTITIES: u8 = 0x5f;
/// The creators of tokens, by token name.
pub const TOKEN_LINEAGE: u8 = 0xa0;
/// Tokens by (parent, name).
pub const TOKEN_CHILDREN: u8 = 0xa1;
/// The last renewal of the cluster's keys, one row.
pub const KEY_RENEWAL: u8 = 0xa2;
/// The issuers of server invitations, by hash.
pub const INVITATION_ISSUERS: u8 = 0xa3;
/// The issuers of the join tokens of agents, by hash.
pub const JOIN_TOKEN_ISSUERS: u8 = 0xa4;
/// The token that set another token's password, by the name of the latter.
pub const PASSWORD_SETTERS: u8 = 0xa5;
/// When a token of each name was last revoked.
pub const TOKEN_REVOCATIONS: u8 = 0xa6;
/// When the visitors of all apps were last signed out, one row.
pub const VISITORS_SIGNED_OUT: u8 = 0xa7;

/// Certificates for HTTPS by name.
pub const CERTIFICATES: u8 = 0x59;
/// Their chains and sealed keys, by name; kept apart so that listing them stays cheap.
pub const CERTIFICATE_PAIRS: u8 = 0x5a;
/// Names of certificates by (host, name).
pub const CERTIFICATE_HOSTS: u8 = 0x5b;
/// Who issues certificates, one row.
pub const CERTIFICATE_ISSUERS: u8 = 0x5c;
/// ACME orders in progress, by certificate name.
pub const CERTIFICATE_ORDERS: u8 = 0x5d;
/// Renewal times that the CA suggested, by certificate name.
pub const CERTIFICATE_RENEWALS: u8 = 0x5e;

/// What was noted of an app's repository, by app.
pub const PUSH_WATCHES: u8 = 0x68;
/// Repositories that the cluster keeps, by app.
pub const PUSHED_REPOSITORIES: u8 = 0x69;

/// Add-ons by (app, type).
pub const ADDONS: u8 = 0x6a;
/// The add-on that an app serves, by that app.
pub const ADDON_SERVICES: u8 = 0x6b;
/// The last run of the post-deploy hook, by app.
pub const POST_DEPLOY_HOOKS: u8 = 0x6c;
/// The last build that a builder ran for another node, by app.
pub const DELEGATED_BUILDS: u8 = 0x6d;

/// Agents by node ID.
pub const AGENTS: u8 = 0x6e;
/// The last node ID that an agent was given, one row.
pub const LAST_AGENT: u8 = 0x6f;
/// Unused join tokens of agents, by hash.
pub const JOIN_TOKENS: u8 = 0x64;

/// The replica counts of autoscaled apps, by app.
pub const APP_SCALING: u8 = 0x65;
/// The resources that replicas hold, by (node, app, ordinal).
pub const RESERVATIONS: u8 = 0x66;
/// The resources that can be reserved, by node.
pub const NODE_CAPACITIES: u8 = 0x67;
/// Why replicas fit on no node, by app.
pub const PENDING_REPLICAS: u8 = 0x7e;
/// The summary of work queues, by app.
pub const JOB_QUEUES: u8 = 0x0a;
/// Queued tasks by (app, number).
pub const JOB_TASKS: u8 = 0x0b;
/// Waiting tasks by (app, job, due time, number).
pub const WAITING_TASKS: u8 = 0x0c;
/// The process of which a rollout starts a replica next, by app.
pub const NEXT_PROCESSES: u8 = 0x0d;
/// Teams by name.
pub const TEAMS: u8 = 0x79;
/// The default quota of teams, one row.
pub const TEAM_DEFAULTS: u8 = 0x7a;
/// The teams of apps, secrets and files, by `KIND/NAME`.
pub const OWNERS: u8 = 0x7b;
/// When an owner last changed, one row.
pub const OWNERS_CHANGED: u8 = 0x7c;
/// How many teams were ever created, one row.
pub const TEAMS_CREATED: u8 = 0x7d;
/// The disk quotas and end dates of teams, by name.
pub const TEAM_TERMS: u8 = 0xb8;
/// The rules for all teams, one row.
pub const TEAM_POLICY: u8 = 0xb9;
/// Suspended teams by name.
pub const TEAM_SUSPENSIONS: u8 = 0xba;
/// The tokens that members have created, by (team, token name).
pub const TEAM_TOKENS: u8 = 0xbb;
/// The people from whom tokens stem, by token name.
pub const TOKEN_PERSONS: u8 = 0xbc;
/// The nodes whose disk is nearly full.
pub const FULL_NODES: u8 = 0xbd;

/// Files by name.
pub const FILES: u8 = 0x60;
/// Content that is referred to, by digest.
pub const FILE_CONTENT: u8 = 0x61;
/// Content that is kept without a name, by (holder, digest).
pub const FILE_HOLDS: u8 = 0x62;
/// How much content there is, one row.
pub const FILES_TOTAL: u8 = 0x63;

/// The base (see [`crate::log::history`]): this byte before the keys of an earlier state.
pub const BASE: u8 = 0x7f;

/// The Kubernetes clusters that run apps, by node.
pub const KUBERNETES_CLUSTERS: u8 = 0x80;
/// Node pools by name.
pub const NODE_POOLS: u8 = 0x81;
/// The machines of node pools, by (pool, name).
pub const POOL_MACHINES: u8 = 0x82;

/// The last upgrade, one row.
pub const UPGRADE: u8 = 0x83;
/// The release of the last upgrade, one row.
pub const UPGRADE_RELEASE: u8 = 0x84;
/// The steps of the last upgrade, by node.
pub const UPGRADE_STEPS: u8 = 0x85;

/// The observers and the last planned switch, one row.
pub const STANDBY: u8 = 0x86;
/// Forced activations of a standby site, by revision.
pub const FORKS: u8 = 0x87;

/// The objects in the offload bucket, by digest.
pub const BUCKET_OBJECTS: u8 = 0x88;
/// Where offloaded object data is, by (storage, data).
pub const OBJECT_EXTENTS: u8 = 0x89;
/// The segments of offloaded object data, by (storage, number).
pub const OBJECT_SEGMENTS: u8 = 0x8a;
/// How far each storage has been offloaded.
pub const OBJECT_OFFLOAD_PROGRESS: u8 = 0x8b;
/// The total size of all object data that was ever offloaded, one row.
pub const OBJECT_BYTES_OFFLOADED: u8 = 0x8c;

/// The alarms that have started and not ended, by ID.
pub const ALARMS: u8 = 0x8d;
/// Notification channels by name.
pub const CHANNELS: u8 = 0x8e;
/// Undelivered notifications, by (channel, number).
pub const NOTIFICATIONS: u8 = 0x8f;
/// Silences by target.
pub const SILENCES: u8 = 0x90;
/// How far failed deploys have been reported, one row.
pub const DEPLOYS_REPORTED: u8 = 0x91;

/// The authors and subjects of commits, by (app, commit).
pub const COMMITS: u8 = 0x92;

/// The open pull requests of an app's repository, by app.
pub const PULL_REQUESTS: u8 = 0xb0;
/// The data directories of apps, by app.
pub const APP_DIRECTORIES: u8 = 0x93;
/// The add-ons whose apps are rolled out once they are ready, by (app, kind).
pub const ADDON_DEPLOYS: u8 = 0x94;
/// The size of all secrets, one row.
pub const SECRET_BYTES: u8 = 0x95;
/// The ports, secrets and repositories that apps name, by (use, app).
pub const APP_USES: u8 = 0x96;
/// The routes of active replicas, by (host, app, path).
pub const SERVED_ROUTES: u8 = 0x97;
/// How many apps and releases refer to a secret or a file, by object.
pub const APP_REFERENCES: u8 = 0x98;
/// The options of add-ons, by (app, kind).
pub const ADDON_OPTIONS: u8 = 0x99;
/// The app that has each private port, by port.
pub const PRIVATE_PORT_OWNERS: u8 = 0x9a;
/// The packs of incremental backups, by (app, backup).
pub const BACKUP_PACKS: u8 = 0x9b;
/// Archived write-ahead logs, by (app, revision).
pub const WAL_BATCHES: u8 = 0x9c;
/// The members and keys of replicated add-ons, by (app, kind).
pub const ADDON_REPLICATION: u8 = 0x9d;
/// The sign-in rules of deleted apps whose data remains, by app.
pub const RETAINED_AUTH: u8 = 0x9e;

/// Restores and forced activations, by revision.
pub const RECOVERIES: u8 = 0xa8;
/// The last of them, one row.
pub const LAST_RECOVERY: u8 = 0xa9;
/// The work that a restore has paused, by ID.
pub const PAUSED_WORK: u8 = 0xaa;

/// The identity, system and task of machines, by serial.
pub const PROVISIONING: u8 = 0xc0;
/// The serials of those that need attention.
pub const PROVISIONING_OPEN: u8 = 0xc1;
/// The results of inspections, by serial.
pub const HARDWARE: u8 = 0xc2;
/// The results of inspections before registration, by MAC address.
pub const DISCOVERED_HARDWARE: u8 = 0xc3;

/// Log drains by name.
pub const LOG_DRAINS: u8 = 0xc4;

/// Operations by ID.
pub const OPERATIONS: u8 = 0xc5;
/// The operations of each subject, by (subject, ID).
pub const SUBJECT_OPERATIONS: u8 = 0xc6;
/// The ID of the last operation, one row.
pub const LAST_OPERATION: u8 = 0xc7;

/// The entries of the trash, by ID.
pub const TRASH: u8 = 0xc8;
/// What each of them keeps, by ID.
pub const TRASH_PARTS: u8 = 0xc9;
/// The entries of each app, by (app, ID).
pub const TRASH_OF_APPS: u8 = 0xca;
/// The holders of files that entries need, by (holder, ID).
pub const TRASH_HOLDERS: u8 = 0xcb;
/// The ID of the last entry, one row.
pub const LAST_TRASH_ENTRY: u8 = 0xcc;
/// The add-ons that have not been ready since they returned from the trash, by (app, kind).
pub const RESTORED_ADDONS: u8 = 0xcd;

/// The people who own tokens, by token name.
pub const TOKEN_OWNERS: u8 = 0xce;
/// When the sign-ins of a person to apps were ended, by e-mail address or subject.
pub const SIGNED_OUT_VISITORS: u8 = 0xcf;
/// The last rotation of each add-on's password, by (app, kind).
pub const ADDON_PASSWORDS: u8 = 0xd0;
/// The last rotation of each webhook secret, by app.
pub const WEBHOOK_ROTATIONS: u8 = 0xd1;
/// The revision at which each certificate got its private key, by name.
pub const CERTIFICATE_KEYS: u8 = 0xd2;
/// The revision at which a team claimed each app name that was free, by name.
pub const NAME_CLAIMS: u8 = 0xd3;
/// The revision at which the ACME account got its key, one row.
pub const ACME_ACCOUNT_KEY: u8 = 0xd4;

/// The end, size and problems of each database's WAL archive, by app.
pub const WAL_ARCHIVES: u8 = 0xd5;
/// The WAL files in each batch, by (app, revision).
pub const WAL_SEGMENTS: u8 = 0xd6;
/// The databases that are to archive their latest writes, by app.
pub const WAL_FLUSHES: u8 = 0xd7;
/// The major versions of a database's former directories and backups, by app.
pub const DATA_VERSIONS: u8 = 0xd8;
/// What is wrong with the server of each add-on, by (app, kind).
pub const ADDON_OUTAGES: u8 = 0xd9;
/// The add-ons of other apps that each app uses, by (app, kind).
pub const ADDON_SHARES: u8 = 0xda;
/// The services that have exited successfully, and are not restarted, by app.
pub const COMPLETED_SERVICES: u8 = 0xdb;
/// The allowed addresses and passwords of deleted apps whose data remains, by app.
pub const RETAINED_RESTRICTIONS: u8 = 0xdc;
/// The allowed addresses and passwords of the hosts that were removed from an app, by app.
pub const FORMER_HOSTS: u8 = 0xdd;

/// Buckets by name.
pub const BUCKETS: u8 = 0xde;
/// The restores in progress, by bucket.
pub const BUCKET_RESTORES: u8 = 0xdf;
/// The sizes and counts of each bucket, by bucket.
pub const BUCKET_USAGE: u8 = 0xe0;
/// The objects of buckets, by (bucket, key).
pub const BUCKET_KEYS: u8 = 0xe1;
/// Replaced objects, by (bucket, key, moment).
pub const BUCKET_VERSIONS: u8 = 0xe2;
/// The same, by (bucket, moment, key).
pub const BUCKET_TIMELINE: u8 = 0xe3;
/// Multipart uploads, by (bucket, key, upload).
pub const BUCKET_UPLOADS: u8 = 0xe4;
/// Their parts, by (bucket, upload, number).
pub const BUCKET_PARTS: u8 = 0xe5;
/// The latest content that was added without an event, by number.
pub const FILE_ARRIVALS: u8 = 0xe6;
/// The number of such arrivals, one row.
pub const FILES_ARRIVED: u8 = 0xe7;
