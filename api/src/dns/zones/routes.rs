//! `/v1/zones`.

use super::import::import;
use super::master;
use super::wire::{Change, Changes, Difference, Records, Text, Zone, name};
use crate::server::access::{Allow, Kind, Verb};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{self, List as Cursors, visible};
use crate::server::params::{List, Read};
use crate::server::problem::{Coded, Problem, ZONE_RESERVED};
use crate::server::request::{Conditional, Json, LargeJson, Params, Path, TextOr};
use crate::server::routes::{Routes, op};
use crate::wire::Invalid;
use onward_statemachine::dns::zones::{self, Command, Content, Name, Node, Place, Set, kind};
use onward_statemachine::{Command as AnyCommand, Fault, Page, View, every};
use std::borrow::Cow;
use std::collections::BTreeSet;

const ZONES: Cursors = Cursors("zones");
const RECORDS: Cursors = Cursors("records of a zone");
/// How many sets of records are read at once.
const PAGE: usize = 10_000;

pub(crate) fn routes(routes: Routes) -> Routes {
    let one = "/v1/zones/{zone}";
    let records = "/v1/zones/{zone}/records";
    let read = |id, about| op(id, about, Allow::Named(Verb::Read, Kind::Zone));
    let write = |id, about| op(id, about, Allow::Named(Verb::Write, Kind::Zone)).writes_if_match();
    let routes = routes
        .tag("services")
        .get(
            "/v1/zones",
            list,
            op(
                "zone_list",
                "Lists zones of DNS",
                Allow::Some(Verb::Read, Kind::Zone),
            )
            .query::<List>()
            .list::<Zone>(),
        )
        .get(
            one,
            get,
            read("zone_get", "Reads a zone without its records")
                .query::<Read>()
                .answer::<Zone>(),
        )
        .put(
            one,
            replace,
            write(
                "zone_replace",
                "Has a zone with the records of a master file and no others",
            )
            .body::<Text>()
            .body_bytes()
            .done(),
        )
        .delete(
            one,
            remove,
            write("zone_remove", "Removes a zone with all of its records").done(),
        )
        .post(
            "/v1/zones/{zone}/diff",
            diff,
            read("zone_diff", "Compares a zone with a master file")
                .query::<Read>()
                .body::<Text>()
                .answer::<Difference>(),
        )
        .get(
            records,
            list_records,
            read(
                "zone_records",
                "Lists the records of a zone, without its start of authority",
            )
            .query::<List>()
            .list::<Records>(),
        )
        .post(
            records,
            change,
            write("zone_change", "Changes records of a zone")
                .body::<Changes>()
                .done(),
        );
    super::keys::routes(routes)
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
            page(listing.items, next, Zone::from)
        })
        .answer()
}

impl cursor::Place for Name {
    fn name(&self) -> Cow<'_, [u8]> {
        self.to_string().into_bytes().into()
    }
}

async fn get(app: App, Path(zone): Path<String>, Params(read): Params<Read>) -> Answer {
    let zone = name(&zone)?;
    let found = app.read(read.fresh, |view| zones::get(view, &zone)).await?;
    found
        .or_else(|| missing(&zone))?
        .map(|found| Zone::from((zone, found)))
        .answer()
}

async fn list_records(
    app: App,
    Path(zone): Path<String>,
    Params(List { fresh, page: which }): Params<List>,
) -> Answer {
    let zone = name(&zone)?;
    // The last type and name that were told.
    let after = RECORDS.text(which.cursor.as_deref())?;
    let after = after.and_then(|after| {
        let (kind, name) = after.split_once(' ')?;
        Some((name.parse().ok()?, kind.parse().ok()?))
    });
    let listing = app
        .read(fresh, |view| match zones::get(view, &zone)? {
            Some(found) => {
                let content = found.content(&zone);
                sets(view, &content, after, which.limit).map(Some)
            }
            None => Ok(None),
        })
        .await?;
    listing
        .or_else(|| missing(&zone))?
        .map(|listing| {
            let next = listing.next;
            let next = next.map(|(name, kind)| RECORDS.cursor(format!("{kind} {name}").as_bytes()));
            page(listing.items, next, Records::from)
        })
        .answer()
}

/// The sets of a zone after one, at most `limit`.
fn sets(
    view: &dyn View,
    content: &Content,
    after: Option<Place>,
    limit: usize,
) -> Result<Page<(Place, Set), Place>, Fault> {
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

async fn replace(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, expect }: Conditional,
    body: TextOr<Text>,
) -> Answer {
    let text = match body {
        TextOr::Text(text) => text,
        TextOr::Json(Text { text }) => text,
    };
    let zone = name(&zone)?;
    check_free(&app, &zone)?;
    import(&app, call, zone, text, expect).await
}

/// The names of services and machines are nobody else's.
pub(super) fn check_free(app: &App, zone: &Name) -> Result<(), Problem> {
    match app.dependencies.names.as_ref().is_some_and(|names| names.own_zone() == *zone) {
        true => Err(ZONE_RESERVED.because(format!(
            "`{zone}` has the names of services and machines (dns.zone): zones below it, as `lab.{zone}`, can have others"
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
    let mut command = Command::try_from(Change { zone, records })?;
    if let Command::Change { expect: expected, .. } = &mut command {
        *expected = expect;
    }
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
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
    let apex: Place = (zone.clone(), kind::SOA);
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
