//! Machines that are seen without being registered: `/v1/discovered-machines`. The progress of a registered machine is
//! shown with the machine.

mod convert;

use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::List;
use crate::server::problem::codes;
use crate::server::request::{Call, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::Invalid;
use crate::wire::progress::{Discovered, Forget};
use onward_statemachine::Command;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::MacAddress;
use std::collections::BTreeSet;

const DISCOVERED: Cursors = Cursors("discovered machines");

codes!(progress::Refusal {
    /// No discovered machine has the MAC address.
    NotFound => 404 "discovered_not_found",
});

impl AffectedObjects for progress::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if let progress::Event::Progressed { serial, .. } = self {
            found.insert(Subject::Machine(serial.clone()));
        }
    }
}

impl TryConvertFrom<Forget> for progress::Command {
    fn try_convert_from(Forget { mac }: Forget) -> Result<Self, Invalid> {
        let mac: Result<MacAddress, _> = mac.parse();
        let mac = mac.map_err(|error| Invalid::new("mac", error.to_string()))?;
        Ok(progress::Command::Forget { mac })
    }
}

endpoints! {
    tag "machines";

    /// List discovered machines that are not registered
    DISCOVERED_LIST => list,
        All(Read, Machine), query<List>, list<Discovered>;

    /// Forget a discovered machine until it is seen again
    DISCOVERED_FORGET => forget,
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
            page(listing.items, next, Discovered::convert_from)
        })
        .answer()
}

async fn forget(app: App, Path(mac): Path<String>, call: Call) -> Answer {
    let command = Forget { mac }.try_convert()?;
    app.propose(call, Command::Progress(command)).await?.answer()
}
