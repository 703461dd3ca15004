//! `onward settings`: the settings of the site.

use super::values::{plain, read, shown};
use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, commands, count, examples};
use clap::Args;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::settings::{Change, Home, Server, Setting, Settings};
use serde_json::{Map, Value};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long servers are waited for after a change. One that is well takes a fraction of a second.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long they are waited for without a word.
const QUIET: Duration = Duration::from_secs(1);
const LOOK: Duration = Duration::from_millis(50);

/// Arguments of `settings`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
}

commands! {
    /// Commands on the settings of the site.
    Command by run_command {
        /// List site settings and any per-server overrides
        #[command(visible_aliases = ["ls", "show"], after_help = examples!["settings list", "settings list dhcp --at 120"])]
        List(Section) => list,
        /// Print the value of a site setting
        #[command(after_help = examples!["settings get dns.zone"])]
        Get(Name) => get,
        /// Explain what settings do and where to set them
        #[command(after_help = examples!["settings explain dhcp.pools", "settings explain backup"])]
        Explain(Section) => explain,
        /// Change settings on all servers without a restart; other settings keep their values
        #[command(after_help = examples![
            "settings set dns.port=53 dns.zone=north.example",
            "settings set dhcp.port=67 dhcp.pools=10.0.0.100-10.0.0.200,10.0.1.100-10.0.1.200",
            r#"settings set dns.resolve=10.0.0.0/8 dns.forward='{"." = ["10.0.0.53"]}'"#,
            "settings set backup.keep=30 backup.s3.prefix-   a trailing `-` resets a setting",
        ])]
        Set(Set) => set,
        /// Reset settings to their defaults
        #[command(visible_alias = "unset", after_help = examples!["settings reset dhcp.lease_s", "settings reset backup"])]
        Reset(Reset) => reset,
        /// Import values from the servers' configuration files into the site settings
        #[command(after_help = examples!["settings adopt --dry-run", "settings adopt", "settings adopt --node 1"])]
        Adopt(Adopt) => adopt,
    }
}

/// Some settings.
#[derive(Debug, Args)]
pub struct Section {
    /// A setting, or a section such as `dns`. Defaults to all settings
    name: Option<String>,
}

/// One setting.
#[derive(Debug, Args)]
pub struct Name {
    /// The setting, such as `dns.zone`
    name: String,
}

