//! How a node finds out that it was removed.
//!
//! A removed member is hardly ever told: it just does not hear from a leader any more. So a node without a leader asks
//! the members that it knows. What they have applied is committed, and ids are never reused: a membership without this
//! node that is later than one with it proves the removal. The node then writes that down, stops, and refuses to start
//! from then on.

use super::markers::{REMOVED, Removal};
use crate::node::core::NodeCore;
use crate::node::identity::Identity;
use crate::peer::wire::{MemberAnswer, MemberRequest};
use futures::future::join_all;
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::{NodeId, Revision};
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;

/// How often a node without a leader asks whether it is still a member.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
const ASK_DEADLINE: Duration = Duration::from_secs(1);

impl NodeCore {
    /// Returns once this node was removed, and never otherwise.
    pub(crate) async fn removed(&self) -> Removal {
        let mut removal = self.standing.removal.subscribe();
        match removal.wait_for(Option::is_some).await.map(|found| *found) {
            Ok(Some(removal)) => removal,
            _ => std::future::pending().await,
        }
    }

    /// Asks whether this node is still a member, whenever it hears from no leader.
    pub(crate) async fn watch_standing(self: Arc<Self>) {
        if mutant::on(Mutant::RemovedStays) {
            return;
        }
        let waits = || tokio::time::sleep(ASK_INTERVAL);
        while self.token().run_until_cancelled(waits()).await.is_some() {
            let silent = !self.leads() && self.age_ms() > 2 * self.timings.election_max_ms;
            if silent && let Some(revision) = self.let_go_of().await {
                return self.dismiss(revision);
            }
        }
    }

    /// The revision of a membership without this node that is later than one with it.
    async fn let_go_of(self: &Arc<Self>) -> Option<Revision> {
        let me = NodeId(self.id());
        let admitted = self.standing.joining.as_ref().map(|joining| joining.admitted);
        let own = match self.standing_of(me) {
            MemberAnswer::Standing { revision, member } => Some((revision, member)),
            _ => None,
        };
        if let Some(removed) = self.applied_removal() {
            return Some(removed);
        }
        let since = match own {
            Some((revision, true)) => Some(revision).max(admitted),
            _ => admitted,
        }?;
        let cluster = self.cluster_id();
        let request = MemberRequest::Standing { id: me, cluster };
        // A node without a log knows only the member that let it in.
        let through = self
            .standing
            .joining
            .as_ref()
            .map(|joining| joining.through.clone());
        let asked = self
            .others()
            .into_iter()
            .chain(through)
            .map(|address| self.ask_member(address, &request, ASK_DEADLINE));
        let told = join_all(asked)
            .await
            .into_iter()
            .filter_map(|answer| match answer {
                Ok(MemberAnswer::Standing { revision, member }) => Some((revision, member)),
                _ => None,
            });
        told.chain(own)
            .find_map(|(revision, member)| (!member && revision > since).then_some(revision))
    }

    /// The revision of this node's removal, if the node was sent that entry. A voter has the entry that let it in, so
    /// a later membership without it is its removal; and what is applied is committed.
    fn applied_removal(&self) -> Option<Revision> {
        let applied = self.state.membership().ok()?;
        let is_member = applied.membership().get_node(&self.id()).is_some();
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let is_last = applied.log_id() == metrics.membership_config.log_id();
        let removed = !self.standing.joins() && !is_member && is_last;
        // Before the first entry is applied there is no membership.
        applied
            .log_id()
            .as_ref()
            .filter(|_| removed)
            .map(|id| Revision(id.index))
    }

    fn dismiss(&self, revision: Revision) {
        let Identity {
            node, cluster_name, ..
        } = &self.identity;
        let text = format!(
            "node {node} was removed from cluster {cluster_name} (detected at revision {revision})\n"
        );
        if let Err(error) = self
            .standing
            .files
            .replace(&self.standing.dir.join(REMOVED), text.as_bytes())
        {
            tracing::warn!(%error, "cannot record this node's removal in the data directory");
        }
        tracing::warn!(
            %node, cluster = %cluster_name, %revision,
            "this node was removed from the cluster and is shutting down. Its ID will not be reused, and \
             you can delete its data directory. To rejoin, empty that directory and run the command that \
             `onward cluster invite` prints, or start the server with --join in a cluster without access control"
        );
        self.standing.removal.send_replace(Some(Removal { revision }));
    }
}
