//! DHCP leases of unregistered machines: `/v1/leases`.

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
use onward_statemachine::machines::leases;
use std::collections::BTreeSet;
use std::net::IpAddr;
pub(crate) use wire::Event;
use wire::Lease;

const LEASES: Cursors = Cursors("leases");

codes!(leases::Refusal {
    Taken => 409 "lease_taken",
    Planned => 409 "lease_planned",
    Duration => 400 "lease_duration",
    Full => 409 "lease_full",
    NotDeclined => 409 "lease_not_declined",
});

impl AffectedObjects for leases::Event {
    fn affected_objects(&self, _: &mut BTreeSet<Subject>) {}
}

endpoints! {
    tag "machines";

    /// Lists the addresses that DHCP gave to machines which are not registered
    LEASE_LIST = GET "/v1/leases" => list,
        All(Read, Machine), query<List>, list<Lease>;

    /// Returns an address that a client declined to its pool
    LEASE_FREE = DELETE "/v1/leases/{address}" => free,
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
            page(listing.items, next, Lease::from)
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

/// Leases.
impl Client {
    /// Lists the addresses that DHCP gave to machines which are not registered.
    pub async fn lease_list(&self, page: Paging) -> Listed<Lease> {
        self.read(LEASE_LIST.call().page(page)).await
    }

    /// Returns an address that a client declined to its pool.
    pub async fn lease_free(&self, address: IpAddr) -> Done {
        self.call(LEASE_FREE.with(&[&address.to_string()])?).await
    }
}
