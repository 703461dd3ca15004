//! Follows a node pool until its machines match its size.

use crate::shell::units::seconds;
use crate::shell::{Failure, Result, Session, count};
use clap::Args;
use onward_api_client::wire::pools::{Machine, Pool};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, Args)]
#[group(skip)]
pub struct Wait {
    /// How long to wait for the machines; 0 returns immediately
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>, default_value = "20m")]
    wait: u32,
}

/// A request that was given up stays listed for some minutes, in case its machine appears.
fn is_settled(pool: &Pool) -> bool {
    let mut machines = pool
        .machines
        .iter()
        .filter(|it| it.id.is_some() || it.state != "terminating");
    let count = machines.clone().count();
    pool.state == "active" && count == pool.size as usize && machines.all(|it| it.state == "ready")
}

fn progress(machine: &Machine) -> String {
    let detail = match machine.state.as_str() {
        "starting" => machine.id.clone(),
        "ready" => machine.node.map(|node| format!("node {node}")),
        _ => machine.reason.clone(),
    };
    let detail = detail.map(|detail| format!(" ({detail})")).unwrap_or_default();
    format!("  {}: {}{detail}", machine.name, machine.state)
}

impl Wait {
    pub(super) async fn until_settled(self, session: &mut Session<'_>, name: &str) -> Result {
        self.follow(session, name, "").await
    }

    pub(super) async fn until_deleted(self, session: &mut Session<'_>, name: &str) -> Result {
        self.follow(
            session,
            name,
            ". To delete the pool without calling the provider, add --keep-machines",
        )
        .await
    }

    /// `hint` ends the message about an error of the provider.
    async fn follow(self, session: &mut Session<'_>, name: &str, hint: &str) -> Result {
        if self.wait == 0 {
            return Ok(());
        }
        let deadline = Instant::now() + Duration::from_secs(self.wait.into());
        let mut before: Option<Vec<String>> = None;
        loop {
            let pool = match session.client.node_pool_get(name).await {
                Ok(pool) => pool.value,
                Err(error) if error.is_not_found() => {
                    session.output.message(&format!("node pool {name} is deleted"));
                    return Ok(());
                }
                Err(error) => {
                    return Err(
                        Failure::from(error).and("; the change was saved, and Onward continues with it")
                    );
                }
            };
            let is_new = |it: &&Machine| {
                before
                    .as_ref()
                    .map_or(it.state != "ready", |before| !before.contains(&progress(it)))
            };
            for machine in pool.machines.iter().filter(is_new) {
                session.output.message(&progress(machine));
            }
            if pool.state == "paused" {
                session.output.message(&format!(
                    "node pool {name} is paused; resume it with `onward node pool scale`"
                ));
                return Ok(());
            }
            if let Some(error) = &pool.error {
                return Err(Failure::Refused(format!(
                    "node pool `{name}`: {error}. The change was saved, and Onward keeps retrying{hint}"
                )));
            }
            if is_settled(&pool) {
                session.output.message(&format!(
                    "node pool {name} has {} ready",
                    count(pool.size.into(), "machine")
                ));
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Failure::Refused(format!(
                    "node pool `{name}` still has machines to start or terminate after {} s, but Onward continues; see `onward node pool get {name}`",
                    self.wait
                )));
            }
            if before.is_none() {
                session
                    .output
                    .message("waiting for the provider and the machines; Ctrl-C stops only the waiting");
            }
            before = Some(pool.machines.iter().map(progress).collect());
            sleep(POLL_INTERVAL).await;
        }
    }
}
