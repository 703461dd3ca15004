//! `onward token` and `onward whoami`: the credentials of people and programs.

use super::invitation::invitee;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, Tone, commands, duration, exact, examples,
};
use chrono::{DateTime, TimeDelta, Utc};
use clap::Args;
use onward_api_client::client::{hash_digits, new_secret};
use onward_api_client::wire::Time;
use onward_api_client::wire::access::{CreateToken, Dependents, Token};
use serde_json::json;
use std::time::Duration;

commands! {
    /// Commands on tokens.
    Command by run {
        /// Create a token and print it; the token is shown only once
        #[command(after_help = examples![
            "token create ann --role admin --person ann@north.example",
            "token create bo --team physics",
            "token create shop-ci --team physics --app shop --expires 90d",
            "token create ci --role developer --expires 90d > token",
        ])]
        Create(Create) => create,
        /// List tokens and when they were last used (accurate to one hour)
        #[command(visible_alias = "ls", after_help = examples!["token list"])]
        List(()) => list,
        /// Show a token's roles, expiration time and last use
        #[command(after_help = examples!["token get ci"])]
        Get(Get) => get,
        /// Record which person owns a token, so that `token revoke --person` includes it
        #[command(after_help = examples!["token assign ann-laptop ann@north.example"])]
        Assign(Assign) => assign,
        /// Revoke a token so that it can no longer be used
        ///
        /// Its open invitations end with it. The tokens that it created are listed, and stay valid unless you pass
        /// --descendants.
        #[command(visible_alias = "rm", after_help = examples![
            "token revoke ci",
            "token revoke ci --yes",
            "token revoke ann --descendants   also revoke the tokens that ann created",
            "token revoke ann@north.example --person   revoke all tokens and sessions of a person",
        ])]
        Revoke(Revoke) => revoke,
    }
}

/// Arguments of `token create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name of the token; identifies its user in the event log
    name: String,
    /// A role to assign: admin, operator, developer, reader or a custom role (see `onward role`); may be repeated
    #[arg(
        long = "role",
        value_name = "ROLE",
        required_unless_present_any = ["teams", "app"],
        value_delimiter = ','
    )]
    roles: Vec<String>,
    /// Make the token a member of this team, which needs no role; may be repeated
    #[arg(long = "team", value_name = "TEAM", value_delimiter = ',')]
    teams: Vec<String>,
    /// Limit the token to this app of the team, with its environments, previews and add-ons
    #[arg(long, value_name = "APP", requires = "teams", conflicts_with = "roles")]
    app: Option<String>,
    /// How long the token is valid, such as 12h or 90d; required for members. By default, the token never expires. Only
    /// administrators can create a token that outlives their own
    #[arg(long, value_name = "TIME", value_parser = duration)]
    expires: Option<Duration>,
    /// The email address of the person who gets the token, so that `token revoke --person` includes it
    #[arg(long, value_name = "EMAIL")]
    person: Option<String>,
}

/// Arguments of `token assign`.
#[derive(Debug, Args)]
pub struct Assign {
    /// The name of the token
    name: String,
    /// The person's email address
    #[arg(value_name = "EMAIL")]
    person: String,
}

/// Arguments of `token get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the token
    name: String,
}

