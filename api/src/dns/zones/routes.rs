//! `/v1/zones`.

use super::convert::name;
use super::import::import;
use super::master;
use super::search::RecordSearch;
use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::server::access::Kind;
use crate::server::answer::{Answer, ReadResult, page};
use crate::server::app::App;
use crate::server::cursor::{self, List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{self, List, Read, query};
use crate::server::problem::{Coded, Problem, QUERY_INVALID, ZONE_RESERVED};
use crate::server::request::{Conditional, Fresh, Json, LargeJson, Params, Path, TextOr};
use crate::wire::Invalid;
use crate::wire::zones::{Change, Changes, Difference, Records, RecordsPlan, Text, Zone};
use onward_statemachine::dns::zones::{self, Command, Content, Name, Node, RrsetKey, Set, kind};
use onward_statemachine::{Command as AnyCommand, Fault, Page, View, every};
use std::borrow::Cow;
use std::collections::BTreeSet;

const ZONES: Cursors = Cursors("zones");
const RECORDS: Cursors = Cursors("records of a zone");
/// How many sets of records are read at once.
const PAGE: usize = 10_000;

endpoints! {
    tag "services", and super::keys::routes;

    /// List DNS zones
    ZONE_LIST => list,
        Some(Read, Zone), query<List>, list<Zone>;

    /// Get a zone without its records
    ZONE_GET => get,
        Named(Read, Zone), query<Read>, answer<Zone>;

    /// Create or replace a zone from a zone file
    ZONE_REPLACE => replace,
        Named(Write, Zone), query<Import>, writes_if_match, body<Text>, body_bytes, done;

    /// Delete a zone and all its records
    ZONE_REMOVE => remove,
        Named(Write, Zone), writes_if_match, done;

    /// Compare a zone with a zone file
    ZONE_DIFF => diff,
        Named(Read, Zone), query<Read>, body<Text>, answer<Difference>;

    /// List a zone's records, excluding the SOA record
    ZONE_RECORDS => list_records,
        Named(Read, Zone), query<WhichRecords>, list<Records>;

    /// Update records in a zone
    ZONE_CHANGE => change,
        Named(Write, Zone), writes_if_match, body<Changes>, done;

    /// Validate and preview a record update
    ZONE_PLAN => plan,
        Named(Read, Zone), query<Read>, body<Changes>, answer<RecordsPlan>;
}

pub(super) fn missing(zone: &Name) -> Problem {
    let refusal = zones::Refusal::NotFound { zone: zone.clone() };
    refusal.code().because(refusal.to_string())
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = ZONES.text(which.cursor.as_deref())?;
    let after = after.and_then(|after| after.parse().ok());
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&Name>| zones::list(view, after, which.limit);
            visible(view, Kind::Zone, after, read, |(name, _)| name.clone())
        })
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|name| ZONES.cursor(name.to_string().as_bytes()));
            page(listing.items, next, Zone::convert_from)
        })
        .answer()
}

impl cursor::CursorKey for Name {
    fn name(&self) -> Cow<'_, [u8]> {
        self.to_string().into_bytes().into()
    }
}

async fn get(app: App, Path(zone): Path<String>, Params(read): Params<Read>) -> Answer {
    let zone = name(&zone)?;
    let found = app.read(read.fresh, |view| zones::get(view, &zone)).await?;
    found
        .or_else(|| missing(&zone))?
        .map(|found| Zone::convert_from((zone, found)))
        .answer()
}

query! {
    WhichRecords {
        /// Only return records with this fully qualified name, without pagination.
        name: Option<String>,
        /// Like `name`, but also accepts relative names: `www`, `www.example.org` or `@`.
        host: Option<String>,
        /// Only return the first records whose name or data contains this text. Reads at most 50,000 names.
        contains: Option<String>,
        fresh: Fresh,
        page: params::Page,
    }
}

async fn list_records(app: App, Path(zone): Path<String>, Params(query): Params<WhichRecords>) -> Answer {
    let (zone, fresh, which) = (name(&zone)?, query.fresh, query.page);
    let only = query.name.as_deref().map(name).transpose();
    let mut only = only.map_err(|error| Invalid::new("name", error.reason))?;
    if let Some(host) = &query.host {
        if only.is_some() {
            return Err(QUERY_INVALID.because("query parameters `name` and `host` cannot be combined"));
        }
        let typed = master::typed(&zone, host, "A", 0, &[]);
        let ((owner, _), _) = typed.map_err(|error| Invalid::new("host", error.reason))?;
        only = Some(owner);
    }
    // The last type and name of the previous page.
    let after = RECORDS.text(which.cursor.as_deref())?;
    let after = after.and_then(|after| {
        let (kind, name) = after.split_once(' ')?;
        Some((name.parse().ok()?, kind.parse().ok()?))
    });
    let listing = app
        .read(fresh, |view| match zones::get(view, &zone)? {
            Some(found) => {
                let content = found.content(&zone);
                match (&only, &query.contains) {
                    (Some(name), _) => sets_of(view, &content, name).map(Some),
                    (None, Some(text)) => {
                        let items = RecordSearch::new(text).find(view, &content, which.limit)?;
                        Ok(Some(Page { items, next: None }))
                    }
                    (None, None) => sets(view, &content, after, which.limit).map(Some),
                }
            }
            None => Ok(None),
        })
        .await?;
    listing
        .or_else(|| missing(&zone))?
        .map(|listing| {
            let next = listing.next;
            let next = next.map(|(name, kind)| RECORDS.cursor(format!("{kind} {name}").as_bytes()));
            page(listing.items, next, Records::convert_from)
        })
        .answer()
}

