//! Boots of machines, which let them fetch documents with secrets.

mod convert;

use crate::convert::Convert;
use crate::machines::names;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{NOT_FOUND, codes};
use crate::server::request::{Call, Json, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::boots as wire;
use crate::wire::boots::{Document, Documents, Once, OnceOf};
use onward_statemachine::Command;
use onward_statemachine::machines::{boots, netboot, registry};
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

    /// List the templates that a machine's boot documents come from
    BOOT_DOCUMENTS => documents,
        Named(Read, Machine), query<Read>, answer<Documents>;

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

async fn documents(app: App, Path(serial): Path<String>, Params(Read { fresh }): Params<Read>) -> Answer {
    let serial = names::serial(&app, &serial).await?;
    let found = app.read(fresh, |view| {
        let Some(machine) = registry::get(view, &serial)? else {
            return Ok(None);
        };
        let mut documents = Vec::new();
        for kind in netboot::Kind::ALL {
            let template = netboot::choose(view, kind, &machine)?.map(|template| template.name);
            let overridden = boots::once(view, &machine, kind)?.is_some();
            if template.is_some() || overridden {
                documents.push(Document {
                    document: kind.name().to_owned(),
                    template: template.filter(|name| view.may_read(Kind::BootTemplate, name.as_bytes())),
                    overridden,
                });
            }
        }
        Ok(Some(Documents { documents }))
    });
    found
        .await?
        .or_else(|| NOT_FOUND.because(format!("machine `{serial}` not found")))?
        .answer()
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
