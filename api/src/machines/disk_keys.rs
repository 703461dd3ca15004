//! The Tang parameters and the locks of machines.

use super::names;
use crate::secrets::routes::propose;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{NO_KEYS, NOT_FOUND, not_proposed};
use crate::server::request::{Call, Fresh, MaybeJson, Params, Path};
use crate::wire::disk_keys::Tang;
use crate::wire::latest::machines::Reason;
use onward_access::Vault;
use onward_node::ProposeError;
use onward_statemachine::machines::registry::{self, Command};
use onward_statemachine::secrets::{self, seeds};
use onward_statemachine::{Command as AnyCommand, View, system};

endpoints! {
    tag "machines";

    /// Get the Tang URLs and thumbprint with which a machine encrypts its disks
    MACHINE_TANG => tang,
        Named(Read, Machine), query<Read>, answer<Tang>;

    /// Give all machines new Tang keys; the earlier keys still unlock the disks that are bound to them
    DISK_KEYS_ROTATE => rotate,
        Only(Write, Cluster), logs_who, done;

    /// Withhold a machine's disk keys
    MACHINE_LOCK => lock,
        Named(Write, Machine), writes, body<Reason>, done;

    /// Remove a machine's lock
    MACHINE_UNLOCK => unlock,
        Named(Write, Machine), writes, done;
}

async fn tang(app: App, Path(serial): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| match names::find(view, &serial)? {
        Some(machine) => Ok(Some((registry::disk_key_denial(view, &machine)?, machine))),
        None => Ok(None),
    });
    let found = found
        .await?
        .or_else(|| NOT_FOUND.because(format!("machine `{serial}` not found")))?;
    let (denial, machine) = &found.value;
    let disk_keys = app.dependencies.disk_keys.as_ref();
    let disk_keys = disk_keys.ok_or_else(|| NO_KEYS.because("this server does not serve disk keys"))?;
    let binding = disk_keys
        .binding(machine)
        .await
        .map_err(|error| NO_KEYS.because(error.to_string()))?;
    let tang = Tang {
        urls: binding.urls,
        thumbprint: binding.thumbprint,
        sss: binding.sss,
        refused: denial.map(str::to_owned),
    };
    found.map(|_| tang).answer()
}

async fn rotate(app: App, call: Call) -> Answer {
    let current = app
        .read(Fresh::default(), |view| system::gate(view))
        .await?
        .value
        .feature_level;
    if current < seeds::FEATURE_LEVEL {
        let needed = seeds::FEATURE_LEVEL;
        return Err(not_proposed(&ProposeError::TooNew { needed, current }));
    }
    // A retry has another seed, so it is a different command.
    let call = Call {
        command_id: None,
        ..call
    };
    let seed = onward_access::new_secret();
    let keep = |vault: &Vault, view: &dyn View| {
        let newest = seeds::TANG.newest(view)?;
        let exists = secrets::of_servers(view)?
            .kept
            .contains(&seeds::TANG.secret(newest));
        let name = seeds::TANG.secret(newest + u32::from(exists));
        Ok((vault.keep(view, &name, seed.as_bytes())?, ()))
    };
    propose(&app, call, keep).await?.0.answer()
}

async fn lock(
    app: App,
    Path(serial): Path<String>,
    call: Call,
    MaybeJson(Reason { reason }): MaybeJson<Reason>,
) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    app.propose(call, AnyCommand::Registry(Command::Lock { serial, reason }))
        .await?
        .answer()
}

async fn unlock(app: App, Path(serial): Path<String>, call: Call) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    app.propose(call, AnyCommand::Registry(Command::Unlock { serial }))
        .await?
        .answer()
}
