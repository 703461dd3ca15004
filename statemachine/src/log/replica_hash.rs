//! The hash of the state that replicas agree on, updated incrementally: its cost depends on the changes, not on the
//! size of the state.
//!
//! # What it is
//! Two parts, each a sum modulo 2^128 of the XXH3-128 of rows (the length of the key, the key, the value), so that
//! neither depends on an order or on how entries were cut into batches:
//! - **rows**: of every row that is there, but for the journal, the replies, and what a node keeps for itself. It can be
//!   computed anew from the state at any time ([`StateHash::scan`]), and must then be what was kept.
//! - **history**: of every journal record and every reply ever written since the first mark ([`StateHash::mark`]). Their
//!   rows go again, each in its own time, and stay in this sum.
//!
//! Below feature level [`ALL_TABLES_LEVEL`], the sum omits the tables whose prefix is above [`keys::BASE`], because
//! earlier releases omit them. The entry that raises the level adds their rows.
//!
//! # What it finds
//! Divergence, not forgery. Two states that differ by accident have the same hash with a probability of about 2^-128;
//! a client that chooses values on purpose can construct two that do, and gains nothing, because no access depends on a
//! hash. A row that was damaged outside `evolve` shows when it is written again, or when the rows are scanned.

use crate::core::{Changes, Fault, Order, View};
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};
use twox_hash::XxHash3_128;

/// The level from which on replicas compare hashes ([`crate::log::system::Command::MarkState`]).
pub const FEATURE_LEVEL: u32 = 3;

/// The level from which the hash covers every replicated table.
pub const ALL_TABLES_LEVEL: u32 = 12;

/// The hash of a state, as it is kept with it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHash {
    rows: u128,
    history: Option<u128>,
}

/// The value that replicas compare: 32 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HashValue(pub u128);

impl fmt::Display for HashValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Hashes one row after the other.
struct RowHasher(Vec<u8>);

impl RowHasher {
    /// With room for most rows.
    fn new() -> Self {
        RowHasher(Vec::with_capacity(1 << 10))
    }

    fn row(&mut self, key: &[u8], value: &[u8]) -> u128 {
        self.0.clear();
        self.0.reserve(4 + key.len() + value.len());
        self.0.extend_from_slice(&(key.len() as u32).to_be_bytes());
        self.0.extend_from_slice(key);
        self.0.extend_from_slice(value);
        XxHash3_128::oneshot(&self.0)
    }
}

/// The first key of the tables that are summed only from [`ALL_TABLES_LEVEL`] on.
const LATE_TABLES: &[u8] = &[keys::BASE + 1];

/// Whether a row is part of the state that all nodes keep alike, and stays until it is changed.
pub fn is_summed(key: &[u8]) -> bool {
    !matches!(
        key.first(),
        None | Some(&(keys::JOURNAL | keys::REPLIES | keys::BASE))
    )
}

fn covers_all_tables(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= ALL_TABLES_LEVEL)
}

/// Called with the size of each row that a scan reads. `Break` abandons the scan.
pub type Pace<'a> = &'a mut dyn FnMut(usize) -> ControlFlow<()>;

/// The sum of the rows of the tables with these prefixes; `None` if `pace` abandoned it.
fn sum(view: &dyn View, prefixes: RangeInclusive<u8>, pace: Pace<'_>) -> Result<Option<u128>, Fault> {
    let mut hasher = RowHasher::new();
    let mut rows = 0_u128;
    // Table by table, so that the journal and the base are not read at all.
    for prefix in prefixes.filter(|prefix| is_summed(&[*prefix])) {
        let end = Vec::from_iter(prefix.checked_add(1));
        let mut flow = ControlFlow::Continue(());
        view.scan(&[prefix], &end, Order::Ascending, &mut |key, value| {
            rows = rows.wrapping_add(hasher.row(key, value));
            flow = pace(key.len() + value.len());
            flow
        })?;
        if flow.is_break() {
            return Ok(None);
        }
    }
    Ok(Some(rows))
}

fn unpaced(_bytes: usize) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

/// Whether a row belongs to the history: each entry writes its own, once.
fn is_history(key: &[u8]) -> bool {
    matches!(key.first(), Some(&(keys::JOURNAL | keys::REPLIES)))
}

