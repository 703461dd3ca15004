//! `onward addon activity`.

use super::Target;
use crate::deployments::replica;
use crate::shell::{Cell, Failure, Result, Session, Table};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// A hook exits with status 64 for an action that it does not know.
const ACTIVITY: &str = r#"exec 3>&1; errors=$(./hook activity 2>&1 >&3) || case $? in 64) echo unsupported >&3 ;; *) echo "$errors" >&2; exit 1 ;; esac"#;

/// A line of the hook's output.
#[derive(Serialize, Deserialize)]
struct Connection {
    id: u64,
    state: String,
    /// How long it has been in that state.
    seconds: u64,
    waiting_for: Option<String>,
    query: Option<String>,
}

#[derive(Serialize)]
struct Activity {
    items: Vec<Connection>,
}

pub(super) async fn activity(session: &mut Session<'_>, target: Target) -> Result {
    let Target { app, kind } = &target;
    let server = target.running_primary(session).await?;
    let (output, _) = replica::run(session, &server, &["/bin/sh", "-c", ACTIVITY], None).await?;
    if output.trim() == "unsupported" {
        return Err(Failure::Refused(format!(
            "{target} cannot list its connections: only PostgreSQL and MariaDB can; if it is from an earlier release, update it \
             with `onward addon add {app} {kind}`, which restarts a managed server"
        )));
    }
    let mut items: Vec<Connection> = output
        .lines()
        .map(serde_json::from_str)
        .collect::<serde_json::Result<_>>()
        .map_err(|error| Failure::Refused(format!("invalid output of the add-on's hook: {error}")))?;
    items.sort_by_key(|it| (it.state == "idle", Reverse(it.seconds)));
    session.output.show(&Activity { items }, |activity| {
        let mut table = Table::new(&["ID", "STATE", "DURATION", "WAITING FOR", "QUERY"], &[]);
        for it in &activity.items {
            let one_line = |query: &String| Vec::from_iter(query.split_whitespace()).join(" ");
            table.push(vec![
                Cell::from(it.id),
                Cell::from(&it.state),
                Cell::from(format!("{}s", it.seconds)),
                Cell::maybe(it.waiting_for.as_ref()),
                Cell::maybe(it.query.as_ref().map(one_line)),
            ]);
        }
        table
    })
}
