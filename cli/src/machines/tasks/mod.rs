//! `onward machine task`: follows, retries and cancels the tasks of machines.

pub(super) mod request;

use super::Get;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, age, commands, exact, examples, printable, size,
};
use clap::Args;
use onward_api_client::wire::provisioning::{Disk, OpenTasks, Step, Task};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

commands! {
    /// Commands on tasks.
    Command by run {
        /// List the tasks that are active or have failed
        #[command(visible_alias = "ls", after_help = examples!["machine task list", "machine task list -o json"])]
        List(()) => list,
        /// Show the last task of a machine, with its steps and their output
        #[command(after_help = examples!["machine task get hpc-08", "machine task get hpc-08 --follow"])]
        Get(Show) => get,
        /// Start a failed task again, on the same disks
        #[command(after_help = examples!["machine task retry hpc-08", "machine task retry hpc-08 --yes --no-wait"])]
        Retry(Retry) => retry,
        /// Cancel a task, or dismiss its failure
        ///
        /// A running task stops before its next step. What it has erased stays erased. A machine that is being rescued restarts.
        #[command(after_help = examples!["machine task cancel hpc-08", "machine task cancel S1001"])]
        Cancel(Get) => cancel,
    }
}

#[derive(Debug, Args)]
pub struct Show {
    /// The serial number or name of the machine
    serial: String,
    /// Print the steps and their output until the task ends
    #[arg(short, long)]
    follow: bool,
}

