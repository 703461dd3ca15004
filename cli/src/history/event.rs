//! `onward event`: the journal.

use crate::shell::{
    Cell, Details, Result, Session, Table, Tone, commands, duration, exact, examples, moment, printable, size,
};
use chrono::{DateTime, Local, Utc};
use clap::Args;
use onward_api_client::client::{Client, JournalFilter, JournalRange};
use onward_api_client::wire::latest::apps;
use onward_api_client::wire::{Entry, Event, Time, history as wire};
use serde_json::Value;
use std::collections::BTreeMap;

commands! {
    /// Commands on events.
    Command by run {
        /// List recent events in chronological order, or start from a revision with --after
        #[command(visible_alias = "ls", after_help = examples![
            "event list --last 20",
            "event list --since yesterday --actor alice",
            "event list --after 100 --before 200 -o json",
            "event list --area apps --area rollouts",
        ])]
        List(List) => list,
        /// Print events as they happen
        #[command(after_help = examples!["event follow", "event follow --after 100 --area kv -o json"])]
        Follow(Which) => follow,
        /// Show or set the event log's retention limits
        #[command(after_help = examples![
            "event retention",
            "event retention --age 30d --bytes 10GiB",
            "event retention --age none --bytes none",
        ])]
        Retention(Retention) => retention,
        /// Delete all events up to a revision; earlier revisions can no longer be read
        #[command(after_help = examples!["event compact --to 120000", "event compact --to 120000 --yes"])]
        Compact(Compact) => compact,
    }
}

/// Arguments of `event list`.
#[derive(Debug, Args)]
pub struct List {
    #[command(flatten)]
    which: Which,
    /// Show only events before this revision
    #[arg(long, value_name = "REVISION")]
    before: Option<u64>,
    /// Show only events since this time, such as 2h (ago), yesterday, 2026-01-31, "2026-01-31 14:30" (local time) or
    /// 2026-01-31T14:30:00Z
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<DateTime<Local>>,
    /// Show only events whose ACTOR column contains this text (case-insensitive)
    #[arg(long = "actor", alias = "by", value_name = "NAME")]
    by: Option<String>,
    /// The maximum number of revisions to list
    #[arg(long, value_name = "COUNT", default_value_t = 500, conflicts_with = "last")]
    limit: usize,
    /// List the last COUNT revisions, even if --after is set. A revision can contain multiple events
    #[arg(short = 'n', long, value_name = "COUNT")]
    last: Option<usize>,
}

/// Which events.
#[derive(Debug, Args)]
pub struct Which {
    /// Show only events after this revision
    #[arg(long, value_name = "REVISION")]
    after: Option<u64>,
    /// Show only events in this area; may be repeated
    #[arg(long, value_parser = Event::AREAS)]
    area: Vec<String>,
}