/// Arguments of `token revoke`.
#[derive(Debug, Args)]
pub struct Revoke {
    /// The name of the token; with --person, also an email address
    name: String,
    /// Also revoke the tokens that this token created, directly or through other tokens
    #[arg(long)]
    descendants: bool,
    /// Revoke all tokens and sessions of the same person, with their descendants, and end the person's sign-ins to apps
    #[arg(long, conflicts_with = "descendants")]
    person: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn create(session: &mut Session<'_>, arguments: Create) -> Result {
    let Create {
        name,
        mut roles,
        teams,
        app,
        expires,
        person,
    } = arguments;
    let app = app.map(|app| format!("/{app}")).unwrap_or_default();
    roles.extend(teams.iter().map(|team| format!("team:{team}{app}")));
    let secret = new_secret();
    let expires = match expires {
        Some(after) => {
            let after = TimeDelta::from_std(after).unwrap_or(TimeDelta::MAX);
            // The token expires by the cluster's clock.
            let Time(now) = session.client.time().await?;
            let end = now.checked_add_signed(after);
            Some(Time(end.unwrap_or(DateTime::<Utc>::MAX_UTC)))
        }
        None => None,
    };
    let token = CreateToken {
        name,
        hash: hash_digits(&secret),
        roles,
        expires,
    };
    let done = match person {
        Some(person) => session.client.token_create_for(&token, &person).await?,
        None => session.client.token_create(&token).await?,
    };
    let name = &token.name;
    let value = json!({ "name": name, "token": secret, "revision": done.revision });
    if !session.output.structured() {
        session.output.message(&format!(
            "created token `{name}`; copy it now, because it will not be shown again:"
        ));
    }
    session.output.show_secret(&value, |_| format!("{secret}\n"))
}

async fn assign(session: &mut Session<'_>, Assign { name, person }: Assign) -> Result {
    let done = session.client.token_assign(&name, &person).await?;
    session.output.done(&done, |done| {
        format!(
            "assigned token `{name}` to {person} at revision {}",
            done.revision
        )
    })
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let tokens = session
        .list(None, async |client, page| client.token_list(page).await)
        .await?;
    crate::cluster::recovery::warn_of_suspended_tokens(session).await;
    let now = session.now;
    session.output.show(&tokens, |tokens| {
        let mut table = Table::new(&["NAME", "ROLES", "EXPIRES", "USED"], &["CREATED", "CREATED BY"]);
        for token in &tokens.items {
            table.push(vec![
                Cell::from(&token.name),
                Cell::from(token.roles.join(",")),
                match token.expired {
                    true => Cell::toned("expired", Tone::Bad),
                    false => Cell::maybe(token.expires.map(exact)),
                },
                Cell::maybe(token.last_used.map(|hour| since(hour, now))),
                Cell::from(token.created),
                Cell::maybe(token.created_by.as_ref()),
            ]);
        }
        table
    })
}

/// The time since a token's last use, which is recorded to the hour.
pub(super) fn since(hour: Time, now: Time) -> String {
    match (now.0 - hour.0).num_hours() {
        ..1 => "<1h".to_owned(),
        hours @ 1..48 => format!("{hours}h"),
        hours => format!("{}d", hours / 24),
    }
}

fn details(token: &Token) -> Details {
    Details::default()
        .field("name", &token.name)
        .field("roles", token.roles.join(", "))
        .field(
            match token.expired {
                true => "expired",
                false => "expires",
            },
            token.expires.map_or("never".to_owned(), exact),
        )
        .field(
            "last used",
            token.last_used.map_or("never".to_owned(), |hour| {
                format!("{} (rounded down to the hour)", hour.0.format("%F %H:%M UTC"))
            }),
        )
        .field(
            "created",
            match &token.created_by {
                Some(creator) => format!("revision {}, by token {creator}", token.created),
                None => format!("revision {}", token.created),
            },
        )
}

async fn get(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let token = session.client.token_get(&name).await?;
    session.output.show(&token, |token| details(&token.value))
}

async fn revoke(session: &mut Session<'_>, arguments: Revoke) -> Result {
    let Revoke {
        name,
        descendants,
        person,
        yes,
    } = arguments;
    if name.contains('@') && !is_session(&name) {
        if !person {
            return Err(Failure::usage(
                "to revoke the tokens of the person with this email address, add --person",
            ));
        }
        return revoke_by_address(session, &name, yes).await;
    }
    let mut question = format!("revoke token `{name}`");
    if person {
        question.push_str(", and all sessions and tokens that stem from the same person");
    } else if !yes
        // The caller may lack the permission to read what it may revoke.
        && let Ok(found) = session.client.token_dependents(&name).await
        && let Some(names) = descendant_names(&found.value)
    {
        if descendants {
            question = format!("{question} and its descendants ({names})");
        } else {
            question =
                format!("{question}, but keep its descendants ({names}), which --descendants would revoke");
        }
    } else if descendants {
        question.push_str(" and its descendants");
    }
    session.output.confirm(&question, yes)?;
    let done = if person {
        match session.client.token_revoke_person(&name).await {
            Err(error) if error.is_not_found() => {
                let advice =
                    "; give the person's email address, or one of their tokens from `onward token list`";
                return Err(Failure::from(error).and(advice));
            }
            done => done?,
        }
    } else {
        session.client.token_revoke_with(&name, descendants).await?
    };
    session.output.done(&done, |done| {
        let mut lines = vec![format!("revoked token `{name}` at revision {}", done.revision)];
        for invitation in &done.value.invitations {
            lines.push(format!("ended invitation {} ({})", invitation.id, invitee(invitation)));
        }
        if let Some(names) = descendant_names(&done.value) {
            lines.push(if person {
                format!("also revoked: {names}")
            } else if descendants {
                format!("revoked its descendants: {names}")
            } else {
                format!(
                    "warning: its descendants were not revoked: {names}; revoke those that are no longer needed \
                     with `onward token revoke NAME`"
                )
            });
        }
        if !done.value.passwords.is_empty() {
            lines.push("set new etcd passwords with `etcdctl user passwd NAME`".to_owned());
        }
        if person {
            lines.push(SIGNED_OUT.to_owned());
        }
        lines.join("\n")
    })?;
    if person && !is_session(&name) && !done.value.descendants.iter().any(|it| is_session(it)) {
        warn_of_sessions(session).await;
    }
    warn_of_lagging_servers(session, done.revision).await;
    Ok(())
}

const SIGNED_OUT: &str = "ended the person's sign-ins to apps; if they use single sign-on, also disable their account at the \
                          identity provider";

async fn revoke_by_address(session: &mut Session<'_>, person: &str, yes: bool) -> Result {
    session
        .output
        .confirm(&format!("revoke all tokens and sessions of {person}"), yes)?;
    let done = session.client.person_revoke(person).await?;
    let Some(names) = descendant_names(&done.value) else {
        return Err(Failure::Refused(format!(
            "no token or session belongs to {person}, so only sign-ins to apps with this address were ended; unless you have \
             already revoked this person, check the address against the owners in `onward credential list`"
        )));
    };
    session.output.done(&done, |done| {
        format!("revoked at revision {}: {names}\n{SIGNED_OUT}", done.revision)
    })?;
    warn_of_lagging_servers(session, done.revision).await;
    Ok(())
}

async fn warn_of_lagging_servers(session: &mut Session<'_>, revision: u64) {
    // The caller may have revoked their own token, or may not be allowed to ask.
    if let Ok(Some(servers)) = crate::cluster::lagging_servers(session, revision).await {
        session.output.message(&format!(
            "warning: the revocation has not reached {servers}, where the token can still read old keys and machines \
             with `--consistency local`, and apps and backups for up to a minute; reconnect or stop that server"
        ));
    }
}

/// Only the names of single sign-on sessions contain a colon.
fn is_session(name: &str) -> bool {
    name.contains(':')
}

/// Nothing links a token that an administrator has handed out to its holder's account at the identity provider.
async fn warn_of_sessions(session: &mut Session<'_>) {
    let listed = session.list(None, async |client, page| client.token_list(page).await);
    let Ok(tokens) = listed.await else { return };
    let stems_from_session =
        |token: &&Token| is_session(&token.name) || token.created_by.as_deref().is_some_and(is_session);
    let left = tokens.items.iter().filter(|token| !token.expired);
    let count = left.filter(stems_from_session).count();
    if count > 0 {
        session.output.message(&format!(
            "warning: no single sign-on session was revoked. Sessions and their tokens that still work: {count}. If one in `onward \
             token list -o wide` is this person's, revoke it with --person too"
        ));
    }
}

fn descendant_names(dependents: &Dependents) -> Option<String> {
    let passwords = dependents
        .passwords
        .iter()
        .map(|name| format!("the etcd password of {name}"));
    let names = Vec::from_iter(dependents.descendants.iter().cloned().chain(passwords));
    (!names.is_empty()).then(|| names.join(", "))
}

/// Shows the identity that the cluster sees for this client.
pub(crate) async fn whoami(session: &mut Session<'_>, (): ()) -> Result {
    let found = session.client.whoami().await?;
    session.output.show(&found, |found| {
        let who = match &found.value.token {
            Some(token) => details(token),
            None => Details::default().field("name", "anonymous (this connection does not require a token)"),
        };
        who.field("allowed", found.value.rules.join("; "))
    })
}
