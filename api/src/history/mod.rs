//! `/v1/diff`, `/v1/why`: the changes between revisions, and the events behind an object's state.

mod revert;

use crate::areas::affected_objects;
use crate::convert::Convert;
use crate::dns::zones;
use crate::journal::Areas;
use crate::journal::stream::{Lens, compacted};
use crate::machines::names;
use crate::manifest::compare;
use crate::server::access::forbidden;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{Many, Page, query};
use crate::server::problem::{DIFF_TOO_LARGE, Problem, QUERY_INVALID};
use crate::server::request::{Fresh, Params, Present};
use crate::services::kv::history::drop_short;
use crate::subjects::{Subject, may_read, subject};
use crate::wire;
use crate::wire::history::{Became, Change, Diff, Why};
use onward_access::AuthorizedView;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{addons, data};
use onward_statemachine::journal::{self, Record};
use onward_statemachine::operations::{self, Kind};
use onward_statemachine::{Event, Fault, Revision, View, system};
use std::collections::BTreeSet;

const CHANGES: Cursors = Cursors("differences");

/// The revisions that are looked at in one go.
const SCAN_MAX: usize = 20_000;
/// The revisions that one page of `/v1/why` looks at.
const WHY_SCAN_MAX: usize = 100_000;
/// The most objects that a comparison is over.
const SUBJECTS_MAX: usize = 200_000;
/// The most objects that one page of a comparison looks at.
const COMPARED_MAX: usize = 20_000;

endpoints! {
    tag "history", and revert::routes;

    /// List the objects that changed between two revisions
    DIFF => diff,
        Any(Read), query<Between>, answer<Diff>;

    /// List the events that changed an object, and who caused them
    WHY => why,
        Any(Read), query<BuildId>, answer<Why>;
}

query! {
    /// The revisions to compare.
    Between {
        /// Revision to compare from.
        from: Option<Revision>,
        /// Revision to compare to. Defaults to the current revision.
        to: Option<Revision>,
        /// Filter by area. Can be repeated.
        area: Many<String>,
        fresh: Present,
        page: Page,
    }
}
query! {
    BuildId {
        /// Object, such as `kv/KEY`, `machine/SERIAL`, `machine/HOSTNAME`, `service/NAME`, `app/NAME` or `object/OID`.
        object: Option<Vec<u8>>,
        /// Only return events before this revision.
        before: Option<Revision>,
        /// Include events for earlier objects with the same name.
        all: Option<bool>,
        fresh: Present,
        page: Page,
    }
}

async fn diff(app: App, Params(query): Params<Between>) -> Answer {
    let areas = Areas::of(query.area)?;
    let from = query.from.ok_or_else(|| {
        QUERY_INVALID.because("missing query parameter `from` (the revision to compare from)")
    })?;
    let head = app.read(query.fresh.0, |_| Ok(())).await?.revision;
    let place = query.page.cursor.as_deref().map(DiffPosition::of).transpose()?;
    // Pages after the first are of the same revisions, whatever has happened since.
    let to = place.map(|place| place.to).or(query.to).unwrap_or(head);
    if query.to.is_some_and(|wanted| wanted != to) {
        return Err(Cursors::foreign());
    }
    let number = place.map_or(0, |place| place.number);
    if from > to {
        return Err(QUERY_INVALID.because(format!(
            "query parameter `from` ({from}) must not be later than revision {to}"
        )));
    }
    let reader = &app.dependencies.reader;
    let before = reader.past(from).await?;
    let mut subjects = changed(&app, &areas, from, to).await?;
    let limit = query.page.limit;
    let at = Fresh {
        local: true,
        at_least: None,
        at: Some(to),
    };
    let seen = app
        .read(at, |after_view| {
            subjects.retain(|subject| may_read(after_view, subject));
            Ok(before.read(|before| {
                drop_short(before, &mut subjects)?;
                drop_short(after_view, &mut subjects)?;
                // The earlier object of this name may have belonged to another team.
                let hidden = after_view.as_of(from, |view| {
                    Vec::from_iter(
                        subjects
                            .iter()
                            .filter(|subject| !may_read(view, subject))
                            .cloned(),
                    )
                });
                for subject in hidden {
                    if subject.value(before)?.is_some() {
                        subjects.remove(&subject);
                    }
                }
                let mut parts = BTreeSet::new();
                for subject in &subjects {
                    subject.parts(before, &mut parts)?;
                    subject.parts(after_view, &mut parts)?;
                }
                subjects.append(&mut parts);
                page_of(&subjects, number, limit, before, after_view)
            }))
        })
        .await?;
    let (items, next) = seen.value;
    let next = next.map(|number| DiffPosition { to, number }.cursor());
    let (from, to) = (from.0, to.0);
    let value = Diff {
        from,
        to,
        items,
        next,
    };
    ReadResult {
        value,
        revision: head,
        age_ms: None,
    }
    .answer()
}

