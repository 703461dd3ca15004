//! etcd's Lock service. The fencing token is the revision that created the holder's key, and each guarded write is a
//! transaction that compares it. Some writes are delayed until the holder's lease has expired.

use super::requests::{TTL_S, created_at, grant, list, put_if, put_request, renew, text};
use super::{answer, start_recording};
use crate::claims::Effect;
use crate::client::{Answer, Client};
use crate::history::Call;
use crate::verdict::Verdict;
use crate::workload::judging::Judgement;
use crate::workload::lock::{LOCKS, guarded_writes, name, tokens};
use crate::workload::{Demand, Evidence, Script, Seat, Workload, asked};
use futures::future::BoxFuture;
use onward_servers_etcd_protocol::locks::{LockRequest, UnlockRequest};
use onward_servers_etcd_protocol::methods::{LOCK, UNLOCK};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use uuid::Uuid;

const STALL: Duration = Duration::from_secs(TTL_S + 1);
const NOT_HELD: &str = "not_held";

pub(in crate::workload) struct Locks;

/// The first three fields are the ones that the checkers of the `lock` workload read.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Arguments {
    lock: u64,
    holder: u64,
    token: u64,
    key: String,
    lease: i64,
    /// Whether the client pauses for longer than the TTL before it writes.
    stalls: bool,
}

/// The answer to `acquire`.
#[derive(Debug, Serialize, Deserialize)]
struct Acquisition {
    key: String,
    lease: i64,
    /// How many older keys the lock had after it was acquired.
    ahead: usize,
}

impl Workload for Locks {
    fn name(&self) -> &'static str {
        "etcd-lock"
    }

    fn kinds(&self) -> &'static [&'static str] {
        &["acquire", "renew", "write", "release"]
    }

    fn uses_etcd(&self) -> bool {
        true
    }

    fn setup<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(start_recording(client))
    }

    fn script(&self, seat: Seat) -> Box<dyn Script> {
        Box::new(LockScript {
            rng: seat.rng(),
            client: seat.client,
            held: None,
        })
    }

    fn effect(&self, f: &str, asked: &Value, answer: &Value) -> Option<Effect> {
        match f {
            "acquire" => Some(Effect::event(
                json!({"area": "kv", "event": "put", "key": answer["key"]}),
            )),
            "write" => Some(Effect::put(
                &format!("guarded/{}", asked["lock"]),
                &asked["token"],
            )),
            _ => None,
        }
    }

    fn judge(&self, evidence: &Evidence<'_>) -> anyhow::Result<Vec<Verdict>> {
        Ok(vec![
            exclusion(evidence.calls)?,
            tokens(evidence.calls)?,
            guarded_writes(evidence.calls)?,
        ])
    }
}

struct LockScript {
    rng: ChaCha8Rng,
    client: u64,
    /// A client holds at most one lock, because it cannot renew a lease while it waits for another lock.
    held: Option<Arguments>,
}

impl Script for LockScript {
    fn next(&mut self) -> Demand {
        let Some(mut arguments) = self.held.clone() else {
            let arguments = Arguments {
                lock: self.rng.random_range(0..LOCKS),
                holder: self.client,
                ..Arguments::default()
            };
            return Demand::write("acquire", json!(arguments));
        };
        let f = match self.rng.random_range(0..100) {
            0..30 => "renew",
            30..75 => "write",
            _ => "release",
        };
        arguments.stalls = f == "write" && self.rng.random_bool(0.04);
        Demand::write(f, json!(arguments))
    }

    fn invoke<'a>(
        &'a self,
        client: &'a mut Client,
        demand: &'a Demand,
        _command: Uuid,
    ) -> BoxFuture<'a, Answer> {
        answer(send(client, demand))
    }

    fn learn(&mut self, demand: &Demand, answer: &Answer) {
        if demand.f == "release" || answer.is(NOT_HELD) {
            self.held = None;
        } else if let Some(token) = answer.revision
            && let Ok(acquisition) = serde_json::from_value::<Acquisition>(answer.body.clone())
        {
            let arguments: Arguments = asked(demand);
            self.held = Some(Arguments {
                token,
                key: acquisition.key,
                lease: acquisition.lease,
                ..arguments
            });
        }
    }
}

async fn send(client: &mut Client, demand: &Demand) -> Result<Answer, Answer> {
    let arguments: Arguments = asked(demand);
    match demand.f {
        "acquire" => acquire(client, arguments.lock).await,
        "renew" => renew(client, arguments.lease).await,
        "write" => {
            if arguments.stalls {
                tokio::time::sleep(STALL).await;
            }
            let compare = created_at(&arguments.key, arguments.token);
            let put = put_request(
                &format!("guarded/{}", arguments.lock),
                &arguments.token.to_string(),
            );
            put_if(client, vec![compare], vec![put], NOT_HELD).await
        }
        _ => {
            let request = UnlockRequest {
                key: arguments.key.into_bytes(),
            };
            client.etcd(UNLOCK, request, true).await?;
            Ok(Answer::ok(Value::Null, None))
        }
    }
}

/// Waits for the lock with a new lease, and then reads the lock's keys. The answer's revision is the token.
async fn acquire(client: &mut Client, lock: u64) -> Result<Answer, Answer> {
    let lease = grant(client, 0).await?;
    let request = LockRequest {
        name: name(lock).into_bytes(),
        lease,
    };
    let key = client.etcd(LOCK, request, true).await?.key;
    let prefix = format!("{}/", name(lock));
    let queue = match list(client, &prefix).await {
        Ok(response) => response.kvs,
        // The client may hold the lock, but does not know its token.
        Err(failure) => return Err(Answer::none(failure.error.unwrap_or_default(), true)),
    };
    let Some(own) = queue.iter().find(|pair| pair.key == key) else {
        return Err(Answer::etcd_refusal(NOT_HELD));
    };
    let token = own.create_revision;
    let acquisition = Acquisition {
        key: text(&key),
        lease,
        ahead: queue.iter().filter(|pair| pair.create_revision < token).count(),
    };
    Ok(Answer::ok(json!(acquisition), Some(token.cast_unsigned())))
}

/// A client gets the lock only after the keys of all earlier holders and waiters are deleted.
fn exclusion(calls: &[Call]) -> anyhow::Result<Verdict> {
    let mut judgement = Judgement::new();
    for call in calls.iter().filter(|call| call.invoke.f == "acquire") {
        let Some(Acquisition { key, ahead, .. }) = call.answer::<Acquisition>()? else {
            continue;
        };
        judgement.count();
        if ahead > 0 {
            let what = format!("call {} acquired {key} while {ahead} older keys existed", call.id);
            judgement.wrong("two-holders", &[call.id], what);
        }
    }
    Ok(judgement.findings("acquisitions").verdict("exclusion"))
}
