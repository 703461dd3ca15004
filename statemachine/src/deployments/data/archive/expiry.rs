//! Keeps an archive within its recovery period and its budget.

use super::super::draft::{Draft, Verdict};
use super::super::wal::DAY_MS;
use super::super::{
    Backups, Chain, Directories, DirectoryEvent, SAFEGUARDS_FEATURE_LEVEL, backups, directories,
};
use super::{Archive, ArchiveEvent, archive, is_behind_archive};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, Millis, Revision, View};
use crate::deployments::addons::{self, Options};
use crate::deployments::apps::Name;
use crate::log::system;

/// The share of the budget at which a new base is taken, if none would let WAL expire.
const NEW_BASE_PERCENT: u64 = 50;
/// The share at which the oldest WAL expires early.
const SHORTEN_PERCENT: u64 = 90;

fn configuration(view: &dyn View, app: &Name) -> Result<addons::Configuration, Fault> {
    let id = addons::served_by(view, app)?;
    id.map_or(Ok(addons::Configuration::default()), |id| {
        addons::configuration(view, &id)
    })
}

/// For how many days an app's WAL is kept.
fn recovery_days(view: &dyn View, app: &Name) -> Result<u32, Fault> {
    let configuration = configuration(view, app)?;
    let mut applied = configuration.applied.clone();
    let changed = Options {
        recovery_days: configuration.wanted().recovery_days,
        ..applied.clone()
    };
    // Applying a request takes space. One that changes nothing else has no mistake for which it could be refused.
    if changed == *configuration.wanted() && system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL {
        applied = changed;
    }
    Ok(applied.recovery_days.unwrap_or(addons::RECOVERY_DAYS))
}

/// The chains without what no recovery to the last `days` needs. `asked` is the request of a backup that is being added.
fn within_period(row: &Directories, asked: Option<Revision>, days: u32, now: Millis) -> Vec<Chain> {
    let horizon = Millis(now.0.saturating_sub(u64::from(days) * DAY_MS));
    let open = row.growing_chain().map(|it| it.last);
    let mut chains = row.chains.clone();
    chains.retain(|it| days > 0 && (Some(it.last) == open || (it.until > horizon && !it.bases.is_empty())));
    for chain in &mut chains {
        let oldest = chain
            .bases
            .iter()
            .rposition(|it| it.from <= horizon && !row.has_failed(it.backup));
        chain.bases.drain(..oldest.unwrap_or(0));
        let base = if mutant::on(Mutant::WalExpiresEarly) {
            chain.bases.last()
        } else {
            chain.bases.first()
        };
        let needed = base.map(|it| it.requested).or(asked);
        chain.first = chain.first.max(needed.unwrap_or_default());
    }
    chains
}

/// The chains without their oldest WAL. `None` if no backup has its writes yet.
fn shortened(row: &Directories, backups: &Backups) -> Option<Vec<Chain>> {
    let latest = row
        .latest_own_backup(backups)
        .filter(|it| !row.has_failed(it.number))?;
    let mut chains = row.chains.clone();
    let is_open = chains.len() == 1 && row.growing_chain().is_some();
    let oldest = chains.first_mut()?;
    match oldest.bases.first() {
        Some(base) if base.backup >= latest.number => return None,
        Some(_) => drop(oldest.bases.remove(0)),
        None if latest.at < oldest.began_at => return None,
        None => {}
    }
    match oldest.bases.first() {
        Some(base) => oldest.first = oldest.first.max(base.requested),
        None if is_open => {
            let needed = backups.asked.unwrap_or(Revision(oldest.last.0 + 1));
            oldest.first = oldest.first.max(needed);
        }
        None => drop(chains.remove(0)),
    }
    Some(chains).filter(|it| *it != row.chains)
}

/// A restore needs the WAL that it has planned with, and the backups of lost data may be all that is left of it.
fn may_expire(view: &dyn View, app: &Name, row: &Directories, days: u32) -> Result<bool, Fault> {
    let is_lost = row.is_lost(super::super::get(view, app)?.as_ref()) || is_behind_archive(view, app)?;
    Ok(row.operation.is_none() && (days == 0 || !is_lost))
}

/// When [`Expire`](super::ArchiveCommand::Expire) next has an effect.
pub fn expires_at(view: &dyn View, app: &Name) -> Result<Option<Millis>, Fault> {
    let row = directories(view, app)?;
    if row.chains.is_empty() || system::gate(view)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        return Ok(None);
    }
    let (backups, days) = (backups(view, app)?, recovery_days(view, app)?);
    if !may_expire(view, app, &row, days)? {
        return Ok(None);
    }
    if archive(view, app)?.has_used(SHORTEN_PERCENT) && shortened(&row, &backups).is_some() {
        return Ok(Some(Millis(0)));
    }
    let bases = row.chains.iter().flat_map(|it| &it.bases).map(|it| it.from);
    let times = bases.chain(row.chains.iter().map(|it| it.until));
    let candidates = times
        .map(|at| at.plus(u64::from(days) * DAY_MS))
        .chain([Millis(0)]);
    Ok(candidates
        .filter(|at| expired(&row, &backups, days, *at).is_some())
        .min())
}

/// As [`within_period`], unless that changes nothing or drops writes that no backup has. A backup in progress may yet fail.
fn expired(row: &Directories, backups: &Backups, days: u32, now: Millis) -> Option<Vec<Chain>> {
    let kept = within_period(row, None, days, now);
    let backed_up_at = row.latest_own_backup(backups).map(|it| it.at);
    let is_spare =
        |chain: &Chain| Some(chain.until) < backed_up_at || kept.iter().any(|it| it.last == chain.last);
    (kept != row.chains && (days == 0 || row.chains.iter().all(is_spare))).then_some(kept)
}

/// Whether only a new base lets an archive stay within its budget.
pub fn needs_base(archive: &Archive, row: &Directories, backups: &Backups) -> bool {
    archive.has_used(NEW_BASE_PERCENT) && row.growing_chain().is_some() && shortened(row, backups).is_none()
}

impl Draft<'_> {
    /// Whether the server is to archive its WAL.
    pub(in super::super) fn wants_archive(&self) -> Result<bool, Fault> {
        Ok(configuration(self.view, &self.app)?.wanted().recovery_days != Some(0))
    }

    /// Drops what no recovery to the add-on's last `recovery_days` needs, and returns the remaining chains.
    pub(in super::super) fn expire_wal(&mut self) -> Verdict<Vec<Chain>> {
        let days = recovery_days(self.view, &self.app)?;
        let kept = within_period(&self.row, self.backups.asked, days, self.ctx.now);
        if kept != self.row.chains {
            self.record(DirectoryEvent::WalExpired { kept: kept.clone() });
        }
        Ok(kept)
    }

    pub(super) fn expire_archive(&mut self, archive: &Archive) -> Verdict {
        let days = recovery_days(self.view, &self.app)?;
        if !may_expire(self.view, &self.app, &self.row, days)? {
            return Ok(());
        }
        if let Some(kept) = expired(&self.row, &self.backups, days, self.ctx.now) {
            self.record(DirectoryEvent::WalExpired { kept });
        } else if archive.has_used(SHORTEN_PERCENT)
            && let Some(kept) = shortened(&self.row, &self.backups)
        {
            self.record(DirectoryEvent::WalExpired { kept });
            self.record_archive(ArchiveEvent::Shortened);
        }
        Ok(())
    }
}
