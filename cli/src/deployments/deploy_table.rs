//! The table of `onward app deploys`.

use crate::shell::{Cell, Table, Tone, age, lasted};
use onward_api_client::wire::Time;
use onward_api_client::wire::app_history::Deploy;

pub(super) fn table(deploys: &[Deploy], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "ROLLOUT", "KIND", "STEP", "RELEASE", "AGE", "TOOK", "COMMIT", "AUTHOR", "MESSAGE",
        ],
        &["BUILD", "REQUESTED BY"],
    );
    for deploy in deploys {
        let tone = match deploy.step.as_str() {
            "done" => Tone::Good,
            "failed" => Tone::Bad,
            _ => Tone::Fair,
        };
        table.push(vec![
            Cell::from(deploy.rollout),
            Cell::from(&deploy.kind),
            Cell::toned(&deploy.step, tone),
            Cell::maybe(deploy.release),
            Cell::from(age(deploy.requested_at, now)),
            Cell::maybe(deploy.duration_ms.map(lasted)),
            Cell::maybe(deploy.commit.as_ref().and_then(|commit| commit.get(..8))),
            Cell::maybe(deploy.author.as_ref()),
            Cell::maybe(message(deploy)),
            Cell::maybe(deploy.build),
            Cell::from(&deploy.requested_by),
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
