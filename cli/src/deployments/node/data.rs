//! What the commands that take a node out of service do about its app data.

use crate::deployments::operation;
use crate::deployments::reason::with_quoted;
use crate::shell::{Failure, Result, Session, exact, printable};
use clap::Args;
use onward_api_client::client::{Client, Error, SiteRequest};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_data::StrandedApp;
use onward_api_client::wire::operations::Receipt;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How long to wait for data to move by default.
const TIMEOUT: Duration = Duration::from_secs(12 * 3600);
/// How long a move may take before the command says where to look.
const NOTICE_AFTER: Duration = Duration::from_secs(20);

/// What to do with the app data of a node that leaves the cluster.
#[derive(Debug, Args)]
pub struct DataOptions {
    /// First drain the node and move its app data to other nodes; each app is stopped while its data moves
    #[arg(long)]
    move_data: bool,
    /// Continue even if the node stores app data; those apps stop until you restore them or the machine joins again
    #[arg(long, conflicts_with = "move_data")]
    pub(crate) leave_data: bool,
}

/// The apps whose data depends on a node. Servers of earlier releases report none.
pub(crate) async fn stranded(client: &Client, node: u64) -> Result<Vec<StrandedApp>> {
    match client.node_data(node).await {
        Ok(found) => Ok(found.value.apps),
        Err(Error::Refused(problem)) if problem.code == "route_not_found" => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

/// Names apps, each with its latest backup.
pub(crate) fn describe(apps: &[StrandedApp]) -> String {
    let name = |it: &StrandedApp| match it.backed_up_at {
        Some(at) => format!("{} (last backup {})", printable(&it.app), exact(at)),
        None => format!("{} (no backup of its current data)", printable(&it.app)),
    };
    Vec::from_iter(apps.iter().map(name)).join(", ")
}

impl DataOptions {
    /// Asks for confirmation of `action`, and moves the node's data if that is wanted.
    pub(crate) async fn prepare(
        &self,
        session: &mut Session<'_>,
        node: u64,
        action: &str,
        yes: bool,
    ) -> Result {
        if self.confirm(session, node, action, yes).await? {
            session.output.message(&format!(
                "if you interrupt this command, the data keeps moving; run it again to {action}"
            ));
            move_away(session, node).await?;
        }
        Ok(())
    }

    /// Asks for confirmation of `action`. Returns whether the node has data that must move first.
    pub(super) async fn confirm(
        &self,
        session: &mut Session<'_>,
        node: u64,
        action: &str,
        yes: bool,
    ) -> Result<bool> {
        let (apps, deleted) = match session.client.node_data(node).await {
            Ok(found) => (found.value.apps, found.value.deleted_apps),
            // The server checks again, so a caller who may not read the list can continue.
            Err(Error::Refused(problem)) if problem.status < 500 => Default::default(),
            Err(_) if self.leave_data => Default::default(),
            Err(error) => return Err(error.into()),
        };
        if !deleted.is_empty() {
            session.output.message(&format!("warning: the only data of these deleted apps stays on node {node}, and no longer holds up a wipe of its machine: {}", printable(&deleted.join(", "))));
        }
        let names = describe(&apps);
        if apps.is_empty() {
            session.output.confirm(action, yes).map(|()| false)
        } else if self.leave_data {
            session.output.message(&format!(
                "warning: the data of these apps stays on node {node}: {names}"
            ));
            session.output.confirm(action, yes).map(|()| false)
        } else if self.move_data {
            session
                .output
                .confirm(&format!("move the data of {names}, and then {action}"), yes)?;
            Ok(true)
        } else {
            Err(Failure::Refused(format!(
                "node {node} stores the data of {names}; pass --move-data to move it to other nodes first, or --leave-data \
                 to leave it on that machine, where the apps cannot use it"
            )))
        }
    }
}

pub(super) async fn move_away(session: &mut Session<'_>, node: u64) -> Result {
    let requested = session
        .client
        .operation_begin_on_site(SiteRequest::Evacuate(node))
        .await?;
    wait_until_moved(session, &requested, &[node]).await.map(drop)
}

/// Follows the moves off these nodes, and fails if any data stays. Returns the revision at which its operation had ended.
pub(crate) async fn wait_until_moved(
    session: &mut Session<'_>,
    requested: &Stamped<Receipt>,
    nodes: &[u64],
) -> Result<Option<u64>> {
    let Some(id) = requested.value.operation else {
        return wait_without_operation(session, nodes).await.map(|()| None);
    };
    let ended = operation::follow(session, id, requested.revision, session.timeout).await?;
    operation::check(&ended.value)?;
    Ok(Some(ended.revision))
}

/// Below feature level 13.
async fn wait_without_operation(session: &mut Session<'_>, nodes: &[u64]) -> Result {
    let started = Instant::now();
    let mut announced = BTreeSet::new();
    let mut notice_at = Some(started + NOTICE_AFTER);
    loop {
        let mut left = Vec::new();
        for &node in nodes {
            for app in stranded(&session.client, node).await? {
                if app.moving && announced.insert(app.app.clone()) {
                    session.output.message(&format!(
                        "moving the data of {} off node {node}",
                        printable(&app.app)
                    ));
                }
                left.push((node, app));
            }
        }
        if !left.iter().any(|(_, app)| app.moving) {
            let failure = |(node, app): &(u64, StrandedApp)| {
                let reason = app
                    .failure
                    .as_deref()
                    .map_or("it was not moved".to_owned(), with_quoted);
                format!(
                    "the data of app `{}` is still on node {node}: {reason}",
                    printable(&app.app)
                )
            };
            let failures = Vec::from_iter(left.iter().map(failure));
            return if failures.is_empty() {
                Ok(())
            } else {
                Err(Failure::Refused(failures.join("\n")))
            };
        }
        if notice_at.take_if(|at| *at <= Instant::now()).is_some() {
            session.output.message(
                "the moves continue if you interrupt this command; `onward status` shows if no node can take an app",
            );
        }
        if started.elapsed() > session.timeout.unwrap_or(TIMEOUT) {
            return Err(Failure::Unknown(
                "timed out waiting for app data to move; the moves continue in the background".to_owned(),
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
