//! `onward status`: the whole site on one screen, the worst first.

use crate::access::team;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, count, lasted, printable, size};
use onward_api_client::client::Error;
use onward_api_client::wire::summary::{
    Alarm, Pool, ServerDiskUsage, Servers, Space, Summary, TOPICS, Tally,
};
use onward_api_client::wire::{Stamped, Time};

/// The most alarms, remarks and pools that are shown without `-o wide`: with them, all fits into 40 lines.
const ALARMS_MAX: usize = 12;
const REMARKS_MAX: usize = 3;
const POOLS_MAX: usize = 3;

/// How the state of something begins that the site does not have: that is neither well nor bad.
const NONE: &str = "none";
/// How the state of a disabled service begins.
const OFF: &str = "off";

/// One line of the table.
struct Line {
    /// The topic of its alarms.
    topic: &'static str,
    state: String,
    /// The command that shows more.
    next: &'static str,
}

fn line(topic: &'static str, state: impl Into<String>, next: &'static str) -> Line {
    Line {
        topic,
        state: state.into(),
        next,
    }
}

/// Shows how the site is. The exit code says whether there is an alarm.
pub(crate) async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let summary = match session.client.summary().await {
        Err(Error::Refused(problem)) if problem.code == "outside_team" => return team::status(session).await,
        summary => summary?,
    };
    let (now, wide, color) = (session.now, session.output.wide(), session.output.color());
    session
        .output
        .show(&summary, |summary| view(summary, now, wide, color))?;
    match &summary.value.servers {
        Some(servers) if !servers.healthy => Err(Failure::Refused("the cluster has no quorum".to_owned())),
        _ if summary.value.alarms.is_empty() => Ok(()),
        _ => Err(Failure::Alarmed),
    }
}

fn view(answer: &Stamped<Summary>, now: Time, wide: bool, color: bool) -> String {
    let summary = &answer.value;
    let headline = match summary.alarms.len() {
        0 => Tone::Good.paint("no alarms", color),
        number => Tone::Bad.paint(&count(number as u64, "alarm"), color),
    };
    let mut text = format!("{headline} at revision {}\n", answer.revision);
    let lines = lines(summary, now, wide);
    let alarms = summary.alarms.iter().map(|Alarm { topic, text }| {
        let line = lines
            .iter()
            .find(|line| line.topic == topic && !text.contains("`onward "));
        line.map_or_else(|| text.clone(), |line| format!("{text}; see `{}`", line.next))
    });
    let notes = summary.notes.iter().map(|note| format!("note: {note}"));
    let remarks = notes.chain(summary.left_out.iter().map(|what| format!("not shown: {what}")));
    for (lines, max, tone) in [
        (Vec::from_iter(alarms), ALARMS_MAX, Tone::Bad),
        (remarks.collect(), REMARKS_MAX, Tone::Fair),
    ] {
        let shown = if wide || lines.len() <= max + 1 {
            lines.len()
        } else {
            max
        };
        text.extend(
            lines[..shown]
                .iter()
                .map(|line| format!("  {}\n", tone.paint(&printable(line), color))),
        );
        if shown < lines.len() {
            text += &format!(
                "  and {} more; see `onward status -o wide`\n",
                lines.len() - shown
            );
        }
    }
    text += &format!("\n{}", table(summary, lines).render(wide, color));
    if !summary.first_steps.is_empty() && summary.alarms.is_empty() {
        text += "\nThe site is empty. To get started:\n";
        let steps = &summary.first_steps;
        let width = steps.iter().map(|step| step.about.len()).max().unwrap_or(0);
        text.extend(
            steps
                .iter()
                .map(|step| format!("  {:<width$}   {}\n", step.about, step.command)),
        );
    }
    text
}

