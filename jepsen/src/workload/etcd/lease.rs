//! Leases with one key each. Clients grant, renew, revoke and abandon their own leases, and list the keys of all.

use super::requests::{TTL_S, grant, list, put, put_request, renew, revision, text};
use super::{answer, start_recording};
use crate::checker::lease::{self, Expiry, Renewal};
use crate::checker::log_index::Query;
use crate::claims::{Effect, Readings};
use crate::client::{Answer, Client};
use crate::final_state::{Finals, PAIRS};
use crate::history::{Call, Outcome, TimeNs};
use crate::verdict::Verdict;
use crate::workload::judging::{Judgement, span};
use crate::workload::lock::SLACK_NS;
use crate::workload::{Demand, Evidence, Script, Seat, Workload, asked};
use futures::future::BoxFuture;
use onward_servers_etcd_protocol::leases::LeaseRequest;
use onward_servers_etcd_protocol::methods::LEASE_REVOKE;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use uuid::Uuid;

const PREFIX: &str = "lease/";
/// How long the last leases may take to expire after the clients have stopped.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(100);

pub(in crate::workload) struct Leases;

fn key(id: i64) -> String {
    format!("{PREFIX}{id}")
}

impl Workload for Leases {
    fn name(&self) -> &'static str {
        "etcd-lease"
    }

    fn kinds(&self) -> &'static [&'static str] {
        &["grant", "renew", "revoke", "read"]
    }

    fn operations_per_second(&self) -> f64 {
        120.0
    }

    fn uses_etcd(&self) -> bool {
        true
    }

    fn setup<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(start_recording(client))
    }

    /// A timeout is not a failure of the harness: the `expiry` check reports the keys that remain.
    fn finish<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let deadline = Instant::now() + EXPIRY_TIMEOUT;
            while Instant::now() < deadline {
                match list(client, PREFIX).await {
                    Ok(response) if response.kvs.is_empty() => break,
                    Ok(_) => {}
                    Err(_) => client.move_on(),
                }
                tokio::time::sleep(POLL).await;
            }
            Ok(())
        })
    }

    fn script(&self, seat: Seat) -> Box<dyn Script> {
        Box::new(LeaseScript {
            rng: seat.rng(),
            base: seat.client.cast_signed() * 1_000_000,
            granted: 0,
        })
    }

    fn effect(&self, _f: &str, asked: &Value, _answer: &Value) -> Option<Effect> {
        Some(Effect::put(&key(asked.as_i64()?), asked))
    }

    fn readings(&self, _f: &str, _asked: &Value, answer: &Value) -> Option<Readings> {
        let pairs: Value = answer.as_array()?.iter().map(|key| json!({"key": key})).collect();
        Some(vec![(Query::KvList(PREFIX.to_owned()), pairs)])
    }

    fn judge(&self, evidence: &Evidence<'_>) -> anyhow::Result<Vec<Verdict>> {
        let lifetimes = lifetimes(evidence.calls)?;
        let has_clock_faults = evidence.faults.iter().any(|fault| fault.nemesis == "clock");
        let mut verdicts = vec![stays_deleted(&lifetimes), expiry(&lifetimes, evidence.finals)];
        // Leases expire in log time, which a clock fault separates from real time.
        if !has_clock_faults {
            verdicts.push(ttl(&lifetimes));
        }
        Ok(verdicts)
    }
}

/// The argument of each write is a lease ID. No ID is granted twice.
struct LeaseScript {
    rng: ChaCha8Rng,
    /// This client's IDs start after this number.
    base: i64,
    granted: i64,
}

impl Script for LeaseScript {
    fn next(&mut self) -> Demand {
        let odds: u32 = self.rng.random_range(0..100);
        if self.granted == 0 || odds < 8 {
            self.granted += 1;
            return Demand::write("grant", json!(self.base + self.granted));
        }
        let newest = self.base + self.granted;
        match odds {
            0..11 => Demand::write("revoke", json!(newest)),
            11..40 => Demand::write("renew", json!(newest)),
            // The renewal of an older lease races with its expiry.
            40..45 => {
                let age: i64 = self.rng.random_range(0..self.granted.min(4));
                Demand::write("renew", json!(newest - age))
            }
            _ => Demand::read("read", Value::Null),
        }
    }

    fn invoke<'a>(
        &'a self,
        client: &'a mut Client,
        demand: &'a Demand,
        _command: Uuid,
    ) -> BoxFuture<'a, Answer> {
        answer(send(client, demand))
    }

    fn learn(&mut self, _demand: &Demand, _answer: &Answer) {}
}

async fn send(client: &mut Client, demand: &Demand) -> Result<Answer, Answer> {
    if !demand.writes {
        let response = list(client, PREFIX).await?;
        let keys: Vec<String> = response.kvs.iter().map(|pair| text(&pair.key)).collect();
        return Ok(Answer::ok(json!(keys), revision(response.header.as_ref())));
    }
    let id: i64 = asked(demand);
    match demand.f {
        "grant" => {
            let mut request = put_request(&key(id), &id.to_string());
            request.lease = grant(client, id).await?;
            put(client, request).await
        }
        "renew" => renew(client, id).await,
        _ => {
            client.etcd(LEASE_REVOKE, LeaseRequest { id }, true).await?;
            Ok(Answer::ok(Value::Null, None))
        }
    }
}

