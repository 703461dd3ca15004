//! The recent commits of a storage, for invalidating the caches of this node's clients.

use onward_node::Reader;
use onward_statemachine::Revision;
use onward_statemachine::objects::{self, Oid, Storage, Tid};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The most transactions that are kept in memory, and that are read at a time.
const RECENT_MAX: usize = 1000;

/// A committed transaction: its tid, and the oids that it wrote.
pub type Written = (Tid, Arc<[Oid]>);

pub struct Feed {
    pub storage: Storage,
    reader: Arc<dyn Reader>,
    recent: Mutex<Recent>,
    news: watch::Sender<Notification>,
}

/// The state of a storage that clients are notified of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notification {
    /// The last transaction that is known here.
    pub last: Tid,
    /// How many packs have ended since this node began to serve the storage; each changes its size.
    pub packs: u64,
}

#[derive(Default)]
struct Recent {
    /// The log revision up to which the storage was read.
    seen: Revision,
    last: Tid,
    /// All transactions after this one are in memory.
    floor: Tid,
    written: VecDeque<Written>,
    is_packing: bool,
}

impl Recent {
    fn extend(&mut self, written: Vec<(Tid, Vec<Oid>)>) {
        for (tid, oids) in written {
            self.last = tid;
            self.written.push_back((tid, oids.into()));
        }
        while self.written.len() > RECENT_MAX {
            self.floor = self.written.pop_front().map_or(self.floor, |(tid, _)| tid);
        }
    }
}

impl Feed {
    pub fn new(storage: Storage, reader: Arc<dyn Reader>) -> Self {
        Feed {
            storage,
            reader,
            recent: Mutex::default(),
            news: watch::Sender::new(Notification {
                last: Tid::NONE,
                packs: 0,
            }),
        }
    }

    /// Restarts from the current state, for the first client after a time without any.
    pub fn restart(&self) {
        let head = self.reader.read(|view| objects::head(view, self.storage));
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        *recent = Recent {
            last: head.tid,
            floor: head.tid,
            ..Recent::default()
        };
    }

    /// Subscribes to changes from now on.
    pub fn watch(&self) -> watch::Receiver<Notification> {
        self.news.subscribe()
    }

    pub fn packs(&self) -> u64 {
        self.news.borrow().packs
    }

    /// The last transaction that this node has applied.
    pub fn last(&self) -> Tid {
        self.catch_up().last
    }

    fn catch_up(&self) -> MutexGuard<'_, Recent> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let applied = self.reader.stamp().applied;
        if applied <= recent.seen {
            return recent;
        }
        let before = recent.last;
        let about = self.reader.read(|view| {
            // Most entries commit nothing here, and the head tells so without a scan.
            let head = objects::head(view, self.storage)?.tid;
            while recent.last < head {
                let written = objects::writes_after(view, self.storage, recent.last, RECENT_MAX)?;
                let is_all = written.len() < RECENT_MAX;
                recent.extend(written);
                if is_all {
                    break;
                }
            }
            objects::about(view, self.storage)
        });
        recent.seen = applied;
        let was_packing = recent.is_packing;
        recent.is_packing = about.is_some_and(|about| about.pack.is_some());
        let has_packed = was_packing && !recent.is_packing;
        if recent.last > before || has_packed {
            self.news.send_modify(|news| {
                news.last = recent.last;
                news.packs += u64::from(has_packed);
            });
        }
        recent
    }

    /// The transactions committed after `tid`, oldest first, at most `limit`.
    pub fn after(&self, tid: Tid, limit: usize) -> Vec<Written> {
        let recent = self.catch_up();
        if tid >= recent.floor {
            let first = recent.written.partition_point(|(other, _)| *other <= tid);
            return recent.written.iter().skip(first).take(limit).cloned().collect();
        }
        drop(recent);
        let written = self
            .reader
            .read(|view| objects::writes_after(view, self.storage, tid, limit));
        written
            .into_iter()
            .map(|(tid, oids)| (tid, oids.into()))
            .collect()
    }
}
