//! The demands of the `register`, `append` and `watch` workloads as etcd requests.

use super::requests::{list, modified_at, put, put_if, put_request, revision, text};
use crate::client::{Answer, Client};
use crate::workload::append::{self, List};
use crate::workload::register::{self, VersionedValue};
use crate::workload::watch::{self, MESSAGES_MAX, SILENCE, WATCH_MAX, Watched};
use crate::workload::{Demand, asked};
use onward_servers_etcd_protocol::kv::{CompactionRequest, KeyValue, RangeRequest, prefix_range};
use onward_servers_etcd_protocol::methods::{COMPACT, RANGE, WATCH};
use onward_servers_etcd_protocol::watch::{WatchCreateRequest, WatchRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Instant;

const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// etcd has no read with a minimum revision, so `read-at-least` is a linearizable read.
pub(super) async fn register(client: &mut Client, demand: &Demand) -> Result<Answer, Answer> {
    let arguments: register::Arguments = asked(demand);
    if let Some(value) = arguments.put {
        let request = put_request(&arguments.key, &value.to_string());
        let Some(expect) = arguments.expect else {
            return put(client, request).await;
        };
        let compare = modified_at(&arguments.key, expect.modified);
        return put_if(client, vec![compare], vec![request], "kv_revision_mismatch").await;
    }
    let request = RangeRequest {
        key: arguments.key.into_bytes(),
        revision: arguments.at.unwrap_or(0).cast_signed(),
        serializable: demand.f == "read-local",
        ..RangeRequest::default()
    };
    let response = client.etcd(RANGE, request, false).await?;
    let pair = response.kvs.first();
    let seen = VersionedValue {
        value: pair.and_then(|pair| text(&pair.value).parse().ok()),
        modified: pair.map_or(0, |pair| pair.mod_revision.cast_unsigned()),
    };
    // The header has the current revision even if an earlier one was read.
    let at = arguments.at.or(revision(response.header.as_ref()));
    Ok(Answer::ok(json!(seen), at))
}

pub(super) async fn append(client: &mut Client, demand: &Demand) -> Result<Answer, Answer> {
    let append::Arguments { round, steps } = asked(demand);
    let prefix = append::prefix(round);
    let response = list(client, &prefix).await?;
    let mut lists: BTreeMap<u64, List> = response.kvs.iter().filter_map(stored_list).collect();
    let done = json!(append::run(steps, &mut lists));
    if !demand.writes {
        return Ok(Answer::ok(done, revision(response.header.as_ref())));
    }
    let mut compare = Vec::new();
    let mut puts = Vec::new();
    for (number, stored) in &lists {
        let key = format!("{prefix}{number}");
        if stored.touched {
            compare.push(modified_at(&key, stored.modified));
        }
        if stored.changed {
            puts.push(put_request(&key, &json!(stored.values).to_string()));
        }
    }
    let committed = put_if(client, compare, puts, "conflict").await?;
    Ok(Answer::ok(done, committed.revision))
}

fn stored_list(pair: &KeyValue) -> Option<(u64, List)> {
    let key = text(&pair.key);
    let number = key.rsplit('/').next()?.parse().ok()?;
    let stored = List {
        values: serde_json::from_slice(&pair.value).ok()?,
        modified: pair.mod_revision.cast_unsigned(),
        ..List::default()
    };
    Some((number, stored))
}

/// `watch-kv` watches the workload's prefix, and `watch-events` watches all keys.
pub(super) async fn watch(client: &mut Client, demand: &Demand) -> Result<Answer, Answer> {
    let arguments: watch::Arguments = asked(demand);
    if let Some((key, value)) = arguments.put {
        let request = put_request(&format!("watch/{key}"), &value.to_string());
        return put(client, request).await;
    }
    if let Some(to) = arguments.compact {
        let request = CompactionRequest {
            revision: to.cast_signed(),
            physical: false,
        };
        return match client.etcd(COMPACT, request, true).await {
            Err(failure) if !failure.is(COMPACTED) => Err(failure),
            // If another client has compacted further, the cluster is working too.
            _ => Ok(Answer::ok(Value::Null, None)),
        };
    }
    let prefix = if demand.f == "watch-kv" { "watch/" } else { "" };
    let result = follow(client, prefix, arguments.after.unwrap_or(0)).await;
    // Resume the watch on another node.
    client.move_on();
    result
}

/// Watches for a while. If the stream breaks, the events received so far count.
async fn follow(client: &mut Client, prefix: &str, after: u64) -> Result<Answer, Answer> {
    let (key, range_end) = prefix_range(prefix.as_bytes());
    let request = WatchRequest {
        create_request: Some(WatchCreateRequest {
            key,
            range_end,
            start_revision: (after + 1).cast_signed(),
            ..WatchCreateRequest::default()
        }),
        ..WatchRequest::default()
    };
    let mut stream = client.etcd_stream(WATCH, request).await?;
    let mut watched = Watched {
        to: after,
        ..Watched::default()
    };
    let until = Instant::now() + WATCH_MAX;
    while watched.seen.len() < MESSAGES_MAX && Instant::now() < until {
        let response = match tokio::time::timeout(SILENCE, stream.message()).await {
            Ok(Ok(Some(response))) => response,
            Ok(Err(status)) if watched.seen.is_empty() => return Err(Answer::none(status.message(), false)),
            _ => break,
        };
        if response.compact_revision > 0 {
            let floor = response.compact_revision.cast_unsigned();
            watched.compacted = Some(floor);
            if watched.seen.is_empty() {
                watched.to = floor - 1;
            }
            break;
        }
        if response.canceled {
            return Err(Answer::none(response.cancel_reason, false));
        }
        // Each revision of this workload has one event, so the watch can stop after any event.
        for event in response.events.into_iter().take(MESSAGES_MAX) {
            let pair = event.kv.unwrap_or_default();
            let change = format!("{}={}", text(&pair.key), text(&pair.value));
            watched.to = pair.mod_revision.cast_unsigned();
            watched.seen.push((watched.to, change));
        }
    }
    Ok(Answer::ok(json!(watched), None))
}
