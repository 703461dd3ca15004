//! `onward invitation`: the open invitations of servers and agents.

use crate::shell::{Cell, Result, Session, Table, commands, exact, examples};
use chrono::TimeDelta;
use clap::Args;
use onward_api_client::wire::access::{Invitation, InvitationKind};
use std::time::Duration;

commands! {
    /// Commands on invitations.
    Command by run {
        /// List the open invitations of servers and agents
        #[command(visible_alias = "ls", after_help = examples!["invitation list", "invitation list -o json"])]
        List(()) => list,
        /// Revoke an invitation so that no server or agent can join with it
        #[command(visible_alias = "rm", after_help = examples!["invitation revoke 3f9a0c21d7e4"])]
        Revoke(Revoke) => revoke,
    }
}

/// Arguments of `invitation revoke`.
#[derive(Debug, Args)]
pub struct Revoke {
    /// The ID of the invitation, from `onward invitation list`
    id: String,
}

/// What an invitation admits, such as `agent worker-1`.
pub(super) fn invitee(invitation: &Invitation) -> String {
    match invitation {
        Invitation {
            kind: InvitationKind::Server,
            ..
        } => "server".to_owned(),
        Invitation { name: Some(name), .. } => format!("agent {name}"),
        Invitation {
            machine: Some(serial),
            ..
        } => format!("agent on machine {serial}"),
        Invitation {
            replaces: Some(node), ..
        } => format!("agent replacing node {node}"),
        _ => "agent".to_owned(),
    }
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let found = session.client.invitation_list().await?;
    session.output.show(&found, |found| {
        let mut table = Table::new(&["ID", "FOR", "STATE", "CREATED BY", "EXPIRES"], &[]);
        for invitation in &found.value.items {
            table.push(vec![
                Cell::from(&invitation.id),
                Cell::from(invitee(invitation)),
                Cell::from(if invitation.used { "used" } else { "unused" }),
                Cell::maybe(invitation.created_by.as_ref()),
                Cell::from(exact(invitation.expires)),
            ]);
        }
        table
    })
}

async fn revoke(session: &mut Session<'_>, Revoke { id }: Revoke) -> Result {
    let done = session.client.invitation_revoke(&id).await?;
    session.output.done(&done, |done| {
        format!("revoked invitation {id} at revision {}", done.revision)
    })
}

/// Warns if the caller's token expires before an invitation that it has just created.
pub(crate) async fn warn_if_shortened(session: &mut Session<'_>, valid: Duration) {
    let own = session.client.whoami().await.ok().and_then(|who| who.value.token);
    let valid = TimeDelta::from_std(valid).unwrap_or(TimeDelta::MAX);
    if let Some(expires) = own.and_then(|token| token.expires)
        && expires.0 - session.now.0 < valid
    {
        session.output.message(&format!(
            "warning: your token expires at {}, and the invitation ends with it",
            exact(expires)
        ));
    }
}
