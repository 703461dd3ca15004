//! Point-in-time recovery: the archived write-ahead log (WAL) of a database, and the backups on which it can be replayed.
//!
//! All times here are by the clock of the database's node, as are those of its commits.

use super::draft::{Draft, Verdict};
use super::{
    ArchiveEvent, Backups, Directories, DirectoryEvent, Identity, Refusal, SAFEGUARDS_FEATURE_LEVEL,
    UPLOADED, archive, backups, directories, is_external,
};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, Millis, NodeId, Range, Revision, Table, Txn, View};
use crate::deployments::addons;
use crate::deployments::apps::Name;
use crate::files::Digest;
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(super) const DAY_MS: u64 = 24 * 3_600_000;

/// WAL files that a node has archived together, as a tar archive among the cluster's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalBatch {
    pub digest: Digest,
    /// When the last of them was written.
    pub until: Millis,
}

/// A backup on which WAL can be replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub backup: u64,
    /// It needs no batch from before this revision.
    pub requested: Revision,
    /// The earliest time to which it can be recovered.
    pub from: Millis,
}

/// The WAL of one generation of the data, without a gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// The directory in which it was last written.
    pub directory: Option<Identity>,
    /// Its batches are those of these revisions.
    pub first: Revision,
    pub last: Revision,
    /// Log time.
    pub began_at: Millis,
    pub until: Millis,
    /// Oldest first.
    pub bases: Vec<Base>,
    pub is_closed: bool,
}

/// The WAL that a restore replays on its backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The app that has archived it.
    pub source: Name,
    pub backup: u64,
    pub first: Revision,
    pub last: Revision,
    /// A restore fails if any of them has expired since.
    pub batches: u64,
    /// `None` to replay everything.
    pub target: Option<Millis>,
    /// The time of the recovered data.
    pub until: Millis,
}

pub(super) const WAL: Table<(Name, u64), WalBatch> = Table::new(keys::WAL_BATCHES, "wal batches");

/// The WAL that an app has archived at these revisions.
pub fn batches(
    view: &dyn View,
    app: &Name,
    first: Revision,
    last: Revision,
) -> Result<Vec<(Revision, WalBatch)>, Fault> {
    let range = Range::within(app)
        .at_least(&(app.clone(), first.0))
        .below(&(app.clone(), last.0.saturating_add(1)));
    Ok(WAL
        .list(view, &range, usize::MAX)?
        .into_iter()
        .map(|((_, at), batch)| (Revision(at), batch))
        .collect())
}

impl Chain {
    /// The backups that retention must keep: the first of each day, so that no recovery replays much more than a day.
    pub(super) fn daily_bases(&self) -> impl Iterator<Item = u64> {
        let mut days = BTreeSet::new();
        self.bases
            .iter()
            .filter(move |it| days.insert(it.from.0 / DAY_MS))
            .map(|it| it.backup)
    }
}

impl Directories {
    fn usable_bases<'a>(&'a self, chain: &'a Chain) -> impl DoubleEndedIterator<Item = &'a Base> {
        chain.bases.iter().filter(|base| !self.has_failed(base.backup))
    }

    pub(super) fn period(&self, chain: &Chain) -> Option<(Millis, Millis)> {
        let from = self.usable_bases(chain).next()?.from;
        (from <= chain.until).then_some((from, chain.until))
    }

    /// The first and the last time of each period to which the data can be recovered, oldest first.
    pub fn recoverable(&self) -> Vec<(Millis, Millis)> {
        self.chains
            .iter()
            .filter_map(|chain| self.period(chain))
            .collect()
    }

    /// The directory that stands for the current data, even while a member is rebuilt.
    fn lineage(&self) -> Option<Identity> {
        self.current.or(self.rebuilding)
    }

    pub(super) fn current_chain(&self) -> Option<&Chain> {
        self.chains
            .last()
            .filter(|chain| chain.directory.map(|it| it.generation) == self.lineage().map(|it| it.generation))
    }