fn lines(summary: &Summary, now: Time, wide: bool) -> Vec<Line> {
    let mut lines = summary
        .servers
        .as_ref()
        .map_or_else(Vec::new, |servers| of_servers(servers, now));
    // Without certificate files in the settings, such an alarm concerns the certificates of apps.
    let has_files = summary
        .servers
        .iter()
        .any(|servers| !servers.certificates.is_empty());
    let alarms = summary
        .alarms
        .iter()
        .filter(|alarm| alarm.topic == "certificates")
        .count();
    if alarms > 0
        && !has_files
        && let Some(shown) = lines.iter_mut().find(|line| line.topic == "certificates")
    {
        *shown = line("certificates", count(alarms as u64, "alarm"), "onward https list");
    }
    if let Some(shown) = lines
        .iter_mut()
        .find(|line| line.topic == "disks" && !summary.full_nodes.is_empty())
    {
        let state = format!(
            "nearly full on {}",
            count(summary.full_nodes.len() as u64, "node")
        );
        *shown = line("disks", state, "onward node disks");
    }
    lines.extend(summary.disk_usage.into_iter().flat_map(disk_usage));
    if !summary.agents.is_empty() {
        let states = summary.agents.iter().rev().filter(|(_, number)| **number > 0);
        let states = Vec::from_iter(states.map(|(state, number)| format!("{number} {state}")));
        lines.push(line("agents", states.join(", "), "onward node list"));
    }
    lines.push(line("machines", machines(summary), "onward machine list"));
    if summary.dhcp_disabled {
        let state = format!("{OFF} (dhcp.port is 0 or unset)");
        lines.push(line("dhcp", state, "onward settings explain dhcp.port"));
    } else {
        lines.extend(pools(&summary.pools, if wide { usize::MAX } else { POOLS_MAX }));
    }
    lines.extend([
        line("zones", tally(summary.zones, "failing"), "onward dns zone list"),
        line(
            "services",
            tally(summary.services, "with no healthy instance"),
            "onward service list",
        ),
        line("apps", tally(summary.apps, "unhealthy"), "onward app list"),
        line("storages", storages(summary), "onward object storage list"),
        line("files", space(summary.files), "onward file list"),
        line(
            "settings",
            format!("{} set site-wide", summary.settings),
            "onward settings",
        ),
    ]);
    lines
}

fn table(summary: &Summary, mut lines: Vec<Line>) -> Table {
    let is_disk_full = summary
        .servers
        .iter()
        .flat_map(|servers| &servers.members)
        .any(|member| member.disk.is_some_and(|disk| disk.nearly_full));
    let is_bad = |line: &Line| match line.topic {
        "disks" => is_disk_full || !summary.full_nodes.is_empty(),
        topic => summary.alarms.iter().any(|alarm| alarm.topic == topic),
    };
    // Those with alarms come first, in the order of these.
    let rank = |line: &Line| TOPICS.iter().position(|topic| *topic == line.topic);
    lines.sort_by_key(|line| (!is_bad(line), rank(line).filter(|_| is_bad(line))));
    let mut table = Table::new(&["AREA", "HEALTH", "STATE", "NEXT"], &[]);
    for line in lines {
        let verdict = if is_bad(&line) {
            Cell::toned("BAD", Tone::Bad)
        } else if line.state.starts_with(NONE) || line.state.starts_with(OFF) {
            Cell::toned("", Tone::Dim)
        } else {
            Cell::toned("ok", Tone::Good)
        };
        table.push(vec![
            line.topic.into(),
            verdict,
            line.state.into(),
            Cell::toned(line.next, Tone::Dim),
        ]);
    }
    table
}

fn of_servers(servers: &Servers, now: Time) -> Vec<Line> {
    let number = count(servers.members.len() as u64, "server");
    let members = match servers.leader {
        Some(leader) if servers.healthy => format!("{number}, leader is node {leader}"),
        _ => format!("{number}, no leader"),
    };
    let disks = servers
        .members
        .iter()
        .filter_map(|member| Some((member.id, member.disk?)));
    let disks = disks.min_by_key(|(_, disk)| disk.free_bytes).map_or(
        "none reported yet".to_owned(),
        |(node, disk)| {
            format!(
                "lowest free space: {} of {} on node {node}",
                size(disk.free_bytes),
                size(disk.total_bytes)
            )
        },
    );
    let certificates = match servers.certificates.first() {
        Some(first) => {
            let when = match (first.ends.0 - now.0).num_milliseconds() {
                left @ 0.. => format!("expires in {}", lasted(left.unsigned_abs())),
                over => format!("expired {} ago", lasted(over.unsigned_abs())),
            };
            format!("{} on node {} {when}", first.setting, first.node)
        }
        None if servers.issues_certificates => "issued by the cluster CA, auto-renewed".to_owned(),
        None => "none (access control is off)".to_owned(),
    };
    let backups = match servers.backups {
        None => line("backups", "none scheduled", "onward settings explain backup"),
        Some(backups) => {
            let newest = backups.newest_age_ms.map_or("none yet".to_owned(), |age_ms| {
                format!("{} retained, latest {} ago", backups.kept, lasted(age_ms))
            });
            line(
                "backups",
                format!("every {}: {newest}", lasted(backups.interval_ms)),
                "onward cluster backups",
            )
        }
    };
    vec![
        line("members", members, "onward cluster status"),
        line("disks", disks, "onward cluster status"),
        line(
            "certificates",
            certificates,
            "onward settings explain http.certificate",
        ),
        backups,
    ]
}

