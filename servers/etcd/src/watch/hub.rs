//! Reads each new change once, and delivers it to the inboxes of the streams that watch its key.
//!
//! A watcher reads stored changes first, and then joins the hub. If a client is too slow for its inbox, the hub evicts its
//! watchers, and they catch up again. Events and the hub's position are taken together, so progress never overtakes an event.

use crate::kv::key_value;
use crate::protocol::kv::KeyValue;
use crate::protocol::watch::{DELETE, Event, PUT};
use onward_node::Reader;
use onward_statemachine::Revision;
use onward_statemachine::services::kv::Key;
use onward_statemachine::services::kv::ranges::{Entry, KeyRange};
use onward_statemachine::services::kv::versions::{self, Change, Timeline};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

const INBOX_BYTES_MAX: usize = 8 << 20;

/// An event with its log revision and its encoded size.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) revision: Revision,
    pub(crate) event: Event,
    pub(crate) bytes: usize,
}

impl Update {
    pub(crate) fn new(timeline: &Timeline, (revision, key, change): (Revision, Key, Change)) -> Arc<Self> {
        let entry = |pair| key_value(Entry::new(timeline, key.clone(), pair));
        let (kind, kv) = match change.current {
            Some(pair) => (PUT, entry(pair)),
            None => {
                let mod_revision = timeline.to_etcd(revision).cast_signed();
                (
                    DELETE,
                    KeyValue {
                        key: key.0.clone(),
                        mod_revision,
                        ..KeyValue::default()
                    },
                )
            }
        };
        let is_creation = kv.create_revision == kv.mod_revision;
        let prev_kv = change.previous.filter(|_| !is_creation).map(entry);
        let event = Event {
            kind,
            kv: Some(kv),
            prev_kv,
        };
        Arc::new(Update {
            revision,
            bytes: event.encoded_len(),
            event,
        })
    }

    pub(crate) fn kv(&self) -> &KeyValue {
        self.event.kv.as_ref().expect("set above")
    }
}

/// A stream's number, and the ID of one of its watchers.
type WatcherId = (u64, i64);

/// What a stream has received since it last looked.
#[derive(Default)]
pub(crate) struct Delivery {
    pub(crate) updates: BTreeMap<i64, Vec<Arc<Update>>>,
    /// Set if the hub has evicted all watchers. They have received everything up to this revision.
    pub(crate) evicted_at: Option<Revision>,
    bytes: usize,
}

#[derive(Default)]
struct Inbox {
    delivery: Delivery,
    watchers: HashMap<i64, KeyRange>,
    wake: Arc<Notify>,
}

/// How far the hub has read, as a log revision and as an etcd revision.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Position {
    pub(crate) log: Revision,
    pub(crate) etcd: u64,
}

#[derive(Default)]
struct State {
    position: Position,
    streams: u64,
    inboxes: HashMap<u64, Inbox>,
    by_key: HashMap<Vec<u8>, BTreeSet<WatcherId>>,
    by_range: BTreeMap<WatcherId, KeyRange>,
}

impl State {
    fn is_idle(&self) -> bool {
        self.by_key.is_empty() && self.by_range.is_empty()
    }

    fn remove(&mut self, id: WatcherId, keys: &KeyRange) {
        if let KeyRange::One(key) = keys
            && let Some(watchers) = self.by_key.get_mut(&key.0)
            && watchers.remove(&id)
            && watchers.is_empty()
        {
            self.by_key.remove(&key.0);
        }
        self.by_range.remove(&id);
    }

    fn evict(&mut self, stream: u64) {
        let Some(inbox) = self.inboxes.get_mut(&stream) else {
            return;
        };
        inbox.delivery.evicted_at.get_or_insert(self.position.log);
        inbox.wake.notify_one();
        for (id, keys) in mem::take(&mut inbox.watchers) {
            self.remove((stream, id), &keys);
        }
    }

