//! Locks by name, for directories that only one task may change at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// A lock exists only while a task holds it or waits for it.
#[derive(Debug, Default)]
pub struct Locks(Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>);

impl Locks {
    /// The lock with this name, not yet acquired.
    pub fn get(&self, name: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(name.to_owned()).or_default())
    }

    /// Acquires the lock with this name, unless somebody has a reference to it, acquired or not.
    pub fn acquire_unused(&self, name: &str) -> Option<tokio::sync::OwnedMutexGuard<()>> {
        let guard = self.get(name).try_lock_owned().ok()?;
        // One reference is in the map, and one in the guard.
        (Arc::strong_count(tokio::sync::OwnedMutexGuard::mutex(&guard)) == 2).then_some(guard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_in_use_while_somebody_refers_to_it() {
        let locks = Locks::default();
        let reference = locks.get("shop");
        assert!(locks.acquire_unused("shop").is_none());
        assert!(locks.acquire_unused("wiki").is_some());
        drop(reference);
        let _guard = locks.acquire_unused("shop").expect("unused");
        assert!(locks.get("shop").try_lock().is_err());
    }
}
