//! The status of the cluster, for clients.

use crate::decode::decoders;
use crate::endpoints::{CLUSTER, CLUSTER_HASH, READYZ};
use crate::transport::{Answer, Client, Error};
use crate::wire::Time;
use crate::wire::cluster::{StateHash, Status};
use chrono::Utc;
use serde::Deserialize;
use uuid::Uuid;

/// The readiness answer of a server.
#[derive(Deserialize)]
struct Ready {
    /// Earlier releases do not send it.
    time: Option<Time>,
    /// Earlier releases do not send it.
    cluster_id: Option<Uuid>,
}

decoders!(Ready);

impl Client {
    /// The status of the cluster, as the answering server sees it.
    pub async fn cluster(&self) -> Answer<Status> {
        self.call(CLUSTER.call()).await
    }

    /// The status with the report of each member that answers: its servers and loops, and its own alarms.
    pub async fn cluster_with_tasks(&self) -> Answer<Status> {
        self.call(CLUSTER.call().query("tasks", "all")).await
    }

    /// The leader's view of the cluster, relayed by the server that answers; that server's own view if the leader is
    /// silent.
    pub async fn cluster_as_leader_sees(&self) -> Answer<Status> {
        self.call(CLUSTER.call().query("view", "leader")).await
    }

    /// The leader's view with each member's own report, relayed by the server that answers.
    pub async fn cluster_as_leader_sees_with_tasks(&self) -> Answer<Status> {
        let call = CLUSTER.call().query("view", "leader");
        self.call(call.query("tasks", "all")).await
    }

    /// The cluster's time, whatever the clock of this machine shows.
    pub async fn time(&self) -> Result<Time, Error> {
        let ready: Ready = self.call(READYZ.call()).await?;
        Ok(ready.time.unwrap_or(Time(Utc::now())))
    }

    /// The id of the cluster, which requires no token. `None` if the server's release does not report it.
    pub async fn cluster_id(&self) -> Result<Option<Uuid>, Error> {
        let ready: Ready = self.call(READYZ.call()).await?;
        Ok(ready.cluster_id)
    }

    /// The hash of the whole state of the server that is asked.
    pub async fn cluster_hash(&self) -> Answer<StateHash> {
        self.call(CLUSTER_HASH.call().long()).await
    }
}