fn disk_usage(usage: ServerDiskUsage) -> [Line; 3] {
    let node = usage.node;
    let state = format!(
        "{} on node {node}, plus {} of events",
        size(usage.state_bytes),
        size(usage.event_bytes)
    );
    let log = format!(
        "{} on node {node}, plus {} of snapshots",
        size(usage.raft_log_bytes),
        size(usage.snapshot_bytes)
    );
    let app_data = usage.app_data_bytes.map_or("not measured yet".to_owned(), size);
    [
        line("state", state, "onward event retention"),
        line("raft log", log, "onward cluster status"),
        line(
            "app data",
            format!("{app_data} on node {node}"),
            "onward node disks",
        ),
    ]
}

fn machines(summary: &Summary) -> String {
    let mut states: Vec<_> = summary
        .machines
        .iter()
        .filter(|(_, number)| **number > 0)
        .collect();
    states.sort_by_key(|(_, number)| std::cmp::Reverse(**number));
    let each: Vec<_> = states
        .iter()
        .map(|(state, number)| format!("{number} {state}"))
        .collect();
    if each.is_empty() {
        NONE.to_owned()
    } else {
        each.join(", ")
    }
}

fn pools(pools: &[Pool], max: usize) -> Vec<Line> {
    let pool = |pool: &Pool| format!("{}: {} of {} used", pool.range, pool.used, pool.addresses);
    let mut lines: Vec<_> = pools
        .iter()
        .take(max)
        .map(|each| line("dhcp", pool(each), "onward machine leases"))
        .collect();
    match pools.len().saturating_sub(max) {
        0 if pools.is_empty() => lines.push(line(
            "dhcp",
            "none (no pools configured)",
            "onward settings explain dhcp",
        )),
        0 => {}
        more => lines.push(line(
            "dhcp",
            format!("and {more} more (only the fullest pools are shown)"),
            "onward status -o wide",
        )),
    }
    lines
}

fn tally(tally: Tally, failing: &str) -> String {
    match tally {
        Tally { count: 0, .. } => NONE.to_owned(),
        Tally { count, failing: 0 } => format!("{count} total"),
        Tally {
            count,
            failing: number,
        } => format!("{count} total, {number} {failing}"),
    }
}

fn storages(summary: &Summary) -> String {
    match summary.storages.len() {
        0 => NONE.to_owned(),
        number => format!(
            "{number} total, using {}",
            size(summary.storages.values().map(|space| space.bytes).sum())
        ),
    }
}

fn space(space: Space) -> String {
    match space.quota_bytes {
        None => size(space.bytes),
        Some(quota) => format!("{} of {}", size(space.bytes), size(quota)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_in_every_trouble_fits_on_one_screen_with_the_worst_first() {
        let alarm = |topic: &str| Alarm {
            topic: topic.to_owned(),
            text: "it\nfails".to_owned(),
        };
        let pool = Pool {
            range: "10.0.0.1-10.0.0.9".to_owned(),
            addresses: 9,
            used: 9,
        };
        let servers = Servers {
            leader: None,
            healthy: false,
            members: Vec::new(),
            issues_certificates: true,
            certificates: Vec::new(),
            backups: None,
        };
        let value = Summary {
            alarms: [vec![alarm("dhcp"); 30], vec![alarm("machines"); 30]].concat(),
            notes: vec!["so".to_owned(); 9],
            pools: vec![pool; 200],
            servers: Some(servers),
            ..Summary::default()
        };
        let mut answer = Stamped {
            value,
            revision: 7,
            age_ms: None,
        };
        let text = view(&answer, Time(chrono::Utc::now()), false, false);
        assert!(text.lines().count() <= 40, "{text}");
        assert!(
            text.starts_with("60 alarms at revision 7\n") && text.contains("and 48 more"),
            "{text}"
        );
        assert!(text.contains("it\\nfails; see `onward machine leases`"), "{text}");
        let rows = text.lines().skip_while(|line| !line.starts_with("AREA")).skip(1);
        let topics: Vec<_> = rows.filter_map(|row| row.split(' ').next()).take(6).collect();
        assert_eq!(topics, ["dhcp", "dhcp", "dhcp", "dhcp", "machines", "members"]);
        assert!(
            view(&answer, Time(chrono::Utc::now()), true, false)
                .lines()
                .count()
                > 260
        );

        answer.value.alarms.clear();
        answer.value.dhcp_disabled = true;
        let text = view(&answer, Time(chrono::Utc::now()), false, false);
        let row = text.lines().find(|line| line.starts_with("dhcp")).unwrap();
        assert_eq!(
            Vec::from_iter(row.split_whitespace().take(3)),
            ["dhcp", "-", "off"]
        );
    }
}