/// What clients observed of a lease whose grant was acknowledged. Each observation is a time with its call.
#[derive(Default)]
struct Lifetime {
    granted_ns: TimeNs,
    /// When the grant and each successful renewal were sent.
    renewed: Vec<(TimeNs, u64)>,
    /// When each request was sent that found the lease or its key.
    present: Vec<(TimeNs, u64)>,
    /// When each response arrived that showed the lease or its key to be deleted.
    absent: Vec<(TimeNs, u64)>,
    /// When each revocation was sent that may have taken effect.
    revoked_ns: Vec<TimeNs>,
}

/// The lifetimes by key. It omits the grants with an unknown outcome, whose keys may appear at any time.
fn lifetimes(calls: &[Call]) -> anyhow::Result<BTreeMap<String, Lifetime>> {
    let mut lifetimes: BTreeMap<String, Lifetime> = BTreeMap::new();
    // Calls are in the order of invocation, so a grant precedes all other calls for its lease.
    for call in calls {
        let (sent_ns, ended_ns) = span(call);
        let is_ok = call.outcome() == Outcome::Ok;
        if call.invoke.f == "read" {
            let Some(keys) = call.answer::<BTreeSet<String>>()? else {
                continue;
            };
            for (key, lifetime) in &mut lifetimes {
                if keys.contains(key) {
                    lifetime.present.push((sent_ns, call.id));
                } else if lifetime.granted_ns < sent_ns {
                    lifetime.absent.push((ended_ns, call.id));
                }
            }
            continue;
        }
        let key = key(call.demand()?);
        if call.invoke.f == "grant" && is_ok {
            let lifetime = Lifetime {
                granted_ns: ended_ns,
                renewed: vec![(sent_ns, call.id)],
                ..Lifetime::default()
            };
            lifetimes.insert(key, lifetime);
            continue;
        }
        let Some(lifetime) = lifetimes.get_mut(&key) else {
            continue;
        };
        if call.invoke.f == "revoke" && call.outcome() != Outcome::Fail {
            lifetime.revoked_ns.push(sent_ns);
        }
        if call.invoke.f == "renew" && call.answer::<i64>()?.is_some_and(|ttl| ttl > 0) {
            lifetime.renewed.push((sent_ns, call.id));
            lifetime.present.push((sent_ns, call.id));
        } else if is_ok {
            // A revocation, or a renewal that reported a TTL of 0.
            lifetime.absent.push((ended_ns, call.id));
        }
    }
    Ok(lifetimes)
}

/// Unless it is revoked, a lease lasts for its TTL after its last acknowledged renewal was sent.
fn ttl(lifetimes: &BTreeMap<String, Lifetime>) -> Verdict {
    let mut renewals = Vec::new();
    let mut expiries = Vec::new();
    for (key, lifetime) in lifetimes {
        for &(invoked_ns, call) in &lifetime.renewed {
            renewals.push(Renewal {
                call,
                lease: key.clone(),
                invoked_ns,
            });
        }
        if let Some(&(told_ns, call)) = lifetime.absent.iter().min()
            && lifetime.revoked_ns.iter().all(|sent_ns| *sent_ns > told_ns)
        {
            expiries.push(Expiry {
                call,
                lease: key.clone(),
                told_ns,
            });
        }
    }
    let mut findings = lease::ttl(&renewals, &expiries, TTL_S * 1_000_000_000, SLACK_NS);
    // Frequent elections can postpone every expiry until the clients have stopped.
    findings.judged += renewals.len();
    findings.verdict("ttl")
}

/// After one response has shown that a lease has ended, no later request finds the lease or its key.
fn stays_deleted(lifetimes: &BTreeMap<String, Lifetime>) -> Verdict {
    let mut judgement = Judgement::new();
    for (key, lifetime) in lifetimes {
        let Some(&(absent_ns, earlier)) = lifetime.absent.iter().min() else {
            continue;
        };
        judgement.count();
        if let Some(&(_, later)) = lifetime.present.iter().find(|(sent_ns, _)| *sent_ns > absent_ns) {
            let what =
                format!("call {later} found {key} after call {earlier} showed that its lease had ended");
            judgement.wrong("reappeared", &[earlier, later], what);
        }
    }
    judgement.findings("leases that ended").verdict("stays-deleted")
}

/// All leases are abandoned when the clients stop, so the final state has none of their keys.
fn expiry(lifetimes: &BTreeMap<String, Lifetime>, finals: &Finals) -> Verdict {
    let mut judgement = Judgement::new();
    if let Some(pairs) = finals.nodes.first().and_then(|node| node.reads.get(PAIRS)) {
        for key in lifetimes.keys() {
            judgement.count();
            if pairs
                .iter()
                .any(|pair| pair["key"].as_str() == Some(key.as_str()))
            {
                judgement.wrong("never-expired", &[], format!("{key} still exists at the end"));
            }
        }
    }
    judgement.findings("leases").verdict("expiry")
}
