//! Which commands every member can read.
//!
//! A release cannot decode commands that came after it, and a node stops at an entry that it cannot decode. The
//! feature level in force is one that all members know: the leader raises it once each of them has reported, unless
//! an unconfirmed upgrade or the setting `upgrade.feature_level` holds it so that the site can still return to the earlier
//! release.

use super::read::NodeReader;
use crate::node::core::NodeCore;
use crate::node::reports::Report;
use onward_node::{Freshness, ProposeError, Reader};
use onward_statemachine::retention::{self, Retention};
use onward_statemachine::{Command, settings, system, upgrades};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a command waits for the feature level that it needs.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);

impl NodeCore {
    /// The feature level in force, as far as this node has applied the log.
    pub(crate) fn feature_level(&self) -> u32 {
        self.state.read(|view| Ok(system::gate(view)?.feature_level))
    }

    /// The highest feature level that every member knows; `None` while a member has not reported, since that may run
    /// an earlier release.
    fn known_feature_level(&self, reports: &BTreeMap<u64, Report>) -> Option<u32> {
        let members = self.members();
        let known = members
            .iter()
            .map(|(id, _)| Some(reports.get(id)?.feature_level_max));
        known.collect::<Option<Vec<u32>>>()?.into_iter().min()
    }

    /// The level at which this node's configuration or the site's settings hold the cluster.
    pub(crate) fn feature_level_hold(&self) -> Option<u32> {
        let of_site = self.state.read(settings::feature_level_hold);
        of_site.into_iter().chain(self.limits.feature_level_hold).min()
    }

    /// The level that the leader should raise the cluster to, if that is above the level in force.
    pub(crate) async fn next_feature_level(self: &Arc<Self>, reports: &BTreeMap<u64, Report>) -> Option<u32> {
        let known = self.known_feature_level(reports)?;
        let next = || {
            let holds = [self.feature_level_hold(), self.state.read(upgrades::held_level)];
            let allowed = holds.into_iter().flatten().fold(known, u32::min);
            (allowed > self.feature_level()).then_some(allowed)
        };
        next()?;
        // A raise cannot be undone, and a new leader may not have applied the entry that set the hold yet.
        let reader = NodeReader(self.clone());
        let fresh = tokio::time::timeout(LEVEL_TIMEOUT, reader.barrier(Freshness::Linearizable));
        fresh.await.ok()?.ok()?;
        next()
    }

    /// The command that raises the level. The first one also limits the event log, so only a new cluster gets that default.
    pub(crate) fn raise_to(&self, level: u32, reports: &BTreeMap<u64, Report>) -> Command {
        let raise = Command::System(system::Command::RaiseFeatureLevel { level });
        if self.feature_level() >= retention::FEATURE_LEVEL || level < retention::FEATURE_LEVEL {
            return raise;
        }
        // The first reports may precede the first measurement.
        let own = self
            .state
            .files()
            .space(self.state.root())
            .ok()
            .flatten()
            .map(|it| it.total_bytes);
        let reported = reports
            .values()
            .filter_map(|report| Some(report.disk_space?.total_bytes));
        let retention = Retention {
            age_ms: None,
            bytes: retention::default_bytes(reported.chain(own)),
        };
        Command::Batch(vec![
            raise,
            Command::System(system::Command::SetRetention { retention }),
        ])
    }

    /// The level that a command needs and the one in force, if a member may not know the command yet: it must not
    /// enter the log.
    pub(super) fn too_new(&self, command: &Command) -> Option<(u32, u32)> {
        let needed = command.feature_level();
        if needed <= system::FEATURE_LEVEL_OLDEST {
            return None;
        }
        let current = self.feature_level();
        (current < needed).then_some((needed, current))
    }

    /// Waits until every member can read a command. This node may be behind, and the members of a cluster that was
    /// just formed have yet to report what they can read. A leader of an earlier release could not say what is wrong
    /// with the command.
    pub(super) async fn wait_for_level(
        self: &Arc<Self>,
        command: &Command,
        until: Instant,
    ) -> Result<(), ProposeError> {
        let reader = NodeReader(self.clone());
        let fresh = tokio::time::timeout_at(until, reader.barrier(Freshness::Linearizable));
        if !matches!(fresh.await, Ok(Ok(_))) {
            return Err(ProposeError::NoLeader);
        }
        let mut applied = self.state.watch_applied();
        let in_force = async { while self.too_new(command).is_some() && applied.changed().await.is_ok() {} };
        drop(tokio::time::timeout_at(until.min(Instant::now() + LEVEL_TIMEOUT), in_force).await);
        match self.too_new(command) {
            Some((needed, current)) => Err(ProposeError::TooNew { needed, current }),
            None => Ok(()),
        }
    }
}
