//! Applying committed entries to the state in write batches, and openraft's interface to the state.
//!
//! Waiting entries are applied together, up to a limit. A mark ends its batch, because the state as of exactly that
//! entry is hashed (`integrity::state_hash_check`).

use super::batch_view::BatchView;
use super::database::{AppliedState, Batch, Change};
use super::hash::HashState;
use super::snapshot::{Manifest, SnapshotHandle};
use super::{Snapshot, State};
use crate::counters::Counters;
use crate::platform::fault::die;
use crate::platform::full_disk;
use crate::platform::runtime::blocking;
use crate::types::{Applied, EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig};
use futures::{FutureExt, Stream, StreamExt};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::system::{self, Mark};
use onward_statemachine::{
    Changes, Command, Envelope, Fault, Outcome, Revision, Txn, View, apply, keys, prefetch, replica_hash,
};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

/// The most entries, and about the most bytes of them, that are applied as one batch.
const BATCH_ENTRIES_MAX: usize = 1024;
const BATCH_BYTES_MAX: usize = 8 << 20;
/// The most bytes that are applied on the thread of consensus: about 20 ms of work, a quarter of a heartbeat interval.
/// Moving a batch to another thread costs a tenth of the time that it takes.
const SHORT_BYTES_MAX: usize = 1 << 20;

/// The state for openraft.
pub(crate) struct StateStore {
    pub(super) state: Arc<State>,
    pub(super) standing: AppliedState,
}

/// An entry to be applied.
struct Coming {
    id: LogId,
    bytes: usize,
    body: Body,
    responder: Option<ApplyResponder<TypeConfig>>,
}

enum Body {
    Blank,
    Command(Box<apply::Entry>),
    Membership(Membership),
}

impl Coming {
    /// Decodes an entry. An envelope that does not decode is a fault.
    fn new((entry, responder): EntryResponder<TypeConfig>, counters: &Counters) -> Self {
        let id = entry.log_id;
        let (bytes, body) = match entry.payload {
            EntryPayload::Blank => (0, Body::Blank),
            EntryPayload::Membership(nodes) => (0, Body::Membership(nodes)),
            EntryPayload::Normal(payload) => {
                if let Some(appended) = payload.passed.appended {
                    counters.steps.replicate.count(appended.elapsed());
                }
                let entry = apply::decode(Revision(id.index), &payload.bytes)
                    .unwrap_or_else(|fault| die("applying an entry", fault));
                (payload.bytes.len(), Body::Command(Box::new(entry)))
            }
        };
        Coming {
            id,
            bytes,
            body,
            responder,
        }
    }

    /// Whether the batch has to end with this entry, since the state as of it is hashed.
    fn is_mark(&self) -> bool {
        matches!(&self.body, Body::Command(entry) if mark_in(&entry.envelope).is_some())
    }

    /// Whether applying this entry may scan whole tables to add them to the state hash.
    fn extends_hash(&self) -> bool {
        let Body::Command(entry) = &self.body else {
            return false;
        };
        matches!(
            entry.envelope.command,
            Command::System(system::Command::RaiseFeatureLevel { level }) if level >= replica_hash::ALL_TABLES_LEVEL
        )
    }
}

/// The earlier mark that this mark reports as agreed; `None` if the entry is not a mark.
fn mark_in(envelope: &Envelope) -> Option<Option<Mark>> {
    match &envelope.command {
        Command::System(system::Command::MarkState { agreed }) => Some(*agreed),
        _ => None,
    }
}

impl StateStore {
    pub(crate) fn new(state: Arc<State>) -> io::Result<Self> {
        let standing = state.standing()?;
        Ok(StateStore { state, standing })
    }

    /// Applies a batch: a short one here, and one that may take long, or would have to wait for the disk, off the
    /// thread of consensus.
    async fn apply_batch(&mut self, entries: Vec<Coming>, bytes: usize) -> io::Result<()> {
        if bytes > SHORT_BYTES_MAX || entries.iter().any(Coming::extends_hash) {
            let mut long = StateStore {
                state: self.state.clone(),
                standing: std::mem::take(&mut self.standing),
            };
            let applied = blocking(move || {
                let (batch, landing) = long.evolve(entries);
                land(&long.state, batch);
                long.settle(landing);
                long
            });
            *self = applied.await?;
            return Ok(());
        }
        let (batch, landing) = self.evolve(entries);
        match self.state.generation().disk().try_write(batch) {
            Ok(None) => {}
            Ok(Some(batch)) => {
                let state = self.state.clone();
                blocking(move || land(&state, batch)).await?;
            }
            Err(error) => die("writing the state", error),
        }
        self.settle(landing);
        Ok(())
    }

