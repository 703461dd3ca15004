//! Shows the state of an upgrade, and follows it while the servers restart.

use super::Wait;
use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, age, count, printable};
use onward_api_client::client::{Consistency, Error};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::upgrades::{Node, Upgrade};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the feature level may take to rise after the confirmation. A setting can hold it for longer.
const LEVEL_WAIT: Duration = Duration::from_secs(10);

fn words(state: &str) -> String {
    state.replace('_', " ")
}

fn toned(state: &str) -> Cell {
    let tone = match state {
        "upgraded" | "confirmed" | "applied" => Tone::Good,
        "failed" | "lost" => Tone::Bad,
        "upgrading" | "rolling_back" => Tone::Fair,
        _ => Tone::Plain,
    };
    Cell::toned(state, tone)
}

fn name(node: &Node) -> String {
    format!("{} {} ({})", node.kind, node.node, node.name)
}

fn next_step(upgrade: &Upgrade) -> Option<&'static str> {
    match upgrade.phase.as_str() {
        "upgraded" => {
            Some("run `onward cluster upgrade confirm` to keep it, or `onward cluster upgrade rollback`")
        }
        "failed" => {
            Some("run `onward cluster upgrade resume` to retry, or `onward cluster upgrade rollback`")
        }
        "confirmed" if !failures(upgrade).is_empty() => Some("run `onward cluster upgrade resume` to retry"),
        _ => None,
    }
}

fn failures(upgrade: &Upgrade) -> Vec<String> {
    let of_node = |node: &Node| Some(format!("{}: {}", name(node), node.error.as_ref()?));
    upgrade
        .nodes
        .iter()
        .filter_map(of_node)
        .chain(upgrade.content_error.clone())
        .collect()
}

pub(super) fn show(session: &mut Session<'_>, upgrade: &Stamped<Upgrade>) -> Result {
    let (now, color) = (session.now, session.output.color());
    session.output.show(upgrade, |Stamped { value: upgrade, .. }| {
        let levels = format!(
            "{} (the release supports {})",
            upgrade.feature_level, upgrade.release_feature_level
        );
        let origin = if upgrade.automatic { ", automatically" } else { "" };
        let mut details = Details::default()
            .field("release", &upgrade.version)
            .field("phase", toned(&upgrade.phase))
            .field("started", format!("{} ago{origin}", age(upgrade.started_at, now)))
            .field("feature level", levels);
        let optional = [
            ("waiting", upgrade.waiting.as_deref()),
            (
                "manifest and assets",
                upgrade.content_error.as_deref().or(upgrade.content.as_deref()),
            ),
            ("next step", next_step(upgrade)),
        ];
        for (field, value) in optional {
            if let Some(value) = value {
                details = details.field(field, value);
            }
        }
        let mut table = Table::new(&["NODE", "KIND", "NAME", "STATE", "SINCE", "ERROR"], &[]);
        for node in &upgrade.nodes {
            table.push(vec![
                node.node.into(),
                (&node.kind).into(),
                (&node.name).into(),
                toned(&node.state),
                Cell::maybe(node.since.map(|since| age(since, now))),
                Cell::maybe(node.error.as_ref()),
            ]);
        }
        format!("{}\n{}", details.render(color), table.render(false, color))
    })
}

/// Prints the changes until the upgrade comes to rest, which is a success in one of the `expected` phases.
pub(super) async fn follow(session: &mut Session<'_>, wait: &Wait, expected: &[&str]) -> Result {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::Linearizable)
        .with_teller(|_| {});
    let began = Instant::now();
    let mut last: Option<Upgrade> = None;
    let mut is_unreachable = false;
    loop {
        match client.upgrade_get().await {
            Ok(current) if wait.no_wait => return show(session, &current),
            Ok(current) => {
                is_unreachable = false;
                if last.is_none() && current.value.phase == "upgrading" {
                    session
                        .output
                        .message("upgrading; the upgrade continues if you interrupt this command");
                }
                print_changes(session, last.as_ref(), &current.value);
                if !is_busy(&current.value, began.elapsed()) {
                    return finish(session, &current, expected);
                }
                last = Some(current.value);
            }
            Err(Error::Unreachable(_)) if is_unreachable => {}
            Err(Error::Unreachable(why)) => {
                is_unreachable = true;
                session
                    .output
                    .message(&format!("  waiting for the cluster ({why})"));
            }
            Err(error) => return Err(error.into()),
        }
        if session.timeout.is_some_and(|timeout| began.elapsed() > timeout) {
            let message =
                "timed out waiting for the upgrade, which continues; see `onward cluster upgrade status`";
            return Err(Failure::Unknown(message.to_owned()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_busy(upgrade: &Upgrade, elapsed: Duration) -> bool {
    match upgrade.phase.as_str() {
        "upgrading" | "rolling_back" => true,
        "confirmed" => {
            upgrade.content.as_deref() == Some("pending")
                || (upgrade.feature_level < upgrade.release_feature_level && elapsed < LEVEL_WAIT)
        }
        _ => false,
    }
}

fn print_changes(session: &mut Session<'_>, last: Option<&Upgrade>, current: &Upgrade) {
    for node in &current.nodes {
        let is_news = match last {
            Some(last) => !last.nodes.contains(node) && node.since.is_some(),
            None => node.state == current.phase && is_busy(current, LEVEL_WAIT),
        };
        if is_news {
            session
                .output
                .message(&printable(&format!("  {}: {}", name(node), words(&node.state))));
        }
    }
    if let Some(reason) = &current.waiting
        && last.is_none_or(|last| last.waiting != current.waiting)
    {
        session.output.message(&format!("  waiting: {reason}"));
    }
}

fn finish(session: &mut Session<'_>, stamped: &Stamped<Upgrade>, expected: &[&str]) -> Result {
    let upgrade = &stamped.value;
    let next = next_step(upgrade)
        .map(|step| format!("; {step}"))
        .unwrap_or_default();
    let (version, phase) = (&upgrade.version, words(&upgrade.phase));
    let failures = failures(upgrade);
    if !expected.contains(&upgrade.phase.as_str()) || !failures.is_empty() {
        if session.output.structured() {
            show(session, stamped)?;
        }
        let cause = if failures.is_empty() {
            format!("its phase is now `{phase}`")
        } else {
            failures.join("; ")
        };
        return Err(Failure::Refused(printable(&format!(
            "the upgrade to {version} did not complete: {cause}{next}"
        ))));
    }
    let lost = upgrade.nodes.iter().filter(|node| node.state == "lost").count() as u64;
    if lost > 0 && upgrade.phase == "upgraded" {
        let agents = count(lost, "lost agent");
        session.output.message(&format!(
            "skipped {agents}; agents that return are upgraded after the confirmation"
        ));
    }
    session.output.done(stamped, |_| match upgrade.phase.as_str() {
        "upgraded" => format!("the cluster runs {version}{next}"),
        _ => format!(
            "the upgrade to {version} is {phase}; the feature level is {}",
            upgrade.feature_level
        ),
    })
}
