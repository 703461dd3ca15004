//! `onward machine inspect`, `install`, `reinstall`, `rescue` and `wipe`.

use super::{Manner, describe, follow, machine_of};
use crate::machines::chosen::Chosen;
use crate::shell::MORE;
use crate::shell::{Failure, Result, Session, count, duration, printable};
use clap::Args;
use onward_api_client::wire::provisioning::{OpenTasks, Task, TaskRequest};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct Common {
    #[command(flatten)]
    machines: Chosen,
    /// The network boot method
    #[arg(long, value_parser = ["pxe", "http"], default_value = "pxe", help_heading = MORE)]
    boot: String,
    /// Fail unless the machine starts the task within this time [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = MORE)]
    expires: Option<Duration>,
    /// A reason to record in the event log
    #[arg(long, value_name = "TEXT", default_value = "", help_heading = MORE)]
    reason: String,
    /// Show what would happen, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub struct WithKeys {
    #[command(flatten)]
    common: Common,
    /// A file with the public keys that may log in as root; may be repeated [default: those of the last installation]
    #[arg(long, value_name = "FILE")]
    ssh_key: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Install {
    #[command(flatten)]
    rest: WithKeys,
    /// The disk to install on: a serial, WWN or device name, or conditions such as `type=ssd,size<1T,model=Micron`; may be
    /// repeated [default: the internal disks]
    #[arg(long, value_name = "HINT")]
    disk: Vec<String>,
    /// Install on two disks with RAID 1
    #[arg(long)]
    mirror: bool,
    /// Encrypt the system and its data with LUKS. The servers unlock it at boot
    #[arg(long)]
    encrypt: bool,
    /// Erase the disks even if they have data
    #[arg(long)]
    overwrite: bool,
}

#[derive(Debug, Args)]
pub struct Wipe {
    #[command(flatten)]
    common: Common,
    /// Also erase this USB or SAN disk, by its serial, WWN or device name; may be repeated
    #[arg(long, value_name = "DISK")]
    external: Vec<String>,
}

fn of_kind(kind: &str) -> TaskRequest {
    TaskRequest {
        kind: kind.to_owned(),
        ..TaskRequest::default()
    }
}

pub(crate) async fn inspect(session: &mut Session<'_>, common: Common) -> Result {
    request(session, common, of_kind("inspect")).await
}

pub(crate) async fn install(
    session: &mut Session<'_>,
    Install {
        rest,
        disk,
        mirror,
        encrypt,
        overwrite,
    }: Install,
) -> Result {
    with_keys(
        session,
        rest,
        TaskRequest {
            disks: disk,
            mirror,
            encrypt,
            overwrite,
            ..of_kind("install")
        },
    )
    .await
}

pub(crate) async fn reinstall(session: &mut Session<'_>, arguments: WithKeys) -> Result {
    with_keys(session, arguments, of_kind("reinstall")).await
}

pub(crate) async fn rescue(session: &mut Session<'_>, arguments: WithKeys) -> Result {
    with_keys(session, arguments, of_kind("rescue")).await
}

pub(crate) async fn wipe(session: &mut Session<'_>, Wipe { common, external }: Wipe) -> Result {
    request(
        session,
        common,
        TaskRequest {
            disks: external,
            ..of_kind("wipe")
        },
    )
    .await
}

async fn with_keys(session: &mut Session<'_>, arguments: WithKeys, mut task: TaskRequest) -> Result {
    for path in &arguments.ssh_key {
        let invalid =
            |why: &str| Failure::usage(format!("cannot use {} as an SSH key: {why}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| invalid(&error.to_string()))?;
        if text.contains("PRIVATE KEY") || text.contains("Private-Lines") {
            return Err(invalid("it is a private key; pass its .pub file"));
        }
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let keys = Vec::from_iter(
            lines
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
                .map(str::to_owned),
        );
        if keys.is_empty() {
            return Err(invalid("it has no key"));
        }
        task.ssh_keys.extend(keys);
    }
    request(session, arguments.common, task).await
}

async fn request(session: &mut Session<'_>, common: Common, mut request: TaskRequest) -> Result {
    common.machines.refuse_empty_selector()?;
    request.boot = Some(common.boot);
    request.valid_ms = common
        .expires
        .map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    request.reason = common.reason;
    let mut tasks: Vec<Task> = Vec::new();
    // One machine that is refused stops all of them.
    for serial in common.machines.serials(session).await? {
        let task = session.client.machine_task_plan(&serial, &request).await?.value;
        if tasks.iter().all(|other| other.serial != task.serial) {
            tasks.push(task);
        }
    }
    if common.dry_run {
        confirm(session, &tasks, true)?;
        return session.output.done(&OpenTasks { tasks }, |_| {
            "dry run: nothing was changed".to_owned()
        });
    }
    create(session, &tasks, request, &common.manner).await
}

pub(in crate::machines) async fn create(
    session: &mut Session<'_>,
    tasks: &[Task],
    mut request: TaskRequest,
    manner: &Manner,
) -> Result {
    confirm(session, tasks, manner.yes)?;
    let mut created = Vec::new();
    for task in tasks {
        if task.kind == "install" {
            request.disks = task.disks.iter().map(|disk| disk.id.clone()).collect();
        }
        let done = session.client.machine_task_create(&task.serial, &request).await?;
        let (machine, kind) = (machine_of(task), &task.kind);
        if manner.no_wait {
            session.output.done(&done, |_| {
                format!(
                    "{machine}: {kind} task recorded; follow it with `onward machine task get {machine} -f`"
                )
            })?;
        } else {
            session.output.message(&format!(
                "{machine}: {kind} task recorded; it continues if you press Ctrl-C"
            ));
        }
        created.push((task.serial.clone(), done.revision));
    }

    if !manner.no_wait {
        follow(session, created, false).await?;
    }
    Ok(())
}

pub(super) fn confirm(session: &mut Session<'_>, tasks: &[Task], yes: bool) -> Result {
    for task in tasks {
        let mut line = |text: &str| session.output.message(&format!("{}: {text}", machine_of(task)));
        if let Some(board) = super::board(task) {
            line(&format!("is the board with {board}"));
        } else if task.image.is_none() {
            line(
                "has no recorded serial or UUID; a board without the registered serial needs `onward machine resolve --accept`",
            );
        }
        match task.kind.as_str() {
            _ if task.image.is_none() => line("will boot your wipe template, which decides what to erase"),
            // Their names and content may have changed since they were confirmed.
            "install" | "wipe" if task.phase == "failed" => task
                .disks
                .iter()
                .for_each(|disk| line(&format!("will ERASE disk {}", printable(&disk.id)))),
            "install" | "wipe" => task
                .disks
                .iter()
                .for_each(|disk| line(&format!("will ERASE disk {}", describe(disk)))),
            "reinstall" => line("will ERASE the system volume, and keep app data, /home and /srv"),
            _ => line("will restart into the service image"),
        }
        if task.phase == "waiting" {
            line(
                "has an agent; the task first drains it, and an installation or wipe waits until its app data has moved",
            );
        }
    }
    let kind = tasks.first().map_or("", |task| &task.kind);
    session
        .output
        .confirm(&format!("{kind} {}", count(tasks.len() as u64, "machine")), yes)
}
