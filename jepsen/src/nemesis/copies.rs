//! Strikes that put the directory of a node back to an earlier copy, as the snapshot of a virtual machine does it.

use super::inject::{Attempt, Ongoing, POLL};
use super::plan::Strike;
use super::runner::Runner;
use crate::cluster::last_words;
use crate::history::Edge;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node is written to after it was copied.
const WRITTEN_FOR: Duration = Duration::from_secs(1);
/// How long the nodes with newer state stay down.
const AWAY_FOR: Duration = Duration::from_secs(1);
/// How long a node may take to start, and to notice that it runs from an old copy.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The log message of a node that has noticed.
const NOTICED: &str = "is an old copy";

impl Runner<'_> {
    /// Puts the directory of a node back, and starts it while the leader is down.
    pub(super) async fn put_back(&mut self, strike: &Strike, id: u64) -> anyhow::Result<Attempt> {
        let cluster = self.cluster;
        if !self.may_lose_disk().await || self.others_running(id).await? + 1 < cluster.nodes().len() {
            return Ok(Attempt::Missed(
                "with one more disk too few would be left".to_owned(),
            ));
        }
        cluster.stop_node(id).await?;
        cluster.copy_data(id).await?;
        cluster.start_node(id).await?;
        let deadline = Instant::now() + TIMEOUT;
        while !cluster.answers(id).await {
            if Instant::now() > deadline {
                return Ok(Attempt::Missed(format!(
                    "node {id} did not come back to be written to"
                )));
            }
            tokio::time::sleep(POLL).await;
        }
        tokio::time::sleep(WRITTEN_FOR).await;
        let knows = cluster.leader().await.filter(|leader| *leader != id);
        let down: Vec<u64> = knows.into_iter().chain([id]).collect();
        self.losses.insert(id);
        cluster.kill_at_once(&down).await?;
        cluster.put_data_back(id).await?;
        cluster.start_node(id).await?;
        if let Some(knows) = knows {
            tokio::time::sleep(AWAY_FOR).await;
            cluster.start_node(knows).await?;
        }
        let what = format!("node {id} is put back to an earlier copy");
        self.record(strike, Edge::Moment, what, &[id]);
        let deadline = Instant::now() + TIMEOUT;
        while cluster.is_up(id).await? && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
        }
        if !last_words(cluster.node(id)).contains(NOTICED) {
            self.went_on_from_old_copy(id);
        }
        if cluster.is_up(id).await? {
            cluster.kill(id).await?;
        }
        while cluster.leader().await.is_none() && Instant::now() < deadline + TIMEOUT {
            tokio::time::sleep(POLL).await;
        }
        cluster.replace(id).await?;
        Ok(Attempt::Struck(Ongoing::Over))
    }
}
