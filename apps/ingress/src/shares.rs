//! Keeps one client or one app from taking all connections.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone)]
pub(crate) struct Shares<K> {
    counts: Arc<Mutex<HashMap<K, usize>>>,
    limit: usize,
}

/// One connection, until dropped.
pub(crate) struct Share<K: Eq + Hash> {
    counts: Arc<Mutex<HashMap<K, usize>>>,
    key: K,
}

impl<K: Clone + Eq + Hash> Shares<K> {
    /// Each key may have three quarters of `total`.
    pub(crate) fn of(total: usize) -> Self {
        Shares {
            counts: Arc::default(),
            limit: total - total / 4,
        }
    }

    pub(crate) fn take(&self, key: K) -> Option<Share<K>> {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(key.clone()).or_default();
        (*count < self.limit).then(|| {
            *count += 1;
            let counts = Arc::clone(&self.counts);
            Share { counts, key }
        })
    }
}

impl<K: Eq + Hash> Drop for Share<K> {
    fn drop(&mut self) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        match counts.get_mut(&self.key) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.remove(&self.key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_at_its_limit_leaves_room_for_others() {
        let shares = Shares::of(8);
        let mut taken = Vec::from_iter(std::iter::from_fn(|| shares.take("greedy")));
        assert_eq!(taken.len(), 6);
        assert!(shares.take("other").is_some());
        taken.pop();
        assert!(shares.take("greedy").is_some());
        drop(taken);
        assert!(shares.counts.lock().unwrap().is_empty());
    }
}