impl StateHash {
    /// Computes the sum of the rows anew, from all of them. There is no history in it.
    pub fn scan(view: &dyn View) -> Result<Self, Fault> {
        Ok(Self::scan_paced(view, &mut unpaced)?.unwrap_or_default())
    }

    /// Like [`StateHash::scan`], at a speed that the caller controls. Returns `None` if `pace` abandoned the scan.
    pub fn scan_paced(view: &dyn View, pace: Pace<'_>) -> Result<Option<Self>, Fault> {
        let last = if covers_all_tables(view)? {
            u8::MAX
        } else {
            keys::BASE
        };
        let rows = sum(view, 0..=last, pace)?;
        Ok(rows.map(|rows| StateHash { rows, history: None }))
    }

    /// Whether both are of the same rows, whatever their histories.
    pub fn has_rows_of(&self, scanned: &StateHash) -> bool {
        self.rows == scanned.rows
    }

    /// Updates the hash with one entry's changes to the state `before`.
    pub fn take(&mut self, before: &dyn View, changes: &Changes) -> Result<(), Fault> {
        let is_late = |key: &[u8]| key >= LATE_TABLES;
        let reaches_level =
            system::gate_in(changes)?.is_some_and(|gate| gate.feature_level >= ALL_TABLES_LEVEL);
        if reaches_level && !covers_all_tables(before)? {
            let late = sum(before, LATE_TABLES[0]..=u8::MAX, &mut unpaced)?;
            self.rows = self.rows.wrapping_add(late.unwrap_or_default());
        }
        // Most entries write none of the late tables, and need not read the level.
        let has_late = changes.last_key_value().is_some_and(|(key, _)| is_late(key));
        let omits_late = has_late && !reaches_level && !covers_all_tables(before)?;
        let mut hasher = RowHasher::new();
        for (key, change) in changes {
            if omits_late && is_late(key) {
                continue;
            }
            if is_summed(key) {
                let mut is_same = false;
                before.find(key, &mut |old| {
                    is_same = change.as_deref() == Some(old);
                    if !is_same {
                        self.rows = self.rows.wrapping_sub(hasher.row(key, old));
                    }
                })?;
                if let (false, Some(value)) = (is_same, change) {
                    self.rows = self.rows.wrapping_add(hasher.row(key, value));
                }
            } else if let (Some(history), Some(value)) = (&mut self.history, change)
                && is_history(key)
            {
                *history = history.wrapping_add(hasher.row(key, value));
            }
        }
        Ok(())
    }

    /// The value as of the last entry that was taken in.
    pub fn value(&self) -> HashValue {
        let mut both = [0; 32];
        let (rows, history) = both.split_at_mut(16);
        rows.copy_from_slice(&self.rows.to_be_bytes());
        history.copy_from_slice(&self.history.unwrap_or(0).to_be_bytes());
        HashValue(XxHash3_128::oneshot(&both))
    }

