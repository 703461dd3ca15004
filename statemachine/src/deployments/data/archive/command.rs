//! Decides whether WAL and base backups continue the archive.

use super::super::draft::{Draft, Verdict};
use super::super::{
    Base, Chain, DirectoryCommand, DirectoryEvent, Identity, Refusal, Replay, WalBatch, batches, directories,
};
use super::{
    Archive, ArchiveEvent, FLUSHES, Gap, GapCause, Position, SEGMENTS, Segment, archive, is_behind_archive,
};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, Millis, Order, Range, Revision};
use crate::deployments::addons::{self, replication};
use crate::deployments::apps::Name;
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};

use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;

/// The maximum number of files in one batch.
const SEGMENTS_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveCommand {
    /// As [`DirectoryCommand::ArchiveWal`], for consecutive files.
    Extend {
        directory: Identity,
        batch: WalBatch,
        segments: Vec<Segment>,
    },
    /// The server has not started, because its directory lacks archived writes.
    ReportBehind,
    /// The recovery in progress has replayed its WAL.
    ReportRecovery {
        notes: String,
    },
    SetBudget {
        bytes: u64,
    },
    /// Sets the budget unless there is one.
    SetDefaultBudget {
        bytes: u64,
    },
    /// Drop what the recovery period and the budget have no room for.
    Expire,
    /// A server has read the batches up to this one.
    FinishCheck {
        through: Revision,
    },
    /// This batch does not continue the earlier ones.
    Cut {
        at: Revision,
        cause: GapCause,
    },
    /// Have the server archive its latest writes.
    Flush,
    /// The writes from before the request at this revision are archived.
    FinishFlush {
        since: Revision,
    },
}

impl ArchiveCommand {
    /// This command for an app.
    pub fn on(self, app: &Name) -> crate::Command {
        DirectoryCommand::Archive(self).on(app)
    }
}

/// How consecutive files relate to the open chain.
enum Fit {
    /// Those from this index on continue it.
    Continues(usize),
    /// It has all of them, or no longer needs them.
    Known,
    /// `None` if they are of another server, as after a major upgrade.
    Breaks(Option<GapCause>),
}

