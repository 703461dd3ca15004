//! `onward search`: objects of all kinds by a part of a name or an address.

use crate::shell::{Cell, Failure, Result, Session, Table};
use clap::Args;

/// Arguments of `search`.
#[derive(Debug, Args)]
pub struct Search {
    /// Part of a name, hostname, MAC address, IP address, DNS record or setting
    text: String,
    /// The maximum number of objects to list (up to 500)
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    limit: usize,
}

pub(crate) async fn run(session: &mut Session<'_>, Search { text, limit }: Search) -> Result {
    let found = session.client.search(&text, limit).await?;
    if found.value.items.is_empty() && !session.output.structured() {
        return Err(Failure::Refused(format!("no name or address matches `{text}`")));
    }
    session.output.show(&found, |found| {
        let mut table = Table::new(&["OBJECT", "FOUND BY"], &[]);
        for item in &found.value.items {
            table.push(vec![Cell::from(&item.object), Cell::from(&item.by)]);
        }
        table
    })?;
    if found.value.more {
        session
            .output
            .message("more results are available; narrow the search or increase --limit");
    }
    Ok(())
}