    /// The value as of a mark, which is the last entry that was taken in. The first mark begins the history, at the same
    /// revision on every node.
    pub fn mark(&mut self) -> HashValue {
        self.history.get_or_insert(0);
        self.value()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::MemoryStore;
    use proptest::prelude::*;

    fn changes(rows: &[(Vec<u8>, Option<Vec<u8>>)]) -> Changes {
        rows.iter().cloned().collect()
    }

    proptest! {
        /// After any changes, however they are split, the sum equals that of the remaining rows.
        #[test]
        fn kept_is_what_a_scan_finds(
            written in prop::collection::vec((prop::collection::vec(2_u8..8, 1..3), any::<Option<[u8; 2]>>()), 0..40),
            cut in 1_usize..7,
        ) {
            let written: Vec<_> = written
                .into_iter()
                .map(|(key, value)| (key, value.map(|value| value.to_vec())))
                .collect();
            let mut store = MemoryStore::default();
            let mut kept = StateHash::default();
            for batch in written.chunks(cut) {
                let batch = changes(batch);
                kept.take(&store, &batch).expect("memory never fails");
                store.write(batch);
            }
            prop_assert_eq!(kept, StateHash::scan(&store).expect("memory never fails"));
        }
    }

    /// A store and its running hash.
    #[derive(Default)]
    struct Replica {
        store: MemoryStore,
        hash: StateHash,
    }

    impl Replica {
        /// Writes the rows as one entry, and returns whether the hash changed.
        fn write(&mut self, rows: &[(Vec<u8>, Option<Vec<u8>>)]) -> bool {
            let before = self.hash;
            self.hash
                .take(&self.store, &changes(rows))
                .expect("memory never fails");
            self.store.write(changes(rows));
            assert_eq!(Ok(self.hash), StateHash::scan(&self.store));
            self.hash != before
        }
    }

    fn level(feature_level: u32) -> (Vec<u8>, Option<Vec<u8>>) {
        let gate = system::Gate {
            feature_level,
            ..system::Gate::default()
        };
        (system::GATE_ROW.to_vec(), Some(crate::core::codec::encode(&gate)))
    }

    fn row(prefix: u8, value: u8) -> (Vec<u8>, Option<Vec<u8>>) {
        (vec![prefix, 0xee], Some(vec![value]))
    }

    #[test]
    fn every_table_changes_the_hash() {
        let mut replica = Replica::default();
        replica.write(&[level(system::FEATURE_LEVEL_MAX)]);
        // Every possible prefix, so that a table is covered from the day it is added.
        let omitted = Vec::from_iter((0..=u8::MAX).filter(|prefix| !replica.write(&[row(*prefix, 1)])));
        assert_eq!(omitted, [keys::JOURNAL, keys::REPLIES, keys::BASE]);

        for prefix in [keys::JOURNAL, keys::REPLIES] {
            let before = replica.hash.mark();
            let written = changes(&[row(prefix, 2)]);
            replica
                .hash
                .take(&replica.store, &written)
                .expect("memory never fails");
            assert_ne!(replica.hash.value(), before, "{prefix} is part of the history");
        }
        let mut tables = crate::areas::TABLES.iter().copied().flatten();
        assert!(tables.all(|table| table.prefix() != keys::BASE));
    }

    #[test]
    fn the_late_tables_count_from_the_entry_that_raises_the_level() {
        let mut replica = Replica::default();
        replica.write(&[level(ALL_TABLES_LEVEL - 1)]);
        let unnoticed = [row(keys::SILENCES, 1), row(keys::COMMITS, 1), row(u8::MAX, 1)];
        assert!(!replica.write(&unnoticed), "earlier releases omit these");
        replica.write(&[level(ALL_TABLES_LEVEL), row(keys::COMMITS, 2)]);
        assert!(replica.write(&[row(keys::SILENCES, 2)]));
        // The gate is written again at each compaction and each later raise.
        replica.write(&[level(ALL_TABLES_LEVEL + 1)]);
    }

    #[test]
    fn an_abandoned_scan_has_no_result() {
        let mut replica = Replica::default();
        replica.write(&[row(keys::KV, 1)]);
        let scanned = StateHash::scan_paced(&replica.store, &mut |_| ControlFlow::Break(()));
        assert_eq!(scanned, Ok(None));
    }

    #[test]
    fn a_bit_a_swap_and_a_shift_between_key_and_value_show() {
        let of = |rows: &[(&[u8], &[u8])]| {
            let mut store = MemoryStore::default();
            store.write(
                rows.iter()
                    .map(|(key, value)| (key.to_vec(), Some(value.to_vec())))
                    .collect(),
            );
            StateHash::scan(&store).expect("memory never fails")
        };
        let state = of(&[(b"\x22a", b"1"), (b"\x22b", b"2")]);
        assert_ne!(state, of(&[(b"\x22a", b"1"), (b"\x22b", b"3")]));
        assert_ne!(state, of(&[(b"\x22a", b"2"), (b"\x22b", b"1")]));
        assert_ne!(state, of(&[(b"\x22a", b"1"), (b"\x22", b"b2")]));
        // Rows that each node deletes independently are no part of it.
        let aside: &[u8] = &[keys::REPLIES, 9];
        assert_eq!(state, of(&[(aside, b"x"), (b"\x22a", b"1"), (b"\x22b", b"2")]));
    }

    #[test]
    fn values_are_pinned() {
        let mut store = MemoryStore::default();
        store.write(changes(&[(b"\x22key".to_vec(), Some(b"value".to_vec()))]));
        let mut hash = StateHash::scan(&store).expect("memory never fails");
        assert_eq!(hash.mark().to_string(), "70cdfe5bcb274810d9f13a87f3988937");
    }
}
