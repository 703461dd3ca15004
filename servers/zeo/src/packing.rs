//! Packs storages, on the leader: finds out which revisions nobody needs, and has them taken away a few at a time.
//!
//! A revision stays if it was current at the time of the pack, or came later, or if a later one repeats it. What nothing referred to
//! then, nor since, goes, unless the storage keeps that. Commits go on meanwhile, and what they refer to stays as well; FileStorage
//! would lose an object that is only referred to again after the time of the pack.

use crate::blobs;
use crate::log::{NotDone, propose};
use onward_node::{NodeContext, Proposal, Reader, Role, Task};
use onward_statemachine::objects::{
    self, About, Command, Holds, Oid, Pack, Place, Record, Refusal, Removal, Storage, Tid,
};
use onward_statemachine::{Actor, Fault, Millis, Order, View, every};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the leader looks for storages to pack, at least while nothing happens, and at most.
const LOOK: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);
/// How often it looks for blobs that nothing refers to, besides after each pack.
const BLOBS: Duration = Duration::from_secs(60);
const RELEASE_MS: u64 = 5000;
/// The most revisions that go in one step.
const STEP: usize = 500;
/// How many rows are read at a time.
const PAGE: usize = 1000;
/// The longest time between two packs of a storage that keeps its history for a time, and the shortest.
const EVERY_MS: (u64, u64) = (60_000, 24 * 3600 * 1000);

/// Packs what is to be packed for as long as this node leads.
pub async fn run(context: NodeContext, actor: Actor, task: &Task) {
    let mut looked = Instant::now();
    let mut has_removed = false;
    loop {
        // What was dropped goes at once, step by step.
        if context.reader.read(objects::dropped).is_empty() {
            let seen = context.reader.stamp().applied;
            let _ = tokio::time::timeout(LOOK, context.reader.changed(seen)).await;
            tokio::time::sleep(PAUSE).await;
        }
        if context.cluster.status().role != Role::Leader {
            task.set("follows");
            continue;
        }
        task.set("waits for storages to pack");
        if std::mem::take(&mut has_removed) || looked.elapsed() > BLOBS {
            looked = Instant::now();
            release_blobs(&context, &actor).await;
        }
        for storage in context.reader.read(objects::dropped) {
            has_removed = true;
            if let Err(error) = propose(&context, &actor, Command::Purge { storage }).await {
                task.failed(format!("a dropped storage: {error}"));
            }
        }
        for (storage, about) in context.reader.read(all) {
            let done = match about.pack {
                Some(pack) => {
                    task.set(format!("packs {}", about.name));
                    has_removed = true;
                    run_pack(&context, &actor, storage, pack).await
                }
                None => schedule(&context, &actor, storage, &about).await,
            };
            if let Err(error) = done {
                task.failed(format!("storage {}: {error}", about.name));
            }
        }
    }
}

/// Lets go of the blobs that nothing refers to.
async fn release_blobs(context: &NodeContext, actor: &Actor) {
    let reader = Arc::clone(&context.reader);
    let releases = tokio::task::spawn_blocking(move || blobs::releases(&*reader)).await;
    for release in releases.unwrap_or_default() {
        let proposal = Proposal::new(actor.clone(), release);
        // One that is needed again stays, and the next look finds the others.
        let _ = context.proposer.propose(proposal, RELEASE_MS).await;
    }
}

/// The last transaction that a pack looks at which somebody asks for at a time, in seconds since 1970.
pub fn until(seconds: f64) -> Tid {
    // Tids of one millisecond differ in less.
    let next_ms = (seconds.max(0.0) * 1000.0) as u64 + 1;
    Tid(Tid::at(Millis(next_ms)).0 - 1)
}

/// Asks for a pack, and waits until it is done.
pub async fn pack(context: NodeContext, actor: Actor, storage: Storage, until: Tid) -> Result<(), NotDone> {
    let (asked, _) = propose(&context, &actor, Command::Pack { storage, until }).await?;
    let mut seen = asked;
    while let Some(about) = context.reader.read(|view| objects::about(view, storage))
        && about.pack.is_some_and(|pack| pack.asked <= asked)
    {
        seen = context.reader.changed(seen).await;
    }
    Ok(())
}

fn all(view: &dyn View) -> Result<Vec<(Storage, About)>, Fault> {
    every(|after| objects::storages(view, after, PAGE)).collect()
}

