//! Chooses the holders of floating addresses.

use crate::{IDLE_INTERVAL, INTERVAL};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::services::addresses::{self, Command, Holder, Mode};
use onward_statemachine::{Command as AnyCommand, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// Assigns each floating address to a server that responds and has reported that it can serve the address.
pub struct Assigner {
    lost_after_ms: u64,
}

impl Assigner {
    /// A holder is replaced after it has missed ten of the leader's heartbeats.
    pub fn new(heartbeat_ms: u64) -> Self {
        Assigner {
            lost_after_ms: (10 * heartbeat_ms).max(1500),
        }
    }
}

/// The next holder, if the current one must be replaced. `load` counts the addresses of each server.
fn next_holder(current: Holder, candidates: &[NodeId], load: &BTreeMap<NodeId, usize>) -> Option<Holder> {
    if current.node().is_some_and(|node| candidates.contains(&node)) {
        return None;
    }
    let node = *candidates.iter().min_by_key(|node| load.get(node))?;
    Some(match current {
        Holder::Released => Holder::Active { node, run: 0 },
        _ => Holder::Pending { node },
    })
}

impl Applier for Assigner {
    const NAME: &'static str = "floating addresses";
    const ACTOR: &'static str = "applier:addresses";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = INTERVAL;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let mut rows = pass.read(addresses::all);
        rows.retain(|row| row.spec.mode == Mode::Floating);
        if rows.is_empty() {
            return Ok(Next::new("no floating addresses").after(IDLE_INTERVAL));
        }
        let responsive = pass.status.members.iter().filter(|member| {
            member.id == pass.status.node || member.last_contact_ms.is_some_and(|ms| ms < self.lost_after_ms)
        });
        let responsive = Vec::from_iter(responsive.map(|member| member.id));
        let mut load = BTreeMap::new();
        for node in rows.iter().filter_map(|row| row.holder.node()) {
            *load.entry(node).or_default() += 1;
        }
        let mut commands = Vec::new();
        for row in &rows {
            let mut candidates = responsive.clone();
            candidates.retain(|node| {
                row.is_ready(*node) && pass.read(|view| addresses::is_selected(view, &row.spec, *node))
            });
            let Some(holder) = next_holder(row.holder, &candidates, &load) else {
                continue;
            };
            holder
                .node()
                .into_iter()
                .for_each(|node| *load.entry(node).or_default() += 1);
            let (address, after) = (row.spec.address, row.holder_changed);
            tracing::info!(%address, ?holder, "assigning a floating address");
            commands.push(AnyCommand::ServiceAddresses(Command::SetHolder {
                address,
                holder,
                after,
            }));
        }
        // An isolated leader hears from nobody, and its proposal would be forwarded to its successor.
        if !commands.is_empty() && pass.status.healthy {
            pass.propose(AnyCommand::Batch(commands)).await?;
        }
        Ok(Next::new("monitoring the holders of floating addresses"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_released_address_is_taken_over_without_waiting() {
        let (one, two, three) = (NodeId(1), NodeId(2), NodeId(3));
        let load = BTreeMap::from([(two, 1)]);
        let held = Holder::Active { node: one, run: 7 };
        assert_eq!(next_holder(held, &[one, two], &load), None);
        assert_eq!(next_holder(held, &[], &load), None);
        for before in [held, Holder::Pending { node: one }, Holder::Unknown] {
            assert_eq!(
                next_holder(before, &[two, three], &load),
                Some(Holder::Pending { node: three })
            );
        }
        assert_eq!(
            next_holder(Holder::Released, &[two], &load),
            Some(Holder::Active { node: two, run: 0 })
        );
    }
}
