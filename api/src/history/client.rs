//! Calls that span all areas: the journal, batches, differences, manifests.

use super::{DIFF, WHY};
use crate::batch::BATCH;
use crate::client::{Answer, Client, Error, Paging, Stream};
use crate::journal::{EVENTS, JOURNAL};
use crate::manifest::routes::{APPLY, EXPORT, PLAN};
use crate::wire::history::{Diff, Why};
use crate::wire::manifest::{Exported, Manifest, Plan};
use crate::wire::{Batch, Entry, JournalPage, Results, Time};

/// A range of the journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalRange {
    /// After this revision; from the beginning of what is kept without it.
    pub after: Option<u64>,
    /// Before this revision.
    pub before: Option<u64>,
    /// Whether to return the newest entries of the range instead of the oldest.
    pub newest: bool,
    /// Only these areas; all if empty.
    pub areas: Vec<String>,
}

/// A filter on events, besides their range in the journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalFilter {
    /// Since this time, by log time.
    pub since: Option<Time>,
    /// Only events of actors whose name contains this.
    pub actor: Option<String>,
}

impl Client {
    /// Applies commands in one revision: all of them or none.
    pub async fn batch(&self, batch: &Batch) -> Answer<Results> {
        self.call(BATCH.call().json(batch)).await
    }

    /// A page of the journal.
    pub async fn journal(&self, which: &JournalRange, limit: usize) -> Answer<JournalPage> {
        self.journal_of(which, &JournalFilter::default(), limit).await
    }

    /// A page of those events of the journal that pass a filter.
    pub async fn journal_of(
        &self,
        which: &JournalRange,
        filter: &JournalFilter,
        limit: usize,
    ) -> Answer<JournalPage> {
        let mut call = JOURNAL
            .call()
            .maybe("after", which.after)
            .maybe("before", which.before)
            .query("limit", limit.to_string());
        if which.newest {
            call = call.query("newest", "true");
        }
        for area in &which.areas {
            call = call.query("area", area);
        }
        let since = filter.since.map(|since| since.0.to_rfc3339());
        let call = call.maybe("since", since).maybe("actor", filter.actor.as_ref());
        self.read_present(call).await
    }

    /// A page of what changed between two revisions, up to the present without `to`.
    pub async fn diff(&self, from: u64, to: Option<u64>, areas: &[String], page: Paging) -> Answer<Diff> {
        let mut call = DIFF
            .call()
            .query("from", from.to_string())
            .maybe("to", to)
            .page(page);
        for area in areas {
            call = call.query("area", area);
        }
        self.read_present(call).await
    }

    /// A page of the events that made an object what it is, those before `before`; with `all`, also what happened
    /// before it was created.
    pub async fn why(&self, object: &str, before: Option<u64>, all: bool, limit: usize) -> Answer<Why> {
        let call = WHY
            .call()
            .query("object", object)
            .maybe("before", before)
            .maybe("all", all.then_some(true))
            .query("limit", limit.to_string());
        self.read_present(call).await
    }

    /// Follows the journal after `after`, from now on without it.
    pub async fn events(&self, after: Option<u64>, areas: &[String]) -> Result<Stream<Entry>, Error> {
        let areas = areas.iter().map(|area| ("area", area.clone())).collect();
        Stream::open(self, EVENTS.path, areas, after).await
    }

    /// The changes that applying `manifest` would make.
    pub async fn plan(&self, manifest: &Manifest) -> Answer<Plan> {
        self.read(PLAN.call().read_only().json(manifest)).await
    }

    /// Makes everything as `manifest` declares it, in one revision or not at all.
    pub async fn apply(&self, manifest: &Manifest) -> Answer<Plan> {
        self.call(APPLY.call().json(manifest)).await
    }

    /// Everything of these kinds (of all without any) as a manifest declares it.
    pub async fn export(&self, kinds: &[String]) -> Answer<Exported> {
        let mut call = EXPORT.call();
        for kind in kinds {
            call = call.query("kind", kind);
        }
        self.read(call).await
    }
}
