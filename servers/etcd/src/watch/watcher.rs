//! One watch of a stream: its filter, and the responses that its events are split into.

use super::hub::Update;
use crate::protocol::watch::Event;
use crate::transport::REQUEST_BYTES_MAX;
use onward_statemachine::Revision;
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::versions::Timeline;
use std::sync::Arc;

/// A response ends with the revision that makes it this large. Many clients accept at most 4 MiB.
const RESPONSE_BYTES: usize = 512 << 10;

pub(super) struct Watcher {
    pub(super) keys: KeyRange,
    /// The first etcd revision that the client wants.
    pub(super) start: u64,
    /// The kinds of events that it does not want.
    pub(super) filters: Vec<i32>,
    pub(super) wants_previous: bool,
    pub(super) wants_progress: bool,
    pub(super) accepts_fragments: bool,
    /// The watcher has everything up to this log revision. While it is in the hub, it may have more.
    pub(super) position: Revision,
    /// Whether it has had events since the last periodic progress notification.
    pub(super) had_events: bool,
}

/// The events of one response. They are copied only when the client is ready for them.
pub(super) struct Batch {
    updates: Vec<Arc<Update>>,
    wants_previous: bool,
    /// Whether the next response continues the last revision.
    pub(super) is_fragment: bool,
}

impl Batch {
    /// The etcd revision of the last event.
    pub(super) fn revision(&self) -> u64 {
        self.updates
            .last()
            .map_or(0, |update| update.kv().mod_revision.cast_unsigned())
    }

    pub(super) fn events(&self) -> Vec<Event> {
        let copy = |Update { event, .. }: &Update| Event {
            kind: event.kind,
            kv: event.kv.clone(),
            prev_kv: event.prev_kv.as_ref().filter(|_| self.wants_previous).cloned(),
        };
        self.updates.iter().map(|update| copy(update)).collect()
    }
}

impl Watcher {
    /// The last log revision that the client does not want, as far as this server has come.
    pub(super) fn before_start(&self, timeline: &Timeline) -> Revision {
        timeline.to_log(self.start.saturating_sub(1)).min(timeline.head)
    }

    fn wants(&self, update: &Update) -> bool {
        update.revision > self.position
            && update.kv().mod_revision.cast_unsigned() >= self.start
            && !self.filters.contains(&update.event.kind)
    }

    pub(super) fn batches(&mut self, updates: Vec<Arc<Update>>) -> Vec<Batch> {
        let mut batches: Vec<Batch> = Vec::new();
        let mut bytes = 0;
        for update in updates.into_iter().filter(|update| self.wants(update)) {
            let fits = batches.last_mut().is_some_and(|batch| {
                if batch.revision() < update.kv().mod_revision.cast_unsigned() {
                    return bytes < RESPONSE_BYTES;
                }
                batch.is_fragment = self.accepts_fragments && bytes + update.bytes > REQUEST_BYTES_MAX;
                !batch.is_fragment
            });
            if !fits {
                batches.push(Batch {
                    updates: Vec::new(),
                    wants_previous: self.wants_previous,
                    is_fragment: false,
                });
                bytes = 0;
            }
            bytes += update.bytes;
            batches.last_mut().expect("pushed above").updates.push(update);
        }
        self.had_events |= !batches.is_empty();
        batches
    }
}