/// Begins a pack of a storage that keeps its history for a time, if it is due.
async fn schedule(
    context: &NodeContext,
    actor: &Actor,
    storage: Storage,
    about: &About,
) -> Result<(), NotDone> {
    let Some(history_ms) = about.settings.history_ms else {
        return Ok(());
    };
    let now = context.proposer.now();
    if now.since(about.packed_at) < (history_ms / 10).clamp(EVERY_MS.0, EVERY_MS.1) {
        return Ok(());
    }
    let until = Tid::at(Millis(now.0.saturating_sub(history_ms)));
    let oldest = context
        .reader
        .read(|view| objects::transactions(view, storage, Some(about.packed), Order::Ascending, 1));
    if oldest.items.first().is_none_or(|(tid, _)| *tid > until) {
        return Ok(());
    }
    propose(context, actor, Command::Pack { storage, until }).await?;
    Ok(())
}

async fn run_pack(context: &NodeContext, actor: &Actor, storage: Storage, pack: Pack) -> Result<(), NotDone> {
    let reader = Arc::clone(&context.reader);
    let marked = tokio::task::spawn_blocking(move || Marked::find(&reader, storage, pack)).await;
    let mut marked = marked.map_err(|error| NotDone::Other(error.to_string()))?;
    let mut after = None;
    loop {
        let reader = Arc::clone(&context.reader);
        // What was committed meanwhile may refer to what nothing referred to.
        let step = tokio::task::spawn_blocking(move || {
            marked.follow(&reader);
            let step = marked.garbage(&reader, after);
            (marked, step)
        });
        let (removals, last);
        (marked, (removals, last)) = step.await.map_err(|error| NotDone::Other(error.to_string()))?;
        if !removals.is_empty() {
            match propose(context, actor, Command::Sweep { storage, removals }).await {
                Ok(_) => {}
                // A transaction has voted that writes one of these objects.
                Err(NotDone::Refused(Refusal::Taken)) => {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                    continue;
                }
                Err(error) => return Err(error),
            }
        }
        match last {
            Some(last) => after = Some(last),
            None => break,
        }
    }
    let asked = pack.asked;
    propose(context, actor, Command::EndPack { storage, asked }).await?;
    Ok(())
}

/// What a pack has to leave alone.
struct Marked {
    storage: Storage,
    pack: Pack,
    /// Objects that something refers to; `None` where all stay.
    reachable: Option<HashSet<Oid>>,
    /// Revisions that later ones repeat, by object: they stay, too.
    repeated: HashMap<Oid, HashSet<Tid>>,
    /// Bytes of revisions that stay, of objects some of whose revisions repeat others.
    kept: HashMap<Oid, HashSet<PlaceKey>>,
    /// The last transaction whose references are marked.
    seen: Tid,
}

type PlaceKey = (u64, u32);

fn key(place: Place) -> PlaceKey {
    match place {
        Place::Row(tid) => (tid.0, u32::MAX),
        Place::Stored {
            transaction, data, ..
        } => (transaction.0, data),
    }
}

impl Marked {
    fn find(reader: &Arc<dyn Reader>, storage: Storage, pack: Pack) -> Self {
        let mut marked = Marked {
            storage,
            pack,
            reachable: None,
            repeated: HashMap::new(),
            kept: HashMap::new(),
            seen: pack.until,
        };
        let root = reader.read(|view| objects::newest(view, storage, Oid(0), Tid::MAX));
        // Without a root everything is unreferenced: that is no database of ZODB's, and nothing is known of it.
        if pack.collect && root.is_some_and(|(_, record)| record.size().is_some()) {
            marked.reachable = Some(HashSet::new());
            marked.mark(reader, vec![Oid(0)]);
        }
        marked.follow(reader);
        marked.find_kept(reader);
        marked
    }

    fn find_kept(&mut self, reader: &Arc<dyn Reader>) {
        let mut after = None;
        let mut object = Oid(0);
        let (mut places, mut is_repeating, mut is_past) = (HashSet::new(), false, false);
        loop {
            let page = reader.read(|view| objects::revisions(view, self.storage, after, PAGE));
            let is_last = page.is_empty();
            for (oid, tid, record) in page {
                if oid != object {
                    if is_repeating {
                        self.kept.insert(object, std::mem::take(&mut places));
                    }
                    places.clear();
                    (object, is_repeating, is_past) = (oid, false, false);
                }
                after = Some((oid, tid));
                let holds = record.holds(tid);
                is_repeating |= holds.same().is_some();
                // The first that the pack looks at is the newest of them.
                let newest = if is_past { Tid::NONE } else { tid };
                let stays = tid > self.pack.until || self.stays(oid, tid, newest, &record);
                is_past |= tid <= self.pack.until;
                if let Holds::Bytes { place, .. } = holds
                    && stays
                {
                    places.insert(key(place));
                }
            }
            if is_last {
                if is_repeating {
                    self.kept.insert(object, places);
                }
                return;
            }
        }
    }