    /// Decides and evolves a batch on one overlay.
    fn evolve(&mut self, entries: Vec<Coming>) -> (Batch, Landing) {
        let begun = Instant::now();
        let last = entries.last().expect("a batch has an entry").id;
        let mut kept = self.standing.kept.take().unwrap_or_default();
        let mut membership = None;
        let mut answers = Vec::with_capacity(entries.len());
        let mut entries = Some(entries);
        let mut result = Err(Fault::invariant(
            "cannot read the database to apply Raft log entries",
        ));
        self.state.generation().disk().view(&mut |view| {
            let Some(entries) = entries.take() else { return };
            result = apply_all(view, entries, &mut membership, &mut answers, &mut kept);
        });
        let Evolved {
            changes,
            hashes,
            journal_floor,
            mark,
        } = result.unwrap_or_else(|fault| die("applying an entry", fault));
        self.state.recent.extend(hashes);
        if let Some(agreed) = mark.flatten() {
            self.state.compare(kept.mark_at(agreed.at), &agreed);
        }
        if mark.is_some() {
            kept.mark(Revision(last.index));
        }
        let batch = Batch {
            changes,
            applied: last,
            membership: membership.clone(),
            kept: Some(kept.clone()),
        };
        let landing = Landing {
            begun,
            last,
            kept,
            membership,
            journal_floor,
            is_marked: mark.is_some(),
            answers,
        };
        (batch, landing)
    }

