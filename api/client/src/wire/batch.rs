//! Batches: many commands, over any mix of areas, in one revision or not at all.

use super::{
    access, app_data, apps, assets, boots, catalog, files, ipam, jobs, kv, latest, machines, netboot,
    objects, power, progress, reboots, rollouts, secrets, settings, system, zones,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Applies commands in one revision: all of them or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// 1 to 4096 commands; each sees the effects of the earlier ones.
    pub commands: Vec<Command>,
}

/// A precondition alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// Only if it was last modified at this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The replies of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Results {
    /// One for each command: the answer of its own route without the revision, or null.
    #[schema(value_type = Vec<Object>)]
    pub results: Vec<Value>,
}

/// One command of a batch: an object with one member, whose name is the kind of command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant)] // clients make them as they are, and few live at a time
pub enum Command {
    /// Puts a key.
    KvPut(kv::Put),
    /// Deletes a key, or all with a prefix.
    KvDelete(kv::Delete),
    /// Compares keys, then applies one of two branches.
    KvTxn(kv::Txn),
    /// Registers machines, with the fields of the first release.
    #[serde(skip_deserializing)]
    MachineRegister(machines::Register),
    /// Registers machines.
    #[serde(rename = "machine_register")]
    MachineRegisterFull(latest::machines::Register),
    /// Creates or updates a machine, with the fields of the first release.
    #[serde(skip_deserializing)]
    MachineDeclare(machines::Declare),
    /// Creates or updates a machine.
    #[serde(rename = "machine_declare")]
    MachineDeclareFull(latest::machines::Declare),
    /// Sets and removes labels of a machine.
    MachineSetLabels(latest::machines::SetLabels),
    /// Sets the lifecycle state of a machine.
    MachineSetState(latest::machines::SetState),
    /// Takes a machine out of service.
    MachineRetire(latest::machines::Retire),
    /// Deletes a retired machine.
    MachineDelete(latest::machines::Delete),
    /// Sets the address plan.
    AddressPlanSet(ipam::SetPlan),
    /// Deletes the address plan.
    AddressPlanClear(Expect),
    /// Creates or replaces a boot template.
    BootTemplateSet(netboot::Set),
    /// Deletes a boot template.
    BootTemplateDelete(netboot::Delete),
    /// Registers instances of services.
    ServiceRegister(catalog::Register),
    /// Renews the TTL of a service instance.
    ServiceRenew(catalog::Id),
    /// Sets the health of a service instance.
    ServiceSetHealth(catalog::SetInstanceHealth),
    /// Takes an instance of a service out of service, or puts it back.
    ServiceSetMaintenance(catalog::SetInstanceMaintenance),
    /// Deregisters an instance of a service.
    ServiceDeregister(catalog::Id),
    /// Commits an object transaction.
    ObjectsCommit(objects::Commit),
    /// Allocates unused object ids.
    ObjectsAllocate(objects::Allocate),
    /// Declares an app, with the fields of the first release.
    #[serde(skip_deserializing)]
    AppSet(apps::Set),
    /// Declares an app.
    #[serde(rename = "app_set")]
    AppSetFull(latest::apps::Set),
    /// Deletes an app.
    AppDelete(latest::apps::AppName),
    /// Starts a stopped app.
    AppStart(latest::apps::AppName),
    /// Stops all instances of an app.
    AppStop(latest::apps::AppName),
    /// Gives up the data that an app waits for, so that it runs without them.
    AppDataGiveUp(app_data::GiveUp),
    /// Deploys an app.
    AppDeploy(rollouts::AppDeploy),
    /// Rolls an app back to an earlier release.
    AppRollback(rollouts::AppRollback),
    /// Restarts the current release of an app.
    AppRestart(rollouts::AppRestart),
    /// Runs a job of an app.
    AppRunJob(jobs::RunJob),
    /// Cancels the running rollout of an app.
    AppCancel(rollouts::AppCancel),
    /// Sets how much of the journal is kept.
    JournalSetRetention(system::Retention),
    /// Deletes the events up to a revision.
    JournalCompact(system::Compact),
    /// Creates or replaces a role.
    RoleSet(access::SetRole),
    /// Deletes a role that no token has.
    RoleDelete(access::DeleteRole),
    /// Creates a token from the hash of its secret.
    TokenCreate(access::CreateToken),
    /// Revokes a token.
    TokenRevoke(access::TokenName),
    /// Deletes a secret.
    SecretRemove(secrets::SecretName),
    /// Announces a boot, for which a machine may fetch each document with secrets once.
    BootAnnounce(boots::Announce),
    /// Removes a file.
    FileRemove(files::Remove),
    /// Forgets a machine that was discovered.
    DiscoveredForget(progress::Forget),
    /// Switches a machine on or off.
    MachinePower(power::OrderOf),
    /// Reboots machines, a few at a time.
    RebootStart(reboots::Start),
    /// Creates a version of an asset from uploaded files.
    AssetPut(assets::Put),
    /// Releases a version of an asset to machines.
    AssetRelease(assets::ReleaseOf),
    /// Overrides a boot document of a machine for its next request.
    BootOnce(boots::OnceOf),
    /// Creates or replaces a zone from a master file.
    ZoneReplace(zones::Replace),
    /// Changes records of a zone.
    ZoneChange(zones::Change),
    /// Sets and resets settings of the site.
    SettingsChange(settings::Change),
    /// Creates, updates and moves machines, which may exchange places.
    MachineArrange(latest::machines::Arrange),
}