impl Draft<'_> {
    pub(in super::super) fn decide_archive(&mut self, command: &ArchiveCommand) -> Verdict {
        let archive = archive(self.view, &self.app)?;
        let event = match *command {
            ArchiveCommand::Extend {
                directory,
                batch,
                ref segments,
            } => return self.extend(&archive, directory, batch, segments),
            ArchiveCommand::ReportBehind => {
                let is_new = self.row.growing_chain().is_some() && !is_behind_archive(self.view, &self.app)?;
                self.row.current.filter(|_| is_new).map(ArchiveEvent::FellBehind)
            }
            ArchiveCommand::ReportRecovery { ref notes } => (self.row.replay.is_some()
                && self.row.previous().is_some())
            .then(|| ArchiveEvent::Replayed(bounded(notes, REASON_BYTES_MAX))),
            ArchiveCommand::SetBudget { bytes } => {
                if addons::served_by(self.view, &self.app)?.is_none() || self.row.current.is_none() {
                    return self.refuse(|app| Refusal::NoArchive { app });
                }
                Some(ArchiveEvent::BudgetSet {
                    bytes,
                    is_unbounded: false,
                })
            }
            ArchiveCommand::SetDefaultBudget { bytes } => {
                (archive.budget.is_none() && !self.row.chains.is_empty()).then_some(ArchiveEvent::BudgetSet {
                    bytes,
                    is_unbounded: archive.is_unbounded,
                })
            }
            ArchiveCommand::Expire => return self.expire_archive(&archive),
            ArchiveCommand::FinishCheck { through } => (archive.needs_check() && through > archive.checked)
                .then_some(ArchiveEvent::Checked { through }),
            ArchiveCommand::Cut { at, cause } => return self.cut(at, cause),
            ArchiveCommand::Flush => self.row.growing_chain().map(|_| ArchiveEvent::FlushRequested),
            ArchiveCommand::FinishFlush { since } => {
                (FLUSHES.get(self.view, &self.app)? == Some(since)).then_some(ArchiveEvent::Flushed)
            }
        };
        if let Some(event) = event {
            self.record_archive(event);
        }
        Ok(())
    }

    pub(in super::super) fn record_archive(&mut self, event: ArchiveEvent) {
        self.record(DirectoryEvent::Archive(event));
    }

    fn extend(
        &mut self,
        archive: &Archive,
        directory: Identity,
        batch: WalBatch,
        run: &[Segment],
    ) -> Verdict {
        let is_consecutive = run.windows(2).all(|pair| pair[1].follows(&pair[0]));
        if !is_consecutive || !(1..=SEGMENTS_MAX).contains(&run.len()) {
            return self.refuse(|app| Refusal::NoArchive { app });
        }
        let Some(member) = self.admit_wal(directory)? else {
            return Ok(());
        };
        let mut new = run;
        let mut is_needed = true;
        if let Some(chain) = self.row.growing_chain().cloned() {
            match self.fit(archive, &chain, run, batch.until)? {
                Fit::Known => return Ok(()),
                // A former primary may have files that the new one has replaced.
                Fit::Breaks(_) if !self.is_primary(&member)? => return Ok(()),
                Fit::Breaks(cause) => self.break_chain(&chain, cause),
                Fit::Continues(index) => {
                    new = &run[index..];
                    let awaited = |base: &Base| archive.awaited.get(&base.backup);
                    if archive.end.is_none() && chain.bases.iter().any(|it| awaited(it).is_none()) {
                        self.record_archive(ArchiveEvent::Unproven);
                    }
                    // A backlog must not use up the budget that a new base has freed.
                    let last = run[run.len() - 1].position.number;
                    let is_ahead = |base| awaited(base).is_some_and(|end| end.number > last);
                    is_needed = chain.bases.is_empty() || !chain.bases.iter().all(is_ahead);
                }
            }
        }
        if is_needed {
            self.store_wal(archive, batch)?;
        }
        self.record_archive(ArchiveEvent::Extended {
            segments: new.to_vec(),
            member,
        });
        Ok(())
    }

    pub(in super::super) fn store_wal(&mut self, archive: &Archive, batch: WalBatch) -> Verdict {
        if archive.has_used(100) {
            return self.refuse(|app| Refusal::ArchiveFull { app });
        }
        self.record(DirectoryEvent::WalArchived(batch));
        Ok(())
    }

    fn is_primary(&self, member: &Name) -> Result<bool, Fault> {
        Ok(match replication::working_group(self.view, &self.app)? {
            Some((_, group)) => group.leader().or(group.primary.as_ref()) == Some(member),
            None => *member == self.app,
        })
    }

    fn fit(&self, archive: &Archive, chain: &Chain, run: &[Segment], until: Millis) -> Result<Fit, Fault> {
        let mut known = 0;
        if let Some((end, _)) = archive.end.as_ref().filter(|_| !mutant::on(Mutant::GapIgnored)) {
            if run[0].position.system != end.position.system {
                return Ok(Fit::Breaks(None));
            }
            known = run.partition_point(|it| it.position.number <= end.position.number);
            let is_same = match run[..known].last() {
                Some(last) => match self.archived(end, chain, last.position.number)? {
                    Some(archived) => archived.is_copy_of(last),
                    // A file from before the chain cannot have been written after it.
                    None => until <= chain.until,
                },
                None if run[0].position.number - 1 > end.position.number => {
                    return Ok(Fit::Breaks(Some(GapCause::Missing)));
                }
                None => run[0].follows(end),
            };
            if !is_same {
                return Ok(Fit::Breaks(Some(GapCause::Diverged)));
            }
        }
        let mut awaited = chain
            .bases
            .iter()
            .filter_map(|it| archive.awaited.get(&it.backup));
        Ok(if known == run.len() {
            Fit::Known
        } else if awaited.any(|end| Segment::misses(&run[known..], *end)) {
            Fit::Breaks(Some(GapCause::Diverged))
        } else {
            Fit::Continues(known)
        })
    }

    /// The file with this number in a chain that ends with `end`.
    fn archived(&self, end: &Segment, chain: &Chain, number: u64) -> Result<Option<Segment>, Fault> {
        let mut found = Some(*end).filter(|it| it.position.number == number);
        if found.is_none() {
            let range = Range::within(&self.app).at_least(&(self.app.clone(), chain.first.0));
            SEGMENTS.scan(self.view, &range, Order::Descending, |_, segments| {
                found = segments.iter().find(|it| it.position.number == number).copied();
                Ok(if segments.iter().any(|it| it.position.number <= number) {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                })
            })?;
        }
        Ok(found)
    }

    /// The next WAL or base begins a new chain.
    fn break_chain(&mut self, chain: &Chain, cause: Option<GapCause>) {
        self.record(DirectoryEvent::ChainClosed);
        if let Some((cause, (_, after))) = cause.zip(self.row.period(chain)) {
            self.record_archive(ArchiveEvent::GapFound(Gap { cause, after }));
        }
    }

    /// Records a base unless the archived WAL has already passed it on another timeline, or began after it.
    pub(in super::super) fn add_base(&mut self, base: Base, end: Position) -> Verdict {
        let archive = archive(self.view, &self.app)?;
        let mut is_reached = false;
        if let Some((chain, (last, _))) = self.row.growing_chain().zip(archive.end.as_ref()) {
            let is_other_server = end.system != last.position.system;
            if is_other_server || end.number <= last.position.number {
                let archived = self.archived(last, chain, end.number)?;
                is_reached = archived.is_some_and(|it| it.position == end);
                if !is_reached && !is_other_server && !chain.bases.is_empty() {
                    return Ok(());
                }
                if !is_reached {
                    self.record(DirectoryEvent::ChainClosed);
                }
            }
        }
        self.record(DirectoryEvent::BaseAdded(base));
        if !is_reached {
            let backup = base.backup;
            self.record_archive(ArchiveEvent::BaseAwaited { backup, end });
        }
        Ok(())
    }

    fn cut(&mut self, at: Revision, cause: GapCause) -> Verdict {
        let mut kept = self.row.chains.clone();
        let Some(index) = kept.iter().position(|it| (it.first..=it.last).contains(&at)) else {
            return Ok(());
        };
        let whole = kept[index].clone();
        let (earlier_bases, later_bases) = whole.bases.iter().partition(|it| it.requested < at);
        let last = Revision(at.0 - 1);
        let earlier_batches = batches(self.view, &self.app, whole.first, last)?;
        let until = earlier_batches
            .iter()
            .map(|(_, it)| it.until)
            .max()
            .unwrap_or_default();
        let earlier = Chain {
            last,
            until,
            bases: earlier_bases,
            is_closed: true,
            ..whole.clone()
        };
        let later = Chain {
            first: at,
            began_at: self.ctx.now,
            bases: later_bases,
            ..whole
        };
        let Some(base) = earlier.bases.first() else {
            return Ok(());
        };
        let after = until.max(base.from);
        kept.splice(index..=index, [earlier, later]);
        self.record(DirectoryEvent::WalExpired { kept });
        self.record_archive(ArchiveEvent::GapFound(Gap { cause, after }));
        Ok(())
    }

    /// Continues with a directory that lacks archived writes. They stay recoverable.
    pub(in super::super) fn accept_older_data(&mut self) -> Verdict {
        if let Some(chain) = self.row.growing_chain().cloned()
            && is_behind_archive(self.view, &self.app)?
        {
            self.break_chain(&chain, None);
        }
        Ok(())
    }

    /// `is_latest` tells whether the recovery is meant to bring back everything.
    pub(in super::super) fn plan_recovery(&mut self, replay: Replay, is_latest: bool) -> Verdict {
        if self.has_level(super::SAFEGUARDS_FEATURE_LEVEL)? {
            let source = directories(self.view, &replay.source)?;
            let archived_until = source.current_chain().map(|it| it.until);
            let missing_until = archived_until.filter(|it| is_latest && *it > replay.until);
            self.record_archive(ArchiveEvent::RecoveryPlanned { missing_until });
        }
        self.record(DirectoryEvent::ReplayPlanned(replay));
        Ok(())
    }
}
