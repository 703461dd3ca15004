//! Batches: many commands, over any mix of areas, in one revision or not at all.

use super::{
    access, app_data, apps, assets, boots, catalog, files, ipam, jobs, kv, latest, machines, netboot,
    objects, power, progress, reboots, rollouts, secrets, settings, system, zones,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Applies several commands atomically, in one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// 1 to 4096 commands; each sees the effects of the earlier ones.
    pub commands: Vec<Command>,
}

/// A command whose only parameter is a precondition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// Precondition: the object's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The results of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Results {
    /// One result per command: the response of the equivalent endpoint without `revision`, or null.
    #[schema(value_type = Vec<Object>)]
    pub results: Vec<Value>,
}

/// A command in a batch: an object with a single field, named after the command type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant)] // clients make them as they are, and few live at a time
pub enum Command {
    /// Sets the value of a key.
    KvPut(kv::Put),
    /// Deletes a key, or all keys with a given prefix.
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
    /// Turns maintenance mode on or off for a service instance.
    ServiceSetMaintenance(catalog::SetInstanceMaintenance),
    /// Deregisters an instance of a service.
    ServiceDeregister(catalog::Id),
    /// Commits an object transaction.
    ObjectsCommit(objects::Commit),
    /// Allocates unused object IDs.
    ObjectsAllocate(objects::Allocate),
    /// Declares an app, with the fields of the first release.
    #[serde(skip_deserializing)]
    AppSet(apps::Set),
    /// Creates or updates an app.
    #[serde(rename = "app_set")]
    AppSetFull(latest::apps::Set),
    /// Deletes an app.
    AppDelete(latest::apps::AppName),
    /// Starts a stopped app.
    AppStart(latest::apps::AppName),
    /// Stops all instances of an app.
    AppStop(latest::apps::AppName),
    /// Abandons an app's data on an unreachable node, so that the app can start without it.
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
    /// Sets the retention policy of the event log.
    JournalSetRetention(system::Retention),
    /// Deletes the events up to a revision.
    JournalCompact(system::Compact),
    /// Creates or replaces a role.
    RoleSet(access::SetRole),
    /// Deletes a role. The role must not be assigned to any token.
    RoleDelete(access::DeleteRole),
    /// Creates a token from the hash of its secret.
    TokenCreate(access::CreateToken),
    /// Revokes a token.
    TokenRevoke(access::TokenName),
    /// Deletes a secret.
    SecretRemove(secrets::SecretName),
    /// Announces a boot, which allows the machine to fetch each boot document that contains secrets once.
    BootAnnounce(boots::Announce),
    /// Removes a file.
    FileRemove(files::Remove),
    /// Removes a machine from the list of discovered machines.
    DiscoveredForget(progress::Forget),
    /// Powers a machine on or off.
    MachinePower(power::OrderOf),
    /// Starts a rolling reboot of machines.
    RebootStart(reboots::Start),
    /// Creates a version of an asset from uploaded files.
    AssetPut(assets::Put),
    /// Releases a version of an asset to machines.
    AssetRelease(assets::ReleaseOf),
    /// Overrides a boot document of a machine for its next request.
    BootOnce(boots::OnceOf),
    /// Creates or replaces a zone from a zone file.
    ZoneReplace(zones::Replace),
    /// Changes records of a zone.
    ZoneChange(zones::Change),
    /// Sets and resets site settings.
    SettingsChange(settings::Change),
    /// Creates, updates and moves machines. Machines can swap rack positions.
    MachineArrange(latest::machines::Arrange),
    /// Creates or replaces a network.
    NetworkSet(super::networks::Set),
}
