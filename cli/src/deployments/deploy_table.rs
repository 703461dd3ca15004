//! The table of `onward app deploys`.

use super::reason::brief;
use super::tables::short;
use crate::shell::{Cell, Table, Tone, age, lasted};
use onward_api_client::wire::Time;
use onward_api_client::wire::app_history::Deploy;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Row {
    #[serde(flatten)]
    deploy: Deploy,
    /// Whether this deploy put the release in place that the app serves.
    live: bool,
}

/// `deploys` are newest first. A rollback returns to an earlier release, so several deploys can have the live one.
pub(super) fn rows(deploys: Vec<Deploy>, mut live: Option<u64>) -> Vec<Row> {
    let mark = |deploy: Deploy| Row {
        live: live
            .take_if(|live| deploy.release == Some(*live) && deploy.step == "done")
            .is_some(),
        deploy,
    };
    deploys.into_iter().map(mark).collect()
}

pub(super) fn table(deploys: &[Row], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "ROLLOUT", "KIND", "STATE", "RELEASE", "AGE", "TOOK", "COMMIT", "AUTHOR", "MESSAGE",
        ],
        &["BUILD", "REQUESTED BY", "REASON"],
    );
    for Row { deploy, live } in deploys {
        let (state, tone) = match deploy.step.as_str() {
            _ if *live => ("live", Tone::Good),
            step @ ("done" | "superseded") => (step, Tone::Dim),
            step @ "failed" => (step, Tone::Bad),
            step => (step, Tone::Fair),
        };
        table.push(vec![
            Cell::from(deploy.rollout),
            Cell::from(&deploy.kind),
            Cell::toned(state, tone),
            Cell::maybe(deploy.release),
            Cell::from(age(deploy.requested_at, now)),
            Cell::maybe(deploy.duration_ms.map(lasted)),
            Cell::maybe(deploy.commit.as_deref().map(short)),
            Cell::maybe(deploy.author.as_ref()),
            Cell::maybe(message(deploy)),
            Cell::maybe(deploy.build),
            Cell::from(&deploy.requested_by),
            Cell::maybe(deploy.reason.as_deref().map(brief)),
        ]);
    }
    table
}

/// The commit message does not describe a deploy that changes only the configuration.
fn message(deploy: &Deploy) -> Option<String> {
    match deploy.changed.as_deref() {
        Some([]) | None => deploy.subject.clone(),
        Some(fields) => Some(format!("configuration: {}", fields.join(", "))),
    }
}
