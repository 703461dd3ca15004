//! `--dry-run` for the commands that replace an app's data.

use crate::shell::{Cell, Details, Result, Session, exact, printable, size};
use onward_api_client::client::Planned;
use onward_api_client::wire::operations::Plan;

/// Shows what a request would do, or fails as it would.
pub(super) async fn show(
    session: &mut Session<'_>,
    app: &str,
    planned: Planned<'_>,
    node: Option<u64>,
) -> Result {
    let found = session.client.operation_plan(app, planned, node).await?;
    session.output.show(&found, |found| details(app, &found.value))?;
    session.output.message("dry run: nothing was changed");
    Ok(())
}

fn details(app: &str, plan: &Plan) -> Details {
    let steps = if plan.steps.is_empty() {
        "none".to_owned()
    } else {
        plan.steps.join(", ")
    };
    let mut details = Details::default().field("app", app).field("steps", steps);
    if plan.steps.iter().any(|step| step == "switching") {
        details = details.field("downtime", "the app is stopped during these steps");
    }
    if let Some(backup) = plan.backup {
        details = details.field("backup", backup);
    }
    if let Some(version) = &plan.version {
        details = details.field("server version", format!("changes to {}", printable(version)));
    }
    if let Some(present) = &plan.present_data {
        let node = plan
            .node
            .map_or(Cell::from("chosen by the scheduler"), Cell::from);
        let (lost, present) = match present.as_str() {
            "moved" => ("none", "moves with the app".to_owned()),
            "kept_as_copy" => ("unknown", "kept as a copy, to which `--undo` returns".to_owned()),
            "kept_as_backup" => (
                "unknown",
                "saved as a backup, to which `--undo` returns".to_owned(),
            ),
            "unavailable" => (
                "unknown",
                "missing, or on a node that is not in service".to_owned(),
            ),
            other => ("unknown", printable(other)),
        };
        let lost = plan
            .as_of
            .map_or(lost.to_owned(), |at| format!("all after {}", exact(at)));
        details = details
            .field("node", node)
            .field("lost writes", lost)
            .field("present data", present);
    }
    if let Some(required) = plan.required_bytes {
        let free = plan.free_bytes.map_or("unknown".to_owned(), size);
        details = details
            .field("needs", format!("at least {}", size(required)))
            .field("free", free);
    }
    plan.ends.iter().fold(details, |details, id| {
        details.field("ends", format!("operation {id}"))
    })
}
