//! `onward recovery`.

use crate::shell::{Cell, Failure, Result, Session, Table, age, commands, examples};
use clap::Args;
use onward_api_client::client::{Error, Paging};
use onward_api_client::wire::recovery::{PausedWork, Selection};

/// The ID of the paused work that accepts the tokens from before a recovery.
const TOKENS: &str = "tokens";

/// What an administrator has to do after a restore or a forced activation.
pub(super) async fn token_advice(session: &Session<'_>) -> Option<&'static str> {
    let is_paused = match session.client.recovery().await {
        Ok(status) => status.value.paused.iter().any(|work| work.id == TOKENS),
        Err(error) => rejects_token(&error),
    };
    is_paused.then_some(
        "the tokens from before the recovery are suspended, because a revocation may be among the lost writes; on a server's \
         Unix socket, revoke such tokens again, and accept the others with `onward recovery resume tokens`",
    )
}

/// Keeps a list of tokens from suggesting that they work.
pub(crate) async fn warn_of_suspended_tokens(session: &mut Session<'_>) {
    if let Some(advice) = token_advice(session).await {
        session.output.message(&format!("warning: {advice}"));
    }
}

/// Whether a server has rejected the caller's token because of a recovery.
pub(super) fn rejects_token(error: &Error) -> bool {
    error.problem().is_some_and(|it| it.code == "token_suspended")
}

commands! {
    /// Commands for a restored cluster.
    Command by run {
        /// Show the last restore, and list the destructive work and the tokens that it paused
        #[command(after_help = examples!["recovery status", "recovery status -o json"])]
        Status(()) => status,
        /// End a restore drill, so that this cluster acts on the site
        ///
        /// Shut down the original cluster first. This cluster then serves DHCP and service addresses, controls BMCs, uses
        /// external databases and sends notifications. Apps stay stopped, and paused work stays paused.
        #[command(after_help = examples!["recovery end-drill", "recovery end-drill --yes"])]
        EndDrill(EndDrill) => end_drill,
        /// Resume paused work, or accept the tokens from before the recovery
        #[command(after_help = examples!["recovery resume tokens", "recovery resume reboot/3 power/S1001", "recovery resume --all --yes"])]
        Resume(Choice) => resume,
        /// Cancel paused work, or revoke the tokens from before the recovery
        #[command(after_help = examples!["recovery cancel addon/shop/postgres", "recovery cancel --all"])]
        Cancel(Choice) => cancel,
    }
}

#[derive(Debug, Args)]
pub struct EndDrill {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, Args)]
pub struct Choice {
    /// The IDs from `onward recovery status`
    #[arg(value_name = "ID", required_unless_present = "all")]
    ids: Vec<String>,
    /// Select all paused work
    #[arg(long, conflicts_with = "ids")]
    all: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let status = session.client.recovery().await?;
    let Some(last) = &status.value.last else {
        return session.output.done(&status, |_| {
            "no restore or forced activation is recorded".to_owned()
        });
    };
    session.output.message(&format!(
        "last recovery: {} from revision {}, {} ago",
        last.cause.replace('_', " "),
        last.from_revision,
        age(last.at, session.now)
    ));
    if status.value.drill {
        session
            .output
            .message("this cluster is a restore drill, and does not act on the site");
    }
    if status.value.paused.is_empty() {
        return session.output.done(&status, |_| "no work is paused".to_owned());
    }
    session.output.show(&status, |status| {
        let mut table = Table::new(&["ID", "IF RESUMED"], &[]);
        for work in &status.value.paused {
            table.push(vec![Cell::from(&work.id), Cell::from(&work.description)]);
        }
        table
    })
}

async fn end_drill(session: &mut Session<'_>, EndDrill { yes }: EndDrill) -> Result {
    if session.client.recovery().await?.value.drill {
        session.output.confirm(
            "let this cluster act on the site, which is safe only if the original cluster is shut down",
            yes,
        )?;
    }
    let done = session.client.recovery_end_drill().await?;
    let listed = session.client.app_list(Paging::default()).await;
    let apps = listed.map(|listed| listed.value.items).unwrap_or_default();
    let stopped = apps.iter().filter(|app| !app.running).map(|app| &*app.name);
    let stopped = Vec::from_iter(stopped).join(", ");
    session.output.done(&done, |_| {
        let mut text = "the drill has ended; check `onward recovery status` for paused work".to_owned();
        if !stopped.is_empty() {
            text += &format!(
                "\nthese apps are stopped: {stopped}\nstart each with `onward app start NAME`, the service apps of \
                 add-ons first; then see `onward status` for apps that lack their data"
            );
        }
        text
    })
}

/// The chosen work, in the order of the list.
async fn chosen(session: &mut Session<'_>, choice: &Choice) -> Result<Vec<PausedWork>> {
    let mut paused = session.client.recovery().await?.value.paused;
    if let Some(id) = choice
        .ids
        .iter()
        .find(|id| paused.iter().all(|work| work.id != **id))
    {
        return Err(Failure::Refused(format!(
            "`{id}` is not paused; see `onward recovery status`"
        )));
    }
    paused.retain(|work| choice.all || choice.ids.contains(&work.id));
    Ok(paused)
}

fn selections(works: &[PausedWork]) -> impl Iterator<Item = Selection> {
    works.chunks(Selection::IDS_MAX).map(|works| Selection {
        ids: works.iter().map(|work| work.id.clone()).collect(),
    })
}

async fn resume(session: &mut Session<'_>, choice: Choice) -> Result {
    let works = chosen(session, &choice).await?;
    if !works.is_empty() {
        let effects = Vec::from_iter(works.iter().map(|work| work.description.as_str()));
        session.output.confirm(&effects.join("; "), choice.yes)?;
    }
    for selection in selections(&works) {
        session.client.recovery_resume(&selection).await?;
    }
    report(session, "resumed", &works)
}

async fn cancel(session: &mut Session<'_>, choice: Choice) -> Result {
    let works = chosen(session, &choice).await?;
    if works.iter().any(|work| work.id == TOKENS) {
        let question = "cancel the paused work, and revoke every token from before the recovery";
        session.output.confirm(question, choice.yes)?;
    } else if choice.all && !works.is_empty() {
        let question = format!("cancel all paused work (requests: {})", works.len());
        session.output.confirm(&question, choice.yes)?;
    }
    for selection in selections(&works) {
        session.client.recovery_cancel(&selection).await?;
    }
    report(session, "cancelled", &works)
}

fn report(session: &mut Session<'_>, verb: &str, works: &[PausedWork]) -> Result {
    let ids = Vec::from_iter(works.iter().map(|work| work.id.clone()));
    session.output.done(&Selection { ids }, |Selection { ids }| {
        if ids.is_empty() {
            "no work is paused".to_owned()
        } else {
            format!("{verb} {}", ids.join(", "))
        }
    })
}
