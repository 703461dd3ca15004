//! Strikes that take the disk of a server away: one is started again as if nothing had happened, the other one comes back by an
//! invitation.

use super::inject::{Attempt, Ongoing, POLL};
use super::plan::Strike;
use super::runner::Runner;
use crate::history::Edge;
use std::time::Duration;
use tokio::time::Instant;

/// How long a server with an empty disk is watched: a cluster of its own would serve within a second.
const WATCHED_FOR: Duration = Duration::from_secs(3);
/// How long another server may take to lead.
const TIMEOUT: Duration = Duration::from_secs(20);

impl Runner<'_> {
    /// Starts a server with its old configuration on an empty disk. It may wait or exit, but must not found a cluster.
    pub(super) async fn empty_disk(&mut self, strike: &Strike, id: u64) -> anyhow::Result<Attempt> {
        let cluster = self.cluster;
        if let Some(why) = self.keeps_disk(id).await? {
            return Ok(Attempt::Missed(why));
        }
        self.losses.insert(id);
        cluster.kill(id).await?;
        cluster.wipe(id).await?;
        cluster.start_node(id).await?;
        let what = format!("node {id} is started on an empty disk");
        self.record(strike, Edge::Moment, what, &[id]);
        let deadline = Instant::now() + WATCHED_FOR;
        while cluster.is_up(id).await? && Instant::now() < deadline {
            if cluster.is_alone(id).await {
                self.founded(id);
                break;
            }
            tokio::time::sleep(POLL).await;
        }
        cluster.put_down(id).await?;
        while cluster.leader().await.is_none() && Instant::now() < deadline + TIMEOUT {
            tokio::time::sleep(POLL).await;
        }
        cluster.replace(id).await?;
        Ok(Attempt::Struck(Ongoing::Over))
    }

    /// Has a server that lost its disk take its place again as an administrator does it.
    pub(super) async fn invite(&mut self, strike: &Strike, id: u64) -> anyhow::Result<Attempt> {
        if let Some(why) = self.keeps_disk(id).await? {
            return Ok(Attempt::Missed(why));
        }
        if self.cluster.leader().await.is_none_or(|leader| leader == id) {
            return Ok(Attempt::Missed(
                "nobody else leads, who could invite it".to_owned(),
            ));
        }
        self.losses.insert(id);
        self.cluster.kill(id).await?;
        self.cluster.invite(id).await?;
        let what = format!("node {id} has lost its disk, and comes back by an invitation");
        self.record(strike, Edge::Moment, what, &[id]);
        Ok(Attempt::Struck(Ongoing::Over))
    }

    /// Why a disk must not be lost now.
    async fn keeps_disk(&mut self, id: u64) -> anyhow::Result<Option<String>> {
        let all_others_run = self.others_running(id).await? + 1 == self.cluster.nodes().len();
        let may = self.may_lose_disk().await && all_others_run;
        Ok((!may).then(|| "with one more disk too few would be left".to_owned()))
    }
}
