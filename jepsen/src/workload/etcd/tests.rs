//! Handwritten histories for the checkers of leases and locks.

use super::{Leases, Locks};
use crate::final_state::{Finals, Node, PAIRS};
use crate::history::{Call, Complete, Invoke, Outcome};
use crate::verdict::Finding;
use crate::workload::{Evidence, Workload};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

const NONE: [&str; 0] = [];

/// A successful call that takes one millisecond.
fn call(at_ms: u64, f: &str, asked: Value, answer: Value) -> Call {
    Call {
        id: at_ms,
        invoke: Invoke {
            time_ns: at_ms * 1_000_000,
            process: 0,
            node: 1,
            f: f.to_owned(),
            value: asked,
            command: None,
        },
        complete: Some(Complete {
            time_ns: (at_ms + 1) * 1_000_000,
            process: 0,
            outcome: Outcome::Ok,
            value: answer,
            revision: Some(at_ms),
            error: None,
        }),
    }
}

/// The checks that fail, given the keys of the final state.
fn failures(workload: &dyn Workload, calls: &[Call], keys: &[&str]) -> Vec<String> {
    let pairs: Vec<Value> = keys.iter().map(|key| json!({"key": key})).collect();
    let node = Node {
        id: 1,
        revision: 0,
        hash: String::new(),
        status: Value::Null,
        reads: BTreeMap::from([(PAIRS.to_owned(), pairs)]),
        journal_begins: 0,
        journal: Vec::new(),
    };
    let finals = Finals { nodes: vec![node] };
    let evidence = Evidence {
        calls,
        finals: &finals,
        faults: &[],
        dir: Path::new(""),
    };
    let verdicts = workload.judge(&evidence).expect("a readable history");
    let failed = verdicts
        .into_iter()
        .filter(|verdict| verdict.finding == Finding::Fail);
    failed.map(|verdict| verdict.check).collect()
}

fn grant() -> Call {
    call(0, "grant", json!(1), Value::Null)
}

fn renew(at_ms: u64, ttl: i64) -> Call {
    call(at_ms, "renew", json!(1), json!(ttl))
}

fn revoke(at_ms: u64) -> Call {
    call(at_ms, "revoke", json!(1), Value::Null)
}

fn read(at_ms: u64, keys: &[&str]) -> Call {
    call(at_ms, "read", Value::Null, json!(keys))
}

fn unknown(mut call: Call) -> Call {
    call.complete = None;
    call
}

#[test]
fn a_lease_lasts_for_its_ttl_unless_it_is_revoked() {
    let check = |calls: &[Call]| failures(&Leases, calls, &[]);
    assert_eq!(check(&[grant(), renew(1000, 2), read(3000, &[])]), NONE);
    assert_eq!(check(&[grant(), renew(1000, 2), read(2500, &[])]), ["ttl"]);
    assert_eq!(check(&[grant(), renew(1000, 0)]), ["ttl"]);
    assert_eq!(check(&[grant(), unknown(renew(1000, 2)), read(2500, &[])]), NONE);
    assert_eq!(check(&[grant(), unknown(revoke(100)), read(200, &[])]), NONE);
    assert_eq!(check(&[grant(), read(100, &[]), unknown(revoke(200))]), ["ttl"]);
    assert_eq!(
        check(&[unknown(grant()), read(100, &[]), read(200, &["lease/1"])]),
        NONE
    );
}

#[test]
fn a_lease_that_has_ended_does_not_reappear() {
    for end in [revoke(3000), renew(3000, 0), read(3000, &[])] {
        for sighting in [read(4000, &["lease/1"]), renew(4000, 2)] {
            let calls = [grant(), end.clone(), sighting];
            assert_eq!(failures(&Leases, &calls, &[]), ["stays-deleted"]);
        }
    }
    let calls = [grant(), unknown(revoke(100)), read(200, &["lease/1"])];
    assert_eq!(failures(&Leases, &calls, &[]), NONE);
}

#[test]
fn an_abandoned_lease_expires() {
    assert_eq!(failures(&Leases, &[grant()], &["other"]), NONE);
    assert_eq!(failures(&Leases, &[grant()], &["lease/1"]), ["expiry"]);
}

#[test]
fn a_lock_has_one_holder() {
    let arguments = |token: u64| json!({"lock": 0, "holder": token, "token": token});
    let acquire = |at_ms: u64, ahead: u64| {
        let answer = json!({"key": "lock-0/1", "lease": 1, "ahead": ahead});
        call(at_ms, "acquire", arguments(0), answer)
    };
    let write = |at_ms: u64, token: u64| call(at_ms, "write", arguments(token), Value::Null);
    let check = |calls: &[Call]| failures(&Locks, calls, &[]);
    assert_eq!(
        check(&[acquire(10, 0), write(20, 10), acquire(30, 0), write(40, 30)]),
        NONE
    );
    assert_eq!(check(&[acquire(10, 0), acquire(30, 1)]), ["exclusion"]);
    assert_eq!(check(&[write(40, 30), write(50, 10)]), ["fencing"]);
}
