//! `onward channel`: where notifications go.

use crate::shell::{Cell, Failure, Kind, Result, Session, Table, Tone, age, check_name, commands, examples};
use clap::{Args, ValueEnum};
use onward_api_client::wire::Time;
use onward_api_client::wire::alarms::{Channel, Severity, Spec, Transport};

commands! {
    /// Commands on notification channels.
    Command by run {
        /// List the channels and their undelivered notifications
        #[command(visible_alias = "ls", after_help = examples!["channel list", "channel list -o json"])]
        List(()) => list,
        /// Create a channel, or change the given fields of one
        #[command(aliases = ["create", "add"], after_help = examples![
            "channel set ops --type email --url smtp://mail.example --from onward@example.org --to ops@example.org",
            "channel set chat --type slack --secret slack-url --team shop",
            "channel set pager --type alertmanager --url http://10.0.0.9:9093 --severity critical",
        ])]
        Set(Set) => set,
        /// Send a test notification, and wait until the receiver accepts it
        #[command(after_help = examples!["channel test ops", "channel test ops -o json"])]
        Test(Test) => test,
        /// Delete a channel and its undelivered notifications
        #[command(visible_alias = "rm", after_help = examples!["channel delete ops", "channel delete ops --yes"])]
        Delete(Delete) => delete,
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Type {
    Email,
    Slack,
    Webhook,
    Alertmanager,
}

/// Arguments of `channel set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the channel
    name: String,
    /// How notifications are sent; required for a new channel. Changing it resets the destination
    #[arg(long = "type", value_name = "TYPE")]
    transport: Option<Type>,
    /// The mail server (smtp://HOST, smtps://HOST or smtp://HOST?tls=none), the webhook, or Alertmanager
    #[arg(long)]
    url: Option<String>,
    /// The user name for the mail server or Alertmanager; '' removes it
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The name of the secret with the password, the token, the signing key or Slack's URL; '' removes it
    #[arg(long, value_name = "NAME")]
    secret: Option<String>,
    /// The sender's email address
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// A recipient's email address; may be repeated, and replaces the present recipients
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    to: Vec<String>,
    /// Send only the notifications about this team's apps; '' sends the whole site's
    #[arg(long, value_name = "NAME")]
    team: Option<String>,
    /// The lowest severity to send [default: warning]
    #[arg(long, value_parser = ["warning", "critical"])]
    severity: Option<String>,
    /// Send only this topic, such as `apps`; may be repeated, and '' sends all topics
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
}

/// Arguments of `channel test`.
#[derive(Debug, Args)]
pub struct Test {
    /// The name of the channel
    name: String,
}

/// Arguments of `channel delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the channel
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let found = session
        .list(None, async |client, page| client.channel_list(page).await)
        .await?;
    let now = session.now;
    session.output.show(&found, |found| table(&found.items, now))?;
    if !found.items.is_empty() {
        for alarm in session.client.alarm_list("channel/*", 10).await?.value.items {
            session.output.message(&alarm.text);
        }
    }
    Ok(())
}

fn table(channels: &[Channel], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "CHANNEL",
            "TYPE",
            "DESTINATION",
            "TEAM",
            "MIN SEVERITY",
            "TOPICS",
            "QUEUED",
            "LAST DELIVERY",
        ],
        &["URL", "SECRET"],
    );
    for Channel {
        spec,
        queued,
        delivered_at,
        ..
    } in channels
    {
        let destination = match spec.transport {
            Transport::Email => Some(spec.to.join(", ")),
            Transport::Slack => spec.secret.as_ref().map(|secret| format!("secret {secret}")),
            Transport::Webhook | Transport::Alertmanager => spec.url.clone(),
        };
        table.push(vec![
            Cell::from(&spec.name),
            Cell::from(format!("{:?}", spec.transport).to_lowercase()),
            Cell::maybe(destination),
            Cell::maybe(spec.team.as_ref()),
            Cell::from(format!("{:?}", spec.severity).to_lowercase()),
            Cell::from(if spec.topics.is_empty() {
                "all".to_owned()
            } else {
                spec.topics.join(",")
            }),
            if *queued > 0 {
                Cell::toned(queued, Tone::Fair)
            } else {
                Cell::from(*queued)
            },
            Cell::maybe(delivered_at.map(|at| format!("{} ago", age(at, now)))),
            Cell::maybe(spec.url.as_ref()),
            Cell::maybe(spec.secret.as_ref()),
        ]);
    }
    table
}

impl Set {
    fn apply(self, spec: &mut Spec) {
        let transport = self
            .transport
            .map_or(spec.transport, |transport| match transport {
                Type::Email => Transport::Email,
                Type::Slack => Transport::Slack,
                Type::Webhook => Transport::Webhook,
                Type::Alertmanager => Transport::Alertmanager,
            });
        let is_same_type = transport == spec.transport;
        spec.name = self.name;
        spec.transport = transport;
        for (field, given) in [
            (&mut spec.url, self.url),
            (&mut spec.user, self.user),
            (&mut spec.secret, self.secret),
            (&mut spec.from, self.from),
        ] {
            let kept = field.take().filter(|_| is_same_type);
            *field = given.or(kept).filter(|text| !text.is_empty());
        }
        if !self.to.is_empty() || !is_same_type {
            spec.to = self.to.iter().map(|address| address.trim().to_owned()).collect();
        }
        spec.team = self.team.or(spec.team.take()).filter(|team| !team.is_empty());
        if let Some(severity) = self.severity {
            spec.severity = if severity == "critical" {
                Severity::Critical
            } else {
                Severity::Warning
            };
        }
        if !self.topic.is_empty() {
            spec.topics = self.topic.into_iter().filter(|topic| !topic.is_empty()).collect();
        }
    }
}

async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    check_name(session, Kind::Channel, &arguments.name).await?;
    let (mut spec, modified) = match session.client.channel_get(&arguments.name).await {
        Ok(found) => (found.value.spec, found.value.modified),
        Err(error) if error.is_not_found() && arguments.transport.is_some() => (Spec::default(), 0),
        Err(error) if error.is_not_found() => {
            return Err(Failure::usage(
                "a new channel requires `--type email`, `slack`, `webhook` or `alertmanager`",
            ));
        }
        Err(error) => return Err(error.into()),
    };
    let before = spec.clone();
    arguments.apply(&mut spec);
    let done = session.client.channel_set(&spec, Some(modified)).await?;
    let name = &spec.name;
    session.output.done(&done, |done| {
        if spec == before {
            return format!("channel {name} is unchanged");
        }
        format!(
            "channel {name} set at revision {}; check it with `onward channel test {name}`",
            done.revision
        )
    })
}

async fn test(session: &mut Session<'_>, Test { name }: Test) -> Result {
    let done = session.client.channel_test(&name).await?;
    session.output.done(&done, |_| {
        format!("the receiver of channel {name} accepted the test notification")
    })
}

async fn delete(session: &mut Session<'_>, Delete { name, yes }: Delete) -> Result {
    session.output.confirm(&format!("delete channel {name}"), yes)?;
    let done = session.client.channel_delete(&name).await?;
    session.output.done(&done, |done| {
        format!("channel {name} deleted at revision {}", done.revision)
    })
}
