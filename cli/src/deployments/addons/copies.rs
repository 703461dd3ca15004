//! `onward addon copies`, and `onward addon restore --copy`.

use super::Target;
use crate::deployments::data;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, exact, printable};
use clap::Args;
use onward_api_client::wire::addons::DatabaseCopy;

/// Arguments of `addon copies`.
#[derive(Debug, Args)]
pub struct Copies {
    #[command(flatten)]
    target: Target,
    /// Permanently delete this copy, which must not be in use
    #[arg(long, value_name = "COPY")]
    delete: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long, requires = "delete")]
    yes: bool,
}

pub(super) async fn copies(session: &mut Session<'_>, Copies { target, delete, yes }: Copies) -> Result {
    if let Some(prefix) = delete {
        let copy = find(session, &target, &prefix).await?;
        let what = describe(&target, &copy);
        if !["superseded", "retired", "forgotten"].contains(&copy.role.as_str()) {
            return Err(Failure::Refused(format!(
                "cannot delete {what}, because the database uses it"
            )));
        }
        session
            .output
            .confirm(&format!("permanently delete {what}"), yes)?;
        let done = data::delete_copy(session, &copy.member, &copy.copy, copy.node).await?;
        return session.output.done(&done, |_| format!("deleted {what}"));
    }
    let service = target.service_app(&session.client).await?;
    let found = session.client.database_copies(&service).await?;
    if found.value.copies.is_empty() {
        session.output.message(&format!(
            "{target} has no copies; only a managed PostgreSQL server that has started has any"
        ));
    }
    session.output.show_list(&found, &found.value.copies, |found| {
        let mut table = Table::new(
            &["COPY", "ROLE", "NODE", "TIMELINE", "POSITION", "LAST COMMIT"],
            &["MEMBER"],
        );
        for copy in &found.value.copies {
            let tone = match copy.role.as_str() {
                "current" | "primary" | "synchronous" => Tone::Good,
                _ => Tone::Fair,
            };
            table.push(vec![
                Cell::maybe(copy.copy.get(..data::ID_CHARS)),
                Cell::toned(&copy.role, tone),
                Cell::from(copy.node),
                Cell::maybe(copy.timeline.map(u64::from)),
                Cell::maybe(copy.position.as_ref()),
                Cell::maybe(last_commit(copy)),
                Cell::from(&copy.member),
            ]);
        }
        table
    })
}

pub(super) async fn list(session: &Session<'_>, target: &Target) -> Result<Vec<DatabaseCopy>> {
    let service = target.service_app(&session.client).await?;
    Ok(session.client.database_copies(&service).await?.value.copies)
}

/// The copy whose ID begins with `prefix`.
pub(super) async fn find(session: &Session<'_>, target: &Target, prefix: &str) -> Result<DatabaseCopy> {
    let mut copies = list(session, target).await?;
    copies.retain(|it| !prefix.is_empty() && it.copy.starts_with(prefix));
    copies.pop().filter(|_| copies.is_empty()).ok_or_else(|| {
        let Target { app, kind } = target;
        Failure::Refused(format!(
            "`{}` does not identify one copy of {target}; see `onward addon copies {app} {kind}`",
            printable(prefix)
        ))
    })
}

pub(super) fn last_commit(copy: &DatabaseCopy) -> Option<String> {
    let bound = copy.last_commit_before.map(|it| format!("before {}", exact(it)));
    copy.last_commit_at.map(exact).or(bound)
}

pub(super) fn describe(target: &Target, copy: &DatabaseCopy) -> String {
    let last_commit = last_commit(copy).unwrap_or("unknown".to_owned());
    format!(
        "the copy of {target} on node {} (last commit: {last_commit})",
        copy.node
    )
}
