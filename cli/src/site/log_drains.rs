//! `onward log-drain`: where logs go.

use crate::shell::text::read_text;
use crate::shell::{Cell, Failure, Kind, Result, Session, Table, age, check_name, commands, examples};
use clap::Args;
use onward_api_client::wire::Time;
use onward_api_client::wire::log_drains::{Drain, Spec};
use std::path::Path;

commands! {
    /// Commands on log drains.
    Command by run {
        /// List the drains and their alarms
        #[command(visible_alias = "ls", after_help = examples!["log-drain list", "log-drain list -o json"])]
        List(()) => list,
        /// Create a drain, or change the given fields of one
        #[command(aliases = ["create", "add"], after_help = examples![
            "log-drain set loki --url https://loki.example.org/otlp --secret loki-token",
            "log-drain set shop --url http://10.0.0.9:4318 --team shop",
            "log-drain set audit --url syslog+tls://logs.example.org --ca-file ca.pem --source audit",
        ])]
        Set(Set) => set,
        /// Send a test line from one server, and wait until the receiver accepts it
        #[command(after_help = examples!["log-drain test loki", "log-drain test loki -o json"])]
        Test(Test) => test,
        /// Delete a drain and its buffered lines
        #[command(visible_alias = "rm", after_help = examples!["log-drain delete loki", "log-drain delete loki --yes"])]
        Delete(Delete) => delete,
    }
}

/// Arguments of `log-drain set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the drain
    name: String,
    /// An OTLP receiver (https://HOST or http://HOST), or syslog+tls://HOST; required for a new drain
    #[arg(long)]
    url: Option<String>,
    /// The name of the secret with a bearer token or HTTP headers, or with a syslog client certificate; '' removes it
    #[arg(long, value_name = "NAME")]
    secret: Option<String>,
    /// The receiver's CA certificate, in PEM format; '' uses the system's CAs
    #[arg(long, value_name = "FILE")]
    ca_file: Option<String>,
    /// Send only this team's logs; cannot be changed later
    #[arg(long, value_name = "NAME")]
    team: Option<String>,
    /// Send only this source: app, build, access or audit; may be repeated, and '' sends all sources
    #[arg(long, value_delimiter = ',')]
    source: Vec<String>,
}

/// Arguments of `log-drain test`.
#[derive(Debug, Args)]
pub struct Test {
    /// The name of the drain
    name: String,
}

/// Arguments of `log-drain delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the drain
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Only the alarms tell how the other nodes fare.
async fn show_alarms(session: &mut Session<'_>, name: &str) -> Result {
    for alarm in session
        .client
        .alarm_list(&format!("log_drain/{name}"), 20)
        .await?
        .value
        .items
    {
        session.output.message(&format!("warning: {}", alarm.text));
    }
    Ok(())
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let found = session
        .list(None, async |client, page| client.log_drain_list(page).await)
        .await?;
    let now = session.now;
    session.output.show(&found, |found| table(&found.items, now))?;
    show_alarms(session, "*").await
}

fn table(drains: &[Drain], now: Time) -> Table {
    let mut table = Table::new(&["DRAIN", "URL", "TEAM", "SOURCES", "AGE"], &["SECRET"]);
    for Drain { spec, since, .. } in drains {
        table.push(vec![
            Cell::from(&spec.name),
            Cell::from(&spec.url),
            Cell::maybe(spec.team.as_ref()),
            Cell::from(if spec.sources.is_empty() {
                "all".to_owned()
            } else {
                spec.sources.join(",")
            }),
            Cell::from(age(*since, now)),
            Cell::maybe(spec.secret.as_ref()),
        ]);
    }
    table
}

impl Set {
    fn apply(self, spec: &mut Spec) -> Result {
        spec.name = self.name;
        if let Some(url) = self.url {
            spec.url = url;
        }
        let ca = match self.ca_file {
            Some(path) if !path.is_empty() => Some(read_text(Path::new(&path))?),
            other => other,
        };
        for (field, given) in [
            (&mut spec.secret, self.secret),
            (&mut spec.ca, ca),
            (&mut spec.team, self.team),
        ] {
            *field = given.or(field.take()).filter(|text| !text.is_empty());
        }
        if !self.source.is_empty() {
            spec.sources = self
                .source
                .into_iter()
                .filter(|source| !source.is_empty())
                .collect();
        }
        Ok(())
    }
}

async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    check_name(session, Kind::LogDrain, &arguments.name).await?;
    let (mut spec, modified) = match session.client.log_drain_get(&arguments.name).await {
        Ok(found) => (found.value.spec, found.value.modified),
        Err(error) if error.is_not_found() && arguments.url.is_some() => (Spec::default(), 0),
        Err(error) if error.is_not_found() => return Err(Failure::usage("a new drain requires `--url`")),
        Err(error) => return Err(error.into()),
    };
    let before = spec.clone();
    arguments.apply(&mut spec)?;
    let done = session.client.log_drain_set(&spec, Some(modified)).await?;
    let name = &spec.name;
    session.output.done(&done, |done| {
        if spec == before {
            return format!("log drain {name} is unchanged");
        }
        format!(
            "log drain {name} set at revision {}; check it with `onward log-drain test {name}`",
            done.revision
        )
    })
}

async fn test(session: &mut Session<'_>, Test { name }: Test) -> Result {
    let done = session.client.log_drain_test(&name).await?;
    session.output.done(&done, |_| {
        format!("the receiver of log drain {name} accepted the test line")
    })?;
    show_alarms(session, &name).await
}

async fn delete(session: &mut Session<'_>, Delete { name, yes }: Delete) -> Result {
    session
        .output
        .confirm(&format!("delete log drain {name} and its buffered lines"), yes)?;
    let done = session.client.log_drain_delete(&name).await?;
    session.output.done(&done, |done| {
        format!("log drain {name} deleted at revision {}", done.revision)
    })
}
