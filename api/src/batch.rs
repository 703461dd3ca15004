//! `/v1/batch`: many commands over any mix of areas, all of them or none.

use crate::convert::{Convert, TryConvertFrom};
use crate::deployments::{apps, builds, instances, jobs, releases};
use crate::machines::{boots, reboots};
use crate::manifest::groups;
use crate::objects::convert;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, LargeJson};
use crate::services::catalog;
use crate::wire::{Batch, Invalid, Results};
use crate::{system, wire};
use onward_statemachine::deployments::data;
use onward_statemachine::operations::site;
use onward_statemachine::{Command, Reply};
use serde_json::{Value, json};

endpoints! {
    tag "events";

    /// Apply a batch of commands atomically
    BATCH => batch,
        Any(Write), writes, body<Batch>, answer<Results>;
}

async fn batch(app: App, call: Call, LargeJson(batch): LargeJson<Batch>) -> Answer {
    let mut command = Command::try_convert_from(batch)?;
    let mut is_made = instances::name_replaced(&app, &mut command).await?;
    let mut requested = 0;
    if let Command::Batch(commands) = &mut command {
        requested = commands.len();
        let mut secrets = Vec::new();
        for command in &*commands {
            groups::before_deploy(&app, &call, command).await?;
            is_made |= groups::is_rollback_of_pushed(&app, command);
            secrets.extend(groups::restored_secrets(&app, command).await?);
        }
        commands.extend(secrets);
    }
    let done = if is_made {
        let is_batch = |reply: &Reply| matches!(reply, Reply::Batch(_));
        app.propose_made(call, command, is_batch).await?
    } else {
        app.propose(call, command).await?
    };
    let results = match done.reply.clone() {
        Reply::Batch(replies) => replies.into_iter().take(requested).map(reply).collect(),
        other => vec![reply(other)],
    };
    done.answer_with(&Results { results })
}

impl TryConvertFrom<Batch> for Command {
    fn try_convert_from(batch: Batch) -> Result<Self, Invalid> {
        let commands = batch.commands.into_iter().enumerate().map(|(place, command)| {
            Command::try_convert_from(command).map_err(|invalid| Invalid {
                field: format!("commands[{place}].{}", invalid.field),
                ..invalid
            })
        });
        commands.collect::<Result<_, _>>().map(Command::Batch)
    }
}

