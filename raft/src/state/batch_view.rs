//! The state as a batch will leave it: rows are read from the previous state once, and changes cover them until the
//! batch is written.

use super::database::Change;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use onward_statemachine::{
    Changes, Fault, Order, Revision, Txn, ValueVisitor, View, Visit, prefetch, replica_hash, system,
};
use std::cell::{Cell, OnceCell, RefCell};

/// About how many bytes of values are cached; further values are read again.
const KEPT_BYTES_MAX: usize = 8 << 20;
/// How many rows are read together: as many as RocksDB takes at a time (`MultiGetContext::MAX_BATCH_SIZE`). Their
/// values are in memory at once.
const TOGETHER: usize = 32;

/// Changes on top of a view that stays the same meanwhile.
pub(crate) struct BatchView<'a> {
    view: &'a dyn View,
    rows: RefCell<Rows>,
    /// The revision of `view`, once it was needed.
    revision: Cell<Option<Revision>>,
    /// The changes in order, from the first scan on. Most batches are never scanned, and keeping the order takes a
    /// fifth of the time of applying.
    ordered: OnceCell<Txn<'a>>,
}

/// A row that was read or changed.
enum Row {
    Read(Option<Vec<u8>>),
    Changed(Option<Vec<u8>>),
}

#[derive(Default)]
struct Rows {
    /// In the order of access.
    by_key: IndexMap<Vec<u8>, Row, RandomState>,
    /// The size of all cached values, including those that were changed since.
    read_bytes: usize,
}

impl Rows {
    fn get(&self, key: &[u8]) -> Option<&Option<Vec<u8>>> {
        let (Row::Read(value) | Row::Changed(value)) = self.by_key.get(key)?;
        Some(value)
    }

    fn keep(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let length = value.as_ref().map_or(0, Vec::len);
        if self.read_bytes + length <= KEPT_BYTES_MAX {
            self.read_bytes += length;
            self.by_key.insert(key, Row::Read(value));
        }
    }

    fn take_changed(&mut self) -> impl Iterator<Item = Change> {
        let changed = self
            .by_key
            .extract_if(.., |_, row| matches!(row, Row::Changed(_)));
        changed.map(|(key, Row::Read(value) | Row::Changed(value))| (key, value))
    }
}

impl<'a> BatchView<'a> {
    /// Reads the rows of `keys` together, before they are needed.
    pub(crate) fn ahead(view: &'a dyn View, mut keys: Vec<Vec<u8>>) -> Result<Self, Fault> {
        keys.sort_unstable();
        keys.dedup();
        let mut rows = Rows::default();
        rows.by_key.reserve(keys.len());
        let mut keys = keys.into_iter();
        while keys.len() > 0 {
            let some: Vec<_> = keys.by_ref().take(TOGETHER).collect();
            let values = view.get_many(&some)?;
            for (key, value) in some.into_iter().zip(values) {
                rows.keep(key, value);
            }
        }
        Ok(BatchView {
            view,
            rows: RefCell::new(rows),
            revision: Cell::new(None),
            ordered: OnceCell::new(),
        })
    }

    fn revision(&self) -> Result<Revision, Fault> {
        let revision = match self.revision.get() {
            Some(known) => known,
            None => system::clock(self.view)?.revision,
        };
        self.revision.set(Some(revision));
        Ok(revision)
    }

    /// Adds the changes of one entry.
    pub(crate) fn merge(&mut self, changes: Changes) {
        let rows = self.rows.get_mut();
        let Some(ordered) = self.ordered.get_mut() else {
            let changed = changes.into_iter().map(|(key, value)| (key, Row::Changed(value)));
            rows.by_key.extend(changed);
            return;
        };
        for key in changes.keys() {
            rows.by_key.swap_remove(key);
        }
        ordered.merge(changes);
    }

    /// The changes of all entries, each row once.
    pub(crate) fn into_changes(self) -> Vec<Change> {
        match self.ordered.into_inner() {
            Some(ordered) => ordered.into_changes().into_iter().collect(),
            None => self.rows.into_inner().take_changed().collect(),
        }
    }
}

impl View for BatchView<'_> {
    fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
        let rows = self.rows.borrow();
        let changed = || self.ordered.get().and_then(|ordered| ordered.change(key));
        if let Some(value) = rows.get(key).or_else(changed) {
            if let Some(value) = value {
                found(value);
            }
            return Ok(());
        }
        drop(rows);
        if let Some(revision) = prefetch::written_at(key)
            && revision > self.revision()?
        {
            return Ok(());
        }
        if !replica_hash::is_summed(key) {
            return self.view.find(key, found);
        }
        let value = self.view.get(key)?;
        if let Some(value) = &value {
            found(value);
        }
        self.rows.borrow_mut().keep(key.to_vec(), value);
        Ok(())
    }

    fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
        let ordered = self.ordered.get_or_init(|| {
            let mut ordered = Txn::new(self.view);
            ordered.merge(self.rows.borrow_mut().take_changed().collect());
            ordered
        });
        ordered.scan(from, to, order, visit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::rows;
    use onward_statemachine::{MemoryStore, keys};
    use proptest::prelude::*;

    fn key(last: u8) -> Vec<u8> {
        vec![keys::KV, last]
    }

    fn all(view: &dyn View) -> Vec<(Vec<u8>, Vec<u8>)> {
        rows(view, &[], &[], Order::Ascending, usize::MAX)
    }

    proptest! {
        /// After each entry the batch reads like a store with its changes, and writing it gives that store. It makes
        /// no difference whether and when the batch is scanned.
        #[test]
        fn reads_as_if_its_changes_had_landed(
            before in prop::collection::btree_map(0_u8..12, any::<u8>(), 0..8),
            entries in prop::collection::vec(prop::collection::btree_map(0_u8..12, any::<Option<u8>>(), 0..5), 0..8),
            scanned_after in 0_usize..12,
        ) {
            let mut store = MemoryStore::default();
            store.write(before.iter().map(|(last, value)| (key(*last), Some(vec![*value]))).collect());
            let mut landed = store.clone();
            let mut draft = BatchView::ahead(&store, vec![key(3), key(1), key(3)]).expect("memory never fails");
            for (place, entry) in entries.iter().enumerate() {
                let changes: Changes = entry.iter().map(|(last, value)| (key(*last), value.map(|value| vec![value]))).collect();
                landed.write(changes.clone());
                draft.merge(changes);
                if place == scanned_after {
                    prop_assert_eq!(all(&draft), all(&landed));
                }
                for last in 0..12 {
                    prop_assert_eq!(draft.get(&key(last)), landed.get(&key(last)));
                }
            }
            store.write(draft.into_changes().into_iter().collect());
            prop_assert_eq!(store, landed);
        }
    }
}