/// Arguments of `settings set`.
#[derive(Debug, Args)]
pub struct Set {
    /// NAME=VALUE to change a setting, or NAME- to reset it. Separate list items with commas. Lists and tables can also
    /// be written as TOML or JSON
    #[arg(required = true, value_name = "CHANGE")]
    changes: Vec<String>,
    /// Fail unless the settings were last changed at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `settings reset`.
#[derive(Debug, Args)]
pub struct Reset {
    /// The settings or sections to reset, such as `backup.s3`
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
}

/// Arguments of `settings adopt`.
#[derive(Debug, Args)]
pub struct Adopt {
    /// Import only this server's configuration file. By default, all servers' files are imported and must not conflict
    #[arg(long, value_name = "ID")]
    node: Option<u64>,
    /// Show the values to import without changing anything
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(session: &mut Session<'_>, Arguments { command }: Arguments) -> Result {
    run_command(session, command.unwrap_or(Command::List(Section { name: None }))).await
}

/// Keeps the settings of this name or section.
fn narrow(all: &mut Vec<Setting>, name: Option<&str>) -> Result {
    let Some(name) = name else {
        return Ok(());
    };
    let nearest = all
        .iter()
        .min_by_key(|setting| strsim::damerau_levenshtein(name, &setting.name));
    let nearest = nearest.map(|setting| setting.name.clone()).unwrap_or_default();
    let is_in = |rest: &str| rest.is_empty() || rest.starts_with('.');
    all.retain(|setting| setting.name.strip_prefix(name).is_some_and(is_in));
    match all.is_empty() {
        true => Err(Failure::Refused(format!(
            "unknown setting `{name}`; did you mean `{nearest}`?"
        ))),
        false => Ok(()),
    }
}

/// The site's value, or else the default.
fn in_force(setting: &Setting) -> &Value {
    if setting.value.is_null() {
        &setting.default
    } else {
        &setting.value
    }
}

/// The zone that has the names of the site's servers and services.
pub(crate) async fn dns_zone(session: &Session<'_>) -> Result<String> {
    let all = session.client.settings().await?.value.settings;
    let zone = all
        .iter()
        .find(|setting| setting.name == "dns.zone")
        .and_then(|it| in_force(it).as_str());
    let zone =
        zone.ok_or_else(|| Failure::Refused("the site has no `dns.zone`; pass --name-server".to_owned()))?;
    Ok(zone.to_owned())
}

/// A value for people, in words where it is empty.
fn described(setting: &Setting, value: &Value) -> String {
    let text = if value.as_object().is_some_and(Map::is_empty) {
        String::new()
    } else {
        shown(value)
    };
    match &setting.unset {
        Some(words) if text.is_empty() => format!("({})", words.replace('`', "")),
        _ => text,
    }
}

fn source(server: &Server) -> String {
    format!(
        "node {}: {}",
        server.node,
        server.file.as_deref().unwrap_or("command-line flag")
    )
}

async fn list(session: &mut Session<'_>, Section { name }: Section) -> Result {
    let mut all = session.client.settings().await?;
    narrow(&mut all.value.settings, name.as_deref())?;
    all.value.settings.retain(|setting| setting.lives == Home::Site);
    session.output.show_list(&all, &all.value.settings, |all| {
        let mut table = Table::new(&["SETTING", "VALUE", "FROM"], &["DEFAULT"]);
        for setting in &all.value.settings {
            let mut row = |value, from| {
                let [value, default] =
                    [value, &setting.default].map(|value| described(setting, value).into());
                table.push(vec![Cell::from(&setting.name), value, from, default]);
            };
            row(
                in_force(setting),
                if setting.value.is_null() {
                    Cell::toned("default", Tone::Dim)
                } else {
                    "site".into()
                },
            );
            for server in &all.value.servers {
                if let Some(value) = server.overrides.get(&setting.name) {
                    row(value, Cell::toned(source(server), Tone::Fair));
                }
            }
        }
        table
    })?;
    let reverted = all
        .value
        .reverted
        .iter()
        .map(|why| format!("node {} reverted the last change: {}", why.node, why.reason));
    for remark in reverted.chain(all.value.alarms.iter().map(|alarm| format!("alarm: {alarm}"))) {
        session.output.message(&remark);
    }
    Ok(())
}

async fn get(session: &mut Session<'_>, Name { name }: Name) -> Result {
    let mut all = session.client.settings().await?.value.settings;
    narrow(&mut all, Some(&name))?;
    let [
        setting @ Setting {
            lives: Home::Site, ..
        },
    ] = all.as_slice()
    else {
        let hint = format!(
            "`{name}` is not a site setting (it names a group of settings or a per-server setting); see \
             `onward settings explain {name}`"
        );
        return Err(Failure::Refused(hint));
    };
    session
        .output
        .show(in_force(setting), |value| shown(value) + "\n")
}

async fn explain(session: &mut Session<'_>, Section { name }: Section) -> Result {
    let Settings {
        mut settings,
        servers,
        ..
    } = session.client.settings().await?.value;
    narrow(&mut settings, name.as_deref())?;
    let color = session.output.color();
    let details = |setting: &Setting| {
        let name = &setting.name;
        let mut details = Details::default()
            .field("setting", name)
            .field("meaning", plain(&setting.about));
        details = match setting.lives {
            Home::Server => details.field(
                "scope",
                "per server (read from the configuration file at startup)",
            ),
            Home::Site => details
                .field(
                    "scope",
                    format!("site-wide (change it with `onward settings set {name}=VALUE`)"),
                )
                .field("value", described(setting, in_force(setting))),
        };
        for (server, value) in servers
            .iter()
            .filter_map(|server| Some((server, server.overrides.get(name)?)))
        {
            details = details.field(
                "override",
                format!("{} on {}", described(setting, value), source(server)),
            );
        }
        details
            .field("default", described(setting, &setting.default))
            .render(color)
    };
    session.output.show(&settings, |settings| {
        settings.iter().map(details).collect::<Vec<_>>().join("\n")
    })
}

async fn set(session: &mut Session<'_>, Set { mut changes, expect }: Set) -> Result {
    let catalog = session.client.settings().await?.value.settings;
    // `set NAME VALUE`, as other tools have it.
    if let [name, value] = changes.as_slice()
        && catalog.iter().any(|setting| setting.name == *name)
    {
        changes = vec![format!("{name}={value}")];
    }
    let mut set = Map::new();
    for change in &changes {
        let (name, value) = match (change.split_once('='), change.strip_suffix('-')) {
            (Some((name, typed)), _) => {
                // Of a name that is not in the catalog, the cluster says what is wrong.
                let setting = catalog.iter().find(|setting| setting.name == name.trim());
                (
                    name.trim(),
                    setting.map_or_else(|| Ok(typed.into()), |setting| read(setting, typed))?,
                )
            }
            (None, Some(name)) => (name, Value::Null),
            (None, None) => {
                return Err(Failure::usage(format!(
                    "invalid argument `{change}`: expected NAME=VALUE or NAME-"
                )));
            }
        };
        if set.insert(name.to_owned(), value).is_some() {
            return Err(Failure::usage(format!(
                "{name} is specified more than once; to set a list, separate its items with commas"
            )));
        }
    }
    change(
        session,
        Change {
            set,
            expect_revision: expect,
        },
    )
    .await
}

async fn reset(session: &mut Session<'_>, Reset { names }: Reset) -> Result {
    let catalog = session.client.settings().await?.value.settings;
    let mut set = Map::new();
    for name in names {
        let mut section = catalog.clone();
        narrow(&mut section, Some(&name))?;
        section.retain(|setting| setting.lives == Home::Site || setting.name == name);
        set.extend(section.into_iter().map(|setting| (setting.name, Value::Null)));
    }
    change(
        session,
        Change {
            set,
            expect_revision: None,
        },
    )
    .await
}

async fn adopt(session: &mut Session<'_>, Adopt { node, dry_run }: Adopt) -> Result {
    let Settings {
        mut servers,
        modified,
        ..
    } = settled(session, None).await?.value;
    servers.retain(|server| server.follows.is_some() && node.is_none_or(|node| node == server.node));
    if servers.is_empty() {
        return Err(Failure::Refused(match node {
            Some(node) => format!("node {node} is not a member or has not reported its settings"),
            None => "no server has reported its settings yet; all members must run a version that supports \
                 site settings"
                .to_owned(),
        }));
    }
    let (mut set, mut table) = (Map::new(), Table::new(&["SETTING", "VALUE", "FROM"], &[]));
    for server in &servers {
        for (name, value) in &server.overrides {
            match set.insert(name.clone(), value.clone()) {
                None => table.push(vec![name.into(), shown(value).into(), source(server).into()]),
                Some(other) if other == *value => {}
                Some(other) => {
                    return Err(Failure::Refused(format!(
                        "conflicting values for {name}: `{}` on node {} and `{}` on another node; use \
                         --node ID to choose which server to import from",
                        shown(value),
                        server.node,
                        shown(&other)
                    )));
                }
            }
        }
    }
    if set.is_empty() {
        return session.output.done(&set, |_| {
            "nothing to import: no configuration file overrides the site settings".to_owned()
        });
    }
    if dry_run || !session.output.structured() {
        session.output.show(&set, |_| table)?;
    }
    if dry_run {
        return Ok(());
    }
    change(
        session,
        Change {
            set,
            expect_revision: Some(modified),
        },
    )
    .await?;
    let advice = "configuration files still override site settings; for future changes to take effect, remove the \
         imported settings from each server's file (for a port, remove the corresponding `listen` setting)";
    session.output.message(advice);
    Ok(())
}

async fn change(session: &mut Session<'_>, change: Change) -> Result {
    let done = session.client.settings_change(&change).await?;
    let settings = follow(session, done.revision).await?;
    for server in &settings.servers {
        for Setting { name, in_files, .. } in &settings.settings {
            if let Some(value) = server
                .overrides
                .get(name)
                .filter(|_| change.set.contains_key(name))
            {
                let (value, source) = (shown(value), source(server));
                let remark = format!(
                    "{name} is overridden with `{value}` on {source}; remove {in_files} from that \
                         server's configuration and restart it"
                );
                session.output.message(&remark);
            }
        }
    }
    let follows = |server: &&Server| server.follows == Some(settings.modified);
    let servers = count(settings.servers.iter().filter(follows).count() as u64, "server");
    session
        .output
        .done(&done, |done| match settings.modified < done.revision {
            true => "nothing changed: the settings already have these values".to_owned(),
            false => format!(
                "settings changed at revision {} and applied on {servers}",
                done.revision
            ),
        })
}

/// Waits until the servers have taken the change of a revision; fails if one of them has reverted it.
pub(crate) async fn follow(session: &mut Session<'_>, revision: u64) -> Result<Settings> {
    let settings = settled(session, Some(revision)).await;
    let settings = settings
        .map_err(|failure| failure.and(&format!("; the settings were changed at revision {revision}")))?
        .value;
    if let Some(why) = settings.reverted.as_ref().filter(|why| why.revision == revision) {
        let (node, reason) = (why.node, &why.reason);
        return Err(Failure::Refused(format!(
            "the change was reverted because node {node} cannot apply the new settings: {reason}"
        )));
    }
    for server in &settings.servers {
        let node = server.node;
        if server.follows != Some(settings.modified) {
            session.output.message(&format!(
                "node {node} did not respond; it will apply the settings when it reconnects"
            ));
            continue;
        }
        for failure in &server.failures {
            session
                .output
                .message(&format!("node {node} cannot apply some settings: {failure}"));
        }
    }
    Ok(settings)
}

/// The settings once every server goes by them, or [`PATIENCE`] is over; not older than `revision`.
async fn settled(session: &mut Session<'_>, revision: Option<u64>) -> Result<Stamped<Settings>> {
    let (begun, mut has_told) = (Instant::now(), false);
    loop {
        let answer = session.client.settings().await?;
        let Settings {
            servers, modified, ..
        } = &answer.value;
        let behind = servers.iter().filter(|server| server.follows != Some(*modified));
        let behind: Vec<_> = behind.map(|server| format!("node {}", server.node)).collect();
        if behind.is_empty() && Some(answer.revision) >= revision || begun.elapsed() >= PATIENCE {
            return Ok(answer);
        }
        if begun.elapsed() >= QUIET && !behind.is_empty() && !std::mem::replace(&mut has_told, true) {
            session
                .output
                .message(&format!("waiting for {}", behind.join(", ")));
        }
        sleep(LOOK).await;
    }
}
