//! Rounds of reboots: `/v1/reboots`.

pub mod wire;

use super::names;
use crate::areas::Subject;
use crate::client::{Answer as Answered, Client, Done, Error, List as Listed, Paging};
use crate::endpoint::endpoints;
use crate::history::{AffectedObjects, shown};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::params::{List, Read};
use crate::server::problem::{NOT_FOUND, codes};
use crate::server::request::{Call, LargeJson, Params, Path};
use onward_statemachine::machines::reboots::{self, Command};
use onward_statemachine::{Command as AnyCommand, Reply};
use serde_json::Value;
use std::collections::BTreeSet;
pub(crate) use wire::Event;
use wire::{Round, Start, Started};

const ROUNDS: Cursors = Cursors("rounds of reboots");

codes!(reboots::Refusal {
    Length => 400 "reboot_length",
    AtOnce => 400 "reboot_at_once",
    MachineNotFound => 404 "reboot_machine_not_found",
    NoController => 409 "reboot_no_controller",
    NotFound => 404 "reboot_not_found",
    Ended => 409 "reboot_ended",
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

    /// Lists rounds of reboots, newest first
    REBOOT_LIST = GET "/v1/reboots" => list,
        All(Read, Machine), query<List>, list<Round>;

    /// Reboots machines, a few at a time
    REBOOT_START = POST "/v1/reboots" => start,
        Some(Write, Machine), writes, body<Start>, answer<Started>;

    /// Reads the progress of a round of reboots
    REBOOT_GET = GET "/v1/reboots/{round}" => get,
        All(Read, Machine), query<Read>, answer<Round>;

    /// Pauses a round of reboots
    REBOOT_PAUSE = POST "/v1/reboots/{round}/pause" => pause,
        All(Write, Machine), writes, done;

    /// Resumes a paused round of reboots
    REBOOT_RESUME = POST "/v1/reboots/{round}/resume" => resume,
        All(Write, Machine), writes, done;

    /// Cancels a round of reboots
    REBOOT_CANCEL = POST "/v1/reboots/{round}/cancel" => cancel,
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
            page(listing.items, next, Round::from)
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
            Ok(Some(Round::from((round, row)).with_members(members)))
        })
        .await?;
    let what = || format!("there is no round {round} of reboots");
    found.or_else(|| NOT_FOUND.because(what()))?.answer()
}

async fn start(app: App, call: Call, LargeJson(mut start): LargeJson<Start>) -> Answer {
    start.serials = names::serials(&app, start.serials).await?;
    let done = app.propose(call, AnyCommand::Reboots(start.try_into()?)).await?;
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

/// Rounds of reboots.
impl Client {
    /// Reboots machines, a few at a time.
    pub async fn reboot_start(&self, start: &Start) -> Answered<Started> {
        self.call(REBOOT_START.call().json(start)).await
    }

    /// Reads the progress of a round of reboots.
    pub async fn reboot_get(&self, round: u64) -> Answered<Round> {
        self.read(REBOOT_GET.with(&[&round])?).await
    }

    /// Lists rounds of reboots, newest first.
    pub async fn reboot_list(&self, page: Paging) -> Listed<Round> {
        self.read(REBOOT_LIST.call().page(page)).await
    }

    /// Applies `pause`, `resume` or `cancel` to a round of reboots.
    pub async fn reboot_control(&self, round: u64, what: &str) -> Done {
        let endpoint = match what {
            "pause" => REBOOT_PAUSE,
            "resume" => REBOOT_RESUME,
            "cancel" => REBOOT_CANCEL,
            _ => {
                return Err(Error::Usage(format!(
                    "`{what}` is none of pause, resume and cancel"
                )));
            }
        };
        self.call(endpoint.with(&[&round])?).await
    }
}