    /// The chain that the next WAL of the current data continues.
    pub fn growing_chain(&self) -> Option<&Chain> {
        self.current_chain().filter(|it| !it.is_closed)
    }

    /// Since when WAL has been archived that no backup can replay.
    pub fn lacks_base_since(&self) -> Option<Millis> {
        self.growing_chain()
            .filter(|it| it.bases.is_empty())
            .map(|it| it.began_at)
    }

    /// The latest state of the current data that WAL can recover, unless a backup has more.
    pub(super) fn latest(&self) -> Option<(&Chain, Millis)> {
        let current = self.lineage()?;
        let is_own = |it: Identity| it.generation == current.generation || it.id == current.id;
        for chain in self.chains.iter().rev() {
            let Some(base) = self.usable_bases(chain).next_back() else {
                continue;
            };
            if chain.directory.is_some_and(is_own) {
                let is_open = !chain.is_closed && self.current_chain() == Some(chain);
                let has_most = is_open || self.last_backup.is_none_or(|last| last == base.backup);
                return has_most.then_some((chain, chain.until.max(base.from)));
            }
            // The data was itself recovered, and has no backup yet.
            if let Some(replay) = &self.replay
                && self.last_backup.is_none()
                && chain.bases.iter().any(|it| Some(it.backup) == self.origin)
            {
                return Some((chain, replay.until));
            }
        }
        None
    }

    /// Whether WAL is archived in vain, because the backups since it began are dumps.
    pub fn archives_in_vain(&self, backups: &Backups) -> bool {
        self.lacks_base_since().is_some_and(|since| {
            backups
                .kept
                .iter()
                .any(|it| it.is_dump && it.node != UPLOADED && it.at > since)
        })
    }

    /// The chain to which WAL and bases are added, which begins now if there is none.
    pub(super) fn open_chain(&mut self, revision: Revision, now: Millis) -> &mut Chain {
        if self.growing_chain().is_none() {
            self.chains.push(Chain {
                directory: self.lineage(),
                first: revision,
                last: revision,
                began_at: now,
                until: Millis(0),
                bases: Vec::new(),
                is_closed: false,
            });
        }
        let directory = self.lineage();
        let chain = self.chains.last_mut().expect("a chain was just added");
        chain.directory = directory;
        chain
    }

    pub(super) fn close_chain(&mut self) {
        if let Some(chain) = self.chains.last_mut() {
            chain.is_closed = true;
        }
    }
}

/// How to recover the data of `source` to a time, or to its latest archived state. `None` if the archive does not cover that.
pub fn plan_replay(view: &dyn View, source: &Name, target: Option<Millis>) -> Result<Option<Replay>, Fault> {
    let mut row = directories(view, source)?;
    let planned = plan_on(view, source, &row, target)?;
    if planned.is_some() || target.is_none() || system::gate(view)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        return Ok(planned);
    }
    // A user may still try a base that has failed its verification.
    row.verifications.clear();
    plan_on(view, source, &row, target)
}

fn plan_on(
    view: &dyn View,
    source: &Name,
    row: &Directories,
    target: Option<Millis>,
) -> Result<Option<Replay>, Fault> {
    let covers = |chain: &&Chain| {
        row.period(chain)
            .is_some_and(|(from, until)| (Some(from)..=Some(until)).contains(&target))
    };
    let found = match target {
        Some(_) => row.chains.iter().rfind(covers).zip(target),
        None => row.latest(),
    };
    let Some((chain, until)) = found else {
        return Ok(None);
    };
    let Some(base) = row.usable_bases(chain).rfind(|base| base.from <= until) else {
        return Ok(None);
    };
    let first = base.requested.max(chain.first);
    let mut needed = batches(view, source, first, chain.last)?;
    // A commit gets its time before it is written, so it may be in the following batch.
    if let Some(index) = needed.iter().position(|(_, batch)| batch.until > until) {
        needed.truncate(if mutant::on(Mutant::ReplayEndsEarly) {
            index
        } else {
            index + 2
        });
    }
    // After a failover, the archive can have later commits than it is known to have.
    let is_exact = target.is_some() && system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL;
    Ok(Some(Replay {
        source: source.clone(),
        backup: base.backup,
        first,
        last: needed.last().map_or(first, |(at, _)| *at),
        batches: needed.len() as u64,
        target: (is_exact || until < chain.until).then_some(until),
        until,
    }))
}