    fn deliver(&mut self, updates: &[Arc<Update>], reached: Position) {
        let mut receivers = BTreeSet::new();
        for update in updates {
            let key = &update.kv().key;
            let of_ranges = self
                .by_range
                .iter()
                .filter(|(_, keys)| keys.contains(key))
                .map(|(id, _)| id);
            let mut last_stream = None;
            for &(stream, id) in self.by_key.get(key).into_iter().flatten().chain(of_ranges) {
                let delivery = &mut self
                    .inboxes
                    .get_mut(&stream)
                    .expect("a watcher has an inbox")
                    .delivery;
                delivery.updates.entry(id).or_default().push(Arc::clone(update));
                delivery.bytes += size_of::<Arc<Update>>();
                // The watchers of a stream share the update.
                if last_stream.replace(stream) != Some(stream) {
                    delivery.bytes += size_of::<Update>() + update.bytes;
                    receivers.insert(stream);
                }
            }
        }
        self.position = reached;
        for stream in receivers {
            let inbox = &self.inboxes[&stream];
            inbox.wake.notify_one();
            if inbox.delivery.bytes > INBOX_BYTES_MAX {
                self.evict(stream);
            }
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) struct Hub {
    reader: Arc<dyn Reader>,
    state: Arc<Mutex<State>>,
    /// Wakes the hub when it gets its first watcher.
    is_needed: Arc<Notify>,
}

impl Hub {
    pub(crate) fn new(reader: Arc<dyn Reader>) -> Self {
        Hub {
            reader,
            state: Arc::default(),
            is_needed: Arc::default(),
        }
    }

    pub(crate) fn watchers(&self) -> u64 {
        lock(&self.state)
            .inboxes
            .values()
            .map(|inbox| inbox.watchers.len() as u64)
            .sum()
    }

    pub(crate) fn subscribe(&self) -> Subscription {
        let mut state = lock(&self.state);
        state.streams += 1;
        let stream = state.streams;
        let wake = Arc::clone(&state.inboxes.entry(stream).or_default().wake);
        Subscription {
            stream,
            wake,
            state: Arc::clone(&self.state),
            is_needed: Arc::clone(&self.is_needed),
        }
    }

    pub(crate) async fn run(&self) {
        loop {
            let applied = self.reader.stamp().applied;
            let is_idle = lock(&self.state).is_idle();
            if is_idle {
                self.is_needed.notified().await;
            } else if self.advance() {
                tokio::select! {
                    _ = self.reader.changed(applied) => {}
                    () = self.is_needed.notified() => {}
                }
            } else {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Delivers the next changes, and returns whether these were the last.
    pub(crate) fn advance(&self) -> bool {
        let from = lock(&self.state).position.log;
        let (timeline, page) = self.reader.read(|view| {
            let timeline = versions::timeline(view)?;
            let page = versions::changes(view, &timeline, from, |_| true)?;
            Ok((timeline, page))
        });
        let page = page.map(|page| {
            let updates = Vec::from_iter(
                page.changes
                    .into_iter()
                    .map(|change| Update::new(&timeline, change)),
            );
            (
                updates,
                Position {
                    log: page.reached,
                    etcd: timeline.to_etcd(page.reached),
                },
            )
        });
        let mut state = lock(&self.state);
        match page {
            // Another caller has delivered these changes.
            _ if state.position.log != from => {}
            Some((updates, reached)) => state.deliver(&updates, reached),
            None => Vec::from_iter(state.inboxes.keys().copied())
                .into_iter()
                .for_each(|stream| state.evict(stream)),
        }
        state.is_idle() || state.position.log >= timeline.head
    }
}

/// A stream's inbox, which closes when this is dropped.
pub(crate) struct Subscription {
    stream: u64,
    wake: Arc<Notify>,
    state: Arc<Mutex<State>>,
    is_needed: Arc<Notify>,
}

impl Subscription {
    /// Adds a watcher that has everything up to `position`. Returns `false` if it must catch up first.
    pub(crate) fn join(&self, id: i64, keys: &KeyRange, position: Position) -> bool {
        let state = &mut *lock(&self.state);
        if state.is_idle() {
            state.position = position;
            self.is_needed.notify_one();
        }
        let inbox = state.inboxes.get_mut(&self.stream).expect("open until dropped");
        if position.log < state.position.log || inbox.delivery.evicted_at.is_some() {
            return false;
        }
        inbox.watchers.insert(id, keys.clone());
        match keys {
            KeyRange::One(key) => drop(
                state
                    .by_key
                    .entry(key.0.clone())
                    .or_default()
                    .insert((self.stream, id)),
            ),
            KeyRange::Span { .. } => drop(state.by_range.insert((self.stream, id), keys.clone())),
        }
        true
    }

    pub(crate) fn leave(&self, id: i64) {
        let mut state = lock(&self.state);
        let inbox = state.inboxes.get_mut(&self.stream).expect("open until dropped");
        inbox.delivery.updates.remove(&id);
        if let Some(keys) = inbox.watchers.remove(&id) {
            state.remove((self.stream, id), &keys);
        }
    }

    /// Empties the inbox. The watchers that remain in the hub then have everything up to the returned position.
    pub(crate) fn take(&self) -> (Delivery, Position) {
        let mut state = lock(&self.state);
        let inbox = state.inboxes.get_mut(&self.stream).expect("open until dropped");
        (mem::take(&mut inbox.delivery), state.position)
    }

    /// Resolves when the inbox may have something new.
    pub(crate) async fn changed(&self) {
        self.wake.notified().await;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = lock(&self.state);
        state.evict(self.stream);
        state.inboxes.remove(&self.stream);
    }
}
