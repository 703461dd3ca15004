//! The Watch service. A stream does its work when the client reads, so nothing piles up for a slow client.

mod hub;
mod watcher;

pub(crate) use hub::{Hub, Position};

use crate::auth::Basis;
use crate::call::Call;
use crate::errors::{Error, INVALID_TOKEN, Result};
use crate::kv::key_range;
use crate::protocol::watch::*;
use crate::transport::Messages;
use futures::future::BoxFuture;
use futures::stream::{self, Fuse};
use futures::{FutureExt, StreamExt};
use hub::{Subscription, Update};
use onward_statemachine::Revision;
use onward_statemachine::access::{Kind, Verb};
use onward_statemachine::services::kv::versions::{self, Timeline};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use watcher::{Batch, Watcher};

/// The interval of progress notifications for idle watchers that want them. Kubernetes's caches depend on it.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
const WATCHERS_MAX: usize = 100_000;
/// The ID in responses that concern no single watcher.
const NO_WATCHER: i64 = -1;

enum Outgoing {
    Response(WatchResponse),
    Events(i64, Batch),
}

struct WatchStream {
    call: Call,
    basis: Option<Basis>,
    requests: Fuse<Messages<WatchRequest>>,
    subscription: Subscription,
    interruption: BoxFuture<'static, Error>,
    ticks: Interval,
    watchers: BTreeMap<i64, Watcher>,
    /// The watchers that are not in the hub.
    lagging: BTreeSet<i64>,
    next_id: i64,
    outgoing: VecDeque<Outgoing>,
    is_progress_requested: bool,
}

pub(crate) async fn watch(call: Call, requests: Messages<WatchRequest>) -> Result<Messages<WatchResponse>> {
    let basis = Basis::of(&call);
    call.start_recording().await?;
    let server = Arc::clone(&call.server);
    let requires_leader = call.requires_leader;
    let mut ticks = tokio::time::interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let stream = WatchStream {
        requests: requests.fuse(),
        subscription: server.hub.subscribe(),
        interruption: async move { server.interruption(requires_leader).await }.boxed(),
        ticks,
        watchers: BTreeMap::new(),
        lagging: BTreeSet::new(),
        next_id: 0,
        outgoing: VecDeque::new(),
        is_progress_requested: false,
        basis,
        call,
    };
    Ok(stream::try_unfold(stream, async |mut stream| {
        Ok(Some((stream.next().await?, stream)))
    })
    .boxed())
}

impl WatchStream {
    async fn next(&mut self) -> Result<WatchResponse> {
        loop {
            match self.outgoing.pop_front() {
                Some(Outgoing::Response(response)) => return Ok(response),
                Some(Outgoing::Events(id, batch)) => {
                    return Ok(WatchResponse {
                        events: batch.events(),
                        fragment: batch.is_fragment,
                        ..self.response(id, batch.revision())
                    });
                }
                None => self.step().await?,
            }
        }
    }

    /// Waits for a reason to send something, and queues what there is.
    async fn step(&mut self) -> Result<()> {
        let mut is_tick = false;
        tokio::select! {
            biased;
            error = &mut self.interruption => return Err(error),
            Some(request) = self.requests.next() => self.handle(request?).await,
            _ = self.ticks.tick() => is_tick = true,
            () = self.subscription.changed() => {}
            () = tokio::task::yield_now(), if !self.lagging.is_empty() => {}
        }
        if is_tick && (!self.call.session.is_good() || Basis::of(&self.call) != self.basis) {
            return Err(INVALID_TOKEN.into());
        }
        if let Some(id) = self.lagging.pop_first() {
            self.catch_up(id);
        }
        let position = self.collect();
        if self.is_progress_requested && self.lagging.is_empty() {
            self.is_progress_requested = false;
            if !self.watchers.is_empty()
                && self
                    .watchers
                    .values()
                    .all(|watcher| has_reached(watcher, position))
            {
                self.send(self.response(NO_WATCHER, position.etcd));
            }
        }
        if is_tick {
            self.notify_progress(position);
        }
        Ok(())
    }

    fn response(&self, watch_id: i64, revision: u64) -> WatchResponse {
        WatchResponse {
            header: self.call.server.header(revision),
            watch_id,
            ..WatchResponse::default()
        }
    }

    fn send(&mut self, response: WatchResponse) {
        self.outgoing.push_back(Outgoing::Response(response));
    }

    fn timeline(&self) -> Timeline {
        self.call.server.context.reader.read(versions::timeline)
    }

    async fn handle(&mut self, request: WatchRequest) {
        self.call.catch_up().await;
        if let Some(request) = request.create_request {
            self.create(request);
        } else if let Some(WatchCancelRequest { watch_id }) = request.cancel_request {
            self.cancel(self.response(watch_id, self.timeline().revision()));
        } else if request.progress_request.is_some() {
            self.call.server.hub.advance();
            self.is_progress_requested = true;
        }
    }

