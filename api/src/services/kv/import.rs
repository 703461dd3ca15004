//! `/v1/kv-import`: writes keys and leases that a client has read from etcd.

use super::convert::key_and_value;
use super::leases::lease_id;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::FIELD_INVALID;
use crate::server::request::{Call, Fresh, LargeJson};
use crate::wire::kv_leases::Import;
use onward_statemachine::services::kv::versions::REVISION_MARGIN;
use onward_statemachine::services::kv::{self, leases};
use onward_statemachine::{Command, Reply, Revision};
use std::collections::BTreeMap;

/// With a lease for each entry, they still fit into one batch.
const ENTRIES_MAX: usize = 400;

endpoints! {
    tag "kv";

    /// Write keys from etcd, and continue above its revision
    KV_IMPORT => import,
        All(Write, Kv), writes, body<Import>, done;
}

async fn import(app: App, call: Call, LargeJson(import): LargeJson<Import>) -> Answer {
    if import.entries.len() > ENTRIES_MAX {
        return Err(FIELD_INVALID.because(format!("too many entries in one request (maximum {ENTRIES_MAX})")));
    }
    let mut ttls = BTreeMap::new();
    let mut puts = Vec::new();
    for entry in import.entries {
        let expect = entry.put.expect_revision.map(Revision);
        let (key, value) = key_and_value(entry.put)?;
        puts.push(match entry.lease {
            None => kv::Command::Put { key, value, expect },
            Some(granted) => {
                let lease = lease_id(&granted.id)?;
                ttls.insert(lease, granted.ttl_s);
                kv::Command::PutLeased {
                    key,
                    value,
                    lease,
                    expect,
                }
            }
        });
    }
    let revision = match import.source_revision {
        0 => 0,
        source => source.saturating_add(REVISION_MARGIN),
    };
    let mut commands = vec![kv::Command::Advance { revision }];
    app.read(Fresh::default(), |view| {
        for (id, ttl_s) in ttls {
            if leases::get(view, id)?.is_none() {
                commands.push(kv::Command::GrantLease { id: Some(id), ttl_s });
            }
        }
        Ok(())
    })
    .await?;
    let batch = Command::Batch(commands.into_iter().chain(puts).map(Command::Kv).collect());
    app.propose_made(call, batch, |reply| matches!(reply, Reply::Batch(_)))
        .await?
        .answer()
}