    /// Marks objects and all that they referred to when the pack looks at them.
    fn mark(&mut self, reader: &Arc<dyn Reader>, mut found: Vec<Oid>) {
        let (storage, until) = (self.storage, self.pack.until);
        let Some(reachable) = &mut self.reachable else {
            return;
        };
        while let Some(oid) = found.pop() {
            if reachable.insert(oid) {
                let data = reader.read(|view| match objects::newest(view, storage, oid, until)? {
                    Some((tid, _)) => objects::load_serial(view, storage, oid, tid),
                    None => Ok(None),
                });
                match references(oid, data.as_deref()) {
                    Some(references) => found.extend(references),
                    None => {
                        self.reachable = None;
                        return;
                    }
                }
            }
        }
    }

    /// Marks what transactions wrote since, and what that refers to.
    fn follow(&mut self, reader: &Arc<dyn Reader>) {
        loop {
            let news = reader.read(|view| objects::writes_after(view, self.storage, self.seen, PAGE));
            let Some((last, _)) = news.last() else {
                return;
            };
            self.seen = *last;
            for (tid, oids) in news {
                let mut found = Vec::new();
                for oid in oids {
                    let (record, data) = reader.read(|view| {
                        let record = objects::record(view, self.storage, oid, tid)?;
                        Ok((record, objects::load_serial(view, self.storage, oid, tid)?))
                    });
                    let holds = record.map(|record| record.holds(tid));
                    if let Some(same) = holds.and_then(|holds| holds.same()) {
                        self.repeated.entry(oid).or_default().insert(same);
                    }
                    if let Some(Holds::Bytes {
                        place, same: Some(_), ..
                    }) = holds
                    {
                        self.kept.entry(oid).or_default().insert(key(place));
                    }
                    match references(oid, data.as_deref()) {
                        Some(references) => found.extend(references),
                        None => self.reachable = None,
                    }
                }
                self.mark(reader, found);
            }
        }
    }

    /// Revisions that can go, of transactions after `after`, and where to go on.
    fn garbage(&self, reader: &Arc<dyn Reader>, mut after: Option<Tid>) -> (Vec<Removal>, Option<Tid>) {
        let (mut removals, mut count) = (Vec::new(), 0);
        let start = after.unwrap_or(Tid::NONE);
        let transactions = reader.read(|view| objects::writes_after(view, self.storage, start, PAGE));
        for (tid, oids) in transactions {
            if tid > self.pack.until {
                return (removals, None);
            }
            let is_empty = oids.is_empty();
            let mut gone = Vec::new();
            for oid in oids {
                if count == STEP {
                    break;
                }
                let newest = reader.read(|view| objects::newest(view, self.storage, oid, self.pack.until));
                if let Some((newest, record)) = newest
                    && !self.stays(oid, tid, newest, &record)
                {
                    gone.push((oid, self.is_kept(reader, oid, tid)));
                    count += 1;
                }
            }
            if is_empty || !gone.is_empty() {
                removals.push(Removal { tid, oids: gone });
            }
            if count == STEP {
                // The rest of this transaction comes with the next step.
                return (removals, after.or(Some(Tid::NONE)));
            }
            after = Some(tid);
        }
        let is_more = after.is_some_and(|after| after > start);
        (removals, after.filter(|_| is_more))
    }

    fn stays(&self, oid: Oid, tid: Tid, newest: Tid, record: &Record) -> bool {
        let is_reachable = self
            .reachable
            .as_ref()
            .is_none_or(|reachable| reachable.contains(&oid));
        let is_repeated = self.repeated.get(&oid).is_some_and(|tids| tids.contains(&tid));
        is_repeated || tid == newest && record.size().is_some() && is_reachable
    }

    /// Whether a revision that stays has the same bytes.
    fn is_kept(&self, reader: &Arc<dyn Reader>, oid: Oid, tid: Tid) -> bool {
        let Some(kept) = self.kept.get(&oid) else {
            return false;
        };
        let record = reader.read(|view| objects::record(view, self.storage, oid, tid));
        match record.map(|record| record.holds(tid)) {
            Some(Holds::Bytes { place, .. }) => kept.contains(&key(place)),
            _ => false,
        }
    }
}

/// What the data of an object refer to; `None` where that cannot be told, and nothing may go.
fn references(oid: Oid, data: Option<&[u8]>) -> Option<Vec<Oid>> {
    let Some(data) = data else {
        return Some(Vec::new());
    };
    match onward_zodb::records::references(data) {
        Ok(found) => Some(found.into_iter().map(Oid).collect()),
        Err(error) => {
            tracing::warn!(%oid, %error, "the references of an object cannot be read: a pack keeps what nothing refers to");
            None
        }
    }
}