    /// Wakes the readers that wait for the revision of a written batch, and sends its outcomes.
    fn settle(&mut self, landing: Landing) {
        let Landing {
            begun,
            last,
            kept,
            membership,
            journal_floor,
            is_marked,
            answers,
        } = landing;
        self.standing.applied = Some(last);
        let mark = kept.last_mark();
        self.standing.kept = Some(kept);
        if let Some(membership) = membership {
            self.standing.membership = membership;
        }
        let counters = &self.state.counters;
        counters.apply_batches.fetch_add(1, Relaxed);
        counters.applied_entries.fetch_add(answers.len() as u64, Relaxed);
        let took = begun.elapsed();
        counters.apply_batch.count(took);
        counters.steps.apply.count_many(took, answers.len() as u64);
        // First, so that whoever has an outcome finds its revision applied.
        self.state.applied.send_replace(Revision(last.index));
        for (responder, answer) in answers {
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        if is_marked {
            self.state.marks.send_replace(mark);
        }
        if let Some(floor) = journal_floor {
            self.state.floor.send_replace(floor);
        }
    }
}

/// Writes a batch, however long it has to wait for the disk.
fn land(state: &State, batch: Batch) {
    if let Err(error) = state.generation().disk().write(batch) {
        die("writing the state", error);
    }
}

type Answers = Vec<(Option<ApplyResponder<TypeConfig>>, Applied)>;

/// A batch to be written, and the replies to send afterwards.
struct Landing {
    begun: Instant,
    last: LogId,
    kept: HashState,
    membership: Option<StoredMembership>,
    journal_floor: Option<Revision>,
    is_marked: bool,
    answers: Answers,
}

/// The effect of a batch of entries.
struct Evolved {
    changes: Vec<Change>,
    /// The hash of the state after each entry that carries a command.
    hashes: Vec<Mark>,
    /// The first journal revision that is kept, if it changed.
    journal_floor: Option<Revision>,
    /// If the last entry is a mark: what it says about an earlier one.
    mark: Option<Option<Mark>>,
}

fn apply_all(
    view: &dyn View,
    entries: Vec<Coming>,
    membership: &mut Option<StoredMembership>,
    answers: &mut Answers,
    kept: &mut HashState,
) -> Result<Evolved, Fault> {
    let commands = entries.iter().filter_map(|entry| match &entry.body {
        Body::Command(entry) => Some(&entry.envelope),
        Body::Blank | Body::Membership(_) => None,
    });
    let mut draft = BatchView::ahead(view, prefetch::of_entries(commands))?;
    let floor_before = system::gate(&draft)?.journal_floor;
    let mut mark = None;
    let mut hashes = Vec::with_capacity(entries.len());
    for Coming {
        id, body, responder, ..
    } in entries
    {
        let outcome = match body {
            Body::Blank => None,
            Body::Command(entry) => {
                let revision = Revision(id.index);
                let command_id = entry.envelope.command_id;
                mark = mark_in(&entry.envelope);
                let mut txn = Txn::new(&draft);
                let outcome = apply::apply_entry(&mut txn, revision, *entry)?;
                let mut changes = txn.into_changes();
                flip_a_bit(&mut changes);
                kept.hash.take(&draft, &changes)?;
                draft.merge(changes);
                hashes.push(Mark {
                    at: revision,
                    hash: kept.hash.value(),
                });
                let accepted = matches!(outcome, Outcome::Accepted { .. });
                tracing::debug!(%command_id, %revision, accepted, "applied");
                Some(outcome)
            }
            Body::Membership(nodes) => {
                *membership = Some(StoredMembership::new(Some(id), nodes));
                None
            }
        };
        answers.push((responder, Applied(outcome)));
    }
    let gate = system::gate(&draft)?;
    Ok(Evolved {
        changes: draft.into_changes(),
        hashes,
        journal_floor: (gate.journal_floor != floor_before).then_some(gate.journal_floor),
        mark: mark.filter(|_| gate.feature_level >= replica_hash::FEATURE_LEVEL),
    })
}

/// The planted bug of a node with another state than the others.
fn flip_a_bit(changes: &mut Changes) {
    let is_planted = mutant::on(Mutant::StateBitFlip) || mutant::on(Mutant::OddAnswers);
    if !is_planted || !is_struck() {
        return;
    }
    for (key, value) in changes {
        if key.first() == Some(&keys::KV)
            && let Some(value) = value
        {
            let middle = value.len() / 2;
            value[middle] ^= 1;
        }
    }
}

/// Simulated nodes share a process, and only one of them has the bug.
fn is_struck() -> bool {
    #[cfg(feature = "simulation")]
    if let Some(machine) = crate::platform::runtime::current_machine() {
        return machine == 2;
    }
    true
}

impl RaftStateMachine<TypeConfig> for StateStore {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.standing.applied, self.standing.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(first) = entries.next().await {
            let first = Coming::new(first?, &self.state.counters);
            let mut bytes = first.bytes;
            let mut marked = first.is_mark();
            let mut batch = vec![first];
            while !marked
                && batch.len() < BATCH_ENTRIES_MAX
                && bytes < BATCH_BYTES_MAX
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                let next = Coming::new(next?, &self.state.counters);
                bytes += next.bytes;
                marked = next.is_mark();
                batch.push(next);
            }
            self.apply_batch(batch, bytes).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.state.clone())
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMeta, snapshot: SnapshotHandle) -> io::Result<()> {
        let state = self.state.clone();
        let installed = blocking(move || state.install(&snapshot)).await?;
        self.standing = installed.unwrap_or_else(|error| die("installing a snapshot", error));
        let mark = self.standing.kept.as_ref().and_then(HashState::last_mark);
        self.state.marks.send_replace(mark);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let current = self.state.current_snapshot().clone();
        current
            .map(|snapshot| {
                let meta = snapshot.manifest.meta()?;
                Ok(Snapshot { meta, snapshot })
            })
            .transpose()
    }
}

/// Builds one snapshot while further entries are applied.
pub(crate) struct Builder(Arc<State>);

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotHandle;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let state = self.0.clone();
        if mutant::on(Mutant::PurgeBeforeSnapshot)
            && let Some(older) = state.current_snapshot().clone()
        {
            let standing = state.generation().disk().standing()?;
            let meta = Manifest::new(&standing, Vec::new()).meta()?;
            return Ok(Snapshot {
                meta,
                snapshot: older,
            });
        }
        let built = blocking(move || full_disk::retry(|| state.build_snapshot())).await?;
        Ok(built.unwrap_or_else(|error| die("building a snapshot", error)))
    }
}