/// The objects affected by the events after `from` up to `to`.
async fn changed(
    app: &App,
    areas: &Areas,
    from: Revision,
    to: Revision,
) -> Result<BTreeSet<Subject>, Problem> {
    let mut subjects = BTreeSet::new();
    let mut position = from;
    while position < to {
        let page = app.dependencies.reader.read(|view| {
            let mut left = (to.0 - position.0).min(SCAN_MAX as u64) as usize;
            journal::read(view, position, usize::MAX, left.max(1), |record| {
                left -= 1;
                record
                    .events
                    .iter()
                    .filter(|event| areas.wants(event))
                    .for_each(|event| {
                        affected_objects(event, &mut subjects);
                    });
                false
            })
        });
        let page = page.map_err(compacted)?;
        position = page.scanned;
        if subjects.len() > SUBJECTS_MAX {
            return Err(DIFF_TOO_LARGE.because(format!(
                "more than {SUBJECTS_MAX} objects changed between revisions {from} and {to}; filter by \
                 `area`, or use a smaller revision range"
            )));
        }
        if page.complete {
            break;
        }
        tokio::task::yield_now().await;
    }
    Ok(subjects)
}

/// The cursor of a comparison: a position among the objects that its revisions touched, whose order is the same in
/// every comparison of them.
#[derive(Clone, Copy)]
struct DiffPosition {
    to: Revision,
    number: usize,
}

impl DiffPosition {
    fn of(cursor: &str) -> Result<DiffPosition, Problem> {
        let position = CHANGES.position(cursor)?;
        let [to, number]: [[u8; 8]; 2] = match position.as_chunks() {
            ([to, number], []) => [*to, *number],
            _ => return Err(Cursors::foreign()),
        };
        Ok(DiffPosition {
            to: Revision(u64::from_be_bytes(to)),
            number: usize::try_from(u64::from_be_bytes(number)).map_err(|_| Cursors::foreign())?,
        })
    }

    fn cursor(self) -> String {
        let number = self.number as u64;
        CHANGES.cursor(&[self.to.0.to_be_bytes(), number.to_be_bytes()].concat())
    }
}

/// The differences of these subjects from this place on, and the place after them.
fn page_of(
    subjects: &BTreeSet<Subject>,
    place: usize,
    limit: usize,
    before: &dyn View,
    now: &dyn View,
) -> Result<(Vec<Change>, Option<usize>), Fault> {
    let mut items = Vec::new();
    for (number, subject) in subjects.iter().enumerate().skip(place) {
        if items.len() == limit || number - place == COMPARED_MAX {
            return Ok((items, Some(number)));
        }
        items.extend(change(subject, before, now)?);
    }
    Ok((items, None))
}

fn change(subject: &Subject, then: &dyn View, now: &dyn View) -> Result<Option<Change>, Fault> {
    let (before, after) = (subject.value(then)?, subject.value(now)?);
    let mut fields = Vec::new();
    let became = match (&before, &after) {
        (None, None) => return Ok(None),
        (None, Some(_)) => Became::Added,
        (Some(_), None) => Became::Removed,
        (Some(before), Some(after)) if before == after => return Ok(None),
        (Some(before), Some(after)) => {
            compare(String::new(), Some(before), Some(after), &mut fields);
            if let Subject::Zone(zone) = subject {
                fields.extend(zones::history::changed_records(&zone.0, then, now)?);
            }
            Became::Changed
        }
    };
    Ok(Some(Change {
        object: subject.to_string(),
        became,
        before,
        after,
        fields,
    }))
}

