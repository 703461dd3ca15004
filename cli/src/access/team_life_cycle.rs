//! `onward team suspend`, `resume` and `delete`.

use super::team::Named;
use super::team_export;
use crate::deployments::operation;
use crate::shell::{Failure, Result, Session, duration, printable};
use chrono::{DateTime, NaiveDate};
use clap::Args;
use onward_api_client::client::{Error, SiteRequest};
use onward_api_client::wire::Time;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `team delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the team
    name: String,
    /// Also delete its apps, add-ons, data directories, backups, secrets, files and tokens
    #[arg(long)]
    purge: bool,
    /// Only show what --purge would delete
    #[arg(long = "dry-run", alias = "plan", requires = "purge")]
    plan: bool,
    /// First save the team's manifests, repositories, secrets, files, data and databases in this new directory
    #[arg(long, value_name = "DIR", requires = "purge")]
    export: Option<PathBuf>,
    /// Leave the secrets out of the export; saving them requires the permission `reveal`
    #[arg(long, requires = "export")]
    without_secrets: bool,
    /// How long to wait for --purge; after this time, the deletion continues in the background
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "5m")]
    wait: Duration,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn end_date(text: &str) -> std::result::Result<Time, String> {
    let day = text
        .parse::<NaiveDate>()
        .ok()
        .and_then(|day| day.and_hms_opt(23, 59, 59));
    let time = day
        .map(|end| end.and_utc())
        .or(DateTime::parse_from_rfc3339(text).ok().map(|time| time.to_utc()));
    time.map(Time).ok_or_else(|| {
        "expected a date such as 2027-07-31, or a time such as 2027-07-31T18:00:00+02:00".to_owned()
    })
}

pub(super) async fn suspend(session: &mut Session<'_>, Named { name }: Named) -> Result {
    let done = session.client.team_suspend(&name).await?;
    session.output.done(&done, |_| {
        format!("suspended team `{name}`; its apps are stopping, and `onward team resume {name}` starts them again")
    })
}

pub(super) async fn resume(session: &mut Session<'_>, Named { name }: Named) -> Result {
    let was_suspended = session.client.team_get(&name).await?.value.suspended;
    let done = session.client.team_resume(&name).await?;
    if !was_suspended {
        return session
            .output
            .done(&done, |_| format!("team `{name}` is not suspended"));
    }
    session.output.done(&done, |_| {
        format!("team `{name}` is active; the apps that its suspension stopped are starting")
    })
}

pub(super) async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    let name = &arguments.name;
    warn_of_role_mapping(session, name).await;
    if arguments.purge {
        return purge(session, &arguments).await;
    }
    session
        .output
        .confirm(&format!("delete team `{name}`"), arguments.yes)?;
    let done = session.client.team_delete(name).await?;
    session.output.done(&done, |done| {
        format!("deleted team `{name}` at revision {}", done.revision)
    })
}

async fn warn_of_role_mapping(session: &mut Session<'_>, team: &str) {
    // The caller may not be allowed to read the settings.
    let Ok(found) = session.client.settings().await else {
        return;
    };
    let setting = found.value.settings.iter().find(|it| it.name == "sso.roles");
    let (member, of_app) = (format!("team:{team}"), format!("team:{team}/"));
    for (key, roles) in setting.and_then(|it| it.value.as_object()).into_iter().flatten() {
        let mut roles = roles
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it.as_str());
        if roles.any(|role| role == member || role.starts_with(&of_app)) {
            session.output.message(&format!(
                "warning: remove team `{team}` from `{}` in the setting `sso.roles`, or those people can join a later team of that name",
                printable(key)
            ));
        }
    }
}

/// What deleting a team destroys, one line each.
async fn plan(session: &mut Session<'_>, name: &str) -> Result<Vec<String>> {
    let team = session.client.team_get(name).await?.value;
    let mut lines = Vec::new();
    for object in &team.objects {
        let contents = if object.starts_with("app/") {
            ", with its data and backups"
        } else {
            ""
        };
        lines.push(format!("{object}{contents}"));
        let Some(app) = object.strip_prefix("app/") else {
            continue;
        };
        let copies = match session.client.app_data_copies(app).await {
            Err(error) if error.is_not_found() => continue,
            listed => listed?.value.copies,
        };
        for copy in copies.iter().filter(|it| it.state != "current") {
            lines.push(format!(
                "the {} copy {} on node {}, which no export contains",
                copy.state, copy.path, copy.node
            ));
        }
    }
    for app in team.reserved.iter().filter_map(|it| it.strip_prefix("app/")) {
        lines.push(format!("any data that the deleted app `{app}` has left"));
    }
    let tokens = session
        .list(None, async |client, page| client.token_list(page).await)
        .await?;
    let (member, of_app) = (format!("team:{name}"), format!("team:{name}/"));
    let is_own = |role: &String| *role == member || role.starts_with(&of_app);
    for token in tokens.items.iter().filter(|token| token.roles.iter().any(is_own)) {
        let part = if token.roles.iter().all(is_own) {
            ""
        } else {
            "the membership of "
        };
        lines.push(format!("{part}token/{}", token.name));
    }
    Ok(lines)
}

async fn purge(session: &mut Session<'_>, arguments: &Delete) -> Result {
    let name = &arguments.name;
    let lines = plan(session, name).await?;
    session.client.team_purge_check(name).await?;
    let text = String::from_iter(lines.iter().map(|line| format!("\n  {}", printable(line))));
    let text = format!(
        "deleting team `{name}` also deletes:{}",
        if text.is_empty() { " nothing" } else { &text }
    );
    if arguments.plan {
        return session
            .output
            .show(&serde_json::json!({ "deletes": lines }), |_| format!("{text}\n"));
    }
    session.output.message(&text);
    if let Some(directory) = &arguments.export {
        team_export::check_empty(directory)?;
        if arguments.without_secrets {
            session.output.message("the export does not contain the secrets");
        } else {
            team_export::check_secrets(session, name).await?;
        }
        session.output.message(team_export::OMITTED);
    }
    session.output.confirm(
        &format!("permanently delete team `{name}` and all of this"),
        arguments.yes,
    )?;
    if let Some(directory) = &arguments.export {
        let saved = team_export::save(session, name, directory, !arguments.without_secrets).await;
        saved.map_err(|failure| {
            failure.and(&format!(
                "; the export is incomplete, so the deletion has not begun. If team `{name}` is now suspended, `onward team resume {name}` undoes that"
            ))
        })?;
        session
            .output
            .message(&format!("exported team `{name}` to {}", directory.display()));
    }
    // Earlier alarms would read as if the export or the deletion had failed.
    let team = session.client.team_get(name).await?.value;
    let mut shown = if team.deleting {
        BTreeSet::new()
    } else {
        BTreeSet::from_iter(team.alarms)
    };
    let names = team.objects.iter().chain(&team.reserved);
    let apps = Vec::from_iter(names.filter_map(|it| it.strip_prefix("app/")));
    let done = session
        .client
        .operation_begin_on_site(SiteRequest::Purge(name))
        .await?;
    let continues = done.value.operation.map(operation::continues);
    session
        .interrupt
        .explain(continues.map(|text| format!("interrupted; {text}")));
    session.output.message("deleting");
    let started = Instant::now();
    loop {
        let found = session.client.team_get(name).await;
        for alarm in found.iter().flat_map(|team| &team.value.alarms) {
            if shown.insert(alarm.clone()) {
                session.output.message(&printable(alarm));
            }
        }
        match found {
            Err(Error::Refused(problem)) if problem.status == 404 => break,
            Ok(team) if !team.value.deleting => {
                return Err(Failure::Refused(format!(
                    "the deletion of team `{name}` was canceled"
                )));
            }
            _ if started.elapsed() > arguments.wait => {
                return Err(Failure::Unknown(format!(
                    "team `{name}` is still being deleted, which continues in the background; `onward alarm list` shows what it \
                     waits for"
                )));
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    let mut left = Vec::new();
    for app in apps {
        let copies = match session.client.app_data_copies(app).await {
            Err(error) if error.is_not_found() => continue,
            listed => listed?.value.copies,
        };
        left.extend(
            copies
                .iter()
                .map(|copy| format!("{} on node {}", copy.path, copy.node)),
        );
    }
    session.output.done(&done, |_| {
        let deleted = format!("deleted team `{name}` and everything that it owned");
        if left.is_empty() {
            return deleted;
        }
        format!(
            "{deleted}, except on removed nodes: {}. Erase those disks, or let the machines join again. The names of those apps \
             stay blocked until you run `onward team assign`",
            printable(&left.join(", "))
        )
    })
}
