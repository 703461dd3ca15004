//! DHCP leases of unregistered machines: `/v1/leases`.

mod convert;

use crate::convert::ConvertFrom;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::List;
use crate::server::problem::codes;
use crate::server::request::{Call, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::Invalid;
use crate::wire::leases::Lease;
use onward_statemachine::Command;
use onward_statemachine::machines::leases;
use std::collections::BTreeSet;

const LEASES: Cursors = Cursors("leases");

codes!(leases::Refusal {
    /// The address is leased to another DHCP client.
    Taken => 409 "lease_taken",
    /// The address is assigned to a registered machine.
    Planned => 409 "lease_planned",
    /// The DHCP lease duration is out of range.
    Duration => 400 "lease_duration",
    /// The cluster already has the maximum number of DHCP leases.
    Full => 409 "lease_full",
    /// Only an address that a DHCP client has declined can be freed.
    NotDeclined => 409 "lease_not_declined",
});

impl AffectedObjects for leases::Event {
    fn affected_objects(&self, _: &mut BTreeSet<Subject>) {}
}

endpoints! {
    tag "machines";

    /// List the DHCP leases of unregistered machines
    LEASE_LIST => list,
        All(Read, Machine), query<List>, list<Lease>;

    /// Return a declined address to its DHCP pool
    LEASE_FREE => free,
        All(Write, Machine), writes, done;
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = LEASES.text(which.cursor.as_deref())?;
    let after = after.and_then(|address| address.parse().ok());
    let listing = app
        .read(fresh, |view| leases::list(view, after, which.limit))
        .await?;
    listing
        .map(|listing| {
            let next = listing
                .next
                .map(|address| LEASES.cursor(address.to_string().as_bytes()));
            page(listing.items, next, Lease::convert_from)
        })
        .answer()
}

async fn free(app: App, Path(address): Path<String>, call: Call) -> Answer {
    let invalid = |_| Invalid::new("address", format!("`{address}` is not an IP address"));
    let command = leases::Command::Free {
        address: address.parse().map_err(invalid)?,
    };
    app.propose(call, Command::Leases(command)).await?.answer()
}
