//! How the cluster is, for clients.

use super::wire::{StateHash, Status};
use super::{CLUSTER, CLUSTER_HASH, READYZ};
use crate::client::{Answer, Client, Error};
use crate::wire::Time;
use chrono::Utc;
use serde::Deserialize;

/// What a server that is ready says of itself.
#[derive(Deserialize)]
struct Ready {
    /// Releases before this one do not tell.
    time: Option<Time>,
}

/// How the cluster is.
impl Client {
    /// What the server that answers sees of the cluster.
    pub async fn cluster(&self) -> Answer<Status> {
        self.call(CLUSTER.call()).await
    }

    /// The same with what each member that answers says of itself: its servers and loops, and what is wrong with it alone.
    pub async fn cluster_with_tasks(&self) -> Answer<Status> {
        self.call(CLUSTER.call().query("tasks", "all")).await
    }

    /// What the leader sees of the cluster, asked through the server that answers; what that one sees, if the leader is silent.
    pub async fn cluster_as_leader_sees(&self) -> Answer<Status> {
        self.call(CLUSTER.call().query("view", "leader")).await
    }

    /// What the leader sees, with what each member says of itself; asked through the server that answers.
    pub async fn cluster_as_leader_sees_with_tasks(&self) -> Answer<Status> {
        let call = CLUSTER.call().query("view", "leader");
        self.call(call.query("tasks", "all")).await
    }

    /// What time it is for the cluster, whatever the clock of this machine shows.
    pub async fn time(&self) -> Result<Time, Error> {
        let ready: Ready = self.call(READYZ.call()).await?;
        Ok(ready.time.unwrap_or(Time(Utc::now())))
    }

    /// The hash of the whole state of the server that is asked.
    pub async fn cluster_hash(&self) -> Answer<StateHash> {
        self.call(CLUSTER_HASH.call().long()).await
    }
}