/// Arguments of `event retention`.
#[derive(Debug, Args)]
pub struct Retention {
    /// The maximum age of events, such as 12h or 30d; `none` for no limit
    #[arg(long, value_name = "TIME", value_parser = age)]
    age: Option<Limit>,
    /// The approximate maximum size of the event log before compression, such as 512MiB or 10GiB; `none` for no limit
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    bytes: Option<Limit>,
    /// Skip the confirmation prompt, which appears on a terminal if the new limits delete events
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `event compact`.
#[derive(Debug, Args)]
pub struct Compact {
    /// Delete events up to and including this revision
    #[arg(long, value_name = "REVISION")]
    to: u64,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// An optional limit.
type Limit = Option<u64>;

fn age(text: &str) -> std::result::Result<Limit, String> {
    match text {
        "none" => Ok(None),
        text => duration(text).map(|age| Some(u64::try_from(age.as_millis()).unwrap_or(u64::MAX))),
    }
}

fn bytes(text: &str) -> std::result::Result<Limit, String> {
    if text == "none" {
        return Ok(None);
    }
    // Unlike other sizes, this flag has always read `MB` as a decimal unit.
    let decimal = [("kB", 3), ("KB", 3), ("MB", 6), ("GB", 9), ("TB", 12)]
        .into_iter()
        .find_map(|(unit, zeros)| {
            text.strip_suffix(unit)?
                .parse::<u64>()
                .ok()?
                .checked_mul(10_u64.pow(zeros))
        });
    let size = decimal.or_else(|| crate::shell::units::bytes(text));
    size.map(Some)
        .ok_or_else(|| "expected a size such as 512M or 10G, or `none`".to_owned())
}

async fn follow(session: &mut Session<'_>, Which { after, area }: Which) -> Result {
    let entries = session.client.events(after, &area).await?;
    session.follow(entries, lines).await
}

async fn compact(session: &mut Session<'_>, Compact { to, yes }: Compact) -> Result {
    session
        .output
        .confirm(&format!("permanently delete all events up to revision {to}"), yes)?;
    let done = session.client.journal_compact(to).await?;
    session.output.done(&done, |done| {
        format!(
            "compacted the event log at revision {}; history now starts at revision {to}",
            done.revision
        )
    })
}

/// The most revisions of one page.
const PAGE_REVISIONS: usize = 5000;

async fn list(session: &mut Session<'_>, arguments: List) -> Result {
    let mut range = JournalRange {
        after: arguments.which.after,
        before: arguments.before,
        newest: arguments.last.is_some() || arguments.which.after.is_none(),
        areas: arguments.which.area,
    };
    let filter = JournalFilter {
        since: arguments.since.map(|since| Time(since.to_utc())),
        actor: arguments.by,
    };
    if let Some(since) = arguments.since {
        session.output.message(&format!(
            "showing events since {}; times below are in UTC",
            since.format("%F %T %:z")
        ));
    }
    let wanted = arguments.last.unwrap_or(arguments.limit);
    let page = async |client: &Client, range: &JournalRange, found: usize| {
        let limit = (wanted - found).clamp(1, PAGE_REVISIONS);
        client.journal_of(range, &filter, limit).await
    };
    let mut whole = page(&session.client, &range, 0).await?;
    // A page scans a bounded part of the journal, and may have no matches.
    while !whole.value.complete && whole.value.items.len() < wanted {
        if range.newest {
            range.before = whole.value.next_before;
        } else {
            range.after = Some(whole.value.next_after);
        }
        let mut next = page(&session.client, &range, whole.value.items.len())
            .await?
            .value;
        let mut items = whole.value.items;
        if range.newest {
            // Newer events follow the page that was read first.
            next.next_after = whole.value.next_after;
            next.items.append(&mut items);
        } else {
            items.append(&mut next.items);
            next.items = items;
        }
        whole.value = next;
    }
    let wide = session.output.wide();
    session
        .output
        .show(&whole, |whole| table(&whole.value.items, wide))?;
    if let Some(actor) = filter.actor.as_ref().filter(|_| whole.value.items.is_empty()) {
        session.output.message(&format!(
            "no event of `{actor}` was found; check the name against the column ACTOR of `onward event list`"
        ));
    }
    if !whole.value.complete {
        let (way, from) = match whole.value.next_before {
            Some(before) => ("--before", before),
            None => ("--after", whole.value.next_after),
        };
        session.output.message(&format!(
            "more events are available; continue with `{way} {from}`"
        ));
    }
    Ok(())
}

async fn retention(session: &mut Session<'_>, arguments: Retention) -> Result {
    let state = session.client.journal_state().await?;
    if arguments.age.is_none() && arguments.bytes.is_none() {
        return session.output.show(&state, |state| view(&state.value));
    }
    let now = state.value.retention;
    let retention = wire::Retention {
        age_ms: arguments.age.unwrap_or(now.age_ms),
        bytes: arguments.bytes.unwrap_or(now.bytes),
    };
    // Scripts of earlier releases do not pass --yes.
    if session.output.is_interactive() && exceeds(&state.value, &retention, Utc::now()) {
        session.output.confirm(
            "permanently delete the oldest events, which exceed the new limits",
            arguments.yes,
        )?;
    }
    let done = session.client.journal_set_retention(&retention).await?;
    session.output.done(&done, |done| {
        let (age, bytes) = told_limits(&retention);
        format!(
            "updated event retention at revision {} (maximum age: {age}, maximum size: {bytes})",
            done.revision
        )
    })
}

fn exceeds(state: &wire::JournalState, limits: &wire::Retention, now: DateTime<Utc>) -> bool {
    let age_ms = state
        .oldest_at
        .and_then(|oldest| u64::try_from((now - oldest.0).num_milliseconds()).ok());
    let is_above =
        |value: Option<u64>, limit: Limit| value.zip(limit).is_some_and(|(value, limit)| value > limit);
    is_above(age_ms, limits.age_ms) || is_above(state.bytes, limits.bytes)
}

fn told_limits(retention: &wire::Retention) -> (String, String) {
    let age = retention
        .age_ms
        .map_or_else(|| "unlimited".to_owned(), |ms| format!("{} s", ms.div_ceil(1000)));
    let bytes = retention.bytes.map_or_else(|| "unlimited".to_owned(), size);
    (age, bytes)
}

fn view(state: &wire::JournalState) -> Details {
    let (age, bytes) = told_limits(&state.retention);
    Details::default()
        .field("maximum age", age)
        .field("maximum size", bytes)
        .field("oldest revision", state.oldest)
        .field("oldest event", Cell::maybe(state.oldest_at.map(exact)))
        .field("size", Cell::maybe(state.bytes.map(size)))
}

/// The most events of one revision in a table that is not wide: a manifest makes hundreds of them.
const EVENTS_SHOWN: usize = 10;

/// A row for each event; the first ones of each revision, unless it is to be `wide`.
pub(crate) fn table(entries: &[Entry], wide: bool) -> Table {
    let mut table = Table::new(&["REVISION", "AT", "ACTOR", "EVENT", "DETAILS"], &["COMMAND"]);
    for entry in entries {
        let mut row = |name: String, what: Cell| {
            table.push(vec![
                Cell::from(entry.revision),
                Cell::from(exact(entry.at)),
                Cell::from(&entry.actor),
                Cell::from(name),
                what,
                Cell::from(entry.command_id),
            ]);
        };
        let shown = if wide { entry.events.len() } else { EVENTS_SHOWN };
        for event in entry.events.iter().take(shown) {
            let (name, what) = told(event);
            row(name, Cell::from(what));
        }
        let left = entry.events.len().saturating_sub(shown);
        if left > 0 {
            let more = format!("{left} more; use `-o wide` to show all");
            row("...".to_owned(), Cell::toned(more, Tone::Dim));
        }
    }
    table
}

/// Leaves out the steps of operations, whose beginning and outcome remain.
pub(super) fn fold_steps(entries: &mut [Entry]) {
    let mut running = BTreeMap::new();
    for entry in entries {
        let mut ended = Vec::new();
        for event in &entry.events {
            if let Event::Apps(apps::Event::Operation {
                app,
                operation,
                state,
                ..
            }) = event
            {
                running.insert(*operation, app.clone());
                ended.extend((state != "running").then_some(*operation));
            }
        }
        entry.events.retain(|event| match event {
            Event::Apps(apps::Event::Backups { app, step, .. }) => {
                UNFOLDED_STEPS.contains(&step.as_str()) || !running.values().any(|it| it == app)
            }
            _ => true,
        });
        running.retain(|operation, _| !ended.contains(operation));
    }
}

fn lines(entry: &Entry) -> String {
    let mut text = String::new();
    for event in &entry.events {
        let (name, what) = told(event);
        let at = exact(entry.at);
        text.push_str(&printable(&format!(
            "{} {at} {name} {what} by {}",
            entry.revision, entry.actor
        )));
        text.push('\n');
    }
    text
}

/// The steps that create or destroy data.
const UNFOLDED_STEPS: [&str; 5] = [
    "made",
    "deleted",
    "failed_over",
    "copy_deletion_requested",
    "directory_emptied",
];
/// The most characters of one field that a line shows.
const FIELD_CHARS: usize = 48;
/// The fields that explain a failure, which is often why the reader is looking at the history.
const EXPLANATIONS: [&str; 4] = ["reason", "detail", "error", "failure"];
const EXPLANATION_CHARS: usize = 1000;

/// `area.event`, and its fields as `name=value`.
fn told(event: &Event) -> (String, String) {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(event) else {
        return Default::default();
    };
    let mut word = |name: &str| match fields.remove(name) {
        Some(Value::String(word)) => word,
        _ => String::new(),
    };
    let name = format!("{}.{}", word("area"), word("event"));
    let fields = fields.iter().filter(|(_, value)| !value.is_null());
    let what: Vec<String> = fields
        .map(|(name, value)| {
            let is_explanation = EXPLANATIONS.contains(&name.as_str());
            let chars_max = if is_explanation {
                EXPLANATION_CHARS
            } else {
                FIELD_CHARS
            };
            format!("{name}={}", shown(value, chars_max))
        })
        .collect();
    (name, what.join(" "))
}

fn shown(value: &Value, chars_max: usize) -> String {
    let text = match value {
        Value::String(text) if !text.is_empty() && !text.contains(char::is_whitespace) => text.clone(),
        value => value.to_string(),
    };
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_delete_events_need_confirmation() {
        let now = Utc::now();
        let state = wire::JournalState {
            retention: wire::Retention::default(),
            oldest: 1,
            oldest_at: Some(Time(now - chrono::Duration::seconds(60))),
            bytes: Some(2_000_000_000),
        };
        let deletes = |maximum_age, maximum_size| {
            let limits = wire::Retention {
                age_ms: age(maximum_age).expect("an age"),
                bytes: bytes(maximum_size).expect("a size"),
            };
            exceeds(&state, &limits, now)
        };
        assert!(deletes("1s", "none") && deletes("none", "1GiB"));
        assert!(!deletes("none", "none") && !deletes("1h", "2GB"));
    }
}
