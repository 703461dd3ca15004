//! The lists of each area's parts of the API; code that is independent of areas takes them from here.
//!
//! A row of [`Event`] is an area: its name in events and queries, the areas of the log that it covers, and its folder.
//! The folder has `Event` (the wire form of the log's events), `routes`, the codes of the log's refusals, and the
//! objects that its events affect. [`Command`], [`Subject`] and [`Declaration`] list an area's types for batches,
//! history and manifests. An omission does not compile.

use crate::deployments::{apps, builds, data, instances, jobs, releases};
use crate::dispatch::{areas, commands, kinds, subjects};
use crate::dns::zones;
use crate::machines::{assets, boots, inventory, ipam, netboot, power, progress, reboots, registry};
use crate::server::routes::Routes;
use crate::services::{catalog, kv};
use crate::wire::Expect;
use crate::{
    access, batch, certificates, cluster, compat, deployments, files, history, journal, manifest, objects,
    search, secrets, settings, summary, system,
};
use onward_statemachine as log;
use serde_json::Value;

areas! {
    /// An event of the system itself.
    System "system" = System: system;
    /// An event of a key-value pair.
    Kv "kv" = Kv: services::kv;
    /// An event of a service instance.
    Catalog "catalog" = Catalog: services::catalog;
    /// An event of a machine.
    Machines "machines" = Registry: machines::registry;
    /// An event of the address plan.
    AddressPlan "address_plan" = Ipam: machines::ipam;
    /// An event of a boot template.
    BootTemplates "boot_templates" = Netboot: machines::netboot;
    /// An event of the object database.
    Objects "objects" = Objects: objects;
    /// An event of an app.
    Apps "apps" = Apps, AppData, Nodes, Jobs: deployments::apps;
    /// An event of a build.
    Builds "builds" = Builds: deployments::builds;
    /// An event of a release.
    Releases "releases" = Releases: deployments::releases;
    /// An event of a rollout or an instance.
    Rollouts "rollouts" = Instances: deployments::instances;
    /// An event of a token or a role.
    Access "access" = Access: access;
    /// An event of a secret.
    Secrets "secrets" = Secrets: secrets;
    /// An event of a machine's boot.
    Boots "boots" = Boots: machines::boots;
    /// An event of a file.
    Files "files" = Files: files;
    /// An event of a DHCP lease.
    Leases "leases" = Leases: machines::leases;
    /// An event of a machine's boot progress.
    Progress "progress" = Progress: machines::progress;
    /// An event of a machine's power.
    Power "power" = Power: machines::power;
    /// An event of a round of reboots.
    Reboots "reboots" = Reboots: machines::reboots;
    /// An event of an asset.
    Assets "assets" = Assets: machines::assets;
    /// An event of a DNS zone.
    Zones "zones" = Zones: dns::zones;
    /// To the settings of the site.
    Settings "settings" = Settings: settings;
    /// An event of a certificate for HTTPS.
    Certificates "certificates" = Certificates: certificates;
    /// An event of an app's repository.
    Pushes "pushes" = Pushes: deployments::pushes;
}

/// The routes that belong to no area of the log, or to several.
const OTHER_ROUTES: [fn(Routes) -> Routes; 18] = [
    cluster::backups::routes,
    cluster::members::routes,
    cluster::status::routes,
    deployments::addresses::routes,
    deployments::backups::routes,
    deployments::commands::routes,
    deployments::data::routes,
    deployments::figures::routes,
    deployments::jobs::routes,
    deployments::logs::routes,
    deployments::nodes::routes,
    batch::routes,
    history::routes,
    journal::routes,
    inventory::routes,
    manifest::routes,
    search::routes,
    summary::routes,
];

