//! `/v1/events` and `/v1/journal`: everything that happened, as a stream and by the page.

pub(crate) mod stream;
mod timeline;

use crate::areas::{area_of, shows, visible};
use crate::convert::Convert;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Many, Page, query};
use crate::server::problem::{Problem, QUERY_INVALID};
use crate::server::request::{Params, Present};
use crate::subjects::{Subject, subject};
use crate::wire;
use axum::response::Response;
use http::HeaderMap;
use onward_statemachine::journal::{self, Record};
use onward_statemachine::{Event, Millis, Revision, history};
use stream::{Lens, compacted, follow};

/// The records that one page looks at, however few of them are wanted.
const SCAN_MAX: usize = 20_000;

endpoints! {
    tag "events", and timeline::routes;

    /// Stream the event log, one message per revision
    EVENTS => stream,
        Any(Read), query<Following>, stream<wire::Entry>;

    /// List events (pass `next_after` as `after` to get the next page)
    JOURNAL => list,
        Any(Read), query<Reading>, answer<wire::JournalPage>;
}

query! {
    Following {
        /// Start after this revision, or at the beginning if 0. By default, only new events are sent.
        after: Option<Revision>,
        /// Filter by area. Can be repeated.
        area: Many<String>,
        /// Filter by object name, in the same format as for `/v1/why`.
        object: Option<Vec<u8>>,
        /// Return summaries in the format of `/v1/timeline`.
        brief: Option<bool>,
    }
}
query! {
    /// A range of the journal.
    Reading {
        /// Only return events after this revision. By default, the list starts at the oldest retained event.
        after: Option<Revision>,
        /// Only return events before this revision.
        before: Option<Revision>,
        /// Return the newest matching events instead of the oldest. Results are still sorted by revision.
        newest: Option<bool>,
        /// Filter by area. Can be repeated.
        area: Many<String>,
        /// Only return events logged at or after this time (RFC 3339).
        since: Option<wire::Time>,
        /// Only return events whose actor name contains this text (case-insensitive).
        actor: Option<String>,
        fresh: Present,
        page: Page,
    }
}

/// A filter for the events of some areas, and maybe of one object.
pub(crate) struct Areas {
    names: Vec<String>,
    object: Option<Subject>,
}

impl Areas {
    pub(super) fn of(areas: Many<String>) -> Result<Self, Problem> {
        match areas
            .0
            .iter()
            .find(|area| !wire::Event::AREAS.contains(&area.as_str()))
        {
            None => Ok(Areas {
                names: areas.0,
                object: None,
            }),
            Some(area) => Err(QUERY_INVALID.because(format!(
                "invalid value `{area}` for query parameter `area`: expected one of {}",
                wire::Event::AREAS.join(", ")
            ))),
        }
    }

    fn about(self, app: &App, object: Option<&[u8]>) -> Result<Self, Problem> {
        let stored = |subject: Subject| app.dependencies.reader.read(|view| subject.stored(view));
        let object = object
            .map(|text| subject(&app.stored_object(text)))
            .transpose()?
            .map(stored);
        Ok(Areas { object, ..self })
    }
}

fn millis(time: wire::Time) -> Millis {
    Millis(time.0.timestamp_millis().max(0) as u64)
}

impl Lens for Areas {
    const NAME: &'static str = "revision";
    type Message = wire::Entry;

    fn wants(&self, event: &Event) -> bool {
        let is_of_area = self.names.is_empty() || self.names.iter().any(|area| area == area_of(event));
        is_of_area
            && self
                .object
                .as_ref()
                .is_none_or(|object| object.is_affected_by(event))
    }

    fn message(&self, revision: Revision, mut record: Record) -> wire::Entry {
        record.events.retain(|event| self.wants(event));
        (revision, record).convert()
    }
}

async fn stream(app: App, Params(query): Params<Following>, headers: HeaderMap) -> Result<Response, Problem> {
    let lens = Areas::of(query.area)?.about(&app, query.object.as_deref())?;
    match query.brief == Some(true) {
        true => follow(&app, &headers, query.after, timeline::Brief(lens)),
        false => follow(&app, &headers, query.after, lens),
    }
}

async fn list(app: App, Params(query): Params<Reading>) -> Answer {
    let lens = Areas::of(query.area)?;
    if query.page.cursor.is_some() {
        return Err(QUERY_INVALID.because("the event log does not support `cursor`; paginate with `after`"));
    }
    stream::check_position(&app, query.after)?;
    let (limit, newest) = (query.page.limit, query.newest.unwrap_or(false));
    let before = query.before.unwrap_or(Revision(u64::MAX));
    let since = query.since.map(millis);
    let actor = query.actor.map(|actor| actor.to_lowercase());
    let seen = app
        .read(query.fresh.0, |view| {
            let mut after = query.after.unwrap_or(history::oldest(view)?);
            if let Some(since) = since {
                after = after.max(journal::last_before(view, since)?);
            }
            let demanded = |record: &Record| {
                let by = |actor: &String| record.actor.as_str().to_lowercase().contains(actor);
                actor.as_ref().is_none_or(by)
            };
            let shown = |event: &Event| lens.wants(event) && shows(view, event);
            let wanted = |record: &Record| demanded(record) && record.events.iter().any(shown);
            if !newest {
                let mut page = journal::read(view, after, limit, SCAN_MAX, wanted)?;
                if let Ok(page) = &mut page {
                    visible(view, &mut page.records);
                }
                return Ok(page);
            }
            let behind = journal::read(view, after, 0, 1, |_| false)?;
            let first = Revision(after.0.saturating_add(1));
            Ok(match behind {
                Err(behind) => Err(behind),
                Ok(_) => {
                    let mut page = journal::read_back(view, before, first, limit, SCAN_MAX, wanted)?;
                    visible(view, &mut page.records);
                    Ok(page)
                }
            })
        })
        .await?;
    let revision = seen.revision;
    let page = seen.value.map_err(|behind| compacted(behind).at(revision))?;
    let value = if newest {
        newest_of(page, revision, &lens)
    } else {
        oldest_of(page, before, &lens)
    };
    crate::server::answer::ReadResult {
        value,
        revision,
        age_ms: seen.age_ms,
    }
    .answer()
}

/// A page from its beginning on; it ends before `before`.
fn oldest_of(mut page: journal::Page, before: Revision, lens: &Areas) -> wire::JournalPage {
    page.records.retain(|(revision, _)| *revision < before);
    let ended = page.scanned >= before;
    let items = page.records.into_iter();
    wire::JournalPage {
        items: items
            .map(|(revision, record)| lens.message(revision, record))
            .collect(),
        next_after: page.scanned.0,
        next_before: None,
        complete: page.complete || ended,
    }
}

/// A page read backwards from its end, then reversed.
fn newest_of(page: journal::Page, head: Revision, lens: &Areas) -> wire::JournalPage {
    let items = page.records.into_iter().rev();
    wire::JournalPage {
        items: items
            .map(|(revision, record)| lens.message(revision, record))
            .collect(),
        next_after: head.0,
        next_before: (!page.complete).then_some(page.scanned.0),
        complete: page.complete,
    }
}