    fn create(&mut self, request: WatchCreateRequest) {
        let timeline = self.timeline();
        let start = match request.start_revision {
            0 => timeline.revision() + 1,
            start => start.max(0).cast_unsigned(),
        };
        let mut watcher = Watcher {
            keys: key_range(
                if request.key.is_empty() {
                    vec![0]
                } else {
                    request.key
                },
                request.range_end,
            ),
            start,
            filters: request.filters,
            wants_previous: request.prev_kv,
            wants_progress: request.progress_notify,
            accepts_fragments: request.fragment,
            position: Revision(0),
            had_events: false,
        };
        watcher.position = watcher.before_start(&timeline);
        let created = WatchResponse {
            created: true,
            ..self.response(NO_WATCHER, timeline.revision())
        };
        let id = match self.admit(&watcher, request.watch_id) {
            Ok(id) => id,
            Err(cancel_reason) => {
                return self.send(WatchResponse {
                    canceled: true,
                    cancel_reason,
                    ..created
                });
            }
        };
        self.send(WatchResponse {
            watch_id: id,
            ..created
        });
        self.watchers.insert(id, watcher);
        if start < timeline.compacted {
            self.cancel_compacted(id, &timeline);
        } else {
            self.lagging.insert(id);
        }
    }

    /// The ID for a new watcher, or the reason to refuse it.
    fn admit(&mut self, watcher: &Watcher, requested_id: i64) -> std::result::Result<i64, String> {
        self.call
            .require(Verb::Read, Kind::Kv, watcher.keys.objects())
            .map_err(|error| error.reason())?;
        if watcher.keys.is_empty() {
            return Err("mvcc: watcher range is empty".to_owned());
        }
        if self.watchers.len() >= WATCHERS_MAX {
            return Err(format!(
                "too many watchers on one stream (maximum {WATCHERS_MAX})"
            ));
        }
        if requested_id != 0 {
            if self.watchers.contains_key(&requested_id) || requested_id == NO_WATCHER {
                return Err("mvcc: duplicate watch ID provided on the WatchStream".to_owned());
            }
            return Ok(requested_id);
        }
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Ok(self.next_id - 1)
    }

    /// Ends the watcher that the response names, if it exists.
    fn cancel(&mut self, response: WatchResponse) {
        if self.watchers.remove(&response.watch_id).is_some() {
            self.lagging.remove(&response.watch_id);
            self.subscription.leave(response.watch_id);
            self.send(WatchResponse {
                canceled: true,
                ..response
            });
        }
    }

    fn cancel_compacted(&mut self, id: i64, timeline: &Timeline) {
        self.cancel(WatchResponse {
            compact_revision: timeline.compacted.cast_signed(),
            ..self.response(id, 0)
        });
    }

    /// Reads the next stored changes for a watcher, which joins the hub if it has caught up.
    fn catch_up(&mut self, id: i64) {
        let watcher = &self.watchers[&id];
        let (timeline, page) = self.call.server.context.reader.read(|view| {
            let timeline = versions::timeline(view)?;
            // This server may not have reached the watcher's start when it was created.
            let after = watcher.position.max(watcher.before_start(&timeline));
            let page = versions::changes(view, &timeline, after, |key| watcher.keys.contains(&key.0))?;
            Ok((timeline, page))
        });
        let Some(page) = page else {
            return self.cancel_compacted(id, &timeline);
        };
        self.queue(
            id,
            page.changes
                .into_iter()
                .map(|change| Update::new(&timeline, change))
                .collect(),
        );
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return;
        };
        watcher.position = page.reached;
        let position = Position {
            log: page.reached,
            etcd: timeline.to_etcd(page.reached),
        };
        if page.reached < timeline.head || !self.subscription.join(id, &watcher.keys, position) {
            self.lagging.insert(id);
        }
    }

    /// Queues what the hub has delivered, and returns the hub's position.
    fn collect(&mut self) -> Position {
        let (delivery, position) = self.subscription.take();
        for (id, updates) in delivery.updates {
            self.queue(id, updates);
        }
        if let Some(evicted_at) = delivery.evicted_at {
            for (id, watcher) in &mut self.watchers {
                if self.lagging.insert(*id) {
                    watcher.position = watcher.position.max(evicted_at);
                }
            }
        }
        position
    }

    /// The permission is checked after the events were read, so that none from after a revocation is sent.
    fn queue(&mut self, id: i64, updates: Vec<Arc<Update>>) {
        let Some(watcher) = self.watchers.get_mut(&id).filter(|_| !updates.is_empty()) else {
            return;
        };
        match self.call.require(Verb::Read, Kind::Kv, watcher.keys.objects()) {
            Ok(()) => self.outgoing.extend(
                watcher
                    .batches(updates)
                    .into_iter()
                    .map(|batch| Outgoing::Events(id, batch)),
            ),
            Err(error) => self.cancel(WatchResponse {
                cancel_reason: error.reason(),
                ..self.response(id, 0)
            }),
        }
    }

    fn notify_progress(&mut self, position: Position) {
        let mut idle = Vec::new();
        for (id, watcher) in &mut self.watchers {
            let had_events = std::mem::take(&mut watcher.had_events);
            if watcher.wants_progress
                && !had_events
                && !self.lagging.contains(id)
                && has_reached(watcher, position)
            {
                idle.push(*id);
            }
        }
        for id in idle {
            self.send(self.response(id, position.etcd));
        }
    }
}

/// Whether the hub's position is true progress for a watcher, which may have started after it.
fn has_reached(watcher: &Watcher, position: Position) -> bool {
    watcher.position <= position.log && watcher.start <= position.etcd + 1
}