commands! {
    /// Puts a key.
    KvPut(kv::wire::Put): Kv;
    /// Deletes a key, or all with a prefix.
    KvDelete(kv::wire::Delete): Kv;
    /// Compares keys, then applies one of two branches.
    KvTxn(kv::wire::Txn): Kv;
    /// Registers machines, with the fields of the first release.
    #[serde(skip_deserializing)]
    MachineRegister(compat::machines::Register): Registry;
    /// Registers machines.
    #[serde(rename = "machine_register")]
    MachineRegisterFull(registry::wire::Register): Registry;
    /// Creates or updates a machine, with the fields of the first release.
    #[serde(skip_deserializing)]
    MachineDeclare(compat::machines::Declare): Registry;
    /// Creates or updates a machine.
    #[serde(rename = "machine_declare")]
    MachineDeclareFull(registry::wire::Declare): Registry;
    /// Sets and removes labels of a machine.
    MachineSetLabels(registry::wire::SetLabels): Registry;
    /// Sets the lifecycle state of a machine.
    MachineSetState(registry::wire::SetState): Registry;
    /// Takes a machine out of service.
    MachineRetire(registry::wire::Retire): Registry;
    /// Deletes a retired machine.
    MachineDelete(registry::wire::Delete): Registry;
    /// Sets the address plan.
    AddressPlanSet(ipam::wire::SetPlan): Ipam;
    /// Deletes the address plan.
    AddressPlanClear(Expect): Ipam;
    /// Creates or replaces a boot template.
    BootTemplateSet(netboot::wire::Set): Netboot;
    /// Deletes a boot template.
    BootTemplateDelete(netboot::wire::Delete): Netboot;
    /// Registers instances of services.
    ServiceRegister(catalog::wire::Register): Catalog;
    /// Renews the TTL of a service instance.
    ServiceRenew(catalog::wire::Id): Catalog by catalog::renew;
    /// Sets the health of a service instance.
    ServiceSetHealth(catalog::wire::SetInstanceHealth): Catalog;
    /// Takes an instance of a service out of service, or puts it back.
    ServiceSetMaintenance(catalog::wire::SetInstanceMaintenance): Catalog;
    /// Deregisters an instance of a service.
    ServiceDeregister(catalog::wire::Id): Catalog by catalog::deregister;
    /// Commits an object transaction.
    ObjectsCommit(objects::wire::Commit): Objects;
    /// Allocates unused object ids.
    ObjectsAllocate(objects::wire::Allocate): Objects;
    /// Declares an app, with the fields of the first release.
    #[serde(skip_deserializing)]
    AppSet(compat::apps::Set): Apps;
    /// Declares an app.
    #[serde(rename = "app_set")]
    AppSetFull(apps::wire::Set): Apps;
    /// Deletes an app.
    AppDelete(apps::wire::AppName): Apps by apps::delete;
    /// Starts a stopped app.
    AppStart(apps::wire::AppName): Apps by apps::start;
    /// Stops all instances of an app.
    AppStop(apps::wire::AppName): Apps by apps::stop;
    /// Gives up the data that an app waits for, so that it runs without them.
    AppDataGiveUp(data::GiveUp): AppData;
    /// Deploys an app.
    AppDeploy(instances::wire::AppDeploy): Instances;
    /// Rolls an app back to an earlier release.
    AppRollback(instances::wire::AppRollback): Instances;
    /// Restarts the current release of an app.
    AppRestart(instances::wire::AppRestart): Instances;
    /// Runs a job of an app.
    AppRunJob(jobs::wire::RunJob): Jobs;
    /// Cancels the running rollout of an app.
    AppCancel(instances::wire::AppCancel): Instances;
    /// Sets how much of the journal is kept.
    JournalSetRetention(system::wire::Retention): System;
    /// Deletes the events up to a revision.
    JournalCompact(system::wire::Compact): System;
    /// Creates or replaces a role.
    RoleSet(access::wire::SetRole): Access;
    /// Deletes a role that no token has.
    RoleDelete(access::wire::DeleteRole): Access;
    /// Creates a token from the hash of its secret.
    TokenCreate(access::wire::CreateToken): Access;
    /// Revokes a token.
    TokenRevoke(access::wire::TokenName): Access;
    /// Deletes a secret.
    SecretRemove(secrets::wire::SecretName): Secrets;
    /// Announces a boot, for which a machine may fetch each document with secrets once.
    BootAnnounce(boots::wire::Announce): Boots;
    /// Removes a file.
    FileRemove(files::wire::Remove): Files;
    /// Forgets a machine that was discovered.
    DiscoveredForget(progress::wire::Forget): Progress;
    /// Switches a machine on or off.
    MachinePower(power::wire::OrderOf): Power;
    /// Reboots machines, a few at a time.
    RebootStart(reboots::wire::Start): Reboots;
    /// Creates a version of an asset from uploaded files.
    AssetPut(assets::wire::Put): Assets;
    /// Releases a version of an asset to machines.
    AssetRelease(assets::wire::ReleaseOf): Assets;
    /// Overrides a boot document of a machine for its next request.
    BootOnce(boots::wire::OnceOf): Boots;
    /// Creates or replaces a zone from a master file.
    ZoneReplace(zones::wire::Replace): Zones;
    /// Changes records of a zone.
    ZoneChange(zones::wire::Change): Zones;
    /// Sets and resets settings of the site.
    SettingsChange(settings::wire::Change): Settings;
    /// Creates, updates and moves machines, which may exchange places.
    MachineArrange(registry::wire::Arrange): Registry;
}

