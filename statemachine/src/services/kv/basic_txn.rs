//! The flat transactions of the HTTP API.

use super::command::{check_key, check_put};
use super::refusal::{Refusal, TxnPart, refuse};
use super::types::*;
use super::{Event, query};
use crate::core::{Accepted, Decision, Fault, Revision, Stop, View};
use std::collections::BTreeMap;

pub(super) fn decide(
    view: &dyn View,
    compares: &[Compare],
    then: &[Op],
    otherwise: &[Op],
) -> Decision<Event, Refusal, Reply> {
    let counts = [
        (TxnPart::Compares, compares.len()),
        (TxnPart::Operations, then.len()),
        (TxnPart::Operations, otherwise.len()),
    ];
    for (what, count) in counts {
        if count > TXN_OPS_MAX {
            return refuse(Refusal::TxnLength { what, count });
        }
    }
    let mut succeeded = true;
    for compare in compares {
        check_key(&compare.key)?;
        succeeded = succeeded && holds(compare, query::get(view, &compare.key)?.as_ref());
    }
    // Both branches are checked, so that a malformed one is found the first time it is sent and not the first time it
    // runs.
    for branch in [then, otherwise] {
        check_branch(view, branch)?;
    }
    let ops = if succeeded { then } else { otherwise };
    let is_read = ops.iter().any(|op| !matches!(op, Op::Put { .. }));
    let mut branch = Branch::new(view);
    let mut results = Vec::with_capacity(ops.len());
    for op in ops {
        results.push(match op {
            Op::Get(key) => OpResult::Got(branch.get(key)?),
            Op::Put { key, value } => {
                branch.events.push(Event::Put {
                    key: key.clone(),
                    value: value.clone(),
                });
                if is_read {
                    branch.pending.insert(key.0.clone(), Some(value.clone()));
                }
                OpResult::Put
            }
            Op::Delete(keys) => OpResult::Deleted(branch.delete(keys)?),
        });
    }
    let reply = Some(Reply::Txn { succeeded, results });
    Ok(Accepted {
        events: branch.events,
        reply,
    })
}

pub(super) fn delete(view: &dyn View, keys: &Selection) -> Decision<Event, Refusal, Reply> {
    let mut branch = Branch::new(view);
    let count = branch.delete(keys)?;
    Ok(Accepted {
        events: branch.events,
        reply: Some(Reply::Deleted { count }),
    })
}

/// A running branch of a transaction, with the writes of its operations so far.
struct Branch<'a> {
    view: &'a dyn View,
    pending: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    events: Vec<Event>,
}

impl<'a> Branch<'a> {
    fn new(view: &'a dyn View) -> Self {
        Branch {
            view,
            pending: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    fn get(&self, key: &Key) -> Result<Option<Pair>, Fault> {
        let stored = query::get(self.view, key)?;
        Ok(match self.pending.get(&key.0) {
            None => stored,
            Some(None) => None,
            // The revision is the one being made; the caller learns it from the outcome and sees 0 here.
            Some(Some(value)) => Some(Pair {
                value: value.clone(),
                created: stored.as_ref().map_or(Revision(0), |pair| pair.created),
                modified: Revision(0),
                version: stored.map_or(0, |pair| pair.version) + 1,
                lease: None,
            }),
        })
    }

    fn delete(&mut self, keys: &Selection) -> Result<u64, Stop<Refusal>> {
        let mut doomed = match keys {
            Selection::Key(key) => {
                check_key(key)?;
                self.get(key)?.map(|_| key.clone()).into_iter().collect()
            }
            Selection::Prefix(prefix) => {
                let mut doomed = query::keys_with_prefix(self.view, prefix, DELETE_KEYS_MAX + 1)?;
                doomed.retain(|key| self.pending.get(&key.0).is_none_or(Option::is_some));
                let put = self
                    .pending
                    .iter()
                    .filter(|(key, value)| key.starts_with(prefix) && value.is_some());
                doomed.extend(put.map(|(key, _)| Key(key.clone())));
                doomed
            }
        };
        doomed.sort();
        doomed.dedup();
        if doomed.len() > DELETE_KEYS_MAX {
            return refuse(Refusal::DeleteTooWide { max: DELETE_KEYS_MAX });
        }
        for key in &doomed {
            self.pending.insert(key.0.clone(), None);
            self.events.push(Event::Deleted { key: key.clone() });
        }
        Ok(doomed.len() as u64)
    }
}

/// Checks each operation. The first invalid one is reported: every release has to refuse alike.
fn check_branch(view: &dyn View, ops: &[Op]) -> Result<(), Stop<Refusal>> {
    let twice = put_twice(ops);
    for (index, op) in ops.iter().enumerate() {
        match op {
            Op::Get(key) | Op::Delete(Selection::Key(key)) => check_key(key)?,
            Op::Delete(Selection::Prefix(_)) => {}
            Op::Put { key, value } => {
                check_put(view, key, value)?;
                if twice.binary_search(&key).is_ok() && puts(&ops[..index]).any(|earlier| earlier == key) {
                    return refuse(Refusal::DuplicateKey { key: key.clone() });
                }
            }
        }
    }
    Ok(())
}

/// The keys that are put more than once, in their order. Sorting is quick where a client sends its keys in order.
fn put_twice(ops: &[Op]) -> Vec<&Key> {
    let mut keys: Vec<&Key> = puts(ops).collect();
    keys.sort_unstable();
    let pairs = keys.windows(2).filter(|pair| pair[0] == pair[1]);
    pairs.map(|pair| pair[0]).collect()
}

fn puts(ops: &[Op]) -> impl Iterator<Item = &Key> {
    ops.iter().filter_map(|op| match op {
        Op::Put { key, .. } => Some(key),
        Op::Get(_) | Op::Delete(_) => None,
    })
}

fn holds(compare: &Compare, pair: Option<&Pair>) -> bool {
    let ordering = match &compare.target {
        Target::Modified(revision) => pair.map_or(Revision(0), |pair| pair.modified).cmp(revision),
        Target::Created(revision) => pair.map_or(Revision(0), |pair| pair.created).cmp(revision),
        Target::Version(version) => pair.map_or(0, |pair| pair.version).cmp(version),
        Target::Value(value) => pair.map(|pair| &pair.value).cmp(&Some(value)),
    };
    compare.relation.holds(ordering)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_first_key_that_is_put_again_is_refused(keys in prop::collection::vec("[a-e]", 0..8)) {
            let keys: Vec<Key> = keys.into_iter().map(|key| Key(key.into())).collect();
            let again = keys.iter().enumerate().find(|(index, key)| keys[..*index].contains(key));
            let put = |key: &Key| Op::Put { key: key.clone(), value: Vec::new() };
            let ops: Vec<Op> = keys.iter().map(put).collect();
            let refused = again.map(|(_, key)| Stop::Refuse(Refusal::DuplicateKey { key: key.clone() }));
            prop_assert_eq!(check_branch(&crate::MemoryStore::default(), &ops).err(), refused);
        }
    }
}
