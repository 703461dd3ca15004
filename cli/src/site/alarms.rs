//! `onward alarm`: alarms and silences.

use crate::shell::{Cell, Result, Session, Table, Tone, age, commands, duration, exact, examples, lasted};
use clap::Args;
use onward_api_client::client::Paging;
use onward_api_client::wire::Time;
use onward_api_client::wire::alarms::{Alarm, NewSilence, Severity};
use std::time::Duration;

commands! {
    /// Commands on alarms.
    Command by run {
        /// List the current alarms, critical ones first
        #[command(visible_alias = "ls", after_help = examples!["alarm list", "alarm list machines", "alarm list app/shop -o json"])]
        List(List) => list,
        /// Hold back the notifications of some alarms for a while
        #[command(after_help = examples![
            "alarm silence app/shop --for 2h --reason migration",
            "alarm silence machines --for 1d",
            "alarm silence '*' --for 30m",
        ])]
        Silence(Silence) => silence,
        /// End a silence early
        #[command(after_help = examples!["alarm unsilence app/shop", "alarm unsilence '*'"])]
        Unsilence(Unsilence) => unsilence,
        /// List the silences
        #[command(after_help = examples!["alarm silences", "alarm silences -o json"])]
        Silences(()) => silences,
    }
}

/// Arguments of `alarm list`.
#[derive(Debug, Args)]
pub struct List {
    /// A topic such as `machines`, an object such as `app/shop`, or a prefix such as `machine/S1*`
    #[arg(default_value = "*")]
    target: String,
    /// The maximum number of alarms to list (up to 5000)
    #[arg(long, value_name = "COUNT", default_value_t = 500)]
    limit: usize,
}

/// Arguments of `alarm silence`.
#[derive(Debug, Args)]
pub struct Silence {
    /// A topic such as `machines`, an object such as `app/shop`, a prefix such as `machine/S1*`, or `*` for all alarms
    target: String,
    /// How long the silence lasts, such as 30m, 2h or 7d (at most 90d)
    #[arg(long = "for", value_name = "TIME", value_parser = duration, default_value = "2h")]
    duration: Duration,
    /// Why, for your colleagues
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Arguments of `alarm unsilence`.
#[derive(Debug, Args)]
pub struct Unsilence {
    /// The target, as `onward alarm silences` shows it
    target: String,
}

async fn list(session: &mut Session<'_>, List { target, limit }: List) -> Result {
    let mut found = session.client.alarm_list(&target, limit).await?;
    while found.value.items.len() < limit && found.value.next.is_some() {
        let page = Paging {
            limit: Some(limit - found.value.items.len()),
            cursor: found.value.next.take(),
        };
        let more = session.client.alarm_page(&target, page).await?.value;
        found.value.items.extend(more.items);
        found.value.next = more.next;
    }
    let (now, hidden) = (
        session.now,
        found.value.total.saturating_sub(found.value.items.len() as u64),
    );
    if found.value.total == 0 && !session.output.structured() {
        session.output.message("no alarms");
        return Ok(());
    }
    session
        .output
        .show(&found, |found| table(&found.value.items, now))?;
    if hidden > 0 {
        session
            .output
            .message(&format!("{hidden} more; increase --limit to list them"));
    }
    Ok(())
}

fn table(alarms: &[Alarm], now: Time) -> Table {
    let mut table = Table::new(&["SEVERITY", "AGE", "TARGET", "ALARM"], &["TOPIC", "TEAM", "ID"]);
    for alarm in alarms {
        table.push(vec![
            match alarm.severity {
                _ if alarm.silence.is_some() => Cell::from("silenced"),
                Severity::Critical => Cell::toned("critical", Tone::Bad),
                Severity::Warning => Cell::toned("warning", Tone::Fair),
            },
            Cell::from(age(alarm.since, now)),
            Cell::from(&alarm.silence_target),
            Cell::from(alarm.text.replace('\n', "; ")),
            Cell::from(&alarm.topic),
            Cell::maybe(alarm.team.as_ref()),
            Cell::from(&alarm.id),
        ]);
    }
    table
}

async fn silence(
    session: &mut Session<'_>,
    Silence {
        target,
        duration,
        reason,
    }: Silence,
) -> Result {
    let duration_ms = duration.as_millis().try_into().unwrap_or(u64::MAX);
    let silence = NewSilence {
        duration_ms,
        reason: reason.unwrap_or_default(),
    };
    let done = session.client.silence_set(&target, &silence).await?;
    let matching = session.client.alarm_list(&target, 0).await?.value.total;
    session.output.done(&done, |_| {
        format!(
            "silenced {target} for {}; current alarms that match: {matching}",
            lasted(duration_ms)
        )
    })
}

async fn unsilence(session: &mut Session<'_>, Unsilence { target }: Unsilence) -> Result {
    let done = session.client.silence_delete(&target).await?;
    session
        .output
        .done(&done, |_| format!("ended the silence of {target}"))
}

async fn silences(session: &mut Session<'_>, (): ()) -> Result {
    let found = session
        .list(None, async |client, page| client.silence_list(page).await)
        .await?;
    session.output.show(&found, |found| {
        let mut table = Table::new(&["TARGET", "UNTIL", "BY", "REASON"], &[]);
        for silence in &found.items {
            table.push(vec![
                Cell::from(&silence.target),
                Cell::from(exact(silence.until)),
                Cell::from(&silence.by),
                Cell::from(&silence.reason),
            ]);
        }
        table
    })
}
