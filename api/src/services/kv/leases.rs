//! `/v1/kv-leases` and `/v1/kv-locks`.

use crate::convert::{Convert, time};
use crate::server::access::{Kind, forbidden};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List;
use crate::server::endpoints::endpoints;
use crate::server::params::{Now, Page, Scalar, query};
use crate::server::problem::{self, FIELD_INVALID, NOT_FOUND, Problem};
use crate::server::request::{Call, Fresh, Json, Params, Path, Present};
use crate::wire::kv_leases::{Grant, Granted, Lease, Lock, LockRequest};
use onward_statemachine::access::Verb;
use onward_statemachine::services::kv::{self, LeaseId, leases, locks, versions};
use onward_statemachine::{Command, Refusal, Reply, Revision};

const LEASES: List = List("key-value leases");

endpoints! {
    tag "kv";

    /// Create a lease
    KV_LEASE_GRANT => grant,
        Some(Write, Kv), writes, body<Grant>, answer<Granted>;

    /// List leases
    KV_LEASE_LIST => list,
        Some(Read, Kv), query<Leases>, list<Lease>;

    /// Get a lease and its keys
    KV_LEASE_GET => get,
        Some(Read, Kv), query<Now>, answer<Lease>;

    /// Restart the TTL of a lease
    KV_LEASE_RENEW => renew,
        Some(Write, Kv), writes, answer<Granted>;

    /// End a lease and delete its keys
    KV_LEASE_REVOKE => revoke,
        Some(Write, Kv), writes, done;

    /// Join the queue of a lock, and get its current holder
    KV_LOCK => lock,
        Some(Write, Kv), writes, body<LockRequest>, answer<Lock>;

    /// Get the holder of a lock
    KV_LOCK_GET => get_lock,
        Some(Read, Kv), query<Now>, answer<Lock>;
}

query! {
    Leases {
        fresh: Present,
        page: Page,
    }
}

pub(super) fn lease_id(text: &str) -> Result<LeaseId, Problem> {
    let id = u64::from_str_radix(text, 16).ok().filter(|id| *id > 0);
    id.map(LeaseId).ok_or_else(|| {
        FIELD_INVALID.because(format!(
            "invalid lease ID `{}`: expected up to 16 hexadecimal digits",
            text.escape_debug()
        ))
    })
}

impl Scalar for LeaseId {
    const KIND: &'static str = "string";
    fn scalar(_name: &str, value: Vec<u8>) -> Result<Self, Problem> {
        lease_id(&String::from_utf8_lossy(&value))
    }
}

fn not_found(id: LeaseId, revision: Revision) -> Problem {
    problem::refused(revision, &Refusal::Kv(kv::Refusal::LeaseNotFound { id }))
}

fn summary((id, lease): (LeaseId, leases::Lease)) -> Lease {
    Lease {
        id: id.to_string(),
        ttl_s: lease.ttl_s,
        deadline: time(lease.deadline),
        key_count: lease.keys as u64,
        keys: Vec::new(),
    }
}

async fn grant(app: App, call: Call, Json(Grant { ttl_s }): Json<Grant>) -> Answer {
    let done = app
        .propose(call, Command::Kv(kv::Command::GrantLease { id: None, ttl_s }))
        .await?;
    match done.reply {
        Reply::Kv(kv::Reply::LeaseGranted(id)) => done.answer_with(&Granted {
            id: id.to_string(),
            ttl_s,
        }),
        _ => done.answer(),
    }
}

async fn list(app: App, Params(query): Params<Leases>) -> Answer {
    let after = LEASES.number(query.page.cursor.as_deref())?.map(LeaseId);
    let rows = app
        .read(query.fresh.0, |view| {
            leases::list(view, after.as_ref(), query.page.limit)
        })
        .await?;
    rows.map(|rows| {
        page(
            rows.items,
            rows.next.map(|id| LEASES.cursor(&id.0.to_be_bytes())),
            summary,
        )
    })
    .answer()
}

async fn get(app: App, Path(id): Path<String>, Params(now): Params<Now>) -> Answer {
    let id = lease_id(&id)?;
    let found = app.read(now.fresh.0, |view| {
        let keys = leases::keys(view, id)?
            .into_iter()
            .filter(|key| view.may_read(Kind::Kv, &key.0));
        Ok(leases::get(view, id)?.map(|lease| Lease {
            keys: keys.map(Convert::convert).collect(),
            ..summary((id, lease))
        }))
    });
    let found = found.await?;
    let revision = found.revision;
    found.or_else(|| not_found(id, revision))?.answer()
}

async fn renew(app: App, call: Call, Path(id): Path<String>) -> Answer {
    let id = lease_id(&id)?;
    let done = app
        .propose(call, Command::Kv(kv::Command::RenewLeases { ids: vec![id] }))
        .await?;
    match &done.reply {
        Reply::Kv(kv::Reply::LeasesRenewed(ttls)) if ttls[0] > 0 => done.answer_with(&Granted {
            id: id.to_string(),
            ttl_s: ttls[0],
        }),
        _ => Err(not_found(id, done.revision)),
    }
}

async fn revoke(app: App, call: Call, Path(id): Path<String>) -> Answer {
    let id = lease_id(&id)?;
    app.propose(call, Command::Kv(kv::Command::RevokeLease { id }))
        .await?
        .answer()
}

async fn lock(app: App, call: Call, Path(name): Path<String>, Json(request): Json<LockRequest>) -> Answer {
    let enqueue = locks::enqueue(
        name.as_bytes(),
        lease_id(&request.lease)?,
        request.value.into_bytes(),
    );
    app.propose(call, Command::Kv(kv::Command::Transact(enqueue)))
        .await?;
    holder(&app, &name, Fresh::default()).await
}

async fn get_lock(app: App, Path(name): Path<String>, Params(now): Params<Now>) -> Answer {
    holder(&app, &name, now.fresh.0).await
}

async fn holder(app: &App, name: &str, fresh: Fresh) -> Answer {
    let found = app.read(fresh, |view| {
        let is_allowed = view
            .grants()
            .allow(Verb::Read, Kind::Kv, locks::keys(name.as_bytes()).objects());
        let timeline = versions::timeline(view)?;
        let lock = locks::holder(view, name.as_bytes())?.map(|(key, pair)| Lock {
            key: key.to_string(),
            lease: pair.lease.map(|id| id.to_string()),
            value: String::from_utf8_lossy(&pair.value).into_owned(),
            token: timeline.to_etcd(pair.created),
        });
        Ok(is_allowed.then_some(lock))
    });
    let found = found
        .await?
        .or_else(|| forbidden(&app.session, (Kind::Kv, format!("{name}/*").into_bytes().into())))?;
    found
        .or_else(|| NOT_FOUND.because(format!("lock `{}` is not held", name.escape_debug())))?
        .answer()
}
