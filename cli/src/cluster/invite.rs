//! `onward cluster invite`: the invitation that a new server needs to join.

use crate::access::invitation::warn_if_shortened;
use crate::deployments::node::data::{DataOptions, describe, stranded};
use crate::shell::{Failure, Result, Session, duration};
use clap::Args;
use onward_api_client::client::{Client, Error, hash_digits, new_secret};
use onward_api_client::wire::access::Invite as Invitation;
use serde::Serialize;
use std::time::Duration;

/// Arguments of `cluster invite`.
#[derive(Debug, Args)]
pub struct Invite {
    /// How long the invitation is valid (maximum 7d)
    #[arg(long = "expires", alias = "valid", value_name = "TIME", default_value = "1h", value_parser = duration)]
    valid: Duration,
    /// The ID of the member that the new server replaces, for example after a disk failure or a hardware change
    #[arg(long, value_name = "ID")]
    replaces: Option<u64>,
    /// Invite an observer, which never votes and belongs to the standby site
    #[arg(long, conflicts_with = "replaces")]
    observer: bool,
    #[command(flatten)]
    data: DataOptions,
}

/// The invitation, as structured output.
#[derive(Debug, Serialize)]
pub(crate) struct InviteOutput {
    url: String,
    authority: String,
    secret: String,
    valid_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    replaces: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    observer: bool,
    revision: u64,
}

impl InviteOutput {
    /// The line to run on the new server.
    pub(crate) fn line(&self) -> String {
        let InviteOutput {
            url,
            authority,
            secret,
            replaces,
            ..
        } = self;
        let replaces = replaces.map(|id| format!(" --replaces {id}")).unwrap_or_default();
        let observer = if self.observer { " --observer" } else { "" };
        // The new server may run an earlier release, which does not accept `--ca-fingerprint`.
        format!("echo {secret} | sudo onward join {url} --authority {authority}{replaces}{observer}")
    }
}

/// Creates an invitation for one server; returns the secret that it must present.
pub(crate) async fn secret(client: &Client, valid: Duration) -> std::result::Result<String, Error> {
    make(client, valid, None).await.map(|made| made.secret)
}

/// Creates an invitation for one server, which replaces a member if one is named.
pub(crate) async fn make(
    client: &Client,
    valid: Duration,
    replaces: Option<u64>,
) -> std::result::Result<InviteOutput, Error> {
    let secret = new_secret();
    let invitation = Invitation {
        hash: hash_digits(&secret),
        valid_ms: u64::try_from(valid.as_millis()).unwrap_or(u64::MAX),
    };
    let invited = client.cluster_invite(&invitation).await?;
    Ok(InviteOutput {
        url: invited.value.url,
        authority: invited.value.authority,
        secret,
        valid_ms: invitation.valid_ms,
        replaces,
        observer: false,
        revision: invited.revision,
    })
}

/// Creates an invitation for one server, and prints the command to join with.
pub(crate) async fn invite(
    session: &mut Session<'_>,
    Invite {
        valid,
        replaces,
        observer,
        data,
    }: Invite,
) -> Result {
    if let Some(id) = replaces {
        let members = session.client.cluster().await?.value.members;
        if !members.iter().any(|member| member.id == id) {
            let ids: Vec<String> = members.iter().map(|member| member.id.to_string()).collect();
            let why = format!(
                "--replaces {id}: no such member (current members: {})",
                ids.join(", ")
            );
            return Err(Failure::Refused(why));
        }
        if members.len() == 1 && !data.leave_data {
            let apps = stranded(&session.client, id).await?;
            if !apps.is_empty() {
                return Err(Failure::Refused(format!(
                    "node {id} stores the data of {}; to take the data along, invite the new server without --replaces, \
                     and run `onward cluster remove {id} --move-data` once it has joined; or pass --leave-data",
                    describe(&apps)
                )));
            }
        }
        data.prepare(session, id, &format!("replace node {id}"), true)
            .await?;
    }
    let made = InviteOutput {
        observer,
        ..make(&session.client, valid, replaces).await?
    };
    if !session.output.structured() {
        warn_if_shortened(session, valid).await;
        session.output.message(
            "run this command on the new server (it works only once; append `--serve` to also start \
                 the server):",
        );
    }
    session.output.show_secret(&made, |made| made.line() + "\n")
}
