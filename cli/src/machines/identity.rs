//! `onward machine adopt`, `specs` and `resolve`: what machines report about themselves.

use super::Get;
use super::tasks::describe;
use crate::shell::{Cell, Details, Failure, Result, Session, count, pair, printable, size, unique};
use clap::Args;
use onward_api_client::wire::provisioning::{Adoption, Hardware, Inspection, Resolution};

#[derive(Debug, Args)]
pub struct Adopt {
    /// The MAC addresses or serials that `onward machine discovered` shows
    #[arg(value_name = "MACHINE", required_unless_present = "all")]
    machines: Vec<String>,
    /// Register every discovered machine that has reported its hardware
    #[arg(long, conflicts_with = "machines")]
    all: bool,
    /// The host name of a single machine [default: `node-` and the end of its MAC address]
    #[arg(long)]
    name: Option<String>,
    /// The rack number
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    rack: u32,
    /// The role
    #[arg(long, default_value = "worker")]
    role: String,
    /// Set a label; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    label: Vec<(String, String)>,
    /// Use the BMC address that each machine reports, with this protocol
    #[arg(long, value_parser = ["redfish", "ipmi"])]
    bmc_kind: Option<String>,
}

#[derive(Debug, Args)]
pub struct Resolve {
    /// The serial number or name of the machine
    serial: String,
    /// Record the reported serial and UUID as this machine's own, for example after its mainboard was replaced
    #[arg(long)]
    accept: bool,
    /// Skip the confirmation prompt of --accept
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn summary(hardware: &Hardware) -> String {
    let (cpus, disks) = (
        count(hardware.cpus.into(), "CPU"),
        count(hardware.disks.len() as u64, "disk"),
    );
    format!("{cpus}, {}, {disks}", size(hardware.memory_bytes))
}

fn find<'a>(all: &'a [Inspection], word: &str) -> Result<&'a Inspection> {
    let is_named = |it: &&Inspection| {
        it.mac.eq_ignore_ascii_case(&word.replace('-', ":"))
            || it
                .hardware
                .serial
                .as_ref()
                .is_some_and(|serial| serial.eq_ignore_ascii_case(word))
    };
    match Vec::from_iter(all.iter().filter(is_named))[..] {
        [one] => Ok(one),
        [] => Err(Failure::Refused(format!(
            "no unregistered machine `{word}` has reported its hardware; see `onward machine discovered`"
        ))),
        _ => Err(Failure::Refused(format!(
            "several machines have the serial `{word}`; use a MAC address"
        ))),
    }
}

pub(super) async fn adopt(session: &mut Session<'_>, arguments: Adopt) -> Result {
    let all = session.client.inspection_list().await?.value.machines;
    let chosen: Vec<_> = if arguments.all {
        all.iter().collect()
    } else {
        arguments
            .machines
            .iter()
            .map(|word| find(&all, word))
            .collect::<Result<_>>()?
    };
    if chosen.is_empty() {
        return Err(Failure::Refused("no unregistered machine has reported its hardware; check the setting `boot.inspect` and `onward machine discovered`".to_owned()));
    }
    if arguments.name.is_some() && chosen.len() > 1 {
        return Err(Failure::usage("--name requires exactly one machine"));
    }
    let adoption = Adoption {
        name: arguments.name,
        rack: arguments.rack,
        role: arguments.role,
        labels: unique("label", arguments.label)?,
        bmc_kind: arguments.bmc_kind,
    };
    for Inspection { mac, hardware } in chosen {
        let done = session.client.discovered_adopt(mac, &adoption).await?;
        session.output.done(&done, |done| {
            format!(
                "registered {} as {}: {}",
                done.value.serial,
                done.value.name,
                summary(hardware)
            )
        })?;
        if adoption.bmc_kind.is_some() && hardware.bmc_address.is_none() {
            session.output.message(&format!(
                "warning: {} reported no BMC address, so it is registered without a BMC",
                done.value.name
            ));
        }
    }
    Ok(())
}

pub(super) async fn specs(session: &mut Session<'_>, Get { serial }: Get) -> Result {
    let (hardware, system) = match session.client.provisioning_get(&serial).await {
        Ok(found) => (found.value.hardware, found.value.system),
        Err(error) if error.is_not_found() => {
            let all = session.client.inspection_list().await?.value.machines;
            (
                Some(find(&all, &serial).map_err(|_| error)?.hardware.clone()),
                None,
            )
        }
        Err(error) => return Err(error.into()),
    };
    let hardware = hardware.ok_or_else(|| {
        Failure::Refused(format!(
            "machine `{serial}` has not reported its hardware; run `onward machine inspect`"
        ))
    })?;
    session.output.show(&hardware, |it| {
        let details = Details::default()
            .field("model", &it.model)
            .field("serial", Cell::maybe(it.serial.as_ref()))
            .field("uuid", Cell::maybe(it.uuid.as_ref()))
            .field("firmware", &it.firmware)
            .field("system", Cell::maybe(system))
            .field("cpus", format!("{} ({})", it.cpus, it.cpu_model))
            .field("memory", size(it.memory_bytes))
            .field("bmc", Cell::maybe(it.bmc_address.as_ref()));
        let details = it.interfaces.iter().fold(details, |all, (name, mac)| {
            all.field("interface", format!("{name} {mac}"))
        });
        it.disks
            .iter()
            .fold(details, |all, disk| all.field("disk", describe(disk)))
    })
}

pub(super) async fn resolve(session: &mut Session<'_>, Resolve { serial, accept, yes }: Resolve) -> Result {
    let before = session.client.provisioning_get(&serial).await?.value;
    let conflict = before
        .conflict
        .ok_or_else(|| Failure::Refused(format!("machine `{serial}` has no identity conflict")))?;
    if accept {
        let what = format!("accept this as machine {serial}: {}", printable(&conflict));
        session.output.confirm(&what, yes)?;
    }
    let done = session
        .client
        .machine_resolve(&serial, &Resolution { accept })
        .await?;
    let task = session.client.provisioning_get(&serial).await?.value.task;
    if !accept {
        session
            .output
            .message("if that board is the right one, boot it again and run this command with --accept");
    } else if task.is_some_and(|task| task.phase == "failed") {
        session.output.message(&format!(
            "its task has failed; to run it on this hardware, run `onward machine task retry {serial}`"
        ));
    }
    let how = if accept { "accepted" } else { "dismissed" };
    session.output.done(&done, |_| {
        format!("{how} for machine {serial}: {}", printable(&conflict))
    })
}
