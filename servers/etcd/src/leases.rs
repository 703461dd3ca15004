//! The Lease service.

use crate::call::{Call, unexpected_reply};
use crate::errors::{PERMISSION_DENIED, Result, STOPPED};
use crate::kv::lease_id;
use crate::protocol::ResponseHeader;
use crate::protocol::kv::{Empty, HeaderOnly};
use crate::protocol::leases::*;
use crate::transport::Messages;
use futures::{StreamExt, stream};
use onward_statemachine::access::{Kind, Objects, Verb};
use onward_statemachine::services::kv::{self, LeaseId, leases};
use onward_statemachine::{Command, Reply, every};
use std::sync::{Mutex, PoisonError};
use tokio::sync::{Notify, oneshot};

/// Shorter TTLs are raised to this, as in etcd.
const TTL_S_MIN: i64 = 2;
/// The most renewals in one log entry, and the most that one stream has in progress.
const RENEWALS_MAX: usize = 2048;
const PAGE_ROWS: usize = 10_000;

/// The lease's TTL, which is 0 if the lease does not exist.
type Renewed = Result<(Option<ResponseHeader>, u64)>;

/// Combines the renewals of all clients, so that each log entry has all that arrived during the previous one.
#[derive(Default)]
pub(crate) struct Renewals {
    queue: Mutex<Vec<(LeaseId, oneshot::Sender<Renewed>)>>,
    is_queued: Notify,
}

impl Renewals {
    async fn renew(&self, id: LeaseId) -> Renewed {
        let (sender, renewed) = oneshot::channel();
        self.queue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push((id, sender));
        self.is_queued.notify_one();
        renewed.await.map_err(|_| STOPPED)?
    }

    /// A renewal whose client has given up must not extend the lease.
    fn take(&self) -> (Vec<LeaseId>, Vec<oneshot::Sender<Renewed>>) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.retain(|(_, sender)| !sender.is_closed());
        let count = queue.len().min(RENEWALS_MAX);
        queue.drain(..count).unzip()
    }

    pub(crate) async fn run(&self, call: Call) {
        loop {
            let (ids, senders) = self.take();
            if ids.is_empty() {
                self.is_queued.notified().await;
                continue;
            }
            let ttls = call
                .propose(Command::Kv(kv::Command::RenewLeases { ids }))
                .await
                .and_then(|reply| match reply {
                    Reply::Kv(kv::Reply::LeasesRenewed(ttls)) => Ok(ttls),
                    _ => Err(unexpected_reply()),
                });
            let header = call.header();
            for (position, sender) in senders.into_iter().enumerate() {
                drop(
                    sender.send(
                        ttls.as_ref()
                            .map(|ttls| (header.clone(), ttls[position]))
                            .map_err(Clone::clone),
                    ),
                );
            }
        }
    }
}

pub(crate) async fn grant(call: Call, request: LeaseGrantRequest) -> Result<LeaseResponse> {
    let ttl = request.ttl.max(TTL_S_MIN);
    let command = kv::Command::GrantLease {
        id: lease_id(request.id),
        ttl_s: ttl.cast_unsigned(),
    };
    let Reply::Kv(kv::Reply::LeaseGranted(id)) = call.propose(Command::Kv(command)).await? else {
        return Err(unexpected_reply());
    };
    call.catch_up().await;
    Ok(LeaseResponse {
        header: call.header(),
        id: id.0.cast_signed(),
        ttl,
    })
}

pub(crate) async fn revoke(call: Call, request: LeaseRequest) -> Result<HeaderOnly> {
    let id = LeaseId(request.id.cast_unsigned());
    let header = call.execute(Command::Kv(kv::Command::RevokeLease { id })).await?;
    Ok(HeaderOnly { header })
}

pub(crate) async fn keep_alive(
    call: Call,
    requests: Messages<LeaseRequest>,
) -> Result<Messages<LeaseResponse>> {
    let renewing = call.clone();
    let renew = move |request: Result<LeaseRequest>| {
        let call = renewing.clone();
        async move {
            let id = request?.id;
            call.require(Verb::Write, Kind::Kv, Objects::Some)?;
            let (header, ttl) = call.server.renewals.renew(LeaseId(id.cast_unsigned())).await?;
            Ok(LeaseResponse {
                header,
                id,
                ttl: ttl.cast_signed(),
            })
        }
    };
    let interruption = Box::pin(async move { call.server.interruption(call.requires_leader).await });
    let responses = requests
        .map(renew)
        .buffered(RENEWALS_MAX)
        .take_until(interruption);
    // An interruption ends the stream with its error, so that the client moves to another server.
    Ok(stream::unfold(responses, async |mut responses| {
        let response = responses
            .next()
            .await
            .or_else(|| responses.take_result().map(Err))?;
        Some((response, responses))
    })
    .boxed())
}

pub(crate) async fn time_to_live(
    call: Call,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse> {
    call.require(Verb::Read, Kind::Kv, Objects::Some)?;
    let id = LeaseId(request.id.cast_unsigned());
    let found = call.read(false, |view| {
        let keys = if request.keys {
            leases::keys(view, id)?
        } else {
            Vec::new()
        };
        let is_allowed = keys.iter().all(|key| view.may_read(Kind::Kv, &key.0));
        Ok(is_allowed.then_some((leases::get(view, id)?, keys)))
    });
    let (lease, keys) = found.await?.ok_or(PERMISSION_DENIED)?;
    let now = call.server.context.proposer.now();
    Ok(LeaseTimeToLiveResponse {
        header: call.header(),
        id: request.id,
        ttl: lease.map_or(-1, |lease| {
            (lease.deadline.since(now) / 1000).min(lease.ttl_s).cast_signed()
        }),
        granted_ttl: lease.map_or(0, |lease| lease.ttl_s.cast_signed()),
        keys: keys.into_iter().map(|key| key.0).collect(),
    })
}

pub(crate) async fn list(call: Call, _: Empty) -> Result<LeaseLeasesResponse> {
    call.require(Verb::Read, Kind::Kv, Objects::Some)?;
    let leases = call.read_blocking(false, |view| {
        let rows = every(|after| leases::list(view, after, PAGE_ROWS));
        rows.map(|row| {
            row.map(|(id, _)| LeaseStatus {
                id: id.0.cast_signed(),
            })
        })
        .collect()
    });
    let leases = leases.await?;
    Ok(LeaseLeasesResponse {
        header: call.header(),
        leases,
    })
}
