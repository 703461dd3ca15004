//! Telling followers about commits: several at once while entries flow, and at once if a client waits for them.
//!
//! A follower applies what it knows to be committed, and applying several entries together costs little more than
//! applying one. Raft allows a leader to tell less than it knows.

use super::session::{index_of, last_of};
use crate::types::{LogId, TypeConfig};
use openraft::raft::AppendEntriesRequest;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How often a follower is notified of commits while entries flow.
pub(super) const COMMIT_EVERY: Duration = Duration::from_millis(5);

/// For so many entries after a follower has forwarded a proposal, its clients may wait for what comes of it.
const CLIENT_ENTRIES: u64 = 256;

/// Up to which entry a client waits for one follower to apply.
#[derive(Default)]
pub(crate) struct Awaited {
    index: AtomicU64,
    moved: Notify,
    /// The entry up to which the follower counts as having clients that write.
    clients_until: AtomicU64,
}

impl Awaited {
    /// The follower has forwarded a proposal, while the leader had applied the entry `index`. If the answer will wait for
    /// followers, this one ends its rest now: it then competes for the entry, and once it has won another one rests.
    pub(super) fn note_forwarded(&self, index: u64, ends_rest: bool) {
        self.clients_until.store(index + CLIENT_ENTRIES, Relaxed);
        if ends_rest {
            self.wait_for(index + 1);
        }
    }

    /// An answer waits until a majority has applied the entry `index`. The followers that commit entries are that majority, so
    /// one that rests goes on resting, unless it has clients of its own.
    pub(super) fn wait_in_majority(&self, index: u64, rests: bool) {
        if !rests || index <= self.clients_until.load(Relaxed) {
            self.wait_for(index);
        }
    }

    /// A client waits until the follower has applied the entry `index`.
    pub(crate) fn wait_for(&self, index: u64) {
        if self.index.fetch_max(index, Relaxed) < index {
            self.moved.notify_waiters();
        }
    }

    /// Whether a client waits for an entry after `index`.
    pub(super) fn is_beyond(&self, index: u64) -> bool {
        self.index.load(Relaxed) > index
    }

    /// Returns once a client waits for an entry after `index`.
    pub(super) async fn beyond(&self, index: u64) {
        loop {
            // Registered before the check, so that no change is missed.
            let moved = self.moved.notified();
            if self.is_beyond(index) {
                return;
            }
            moved.await;
        }
    }
}

/// The commit notifications sent to one follower in one session.
#[derive(Default)]
pub(super) struct Commits {
    told: Option<(LogId, Instant)>,
    /// A request with the commits that were held back.
    kept: Option<AppendEntriesRequest<TypeConfig>>,
}

impl Commits {
    /// The last entry that the follower knows to be committed.
    pub(super) fn told(&self) -> u64 {
        self.told.map_or(0, |(id, _)| id.index)
    }

    pub(super) fn keeps(&self) -> bool {
        self.kept.is_some()
    }

    /// The request with the commits that were held back, for a client that waits for them.
    pub(super) fn take_kept(&mut self) -> Option<AppendEntriesRequest<TypeConfig>> {
        self.kept.take()
    }

    /// Lets `request` tell about a new commit, or holds that back. A request with entries is followed by one that
    /// tells about their commit; one without entries may be the last for now, so it holds nothing back.
    pub(super) fn tell(&mut self, request: &mut AppendEntriesRequest<TypeConfig>, awaited: &Awaited) {
        if index_of(&request.leader_commit) <= self.told() {
            return;
        }
        let lately = self.told.filter(|(_, at)| at.elapsed() < COMMIT_EVERY);
        if let Some((told, _)) = lately
            && !request.entries.is_empty()
            && !awaited.is_beyond(told.index)
        {
            self.kept = Some(AppendEntriesRequest {
                vote: request.vote,
                prev_log_id: last_of(request),
                entries: Vec::new(),
                leader_commit: request.leader_commit,
            });
            request.leader_commit = Some(told);
        } else {
            self.kept = None;
            self.told = request.leader_commit.map(|commit| (commit, Instant::now()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resting_follower_is_woken_for_its_own_clients_only() {
        let awaited = Awaited::default();
        awaited.wait_in_majority(10, true);
        assert!(!awaited.is_beyond(9));
        awaited.note_forwarded(10, false);
        assert!(!awaited.is_beyond(9));
        awaited.wait_in_majority(12, true);
        assert!(awaited.is_beyond(11));

        let later = 11 + CLIENT_ENTRIES;
        awaited.wait_in_majority(later, true);
        assert!(!awaited.is_beyond(12));
        awaited.wait_in_majority(later, false);
        assert!(awaited.is_beyond(later - 1));
        awaited.note_forwarded(later, true);
        assert!(awaited.is_beyond(later));
    }
}