/// Whether both apps run managed add-ons of the same kind.
pub fn can_recover_into(view: &dyn View, source: &Name, app: &Name) -> Result<bool, Fault> {
    let kind = |app| Ok::<_, Fault>(addons::served_by(view, app)?.map(|id| id.kind));
    Ok(kind(source)? == kind(app)? && !is_external(view, app)?)
}

/// Deletes the batches that are in none of the chains.
pub(super) fn delete_others(txn: &mut Txn<'_>, app: &Name, chains: &[Chain]) -> Result<(), Fault> {
    for (key, _) in WAL.list(txn, &Range::within(app), usize::MAX)? {
        if !chains
            .iter()
            .any(|chain| (chain.first..=chain.last).contains(&Revision(key.1)))
        {
            WAL.delete(txn, &key);
        }
    }
    Ok(())
}

impl Draft<'_> {
    /// Accepts a batch whose files are unknown.
    pub(super) fn archive_wal(&mut self, directory: Identity, batch: WalBatch) -> Verdict {
        if self.admit_wal(directory)?.is_some() {
            self.store_wal(&archive(self.view, &self.app)?, batch)?;
            if self.has_level(SAFEGUARDS_FEATURE_LEVEL)? {
                self.record_archive(ArchiveEvent::Unproven);
            }
        }
        Ok(())
    }

    /// The member whose directory has the WAL. `None` if the WAL is not wanted.
    pub(super) fn admit_wal(&mut self, directory: Identity) -> Verdict<Option<Name>> {
        let is_deleting = self.declared()?.deleting;
        let member = self.member_with(directory)?;
        // Data that is on trial may yet be discarded.
        if is_deleting || member.is_none() || self.row.previous().is_some() {
            return self.refuse(|app| Refusal::Restoring { app });
        }
        // A server that stops archiving still delivers its last file, which must not begin a chain.
        if self.wants_archive()? {
            return Ok(member);
        }
        if self.row.chains.last().is_some_and(|it| !it.is_closed) {
            self.record(DirectoryEvent::ChainClosed);
        }
        Ok(None)
    }

    /// The app whose directory has the current data: this one, or another member of its database.
    fn member_with(&self, directory: Identity) -> Result<Option<Name>, Fault> {
        if let Some((_, group)) = addons::replication::group_of(self.view, &self.app)?
            && self.row.replaced < group.formed
        {
            for member in group.members {
                if directories(self.view, &member)?.current == Some(directory) {
                    return Ok(Some(member));
                }
            }
        }
        Ok((self.row.current == Some(directory)).then(|| self.app.clone()))
    }

    /// The base backup of another app must have been added to this app's backups.
    pub(super) fn begin_recovery(
        &mut self,
        source: &Name,
        target: Option<Millis>,
        node: Option<NodeId>,
    ) -> Verdict {
        if self.is_busy() {
            return self.refuse(|app| Refusal::Restoring { app });
        }
        if !can_recover_into(self.view, source, &self.app)? {
            return self.refuse(|app| Refusal::OtherKind { app });
        }
        let Some(replay) = plan_replay(self.view, source, target)? else {
            return self.refuse(|_| Refusal::NotRecoverable { app: source.clone() });
        };
        let digest = backups(self.view, source)?.get(replay.backup).map(|it| it.digest);
        let Some(base) = self.backups.kept.iter().rfind(|it| Some(it.digest) == digest) else {
            return self.refuse(|app| Refusal::BackupNotFound { app });
        };
        self.begin_restore(Some(base.number), node)?;
        self.plan_recovery(replay, target.is_none())
    }
}
