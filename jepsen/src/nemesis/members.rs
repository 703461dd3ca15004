//! Strikes on the cluster's membership and leadership.
//!
//! A removed node has to stop by itself and to say so. Its place counts as a lost disk until a new member votes there,
//! so that other faults still leave a majority.

use super::inject::{Attempt, Ongoing, POLL};
use super::plan::{Strike, TransferTarget};
use super::runner::Runner;
use super::target::{Target, running};
use crate::cluster::{ChangeResult, last_words};
use crate::history::Edge;
use rand::rngs::ChaCha8Rng;
use std::time::Duration;
use tokio::time::Instant;

/// How long a removed node may take to notice. Another fault may prevent that.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a removed node may take to stop with its apps, if no other fault strikes it.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);
/// The log message of a removed node, when it stops and when it is started again.
const LEFT: &str = "was removed from";

impl Runner<'_> {
    /// Hands leadership over.
    pub(super) async fn transfer(
        &mut self,
        strike: &Strike,
        transfer_target: TransferTarget,
        rng: &mut ChaCha8Rng,
    ) -> anyhow::Result<Attempt> {
        let Some(leader) = self.cluster.leader().await else {
            return Ok(Attempt::Missed("nobody leads".to_owned()));
        };
        let to = match transfer_target {
            TransferTarget::Best => None,
            TransferTarget::Named => match running(Target::Follower, self.cluster, rng).await?[..] {
                [id] => Some(id),
                _ => return Ok(Attempt::Missed("there is no follower".to_owned())),
            },
        };
        match self.cluster.transfer(to).await {
            Ok(ChangeResult::Done(now)) => {
                let what = format!("from node {leader} to member {now}");
                self.record(strike, Edge::Moment, what, &[leader]);
                Ok(Attempt::Struck(Ongoing::Over))
            }
            Ok(ChangeResult::Refused(why) | ChangeResult::Lost(why)) => Ok(Attempt::Missed(why)),
            // Other faults may keep it from answering.
            Err(error) => Ok(Attempt::Missed(error.to_string())),
        }
    }

    /// Removes the member in a place.
    pub(super) async fn remove(&mut self, strike: &Strike, id: u64) -> anyhow::Result<Attempt> {
        if !self.may_lose_disk().await {
            let why = "one member less would be more than a minority lost";
            return Ok(Attempt::Missed(why.to_owned()));
        }
        let Ok(member) = self.cluster.member_in(id).await else {
            return Ok(Attempt::Missed(format!("node {id} does not say who it is")));
        };
        // From here on the member may be removed, whatever the answer is.
        self.losses.insert(id);
        self.leaving.insert(id);
        let what = match self.cluster.remove(id, member).await {
            ChangeResult::Done(()) => format!("node {id} leaves"),
            ChangeResult::Lost(why) => format!("node {id} leaves, or may have left: {why}"),
            ChangeResult::Refused(why) => {
                self.leaving.remove(&id);
                return Ok(Attempt::Missed(why));
            }
        };
        self.record(strike, Edge::Begin, what, &[id]);
        let deadline = Instant::now() + LEAVE_TIMEOUT;
        while self.cluster.is_up(id).await? && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
        }
        Ok(Attempt::Struck(Ongoing::Gone(id)))
    }

    /// Lets a new member join in the place of a removed one; describes the state found there.
    pub(super) async fn bring_back(&mut self, id: u64) -> anyhow::Result<String> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.cluster.is_up(id).await? {
            if let Ok(member) = self.cluster.member_in(id).await
                && self.cluster.is_member(member).await != Some(false)
            {
                return Ok(format!("node {id} is still a member"));
            }
            let late = Instant::now() > deadline;
            if late || !self.undisturbed {
                if late {
                    self.stayed(id);
                }
                // Another fault may have kept it from noticing.
                self.cluster.kill(id).await?;
                self.cluster.start_node(id).await?;
                return Ok(format!(
                    "node {id} may join again, and has not noticed that it was let go of"
                ));
            }
            tokio::time::sleep(POLL).await;
        }
        // A node that is down is restarted, as a new member if it says that it was removed.
        Ok(format!("node {id} may join again"))
    }

    /// Whether a node exited because it was removed on request.
    pub(super) fn has_left(&self, id: u64) -> bool {
        self.leaving.contains(&id) && last_words(self.cluster.node(id)).contains(LEFT)
    }

    /// Starts a removed node as a new member.
    pub(super) async fn rejoin(&mut self, id: u64) -> anyhow::Result<()> {
        if self.others_running(id).await? == 0 {
            // There is no member yet through which a new one could join.
            return Ok(());
        }
        self.losses.insert(id);
        self.leaving.remove(&id);
        self.cluster.join_anew(id).await
    }
}
