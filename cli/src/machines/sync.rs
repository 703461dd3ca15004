//! `onward machine sync`: updates the machines from NetBox.

use crate::manifest::diff;
use crate::shell::{Result, Session, Tone, count, printable};
use clap::Args;
use onward_api_client::wire::netbox::{Plan, Synchronize};

/// Arguments of `machine sync`.
#[derive(Debug, Args)]
pub struct Sync {
    /// Show the plan without applying it
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn lines(plan: &Plan, color: bool) -> String {
    let mut text = String::new();
    for change in &plan.changes {
        let sign = if change.new {
            Tone::Good.paint("+", color)
        } else {
            Tone::Fair.paint("~", color)
        };
        let fields = diff::fields(&change.kind, &change.fields, color);
        text += &format!("{sign} {} {}\n{fields}", change.kind, printable(&change.name));
    }
    text
}

pub(super) async fn sync(session: &mut Session<'_>, Sync { dry_run, yes }: Sync) -> Result {
    let plan = session.client.netbox_plan().await?;
    let is_final = dry_run || plan.value.changes.is_empty();
    if is_final || !session.output.structured() {
        let color = session.output.color();
        session.output.show(&plan, |plan| lines(&plan.value, color))?;
    }
    for warning in &plan.value.warnings {
        session
            .output
            .message(&format!("warning: {}", printable(warning)));
    }
    let changes = count(plan.value.changes.len() as u64, "change");
    let unchanged = count(plan.value.unchanged, "machine");
    if is_final {
        session.output.message(&format!(
            "{changes} planned, {unchanged} up to date; nothing was changed"
        ));
        return Ok(());
    }
    session.output.confirm(&format!("apply {changes}"), yes)?;
    let digest = Some(plan.value.digest);
    let done = session.client.netbox_sync(&Synchronize { digest }).await?;
    session.output.done(&done, |done| {
        format!(
            "applied {} at revision {}",
            count(done.value.changes.len() as u64, "change"),
            done.revision
        )
    })
}
