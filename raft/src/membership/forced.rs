//! The forced activation of the standby site, as the running nodes see it.
//!
//! One observer restarts as the only voter of a new cluster ([`crate::backup::fork`]). Its leader then notifies every member
//! of the former cluster, for as long as that takes. The other observers discard their state and join it. The former voters
//! stop for good and keep their data, which has the writes that were lost.

use super::markers::{Following, SUPERSEDED, Takeover};
use crate::node::core::NodeCore;
use crate::peer::wire::{MemberAnswer, MemberRequest, Succession};
use futures::future::join_all;
use onward_node::membership::ChangeRefusal;
use onward_statemachine::standby::{self, Fork};
use onward_statemachine::{Actor, NodeId, Revision};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const NOTIFY_INTERVAL: Duration = Duration::from_millis(500);
const NOTIFY_DEADLINE: Duration = Duration::from_secs(2);
/// A former voter passes the news on before it responds.
const RELAY_DEADLINE: Duration = Duration::from_secs(1);

impl NodeCore {
    /// Has this node stop, to restart as a new cluster.
    pub(crate) fn force(&self, node: NodeId, cluster: Uuid, actor: Actor) -> MemberAnswer {
        let roles = self.current_roles();
        let is_addressed = node.0 == self.id() && cluster == self.cluster_id();
        if !is_addressed || roles.forcible_site_of(node.0).is_none() {
            let observers = roles.observers.into_iter().map(NodeId).collect();
            return ChangeRefusal::NotTheStandbySite { observers }.into();
        }
        if self.has_leader() {
            return ChangeRefusal::ActiveSiteReachable { id: node }.into();
        }
        tracing::warn!(%actor, revision = %self.state.applied(), "activating the standby site by force");
        self.standing.begin(Takeover::Activate(actor));
        MemberAnswer::Done
    }

    /// Acts on the news that this node's cluster was replaced.
    pub(crate) async fn supersede(self: &Arc<Self>, succession: Succession) -> MemberAnswer {
        let (files, dir) = (&*self.standing.files, &self.standing.dir);
        if succession.former != self.cluster_id() || files.exists(&dir.join(SUPERSEDED)) {
            return MemberAnswer::Done;
        }
        let Succession { cluster, shared, .. } = succession;
        if succession.members.contains(&self.identity.node) {
            let following = Following {
                cluster,
                through: succession.through,
                admitted: succession.as_of,
            };
            if let Err(error) = following.write(files, dir) {
                return MemberAnswer::Failed(error.to_string());
            }
            tracing::warn!(%cluster, "the standby site was activated by force; restarting to join it");
            self.standing.begin(Takeover::Follow);
            return MemberAnswer::Done;
        }
        self.closing.cancel();
        let text = format!(
            "the standby site was activated by force at revision {shared} and is now cluster {cluster}, so this \
             server has stopped at revision {}. Its data directory has the writes that were lost. To rejoin, move \
             that directory away and use `onward cluster invite --observer`",
            self.state.applied()
        );
        let written = files.replace(&dir.join(SUPERSEDED), text.as_bytes());
        // Without the marker, the other voters would send the news back.
        if written.is_ok() {
            let request = MemberRequest::Supersede(succession);
            let others = self.others().into_iter();
            join_all(others.map(|address| self.ask_member(address, &request, RELAY_DEADLINE))).await;
        }
        self.standing.begin(Takeover::Superseded(text));
        written.map_or_else(
            |error| MemberAnswer::Failed(error.to_string()),
            |()| MemberAnswer::Done,
        )
    }

    /// On the leader of a cluster that a forced activation has created, notifies the members of the former one.
    pub(crate) async fn notify_former_members(self: Arc<Self>) {
        let cluster = self.cluster_id().to_string();
        let mut notified = BTreeSet::new();
        let rounds = async {
            loop {
                if self.leads()
                    && let Some((_, fork)) = self.state.read(|view| standby::origin(view, &cluster))
                    && let Some(request) = self.succession(&fork).map(MemberRequest::Supersede)
                {
                    let mut remaining = fork.former_members;
                    remaining.retain(|id, _| !notified.contains(id));
                    let mut requests = Vec::new();
                    for (id, address) in remaining {
                        let asked = self.ask_member(address, &request, NOTIFY_DEADLINE);
                        requests.push(async move { (asked.await == Ok(MemberAnswer::Done)).then_some(id) });
                    }
                    notified.extend(join_all(requests).await.into_iter().flatten());
                }
                tokio::time::sleep(NOTIFY_INTERVAL).await;
            }
        };
        self.token().run_until_cancelled(rounds).await;
    }

    fn succession(&self, fork: &Fork) -> Option<Succession> {
        let member_list = self.settled_member_list().ok()?;
        // Later members may have IDs that the old site has given out too.
        let followers = fork
            .followers
            .iter()
            .filter(|id| member_list.nodes.contains_key(&id.0));
        Some(Succession {
            former: fork.former_cluster.parse().ok()?,
            cluster: self.cluster_id(),
            shared: fork.shared,
            through: member_list.nodes.get(&self.id())?.peer.clone(),
            members: followers.copied().collect(),
            as_of: Revision(member_list.revision),
        })
    }
}
