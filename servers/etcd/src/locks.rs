//! The Lock and Election services. They use the same keys as the recipes in etcd's client library.

use crate::call::Call;
use crate::errors::*;
use crate::kv::{self, key_value, lease_id};
use crate::protocol::Code;
use crate::protocol::kv::{DeleteRangeRequest, HeaderOnly};
use crate::protocol::locks::*;
use crate::transport::Messages;
use crate::watch::Position;
use futures::{StreamExt, TryStreamExt, stream};
use onward_statemachine::access::{Kind, Verb};
use onward_statemachine::services::kv::ranges::{Entry, KeyRange};
use onward_statemachine::services::kv::transaction::{Condition, Operand, Operation, Put, Transaction};
use onward_statemachine::services::kv::{self as store, Key, Relation, locks, versions};

/// The state of a lock.
struct Queue {
    holder: Option<Entry>,
    /// Whether the key that was asked about exists.
    has_key: bool,
    position: Position,
}

async fn read(call: &Call, name: &[u8], key: &Key) -> Result<Queue> {
    let queue = call.read(false, |view| {
        let timeline = versions::timeline(view)?;
        let queue = Queue {
            holder: locks::holder(view, name)?.map(|(key, pair)| Entry::new(&timeline, key, pair)),
            has_key: store::get(view, key)?.is_some(),
            position: Position {
                log: timeline.head,
                etcd: timeline.revision(),
            },
        };
        Ok(view
            .grants()
            .allow(Verb::Read, Kind::Kv, locks::keys(name).objects())
            .then_some(queue))
    });
    Ok(queue.await?.ok_or(PERMISSION_DENIED)?)
}

/// Resolves when the lock's keys may have changed after `position`.
async fn changed(call: &Call, name: &[u8], position: Position) -> Result<()> {
    let keys = locks::keys(name);
    let subscription = call.server.hub.subscribe();
    let mut position = position;
    // Under load the hub is usually ahead of a linearizable read.
    while !subscription.join(0, &keys, position) {
        let (timeline, page) = call.server.context.reader.read(|view| {
            let timeline = versions::timeline(view)?;
            let page = versions::changes(view, &timeline, position.log, |key| keys.contains(&key.0))?;
            Ok((timeline, page))
        });
        subscription.take();
        match page {
            Some(page) if page.changes.is_empty() => {
                position = Position {
                    log: page.reached,
                    etcd: timeline.to_etcd(page.reached),
                }
            }
            _ => return Ok(()),
        }
    }
    tokio::select! {
        () = subscription.changed() => Ok(()),
        error = call.server.interruption(call.requires_leader) => Err(error),
    }
}

/// Leaves the queue when it is dropped, because a client that has given up must not get the lock later.
struct Contender {
    call: Call,
    key: Option<Key>,
}

impl Drop for Contender {
    fn drop(&mut self) {
        if let Some(Key(key)) = self.key.take() {
            tokio::spawn(unlock(self.call.clone(), UnlockRequest { key }));
        }
    }
}

/// Waits for the lock, and returns the holder's entry with the store's revision.
async fn acquire(call: &Call, name: &[u8], lease: i64, value: Vec<u8>) -> Result<(Entry, u64)> {
    let lease = lease_id(lease)
        .ok_or_else(|| Error::new(Code::InvalidArgument, "a lock or an election requires a lease"))?;
    let key = locks::key(name, lease);
    let response = kv::write(call, locks::enqueue(name, lease, value)).await?;
    // If the key existed, an earlier call of the same client may hold the lock.
    let mut contender = Contender {
        call: call.clone(),
        key: (!response.succeeded).then(|| key.clone()),
    };
    loop {
        let queue = read(call, name, &key).await?;
        if let Some(holder) = queue.holder.filter(|holder| holder.key == key) {
            contender.key = None;
            return Ok((holder, queue.position.etcd));
        }
        if !queue.has_key {
            return Err(SESSION_EXPIRED.into());
        }
        changed(call, name, queue.position).await?;
    }
}

