//! The leader's part in the [leases](lease) of primaries: it renews them, and finds out when one is no longer used.

use super::{Store, lock};
use futures::future::join_all;
use onward_node::{BoxFuture, Stream};
use onward_servers_ingress::databases::lease::{self, LEADER_SERVICE, Request, SILENCE, STANDBY_SERVICE};
use onward_statemachine::deployments::addons::replication::{self, Group, MemberState};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{agents, data};
use onward_statemachine::{Fault, NodeId, Revision, View};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, timeout};

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// What this server has granted in its present term.
pub(super) struct Grants {
    term: u64,
    /// The grants of earlier leaders are from before this time.
    since: Instant,
    /// By the revision at which the group was formed.
    latest: BTreeMap<Revision, Grant>,
}

struct Grant {
    member: Name,
    at: Instant,
}

impl Grants {
    pub(super) fn new(term: u64) -> Self {
        Grants {
            term,
            since: Instant::now(),
            latest: BTreeMap::new(),
        }
    }

    pub(super) fn age(&self) -> Duration {
        self.since.elapsed()
    }

    fn grant(&mut self, formed: Revision, member: Name) -> bool {
        let is_free = match self.latest.get(&formed) {
            Some(last) => last.member == member || last.at.elapsed() >= SILENCE,
            None => self.age() >= SILENCE,
        };
        if is_free {
            let at = Instant::now();
            self.latest.insert(formed, Grant { member, at });
        }
        is_free
    }
}

pub(super) fn serve(store: &Arc<Store>) {
    let served = Arc::downgrade(store);
    let serve = move |stream| -> BoxFuture<'static, ()> {
        let store = served.upgrade().filter(|store| store.leads());
        Box::pin(async move {
            if let Some(store) = store {
                // The primary's node notices a failure by itself, and looks for the leader again.
                let _ = store.renew_leases(stream).await;
            }
        })
    };
    store.members.serve(LEADER_SERVICE, Arc::new(serve));
}

/// The nodes of the standbys, if one of them may take over as soon as they confirm that the primary is silent.
fn witnesses(view: &dyn View, group: &Group) -> Result<Option<Vec<NodeId>>, Fault> {
    if !replication::needs_lease(view, group)? || replication::is_frozen(view, group)? {
        return Ok(None);
    }
    let mut nodes = Vec::new();
    let mut has_successor = false;
    for member in group.members.iter().filter(|it| group.leader() != Some(it)) {
        nodes.push(data::get(view, member)?.map(|data| data.node));
        // The standbys of a primary that was killed stop streaming immediately.
        let runs = matches!(
            group.state(member),
            Some(MemberState::Streaming | MemberState::Detached)
        );
        has_successor |=
            runs && group.is_in_sync(member) && !replication::is_behind_archive(view, group, member)?;
    }
    Ok(nodes.into_iter().collect::<Option<_>>().filter(|_| has_successor))
}

/// The connections of an older agent do not ask for a lease.
fn has_old_agent(view: &dyn View) -> Result<bool, Fault> {
    Ok(agents::list(view)?.values().any(agents::Agent::predates_level_13))
}

impl Store {
    pub(super) fn grants(&self) -> MutexGuard<'_, Grants> {
        let term = self.context.cluster.status().term;
        let mut grants = lock(&self.grants);
        if grants.term != term {
            *grants = Grants::new(term);
        }
        grants
    }

    async fn renew_leases(&self, mut stream: Stream) -> io::Result<()> {
        stream.write_u8(1).await?;
        stream.flush().await?;
        lease::serve(stream, |request| self.renew_lease(request)).await
    }

    async fn renew_lease(&self, request: Request) -> io::Result<bool> {
        let Request::Renew(member) = request else {
            return Ok(false);
        };
        self.confirm_leadership().await.map_err(io::Error::other)?;
        let found = self
            .context
            .reader
            .read(|view| replication::working_group(view, &member));
        let group = found.filter(|(_, group)| group.leader() == Some(&member));
        Ok(group.is_some_and(|(_, group)| self.grants().grant(group.formed, member)))
    }

    /// How long this leader has not renewed a group's lease.
    pub(super) fn unrenewed_for(&self, group: &Group) -> Duration {
        let grants = self.grants();
        let latest = grants.latest.get(&group.formed);
        latest.map_or(Duration::MAX, |it| it.at.elapsed())
    }

    /// Whether the nodes of both standbys have lost contact with the primary's, and one of them can take over.
    pub(super) async fn is_primary_silent(&self, group: &Group) -> bool {
        let reader = &self.context.reader;
        let (Some(primary), Some(nodes)) = (group.leader(), reader.read(|view| witnesses(view, group)))
        else {
            return false;
        };
        let request = &Request::IsSilent(primary.clone());
        let ask = |node| {
            timeout(QUERY_TIMEOUT, async move {
                let mut stream = self.members.connect(node, STANDBY_SERVICE).await?;
                request.send(&mut stream).await
            })
        };
        let responses = join_all(nodes.into_iter().map(ask)).await;
        responses.iter().all(|it| matches!(it, Ok(Ok(true)))) && !reader.read(has_old_agent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn another_member_gets_the_lease_only_once_all_grants_have_expired() {
        let mut grants = Grants::new(1);
        for (delay_s, member, expected) in [
            (0, "a", false),
            (3, "a", true),
            (1, "a", true),
            (2, "b", false),
            (1, "b", true),
            (0, "a", false),
        ] {
            tokio::time::sleep(Duration::from_secs(delay_s)).await;
            assert_eq!(grants.grant(Revision(1), Name(member.to_owned())), expected);
        }
    }
}
