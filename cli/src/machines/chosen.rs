//! Machines that a command is for: named one by one, or chosen by their labels.

use crate::shell::{Failure, Result, Session};
use clap::Args;

/// The machines a command is for.
#[derive(Debug, Args)]
pub struct Chosen {
    /// The serials of the machines
    #[arg(required_unless_present = "selector")]
    serials: Vec<String>,
    /// All machines with these labels and fields: role=worker, zone in (a, b)
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "serials")]
    selector: Option<String>,
}

impl Chosen {
    /// The serials of the selected machines; never empty.
    pub(super) async fn serials(self, session: &mut Session<'_>) -> Result<Vec<String>> {
        let Some(selector) = &self.selector else {
            return Ok(self.serials);
        };
        let found = session
            .list(None, async |client, page| {
                client.machine_list(selector, "", page).await
            })
            .await?;
        if found.items.is_empty() {
            return Err(Failure::Refused(format!("no machine matches `{selector}`")));
        }
        Ok(found.items.into_iter().map(|machine| machine.serial).collect())
    }
}
