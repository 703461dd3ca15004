//! Membership requests to the cluster: remove a member, admit one, transfer leadership.

use super::Cluster;
use super::ask::{Change, ChangeResult};
use anyhow::{Context, bail, ensure};
use reqwest::Method;
use serde_json::json;

impl Cluster {
    /// Asks some node that runs, but not this one, to change the cluster.
    async fn ask_for(
        &self,
        but: Option<u64>,
        method: Method,
        path: &str,
        body: Option<serde_json::Value>,
    ) -> ChangeResult<serde_json::Value> {
        for id in self.ids() {
            if Some(id) != but && self.is_running(id).await.unwrap_or(false) {
                let url = format!("{}{path}", self.node(id).http);
                return self.ask.change(Change { method, url, body }).await;
            }
        }
        ChangeResult::Refused("nobody runs who could be asked".to_owned())
    }

    /// Has the leader let a server join that shows this secret; returns where it has to ask.
    ///
    /// # Errors
    /// Where nobody leads, or it does not invite anybody.
    pub(super) async fn make_invitation(&self, secret: &str) -> anyhow::Result<String> {
        let leader = self.leader().await.context("nobody leads")?;
        let http = self.node(leader).http.clone();
        let invitation = Change {
            method: Method::POST,
            url: format!("{http}/v1/cluster/invitations"),
            body: Some(json!({"hash": onward_access::hash_digits(secret), "valid_ms": 60_000})),
        };
        match self.ask.change(invitation).await {
            ChangeResult::Done(_) => Ok(http),
            ChangeResult::Refused(why) | ChangeResult::Lost(why) => bail!("no server is invited: {why}"),
        }
    }

    /// The member id of the node in a place, as that node reports it.
    ///
    /// # Errors
    /// Where it does not answer.
    pub async fn member_in(&self, id: u64) -> anyhow::Result<u64> {
        Ok(self.status(id).await?.node)
    }

    /// Transfers leadership to the member in this place, or to the best one. Returns the new leader's member id.
    ///
    /// # Errors
    /// Where who is in that place does not say who it is.
    pub async fn transfer(&self, to: Option<u64>) -> anyhow::Result<ChangeResult<u64>> {
        let to = match to {
            Some(place) => Some(self.member_in(place).await?),
            None => None,
        };
        let asked = self
            .ask_for(
                None,
                Method::POST,
                "/v1/cluster/transfer",
                Some(json!({"to": to})),
            )
            .await;
        Ok(match asked {
            ChangeResult::Done(leader) => ChangeResult::Done(leader["leader"].as_u64().unwrap_or_default()),
            ChangeResult::Refused(why) => ChangeResult::Refused(why),
            ChangeResult::Lost(why) => ChangeResult::Lost(why),
        })
    }

    /// Removes `member`, the member id of the node in place `id`.
    pub async fn remove(&self, id: u64, member: u64) -> ChangeResult<()> {
        let path = format!("/v1/cluster/members/{member}");
        match self.ask_for(Some(id), Method::DELETE, &path, None).await {
            ChangeResult::Done(_) => ChangeResult::Done(()),
            ChangeResult::Refused(why) => ChangeResult::Refused(why),
            ChangeResult::Lost(why) => ChangeResult::Lost(why),
        }
    }

    /// Whether the leader lists `member` as a member; `None` without an answer.
    pub async fn is_member(&self, member: u64) -> Option<bool> {
        let known = self.status(self.leader().await?).await.ok()?;
        Some(known.members.iter().any(|known| known.id == member))
    }

    /// Wipes a node that does not run and is no member, and starts it as a new one.
    ///
    /// # Errors
    /// Where it runs, no other node does, or it cannot be started.
    pub async fn join_anew(&self, id: u64) -> anyhow::Result<()> {
        ensure!(
            !self.is_up(id).await?,
            "node {id} runs: its disk is not wiped under it"
        );
        self.begin_anew(id, None).await
    }
}
