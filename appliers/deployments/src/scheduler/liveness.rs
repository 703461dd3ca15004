//! When a node counts as lost.

use onward_node::{ClusterStatus, Live, Member};
use onward_statemachine::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may be unresponsive before its apps run elsewhere. Clones share the value.
#[derive(Clone)]
pub(crate) struct LostAfter(Live<Timeout>);

#[derive(Clone, Copy)]
struct Timeout {
    span: Duration,
    /// The longer span before a change, and until when the leases that were granted under it may last.
    longer: Option<(Duration, Instant)>,
}

impl LostAfter {
    pub(crate) fn new(span: Duration) -> Self {
        LostAfter(Live::new(Timeout { span, longer: None }))
    }

    /// A shorter span takes effect with a delay, because a partitioned node has not learned of it.
    pub(crate) fn get(&self) -> Duration {
        let Timeout { span, longer } = *self.0.get();
        longer
            .filter(|(_, until)| Instant::now() < *until)
            .map_or(span, |(longer, _)| longer)
    }

    pub(crate) fn set(&self, span: Duration) {
        if span != self.0.get().span {
            let before = self.get();
            let longer = (before > span).then(|| (before, Instant::now() + before));
            self.0.set(Timeout { span, longer });
        }
    }
}

/// How long another server has not responded. A leader has not heard from anyone before it led.
pub(super) fn silent_ms(member: &Member, leads_ms: u64) -> u64 {
    member.last_contact_ms.map_or(leads_ms, |ms| ms.min(leads_ms))
}

/// How long each member has not responded.
pub(crate) fn contacts(status: &ClusterStatus, leads_ms: u64) -> BTreeMap<NodeId, u64> {
    let contact = |member: &Member| {
        let is_own = member.id == status.node;
        (member.id, if is_own { 0 } else { silent_ms(member, leads_ms) })
    };
    status.members.iter().map(contact).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_is_given_up_sooner_only_once_its_longer_leases_have_run_out() {
        let lost_after = LostAfter::new(Duration::from_secs(15));
        for (set_s, wait_s, expected_s) in [(60, 0, 60), (30, 10, 60), (5, 59, 60), (5, 1, 5)] {
            lost_after.set(Duration::from_secs(set_s));
            tokio::time::sleep(Duration::from_secs(wait_s)).await;
            assert_eq!(lost_after.get().as_secs(), expected_s, "{set_s} s");
        }
    }
}
