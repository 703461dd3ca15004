//! `onward diff` and `onward why`: the changes between two revisions, and the events behind an object's state.

pub(crate) mod event;
pub(crate) mod revert;

use crate::manifest::diff;
use crate::shell::{Result, Session, Tone, count, examples, printable};
use clap::Args;
use onward_api_client::client::Client;
use onward_api_client::wire::history::{Became, Change, Diff as Compared, Why as Story};
use onward_api_client::wire::{Event, Page, Stamped};

/// Arguments of `diff`.
#[derive(Debug, Args)]
#[command(after_help = examples![
    "diff --from 1200 --to 1300",
    "diff --from 1200 --area machines --area kv -o json",
])]
pub struct Diff {
    /// The earlier revision
    #[arg(long, value_name = "REVISION")]
    from: u64,
    /// The later revision. Defaults to the current revision
    #[arg(long, value_name = "REVISION")]
    to: Option<u64>,
    /// Show only objects changed by events in this area; may be repeated
    #[arg(long, value_parser = Event::AREAS)]
    area: Vec<String>,
    /// The maximum number of objects to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Runs `diff`.
pub(crate) async fn diff(session: &mut Session<'_>, arguments: Diff) -> Result {
    let listed = session
        .list(arguments.limit, async |client, page| {
            let answer = client
                .diff(arguments.from, arguments.to, &arguments.area, page)
                .await?;
            let Compared { items, next, .. } = answer.value;
            Ok(Stamped {
                value: Page { items, next },
                revision: answer.revision,
                age_ms: answer.age_ms,
            })
        })
        .await?;
    let color = session.output.color();
    session.output.show(&listed, |listed| {
        let mut text: String = listed.items.iter().map(|change| lines(change, color)).collect();
        let counted = |became| {
            listed
                .items
                .iter()
                .filter(|change| change.became == became)
                .count()
        };
        text.push_str(&format!(
            "{} added, {} changed, {} removed\n",
            counted(Became::Added),
            counted(Became::Changed),
            counted(Became::Removed)
        ));
        text
    })
}

/// `+`, `~` or `-` and the object; for a modified object, a line for each field.
fn lines(change: &Change, color: bool) -> String {
    let (sign, tone) = match change.became {
        Became::Added => ("+", Tone::Good),
        Became::Changed => ("~", Tone::Fair),
        Became::Removed => ("-", Tone::Bad),
    };
    let kind = change.object.split('/').next().unwrap_or_default();
    let value = change.after.as_ref().or(change.before.as_ref());
    let object = match value.and_then(|value| value["name"].as_str()) {
        Some(name) if kind == "machine" => format!("{} ({name})", change.object),
        _ => change.object.clone(),
    };
    let fields = diff::fields(kind, &change.fields, color);
    format!("{} {}\n{fields}", tone.paint(sign, color), printable(&object))
}

/// Arguments of `why`.
#[derive(Debug, Args)]
#[command(after_help = examples![
    "why machine/S1001",
    "why kv/site/name -o wide",
    "why app/hello --last 20",
    "why service/web/web-1 --all",
])]
pub struct Why {
    /// The object: kv/KEY, machine/SERIAL, machine/HOSTNAME, service/NAME, service/NAME/INSTANCE, app/NAME, zone/NAME,
    /// object/OID, boot_template/NAME, network/NAME, service_address/ADDRESS, node_pool/NAME, channel/NAME,
    /// log_drain/NAME, address_plan or settings
    object: String,
    /// List only the last COUNT revisions
    #[arg(short = 'n', long, value_name = "COUNT")]
    last: Option<usize>,
    /// Include events for deleted objects that had the same name
    #[arg(long)]
    all: bool,
}

/// The revisions of one page.
const PAGE_REVISIONS: usize = 500;

/// Runs `why`.
pub(crate) async fn why(session: &mut Session<'_>, arguments: Why) -> Result {
    let wanted = arguments.last.unwrap_or(usize::MAX);
    let page = async |client: &Client, before, found: usize| {
        let limit = (wanted - found).clamp(1, PAGE_REVISIONS);
        client.why(&arguments.object, before, arguments.all, limit).await
    };
    let mut whole = page(&session.client, None, 0).await?;
    while let (Some(before), true) = (whole.value.next_before, whole.value.items.len() < wanted) {
        let Story {
            mut items,
            next_before,
            compacted,
            ..
        } = page(&session.client, Some(before), whole.value.items.len())
            .await?
            .value;
        items.append(&mut whole.value.items);
        whole.value = Story {
            items,
            next_before,
            compacted,
            ..whole.value
        };
    }
    let wide = session.output.wide();
    session.output.show(&whole, |whole| {
        let mut entries = whole.value.items.clone();
        if !wide {
            event::fold_steps(&mut entries);
        }
        event::table(&entries, wide)
    })?;
    let story = &whole.value;
    if let Some(oldest) = story.compacted {
        session.output.message(&format!(
            "this history may be incomplete, because events up to revision {oldest} were compacted"
        ));
    }
    // A server of an earlier release has no short retention, and no route for it.
    if let Some(key) = story.object.strip_prefix("kv/")
        && let Ok(retention) = session.client.kv_retention().await
        && let Some(prefix) = retention
            .value
            .short
            .iter()
            .find(|prefix| key.starts_with(*prefix))
    {
        session.output.message(&format!(
            "this history is incomplete, because keys under `{prefix}` have a short retention"
        ));
    }
    if story.next_before.is_some() {
        let shown = count(story.items.len() as u64, "revision");
        session
            .output
            .message(&format!("showing the last {shown}; omit --last to show all"));
    }
    if !story.exists {
        let object = printable(&story.object);
        session
            .output
            .message(&format!("{object} does not currently exist"));
    }
    Ok(())
}
