//! A server that is cut off keeps serving local reads from its old state, so a change that withdraws access names those servers.

use crate::shell::{Result, Session};

/// Names the servers that have not applied the change at `revision`, if there are any.
pub(crate) async fn lagging_servers(session: &Session<'_>, revision: u64) -> Result<Option<String>> {
    let lagging = match session.client.lagging_servers(revision).await {
        // A server of an earlier release cannot tell.
        Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => return Ok(None),
        lagging => lagging?.value.servers,
    };
    let names = lagging.iter().map(|server| {
        let state = server.applied.map_or("not responding".to_owned(), |applied| {
            format!("at revision {applied}")
        });
        format!("server {} ({}, {state})", server.node, server.url)
    });
    Ok((!lagging.is_empty()).then(|| Vec::from_iter(names).join(", ")))
}