/// A filter for the events of one object.
struct Story {
    subject: Subject,
    /// If the subject is an app, the service apps of its add-ons.
    service_apps: Vec<Name>,
}

impl Story {
    fn includes(&self, event: &Event) -> bool {
        self.subject.is_affected_by(event)
            || changed_data(event).is_some_and(|app| self.service_apps.contains(app))
    }

    fn entry(&self, revision: Revision, mut record: Record) -> wire::Entry {
        record.events.retain(|event| self.includes(event));
        (revision, record).convert()
    }
}

/// The app on which an event begins or ends an operation. Daily backups and verifications would crowd out the rest.
fn changed_data(event: &Event) -> Option<&Name> {
    let Event::AppData(data::Event::Operation { app, event }) = event else {
        return None;
    };
    let (operations::Event::Began { kind, .. } | operations::Event::Ended { kind, .. }) = event;
    (!matches!(kind, Kind::Backup | Kind::Verification)).then_some(app)
}

fn service_apps(view: &AuthorizedView<'_>, subject: &Subject) -> Result<Vec<Name>, Fault> {
    let Subject::App(app) = subject else {
        return Ok(Vec::new());
    };
    let services = addons::of_app(view, app)?
        .into_iter()
        .filter_map(|(_, row)| row.service);
    let names = services.map(|service| service.app);
    Ok(names
        .filter(|name| may_read(view, &Subject::App(name.clone())))
        .collect())
}

async fn why(app: App, Params(query): Params<BuildId>) -> Answer {
    let object = query.object.ok_or_else(|| {
        QUERY_INVALID.because("missing query parameter `object` (for example, `?object=kv/site/name`)")
    })?;
    let subject = subject(&app.stored_object(&object))?;
    if query.page.cursor.is_some() {
        return Err(QUERY_INVALID.because("this endpoint does not support `cursor`; paginate with `before`"));
    }
    let (limit, all) = (query.page.limit, query.all.unwrap_or(false));
    let seen = app.read(query.fresh.0, |view| {
        let stored = subject.clone().stored(view)?;
        let mut story = Story {
            service_apps: service_apps(view, &stored)?,
            subject: stored,
        };
        if let Subject::Machine(word) = &mut story.subject
            && let Some(serial) = names::former_owner(view, word, WHY_SCAN_MAX)?
        {
            *word = serial;
        }
        if !may_read(view, &story.subject) {
            return Ok(Err(forbidden(&app.session, subject.access_key())));
        }
        let subject = &story.subject;
        let life = subject.lifetime(view)?;
        let floor = system::gate(view)?.journal_floor;
        let head = system::clock(view)?.revision;
        let first = match life {
            Some((created, _)) if !all => created,
            _ => Revision(0),
        };
        let last = life.and_then(|(_, modified)| modified).unwrap_or(head);
        let before = query
            .before
            .unwrap_or(Revision(u64::MAX))
            .min(Revision(last.0 + 1));
        let page = journal::read_back(view, before, first, limit, WHY_SCAN_MAX, |record| {
            record.events.iter().any(|event| story.includes(event))
        })?;
        let items = page.records.into_iter().rev();
        let items = items.filter(|(revision, _)| view.as_of(*revision, |view| may_read(view, subject)));
        Ok(Ok(Why {
            object: subject.to_string(),
            exists: subject.value(view)?.is_some(),
            items: items
                .map(|(revision, record)| story.entry(revision, record))
                .collect(),
            next_before: (!page.complete).then_some(page.scanned.0),
            compacted: (page.complete && floor > first && floor.0 > 0).then(|| floor.0 - 1),
        }))
    });
    let seen = seen.await?;
    let revision = seen.revision;
    let value = seen.value.map_err(|problem: Problem| problem.at(revision))?;
    ReadResult {
        value,
        revision,
        age_ms: seen.age_ms,
    }
    .answer()
}
