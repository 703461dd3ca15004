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
//! # What it finds
//! Divergence, not forgery. Two states that differ by accident have the same hash with a probability of about 2^-128;
//! a client that chooses values on purpose can construct two that do, and gains nothing, because no access depends on a
//! hash. A row that changed behind the back of `evolve` shows once it is written
//! again, or once the rows are read anew.

use crate::core::{Changes, Fault, Order, View};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::ControlFlow;
use twox_hash::XxHash3_128;

/// The level from which on replicas compare hashes ([`crate::log::system::Command::MarkState`]).
pub const FEATURE_LEVEL: u32 = 3;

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

/// Keys from here on are not replicated: each node maintains them independently.
const OWN_FROM: u8 = 0x7f;

/// Whether a row is part of the state that all nodes keep alike, and stays until it is changed.
pub fn is_summed(key: &[u8]) -> bool {
    !matches!(
        key.first(),
        None | Some(&(keys::JOURNAL | keys::REPLIES | OWN_FROM..))
    )
}

/// Whether a row belongs to the history: each entry writes its own, once.
fn is_history(key: &[u8]) -> bool {
    matches!(key.first(), Some(&(keys::JOURNAL | keys::REPLIES)))
}

impl StateHash {
    /// Computes the sum of the rows anew, from all of them. There is no history in it.
    pub fn scan(view: &dyn View) -> Result<Self, Fault> {
        let mut hasher = RowHasher::new();
        let mut rows = 0_u128;
        view.scan(&[], &[], Order::Ascending, &mut |key, value| {
            if is_summed(key) {
                rows = rows.wrapping_add(hasher.row(key, value));
            }
            ControlFlow::Continue(())
        })?;
        let history = None;
        Ok(StateHash { rows, history })
    }

    /// Whether both are of the same rows, whatever their histories.
    pub fn has_rows_of(&self, scanned: &StateHash) -> bool {
        self.rows == scanned.rows
    }

    /// Updates the hash with one entry's changes to the state `before`.
    pub fn take(&mut self, before: &dyn View, changes: &Changes) -> Result<(), Fault> {
        let mut hasher = RowHasher::new();
        for (key, change) in changes {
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
            written in prop::collection::vec((prop::collection::vec(0_u8..6, 1..3), any::<Option<[u8; 2]>>()), 0..40),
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
