//! The Cluster and Maintenance services.

mod addresses;

pub(crate) use addresses::Addresses;

use crate::VERSION;
use crate::call::Call;
use crate::errors::{Error, NO_LEADER, Result};
use crate::protocol::Code;
use crate::protocol::cluster::*;
use crate::protocol::kv::{Empty, HeaderOnly};
use onward_node::{Change, ChangeError};
use onward_statemachine::access::{Kind, Objects, Verb};
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::{self, Key, versions};
use onward_statemachine::{Command, NodeId, every, membership, system};

const ACTIVATE: i32 = 1;
const NO_SPACE: i32 = 1;
const TRANSFER_DEADLINE_MS: u64 = 7000;
const PAGE_ROWS: usize = 1000;
const PAGE_BYTES: usize = 4 << 20;

/// An unauthenticated client learns only where the members serve clients.
pub(crate) async fn members(call: Call, _: Empty) -> Result<MemberListResponse> {
    let server = &call.server;
    let status = server.context.cluster.status();
    let mut addresses = server.addresses.all(&status).await;
    let scheme = if server.required.get() { "https" } else { "http" };
    let is_admitted = call.session.is_good();
    let members = status.members.iter().map(|member| Member {
        id: member.id.0,
        name: format!("onward-{}", member.id),
        peer_urls: Vec::from_iter(is_admitted.then(|| format!("{scheme}://{}", member.peer_address))),
        client_urls: Vec::from_iter(
            addresses
                .remove(&member.id)
                .map(|address| format!("{scheme}://{address}")),
        ),
        is_learner: !member.voter,
    });
    Ok(MemberListResponse {
        header: server.header(0),
        members: members.collect(),
    })
}

pub(crate) async fn status(call: Call, _: Empty) -> Result<StatusResponse> {
    call.require(Verb::Read, Kind::Kv, Objects::Some)?;
    let cluster = &call.server.context.cluster;
    let status = cluster.status();
    let snapshot = cluster
        .metrics()
        .into_iter()
        .find(|metric| metric.name == "onward_raft_snapshot_bytes");
    let bytes = snapshot
        .map(|metric| metric.reading.number())
        .max(status.journal_bytes)
        .unwrap_or(0)
        .cast_signed();
    let sees_alarms = call.require(Verb::Read, Kind::Cluster, Objects::One(b"")).is_ok();
    Ok(StatusResponse {
        header: call.header(),
        version: VERSION.to_owned(),
        db_size: bytes,
        db_size_in_use: bytes,
        leader: status.leader.map_or(0, |leader| leader.0),
        raft_index: status.committed.0,
        raft_term: status.term,
        raft_applied_index: status.applied.0,
        is_learner: status
            .members
            .iter()
            .any(|member| member.id == status.node && !member.voter),
        errors: if sees_alarms {
            status.alarms.iter().map(ToString::to_string).collect()
        } else {
            Vec::new()
        },
    })
}

/// `NOSPACE` follows from the disks, so it can be neither raised nor disarmed.
pub(crate) async fn alarms(call: Call, request: AlarmRequest) -> Result<AlarmResponse> {
    call.require(Verb::Read, Kind::Kv, Objects::Some)?;
    let members = call.server.context.cluster.status().members;
    let full = members
        .iter()
        .filter(|member| member.disk.is_some_and(|disk| disk.nearly_full));
    let alarms = Vec::from_iter(full.map(|member| AlarmMember {
        member_id: member.id.0,
        alarm: NO_SPACE,
    }));
    if request.action == ACTIVATE || (request.action > ACTIVATE && !alarms.is_empty()) {
        return Err(Error::new(
            Code::FailedPrecondition,
            "Onward raises and clears NOSPACE automatically, based on free disk space",
        ));
    }
    Ok(AlarmResponse {
        header: call.header(),
        alarms,
    })
}

/// The database reclaims space continuously, so maintenance scripts find nothing left to do.
pub(crate) async fn defragment(call: Call, _: Empty) -> Result<HeaderOnly> {
    Ok(HeaderOnly {
        header: call.header(),
    })
}

/// A checksum of this member's keys at a revision. It is comparable between members, but not with etcd's.
pub(crate) async fn hash(call: Call, request: HashKvRequest) -> Result<HashKvResponse> {
    call.require(Verb::Read, Kind::Kv, Objects::Prefix(b""))?;
    let revision = request.revision.try_into().unwrap_or(0);
    let hashed = call.read_blocking(true, move |view| {
        let timeline = versions::timeline(view)?;
        let at = match timeline.resolve(revision) {
            Ok(at) => at,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let page = |after: Option<&Key>| {
            let keys = KeyRange::prefix(b"").within(after.cloned().map(Key::next), None);
            kv::page(view, &keys, at, PAGE_ROWS, PAGE_BYTES)
        };
        let mut hasher = crc32fast::Hasher::new();
        for entry in every(page) {
            let (key, pair) = entry?;
            for part in [&key.0[..], &pair.modified.0.to_be_bytes(), &pair.value] {
                hasher.update(part);
            }
        }
        Ok(Ok((hasher.finalize(), timeline)))
    });
    let (hash, timeline) = hashed.await??;
    Ok(HashKvResponse {
        header: call.server.header(timeline.revision()),
        hash,
        compact_revision: timeline.compacted.cast_signed(),
    })
}

pub(crate) async fn move_leader(call: Call, request: MoveLeaderRequest) -> Result<HeaderOnly> {
    let to = Some(NodeId(request.target_id));
    // This also checks the permission.
    let note = system::Command::NoteMembers {
        change: membership::Change::Transfer { to },
    };
    call.propose(Command::System(note)).await?;
    match call
        .server
        .context
        .cluster
        .change(Change::Transfer { to }, TRANSFER_DEADLINE_MS)
        .await
    {
        Ok(_) => Ok(HeaderOnly {
            header: call.header(),
        }),
        Err(ChangeError::NoLeader) => Err(NO_LEADER.into()),
        Err(error @ ChangeError::Refused(_)) => Err(Error::new(Code::FailedPrecondition, error)),
        Err(error @ ChangeError::Unknown(_)) => Err(Error::new(Code::Unknown, error)),
    }
}
