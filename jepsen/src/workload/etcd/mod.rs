//! The workloads that use the etcd API.
//!
//! No run restores or imports, so etcd revisions equal log revisions and answers can be checked against the journal. A
//! write that may change no key reports no revision, because its header may have the revision of another write.

mod kv;
mod lease;
mod lock;
mod requests;
#[cfg(test)]
mod tests;

pub(super) use lease::Leases;
pub(super) use lock::Locks;

use super::{Demand, Evidence, Script, Seat, Workload};
use crate::claims::{Effect, Readings};
use crate::client::{Answer, Client};
use crate::verdict::Verdict;
use futures::future::BoxFuture;
use serde_json::Value;
use uuid::Uuid;

pub(super) const APPEND: Adapter = Adapter {
    name: "etcd-append",
    native: &super::append::Append,
    send: |client, demand| answer(kv::append(client, demand)),
};

pub(super) const REGISTER: Adapter = Adapter {
    name: "etcd-register",
    native: &super::register::Register,
    send: |client, demand| answer(kv::register(client, demand)),
};

pub(super) const WATCH: Adapter = Adapter {
    name: "etcd-watch",
    native: &super::watch::Watch,
    send: |client, demand| answer(kv::watch(client, demand)),
};

type Sender = for<'a> fn(&'a mut Client, &'a Demand) -> BoxFuture<'a, Answer>;

/// Sends the demands of another workload through the etcd API, and uses that workload's checkers.
pub(super) struct Adapter {
    name: &'static str,
    native: &'static dyn Workload,
    send: Sender,
}

impl Workload for Adapter {
    fn name(&self) -> &'static str {
        self.name
    }

    fn kinds(&self) -> &'static [&'static str] {
        self.native.kinds()
    }

    fn operations_per_second(&self) -> f64 {
        self.native.operations_per_second()
    }

    fn uses_etcd(&self) -> bool {
        true
    }

    fn setup<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(start_recording(client))
    }

    fn script(&self, seat: Seat) -> Box<dyn Script> {
        Box::new(AdapterScript {
            native: self.native.script(seat),
            send: self.send,
        })
    }

    fn effect(&self, f: &str, asked: &Value, answer: &Value) -> Option<Effect> {
        self.native.effect(f, asked, answer)
    }

    fn readings(&self, f: &str, asked: &Value, answer: &Value) -> Option<Readings> {
        self.native.readings(f, asked, answer)
    }

    fn judge(&self, evidence: &Evidence<'_>) -> anyhow::Result<Vec<Verdict>> {
        self.native.judge(evidence)
    }
}

struct AdapterScript {
    native: Box<dyn Script>,
    send: Sender,
}

impl Script for AdapterScript {
    fn next(&mut self) -> Demand {
        self.native.next()
    }

    fn invoke<'a>(
        &'a self,
        client: &'a mut Client,
        demand: &'a Demand,
        _command: Uuid,
    ) -> BoxFuture<'a, Answer> {
        (self.send)(client, demand)
    }

    fn learn(&mut self, demand: &Demand, answer: &Answer) {
        self.native.learn(demand, answer);
    }
}

/// The answer to an operation of several requests, which stops at the first one that fails.
fn answer<'a>(operation: impl Future<Output = Result<Answer, Answer>> + Send + 'a) -> BoxFuture<'a, Answer> {
    Box::pin(async move { operation.await.unwrap_or_else(|failure| failure) })
}

/// The first request makes the cluster record versions. It also reveals a closed port before the faults begin.
async fn start_recording(client: &mut Client) -> anyhow::Result<()> {
    match requests::list(client, "setup/").await {
        Ok(_) => Ok(()),
        Err(failure) => anyhow::bail!(
            "cannot read from the etcd port: {}",
            failure.error.unwrap_or_default()
        ),
    }
}