#[derive(Debug, Args)]
pub struct Retry {
    /// The serial number or name of the machine
    serial: String,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub(super) struct Manner {
    /// Return as soon as the task is recorded
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub(super) yes: bool,
}

fn machine_of(task: &Task) -> &str {
    task.name.as_ref().unwrap_or(&task.serial)
}

/// The board that a task's machine is known to have.
fn board(task: &Task) -> Option<String> {
    let serial = task
        .firmware_serial
        .as_ref()
        .map(|serial| format!("serial {serial}"));
    let uuid = task.firmware_uuid.as_ref().map(|uuid| format!("UUID {uuid}"));
    let both = Vec::from_iter(serial.into_iter().chain(uuid));
    (!both.is_empty()).then(|| printable(&both.join(" and ")))
}

pub(super) fn describe(disk: &Disk) -> String {
    let kinds = Vec::from_iter(disk.content.iter().filter_map(|it| it.split(' ').next()));
    let content = if kinds.is_empty() {
        "blank".to_owned()
    } else {
        format!("has data: {}", kinds.join(", "))
    };
    let place = if disk.external { ", external" } else { "" };
    let model = format!(" {}", disk.model);
    printable(&format!(
        "{} ({}, {}, {}{place}){}; {content}",
        disk.id,
        disk.name,
        disk.kind,
        size(disk.bytes),
        model.trim_end()
    ))
}

async fn read(session: &Session<'_>, serial: &str) -> Result<Task> {
    let task = session.client.provisioning_get(serial).await?.value.task;
    task.ok_or_else(|| Failure::Refused(format!("machine `{serial}` has had no task")))
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let (found, now) = (session.client.machine_task_list().await?, session.now);
    session.output.show_list(&found, &found.value.tasks, |found| {
        let mut table = Table::new(&["MACHINE", "TASK", "PHASE", "SINCE", "STATUS"], &["BY"]);
        for task in &found.value.tasks {
            let status = task.failure.as_ref().or(task.steps.last().map(|step| &step.text));
            table.push(vec![
                machine_of(task).into(),
                Cell::from(&task.kind),
                Cell::from(&task.phase),
                age(task.since, now).into(),
                Cell::maybe(status),
                Cell::from(&task.by),
            ]);
        }
        table
    })
}

async fn get(
    session: &mut Session<'_>,
    Show {
        serial,
        follow: is_following,
    }: Show,
) -> Result {
    let task = read(session, &serial).await?;
    if is_following {
        return follow(session, vec![(serial, task.id)], true).await;
    }
    if !session.output.structured() {
        task.steps
            .iter()
            .for_each(|step| print_step(session, &task, step, true));
    }
    session.output.show(&task, |task| {
        let details = Details::default()
            .field("task", &task.kind)
            .field("phase", format!("{} since {}", task.phase, exact(task.since)))
            .field("failure", Cell::maybe(task.failure.as_ref()))
            .field("board", Cell::maybe(board(task)))
            .field("by", &task.by)
            .field("reason", &task.reason)
            .field("start before", exact(task.expires_at))
            .field("image", task.image.as_deref().unwrap_or("a boot template"));
        task.disks
            .iter()
            .fold(details, |details, disk| match task.erased.get(&disk.id) {
                Some(method) => details.field("disk", format!("{} erased ({method}) and verified", disk.id)),
                None => details.field("disk", &disk.id),
            })
    })
}

async fn retry(session: &mut Session<'_>, Retry { serial, manner }: Retry) -> Result {
    let task = read(session, &serial).await?;
    if task.phase == "running" {
        return Err(Failure::Refused(format!(
            "the task of machine `{serial}` is still running; if the machine lost power, boot it from the network, and retry when the task has failed"
        )));
    }
    if task.phase != "failed" {
        return Err(Failure::Refused(format!(
            "the {} task of machine `{serial}` is {}; only a failed task can be retried",
            task.kind, task.phase
        )));
    }
    request::confirm(session, std::slice::from_ref(&task), manner.yes)?;
    let done = session.client.machine_task_retry(&serial, task.id).await?;
    if manner.no_wait {
        return session.output.done(&done, |_| {
            format!("the {} task of machine {serial} starts again", task.kind)
        });
    }
    follow(session, vec![(serial, done.revision)], false).await
}

async fn cancel(session: &mut Session<'_>, Get { serial }: Get) -> Result {
    let task = read(session, &serial).await?;
    let done = session.client.machine_task_cancel(&serial).await?;
    let rest = match (task.phase.as_str(), &task.image) {
        ("armed", _) if task.kind == "wipe" => {
            "; its disks are intact, but it is retiring and has no agent. To use it again, set its state to `retired` and then `uninitialized`, and reinstall it"
        }
        ("armed", _) if task.kind == "install" => {
            "; its disks are intact, but any agent that it had was removed"
        }
        ("running", Some(_)) => "; it was running, and stops before its next step",
        ("running", None) => "; the machine already has its wipe script, so power it off to stop the wipe",
        _ => "",
    };
    session.output.done(&done, |_| {
        format!("the {} task of machine {serial} is canceled{rest}", task.kind)
    })
}

fn print_step(session: &mut Session<'_>, task: &Task, step: &Step, with_output: bool) {
    if with_output {
        step.output
            .lines()
            .for_each(|line| session.output.message(&format!("    {}", printable(line))));
    }
    session
        .output
        .message(&printable(&format!("{}: {}", machine_of(task), step.text)));
}

/// Prints the steps of tasks, which are given by machine and ID, until all have ended.
async fn follow(session: &mut Session<'_>, tasks: Vec<(String, u64)>, with_output: bool) -> Result {
    let mut pending = Vec::from_iter(tasks.into_iter().map(|(serial, id)| (serial, id, 0)));
    let (mut ended, mut failures) = (Vec::new(), Vec::new());
    while !pending.is_empty() {
        for (serial, id, printed) in std::mem::take(&mut pending) {
            let task = read(session, &serial).await?;
            let (machine, kind) = (machine_of(&task), &task.kind);
            for step in task.steps.iter().filter(|step| step.revision > printed) {
                print_step(session, &task, step, with_output);
            }
            match task.phase.as_str() {
                _ if task.id != id => failures.push(format!("the task of {machine} was replaced by another")),
                "failed" => failures.push(format!("the {kind} task of {machine} failed: {}; see `onward machine task --help` to retry or cancel it", printable(task.failure.as_deref().unwrap_or_default()))),
                "canceled" => failures.push(format!("the {kind} task of {machine} was canceled")),
                "done" | "ready" => {
                    for (disk, method) in &task.erased {
                        session.output.message(&printable(&format!("{machine}: disk {disk} erased ({method}) and verified")));
                    }
                    session.output.message(&format!("{machine}: the {kind} task is {}", task.phase));
                }
                _ => {
                    pending.push((serial, id, task.steps.last().map_or(0, |step| step.revision)));
                    continue;
                }
            }
            ended.push(task);
        }
        if !pending.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    if session.output.structured() {
        session
            .output
            .done(&OpenTasks { tasks: ended }, |_| String::new())?;
    }
    if !failures.is_empty() {
        return Err(Failure::Refused(failures.join("\n")));
    }
    Ok(())
}
