//! `onward machine leases`: the DHCP leases of unregistered machines.

use crate::shell::{Cell, Result, Session, Table, Tone, exact};
use clap::Args;
use onward_api::wire::Time;
use onward_api::wire::leases::Lease;

/// Arguments of `machine leases`.
#[derive(Debug, Args)]
pub struct Leases {
    /// The most items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

pub(super) async fn leases(session: &mut Session<'_>, Leases { limit }: Leases) -> Result {
    let now = session.now;
    let leases = session
        .list(limit, async |client, page| client.lease_list(page).await)
        .await?;
    session.output.show(&leases, |leases| table(&leases.items, now))
}

fn table(leases: &[Lease], now: Time) -> Table {
    let mut table = Table::new(&["ADDRESS", "MAC", "HOST", "UNTIL"], &["SINCE", "MODIFIED"]);
    for lease in leases {
        let until = match lease.until > now {
            true => Cell::from(exact(lease.until)),
            false => Cell::toned("run out", Tone::Dim),
        };
        table.push(vec![
            Cell::from(lease.address.to_string()),
            lease
                .mac
                .as_ref()
                .map_or_else(|| Cell::toned("somebody without a lease", Tone::Bad), Cell::from),
            Cell::maybe(lease.host.as_ref()),
            until,
            Cell::from(exact(lease.since)),
            Cell::from(lease.modified),
        ]);
    }
    table
}
