//! Finds the objects and revisions that a pack has to keep. All functions block.

use onward_node::{FileStore, FilesError, Reader};
use onward_statemachine::objects::segments::{DataKey, data_key};
use onward_statemachine::objects::{self, Oid, Pack, Payload, Record, RecordData, Removal, Storage, Tid};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tokio::runtime::Handle;

/// The most revisions removed in one step.
const STEP: usize = 500;
/// How many rows are read at a time.
const PAGE: usize = 1000;

pub(crate) struct LiveSet {
    reader: Arc<dyn Reader>,
    files: Arc<dyn FileStore>,
    storage: Storage,
    pack: Pack,
    /// Objects that something refers to; `None` where all stay.
    reachable: Option<HashSet<Oid>>,
    /// Revisions that later ones repeat, by object: they stay, too.
    repeated: HashMap<Oid, HashSet<Tid>>,
    /// Bytes of revisions that stay, of objects some of whose revisions repeat others.
    kept: HashMap<Oid, HashSet<DataKey>>,
    /// The last transaction whose references are marked.
    seen: Tid,
}

impl LiveSet {
    pub(crate) fn find(
        reader: Arc<dyn Reader>,
        files: Arc<dyn FileStore>,
        storage: Storage,
        pack: Pack,
    ) -> Result<Self, FilesError> {
        let root = reader.read(|view| objects::newest(view, storage, Oid(0), Tid::MAX));
        let mut marked = LiveSet {
            reader,
            files,
            storage,
            pack,
            reachable: None,
            repeated: HashMap::new(),
            kept: HashMap::new(),
            seen: pack.until,
        };
        // A storage without a root object is not a ZODB database, so its references are unknown.
        if pack.collect && root.is_some_and(|(_, record)| record.size().is_some()) {
            marked.reachable = Some(HashSet::new());
            marked.mark(vec![Oid(0)])?;
        }
        marked.follow()?;
        marked.find_kept();
        Ok(marked)
    }

    fn find_kept(&mut self) {
        let mut after = None;
        let mut object = Oid(0);
        let (mut places, mut is_repeating, mut is_past) = (HashSet::new(), false, false);
        loop {
            let page = self
                .reader
                .read(|view| objects::revisions(view, self.storage, after, PAGE));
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
                if let Payload::Bytes { place, .. } = holds
                    && stays
                {
                    places.insert(data_key(oid, place));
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
    ///
    /// Revisions are read in sweeps in the order of their tids, which is also the order of offloaded data. Following each
    /// reference immediately would download the same blocks many times.
    fn mark(&mut self, mut found: Vec<Oid>) -> Result<(), FilesError> {
        let (storage, until) = (self.storage, self.pack.until);
        let mut unread = BTreeSet::new();
        let mut position = (Tid::NONE, Oid(0));
        while let Some(reachable) = &mut self.reachable {
            for oid in found.into_iter().filter(|oid| reachable.insert(*oid)) {
                let newest = self
                    .reader
                    .read(|view| objects::newest(view, storage, oid, until));
                unread.extend(newest.map(|(tid, _)| (tid, oid)));
            }
            let Some(&next) = unread.range(position..).next().or(unread.first()) else {
                break;
            };
            unread.remove(&next);
            position = next;
            found = self.references(next.1, next.0)?;
        }
        Ok(())
    }

    /// The objects that a revision refers to. If they cannot be determined, all objects stay.
    fn references(&mut self, oid: Oid, tid: Tid) -> Result<Vec<Oid>, FilesError> {
        if self.reachable.is_none() {
            return Ok(Vec::new());
        }
        let data = match self
            .reader
            .read(|view| objects::load_serial(view, self.storage, oid, tid))
        {
            None => return Ok(Vec::new()),
            Some(RecordData::Inline(bytes)) => bytes,
            Some(RecordData::InSegment(range)) => {
                Handle::current().block_on(self.files.read_record(range))?
            }
        };
        match onward_zodb::records::references(&data) {
            Ok(found) => Ok(found.into_iter().map(Oid).collect()),
            Err(error) => {
                tracing::warn!(%oid, %error, "cannot determine which objects a ZODB object refers to; the storage will be packed \
                     without removing unreferenced objects");
                self.reachable = None;
                Ok(Vec::new())
            }
        }
    }

    /// Marks the objects that transactions wrote since, and those that they refer to.
    pub(crate) fn follow(&mut self) -> Result<(), FilesError> {
        loop {
            let news = self
                .reader
                .read(|view| objects::writes_after(view, self.storage, self.seen, PAGE));
            let Some((last, _)) = news.last() else {
                return Ok(());
            };
            self.seen = *last;
            for (tid, oids) in news {
                let mut found = Vec::new();
                for oid in oids {
                    let record = self
                        .reader
                        .read(|view| objects::record(view, self.storage, oid, tid));
                    let holds = record.map(|record| record.holds(tid));
                    if let Some(same) = holds.and_then(|holds| holds.same()) {
                        self.repeated.entry(oid).or_default().insert(same);
                    }
                    if let Some(Payload::Bytes {
                        place, same: Some(_), ..
                    }) = holds
                    {
                        self.kept.entry(oid).or_default().insert(data_key(oid, place));
                    }
                    found.extend(self.references(oid, tid)?);
                }
                self.mark(found)?;
            }
        }
    }

    /// The removable revisions of the transactions after `after`, and the tid to resume from.
    pub(crate) fn garbage(&self, mut after: Option<Tid>) -> (Vec<Removal>, Option<Tid>) {
        let (mut removals, mut count) = (Vec::new(), 0);
        let start = after.unwrap_or(Tid::NONE);
        let transactions = self
            .reader
            .read(|view| objects::writes_after(view, self.storage, start, PAGE));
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
                let newest = self
                    .reader
                    .read(|view| objects::newest(view, self.storage, oid, self.pack.until));
                if let Some((newest, record)) = newest
                    && !self.stays(oid, tid, newest, &record)
                {
                    gone.push((oid, self.is_kept(oid, tid)));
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
    fn is_kept(&self, oid: Oid, tid: Tid) -> bool {
        let Some(kept) = self.kept.get(&oid) else {
            return false;
        };
        let record = self
            .reader
            .read(|view| objects::record(view, self.storage, oid, tid));
        match record.map(|record| record.holds(tid)) {
            Some(Payload::Bytes { place, .. }) => kept.contains(&data_key(oid, place)),
            _ => false,
        }
    }
}
