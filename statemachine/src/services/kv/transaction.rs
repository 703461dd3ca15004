//! Transactions with etcd's semantics: they nest, and they read, compare and delete ranges. All revisions are etcd revisions.
//!
//! As in etcd, all comparisons see the state before the transaction, even in nested transactions. Operations see the
//! effects of earlier ones.

use super::command::check_put;
use super::ranges::{self, Budget, Entry, KeyRange, Listing, Query};
use super::refusal::{Refusal, refuse};
use super::types::{DELETE_KEYS_MAX, Key, LeaseId, Relation, Reply};
use super::versions::{self, Timeline};
use super::{Event, event, leases, query};
use crate::access::{Kind, Objects, Verb};
use crate::core::{Accepted, Context, Decision, Fault, Stop, Txn, View};
use serde::{Deserialize, Serialize};

/// What a transaction that writes may read. Every node does the work while it applies the log, and stores the reply.
const WRITE_BUDGET: Budget = Budget {
    keys: 100_000,
    bytes: 8 << 20,
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    pub conditions: Vec<Condition>,
    pub then: Vec<Operation>,
    pub otherwise: Vec<Operation>,
}

/// A comparison that must hold for every key in a range. An empty range counts as one key whose numbers are 0, and
/// whose value fails every comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    pub keys: KeyRange,
    pub relation: Relation,
    pub operand: Operand,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    Version(i64),
    Created(i64),
    Modified(i64),
    Value(#[serde(with = "crate::core::bytes_field")] Vec<u8>),
    Lease(i64),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    Put(Put),
    Delete { keys: KeyRange, returns_previous: bool },
    Range(Query),
    Nested(Transaction),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    pub key: Key,
    #[serde(with = "crate::core::bytes_field")]
    pub value: Vec<u8>,
    pub lease: Option<LeaseId>,
    pub keeps_value: bool,
    pub keeps_lease: bool,
    pub returns_previous: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The store's revision after the transaction.
    pub revision: u64,
    pub succeeded: bool,
    /// The result of each operation, with the store's revision after it.
    pub results: Vec<(u64, OperationResult)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationResult {
    Put { previous: Option<Entry> },
    Delete { count: u64, previous: Vec<Entry> },
    Range(Listing),
    Nested(Response),
}

impl Put {
    fn reads(&self) -> bool {
        self.keeps_value || self.keeps_lease || self.returns_previous
    }
}

impl Operation {
    /// The key, if the operation has exactly one.
    pub(super) fn key(&self) -> Option<&Key> {
        match self {
            Operation::Put(Put { key, .. })
            | Operation::Delete {
                keys: KeyRange::One(key),
                ..
            }
            | Operation::Range(Query {
                keys: KeyRange::One(key),
                ..
            }) => Some(key),
            _ => None,
        }
    }
}

impl Transaction {
    pub fn of(operation: Operation) -> Self {
        Transaction {
            then: vec![operation],
            ..Transaction::default()
        }
    }

    fn branch(&self, succeeded: bool) -> &[Operation] {
        if succeeded { &self.then } else { &self.otherwise }
    }

    fn any(&self, matches: fn(&Operation) -> bool) -> bool {
        self.then
            .iter()
            .chain(&self.otherwise)
            .any(|operation| match operation {
                Operation::Nested(nested) => nested.any(matches),
                _ => matches(operation),
            })
    }

    pub(super) fn has_puts(&self) -> bool {
        self.any(|operation| matches!(operation, Operation::Put(_)))
    }

    pub fn is_read_only(&self) -> bool {
        !self.any(|operation| !matches!(operation, Operation::Range(_)))
    }

    /// The response to plain puts depends only on the revision offset, which changes at restores and imports.
    pub(super) fn is_blind(&self) -> bool {
        let is_plain = |operation: &Operation| matches!(operation, Operation::Put(put) if !put.reads() && put.lease.is_none());
        self.conditions.is_empty() && !self.then.is_empty() && self.then.iter().all(is_plain)
    }

    /// Calls `need` with each permission that either branch requires.
    pub fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        for condition in &self.conditions {
            need(Verb::Read, Kind::Kv, condition.keys.objects());
        }
        if self.conditions.is_empty() && self.then.is_empty() {
            need(Verb::Read, Kind::Kv, Objects::Some);
        }
        for operation in self.then.iter().chain(&self.otherwise) {
            let (objects, reads, writes) = match operation {
                Operation::Put(put) => (Objects::One(&put.key.0), put.returns_previous, true),
                Operation::Delete {
                    keys,
                    returns_previous,
                } => (keys.objects(), *returns_previous, true),
                Operation::Range(query) => (query.keys.objects(), true, false),
                Operation::Nested(nested) => {
                    nested.needs(need);
                    continue;
                }
            };
            if reads {
                need(Verb::Read, Kind::Kv, objects);
            }
            if writes {
                need(Verb::Write, Kind::Kv, objects);
            }
        }
    }
}

