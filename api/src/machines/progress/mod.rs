//! Machines that are seen without being registered: `/v1/discovered-machines`. The progress of a registered machine is
//! shown with the machine.

pub mod wire;

use crate::areas::Subject;
use crate::client::{Client, Done, List as Listed, Paging};
use crate::endpoint::endpoints;
use crate::history::AffectedObjects;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::params::List;
use crate::server::problem::codes;
use crate::server::request::{Call, Params, Path};
use crate::wire::Invalid;
use onward_statemachine::Command;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::MacAddress;
use std::collections::BTreeSet;
pub(crate) use wire::Event;
use wire::{Discovered, Forget};

const DISCOVERED: Cursors = Cursors("discovered machines");

codes!(progress::Refusal {
    NotFound => 404 "discovered_not_found",
});

impl AffectedObjects for progress::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if let progress::Event::Progressed { serial, .. } = self {
            found.insert(Subject::Machine(serial.clone()));
        }
    }
}

impl TryFrom<Forget> for progress::Command {
    type Error = Invalid;
    fn try_from(Forget { mac }: Forget) -> Result<Self, Invalid> {
        let mac: Result<MacAddress, _> = mac.parse();
        let mac = mac.map_err(|error| Invalid::new("mac", error.to_string()))?;
        Ok(progress::Command::Forget { mac })
    }
}

endpoints! {
    tag "machines";

    /// Lists machines that were seen and are not registered
    DISCOVERED_LIST = GET "/v1/discovered-machines" => list,
        All(Read, Machine), query<List>, list<Discovered>;

    /// Forgets a machine that was discovered, until it is seen again
    DISCOVERED_FORGET = DELETE "/v1/discovered-machines/{mac}" => forget,
        All(Write, Machine), writes, done;
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = DISCOVERED.text(which.cursor.as_deref())?;
    let after = after.and_then(|mac| mac.parse().ok());
    let listing = app
        .read(fresh, |view| progress::discovered(view, after, which.limit))
        .await?;
    listing
        .map(|listing| {
            let next = listing
                .next
                .map(|mac| DISCOVERED.cursor(mac.to_string().as_bytes()));
            page(listing.items, next, Discovered::from)
        })
        .answer()
}

async fn forget(app: App, Path(mac): Path<String>, call: Call) -> Answer {
    let command = Forget { mac }.try_into()?;
    app.propose(call, Command::Progress(command)).await?.answer()
}

/// Machines that are not registered.
impl Client {
    /// Lists machines that were seen and are not registered.
    pub async fn discovered_list(&self, page: Paging) -> Listed<Discovered> {
        self.read(DISCOVERED_LIST.call().page(page)).await
    }

    /// Forgets a machine that was discovered, until it is seen again.
    pub async fn discovered_forget(&self, mac: &str) -> Done {
        self.call(DISCOVERED_FORGET.with(&[&mac])?).await
    }
}