pub(crate) async fn lock(call: Call, request: LockRequest) -> Result<LockResponse> {
    let (holder, revision) = acquire(&call, &request.name, request.lease, Vec::new()).await?;
    Ok(LockResponse {
        header: call.server.header(revision),
        key: holder.key.0,
    })
}

pub(crate) async fn unlock(call: Call, UnlockRequest { key }: UnlockRequest) -> Result<HeaderOnly> {
    let response = kv::delete_range(
        call,
        DeleteRangeRequest {
            key,
            ..DeleteRangeRequest::default()
        },
    )
    .await?;
    Ok(HeaderOnly {
        header: response.header,
    })
}

pub(crate) async fn campaign(
    call: Call,
    CampaignRequest { name, lease, value }: CampaignRequest,
) -> Result<CampaignResponse> {
    let (holder, revision) = acquire(&call, &name, lease, value).await?;
    let leader = LeaderKey {
        name,
        key: holder.key.0,
        rev: holder.created.cast_signed(),
        lease,
    };
    Ok(CampaignResponse {
        header: call.server.header(revision),
        leader: Some(leader),
    })
}

/// A transaction that runs an operation on the leader's key if that key still exists.
fn as_leader(
    leader: Option<LeaderKey>,
    operation: impl FnOnce(Key, i64) -> Operation,
) -> Result<Transaction> {
    let leader = leader.ok_or_else(|| Error::new(Code::Unknown, r#""leader" field must be provided"#))?;
    let key = Key(leader.key);
    let exists = Condition {
        keys: KeyRange::One(key.clone()),
        relation: Relation::Equal,
        operand: Operand::Created(leader.rev),
    };
    Ok(Transaction {
        conditions: vec![exists],
        ..Transaction::of(operation(key, leader.lease))
    })
}

pub(crate) async fn proclaim(
    call: Call,
    ProclaimRequest { leader, value }: ProclaimRequest,
) -> Result<HeaderOnly> {
    let put = |key, lease| {
        Operation::Put(Put {
            key,
            value,
            lease: lease_id(lease),
            ..Put::default()
        })
    };
    let response = kv::write(&call, as_leader(leader, put)?).await?;
    if !response.succeeded {
        return Err(ELECTION_NOT_LEADER.into());
    }
    Ok(HeaderOnly {
        header: call.server.header(response.revision),
    })
}

pub(crate) async fn resign(call: Call, request: ResignRequest) -> Result<HeaderOnly> {
    let delete = |key, _| Operation::Delete {
        keys: KeyRange::One(key),
        returns_previous: false,
    };
    let response = kv::write(&call, as_leader(request.leader, delete)?).await?;
    Ok(HeaderOnly {
        header: call.server.header(response.revision),
    })
}

fn leader_response(call: &Call, holder: Entry, position: Position) -> LeaderResponse {
    LeaderResponse {
        header: call.server.header(position.etcd),
        kv: Some(key_value(holder)),
    }
}

pub(crate) async fn leader(call: Call, request: LeaderRequest) -> Result<LeaderResponse> {
    let queue = read(&call, &request.name, &Key::default()).await?;
    Ok(leader_response(
        &call,
        queue.holder.ok_or(ELECTION_NO_LEADER)?,
        queue.position,
    ))
}

/// Sends the leader's entry whenever it changes. Of several quick changes, the client may get only the last.
pub(crate) async fn observe(
    call: Call,
    mut requests: Messages<LeaderRequest>,
) -> Result<Messages<LeaderResponse>> {
    let name = requests.try_next().await?.unwrap_or_default().name;
    let responses = stream::try_unfold(
        (call, name, None),
        async |(call, name, last): (Call, Vec<u8>, Option<Entry>)| {
            loop {
                let queue = read(&call, &name, &Key::default()).await?;
                match queue.holder {
                    Some(holder) if last.as_ref() != Some(&holder) => {
                        let response = leader_response(&call, holder.clone(), queue.position);
                        return Ok(Some((response, (call, name, Some(holder)))));
                    }
                    _ => changed(&call, &name, queue.position).await?,
                }
            }
        },
    );
    Ok(responses.boxed())
}