impl Condition {
    fn holds_for(&self, entry: &Entry) -> bool {
        let number = |stored: u64, operand: &i64| stored.cast_signed().cmp(operand);
        self.relation.holds(match &self.operand {
            Operand::Version(version) => number(entry.version, version),
            Operand::Created(revision) => number(entry.created, revision),
            Operand::Modified(revision) => number(entry.modified, revision),
            Operand::Lease(id) => number(entry.lease.map_or(0, |lease| lease.0), id),
            Operand::Value(value) => entry.value.cmp(value),
        })
    }
}

pub(super) fn decide(
    view: &dyn View,
    ctx: &Context,
    transaction: &Transaction,
) -> Decision<Event, Refusal, Reply> {
    let mut execution = Execution::new(view, Some(ctx), WRITE_BUDGET)?;
    let response = execution.run(transaction)?;
    Ok(Accepted {
        events: execution.events,
        reply: Some(Reply::Transacted(response)),
    })
}

/// Runs a transaction that [is read-only](Transaction::is_read_only), without the log.
pub fn read(view: &dyn View, transaction: &Transaction, budget: Budget) -> Result<Response, Stop<Refusal>> {
    Execution::new(view, None, budget)?.run(transaction)
}

/// The branches that run, in the order in which the transactions are reached.
type Path = std::vec::IntoIter<bool>;

struct Execution<'a> {
    before: &'a dyn View,
    /// `None` outside the log.
    ctx: Option<&'a Context>,
    timeline: Timeline,
    budget: Budget,
    events: Vec<Event>,
    /// The state after the first `applied` events. Most transactions never read what they write, so it is updated on demand.
    overlay: Txn<'a>,
    applied: usize,
    deleted: usize,
}

impl<'a> Execution<'a> {
    fn new(view: &'a dyn View, ctx: Option<&'a Context>, budget: Budget) -> Result<Self, Fault> {
        Ok(Execution {
            before: view,
            ctx,
            timeline: versions::timeline(view)?,
            budget,
            events: Vec::new(),
            overlay: Txn::new(view),
            applied: 0,
            deleted: 0,
        })
    }

    fn run(&mut self, transaction: &Transaction) -> Result<Response, Stop<Refusal>> {
        let mut path = Vec::new();
        self.choose(transaction, &mut path)?;
        self.execute(transaction, &mut path.into_iter())
    }

    /// Evaluates the conditions, and checks the puts of the chosen branches.
    fn choose(&mut self, transaction: &Transaction, path: &mut Vec<bool>) -> Result<(), Stop<Refusal>> {
        let mut succeeded = true;
        for condition in &transaction.conditions {
            succeeded = succeeded && self.holds(condition)?;
        }
        path.push(succeeded);
        for operation in transaction.branch(succeeded) {
            match operation {
                Operation::Put(put) => self.check(put)?,
                Operation::Nested(nested) => self.choose(nested, path)?,
                Operation::Delete { .. } | Operation::Range(_) => {}
            }
        }
        Ok(())
    }

    fn holds(&mut self, condition: &Condition) -> Result<bool, Stop<Refusal>> {
        let mut holds = None;
        ranges::try_visit(self.before, &condition.keys, None, |cursor| {
            self.budget.spend(1, 0)?;
            let (key, pair) = cursor.read(self.before)?;
            holds = Some(holds != Some(false) && condition.holds_for(&Entry::new(&self.timeline, key, pair)));
            Ok(())
        })?;
        Ok(holds.unwrap_or_else(|| {
            !matches!(condition.operand, Operand::Value(_)) && condition.holds_for(&Entry::default())
        }))
    }