impl TryConvertFrom<wire::Command> for Command {
    fn try_convert_from(command: wire::Command) -> Result<Self, Invalid> {
        Ok(match command {
            wire::Command::KvPut(it) => Command::Kv(it.try_convert()?),
            wire::Command::KvDelete(it) => Command::Kv(it.try_convert()?),
            wire::Command::KvTxn(it) => Command::Kv(it.try_convert()?),
            wire::Command::MachineRegister(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineRegisterFull(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineDeclare(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineDeclareFull(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineSetLabels(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineSetState(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineRetire(it) => Command::Registry(it.try_convert()?),
            wire::Command::MachineDelete(it) => Command::Registry(it.try_convert()?),
            wire::Command::AddressPlanSet(it) => Command::Ipam(it.try_convert()?),
            wire::Command::AddressPlanClear(it) => Command::Ipam(it.try_convert()?),
            wire::Command::BootTemplateSet(it) => Command::Netboot(it.try_convert()?),
            wire::Command::BootTemplateDelete(it) => Command::Netboot(it.try_convert()?),
            wire::Command::ServiceRegister(it) => Command::Catalog(it.try_convert()?),
            wire::Command::ServiceRenew(it) => Command::Catalog(catalog::renew(it)?),
            wire::Command::ServiceSetHealth(it) => Command::Catalog(it.try_convert()?),
            wire::Command::ServiceSetMaintenance(it) => Command::Catalog(it.try_convert()?),
            wire::Command::ServiceDeregister(it) => Command::Catalog(catalog::deregister(it)?),
            wire::Command::ObjectsCommit(it) => Command::Objects(it.try_convert()?),
            wire::Command::ObjectsAllocate(it) => Command::Objects(it.try_convert()?),
            wire::Command::AppSet(it) => Command::Apps(it.try_convert()?),
            wire::Command::AppSetFull(it) => Command::Apps(it.try_convert()?),
            wire::Command::AppDelete(it) => Command::Apps(apps::delete(it)?),
            wire::Command::AppStart(it) => Command::Apps(apps::start(it)?),
            wire::Command::AppStop(it) => Command::Apps(apps::stop(it)?),
            wire::Command::AppDataGiveUp(it) => Command::AppData(it.try_convert()?),
            wire::Command::AppDeploy(it) => Command::Instances(it.try_convert()?),
            wire::Command::AppRollback(it) => Command::Instances(it.try_convert()?),
            wire::Command::AppRestart(it) => Command::Instances(it.try_convert()?),
            wire::Command::AppRunJob(it) => Command::Jobs(it.try_convert()?),
            wire::Command::AppCancel(it) => Command::Instances(it.try_convert()?),
            wire::Command::JournalSetRetention(it) => Command::System(it.try_convert()?),
            wire::Command::JournalCompact(it) => Command::System(it.try_convert()?),
            wire::Command::RoleSet(it) => Command::Access(it.try_convert()?),
            wire::Command::RoleDelete(it) => Command::Access(it.try_convert()?),
            wire::Command::TokenCreate(it) => Command::Access(it.try_convert()?),
            wire::Command::TokenRevoke(it) => Command::Access(it.try_convert()?),
            wire::Command::SecretRemove(it) => Command::Secrets(it.try_convert()?),
            wire::Command::BootAnnounce(it) => Command::Boots(it.try_convert()?),
            wire::Command::FileRemove(it) => Command::Files(it.try_convert()?),
            wire::Command::DiscoveredForget(it) => Command::Progress(it.try_convert()?),
            wire::Command::MachinePower(it) => Command::Power(it.try_convert()?),
            wire::Command::RebootStart(it) => Command::Reboots(it.try_convert()?),
            wire::Command::AssetPut(it) => Command::Assets(it.try_convert()?),
            wire::Command::AssetRelease(it) => Command::Assets(it.try_convert()?),
            wire::Command::BootOnce(it) => Command::Boots(it.try_convert()?),
            wire::Command::ZoneReplace(it) => Command::Zones(it.try_convert()?),
            wire::Command::ZoneChange(it) => Command::Zones(it.try_convert()?),
            wire::Command::SettingsChange(it) => Command::Settings(it.try_convert()?),
            wire::Command::MachineArrange(it) => Command::Registry(it.try_convert()?),
            wire::Command::NetworkSet(it) => Command::Networks(it.try_convert()?),
        })
    }
}

/// A command's reply, as its own route would return it.
fn reply(reply: Reply) -> Value {
    match reply {
        Reply::None => Value::Null,
        Reply::Batch(replies) => replies.into_iter().map(self::reply).collect(),
        Reply::System(reply) => system::reply(&reply),
        Reply::Kv(reply) => crate::services::kv::convert::reply(reply),
        Reply::Registry(reply) => crate::machines::registry::convert::reply(reply),
        Reply::Objects(reply) => convert::reply(&reply),
        Reply::Builds(reply) => builds::reply(&reply),
        Reply::Releases(reply) => releases::reply(&reply),
        Reply::Instances(reply) => instances::reply(&reply),
        Reply::Boots(reply) => boots::reply(&reply),
        Reply::Jobs(reply) => jobs::reply(&reply),
        Reply::Reboots(reply) => reboots::reply(&reply),
        Reply::AppData(data::Reply::Operation(id)) | Reply::Operations(site::Reply::Operation(id)) => {
            json!({ "operation": id.0 })
        }
    }
}
