//! Boots of machines, which let them fetch documents with secrets.

mod convert;

use crate::convert::Convert;
use crate::machines::names;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::codes;
use crate::server::request::{Call, Json, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::boots as wire;
use crate::wire::boots::{Once, OnceOf};
use onward_statemachine::Command;
use onward_statemachine::machines::boots;
use serde_json::{Value, json};
use std::collections::BTreeSet;

codes!(boots::Refusal {
    /// The machine does not exist.
    NotFound => 404 "boot_machine_not_found",
    /// The one-time boot template is empty or too large.
    BodyLength => 400 "boot_body_length",
    /// The machine has no one-time boot template.
    NothingOnce => 409 "boot_nothing_once",
});

/// A command's reply as JSON.
pub(crate) fn reply(reply: &boots::Reply) -> Value {
    match reply {
        boots::Reply::Given => json!({"given": true}),
        boots::Reply::Denied(why) => json!({"given": false, "reason": why.to_string()}),
    }
}

impl AffectedObjects for boots::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Machine(self.serial().clone()));
    }
}

endpoints! {
    tag "machines";

    /// Announce a boot, allowing the machine to fetch each document that contains secrets once within an hour
    BOOT_ANNOUNCE => announce,
        Named(Write, Machine), writes, done;

    /// Override a machine's boot document for the next request
    BOOT_ONCE_SET => set_once,
        Named(Write, Machine), writes, body<Once>, done;

    /// Remove the one-time override of a machine's boot document
    BOOT_ONCE_CLEAR => clear_once,
        Named(Write, Machine), writes, done;
}

async fn set_once(
    app: App,
    Path((serial, document)): Path<(String, String)>,
    call: Call,
    Json(Once { body }): Json<Once>,
) -> Answer {
    let once = OnceOf {
        serial: names::serial(&app, &serial).await?.0,
        document,
        body: Some(body),
    };
    app.propose(call, Command::Boots(once.try_convert()?))
        .await?
        .answer()
}

async fn clear_once(app: App, Path((serial, document)): Path<(String, String)>, call: Call) -> Answer {
    let once = OnceOf {
        serial: names::serial(&app, &serial).await?.0,
        document,
        body: None,
    };
    app.propose(call, Command::Boots(once.try_convert()?))
        .await?
        .answer()
}

async fn announce(app: App, Path(serial): Path<String>, call: Call) -> Answer {
    let serial = names::serial(&app, &serial).await?.0;
    let command = wire::Announce { serial }.convert();
    app.propose(call, Command::Boots(command)).await?.answer()
}
