//! The list of all areas, one row each: the name of the area in the log, and its folder.
//!
//! From a row follow a variant of [`Command`], [`Event`] and [`Refusal`] and every match over areas. The folder has
//! - `Command`, `Event` and `Refusal`; `Command` says its `Properties`: disk effect, feature level, what it reads; and its
//!   `Needs`: what a client must be allowed to do;
//! - `decide` and `evolve`;
//! - `check`, which walks the rules between its rows;
//! - `TABLES`, the tables that it owns.
//!
//! An incomplete area does not compile. The log stores the position of a variant and not its name, so new rows go to
//! the end.

use crate::dispatch::{areas, replies};

areas! {
    /// The machinery itself.
    System: log::system;
    /// Key-value pairs.
    Kv: services::kv;
    /// Service instances.
    Catalog: services::catalog;
    /// Machines.
    Registry: machines::registry;
    /// The address plan.
    Ipam: machines::ipam;
    /// Boot templates.
    Netboot: machines::netboot;
    /// Object transactions.
    Objects: objects;
    /// Apps.
    Apps: deployments::apps;
    /// Builds.
    Builds: deployments::builds;
    /// Releases.
    Releases: deployments::releases;
    /// Rollouts and the instances that they run.
    Instances: deployments::instances;
    /// Where the data of apps are.
    AppData: deployments::data;
    /// Access control.
    Access: access;
    /// Values that only servers can read.
    Secrets: secrets;
    /// Boots that were announced.
    Boots: machines::boots;
    /// Nodes that run no apps.
    Nodes: deployments::nodes;
    /// Files of any size.
    Files: files;
    /// Commands of apps that run once.
    Jobs: deployments::jobs;
    /// DHCP leases for unregistered machines.
    Leases: machines::leases;
    /// Boot progress of machines.
    Progress: machines::progress;
    /// Power of machines.
    Power: machines::power;
    /// Machines that are rebooted a few at a time.
    Reboots: machines::reboots;
    /// Versioned boot files.
    Assets: machines::assets;
    /// Zones of DNS.
    Zones: dns::zones;
    /// The settings of the site.
    Settings: settings;
    /// Certificates for HTTPS.
    Certificates: certificates;
    /// Commits that were pushed, here or elsewhere.
    Pushes: deployments::pushes;
    /// The databases and other services of apps.
    Addons: deployments::addons;
    /// Nodes that run apps without being members.
    Agents: deployments::agents;
    /// Teams, and what they own.
    Teams: teams;
    /// The subnets of the site.
    Networks: machines::networks;
    /// Addresses that the servers hold for their services.
    ServiceAddresses: services::addresses;
    /// Groups of cloud machines that join as agents.
    Pools: deployments::pools;
    /// The rollout of a release of Onward itself.
    Upgrades: upgrades;
    /// Alarms and their notifications.
    Alarms: alarms;
    /// Restores, drills and paused work.
    Recovery: recovery;
    /// The identity of machines, and the tasks that install, rescue and wipe them.
    Provisioning: machines::provisioning;
    /// The receivers of app, build, access and audit logs.
    LogDrains: log_drains;
    /// Deleted apps and add-ons that can be restored.
    Trash: deployments::trash;
    /// Evacuations of nodes, and purges of teams.
    Operations: operations::site;
    /// The objects that apps store through the S3 API.
    Buckets: deployments::buckets;
}

// The areas that tell the caller more than the revision: new rows go to the end here, too.
replies! {
    System: log::system;
    /// The results of a KV transaction.
    Kv: services::kv;
    /// Indices and addresses that machines were given.
    Registry: machines::registry;
    /// The tid of an object transaction.
    Objects: objects;
    /// The number of a build.
    Builds: deployments::builds;
    /// The number of a release.
    Releases: deployments::releases;
    /// The number of a rollout.
    Instances: deployments::instances;
    /// Whether a document with secrets is given.
    Boots: machines::boots;
    /// The number of a run.
    Jobs: deployments::jobs;
    /// The number of a round of reboots.
    Reboots: machines::reboots;
    /// The operation that carries out a request.
    AppData: deployments::data;
    /// The same for an evacuation.
    Operations: operations::site;
}