    fn check(&self, put: &Put) -> Result<(), Stop<Refusal>> {
        check_put(self.before, &put.key, &put.value)?;
        if (put.keeps_value || put.keeps_lease) && query::get(self.before, &put.key)?.is_none() {
            return refuse(Refusal::KeyNotFound { key: put.key.clone() });
        }
        put.lease
            .map_or(Ok(()), |lease| leases::check_attach(self.before, lease, &put.key))
    }

    fn revision(&self) -> u64 {
        match self.ctx {
            Some(ctx) if !self.events.is_empty() => self.timeline.to_etcd(ctx.revision),
            _ => self.timeline.revision(),
        }
    }

    fn catch_up(&mut self) -> Result<(), Fault> {
        for event in &self.events[self.applied..] {
            let ctx = self
                .ctx
                .ok_or_else(|| Fault::invariant("a read-only transaction writes"))?;
            event::evolve(&mut self.overlay, ctx, event)?;
        }
        self.applied = self.events.len();
        Ok(())
    }

    fn execute(&mut self, transaction: &Transaction, path: &mut Path) -> Result<Response, Stop<Refusal>> {
        let succeeded = path.next().expect("`choose` visits the same transactions");
        let mut results = Vec::new();
        for operation in transaction.branch(succeeded) {
            let result = match operation {
                Operation::Put(put) => self.put(put)?,
                Operation::Delete {
                    keys,
                    returns_previous,
                } => self.delete(keys, *returns_previous)?,
                Operation::Range(query) => OperationResult::Range(self.range(query)?),
                Operation::Nested(nested) => OperationResult::Nested(self.execute(nested, path)?),
            };
            results.push((self.revision(), result));
        }
        Ok(Response {
            revision: self.revision(),
            succeeded,
            results,
        })
    }

    fn range(&mut self, query: &Query) -> Result<Listing, Stop<Refusal>> {
        if query.revision > 0 {
            return ranges::read(self.before, &self.timeline, query, &mut self.budget);
        }
        self.catch_up()?;
        ranges::read(&self.overlay, &self.timeline, query, &mut self.budget)
    }

    fn put(&mut self, put: &Put) -> Result<OperationResult, Stop<Refusal>> {
        let mut previous = None;
        if put.reads() {
            previous = self
                .range(&Query::of(KeyRange::One(put.key.clone())))?
                .entries
                .pop();
        }
        let (mut value, mut lease) = (&put.value, put.lease);
        if put.keeps_value || put.keeps_lease {
            let Some(previous) = &previous else {
                return refuse(Refusal::KeyNotFound { key: put.key.clone() });
            };
            if put.keeps_value {
                value = &previous.value;
            }
            if put.keeps_lease {
                lease = previous.lease;
            }
        }
        self.events
            .push(Event::put(put.key.clone(), value.clone(), lease));
        Ok(OperationResult::Put {
            previous: previous.filter(|_| put.returns_previous),
        })
    }

    fn delete(&mut self, keys: &KeyRange, returns_previous: bool) -> Result<OperationResult, Stop<Refusal>> {
        self.catch_up()?;
        let deleted_before = self.deleted;
        let mut previous = Vec::new();
        ranges::try_visit(&self.overlay, keys, None, |cursor| {
            self.deleted += 1;
            if self.deleted > DELETE_KEYS_MAX {
                return refuse(Refusal::DeleteTooWide { max: DELETE_KEYS_MAX });
            }
            self.events.push(Event::Deleted {
                key: cursor.key.clone(),
            });
            if returns_previous {
                let (key, pair) = cursor.read(&self.overlay)?;
                self.budget.spend(0, key.0.len() + pair.value.len())?;
                previous.push(Entry::new(&self.timeline, key, pair));
            }
            Ok(())
        })?;
        Ok(OperationResult::Delete {
            count: (self.deleted - deleted_before) as u64,
            previous,
        })
    }
}
