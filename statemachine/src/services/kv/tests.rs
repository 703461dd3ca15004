//! The limits that take too much data for a script.

use super::ranges::{KeyRange, Query};
use super::transaction::{Operation, Transaction};
use super::*;
use crate::core::{Actor, Context, MemoryStore, Millis, Revision, Stop, Txn};

/// Returns the refusal, if any.
fn run(txn: &mut Txn<'_>, command: &Command) -> Option<Refusal> {
    let ctx = Context {
        revision: Revision(1),
        now: Millis(1),
        actor: Actor::new("test"),
    };
    match decide(txn, &ctx, command) {
        Ok(accepted) => {
            for event in &accepted.events {
                evolve(txn, &ctx, event).expect("no fault");
            }
            None
        }
        Err(Stop::Refuse(refusal)) => Some(refusal),
        Err(Stop::Fault(fault)) => panic!("{fault}"),
    }
}

fn key(number: usize) -> Key {
    Key(format!("a/{number}").into())
}

fn put_megabytes(txn: &mut Txn<'_>, count: usize) {
    for number in 0..count {
        let put = Command::Put {
            key: key(number),
            value: vec![0; 1 << 20],
            expect: None,
        };
        assert_eq!(run(txn, &put), None);
    }
}

#[test]
fn a_full_lease_accepts_only_its_own_keys() {
    let store = MemoryStore::default();
    let txn = &mut Txn::new(&store);
    let id = LeaseId(1);
    let put = |number| Command::PutLeased {
        key: key(number),
        value: Vec::new(),
        lease: id,
        expect: None,
    };
    run(
        txn,
        &Command::GrantLease {
            id: Some(id),
            ttl_s: 1,
        },
    );
    for number in 0..DELETE_KEYS_MAX {
        assert_eq!(run(txn, &put(number)), None);
    }
    assert_eq!(run(txn, &put(DELETE_KEYS_MAX)), Some(Refusal::LeaseFull { id }));
    assert_eq!(run(txn, &put(0)), None);
}

#[test]
fn a_large_prefix_gets_its_retention_back_after_a_deletion() {
    let store = MemoryStore::default();
    let txn = &mut Txn::new(&store);
    let prefix = Key("a/".into());
    run(
        txn,
        &Command::ShortenRetention {
            prefix: prefix.clone(),
        },
    );
    put_megabytes(txn, 4);
    let restore = Command::RestoreRetention {
        prefix: prefix.clone(),
    };
    assert_eq!(
        run(txn, &restore.clone()),
        Some(Refusal::PrefixTooLarge { prefix })
    );
    run(
        txn,
        &Command::Delete {
            keys: Selection::Key(key(0)),
            expect: None,
        },
    );
    assert_eq!(run(txn, &restore), None);
}

#[test]
fn a_transaction_in_the_log_cannot_return_unlimited_data() {
    let store = MemoryStore::default();
    let txn = &mut Txn::new(&store);
    put_megabytes(txn, 8);
    let read = |keys_only| {
        Command::Transact(Transaction::of(Operation::Range(Query {
            keys_only,
            ..Query::of(KeyRange::prefix(b"a/"))
        })))
    };
    assert_eq!(run(txn, &read(false)), Some(Refusal::ReadTooLarge));
    assert_eq!(run(txn, &read(true)), None);
}
