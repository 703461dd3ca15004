//! Faults of agents.

use super::inject::{Attempt, Links, Ongoing, links_of};
use super::plan::{Fault, Strike};
use super::runner::Runner;
use super::target::{Target, running};
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use std::fmt;
use std::time::Duration;

/// How long a follower is isolated before an agent is left with it. Meanwhile, the agent receives newer assignments.
const LAG: Duration = Duration::from_secs(3);

/// The servers from which an agent is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cutoff {
    AllServers,
    Leader,
    /// All except a follower that is itself isolated, and whose state is older than the agent's.
    AllButStaleFollower,
}

impl Cutoff {
    /// The choices of a plan. Losing only the leader is harmless to apps, so it is less frequent.
    pub(super) const WEIGHTED: [Cutoff; 5] = [
        Cutoff::AllServers,
        Cutoff::AllServers,
        Cutoff::Leader,
        Cutoff::AllButStaleFollower,
        Cutoff::AllButStaleFollower,
    ];
}

impl fmt::Display for Cutoff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cutoff::AllServers => "reaches no server",
            Cutoff::Leader => "cannot reach the leader",
            Cutoff::AllButStaleFollower => "reaches only an isolated follower",
        })
    }
}

impl Runner<'_> {
    /// Injects a fault into one running agent.
    pub(super) async fn strike_agent(
        &mut self,
        strike: &Strike,
        rng: &mut ChaCha8Rng,
    ) -> anyhow::Result<Attempt> {
        let mut eligible = Vec::new();
        for id in self.cluster.agent_ids() {
            if self.cluster.is_running(id).await? {
                eligible.push(id);
            }
        }
        let Some(&agent) = eligible.choose(rng) else {
            return Ok(Attempt::Missed("no agent is running".to_owned()));
        };
        match strike.fault {
            Fault::AgentPartition(cutoff) => self.cut_off(strike, agent, cutoff, rng).await,
            _ => self.strike_nodes(strike, Target::Minority, vec![agent]).await,
        }
    }

    async fn cut_off(
        &mut self,
        strike: &Strike,
        agent: u64,
        cutoff: Cutoff,
        rng: &mut ChaCha8Rng,
    ) -> anyhow::Result<Attempt> {
        let cluster = self.cluster;
        let mut nodes = vec![agent];
        let mut server_links = Links::new();
        let mut unreachable = cluster.ids();
        match cutoff {
            Cutoff::AllServers => {}
            Cutoff::Leader => unreachable = running(Target::Leader, cluster, rng).await?,
            Cutoff::AllButStaleFollower => {
                let follower = running(Target::Follower, cluster, rng).await?;
                server_links = links_of(cluster, Target::Follower, &follower);
                for (from, to) in &server_links {
                    cluster.network().cut(*from, *to).await?;
                }
                tokio::time::sleep(LAG).await;
                unreachable.retain(|id| !follower.contains(id));
                nodes.extend(follower);
            }
        }
        let mut links: Links = unreachable
            .iter()
            .flat_map(|&server| [(agent, server), (server, agent)])
            .collect();
        for (from, to) in &links {
            cluster.network().cut(*from, *to).await?;
        }
        links.extend(server_links);
        let what = format!("agent {agent} {cutoff}");
        self.between(strike, what, nodes, Ongoing::Cut(links.clone()), links)
            .await
    }
}