fn sets_of(
    view: &dyn View,
    content: &Content,
    name: &Name,
) -> Result<Page<(RrsetKey, Set), RrsetKey>, Fault> {
    let items = match zones::node(view, content, name)? {
        Node::Sets(sets) => sets
            .into_iter()
            .map(|(kind, set)| ((name.clone(), kind), set))
            .collect(),
        Node::None | Node::Empty => Vec::new(),
    };
    Ok(Page { items, next: None })
}

/// At most `limit` RRsets of a zone, after a given one.
fn sets(
    view: &dyn View,
    content: &Content,
    after: Option<RrsetKey>,
    limit: usize,
) -> Result<Page<(RrsetKey, Set), RrsetKey>, Fault> {
    let mut items = Vec::new();
    let each = |(name, sets): (Name, zones::Sets)| {
        sets.into_iter()
            .map(move |(kind, set)| ((name.clone(), kind), set))
    };
    if let Some((name, last)) = &after
        && let Node::Sets(sets) = zones::node(view, content, name)?
    {
        items.extend(each((name.clone(), sets)).filter(|((_, kind), _)| kind > last));
    }
    let after = after.map(|(name, _)| name);
    let rest = zones::records(view, content, after.as_ref(), limit)?;
    let mut is_more = rest.next.is_some();
    items.extend(rest.items.into_iter().flat_map(each));
    is_more |= items.len() > limit;
    items.truncate(limit);
    let next = items.last().filter(|_| is_more).map(|(place, _)| place.clone());
    Ok(Page { items, next })
}

query! {
    Import {
        /// Reject zones that other name servers would not load, and names with a missing trailing dot.
        strict: Option<bool>,
    }
}

async fn replace(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, expect }: Conditional,
    Params(Import { strict }): Params<Import>,
    body: TextOr<Text>,
) -> Answer {
    let text = match body {
        TextOr::Text(text) => text,
        TextOr::Json(Text { text }) => text,
    };
    let zone = name(&zone)?;
    check_free(&app, &zone)?;
    import(&app, call, zone, text, strict.unwrap_or(false), expect).await
}

/// Refuses a zone that is reserved for the names of services and machines.
pub(super) fn check_free(app: &App, zone: &Name) -> Result<(), Problem> {
    match app
        .dependencies
        .names
        .as_ref()
        .is_some_and(|names| names.own_zone() == *zone)
    {
        true => Err(ZONE_RESERVED.because(format!(
            "zone `{zone}` is reserved for service and machine names (dns.zone); use a subzone such as \
             `lab.{zone}`"
        ))),
        false => Ok(()),
    }
}

async fn change(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(Changes { records }): Json<Changes>,
) -> Answer {
    let mut command = Command::try_convert_from(Change { zone, records })?;
    if let Command::Change { expect: expected, .. } = &mut command {
        *expected = expect;
    }
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn plan(
    app: App,
    Path(zone): Path<String>,
    Params(read): Params<Read>,
    Json(Changes { records }): Json<Changes>,
) -> Answer {
    let zone = name(&zone)?;
    let planned = app
        .read(read.fresh, |view| super::plan::plan(view, &zone, records))
        .await?;
    let revision = planned.revision;
    ReadResult {
        value: planned.value.map_err(|problem| problem.at(revision))?,
        revision,
        age_ms: planned.age_ms,
    }
    .answer()
}

async fn remove(app: App, Path(zone): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let zone = name(&zone)?;
    let command = Command::Remove { zone, expect };
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn diff(
    app: App,
    Path(zone): Path<String>,
    Params(read): Params<Read>,
    LargeJson(Text { text }): LargeJson<Text>,
) -> Answer {
    let zone = name(&zone)?;
    let wanted = master::parse(&zone, &text).map_err(|error| Invalid::new("text", error.to_string()))?;
    let mut lines = String::new();
    let apex: RrsetKey = (zone.clone(), kind::SOA);
    for (place, set) in wanted
        .soa
        .iter()
        .map(|soa| (&apex, soa))
        .chain(wanted.sets.iter().map(|(place, set)| (place, set)))
    {
        master::lines(place, set, &mut lines);
    }
    let there = app.read(read.fresh, |view| written(view, &zone)).await?;
    there
        .map(|there| {
            let (there, wanted): (BTreeSet<&str>, BTreeSet<&str>) =
                (there.lines().collect(), lines.lines().collect());
            let owned = |lines: Vec<&&str>| lines.into_iter().map(|line| (*line).to_owned()).collect();
            Difference {
                added: owned(wanted.difference(&there).collect()),
                removed: owned(there.difference(&wanted).collect()),
            }
        })
        .answer()
}

/// A zone as lines of a master file; nothing where there is none.
pub(super) fn written(view: &dyn View, zone: &Name) -> Result<String, Fault> {
    let mut lines = String::new();
    let Some(found) = zones::get(view, zone)? else {
        return Ok(lines);
    };
    master::lines(&(zone.clone(), kind::SOA), &found.soa, &mut lines);
    let content = found.content(zone);
    for place in every(|after| zones::records(view, &content, after, PAGE)) {
        let (name, sets) = place?;
        for (kind, set) in sets {
            master::lines(&(name.clone(), kind), &set, &mut lines);
        }
    }
    Ok(lines)
}
