//! Expires the leases of the key-value store, with the same grace period for a new leader as in [`crate::Expiry`].

use crate::GRACE_MAX;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::Command;
use onward_statemachine::services::kv::{self, leases};
use std::time::Duration;

const PAGE_ROWS: usize = 4096;

/// Scans all leases in each pass. An index by deadline would triple the writes of every renewal.
#[derive(Debug)]
pub struct LeaseExpiry;

impl Applier for LeaseExpiry {
    const NAME: &'static str = "kv-leases";
    const ACTOR: &'static str = "applier:kv@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_millis(500);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (now, led_for) = (pass.now(), pass.led_for.unwrap_or_default());
        let mut after = None;
        loop {
            let page = pass.read(|view| leases::list(view, after.as_ref(), PAGE_ROWS));
            let due = page.items.into_iter().filter(|(_, lease)| {
                lease.deadline <= now && led_for >= Duration::from_secs(lease.ttl_s).min(GRACE_MAX)
            });
            let ids = Vec::from_iter(due.map(|(id, _)| id));
            if !ids.is_empty() {
                pass.propose(Command::Kv(kv::Command::ExpireLeases { ids }))
                    .await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(Next::new("waiting for leases to expire"));
            }
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_statemachine::Millis;
    use onward_statemachine::services::kv::LeaseId;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_lease_expires_after_its_deadline_and_a_full_ttl_under_this_leader() {
        let node = Arc::new(SingleNode::new());
        node.set_now(Millis(0));
        let mut pass = node.pass::<LeaseExpiry>();
        let grant = kv::Command::GrantLease {
            id: Some(LeaseId(1)),
            ttl_s: 10,
        };
        pass.propose(Command::Kv(grant)).await.expect("an outcome");
        for (now, led_s, exists) in [(9_999, 60, true), (60_000, 9, true), (60_000, 10, false)] {
            node.set_now(Millis(now));
            pass.led_for = Some(Duration::from_secs(led_s));
            LeaseExpiry.run_once(&pass).await.expect("a pass");
            assert_eq!(
                pass.read(|view| leases::get(view, LeaseId(1))).is_some(),
                exists,
                "{now} {led_s}"
            );
        }
    }
}
