//! Boots of machines, which let them fetch documents with secrets.

pub mod wire;

use super::names;
use crate::areas::Subject;
use crate::client::{Client, Done};
use crate::endpoint::endpoints;
use crate::history::AffectedObjects;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::problem::codes;
use crate::server::request::{Call, Json, Path};
use onward_statemachine::Command;
use onward_statemachine::machines::boots;
use serde_json::{Value, json};
use std::collections::BTreeSet;
pub(crate) use wire::Event;
use wire::{Once, OnceOf};

codes!(boots::Refusal {
    NotFound => 404 "boot_machine_not_found",
    BodyLength => 400 "boot_body_length",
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

    /// Announces a boot: for an hour, the machine may fetch each document with secrets once
    BOOT_ANNOUNCE = POST "/v1/machines/{serial}/boot" => announce,
        Named(Write, Machine), writes, done;

    /// Overrides a boot document of a machine for its next request
    BOOT_ONCE_SET = PUT "/v1/machines/{serial}/boot/{document}" => set_once,
        Named(Write, Machine), writes, body<Once>, done;

    /// Removes the one-time override of a machine's boot document
    BOOT_ONCE_CLEAR = DELETE "/v1/machines/{serial}/boot/{document}" => clear_once,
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
    app.propose(call, Command::Boots(once.try_into()?))
        .await?
        .answer()
}

async fn clear_once(app: App, Path((serial, document)): Path<(String, String)>, call: Call) -> Answer {
    let once = OnceOf {
        serial: names::serial(&app, &serial).await?.0,
        document,
        body: None,
    };
    app.propose(call, Command::Boots(once.try_into()?))
        .await?
        .answer()
}

async fn announce(app: App, Path(serial): Path<String>, call: Call) -> Answer {
    let serial = names::serial(&app, &serial).await?.0;
    let command = wire::Announce { serial }.into();
    app.propose(call, Command::Boots(command)).await?.answer()
}

/// Boots.
impl Client {
    /// Announces a boot: for an hour, the machine may fetch each document with secrets once.
    pub async fn boot_announce(&self, serial: &str) -> Done {
        self.call(BOOT_ANNOUNCE.with(&[&serial])?).await
    }

    /// Overrides a boot document (`ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`) with the template
    /// `body` for the machine's next request; `None` removes the override.
    pub async fn boot_once(&self, serial: &str, document: &str, body: Option<String>) -> Done {
        let call = match body {
            Some(body) => BOOT_ONCE_SET.with(&[&serial, &document])?.json(&Once { body }),
            None => BOOT_ONCE_CLEAR.with(&[&serial, &document])?,
        };
        self.call(call).await
    }
}
