//! Rounds of reboots: `/v1/reboots`.

mod convert;

use crate::convert::{Convert, ConvertFrom, shown};
use crate::machines::names;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::{NOT_FOUND, codes};
use crate::server::request::{Call, LargeJson, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::reboots::{Round, Start, Started};
use convert::with_members;
use onward_statemachine::machines::reboots::{self, Command};
use onward_statemachine::{Command as AnyCommand, Reply};
use serde_json::Value;
use std::collections::BTreeSet;

const ROUNDS: Cursors = Cursors("rounds of reboots");

codes!(reboots::Refusal {
    /// The rolling reboot has no machines, or too many.
    Length => 400 "reboot_length",
    /// At least one machine must be rebooted at a time.
    AtOnce => 400 "reboot_at_once",
    /// The machine does not exist.
    MachineNotFound => 404 "reboot_machine_not_found",
    /// A machine in the rolling reboot has no BMC address.
    NoController => 409 "reboot_no_controller",
    /// The rolling reboot does not exist.
    NotFound => 404 "reboot_not_found",
    /// The rolling reboot has already ended.
    Ended => 409 "reboot_ended",
    /// A progress report for the rolling reboot is outdated.
    Stale => 409 "reboot_stale",
});

/// A command's reply, as its own route would return it.
pub(crate) fn reply(reboots::Reply::Started(round): &reboots::Reply) -> Value {
    shown(&Started { round: *round })
}

impl AffectedObjects for reboots::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(self.serial().cloned().map(Subject::Machine));
    }
}

endpoints! {
    tag "machines";

    /// List rolling reboots, newest first
    REBOOT_LIST => list,
        All(Read, Machine), query<List>, list<Round>;

    /// Start a rolling reboot
    REBOOT_START => start,
        Some(Write, Machine), writes, body<Start>, answer<Started>;

    /// Get the progress of a rolling reboot
    REBOOT_GET => get,
        All(Read, Machine), query<Read>, answer<Round>;

    /// Pause a rolling reboot
    REBOOT_PAUSE => pause,
        All(Write, Machine), writes, done;

    /// Resume a rolling reboot
    REBOOT_RESUME => resume,
        All(Write, Machine), writes, done;

    /// Cancel a rolling reboot
    REBOOT_CANCEL => cancel,
        All(Write, Machine), writes, done;
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let before = ROUNDS.number(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| reboots::list(view, before, which.limit))
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|round| ROUNDS.cursor(&round.to_be_bytes()));
            page(listing.items, next, Round::convert_from)
        })
        .answer()
}

async fn get(app: App, Path(round): Path<u64>, Params(read): Params<Read>) -> Answer {
    let found = app
        .read(read.fresh, |view| {
            let Some(row) = reboots::get(view, round)? else {
                return Ok(None);
            };
            let members = reboots::members(view, round)?;
            Ok(Some(with_members(Round::convert_from((round, row)), members)))
        })
        .await?;
    let what = || format!("rolling reboot {round} not found");
    found.or_else(|| NOT_FOUND.because(what()))?.answer()
}

async fn start(app: App, call: Call, LargeJson(mut start): LargeJson<Start>) -> Answer {
    start.serials = names::serials(&app, start.serials).await?;
    let done = app
        .propose(call, AnyCommand::Reboots(start.try_convert()?))
        .await?;
    match &done.reply {
        Reply::Reboots(told) => done.answer_with(&reply(told)),
        _ => done.answer(),
    }
}

async fn pause(app: App, Path(round): Path<u64>, call: Call) -> Answer {
    let command = Command::Pause { round };
    app.propose(call, AnyCommand::Reboots(command)).await?.answer()
}

async fn resume(app: App, Path(round): Path<u64>, call: Call) -> Answer {
    let command = Command::Resume { round };
    app.propose(call, AnyCommand::Reboots(command)).await?.answer()
}

async fn cancel(app: App, Path(round): Path<u64>, call: Call) -> Answer {
    let command = Command::Cancel { round };
    app.propose(call, AnyCommand::Reboots(command)).await?.answer()
}
