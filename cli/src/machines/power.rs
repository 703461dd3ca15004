//! `onward machine power`: switching machines on and off, and following how that goes.

use super::chosen::{ASKED_AT_ONCE, Chosen};
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, count, duration, exact};
use clap::{Args, ValueEnum};
use futures::{StreamExt, TryStreamExt, stream};
use onward_api_client::wire::power::{OrderOf, Power};
use onward_api_client::wire::{Batch, Command};
use serde::Serialize;
use std::time::{Duration, Instant};

/// The interval between polls of the power requests.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The most machines in one revision of power requests.
const BATCH_MAX: usize = 1000;

/// What is to be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Show the last power request and its result
    Status,
    /// Power on
    On,
    /// Power off immediately
    Off,
    /// Shut down the operating system gracefully, then power off
    Shutdown,
    /// Power off, then on again
    Cycle,
    /// Keep the current power state and only set the next boot device
    Keep,
}

/// Arguments of `machine power`.
#[derive(Debug, Args)]
pub struct Switch {
    /// The power action
    action: Action,
    #[command(flatten)]
    machines: Chosen,
    /// The boot device, for the next boot only
    #[arg(long, value_parser = ["pxe", "http", "disk", "cd", "setup"])]
    boot: Option<String>,
    /// A reason to record in the event log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// How long to wait for the action; after this time, it continues in the background
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    wait: Duration,
    /// Skip the confirmation prompt, which appears if more than one machine is selected
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn power(session: &mut Session<'_>, arguments: Switch) -> Result {
    if arguments.action != Action::Status {
        arguments.machines.refuse_empty_selector()?;
    }
    let serials = arguments.machines.serials(session).await?;
    if arguments.action != Action::Status {
        let name = arguments.action.to_possible_value();
        let name = name.map(|value| value.get_name().to_owned()).unwrap_or_default();
        if serials.len() > 1 {
            let what = format!("run `power {name}` on {} machines", serials.len());
            session.output.confirm(&what, arguments.yes)?;
        }
        let order = |serial: &String| {
            Command::MachinePower(OrderOf {
                serial: serial.clone(),
                action: name.clone(),
                boot: arguments.boot.clone(),
                reason: arguments.reason.clone(),
            })
        };
        for some in serials.chunks(BATCH_MAX) {
            let commands = some.iter().map(order).collect();
            session.client.batch(&Batch { commands }).await?;
        }
        follow(session, &serials, arguments.wait).await?;
    }
    let found = look(session, serials).await?;
    let is_failed = |machine: &&Machine| is(machine.power.as_ref(), "failed");
    let failed = found.iter().filter(is_failed).count();
    let all = count(found.len() as u64, "machine");
    session.output.show(&found, |found| table(found))?;
    match failed {
        0 => Ok(()),
        _ => Err(Failure::Refused(format!(
            "the power action failed on {failed} of {all}"
        ))),
    }
}

/// Reads the power state of machines.
async fn look(session: &Session<'_>, serials: Vec<String>) -> Result<Vec<Machine>> {
    let get = |serial: String| async {
        let power = match session.client.power_get(&serial).await {
            Ok(power) => Some(power.value),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(Failure::from(error)),
        };
        Ok(Machine { serial, power })
    };
    stream::iter(serials)
        .map(get)
        .buffered(ASKED_AT_ONCE)
        .try_collect()
        .await
}

/// A machine in the answer.
#[derive(Debug, Serialize)]
struct Machine {
    serial: String,
    /// `None` if no power action was ever requested.
    power: Option<Power>,
}

fn is(power: Option<&Power>, state: &str) -> bool {
    power.is_some_and(|power| power.state == state)
}

/// Waits until nothing is pending.
async fn follow(session: &mut Session<'_>, serials: &[String], wait: Duration) -> Result {
    let (began, mut left) = (Instant::now(), serials.to_vec());
    while !left.is_empty() {
        if began.elapsed() >= wait {
            let what = format!(
                "{} of {} still pending after {} s; processing continues in the background; \
                 check progress with `onward machine power status`",
                left.len(),
                count(serials.len() as u64, "power request"),
                wait.as_secs()
            );
            return Err(Failure::Unknown(what));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        let found = look(session, left).await?;
        let pending = found
            .into_iter()
            .filter(|machine| is(machine.power.as_ref(), "pending"));
        left = pending.map(|machine| machine.serial).collect();
        if session.output.animated() {
            let done = serials.len() - left.len();
            session
                .output
                .redraw(&format!("  {done} of {} done", serials.len()));
        }
    }
    if session.output.animated() {
        session.output.redraw("");
    }
    Ok(())
}

fn table(found: &[Machine]) -> Table {
    let mut table = Table::new(
        &["SERIAL", "POWER", "ORDER", "STATE", "REASON"],
        &["BOOT", "BY", "AT"],
    );
    for Machine { serial, power } in found {
        let Some(power) = power else {
            let mut row = vec![Cell::from(serial), Cell::toned("no requests", Tone::Dim)];
            row.resize_with(8, || Cell::from(""));
            table.push(row);
            continue;
        };
        let tone = match power.state.as_str() {
            "done" => Tone::Good,
            "failed" => Tone::Bad,
            _ => Tone::Fair,
        };
        table.push(vec![
            Cell::from(serial),
            Cell::maybe(power.on.map(|on| if on { "on" } else { "off" })),
            Cell::from(&power.action),
            Cell::toned(&power.state, tone),
            Cell::maybe(power.failure.as_ref()),
            Cell::maybe(power.boot.as_ref()),
            Cell::from(&power.by),
            Cell::from(exact(power.at)),
        ]);
    }
    table
}