/// A command's reply, as its own route would return it.
pub(crate) fn reply(reply: log::Reply) -> Value {
    match reply {
        log::Reply::None => Value::Null,
        log::Reply::Batch(replies) => replies.into_iter().map(self::reply).collect(),
        log::Reply::System(reply) => system::reply(&reply),
        log::Reply::Kv(reply) => kv::reply(reply),
        log::Reply::Registry(reply) => registry::reply(reply),
        log::Reply::Objects(reply) => objects::reply(&reply),
        log::Reply::Builds(reply) => builds::reply(&reply),
        log::Reply::Releases(reply) => releases::reply(&reply),
        log::Reply::Instances(reply) => instances::reply(&reply),
        log::Reply::Boots(reply) => boots::reply(&reply),
        log::Reply::Jobs(reply) => jobs::reply(&reply),
        log::Reply::Reboots(reply) => reboots::reply(&reply),
    }
}

// In the order in which differences are listed.
subjects! {
    Settings(system::Settings);
    AddressPlan(ipam::ThePlan);
    Machine(log::machines::registry::Serial);
    BootTemplate(netboot::Name);
    Service(catalog::Name);
    ServiceInstance(log::services::catalog::Id);
    Kv(log::services::kv::Key);
    Object(log::objects::Oid);
    App(log::deployments::apps::Name);
    Build(builds::BuildId);
    Release(releases::ReleaseId);
    Rollout(instances::RolloutOf);
    Instance(instances::InstanceOf);
    Role(access::Role);
    Token(access::Token);
    Secret(secrets::Secret);
    File(files::File);
    Asset(assets::Name);
    Zone(zones::Zone);
    Certificate(certificates::Name);
}

// In the order in which they are applied: dependencies come first.
kinds! {
    /// The settings of the site.
    Settings "settings": settings::wire::Spec;
    /// The address plan.
    AddressPlan "address_plan": ipam::wire::AddressPlan;
    /// A machine.
    Machine "machine": registry::wire::Spec;
    /// A boot template.
    BootTemplate "boot_template": netboot::wire::Spec;
    /// An instance of a service.
    #[serde(alias = "service")]
    ServiceInstance "service_instance": catalog::manifest::ServiceInstance;
    /// A zone of DNS.
    Zone "zone": zones::wire::Spec;
    /// A key-value pair.
    Kv "kv": kv::manifest::Pair;
    /// An app.
    App "app": apps::manifest::App;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names in the lists match the serialized names of the types.
    #[test]
    fn names_are_written_as_they_are_listed() {
        let listed = |names: &[&str]| {
            let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
            names.join(", ")
        };
        let event = serde_json::from_str::<Event>(r#"{"area": "?"}"#).expect_err("no area");
        assert!(event.to_string().contains(&listed(&Event::AREAS)), "{event}");
        for kind in KINDS {
            let object = serde_json::json!({"kind": kind, "?": 1});
            let error = serde_json::from_value::<Declaration>(object).expect_err("a field is unknown");
            assert!(!error.to_string().contains("variant"), "{error}");
        }
    }

    #[test]
    fn subjects_are_read_as_they_are_written() {
        for name in [
            "settings",
            "address_plan",
            "machine/S 1/a",
            "boot_template/worker",
            "service/web",
            "service/web/web-1",
            "kv/site/name",
            "object/0000000000000011",
            "app/hello",
        ] {
            let subject = Subject::parse(name.as_bytes())
                .expect("is read")
                .expect("a subject");
            assert_eq!(subject.to_string(), name);
        }
        for wrong in [
            "",
            "kv",
            "machine/",
            "settings/x",
            "object/zz",
            "build/hello/1",
            "nothing/x",
        ] {
            let found = Subject::parse(wrong.as_bytes());
            assert!(!matches!(found, Ok(Some(_))), "{wrong}");
        }
    }
}
