//! `onward machine tang`, `rotate-disk-keys`, `lock` and `unlock`: the disk keys of machines.

use super::chosen;
use crate::shell::{Cell, Details, Failure, Result, Session, Tone};
use clap::Args;
use onward_api_client::wire::latest::machines::Reason;

/// Arguments of `machine tang`.
#[derive(Debug, Args)]
pub struct Tang {
    /// The serial number or name of the machine
    serial: String,
    /// Print only the configuration for Clevis's `sss` pin
    #[arg(long)]
    sss: bool,
}

/// Arguments of `machine rotate-disk-keys`.
#[derive(Debug, Args)]
pub struct Rotate {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `machine lock`.
#[derive(Debug, Args)]
pub struct Lock {
    /// The serial numbers or names of the machines
    #[arg(required = true, value_name = "SERIAL")]
    serials: Vec<String>,
    /// A reason to record in the event log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
}

pub(super) async fn tang(session: &mut Session<'_>, Tang { serial, sss }: Tang) -> Result {
    let found = session.client.machine_tang(&serial).await?;
    if sss {
        return session.output.bytes(format!("{}\n", found.value.sss).as_bytes());
    }
    session.output.show(&found, |found| {
        let tang = &found.value;
        let keys = match &tang.refused {
            Some(why) => Cell::toned(format!("withheld, because the machine is {why}"), Tone::Bad),
            None => Cell::toned("served", Tone::Good),
        };
        Details::default()
            .field("disk keys", keys)
            .field("thumbprint", &tang.thumbprint)
            .field("urls", tang.urls.join(" "))
    })
}

pub(super) async fn rotate(session: &mut Session<'_>, Rotate { yes }: Rotate) -> Result {
    session
        .output
        .confirm("give all machines new Tang keys and thumbprints", yes)?;
    let done = session.client.disk_keys_rotate().await?;
    session.output.done(&done, |done| {
        format!(
            "rotated the Tang keys at revision {}. Encrypted disks still depend on the earlier keys: bind each \
             one again with the output of `onward machine tang SERIAL --sss`, and remove its old binding. Back up \
             the cluster first, because earlier backups lack the new keys",
            done.revision
        )
    })
}

pub(super) async fn lock(session: &mut Session<'_>, Lock { serials, reason }: Lock) -> Result {
    let reason = Reason { reason };
    let mut revision = 0;
    for serial in chosen::serials(session, serials).await? {
        let done = session.client.machine_lock(&serial, &reason).await?;
        session.output.done(&done, |done| {
            format!("machine {serial} locked at revision {}", done.revision)
        })?;
        revision = done.revision;
    }
    match still_serving(session, revision).await? {
        Some(text) => Err(Failure::Unknown(format!(
            "{text}; stop or repair each such server, and run this command again to confirm"
        ))),
        None => {
            session.output.message("all servers now withhold the disk keys");
            Ok(())
        }
    }
}

pub(super) async fn unlock(session: &mut Session<'_>, super::Get { serial }: super::Get) -> Result {
    let done = session.client.machine_unlock(&serial).await?;
    session.output.done(&done, |done| {
        format!("machine {serial} unlocked at revision {}", done.revision)
    })?;
    let state = session
        .client
        .machine_get(&serial)
        .await
        .map(|found| found.value.state);
    if let Ok(state @ ("retiring" | "retired")) = state.as_deref() {
        session.output.message(&format!(
            "warning: the disk keys are still withheld, because the machine is {state}"
        ));
    }
    Ok(())
}

/// Names the servers that have not applied the change at `revision`, if there are any.
async fn still_serving(session: &Session<'_>, revision: u64) -> Result<Option<String>> {
    let names = crate::cluster::lagging_servers(session, revision).await?;
    Ok(names.map(|names| {
        format!("this change has not reached {names}, where the machine may still get its disk keys")
    }))
}

/// Warns of the servers that have not applied a machine's retirement.
pub(super) async fn warn_of_lagging_servers(session: &mut Session<'_>, revision: u64) {
    match still_serving(session, revision).await {
        Ok(None) => {}
        Ok(Some(text)) => session.output.message(&format!("warning: {text}")),
        Err(failure) => session.output.message(&format!(
            "warning: cannot confirm that all servers withhold the disk keys: {failure}"
        )),
    }
}

pub(super) async fn recovery_key(session: &mut Session<'_>, super::Get { serial }: super::Get) -> Result {
    let found = session.client.machine_recovery_key(&serial).await?;
    session
        .output
        .show_secret(&found, |found| format!("{}\n", found.value.key))
}
